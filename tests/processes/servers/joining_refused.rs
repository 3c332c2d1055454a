//! Invalid requests to add servers and store points are refused with a reason, and change nothing.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Command,
    sync::Arc,
};

use bursar_agent::DataDirectory;
use bursar_net::DiskFiles;
use bursar_wire::{
    ConnectionString, Secret,
    client::{Answer, Change, ClientError},
    page::Page,
    query::ListQuery,
    servers::{AddServer, Server},
    store_points::CreateStorePoint,
};
use tokio::task::JoinSet;

use crate::support::{
    BURSAR, Fleet,
    mounts::{self, Mount},
    storage::{StorageServer, refused, succeeded},
    until,
};

/// The number of clients that use the same connection string at the same time.
const CLIENTS: usize = 50;
const DAY_MS: u64 = 24 * 3_600_000;
const ANOTHER_LICENSE: &str = "BURSAR-00000-00000-00000";

async fn add_server(fleet: &Fleet, string: &str) -> Result<Answer, ClientError> {
    let request = AddServer { connection_string: Secret::new(string.to_owned()), name: None };
    fleet.client().post("destinations/1/servers", &request, Change::default()).await
}

async fn create_store_point(fleet: &Fleet, name: &str, path: &str) -> Result<Answer, ClientError> {
    let request = CreateStorePoint { name: name.into(), path: path.into(), ..CreateStorePoint::default() };
    fleet.client().post("servers/1/store-points", &request, Change::default()).await
}

async fn revision(fleet: &Fleet) -> String {
    until("the node answers", async || fleet.status_of(1).await).await.revision
}

/// The machine's connection string with a change, signed with the machine's own key.
fn forged(machine: &StorageServer, change: impl FnOnce(&mut ConnectionString)) -> String {
    let directory = DataDirectory::open(Arc::new(DiskFiles), &machine.dir).expect("a data directory");
    let mut decoded = ConnectionString::decode(&machine.string).expect("a connection string");
    change(&mut decoded);
    decoded.encode(&directory.server().expect("a server").key).expose().to_owned()
}

fn issue_another(machine: &StorageServer) {
    let issued = Command::new(BURSAR).args(["storage-server", "connection-string", "--dir"]).arg(&machine.dir).output();
    assert!(issued.expect("the program starts").status.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_valid_connection_string_adds_a_server_and_only_once() {
    let fleet = Fleet::for_storage().await;
    let (mut good, mut voided) = (StorageServer::new(&fleet, "good"), StorageServer::new(&fleet, "voided"));
    let license = fleet.folder().join("another-license.key");
    fs::write(&license, ANOTHER_LICENSE).expect("a license key");
    fs::set_permissions(&license, fs::Permissions::from_mode(0o600)).expect("a license key");
    let foreign = StorageServer::with_license(&fleet, "foreign", &license, &[]);
    good.start();
    voided.start();
    // The authority would wait for a server that does not run yet.
    voided.wait_until_joinable().await;
    issue_another(&voided);
    let line = good.string.clone();
    let tampered = {
        let middle = line.len() / 2;
        let other = if &line[middle..=middle] == "A" { "B" } else { "A" };
        format!("{}{other}{}", &line[..middle], &line[middle + 1..])
    };
    let expired = forged(&good, |decoded| {
        decoded.issued_at.0 -= 2 * DAY_MS;
        decoded.expires_at.0 -= 2 * DAY_MS;
    });
    let newer = forged(&good, |decoded| decoded.version = "99.0.0".into());

    let before = revision(&fleet).await;
    for (what, string, status, code) in [
        ("empty", "", 400, "connection_string_invalid"),
        ("truncated", &line[..line.len() - 2], 400, "connection_string_invalid"),
        ("without its signature", &line[..line.len() - 87], 400, "connection_string_invalid"),
        ("tampered", &tampered, 400, "connection_string_invalid"),
        ("expired", &expired, 409, "connection_string_expired"),
        ("of a foreign license", &foreign.string, 409, "license_foreign"),
        ("of another version", &newer, 409, "version_differs"),
        ("voided", &voided.string, 409, "connection_string_voided"),
    ] {
        assert_eq!(refused(add_server(&fleet, string).await), (status, code.to_owned()), "{what}");
        assert_eq!(revision(&fleet).await, before, "{what}: nothing has changed");
    }

    let fleet = Arc::new(fleet);
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let (fleet, line) = (Arc::clone(&fleet), line.clone());
        clients.spawn(async move { add_server(&fleet, &line).await });
    }
    let (added, others): (Vec<_>, Vec<_>) = clients.join_all().await.into_iter().partition(Result::is_ok);
    assert_eq!(added.len(), 1, "one machine is added once");
    for other in others {
        assert_eq!(refused(other), (409, "connection_string_used".to_owned()));
    }
    let servers: Page<Server> = fleet.client().page("servers", &ListQuery::default()).await.expect("the servers");
    assert_eq!(servers.items.iter().map(|server| server.name.as_str()).collect::<Vec<_>>(), ["good"]);
    succeeded(&fleet, 1).await;

    let before = revision(&fleet).await;
    assert_eq!(refused(add_server(&fleet, &line).await), (409, "connection_string_used".to_owned()));
    assert_eq!(revision(&fleet).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_paths_and_objects_in_use_are_refused() {
    if !mounts::are_possible() {
        return;
    }
    let fleet = Fleet::for_storage().await;
    let mut server = StorageServer::join_with_store_point(&fleet, "store-1").await;
    let disks = fleet.folder().join("disks");
    let path_of = |name: &str| disks.join(name).display().to_string();
    let read_only = Mount::disk(Path::new(&path_of("read-only")));
    read_only.make_read_only();
    fs::create_dir(path_of("free")).expect("a directory");
    symlink(path_of("free"), path_of("link")).expect("a link");
    fs::write(path_of("file"), "").expect("a file");
    let inside = server.disk().join("CrashPlanArchive_m1x1").display().to_string();
    let taken = server.disk().display().to_string();
    // A disk with a store point of another cluster.
    let foreign_store_point = disks.join("another's").join("CrashPlanArchive_m9x9");
    fs::create_dir_all(&foreign_store_point).expect("a directory");
    let identity = fs::read_to_string(Path::new(&inside).join("bursar-store-point.toml")).expect("an identity");
    fs::write(foreign_store_point.join("bursar-store-point.toml"), identity.replace("server = 1", "server = 9"))
        .expect("an identity");

    let before = revision(&fleet).await;
    for (what, path) in [
        ("relative", "disks/free".to_owned()),
        ("missing", path_of("missing")),
        ("a file", path_of("file")),
        ("below a file", path_of("file/below")),
        ("a link", path_of("link")),
        ("not writable", path_of("read-only")),
        ("another store point's directory", taken),
        ("within another store point", inside),
        ("another's disk", path_of("another's")),
        ("within another's store point", foreign_store_point.display().to_string()),
    ] {
        let problem = problem(create_store_point(&fleet, "shelf", &path).await);
        assert_eq!((problem.status, problem.code.as_str()), (422, "invalid_field"), "{what}: {problem}");
        assert_eq!(problem.errors.iter().map(|error| error.pointer.as_str()).collect::<Vec<_>>(), ["/path"], "{what}: {problem}");
        assert_eq!(revision(&fleet).await, before, "{what}: nothing has changed");
    }
    assert_eq!(refused(create_store_point(&fleet, "store-1's", &path_of("free")).await), (409, "name_taken".to_owned()));
    for in_use in ["sites/1", "destinations/1", "servers/1"] {
        let removing = fleet.client().delete(in_use, Change::default()).await;
        assert_eq!(refused(removing), (409, "in_use".to_owned()), "{in_use}");
    }
    assert_eq!(
        fs::read_dir(path_of("free")).expect("a directory").count(),
        0,
        "a refused request does not write to the directory"
    );
    // The authority cannot check a path on a server that does not answer.
    server.kill();
    assert_eq!(refused(create_store_point(&fleet, "shelf", &path_of("free")).await), (503, "server_unreachable".to_owned()));
    assert_eq!(revision(&fleet).await, before);
}

/// The problem with which a request was refused.
fn problem(answer: Result<Answer, ClientError>) -> bursar_wire::Problem {
    match answer {
        Err(ClientError::Problem { problem, .. }) => *problem,
        other => panic!("the request must be refused: {other:?}"),
    }
}
