//! The service for devices.

use std::{fs, time::Duration};

use bursar_archives::{ClientError, Endpoint, describe};
use bursar_domain::{Hash, ServerId, archive::Location, store_point::Quota};
use bursar_net::DialError;
use bursar_protocol::{
    Access, ArchiveRefusalCode as Code, ByteRange, OBJECT_BYTES_MAX, ObjectInfo, ObjectName, SignedTicket, TICKET_LIFETIME_MS,
    Ticket,
};
use bursar_testing::{ClusterCa, TIMEOUT, until};
use tokio::time::Instant;

use crate::support::{HOME, MIB, Server, code, file, location, object, signer};

#[tokio::test(start_paused = true)]
async fn objects_are_put_listed_read_and_deleted() {
    let server = Server::start().await;
    let (mut backup, mut restore) = (server.client(Access::Backup).await, server.client(Access::Restore).await);
    let objects = [object("empty", 0), object("large", 2 * MIB + 1), object("small", 5)];
    for (info, contents) in &objects {
        assert_eq!(describe(info.name.clone(), &contents[..]).await.unwrap(), *info);
        backup.put(info, &contents[..]).await.unwrap();
        let mut read = Vec::new();
        assert_eq!(restore.get(&info.name, ByteRange::ALL, &mut read).await.unwrap(), *info);
        assert!(read == *contents);
        assert_eq!(restore.verify(&info.name).await.unwrap(), *info);
    }
    let [(empty, _), (large, _), (small, _)] = objects;
    backup.delete(&large.name).await.unwrap();
    assert_eq!(code(backup.delete(&large.name).await), Code::ObjectNotFound);
    assert_eq!(code(restore.verify(&large.name).await), Code::ObjectNotFound);
    assert_eq!(code(server.get("large", ByteRange::ALL).await), Code::ObjectNotFound);
    assert_eq!(backup.list().await.unwrap().objects, [empty, small]);
    assert_eq!(server.disk.names(&HOME.copy.to_string()), ["inventory", "object.empty", "object.small"]);
}

#[tokio::test(start_paused = true)]
async fn ranges_are_cut_at_the_end_of_the_object() {
    let server = Server::start().await;
    server.put("a", 100).await.unwrap();
    let (_, contents) = object("a", 100);
    for (offset, length, expected) in [(10, Some(5), 10..15), (90, Some(u64::MAX), 90..100), (1, None, 1..100), (100, None, 0..0)]
    {
        assert_eq!(server.get("a", ByteRange { offset, length }).await.unwrap(), contents[expected]);
    }
    assert_eq!(code(server.get("a", ByteRange { offset: 101, length: None }).await), Code::InvalidRange);
}

#[tokio::test(start_paused = true)]
async fn objects_are_immutable() {
    let server = Server::start().await;
    let overtaken = server.begin_put("a", 20).await;
    server.put("a", 10).await.unwrap();
    server.put("a", 10).await.unwrap();
    assert_eq!(code(server.put("a", 11).await), Code::ObjectExists);
    assert_eq!(code(overtaken.finish().await), Code::ObjectExists);
    assert_eq!(server.disk.store.used_bytes(), 10);
}

#[tokio::test(start_paused = true)]
async fn invalid_objects_leave_nothing_behind() {
    let server = Server::start().await;
    let (mut client, (info, contents)) = (server.client(Access::Backup).await, object("a", 10));
    assert_eq!(code(client.put(&ObjectInfo { hash: Hash::ZERO, ..info.clone() }, &contents[..]).await), Code::HashMismatch);
    assert_eq!(code(client.put(&ObjectInfo { size: OBJECT_BYTES_MAX + 1, ..info }, &contents[..]).await), Code::ObjectTooLarge);
    assert_eq!(server.disk.names(&HOME.copy.to_string()), ["inventory"]);
    assert_eq!(server.disk.store.used_bytes(), 0);
}

#[test]
fn names_are_portable() {
    for name in ["", ".a", "a.", "-a", "a/b", "A", "a b", "é", &"a".repeat(129)] {
        assert_eq!(ObjectName::parse(name).unwrap_err().code, Code::InvalidName, "{name:?}");
        assert!(bursar_net::frame::decode::<ObjectName>(&bursar_net::frame::encode(name).unwrap()).is_err(), "{name:?}");
    }
    assert!(ObjectName::parse("0_a-b.c").is_ok() && ObjectName::parse(&"a".repeat(128)).is_ok());
}

#[tokio::test(start_paused = true)]
async fn state_of_the_store_point_refuses_requests() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.configure(|hosted| hosted.accepts_backups = false);
    assert_eq!(code(server.put("b", 10).await), Code::InboundBackupOff);
    assert_eq!(code(server.delete("a").await), Code::InboundBackupOff);
    server.get("a", ByteRange::ALL).await.unwrap();
    server.configure(|hosted| hosted.is_online = false);
    assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::StorePointOffline);
    server.configure(|hosted| (hosted.is_online, hosted.accepts_backups) = (true, true));
    fs::remove_dir_all(server.disk.directory.path()).unwrap();
    assert_eq!(code(server.put("b", 10).await), Code::StorePointOffline);
}

#[tokio::test(start_paused = true)]
async fn quota_counts_uploads_in_progress() {
    let server = Server::start().await;
    server.configure(|hosted| hosted.quota = Quota::Bytes(100));
    let pending = server.begin_put("a", 60).await;
    assert_eq!(code(server.put("b", 41).await), Code::QuotaReached);
    server.put("b", 40).await.unwrap();
    pending.finish().await.unwrap();
    assert_eq!(code(server.put("c", 1).await), Code::QuotaReached);
    server.put("a", 60).await.expect("a repair needs no quota");
    server.delete("b").await.unwrap();
    server.put("c", 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn reserve_of_the_ticket_stays_free() {
    let server = Server::start().await;
    let mut client = server.client_with(Ticket { reserve_percent: 100, ..server.ticket(Access::Backup) }).await;
    let (info, contents) = object("a", 1_000);
    assert_eq!(code(client.put(&info, &contents[..]).await), Code::FreeSpaceLimit);
}

#[tokio::test(start_paused = true)]
async fn ticket_must_be_signed_and_current() {
    let server = Server::start().await;
    let ticket = server.ticket(Access::Backup);
    let (own, other) = (signer(1).sign(&ticket), signer(1).sign(&Ticket { access: Access::Restore, ..ticket }));
    let spliced = format!("{}{}", &own.as_str()[..104], &other.as_str()[104..]);
    let mut client = server.client_with(ticket).await;
    for invalid in [signer(2).sign(&ticket), SignedTicket::new(spliced), SignedTicket::new(String::new())] {
        client.set_ticket(invalid);
        assert_eq!(code(client.list().await), Code::TicketInvalid);
    }
    client.set_ticket(SignedTicket::new("a".repeat(5_000)));
    assert_eq!(code(client.list().await), Code::InvalidRequest);
    assert_eq!(format!("{own:?}"), "SignedTicket(…)");
    client.set_ticket(own);
    client.list().await.unwrap();
    server.clock.advance_ms(TICKET_LIFETIME_MS);
    assert_eq!(code(client.list().await), Code::TicketExpired);
}

#[tokio::test(start_paused = true)]
async fn ticket_allows_only_its_access() {
    let server = Server::start().await;
    let (mut backup, mut restore) = (server.client(Access::Backup).await, server.client(Access::Restore).await);
    let (info, contents) = object("a", 10);
    assert_eq!(code(restore.put(&info, &contents[..]).await), Code::AccessDenied);
    assert_eq!(code(restore.delete(&info.name).await), Code::AccessDenied);
    assert_eq!(code(backup.get(&info.name, ByteRange::ALL, Vec::new()).await), Code::AccessDenied);
    assert_eq!(code(backup.verify(&info.name).await), Code::AccessDenied);
    let mut verify = server.client(Access::Verify).await;
    assert_eq!(code(verify.get(&info.name, ByteRange::ALL, Vec::new()).await), Code::AccessDenied);
    assert_eq!(code(verify.put(&info, &contents[..]).await), Code::AccessDenied);
    assert_eq!(code(verify.delete(&info.name).await), Code::AccessDenied);
}

#[tokio::test(start_paused = true)]
async fn ticket_never_creates_a_copy() {
    let server = Server::start().await;
    let (info, contents) = object("a", 10);
    for home in [location(1, 6), location(2, 5), Location { server: ServerId(2), ..HOME }] {
        let mut client = server.client_with(Ticket { home, ..server.ticket(Access::Backup) }).await;
        assert_eq!(code(client.put(&info, &contents[..]).await), Code::ArchiveNotHere);
    }
    assert_eq!(server.disk.names(""), [HOME.copy.to_string()]);
}

#[tokio::test(start_paused = true)]
async fn client_verifies_the_server() {
    let server = Server::start().await;
    let authorities_pem = ClusterCa::new(server.clock.clone()).authority.certificate_pem().to_owned();
    let own = || server.endpoint.clone();
    for endpoint in [Endpoint { authorities_pem, ..own() }, Endpoint { server: ServerId(2), ..own() }] {
        let refused = server.connect(endpoint, signer(1).sign(&server.ticket(Access::Backup))).await;
        assert!(matches!(refused, Err(ClientError::Dial(DialError::Tls { .. }))));
    }
}

#[tokio::test(start_paused = true)]
async fn stalled_uploads_are_limited_and_time_out() {
    let server = Server::start().await;
    let (began, mut pending) = (Instant::now(), Vec::new());
    for number in 0..8 {
        pending.push(server.begin_put(&format!("a{number}"), 10).await);
    }
    server.put("b", 10).await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(60), "it waits until a stalled upload has timed out");
    let is_clean = async || (server.disk.names(&HOME.copy.to_string()) == ["inventory", "object.b"]).then_some(());
    until(TIMEOUT, "the stalled uploads are removed", is_clean).await;
    assert_eq!(server.disk.store.used_bytes(), 10);
}

#[tokio::test(start_paused = true)]
async fn listing_continues_over_pages() {
    let server = Server::start().await;
    server.put("a", 1).await.unwrap();
    let names: Vec<String> = (0..1_001).map(|number| format!("{number:0128}")).collect();
    for name in &names {
        fs::hard_link(server.disk.path(&file("a")), server.disk.path(&file(name))).unwrap();
    }
    let listed = server.client(Access::Restore).await.list().await.unwrap().objects;
    assert!(listed.iter().map(|object| object.name.as_str()).eq(names.iter().map(String::as_str).chain(["a"])));
}
