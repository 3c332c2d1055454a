//! The fleet of a release, run by the program under test.
//!
//! Its processes have their original addresses and paths, in their own network and mount namespaces. Their clocks are set to the
//! time at which the fleet has stopped. Otherwise its certificates would expire, and its cold archives and leftover copies would
//! be deleted.

use std::{fs, path::PathBuf, process::Command, sync::Arc};

use bursar_net::{SystemClock, WallClock};
use bursar_testing::TestClock;
use bursar_wire::{
    client::{Client, ClientConfig, ClientParts, Trust},
    credentials::Credentials,
    query::ReadQuery,
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tempfile::TempDir;

use super::{Release, data::lists};
use crate::support::{
    mounts,
    network::{Network, ip},
    program::{Background, Diagnosis},
    shell::Shell,
    shim, stderr_of, until,
};

pub const AUTHORITY: [&str; 3] = ["authority-1", "authority-2", "authority-3"];

/// The data of a released fleet, unpacked into a temporary directory.
pub struct ReleasedFleet<'a> {
    pub release: &'a Release,
    /// A shell in the directory of the fleet. Its commands have the fleet's clock.
    pub shell: Shell,
    /// The real time at which the fleet's clock was set, in seconds since 1970.
    unpacked_at_s: u64,
    /// Dropped, and so killed, before the directory.
    processes: Vec<Background>,
    folder: TempDir,
}

impl<'a> ReleasedFleet<'a> {
    /// `None` if the clock cannot be set and skipping is allowed.
    pub fn unpack(release: &'a Release) -> Option<Self> {
        let clock = shim::compile("clock")?;
        let folder = tempfile::tempdir().expect("a temporary directory");
        let archive = release.directory().join("fleet.tar.xz");
        let unpacked = Command::new("tar").arg("xJf").arg(archive).arg("-C").arg(folder.path()).output().expect("tar starts");
        assert!(unpacked.status.success(), "{}", stderr_of(&unpacked));
        let unpacked_at_s = SystemClock.now_unix_ms() / 1_000;
        let ahead_s = i128::from(release.stopped_at_s) - i128::from(unpacked_at_s);
        let mut shell = Shell::in_folder(&folder.path().join("fleet"));
        shell.export(&format!("export LD_PRELOAD='{}' CLOCK_AHEAD_S={ahead_s}", clock.display()));
        shell.export(&format!("export RELEASE='{}'", release.directory().display()));
        Some(Self { release, shell, unpacked_at_s, processes: Vec::new(), folder })
    }

    /// Runs a test that starts processes. It has its own network, because the ports of the fleet are fixed.
    pub fn run(release: &'a Release, test: impl AsyncFnOnce(Self) + Send) {
        if !mounts::are_possible() {
            return;
        }
        let (Some(network), Some(fleet)) = (Network::of(0), Self::unpack(release)) else { return };
        ip(&["-n", &network.router(), "link", "set", "lo", "up"]);
        network.run(async move || test(fleet).await);
    }

    /// A path within the directory of the fleet.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("fleet").join(name)
    }

    /// Starts the authority nodes, and logs the shell in as the administrator when they have a leader.
    pub async fn start_authority(&mut self) {
        AUTHORITY.into_iter().for_each(|name| self.start("authority", name));
        let client = self.client();
        until("the authority has a quorum", async || client.get("sites", &ReadQuery::default()).await.ok()).await;
        self.shell.output_of("bursar login --credentials-file credentials.json");
    }

    /// Starts the storage servers, and waits until the leader has heard from them: the ledger still has their former condition.
    pub async fn start_storage_servers(&mut self) {
        let lists = lists(self.release);
        for name in self.shell.output_of("ls -d store-*/").lines() {
            self.start("storage-server", name.trim_end_matches('/'));
        }
        let client = self.client();
        for noun in ["servers", "store-points"] {
            // One store point of the first release has lost its directory.
            let released = lists[noun].as_array().expect("a list").iter();
            for online in released.filter(|object| object["condition"]["state"] == "online") {
                let path = format!("{noun}/{}", online["id"]);
                until(&format!("{path} is online"), async || {
                    let found: Value = client.get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
                    (found["condition"]["state"] == "online" && !found["observed"].is_null()).then_some(())
                })
                .await;
            }
        }
    }

    /// A server checks its certificate when it starts, and otherwise only once a minute.
    pub async fn restart_storage_servers(&mut self) {
        self.processes.truncate(AUTHORITY.len());
        self.start_storage_servers().await;
    }

    /// Starts the process of a data directory.
    pub fn start(&mut self, role: &str, name: &str) {
        let line = at_original_path(&format!("bursar {role} run --dir /srv/fleet/{name}"));
        self.processes.push(self.shell.start(&line, &format!("{name}.log")));
    }

    /// A client of the authority nodes, as the administrator.
    pub fn client(&self) -> Client {
        self.client_of(&self.credentials().urls)
    }

    /// A client of other URLs, as the administrator. It checks certificates with the fleet's clock.
    pub fn client_of(&self, urls: &[String]) -> Client {
        let clock = TestClock::default();
        clock.advance_ms(self.release.stopped_at_s * 1_000);
        clock.set_back_ms(self.unpacked_at_s * 1_000);
        let authority = fs::read(self.path("authority-1/ca.crt")).expect("the certificate of the certificate authority");
        let trust = Trust::in_authorities(&authority, Arc::new(clock)).expect("a certificate authority");
        let nodes = urls.iter().map(|url| url.parse().expect("a URL")).collect();
        Client::new(ClientConfig::new(nodes, Some(self.credentials().token)), ClientParts::real(Some(trust))).expect("a client")
    }

    /// The output of a command line, which must succeed and print JSON.
    pub fn json_of<T: DeserializeOwned>(&self, line: &str) -> T {
        let output = self.shell.output_of(line);
        serde_json::from_str(&output).unwrap_or_else(|error| panic!("`{line}`: {error}: {output}"))
    }

    /// Asserts that a command line of the doctor finds no problem.
    pub fn assert_healthy(&self, doctor: &str) {
        let output = self.shell.run(doctor);
        let diagnosis: Diagnosis = serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"));
        assert!(diagnosis.healthy && output.status.success(), "`{doctor}`: {:#?}", diagnosis.problems());
    }

    pub fn credentials(&self) -> Credentials {
        serde_json::from_slice(&fs::read(self.path("credentials.json")).expect("the credentials")).expect("JSON")
    }
}

impl Drop for ReleasedFleet<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.processes.iter().for_each(|process| eprintln!("--- log of process {}\n{}", process.pid(), process.messages()));
        }
    }
}

/// A command line that runs `command` with the directory of the fleet mounted at its original path, `/srv/fleet`.
pub fn at_original_path(command: &str) -> String {
    format!("unshare --mount --propagation private sh -c 'mount --bind .. /srv && exec {command}'")
}
