//! The certificate files of simulated machines.

use std::error::Error;
use std::time::Duration;

use bursar_agent::CLUSTER_CERTIFICATE_FILE;
use bursar_domain::ServerId;
use bursar_domain::upgrade::Machine;
use bursar_net::{
    CertificateAuthority, ClusterId, Credentials, Files, LeafProfile, Member, NodeKey, PeerIdentity, SETTINGS_FILE, SubjectName,
};
use bursar_node::{CA_FILE, CERTIFICATE_FILE};

use super::backup::KEY_FILE;
use super::{CERTIFICATE_BYTES_MAX, Fleet, error_text};
use crate::machine::entropy::HostEntropy;

const DAY: Duration = Duration::from_secs(24 * 3_600);
const OWN_TABLE: &str = "\n[device_certificate]\ncertificate_file = \"own.crt\"\nkey_file = \"own.key\"\n";

impl Fleet {
    /// Reads the certificate of a machine, and the certificate authorities that it trusts, from its data directory.
    pub fn stored_credentials(&self, machine: Machine) -> Result<Credentials, String> {
        let (location, certificate_file) = match machine {
            Machine::AuthorityNode(id) => {
                let node = self.authority_nodes.iter().find(|node| node.id() == id.0);
                (&node.ok_or("no process runs this node")?.location, CERTIFICATE_FILE)
            }
            Machine::Server(id) => (self.location_of(id), CLUSTER_CERTIFICATE_FILE),
        };
        let files = location.host.disks().files(1);
        let read = |name: &str| files.read_text(&location.root().join(name), CERTIFICATE_BYTES_MAX).map_err(error_text);
        let key = NodeKey::from_pem(&read(KEY_FILE)?).map_err(error_text)?;
        Credentials::new(&read(certificate_file)?, &read(CA_FILE)?, &key).map_err(error_text)
    }

    /// Writes a certificate from another authority for a name that no device uses. The server reads the setting at its start.
    pub(crate) fn install_own_certificate(&self, server: ServerId, days: u32) -> Result<(), Box<dyn Error + Send + Sync>> {
        let entropy = HostEntropy::new(self.random.stream("own certificate"));
        let cluster = ClusterId::new("operator")?;
        let authority = CertificateAuthority::create(&cluster, days * DAY, &self.clock, &entropy)?;
        let profile = LeafProfile {
            identity: PeerIdentity { member: Member::server(server.0), cluster },
            further_names: vec![SubjectName::from_host("own.example")],
            lifetime: days * DAY,
        };
        let key = NodeKey::generate()?;
        let issued = authority.issue(&key.request()?, &profile, &self.clock, &entropy)?;
        let location = self.location_of(server);
        let files = location.host.disks().files(1);
        let root = location.root();
        files.write_atomic(&root.join("own.key"), key.to_pem().as_bytes())?;
        files.write_atomic(&root.join("own.crt"), issued.pem.as_bytes())?;
        let settings = files.read_text(&root.join(SETTINGS_FILE), CERTIFICATE_BYTES_MAX)?;
        if !settings.contains(OWN_TABLE) {
            files.write_atomic(&root.join(SETTINGS_FILE), (settings + OWN_TABLE).as_bytes())?;
        }
        Ok(())
    }
}
