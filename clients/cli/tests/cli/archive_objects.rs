//! The reference client for archives, against the archive service of a storage server and a scripted authority.

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf, sync::Arc};

use bursar_archives::{ArchiveService, ArchiveStore, Host, HostedStorePoint};
use bursar_domain::{
    ArchiveId, MoveId, ServerId, StorePointId, Timestamp,
    archive::{CopyId, Location, TicketKey},
    archive_move::Route,
    store_point::Quota,
};
use bursar_net::{
    ClusterKey, DiskVolumes, Member, Network, NodeKey, ShutdownTrigger, SystemClock, SystemEntropy, TcpNetwork, ThreadBlocking,
    Volumes,
};
use bursar_protocol::{Access, Ticket, TicketSigner};
use bursar_testing::ClusterCa;
use serde_json::{Value, json};

use crate::harness::{CommandResult, GUID, Harness, archive, problem};

const TICKETS: &str = "POST /api/v1/archives/7/tickets";

struct OneStorePoint(TicketKey, ArchiveStore);

impl Host for OneStorePoint {
    fn ticket_key(&self) -> Option<TicketKey> {
        Some(self.0)
    }

    fn store_point(&self, _: StorePointId) -> Option<HostedStorePoint> {
        Some(HostedStorePoint { store: self.1.clone(), is_online: true, accepts_backups: true, quota: Quota::Unlimited })
    }

    fn active_move(&self, _: MoveId) -> Option<Route> {
        None
    }
}

/// A storage server with the empty archive 7.
struct Server {
    folder: tempfile::TempDir,
    home: Location,
    signer: TicketSigner,
    ca: ClusterCa,
    address: String,
    _running: ShutdownTrigger,
}

impl Server {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().to_owned();
        let store = ArchiveStore::new(Arc::new(ThreadBlocking), move || DiskVolumes.open(&path));
        let copy = CopyId { guid: GUID.parse().unwrap(), generation: "1-5".parse().unwrap() };
        // Not by the store, which would not notice a seal that a test adds later.
        fs::create_dir(folder.path().join(copy.to_string())).unwrap();
        let signer = TicketSigner::new(&ClusterKey::generate(&SystemEntropy::new()));
        let host = Arc::new(OneStorePoint(signer.public_key(), store));
        let service = Arc::new(ArchiveService::new(ServerId(1), host, Arc::new(SystemClock)));
        let (ca, member) = (ClusterCa::new(Arc::new(SystemClock)), Member::server(1));
        let listener = TcpNetwork.bind(&"127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = listener.local_address().unwrap().to_string();
        let credentials = ca.credentials(member, &NodeKey::generate().unwrap());
        let (_running, _) = ca.serve(listener, &credentials, ca.local_node(member, [1; 16]), service.clone(), service);
        Self { folder, home: Location { server: ServerId(1), store_point: StorePointId(2), copy }, signer, ca, address, _running }
    }

    fn claims(&self, access: Access) -> Ticket {
        let (fence, expires_at) = ("1-9".parse().unwrap(), Timestamp(u64::MAX));
        Ticket { archive: ArchiveId(7), home: self.home, access, fence, reserve_percent: 0, expires_at }
    }

    fn sign(&self, claims: Ticket) -> Value {
        json!({
            "ticket": self.signer.sign(&claims).as_str(), "access": claims.access.name(), "expires_at": "2031-05-17T08:45:00.000Z",
            "archive": 7, "guid": GUID, "server": 1, "cluster": self.ca.authority.cluster().to_string(), "addresses": [self.address],
            "ca_certificates": self.ca.authority.certificate_pem(),
        })
    }

    fn ticket(&self, access: Access) -> Value {
        self.sign(self.claims(access))
    }

    /// Runs `bursar archive WORDS` with a ticket file. The authority expects no request.
    async fn run(&self, access: Access, words: &str) -> CommandResult {
        let harness = Harness::start().await;
        let file = harness.secret_file("ticket", &self.ticket(access).to_string());
        let result = harness.run(&format!("archive {words} --ticket-file {file}")).await;
        assert_eq!((harness.requests().len(), harness.probes()), (0, 0));
        result
    }

    async fn put(&self, harness: &Harness, name: &str, contents: &str) {
        let result = self.run(Access::Backup, &format!("put {}", harness.secret_file(name, contents))).await;
        assert_eq!(result.code, 0, "{result:?}");
    }

    /// A file in the directory of the archive.
    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(self.home.copy.to_string()).join(name)
    }

    fn damage(&self, object: &str) {
        let path = self.file(&format!("object.{object}"));
        let mut contents = fs::read(&path).unwrap();
        *contents.last_mut().unwrap() ^= 1;
        fs::write(path, contents).unwrap();
    }
}

/// Expects the lookup of archive 7.
fn finding(harness: Harness) -> Harness {
    harness.expect("GET /api/v1/archives/7", 200, archive())
}

#[tokio::test]
async fn objects_are_uploaded_listed_downloaded_and_deleted() {
    let (server, harness) = (Server::start().await, finding(Harness::start().await));
    let large = "0123456789".repeat(30_000);
    let (one, two) = (harness.secret_file("one", &large), harness.secret_file("two", ""));
    let harness = harness.expect(TICKETS, 200, server.ticket(Access::Backup));
    let result = harness.run(&format!("archive put 7 {one} {two}")).await;
    assert_eq!((result.code, result.err.as_str()), (0, "uploaded one (292.9 KiB)\nuploaded two (0 B)\n"));
    assert_eq!(harness.requests()[1]["body"]["access"], "backup");
    assert_eq!(server.run(Access::Restore, "objects").await.out, result.out);

    let out = harness.path("out");
    assert_eq!(server.run(Access::Restore, &format!("get one --out {}", out.display())).await.code, 0);
    assert!(fs::read_to_string(&out).unwrap() == large);
    assert_eq!(server.run(Access::Restore, "get one --out - --range 2-4").await.out, "234");

    let result = server.run(Access::Backup, "delete one").await;
    assert!(result.code == 2 && result.err.contains("Permanently delete object one (292.9 KiB)?"), "{result:?}");
    assert_eq!(server.run(Access::Backup, "delete one --dry-run").await.code, 0);
    assert_eq!(server.run(Access::Backup, "delete one --yes").await.code, 0);
    assert_eq!(server.run(Access::Restore, "get one --out -").await.code, 4);
}

#[tokio::test]
async fn download_leaves_no_partial_file_and_replaces_only_by_force() {
    let (server, harness) = (Server::start().await, Harness::start().await);
    server.put(&harness, "one", "contents").await;
    let out = harness.secret_file("out", "before");
    let result = server.run(Access::Restore, &format!("get one --out {out}")).await;
    assert!(result.code == 2 && result.err.contains("replace it with --force"), "{result:?}");
    server.damage("one");
    assert_eq!(server.run(Access::Restore, &format!("get one --out {out} --force")).await.code, 1);
    assert_eq!((fs::read_to_string(&out).unwrap().as_str(), fs::read_dir(harness.path("")).unwrap().count()), ("before", 2));
}

#[tokio::test]
async fn verify_lists_damaged_objects_until_they_are_repaired() {
    let (server, harness) = (Server::start().await, Harness::start().await);
    server.put(&harness, "one", "contents").await;
    server.put(&harness, "two", "other").await;
    server.damage("one");
    let result = server.run(Access::Restore, "verify").await;
    assert!(result.code == 1 && result.out.contains("\none ") && result.out.ends_with("1 object intact (5 B)\n"), "{result:?}");
    server.put(&harness, "one", "contents").await;
    let result = server.run(Access::Restore, "verify").await;
    assert_eq!((result.code, result.out.as_str()), (0, "2 objects intact (13 B)\n"));
}

#[tokio::test]
async fn upload_gets_new_tickets_until_one_is_accepted() {
    let (server, harness) = (Server::start().await, finding(Harness::start().await));
    let valid = server.claims(Access::Backup);
    fs::write(server.file("seal.1-8"), "").unwrap();
    let (mut elsewhere, sealed) = (valid, Ticket { fence: "1-8".parse().unwrap(), ..valid });
    elsewhere.home.copy.generation = "1-2".parse().unwrap();
    let tickets = [Ticket { expires_at: Timestamp(1), ..valid }, sealed, elsewhere, valid];
    let harness = tickets.into_iter().fold(harness, |harness, claims| harness.expect(TICKETS, 200, server.sign(claims)));
    let result = harness.run(&format!("archive put 7 {}", harness.secret_file("one", "1"))).await;
    assert!(result.err.ends_with("(ticket_expired), retrying for up to 60 s\nuploaded one (1 B)\n"), "{result:?}");
}

#[tokio::test]
async fn retries_end_after_the_timeout() {
    let server = Server::start().await;
    let expired = server.sign(Ticket { expires_at: Timestamp(1), ..server.claims(Access::Restore) });
    let harness = finding(Harness::start().await).expect_repeated(TICKETS, 200, expired);
    let result = harness.run("archive verify 7 --timeout 1").await;
    assert!(result.code == 3 && result.err.contains("(ticket_expired)\nhint: Request a new ticket."), "{result:?}");
}

#[tokio::test]
async fn refusal_is_shown_with_reason_and_remedy() {
    let (server, harness) = (Server::start().await, Harness::start().await);
    server.put(&harness, "one", "contents").await;
    let result = server.run(Access::Backup, &format!("put {} --name one", harness.secret_file("Other.TXT", "other"))).await;
    assert!(result.code == 5 && result.err.contains("(object_exists)\nhint: Choose another name"), "{result:?}");
}

#[tokio::test]
async fn files_are_checked_before_the_first_request() {
    let harness = Harness::start().await;
    let (good, bad) = (harness.secret_file("one", "1"), harness.secret_file("Report.PDF", "2"));
    for (arguments, expected) in [
        (format!("7 {good} {bad}"), "do not end with a dot. Choose another name with --name."),
        (format!("7 {good} {good}"), "Several files have the name one."),
        (format!("7 {good} {bad} --name two"), "--name needs a single file"),
        (format!("7 {}", harness.path("").display()), "it is not a regular file"),
        ("7".to_owned(), "name at least one file"),
    ] {
        let result = harness.run(&format!("archive put {arguments}")).await;
        assert!(result.code == 2 && result.err.contains(expected), "{result:?}");
    }
    assert_eq!(harness.probes(), 0);
}

#[tokio::test]
async fn saved_ticket_is_private_and_never_printed() {
    let (server, harness) = (Server::start().await, finding(Harness::start().await));
    let (ticket, file) = (server.ticket(Access::Restore), harness.path("ticket"));
    let harness = harness.expect(TICKETS, 200, ticket.clone());
    let result = harness.run(&format!("archive ticket 7 --access restore --out {} -o json", file.display())).await;
    assert!(result.code == 0 && !format!("{result:?}").contains(ticket["ticket"].as_str().unwrap()), "{result:?}");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let verify = format!("archive verify --ticket-file {}", file.display());
    assert_eq!(harness.run(&verify).await.out, "0 objects intact (0 B)\n");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(harness.run(&verify).await.code, 2);
}

#[tokio::test]
async fn listing_needs_only_one_of_the_two_permissions() {
    let (server, harness) = (Server::start().await, finding(Harness::start().await));
    let harness = harness.expect_problem(TICKETS, problem(403, "permission_missing"));
    let harness = harness.expect(TICKETS, 200, server.ticket(Access::Backup));
    assert_eq!(harness.run("archive objects 7").await.code, 0);
    assert_eq!([1, 2].map(|index| harness.requests()[index]["body"]["access"].clone()), ["restore", "backup"]);
}

#[tokio::test]
async fn device_backs_up_with_its_own_secret_but_cannot_restore() {
    let (server, harness) = (Server::start().await, Harness::start().await);
    let enrollment = bursar_device::Enrollment {
        urls: vec![harness.url.clone()],
        key: bursar_wire::Secret::new("key"),
        release_keys: Vec::new(),
        ca_certificate: None,
    };
    let (enrollment, directory) = (harness.secret_file("enrollment", &enrollment.to_toml()), harness.path("device"));
    let enrolled = json!({ "id": 5, "name": "laptop", "group_name": "all" });
    let harness = harness.expect("POST /api/v1/devices/enroll", 201, enrolled);
    let result = harness.run(&format!("device enroll {enrollment} --dir {} --no-apps", directory.display())).await;
    assert_eq!(result.code, 0, "{result:?}");

    let device = format!("--device-dir {} --destination 3", directory.display());
    let harness = harness.expect("POST /api/v1/devices/archive-tickets", 200, server.ticket(Access::Backup));
    let result = harness.run(&format!("archive put {device} {}", harness.secret_file("one", "1"))).await;
    assert!(result.code == 0 && server.file("object.one").exists(), "{result:?}");
    let requests = harness.requests();
    let token = format!("Bearer 5.{}", requests[0]["body"]["secret"].as_str().unwrap());
    assert_eq!((&requests[1]["authorization"], &requests[1]["body"]), (&json!(token), &json!({ "destination": 3 })));
    assert_eq!(harness.run(&format!("archive get {device} one")).await.code, 2);
}
