use tokio::io::{DuplexStream, duplex};

use super::*;
use crate::{NodeKey, PeerIdentity};

const MY_STORE: StoreId = StoreId([1; 16]);
const CALLERS_STORE: StoreId = StoreId([2; 16]);
const OTHER_STORE: StoreId = StoreId([9; 16]);

fn cluster(name: &str) -> ClusterId {
    ClusterId::new(name).unwrap()
}

fn me() -> LocalNode {
    LocalNode { cluster: cluster("c1"), member: Member::authority(1), store: MY_STORE }
}

fn certificate(id: u64, cluster_name: &str) -> VerifiedIdentity {
    let identity = PeerIdentity { member: Member::authority(id), cluster: cluster(cluster_name) };
    VerifiedIdentity { identity, public_key: NodeKey::generate().unwrap().public_key() }
}

/// A valid hello from authority 2 to authority 1.
fn hello() -> Hello {
    Hello {
        protocol: PROTOCOL,
        cluster: cluster("c1"),
        from: Some(Member::authority(2)),
        from_store: CALLERS_STORE,
        to: Member::authority(1),
        to_store: Some(MY_STORE),
        lane: Lane::Append,
    }
}

fn code(hello: &Hello, certificate: Option<&VerifiedIdentity>) -> Result<(), RefusalCode> {
    check_hello(hello, &me(), certificate).map_err(|refusal| refusal.code)
}

#[test]
fn member_is_accepted_with_or_without_the_store_id() {
    let own_certificate = certificate(2, "c1");
    assert_eq!(code(&hello(), Some(&own_certificate)), Ok(()));
    assert_eq!(code(&Hello { to_store: None, ..hello() }, Some(&own_certificate)), Ok(()));
}

#[test]
fn invalid_hello_is_refused_with_its_reason() {
    let own_certificate = certificate(2, "c1");
    for (hello, expected) in [
        (Hello { protocol: PROTOCOL + 1, ..hello() }, RefusalCode::UnsupportedProtocol),
        (Hello { cluster: cluster("c2"), ..hello() }, RefusalCode::ForeignCluster),
        (Hello { from: Some(Member::authority(3)), ..hello() }, RefusalCode::IdentityMismatch),
        (Hello { from: None, ..hello() }, RefusalCode::IdentityMismatch),
        (Hello { from: None, lane: Lane::Join, ..hello() }, RefusalCode::IdentityMismatch),
        (Hello { to: Member::authority(3), ..hello() }, RefusalCode::WrongNode),
        (Hello { to_store: Some(OTHER_STORE), ..hello() }, RefusalCode::WrongStore),
    ] {
        assert_eq!(code(&hello, Some(&own_certificate)), Err(expected), "{hello:?}");
    }
    let foreign = certificate(2, "c2");
    assert_eq!(code(&hello(), Some(&foreign)), Err(RefusalCode::IdentityMismatch));
}

#[test]
fn only_join_and_archive_lanes_need_no_certificate() {
    let anonymous = Hello { from: None, to_store: None, ..hello() };
    let others = [
        Lane::Append,
        Lane::Vote,
        Lane::Snapshot,
        Lane::Forward,
        Lane::Follow,
        Lane::Control,
        Lane::Probe,
        Lane::Files,
        Lane::Instance,
        Lane::Copy,
        Lane::Repository,
        Lane::Mirror,
    ];
    for lane in others {
        let refused = code(&Hello { lane, ..anonymous.clone() }, None);
        assert_eq!(refused, Err(RefusalCode::CertificateRequired), "{lane:?}");
    }
    assert_eq!(code(&Hello { lane: Lane::Archive, ..anonymous.clone() }, None), Ok(()));
    assert_eq!(code(&Hello { lane: Lane::Join, ..anonymous }, None), Ok(()));
    let impostor = Hello { lane: Lane::Join, ..hello() };
    assert_eq!(code(&impostor, None), Err(RefusalCode::IdentityMismatch));
}

/// Refuses all connections.
struct RefuseAll;

impl Admission for RefuseAll {
    fn admit(&self, hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        Err(Refusal {
            code: RefusalCode::RemovedNode,
            reason: format!("the store {} was removed", hello.from_store),
            remedy: "join again".to_owned(),
        })
    }
}

fn framed(stream: DuplexStream) -> (FrameReader, FrameWriter) {
    frame::frames(Box::new(stream), HANDSHAKE_BYTES_MAX)
}

#[tokio::test]
async fn refusal_is_reported_to_both_ends() {
    let (left, right) = duplex(1024);
    let (mut reader, mut writer) = framed(right);
    let own_certificate = certificate(2, "c1");
    let answering = async { receive_hello(&mut reader, &mut writer, &me(), Some(&own_certificate), &RefuseAll).await };
    let (mut reader, mut writer) = framed(left);
    let hello = hello();
    let asking = introduce(&mut reader, &mut writer, &hello);

    let (answered, asked) = tokio::join!(answering, asking);
    let Err(HandshakeError::Refused(refusal)) = answered else { panic!("{answered:?}") };
    let Err(HandshakeError::Refused(reported_refusal)) = asked else { panic!("{asked:?}") };
    assert_eq!(refusal, reported_refusal);
    assert_eq!(refusal.code, RefusalCode::RemovedNode);
    assert_eq!(reported_refusal.to_string(), "the store 02020202020202020202020202020202 was removed (removed_node): join again");
}

#[tokio::test]
async fn malformed_hello_gets_an_answer() {
    let (left, right) = duplex(1024);
    let (mut reader, mut writer) = framed(right);
    let answering = async { receive_hello(&mut reader, &mut writer, &me(), None, &RefuseAll).await };
    let asking = async {
        let (mut reader, mut writer) = framed(left);
        writer.send("good day").await.unwrap();
        reader.receive::<HelloReply>().await.unwrap()
    };
    let (_, reply) = tokio::join!(answering, asking);
    assert!(matches!(reply, HelloReply::Refused(refusal) if refusal.code == RefusalCode::MalformedHello));
}

#[tokio::test]
async fn dialer_detects_a_replaced_store() {
    let (left, right) = duplex(1024);
    let answering = async {
        let (mut reader, mut writer) = framed(right);
        reader.receive::<Hello>().await.unwrap();
        writer.send(&HelloReply::Welcome { store: OTHER_STORE }).await.unwrap();
    };
    let (mut reader, mut writer) = framed(left);
    let hello = hello();
    let (_, asked) = tokio::join!(answering, introduce(&mut reader, &mut writer, &hello));
    assert!(matches!(asked, Err(HandshakeError::WrongStore { expected: MY_STORE, found: OTHER_STORE, .. })));
}

#[test]
fn refusal_codes_are_encoded_by_name() {
    for code in [
        RefusalCode::MalformedHello,
        RefusalCode::UnsupportedProtocol,
        RefusalCode::ForeignCluster,
        RefusalCode::CertificateRequired,
        RefusalCode::IdentityMismatch,
        RefusalCode::WrongNode,
        RefusalCode::WrongStore,
        RefusalCode::ForeignStore,
        RefusalCode::UnknownNode,
        RefusalCode::RemovedNode,
        RefusalCode::Unavailable,
    ] {
        assert_eq!(frame::encode(&code).unwrap(), frame::encode(code.name()).unwrap());
    }
}
