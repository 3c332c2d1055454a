//! The certificate files of simulated machines.

use bursar_agent::CLUSTER_CERTIFICATE_FILE;
use bursar_domain::upgrade::Machine;
use bursar_net::{Credentials, Files, NodeKey};
use bursar_node::{CA_FILE, CERTIFICATE_FILE};

use super::backup::KEY_FILE;
use super::{CERTIFICATE_BYTES_MAX, Fleet, error_text};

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
}
