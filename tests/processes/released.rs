//! This version can read all data of released versions.
//!
//! `tests/released/` has a directory for each released commit: the data directories of a fleet (`fleet.tar.xz`: three authority
//! nodes, two storage servers and their disks), the lists of its API at the end of the run, and its events. The test starts the
//! fleet from this data at its original addresses and paths, in its own network and mount namespaces.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use bursar_domain::Level;
use bursar_wire::{
    Secret,
    client::{Change, Client, ClientConfig, ClientParts},
    cluster::RaiseLevel,
    query::{EventsQuery, ListQuery},
};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    BURSAR, mounts,
    network::{Network, ip},
    program::{Background, Diagnosis, doctor},
    site, stderr_of, until,
};

/// The first release. Its data has format 1.
const FIRST_RELEASE: &str = "578b3ce";
/// The original path of the data, restored by a mount in the namespaces of the processes.
const ORIGINAL_PATH: &str = "/srv/fleet";
const AUTHORITY: [&str; 3] = ["authority-1", "authority-2", "authority-3"];
const STORAGE: [&str; 2] = ["store-1", "store-2"];
/// The doctor's finding about a node's certificate.
const CERTIFICATE: &str = "certificate";
const URLS: [&str; 3] = ["http://127.0.0.1:20211", "http://127.0.0.1:20214", "http://127.0.0.1:20217"];

/// The data of a released fleet, unpacked into a temporary directory.
struct Released {
    commit: &'static str,
    /// Dropped, and so killed, before the directory.
    processes: Vec<Background>,
    folder: TempDir,
}

#[test]
fn released_authority_data_is_healthy() {
    let released = Released::unpack(FIRST_RELEASE);
    for name in AUTHORITY {
        let diagnosis = released.diagnosis(name);
        let problems: Vec<_> = diagnosis.problems().into_iter().filter(|finding| finding.what != CERTIFICATE).collect();
        assert!(problems.is_empty(), "{name}: {problems:?}");
    }
}

#[test]
fn released_fleet_starts_with_all_its_data() {
    if !mounts::are_possible() {
        return;
    }
    let Some(network) = Network::of(1) else { return };
    ip(&["-n", &network.router(), "link", "set", "lo", "up"]);
    network.run(async || {
        let mut released = Released::unpack(FIRST_RELEASE);
        if !released.diagnosis(AUTHORITY[0]).of(CERTIFICATE).passed {
            // Certificates are valid for two years, so this is no fault of the program.
            eprintln!("SKIPPED: the certificates of the released data have expired");
            return;
        }
        AUTHORITY.into_iter().for_each(|name| released.start("authority", name));
        let client = released.client();
        released.assert_lists_are_kept(&client).await;
        released.assert_events_are_kept(&client).await;

        STORAGE.into_iter().for_each(|name| released.start("storage-server", name));
        until("both storage servers are online", async || {
            let servers = client.page::<Value>("servers", &ListQuery::default()).await.ok()?.items;
            (servers.len() == 2 && servers.iter().all(|server| server["condition"]["state"] == "online")).then_some(())
        })
        .await;
        // Servers and nodes report the level that they support when they start.
        for level in Level::FIRST.0 + 1..=Level::SUPPORTED.0 {
            until("all members support the next level", async || {
                client.put("cluster/level", &RaiseLevel { level }, Change::default()).await.ok()
            })
            .await;
        }
        client.post("sites", &site("Bern"), Change::default()).await.expect("the fleet takes changes");
        released.assert_lists_are_kept(&client).await;
    });
}

impl Released {
    fn unpack(commit: &'static str) -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let archive = released_file(commit, "fleet.tar.xz");
        let unpacked = Command::new("tar").arg("xJf").arg(archive).arg("-C").arg(folder.path()).output().expect("tar starts");
        assert!(unpacked.status.success(), "{}", stderr_of(&unpacked));
        Self { commit, processes: Vec::new(), folder }
    }

    /// Starts a process with the data mounted at its original path.
    fn start(&mut self, role: &str, name: &str) {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--propagation", "private", "sh", "-c", "mount --bind \"$0\" /srv && exec \"$@\""]);
        command.arg(self.folder.path()).args([BURSAR, role, "run", "--dir", &format!("{ORIGINAL_PATH}/{name}")]);
        self.processes.push(Background::start(&mut command, &self.folder.path().join(format!("{name}.log"))));
    }

    fn client(&self) -> Client {
        let token = fs::read_to_string(self.folder.path().join("fleet/token")).expect("the administrator's token");
        let nodes = URLS.iter().map(|url| url.parse().expect("a URL")).collect();
        let config = ClientConfig::new(nodes, Some(Secret::new(token.trim_end().to_owned())));
        Client::new(config, ClientParts::real(None)).expect("a client")
    }

    fn diagnosis(&self, name: &str) -> Diagnosis {
        doctor(&self.folder.path().join("fleet").join(name))
    }

    /// Asserts that the API still lists the same objects as of the last released revision. Fields may have been added.
    async fn assert_lists_are_kept(&self, client: &Client) {
        let lists = fs::read(released_file(self.commit, "lists.json")).expect("the lists");
        let lists: Value = serde_json::from_slice(&lists).expect("JSON");
        let last = self.events().iter().filter_map(|event| event["revision"].as_u64()).max().expect("events");
        for (noun, expected) in lists.as_object().expect("a list for each noun") {
            let query = ListQuery { as_of: Some(last.to_string()), ..ListQuery::default() };
            let listed = until(noun, async || client.page::<Value>(noun, &query).await.ok()).await;
            assert_kept(noun, expected, &Value::Array(listed.items));
        }
    }

    async fn assert_events_are_kept(&self, client: &Client) {
        let mut events = client.events(EventsQuery { since: Some("1-0".into()), follow: Some(false), ..EventsQuery::default() });
        for expected in self.events() {
            let item = events.next().await.expect("the stream continues").expect("an event for each released one");
            assert_kept("events", &expected, &serde_json::to_value(item).expect("JSON"));
        }
    }

    fn events(&self) -> Vec<Value> {
        let lines =
            Command::new("xz").arg("-dc").arg(released_file(self.commit, "events.ndjson.xz")).output().expect("xz starts");
        let lines = String::from_utf8(lines.stdout).expect("text");
        let items = lines.lines().map(|line| serde_json::from_str(line).expect("JSON"));
        items.filter(|item: &Value| item["item"] == "event").collect()
    }
}

fn released_file(commit: &str, file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(commit).join(file)
}

/// Asserts that `found` contains everything in `expected`. Display texts may change.
fn assert_kept(at: &str, expected: &Value, found: &Value) {
    const DISPLAY_TEXTS: [&str; 4] = ["summary", "text", "detail", "observed_absent"];
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            for (field, value) in expected.iter().filter(|(field, _)| !DISPLAY_TEXTS.contains(&field.as_str())) {
                let found = found.get(field).unwrap_or_else(|| panic!("{at}.{field} is missing"));
                assert_kept(&format!("{at}.{field}"), value, found);
            }
        }
        (Value::Array(expected), Value::Array(found)) => {
            assert_eq!(expected.len(), found.len(), "{at}");
            expected
                .iter()
                .zip(found)
                .enumerate()
                .for_each(|(n, (expected, found))| assert_kept(&format!("{at}[{n}]"), expected, found));
        }
        _ => assert_eq!(expected, found, "{at}"),
    }
}
