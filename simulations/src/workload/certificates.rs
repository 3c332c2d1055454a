//! Renewal of certificates, and rotation of the certificate authority.

use bursar_wire::certificates::{RenewCertificates, RotateCa, RotateKey};

use super::{OperationOutcome, Worker};

impl Worker {
    /// Requests a new certificate for a storage server, or for all machines if the number is 0.
    pub(super) async fn renew_certificates(&mut self, server: u32) -> OperationOutcome {
        let body = RenewCertificates { member: None, server: (server != 0).then_some(u64::from(server)), all: server == 0 };
        self.send_write(async |client, change| client.post("cluster/certificates/renew", &body, change).await).await
    }

    /// Also requests a new cluster key, so that both rotations overlap.
    pub(super) async fn rotate_ca(&mut self) -> OperationOutcome {
        self.send_write(async |client, change| client.post("cluster/certificates/rotate-key", &RotateKey {}, change).await).await;
        let body = RotateCa {};
        let outcome =
            self.send_write(async |client, change| client.post("cluster/certificates/rotate-ca", &body, change).await).await;
        self.distribute_ca().await;
        outcome
    }
}
