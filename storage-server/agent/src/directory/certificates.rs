//! Replaces the certificate files of a member.

use bursar_net::Credentials;
use bursar_protocol::CertificateFiles;

use super::{AdoptionError, CA_FILE, CLUSTER_CERTIFICATE_FILE, DataDirectory, DirectoryError, MEMBERSHIP_FILE, Server};
use crate::membership::MembershipFile;

impl DataDirectory {
    /// Checks and stores a new certificate. It is written first, because its cross certificates make it valid with the former
    /// `ca.crt`, too.
    pub(crate) fn renew_certificate(&self, server: &Server, files: &CertificateFiles) -> Result<Credentials, AdoptionError> {
        let file: MembershipFile = self.read_toml(MEMBERSHIP_FILE)?;
        let renewed = file.check(server, &files.certificate, &files.ca_certificate)?;
        let mut writes = [(CLUSTER_CERTIFICATE_FILE, &files.certificate), (CA_FILE, &files.ca_certificate)];
        // After a restore the authority may be an older one. Then only the former certificate is valid with both files.
        if file.check(server, &files.certificate, &self.base.read_text(CA_FILE).map_err(DirectoryError::from)?).is_err() {
            writes.reverse();
        }
        for (name, contents) in writes {
            self.write_file(name, contents)?;
        }
        Ok(renewed.credentials)
    }
}
