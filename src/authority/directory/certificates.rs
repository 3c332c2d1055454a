//! Replaces the certificate files of a node, and compares them with the ledger.

use bursar_domain::cluster::Cluster;
use bursar_net::{CertificateRequest, Credentials, NodeKey};
use bursar_protocol::CertificateFiles;

use super::{CA_FILE, CERTIFICATE_FILE, DataDirectory, DirectoryError, KEY_FILE};

impl DataDirectory {
    /// The request to certify the node's key.
    pub fn certificate_request(&self) -> Result<CertificateRequest, DirectoryError> {
        let request = NodeKey::from_pem(&self.read_text(KEY_FILE)?).and_then(|key| key.request());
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
