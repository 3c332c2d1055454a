//! Runs the commands of the operations manual: add storage, handle alerts, replace a storage server.

use std::fs;

use tokio::time::Instant;

use crate::support::{
    Fleet, free_addresses,
    pages::fences,
    program::{Background, doctor},
    shell::Shell,
    until,
};

const ADD_STORAGE: &str = include_str!("../../../docs/guides/add-storage.md");
const STORE_POINT_OFFLINE: &str = include_str!("../../../docs/recover/store-point-offline.md");
const FREE_SPACE: &str = include_str!("../../../docs/recover/free-space.md");
const ALERTS: &str = include_str!("../../../docs/reference/alerts.md");
const REPLACE_A_STORAGE_SERVER: &str = include_str!("../../../docs/recover/replace-a-storage-server.md");
/// The data directory of a storage server in the manual.
const DATA: &str = "/var/lib/bursar-storage";
/// The mount point of a disk in the manual.
const DISK: &str = "/mnt/disk-1";
/// The time within which an added server must be online, in seconds.
const ONLINE_WITHIN_S: u64 = 10;

/// An operator with a cluster, a storage server, and later its replacement. Everything runs on this machine: directories replace
/// the paths in the manual, and a directory is moved away to simulate an unmounted disk.
struct Operator {
    fleet: Fleet,
    shell: Shell,
    /// The name of the current storage server in the manual.
    machine: &'static str,
    /// Its peer, transfer and control addresses.
    ports: [String; 3],
    server: Option<Background>,
    /// The commands run so far, with their output.
    printed: Vec<(String, String)>,
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_pages_work_as_written() {
    let mut operator = Operator::new().await;
    operator.run_page(ADD_STORAGE).await;
    assert!(operator.last_output_of("bursar server inspect").contains("The server can be added."));
    assert!(operator.last_output_of("bursar server list").contains("online"));
    let made = operator.disk().join("CrashPlanArchive_m1x1");
    until("the store point's directory is created", async || made.is_dir().then_some(())).await;
    operator.wait_for_output("bursar store-point list", "yes").await;

    operator.unmount();
    operator.wait_for_output("bursar alert list", "Store point is unavailable: Disk 1").await;
    assert!(operator.output_of("bursar store-point list").contains("its directory is missing"));
    assert!(!made.exists(), "a missing directory is not created again");
    let examined = doctor(&operator.fleet.folder().join("store-1"));
    let [problem] = examined.problems()[..] else { panic!("the missing disk must be the only problem: {examined:?}") };
    assert!(problem.detail.contains(&format!("{} is missing", made.display())), "{problem:?}");
    operator.run_page(STORE_POINT_OFFLINE).await;
    let server = operator.last_output_of("bursar server show");
    assert!(server.contains("online") && server.contains("offline: its directory is missing"), "{server}");
    let shown: Vec<_> = operator.printed.iter().filter(|(command, _)| command.starts_with("bursar alert show")).collect();
    let [(_, alert), (_, repaired)] = shown.as_slice() else { panic!("the page must show the alert twice: {shown:?}") };
    for step in ["passed   Check that the server is online", "to do    Check that the directory is present"] {
        assert!(alert.contains(step), "{step}: {alert}");
    }
    assert!(repaired.contains("passed   Confirm that the store point is online") && !repaired.contains("  to do "), "{repaired}");
    for printed in ["its directory is missing", "server “store-1”", &made.display().to_string()] {
        assert!(alert.contains(printed), "{printed}: {alert}");
    }
    let examined = operator.last_output_of("bursar doctor");
    assert!(examined.contains("“Disk 1”") && examined.ends_with("is healthy.\n"), "{examined}");

    // The last section lists the open alerts first, then the resolved ones.
    let lists: Vec<_> = operator.printed.iter().filter(|(command, _)| command.starts_with("bursar alert list")).collect();
    let [.., (_, overview), (_, history)] = lists.as_slice() else { panic!("the page must list the alerts: {lists:?}") };
    assert!(!overview.contains("Disk 1"), "{overview}");
    assert!(history.contains("Store point is unavailable: Disk 1") && history.contains("resolved"), "{history}");
    let alert = operator.output_of("bursar alert show 1");
    assert!(alert.contains("the cable was loose") && alert.contains("token 1 “"), "the alert shows its acknowledgement: {alert}");

    let first = operator.fleet.folder().join("store-1");
    operator.fail_machine();
    operator.wait_for_output("bursar server list", "offline").await;
    operator.replace_machine("store-2");
    operator.run_page(REPLACE_A_STORAGE_SERVER).await;
    let server = operator.last_output_of("bursar server show");
    assert!(server.contains("online") && server.contains(&operator.ports[2]), "the server runs on the new machine: {server}");
    operator.wait_for_output("bursar store-point list", "yes").await;
    assert!(made.is_dir(), "the archives are unchanged");
    let examined = doctor(&first);
    let [problem] = examined.problems()[..] else { panic!("the replacement must be the only problem: {examined:?}") };
    assert!(problem.detail.contains("replaced by another machine") && problem.what == "authority", "{problem:?}");

    operator.run_page(FREE_SPACE).await;
    operator.run_page(ALERTS).await;
    assert!(operator.last_output_of("bursar alert export").contains("Store point is unavailable: Disk 1"));
}

impl Operator {
    async fn new() -> Self {
        let fleet = Fleet::start_for_outages().await;
        let mut shell = Shell::in_folder(fleet.folder());
        let urls: Vec<_> = fleet.ids().into_iter().map(|id| fleet.node(id).api.clone()).collect();
        shell.export(&format!("export BURSAR_URL={}", urls.join(",")));
        shell.export(&format!("export BURSAR_TOKEN_FILE={}", fleet.folder().join("demo/token").display()));
        // The manual begins with a new cluster, so remove the objects that the demo creates.
        for removal in ["destination remove Main", "site remove Dublin", "site remove Frankfurt"] {
            shell.output_of(&format!("bursar {removal} --yes"));
        }
        let license = fleet.node(1).dir.join("license.key");
        fs::copy(license, fleet.folder().join("license.key")).expect("the node that founded the cluster has the license key");
        fs::create_dir(fleet.folder().join("disk-1")).expect("a disk");
        let ports = free_addresses(fleet.folder());
        Self { fleet, shell, machine: "store-1", ports, server: None, printed: Vec::new() }
    }

    /// Kills the server and removes its disk.
    fn fail_machine(&mut self) {
        self.server = None;
        self.unmount();
    }

    fn replace_machine(&mut self, name: &'static str) {
        (self.machine, self.ports) = (name, free_addresses(self.fleet.folder()));
    }

    /// Runs the `sh` blocks of a page. Its `text` blocks are examples.
    async fn run_page(&mut self, page: &str) {
        let fences: Vec<_> = fences(page).into_iter().filter(|(info, _)| info != "text").collect();
        assert!(!fences.is_empty(), "the page has commands");
        for (info, block) in fences {
            assert_eq!(info, "sh", "only `sh` and `text` blocks are supported:\n{block}");
            for line in block.lines() {
                self.run_line(line).await;
            }
        }
    }

    /// Runs a command to its end, or in the background until it is ready.
    async fn run_line(&mut self, line: &str) {
        if line == format!("mount {DISK}") {
            self.mount();
            if self.server.is_some() {
                self.wait_for_output("bursar store-point list", "yes").await;
            }
            return;
        }
        let began = Instant::now();
        if line.starts_with("bursar storage-server run ") {
            let mut server = self.shell.start(&self.adapt(line), &format!("{}.log", self.machine));
            until("the server waits to be added", async || {
                server.expect_running();
                server.messages().contains("waiting to be added").then_some(())
            })
            .await;
            self.server = Some(server);
            return;
        }
        let printed = self.output_of(line);
        if line.starts_with("bursar server add ") {
            assert!(began.elapsed().as_secs() < ONLINE_WITHIN_S, "online after {:?}", began.elapsed());
        }
        self.printed.push((line.to_owned(), printed));
    }

    fn output_of(&self, line: &str) -> String {
        let line = self.adapt(line);
        let printed = self.shell.output_of(&line);
        println!("$ {line}\n{printed}");
        printed
    }

    async fn wait_for_output(&self, line: &str, text: &str) {
        until(&format!("`{line}` shows `{text}`"), async || self.shell.output_of(&self.adapt(line)).contains(text).then_some(()))
            .await;
    }

    /// Adapts the paths and addresses of a command to this machine.
    fn adapt(&self, line: &str) -> String {
        let folder = self.fleet.folder();
        let [peer, transfer, control] = &self.ports;
        // The manual relies on default ports, which several servers on one machine cannot share.
        let address = format!("{control} --listen-control {control} --listen-peer {peer} --listen-transfer {transfer}");
        let line = line.replace(DATA, &folder.join(self.machine).display().to_string());
        // The address under which the manual reaches the server.
        let line = line.replace(&format!("{}.example:4288", self.machine), &address);
        let line = line.replace(DISK, &self.disk().display().to_string());
        assert!(!line.contains(".example"), "the command names an unknown machine: {line}");
        line
    }

    /// The output of the last command that begins with `command`.
    fn last_output_of(&self, command: &str) -> &str {
        let printed = self.printed.iter().rev().find(|(line, _)| line.starts_with(command));
        &printed.unwrap_or_else(|| panic!("the pages have no `{command}`")).1
    }

    fn disk(&self) -> std::path::PathBuf {
        self.fleet.folder().join("disk-1")
    }

    /// Simulates an unmounted disk: the mount point stays, and the contents are moved away.
    fn unmount(&self) {
        fs::rename(self.disk(), self.fleet.folder().join("disk-1.away")).expect("the disk is removed");
        fs::create_dir(self.disk()).expect("the mount point");
    }

    fn mount(&self) {
        fs::remove_dir(self.disk()).expect("nothing was written to the mount point");
        fs::rename(self.fleet.folder().join("disk-1.away"), self.disk()).expect("the disk is put back");
    }
}
