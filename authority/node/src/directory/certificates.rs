//! Replaces the certificate files of a node, and compares them with the ledger.

use bursar_domain::cluster::Cluster;
use bursar_net::{CertificateRequest, Credentials, NodeKey};
use bursar_protocol::CertificateFiles;

use super::{CA_FILE, CERTIFICATE_FILE, DataDirectory, DirectoryError, KEY_FILE};

impl DataDirectory {
    /// The request to certify the node's key.
    pub fn certificate_request(&self) -> Result<CertificateRequest, DirectoryError> {
        let request = NodeKey::from_pem(&self.base.read_text(KEY_FILE)?).and_then(|key| key.request());
        request.map_err(|source| DirectoryError::Certificate { files: self.path(KEY_FILE), source })
    }

    /// Stores a new certificate. It is written first, because its cross certificates make it valid with the former `ca.crt`, too.
    pub fn renew_certificate(&self, files: &CertificateFiles) -> Result<Credentials, DirectoryError> {
        self.write_file(CERTIFICATE_FILE, files.certificate.as_bytes())?;
        self.write_file(CA_FILE, files.ca_certificate.as_bytes())?;
        self.credentials()
    }

    /// Checks that the files and the ledger have a certificate authority in common. Either may have missed a rotation.
    pub(super) fn check_authority(&self, credentials: &Credentials, cluster: &Cluster) -> Result<(), DirectoryError> {
        let recorded = |source| DirectoryError::Certificate { files: "the authority in the ledger".to_owned(), source };
        for authority in cluster.known_cas() {
            if credentials.descends_from(authority).map_err(recorded)? {
                return Ok(());
            }
        }
        let found = format!("authority {}", credentials.authority_fingerprint());
        Err(self.foreign_error(CA_FILE, found, "the authority in the ledger"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use std::{fs, sync::Arc};

    use bursar_domain::{AuthorityNodeId, StoreId};
    use bursar_host::World;
    use bursar_net::Member;
    use bursar_storage::engine::MemoryEngines;
    use bursar_testing::{CLUSTER, ClusterCa};

    use super::*;
    use crate::{Identity, NODE_LIFETIME};

    #[test]
    fn interrupted_renewal_leaves_valid_credentials() {
        let world = World::with_engines(Arc::new(MemoryEngines::new()));
        let (former, new) = (ClusterCa::new(Arc::clone(&world.clock)), ClusterCa::new(Arc::clone(&world.clock)));
        let cross = former.authority.cross_sign(&new.authority, NODE_LIFETIME, &*world.clock, &*world.entropy).unwrap();
        let (key, member) = (NodeKey::generate().unwrap(), Member::authority(1));
        let request = key.request().unwrap();
        // The node has missed a whole rotation, so the new `ca.crt` does not fit its former certificate.
        let (former_pem, new_pem) = (former.authority.certificate_pem(), new.authority.certificate_pem());
        let certificate = format!("{}{cross}{new_pem}{former_pem}", new.certify(member, &request));
        let files = CertificateFiles { certificate, ca_certificate: new_pem.to_owned() };

        for failing in [CERTIFICATE_FILE, CA_FILE] {
            let folder = tempfile::tempdir().unwrap();
            let directory = DataDirectory::create(&world, &folder.path().join("node")).unwrap();
            directory.write_identity(&Identity::new(CLUSTER, StoreId([1; 16]), AuthorityNodeId(1))).unwrap();
            directory.write_file(KEY_FILE, key.to_pem().as_bytes()).unwrap();
            directory.write_file(CERTIFICATE_FILE, former.certify(member, &request).as_bytes()).unwrap();
            directory.write_file(CA_FILE, former_pem.as_bytes()).unwrap();

            // A directory in place of the temporary file makes the write fail.
            let obstacle = directory.root().join(format!(".{failing}.aside"));
            fs::create_dir(&obstacle).unwrap();
            assert!(directory.renew_certificate(&files).is_err(), "{failing}");
            directory.credentials().unwrap();

            fs::remove_dir(&obstacle).unwrap();
            assert!(directory.renew_certificate(&files).unwrap().descends_from(new_pem).unwrap(), "{failing}");
        }
    }
}
