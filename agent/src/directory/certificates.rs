//! Replaces the certificate files of a member.

use bursar_net::Credentials;
use bursar_protocol::CertificateFiles;

use super::{AdoptionError, CA_FILE, CLUSTER_CERTIFICATE_FILE, DataDirectory, MEMBERSHIP_FILE, Server};
use crate::membership::MembershipFile;

impl DataDirectory {
    /// Checks and stores a new certificate. It is written first, because its cross certificates make it valid with the former
    /// `ca.crt`, too.
    pub(crate) fn renew_certificate(&self, server: &Server, files: &CertificateFiles) -> Result<Credentials, AdoptionError> {
        let file: MembershipFile = self.read_toml(MEMBERSHIP_FILE)?;
        let renewed = file.check(server, &files.certificate, &files.ca_certificate)?;
        self.write_file(CLUSTER_CERTIFICATE_FILE, &files.certificate)?;
        self.write_file(CA_FILE, &files.ca_certificate)?;
        Ok(renewed.credentials)
    }
}
