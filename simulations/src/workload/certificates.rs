//! Renewal of certificates, and rotation of the certificate authority.

use bursar_wire::certificates::{RenewCertificates, RotateCa};

use super::{OperationOutcome, Worker};

impl Worker {
    /// Requests a new certificate for a storage server, or for all machines if the number is 0.
    pub(super) async fn renew_certificates(&mut self, server: u32) -> OperationOutcome {
        let body = RenewCertificates { member: None, server: (server != 0).then_some(u64::from(server)), all: server == 0 };
        self.send_write(async |client, change| client.post("cluster/certificates/renew", &body, change).await).await
    }

    pub(super) async fn rotate_ca(&mut self) -> OperationOutcome {
        let body = RotateCa {};
        self.send_write(async |client, change| client.post("cluster/certificates/rotate-ca", &body, change).await).await
    }
}
