//! Machines with a self-signed certificate, and clients that know its fingerprint.

use std::sync::Arc;
use std::time::Duration;

use bursar_net::*;
use tokio::io::duplex;

struct JoiningServer {
    key: NodeKey,
    certificate: SelfSignedCertificate,
}

impl JoiningServer {
    fn new() -> Self {
        let key = NodeKey::generate().unwrap();
        let day = Duration::from_secs(24 * 3600);
        let certificate =
            SelfSignedCertificate::create("a joining server", &key, day, &SystemClock, &SystemEntropy::new()).unwrap();
        Self { key, certificate }
    }

    /// The result of a connection that pins `fingerprint`.
    async fn connect_with_pin(&self, fingerprint: Fingerprint) -> Result<(), String> {
        let (here, there) = duplex(16 * 1024);
        let acceptor = TlsAcceptor::for_self_signed(&self.certificate, &self.key, Arc::new(SystemClock)).unwrap();
        let connector = TlsPinnedConnector::new(Arc::new(SystemClock));
        let (accepted, connected) =
            tokio::join!(acceptor.accept(Box::new(there)), connector.connect_self_signed(Box::new(here), fingerprint));
        if let Ok(secured) = accepted {
            assert_eq!(secured.peer, None, "the client has no certificate");
        }
        connected.map(drop).map_err(|error| error.to_string())
    }
}

#[tokio::test]
async fn self_signed_server_is_verified_by_its_fingerprint() {
    let (server, other) = (JoiningServer::new(), JoiningServer::new());
    assert_eq!(server.connect_with_pin(server.certificate.fingerprint()).await, Ok(()));
    let refused = server.connect_with_pin(other.certificate.fingerprint()).await.unwrap_err();
    assert!(refused.contains(&other.certificate.fingerprint().to_string()), "{refused}");
}

#[tokio::test]
async fn self_signed_server_is_not_accepted_as_a_cluster_node() {
    let server = JoiningServer::new();
    let (here, there) = duplex(16 * 1024);
    let acceptor = TlsAcceptor::for_self_signed(&server.certificate, &server.key, Arc::new(SystemClock)).unwrap();
    let connector = TlsPinnedConnector::new(Arc::new(SystemClock));
    let pinned = connector.connect_pinned(Box::new(here), server.certificate.fingerprint());
    let (_, connected) = tokio::join!(acceptor.accept(Box::new(there)), pinned);
    assert!(connected.is_err());
}
