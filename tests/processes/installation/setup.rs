//! `bursar setup`, with processes in the background. `systemd.rs` runs it with the package.

use std::{fs, net::TcpListener};

use bursar::demo::ports::take_block;
use bursar_testing::scaled;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    leftovers,
    restic::{restic, restic_in_path},
    shell::Shell,
    until,
};

struct Machine {
    shell: Shell,
    first_port: u16,
    folder: TempDir,
}

impl Machine {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        leftovers::register_folder(folder.path());
        let first_port = take_block(folder.path()).expect("free ports");
        Self { shell: Shell::in_folder(folder.path()), first_port, folder }
    }

    fn setup(&self) -> String {
        format!("bursar setup --dir fleet --address localhost --store-point 'disk 1' --first-port {}", self.first_port)
    }

    fn count(&self, list: &str) -> usize {
        let listed: Value = serde_json::from_str(&self.shell.output_of(&format!("bursar {list} list -o json"))).expect("JSON");
        listed.as_array().or(listed["items"].as_array()).expect("a list").len()
    }

    fn assert_is_one_fleet(&self) {
        for list in ["destination", "server", "store-point", "user"] {
            assert_eq!(self.count(list), 1, "{list}");
        }
        self.shell.output_of("BURSAR_CONFIG=other.toml bursar login --url \"$(bursar setup --dir fleet --json | sed -n 's/.*\"url\": \"\\(.*\\)\".*/\\1/p')\" \
             --ca-file fleet/authority/ca.crt --user admin --password-file fleet/authority/first-password");
    }

    fn kill_processes(&self) {
        self.shell.run("kill -KILL $(cat fleet/authority/lock fleet/storage/lock)");
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill_processes();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn setup_leads_to_a_backup_and_can_be_repeated() {
    let mut machine = Machine::new();
    let printed = machine.shell.output_of(&machine.setup());
    assert!(printed.contains(&format!("https://localhost:{}/console/", machine.first_port + 2)), "{printed}");

    machine.shell.output_of(printed.lines().last().expect("the next command"));
    machine.shell.export(&restic_in_path());
    machine.shell.output_of(&restic("laptop", "init"));

    // As after a reboot.
    machine.kill_processes();
    machine.shell.output_of(&machine.setup());
    machine.shell.output_of(&restic("laptop", "snapshots"));
    machine.assert_is_one_fleet();
    assert!(machine.shell.output_of("bursar status").contains(" 0 open join tokens"));
    machine.shell.assert_fails(5, "bursar setup --dir fleet --address 127.0.0.1", &["was set up at localhost"]);

    // The node still has a heartbeat of the former process.
    machine.shell.output_of("kill -KILL $(cat fleet/storage/lock) && flock fleet/storage/lock true");
    let _taken = until("the port is free", async || TcpListener::bind(("0.0.0.0", machine.first_port + 3)).ok()).await;
    machine.shell.assert_fails(1, &machine.setup(), &["has ended", "storage.log"]);
}

/// A killed process holds its lock until the kernel has ended it. Here, a stopped one holds it until setup has used it for a while.
#[test]
fn setup_replaces_a_process_that_was_still_ending() {
    let machine = Machine::new();
    machine.shell.output_of(&machine.setup());
    let node = machine.shell.output_of("cat fleet/authority/lock");
    let node = node.trim();
    let api_port = machine.first_port + 2;

    let printed = machine.shell.output_of(&format!(
        "kill -STOP {node}
        {} &
        until ss -Htnp 'dport = :{api_port}' | grep -q \"pid=$!,\"; do kill -0 $! || exit 1; done
        kill -KILL {node}
        wait $!",
        machine.setup()
    ));

    assert!(printed.contains("ready for backups"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn setup_continues_after_a_kill_at_each_step() {
    let steps =
        ["initialised cluster", "node runs", "first administrator", "the destination", "the storage server", "the store point"];
    for _ in 0..scaled(1, 5) {
        let machine = Machine::new();
        let mut kills = 0;
        for step in steps {
            // A pipe shows the step at once. Polling a file could miss several steps.
            let printed = machine.shell.output_of(&format!(
                "rm -f pipe && mkfifo pipe
                {} >pipe 2>&1 &
                exec 3<pipe
                sed '/{step}/q' <&3
                kill -KILL $!; wait $!; echo \"status $?\"",
                machine.setup()
            ));
            let was_killed = printed.ends_with("status 137\n");
            assert!(was_killed || printed.ends_with("status 0\n"), "{printed}");
            kills += usize::from(was_killed);
        }
        assert!(kills >= 4, "only {kills} attempts were killed");
        machine.shell.output_of(&machine.setup());
        machine.assert_is_one_fleet();
    }
}

#[test]
fn mistake_shows_before_the_cluster_exists() {
    let machine = Machine::new();
    machine.shell.assert_fails(2, "bursar setup --dir fleet", &["--address HOST is required"]);
    machine.shell.assert_fails(2, "bursar setup --dir fleet --address localhost", &["--store-point PATH is required"]);
    let _taken = TcpListener::bind(("0.0.0.0", machine.first_port + 3)).expect("a free port");
    machine.shell.assert_fails(1, &machine.setup(), &[&format!("port {}", machine.first_port + 3), "--first-port"]);
    assert_eq!(fs::read_dir(machine.folder.path().join("fleet")).expect("a directory").count(), 0);
}
