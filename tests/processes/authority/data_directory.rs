//! Checks of a node's data directory: file modes, newer formats, stores of another node, older copies, locks, and directories in
//! use.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use bursar_domain::StoreId;
use bursar_storage::{
    engine::{Batch, Direction, Engine, KeyRange, Profile, RocksEngine, Space},
    envelope::{self, Kind},
};
use bursar_testing::scaled;
use serde::Serialize;

use crate::support::{
    Fleet,
    disk::copy_folder,
    durable::write,
    members::NodeAddresses,
    ownership::{give_to_service, not_of_service, snapshot},
    program::{Diagnosis, bursar, doctor},
    single_node::run_init,
    stderr_of,
    storage::suppress_node_down_alerts,
    until,
};

const NODE: u64 = 1;
/// Files that only their owner may read or write.
const PRIVATE_FILES: [&str; 5] = ["identity.toml", "node.key", "cluster.key", "node.crt", "ca.crt"];

/// A stopped node with some data.
async fn stopped_node() -> Fleet {
    let mut fleet = Fleet::single_node().await;
    let client = fleet.client();
    for number in 0..5 {
        write(&client, format!("site {number}")).await;
    }
    fleet.kill(NODE);
    fleet.restart(NODE);
    fleet.wait_until_ready(NODE).await;
    fleet.stop(NODE);
    fleet
}

/// The error with which the program refuses to run the node.
fn refusal(dir: &Path) -> String {
    let output = bursar(&["authority", "run", "--dir"], dir);
    let messages = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "the node ran: {messages}");
    messages.lines().rev().find(|line| line.starts_with("error: ")).unwrap_or_else(|| panic!("no error: {messages}")).to_owned()
}

/// The first problem that the doctor reports.
fn first_problem(dir: &Path) -> String {
    doctor(dir).problems().first().expect("a problem").detail.clone()
}

/// The contents of every file in a directory except the lock, which names its last holder.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut contents = BTreeMap::new();
    for entry in fs::read_dir(folder).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            contents.extend(self::contents(&path));
        } else if !path.ends_with("lock") {
            contents.insert(path.clone(), fs::read(&path).expect("a file"));
        }
    }
    contents
}

#[test]
fn init_at_an_unusable_path_names_the_remedy() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let addresses = NodeAddresses::free(folder.path());
    fs::write(folder.path().join("file"), "").expect("a file");
    for (path, remedy) in [
        ("file", "something else is there already: move it away, or choose another path"),
        ("file/node", "/file: File exists (os error 17); something else is there already"),
        (&*"n".repeat(300), "choose a shorter path"),
    ] {
        let refused = run_init(&addresses, &folder.path().join(path), &[]);
        assert!(!refused.status.success() && stderr_of(&refused).contains(remedy), "{}", stderr_of(&refused));
    }
}

#[tokio::test]
async fn port_in_use_is_reported_with_a_remedy() {
    let fleet = stopped_node().await;
    let dir = &fleet.node(NODE).dir;
    let _listener = std::net::TcpListener::bind(&fleet.node(NODE).peer).expect("the node has ended");
    let messages = refusal(dir);
    assert!(
        messages.contains("Stop the process that uses the port, or set another port in ") && messages.ends_with("bursar.toml"),
        "{messages}"
    );
}

#[tokio::test]
async fn readable_private_files_are_refused_with_the_chmod_command() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    for file in PRIVATE_FILES {
        let path = dir.join(file);
        assert_eq!(fs::metadata(&path).expect(file).permissions().mode() & 0o777, 0o600, "{file} after initialisation");
        for mode in [0o644, 0o640, 0o602].into_iter().take(scaled(1, 3)) {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect(file);
            let chmod = format!("chmod 600 {}", path.display());
            let before = contents(&dir);
            let refused = refusal(&dir);
            assert!(contents(&dir) == before, "{file}: a refused start changed a file");
            let reported = first_problem(&dir);
            println!("{file} at {mode:04o}: {refused}");
            assert!(refused.contains(&chmod) && reported.contains(&chmod), "{refused}; {reported}");
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect(file);
    }
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.leader().await;
}

#[tokio::test]
async fn used_setup_secret_is_deleted_also_by_a_later_start() {
    let mut fleet = Fleet::single_node().await;
    let file = fleet.node(NODE).dir.join("setup-secret");
    until("the setup secret is removed", async || (!file.exists()).then_some(())).await;
    // The state after a crash between the use of the secret and its deletion.
    fleet.stop(NODE);
    fs::write(&file, "left over").expect("the setup secret");
    fleet.restart_with_empty_log(NODE, &[]);
    until("the setup secret is removed", async || (!file.exists()).then_some(())).await;
}

#[tokio::test]
async fn newer_identity_format_is_refused_without_changes() {
    let fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    let file = dir.join("identity.toml");
    let identity = fs::read_to_string(&file).expect("the identity");
    assert!(identity.contains("format = 1\n"), "{identity}");
    // A newer program may add fields.
    fs::write(&file, identity.replace("format = 1\n", "format = 99\nmore = \"things\"\n")).expect("the identity");
    let before = contents(&dir);
    let refused = refusal(&dir);
    println!("{refused}");
    assert!(refused.contains(&file.display().to_string()) && refused.contains("99"), "{refused}");
    assert!(refused.contains("run the newer program"), "{refused}");
    assert!(contents(&dir) == before, "a refused start changed a file");
    // Formats start at 1.
    fs::write(&file, identity.replace("format = 1\n", "format = 0\n")).expect("the identity");
    let refused = refusal(&dir);
    assert!(refused.contains(&file.display().to_string()), "{refused}");
}

/// The modes of a directory and of everything in it.
fn modes(folder: &Path) -> Vec<(PathBuf, u32)> {
    let mode = |path: &Path| fs::metadata(path).expect("a file").permissions().mode() & 0o7777;
    let mut modes = vec![(folder.to_owned(), mode(folder))];
    for entry in fs::read_dir(folder).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            modes.extend(self::modes(&path));
        } else {
            modes.push((path.clone(), mode(&path)));
        }
    }
    modes
}

#[tokio::test]
async fn data_directory_is_accessible_to_its_owner_only() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    // Includes the files that RocksDB wrote during initialisation, while the node ran, and after its restart.
    let accessible: Vec<_> = modes(&dir).into_iter().filter(|(_, mode)| mode & 0o077 != 0).collect();
    assert!(accessible.is_empty(), "{accessible:?}");
    for mode in [0o750, 0o705, 0o711] {
        fs::set_permissions(&dir, fs::Permissions::from_mode(mode)).expect("the directory");
        let chmod = format!("chmod 700 {}", dir.display());
        let (refused, reported) = (refusal(&dir), first_problem(&dir));
        println!("{mode:04o}: {refused}");
        assert!(refused.contains(&chmod) && reported.contains(&chmod), "{refused}; {reported}");
    }
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o700)).expect("the directory");
    // The settings contain no secret, and editors may save them with another mode.
    fs::set_permissions(dir.join("bursar.toml"), fs::Permissions::from_mode(0o644)).expect("the settings");
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.leader().await;
}

/// The stamp of a store as a newer program may write it.
#[derive(Serialize)]
struct Stamp {
    format: u8,
    store: StoreId,
}

/// Every key and value of a store.
fn pairs(engine: &RocksEngine, profile: Profile) -> Vec<(Space, Vec<u8>, Vec<u8>)> {
    let mut pairs = Vec::new();
    for space in profile.spaces() {
        let mut collect = |key: &[u8], value: &[u8]| {
            pairs.push((*space, key.to_vec(), value.to_vec()));
            Ok(std::ops::ControlFlow::Continue(()))
        };
        engine.scan(*space, KeyRange::ALL, Direction::Forward, &mut collect).expect("a scan");
    }
    pairs
}

#[tokio::test]
async fn newer_store_format_is_refused_without_changes() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    for (folder, profile, state) in [("log", Profile::Log, Space::LogState), ("ledger", Profile::Ledger, Space::LedgerState)] {
        let stamp = |engine: &RocksEngine, frame| {
            let mut batch = Batch::new();
            batch.put(state, &b"stamp"[..], frame);
            engine.write(&batch).and_then(|()| engine.sync()).expect("a write");
        };
        let open = || RocksEngine::open(&dir.join(folder), profile).expect("the store");
        let engine = open();
        let original = engine.get(state, b"stamp").expect("a read").expect("every store has a stamp");
        stamp(&engine, envelope::pack(Kind::Stamp, 1, &Stamp { format: 2, store: StoreId([1; 16]) }));
        let before = pairs(&engine, profile);
        drop(engine);

        let refused = refusal(&dir);
        println!("{folder}: {refused}");
        assert!(refused.contains("has format 2, newer than the supported 1"), "{refused}");
        assert!(refused.contains("start the node with the newer program"), "{refused}");
        assert!(first_problem(&dir).contains("has format 2"));

        let engine = open();
        assert!(pairs(&engine, profile) == before, "{folder}: a refused start changed something");
        stamp(&engine, original);
    }
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.leader().await;
}

#[tokio::test]
async fn second_process_on_a_directory_is_refused_with_the_pid() {
    let fleet = Fleet::single_node().await;
    let (dir, pid) = (fleet.node(NODE).dir.clone(), fleet.node(NODE).pid());
    let refused = refusal(&dir);
    println!("{refused}");
    assert!(refused.contains(&format!("is locked by pid {pid}")) && refused.contains("stop that process"), "{refused}");
    write(&fleet.client(), "the first process still serves".into()).await;
}

#[tokio::test]
async fn node_is_initialised_only_in_an_empty_directory() {
    let fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    let init = |dir: &Path| {
        let addresses = ["authority", "init", "--peer-address", "127.0.0.1:4283", "--api-address", "127.0.0.1:4285", "--dir"];
        let output = bursar(&addresses, dir);
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let before = contents(&dir);
    let (made, messages) = init(&dir);
    println!("{messages}");
    assert!(!made && messages.contains("has an authority node already"), "{messages}");
    assert!(messages.contains("bursar authority run"), "{messages}");
    assert!(contents(&dir) == before, "a refused init changed a file");

    // Existing files may belong to a node without its identity, or the operator may have mistyped the path.
    for file in ["notes.txt", "log/CURRENT", "ledger/CURRENT"] {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let path = folder.path().join(file);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(&path, "mine").expect("a file");
        let (made, messages) = init(folder.path());
        println!("{file}: {messages}");
        assert!(!made, "a node was initialised over {file}");
        assert!(messages.contains(&folder.path().display().to_string()) && messages.contains("empty"), "{messages}");
        assert_eq!(contents(folder.path()).into_keys().collect::<Vec<_>>(), [path]);
    }
}

/// The store id in the identity file.
fn store_of(dir: &Path) -> String {
    let identity = fs::read_to_string(dir.join("identity.toml")).expect("an identity");
    let store = identity.lines().find_map(|line| line.strip_prefix("store = "));
    store.expect("an identity names its store").trim_matches('"').to_owned()
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn store_of_another_node_is_refused() {
    let mut fleet = Fleet::start();
    let (one, two) = (1, 2);
    fleet.kill(one);
    fleet.kill(two);
    let [own, others] = [one, two].map(|id| fleet.node(id).dir.clone());
    let stores = [store_of(&own), store_of(&others)];
    assert_ne!(stores[0], stores[1]);
    let swap = |store: &str| {
        let temporary = own.join("aside");
        for (from, to) in
            [(own.join(store), temporary.clone()), (others.join(store), own.join(store)), (temporary, others.join(store))]
        {
            fs::rename(from, to).expect("a store");
        }
    };
    for swapped in [&["log"][..], &["ledger"], &["log", "ledger"]] {
        swapped.iter().for_each(|store| swap(store));
        for (dir, [expected, found]) in [(&own, [&stores[0], &stores[1]]), (&others, [&stores[1], &stores[0]])] {
            let (refused, reported) = (refusal(dir), first_problem(dir));
            println!("{swapped:?}: {refused}");
            for messages in [&refused, &reported] {
                let names = [dir.join(swapped[0]).display().to_string(), dir.join("identity.toml").display().to_string()];
                assert!(names.iter().chain([expected, found]).all(|name| messages.contains(name)), "{messages}");
                assert!(messages.contains("restore") && messages.contains("join"), "the error must name the remedy: {messages}");
            }
        }
        swapped.iter().for_each(|store| swap(store));
    }
    for id in [one, two] {
        fleet.restart_with_empty_log(id, &[]);
        fleet.wait_until_ready(id).await;
    }
}

#[tokio::test]
async fn older_copy_of_the_log_is_refused() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    let (log, older) = (dir.join("log"), fleet.folder().join("older"));
    copy_folder(&log, &older);
    // Each start begins a new term, and the node stores its vote for it.
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.wait_until_ready(NODE).await;
    write(&fleet.client(), "in a later term".into()).await;
    fleet.stop(NODE);
    let newest = fleet.folder().join("newest");
    fs::rename(&log, &newest).expect("the log");
    fs::rename(&older, &log).expect("the older log");
    let (refused, reported) = (refusal(&dir), first_problem(&dir));
    println!("{refused}");
    for messages in [refused, reported] {
        assert!(
            messages.contains(&dir.display().to_string()) && messages.contains("the Raft log is an older copy"),
            "{messages}"
        );
        assert!(messages.contains("restore the store that this node last used"), "the error must name the remedy: {messages}");
    }
    fs::rename(&log, &older).expect("the older log");
    fs::rename(&newest, &log).expect("the log");
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.leader().await;
}

#[tokio::test]
async fn interrupted_init_can_be_repeated() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let dir = folder.path().join("node");
    let init = || {
        let addresses = ["authority", "init", "--peer-address", "127.0.0.1:4283", "--api-address", "127.0.0.1:4285", "--dir"];
        bursar(&addresses, &dir)
    };
    assert!(init().status.success());
    let first = store_of(&dir);
    // Init writes the identity last. Without it, and before the first start, all other files are leftovers.
    fs::remove_file(dir.join("identity.toml")).expect("an identity");
    assert!(init().status.success());
    assert_ne!(store_of(&dir), first);
    let diagnosis = doctor(&dir);
    assert!(diagnosis.healthy, "{:?}", diagnosis.problems());
}

#[tokio::test]
async fn member_deletes_the_file_of_its_join() {
    let mut fleet = stopped_node().await;
    let joining = fleet.node(NODE).dir.join("joining");
    fs::write(&joining, "a store and a key").expect("a file");
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.leader().await;
    assert!(!joining.exists(), "a second copy of the key is left");
}

#[tokio::test]
async fn missing_store_is_not_created_again() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    for store in ["log", "ledger"] {
        let (path, temporary) = (dir.join(store), dir.join("aside"));
        for empty in [false, true] {
            fs::rename(&path, &temporary).expect("the store");
            if empty {
                fs::create_dir(&path).expect("a directory");
            }
            let (refused, reported) = (refusal(&dir), first_problem(&dir));
            println!("{store}: {refused}");
            for messages in [refused, reported] {
                assert!(messages.contains(&path.display().to_string()) && messages.contains("join"), "{messages}");
            }
            assert!(!path.join("CURRENT").exists(), "{store} was created again");
            if empty {
                fs::remove_dir(&path).expect("the folder is still empty");
            }
            fs::rename(&temporary, &path).expect("the store");
        }
    }
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.leader().await;
}

#[tokio::test]
async fn doctor_examines_running_and_stopped_nodes() {
    let mut fleet = Fleet::start();
    suppress_node_down_alerts(&fleet).await;
    let client = fleet.client();
    for number in 0..scaled(5, 50) {
        write(&client, format!("site {number}")).await;
    }
    for id in fleet.ids() {
        // The demo's processes are not children of this test.
        fleet.kill(id);
        fleet.restart_with_empty_log(id, &[]);
        fleet.leader().await;
    }
    let ids = fleet.ids();
    let written = until("all nodes have the same revision", async || all_at_one_revision(&fleet, &ids).await).await;

    for id in &ids {
        let diagnosis = healthy(&fleet.node(*id).dir).await;
        assert!(diagnosis.of("live").detail.contains(&fleet.node(*id).api), "{diagnosis:?}");
    }
    for id in &ids {
        fleet.stop(*id);
    }
    let found: Vec<String> = ids
        .iter()
        .map(|id| {
            let diagnosis = doctor(&fleet.node(*id).dir);
            assert!(diagnosis.healthy, "stopped node {id}: {:?}", diagnosis.problems());
            diagnosis.of("history").detail.clone()
        })
        .collect();
    println!("{}", found[0]);
    assert!(
        found[0].starts_with(&format!("complete up to revision {} and ", written.split_once('-').expect("a cursor").1)),
        "{written}: {found:?}"
    );
    assert!(found.iter().all(|finding| *finding == found[0]), "the nodes differ: {found:#?}");
}

#[tokio::test]
async fn doctor_changes_no_file_of_a_node() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    let unchanged = |when: &str| {
        let before = snapshot(&dir);
        let diagnosis = doctor(&dir);
        assert!(diagnosis.healthy, "{when}: {:?}", diagnosis.problems());
        assert!(snapshot(&dir) == before, "{when}: the doctor changed a file");
    };
    unchanged("stopped");
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.wait_until_ready(NODE).await;
    write(&fleet.client(), "one more".into()).await;
    fleet.kill(NODE);
    unchanged("killed");
}

#[tokio::test]
async fn node_run_by_root_keeps_the_owner_of_its_directory() {
    let mut fleet = stopped_node().await;
    let dir = fleet.node(NODE).dir.clone();
    if !give_to_service(&dir) {
        return;
    }
    fleet.restart_with_empty_log(NODE, &[]);
    fleet.wait_until_ready(NODE).await;
    fleet.stop(NODE);
    assert_eq!(not_of_service(&dir), Vec::<PathBuf>::new());
}

#[tokio::test]
async fn doctor_reports_why_a_running_node_is_not_ready() {
    let mut fleet = Fleet::start();
    let id = 1;
    for other in fleet.others(id) {
        fleet.kill(other);
    }
    let dir = fleet.node(id).dir.clone();
    let reason = until("the node has lost its quorum", async || {
        let diagnosis = doctor(&dir);
        let ready = diagnosis.of("ready");
        (!ready.passed && ready.detail.contains("No quorum has recently confirmed that the node is up to date."))
            .then(|| ready.detail.clone())
    })
    .await;
    assert!(reason.contains("Check that the other nodes run"), "{reason}");
    assert!(!reason.contains("something else"), "{reason}");
}

#[tokio::test]
async fn doctor_reports_what_the_next_start_replays() {
    let mut fleet = Fleet::single_node().await;
    let client = fleet.client();
    for number in 0..5 {
        write(&client, format!("site {number}")).await;
    }
    let dir = fleet.node(NODE).dir.clone();
    fleet.kill(NODE);
    let killed = doctor(&dir);
    println!("killed: {killed:?}");
    assert!(killed.healthy, "{:?}", killed.problems());
    let replayed = killed
        .of("next start")
        .detail
        .strip_prefix("there is no checkpoint yet; replays ")
        .expect("no checkpoint was due")
        .to_owned();
    let entries: u64 = replayed.split_once(' ').expect("a number of entries").0.parse().expect("a number");
    assert!(entries >= 6, "the cluster, its administrator and the sites: {replayed}");
    let history = &killed.of("history").detail;
    assert!(history.starts_with("no records on disk yet"), "{history}");
    assert!(history.ends_with(&format!("the next start applies {entries} entries")), "{history}");
    let expected = "the journal has no certificate authority and cluster key to compare yet";
    assert_eq!(killed.of("cluster files").detail, expected);

    fleet.restart(NODE);
    fleet.wait_until_ready(NODE).await;
    fleet.stop(NODE);
    let stopped = doctor(&dir);
    println!("stopped: {stopped:?}");
    assert!(stopped.of("next start").detail.ends_with("; replays 0 entries of the log"), "{stopped:?}");
}

#[test]
fn unusable_addresses_are_refused_before_init_writes() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let dir = folder.path().join("node");
    for [peer, api, reason] in [
        ["0.0.0.0:4283", "a.example:4285", "other machines cannot connect to 0.0.0.0:4283"],
        ["a.example:4283", "[::]:4285", "other machines cannot connect to [::]:4285"],
        ["a.example:4283", "a.example:4283", "need a port each"],
        ["a.example:4283", "b.example:4283", "need a port each"],
        ["a.example:4288", "a.example:4285", "need a port each"],
    ] {
        for command in [&["init"][..], &["join", "--token-file", "no-such-file"]] {
            let arguments = [&["authority"], command, &["--peer-address", peer, "--api-address", api, "--dir"]].concat();
            let refused = bursar(&arguments, &dir);
            let messages = String::from_utf8_lossy(&refused.stderr).into_owned();
            assert!(refused.status.code() == Some(2) && messages.contains(reason), "{arguments:?}: {messages}");
            assert!(!dir.exists(), "no directory is created");
        }
    }
}

/// The doctor's findings on a running node, once it is healthy. Until then, readiness is the only problem allowed: a node that
/// has all entries must still be confirmed by a quorum, and after a delay be confirmed again.
async fn healthy(dir: &Path) -> Diagnosis {
    until("the running node is ready", async || {
        let diagnosis = doctor(dir);
        let is_transient = diagnosis.problems().iter().all(|finding| finding.what == "ready");
        assert!(is_transient, "running node: {:?}", diagnosis.problems());
        diagnosis.healthy.then_some(diagnosis)
    })
    .await
}

/// The revision of all nodes, if they have the same.
async fn all_at_one_revision(fleet: &Fleet, ids: &[u64]) -> Option<String> {
    let mut revisions = Vec::new();
    for id in ids {
        revisions.push(fleet.status_of(*id).await?.revision);
    }
    revisions.dedup();
    (revisions.len() == 1).then(|| revisions.remove(0))
}
