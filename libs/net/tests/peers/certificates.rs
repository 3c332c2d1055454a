//! TLS and hello between real sockets.

use std::sync::Arc;

use async_trait::async_trait;
use bursar_net::frame::frames;
use bursar_net::*;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{CryptoProvider, SupportedKxGroup};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, HandshakeKind, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::support::{Cluster, DAY, Echo, ForwardClock, TIMEOUT, store};

/// Dials authority node 1 on the append lane.
async fn dial(dialer: &Dialer, address: &Address) -> Result<Link, DialError> {
    dialer.dial(address, Member::authority(1), Some(store(1)), Lane::Append, TIMEOUT).await
}

fn refusal_code(dialled: Result<Link, DialError>) -> RefusalCode {
    match dialled {
        Err(DialError::Refused { refusal, .. }) => refusal.code,
        Err(other) => panic!("unexpected error: {other}"),
        Ok(_) => panic!("the connection was accepted"),
    }
}

#[tokio::test]
async fn nodes_of_a_cluster_exchange_messages() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let link = dial(&cluster.dialer(2), &node.address).await.unwrap();
    assert_eq!(link.peer.to_string(), "authority-1.c1.bursar");
    assert_eq!(link.store, store(1));
    let caller = Caller::new(link.reader, link.writer, 8);
    let answer: String = caller.call("good day", Instant::now() + TIMEOUT).await.unwrap();
    assert_eq!(answer, "good day");
    let counts = node.stop().await;
    assert_eq!(counts, ConnectionCounts { accepted: 1, ..Default::default() });
}

#[tokio::test]
async fn any_wanted_authority_node_can_be_dialled() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(3).await;
    let dialled =
        async |dialer: Dialer, wanted| dialer.dial_any_authority(&node.address, |id| id == wanted, Lane::Append, TIMEOUT).await;
    let link = dialled(cluster.dialer(2), 3).await.unwrap();
    assert_eq!(link.peer.to_string(), "authority-3.c1.bursar");
    let caller = Caller::new(link.reader, link.writer, 8);
    let answer: String = caller.call("good day", Instant::now() + TIMEOUT).await.unwrap();
    assert_eq!(answer, "good day", "the client certificate is accepted");

    // An unwanted node, and a node of another cluster with the same name.
    for refused in [dialled(cluster.dialer(2), 4).await, dialled(Cluster::new("c1").dialer(2), 3).await] {
        assert!(matches!(refused, Err(DialError::Tls { .. })));
    }
    node.stop().await;
    let expired = cluster.start_with(3, &cluster.expired_credentials(3), Arc::new(Echo)).await;
    let dialled = cluster.dialer(2).dial_any_authority(&expired.address, |_| true, Lane::Append, TIMEOUT).await;
    assert!(matches!(dialled, Err(DialError::Tls { .. })));
    expired.stop().await;
}

#[tokio::test]
async fn plain_http_request_gets_an_error_and_no_answer() {
    let node = Cluster::new("c1").start(1).await;
    let mut stream = TcpStream::connect((node.address.host(), node.address.port())).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: bursar\r\n\r\n").await.unwrap();
    let mut received = Vec::new();
    // Closing may be reported as an end of stream or as a reset.
    let _ = stream.read_to_end(&mut received).await;
    let answer = String::from_utf8_lossy(&received);
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("tls_required"), "{answer}");
    // The node reads until the client closes.
    drop(stream);
    let deadline = Instant::now() + TIMEOUT;
    while node.meter.counts().failed_handshakes == 0 && Instant::now() < deadline {
        tokio::task::yield_now().await;
    }
    assert_eq!(node.stop().await.failed_handshakes, 1);
}

#[tokio::test]
async fn client_with_an_expired_certificate_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let dialer = cluster.dialer_with(2, &cluster.expired_credentials(2));
    assert!(dial(&dialer, &node.address).await.is_err());
    assert_eq!(node.stop().await.failed_handshakes, 1);
}

#[tokio::test]
async fn server_with_an_expired_certificate_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start_with(1, &cluster.expired_credentials(1), Arc::new(Echo)).await;
    let dialled = dial(&cluster.dialer(2), &node.address).await;
    assert!(matches!(dialled, Err(DialError::Tls { .. })));
    node.stop().await;
}

#[tokio::test]
async fn cached_certificate_is_refused_after_its_expiry() {
    let clock = Arc::new(ForwardClock::default());
    let cluster = Cluster { clock: clock.clone(), ..Cluster::new("c1") };
    let node = cluster.start(1).await;
    // `forward_dialer` uses the shifted clock and refuses the server. `current_dialer` uses the real time and is refused.
    let forward_dialer = cluster.dialer(2);
    let current_dialer = Dialer {
        connector: Arc::new(TlsConnector::new(&cluster.credentials(2), Arc::new(SystemClock)).unwrap()),
        ..cluster.dialer(2)
    };
    for _ in 0..2 {
        dial(&forward_dialer, &node.address).await.unwrap();
        dial(&current_dialer, &node.address).await.unwrap();
    }
    clock.put_forward(2);
    assert!(matches!(dial(&forward_dialer, &node.address).await, Err(DialError::Tls { .. })), "the server is refused");
    assert!(dial(&current_dialer, &node.address).await.is_err(), "the client is refused");
    assert_eq!(node.stop().await.failed_handshakes, 2);
}

#[tokio::test]
async fn cluster_with_the_same_name_is_not_trusted() {
    let (cluster, namesake) = (Cluster::new("c1"), Cluster::new("c1"));
    let node = cluster.start(1).await;

    // The client trusts only its own authority and refuses the server …
    let dialled = dial(&namesake.dialer(2), &node.address).await;
    assert!(matches!(dialled, Err(DialError::Tls { .. })));

    // … and if it trusts the other authority, its own certificate is still refused.
    let (key, foreign) = namesake.certify(&SystemClock, 2);
    let intruder = Credentials::new(&foreign.pem, cluster.authority.certificate_pem(), &key).unwrap();
    assert!(matches!(intruder.verify(), Err(CertificateError::ForeignAuthority { .. })));
    assert!(dial(&cluster.dialer_with(2, &intruder), &node.address).await.is_err());
    assert_eq!(node.stop().await.failed_handshakes, 2);
}

#[tokio::test]
async fn unexpected_peer_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let dialer = cluster.dialer(2);
    dial(&dialer, &node.address).await.expect("authority 1 is reachable");
    let dialled = dialer.dial(&node.address, Member::authority(3), None, Lane::Vote, TIMEOUT).await;
    let Err(DialError::Tls { source, .. }) = dialled else { panic!("authority 1 was accepted as authority 3") };
    assert!(source.to_string().contains("authority-3.c1.bursar"), "{source}");
    node.stop().await;
}

#[tokio::test]
async fn certificate_of_another_node_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let dialer = cluster.dialer_with(3, &cluster.credentials(2));
    assert_eq!(refusal_code(dial(&dialer, &node.address).await), RefusalCode::IdentityMismatch);
    assert_eq!(node.stop().await.failed_handshakes, 1);
}

#[tokio::test]
async fn caller_with_a_replaced_store_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let mut wiped = cluster.dialer(2);
    wiped.me.store = StoreId([0xff; 16]);
    assert_eq!(refusal_code(dial(&wiped, &node.address).await), RefusalCode::ForeignStore);
    node.stop().await;
}

#[tokio::test]
async fn caller_that_expects_another_store_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let dialer = cluster.dialer(2);
    let (to, expected) = (Member::authority(1), Some(store(7)));
    let dialled = dialer.dial(&node.address, to, expected, Lane::Append, TIMEOUT).await;
    assert_eq!(refusal_code(dialled), RefusalCode::WrongStore);
    node.stop().await;
}

#[tokio::test]
async fn hello_of_another_cluster_is_refused() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let stream = TcpNetwork.connect(&node.address).await.unwrap();
    let peer = PeerIdentity { member: Member::authority(1), cluster: cluster.id.clone() };
    let stream = cluster.dialer(2).connector.connect(stream, &peer).await.unwrap();
    let (mut reader, mut writer) = frames(stream, FRAME_BYTES_MAX);
    let hello = Hello {
        protocol: PROTOCOL,
        cluster: ClusterId::new("c2").unwrap(),
        from: Some(Member::authority(2)),
        from_store: store(2),
        to: Member::authority(1),
        to_store: None,
        lane: Lane::Append,
    };
    let Err(HandshakeError::Refused(refusal)) = introduce(&mut reader, &mut writer, &hello).await else {
        panic!("the hello of another cluster was accepted");
    };
    assert_eq!(refusal.code, RefusalCode::ForeignCluster);
    node.stop().await;
}

#[tokio::test]
async fn closed_port_is_unreachable() {
    let cluster = Cluster::new("c1");
    let node = cluster.start(1).await;
    let address = node.address.clone();
    node.stop().await;
    let dialled = dial(&cluster.dialer(2), &address).await;
    assert!(matches!(dialled, Err(DialError::Unreachable { .. })));
}

/// Sends the identity in the client certificate, which is always `None` on this port.
struct IdentityReporter;

#[async_trait]
impl ConnectionHandler for IdentityReporter {
    async fn serve(&self, mut connection: Connection) {
        let greeting = format!("{:?}", connection.peer);
        connection.stream.write_all(greeting.as_bytes()).await.unwrap();
        connection.stream.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn https_port_covers_further_names_without_client_certs() {
    let cluster = Cluster::new("c1");
    let credentials = credentials_for_localhost(&cluster);

    let acceptor = TlsAcceptor::for_https(&credentials, Arc::new(SystemClock)).unwrap();
    let listener = TcpNetwork.bind(&"127.0.0.1:0".parse().unwrap()).await.unwrap();
    let address: Address = listener.local_address().unwrap().into();
    let (_trigger, shutdown) = shutdown_channel();
    let (limits, meter) = (ConnectionLimits::default(), ConnectionMeter::new());
    let acceptor: Option<Arc<dyn Acceptor>> = Some(Arc::new(acceptor));
    tokio::spawn(serve(listener, acceptor, limits, meter, Arc::new(IdentityReporter), shutdown));

    let browser = browser(cluster.authority.certificate_pem(), &[X25519]);
    for (name, is_covered) in [("localhost", true), ("127.0.0.1", true), ("example.org", false)] {
        let stream = TcpNetwork.connect(&address).await.unwrap();
        let connected = browser.connect(name.try_into().unwrap(), stream).await;
        assert_eq!(connected.is_ok(), is_covered, "{name}");
        let Ok(mut connection) = connected else {
            continue;
        };
        assert_eq!(connection.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let mut greeting = String::new();
        connection.read_to_string(&mut greeting).await.unwrap();
        assert_eq!(greeting, "None");
    }
}

#[tokio::test]
async fn slow_key_exchange_is_only_for_clients_without_another() {
    let cluster = Cluster::new("c1");
    let credentials = credentials_for_localhost(&cluster);
    let acceptor = TlsAcceptor::for_https(&credentials, Arc::new(SystemClock)).unwrap();
    for (offered, expected) in [(&[X25519, SECP256R1, SECP384R1][..], X25519), (&[SECP384R1], SECP384R1)] {
        let (near, far) = tokio::io::duplex(64 << 10);
        let client = browser(cluster.authority.certificate_pem(), offered);

        let (connected, accepted) =
            tokio::join!(client.connect("localhost".try_into().unwrap(), near), acceptor.accept(Box::new(far)));

        accepted.unwrap();
        let (_, session) = connected.unwrap().into_inner();
        assert_eq!(session.negotiated_key_exchange_group().unwrap().name(), expected.name());
        assert_eq!(session.handshake_kind(), Some(HandshakeKind::Full), "without a second hello");
    }
}

fn credentials_for_localhost(cluster: &Cluster) -> Credentials {
    let key = NodeKey::generate().unwrap();
    let further_names = ["localhost", "127.0.0.1"].map(SubjectName::from_host).to_vec();
    let identity = PeerIdentity { member: Member::authority(1), cluster: cluster.id.clone() };
    let profile = LeafProfile { identity, further_names, lifetime: DAY };
    let issued = cluster.authority.issue(&key.request().unwrap(), &profile, &SystemClock, &SystemEntropy::new()).unwrap();
    Credentials::new(&issued.pem, cluster.authority.certificate_pem(), &key).unwrap()
}

/// An HTTP/2 and HTTP/1.1 client that trusts one authority and has no certificate.
fn browser(authority_pem: &str, groups: &[&'static dyn SupportedKxGroup]) -> tokio_rustls::TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority_pem.as_bytes()).unwrap()).unwrap();
    #[expect(deprecated, reason = "ring is the provider of the product")]
    let provider = Arc::new(CryptoProvider { kx_groups: groups.to_vec(), ..rustls::crypto::ring::default_provider() });
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Arc::new(config).into()
}
