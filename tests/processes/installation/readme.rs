//! Runs the commands of the README, and those of the manual for a cluster without systemd, as written.

use std::fs;

use tempfile::TempDir;

use crate::support::{
    free_addresses,
    pages::{commands, fences},
    program::Background,
    shell::Shell,
    until,
};

const README: &str = include_str!("../../../README.md");
const INSTALL: &str = include_str!("../../../docs/start/install.md");
const TUTORIAL: &str = include_str!("../../../docs/start/tutorial.md");
/// The data directory of every node in the commands.
const DATA: &str = "/var/lib/bursar";
/// Markers after `sh` on a fence whose commands are not run here, with the reason.
const NOT_RUN: [(&str, &str); 3] = [
    ("systemd", "the tests in `systemd.rs` run them"),
    ("installs", "they install packages, and build the program that is under test"),
    ("tests", "they run all tests, this one among them"),
];
/// The first machine.
const FIRST: usize = 1;
/// The machines for which the commands for each further node are repeated.
const FURTHER: [usize; 2] = [2, 3];

/// The machines in the commands, simulated on this machine: each has a data directory, and three ports instead of a host name.
struct Reader {
    folder: TempDir,
    shell: Shell,
    /// The peer, API and control addresses of each machine.
    addresses: Vec<[String; 3]>,
    nodes: Vec<Background>,
}

#[tokio::test]
async fn documented_commands_create_a_cluster() {
    let mut reader = Reader::new();
    let mut lines_run = 0;
    let without_systemd = fences(INSTALL).into_iter().filter(|(info, _)| info == "sh foreground");
    for (info, block) in fences(README).into_iter().chain(without_systemd) {
        match info.split_once(' ').unwrap_or((&info, "")) {
            ("text", "") => {}
            ("sh", "" | "foreground") => lines_run += reader.run_block(&block).await,
            ("sh", marker) if NOT_RUN.iter().any(|(not_run, _reason)| *not_run == marker) => {}
            _ => panic!("```{info}: add the marker after `sh` to NOT_RUN if these commands must not run:\n{block}"),
        }
    }
    assert!(lines_run >= 10, "the manual must show how to run a cluster: {lines_run} lines");
    reader.assert_cluster_works().await;
}

/// `systemd.rs` runs these commands only from the README.
#[test]
fn tutorial_begins_with_the_commands_of_the_readme() {
    assert_eq!(setup_commands(README).len(), 3);
    assert_eq!(setup_commands(TUTORIAL), setup_commands(README));
}

fn setup_commands(page: &str) -> Vec<String> {
    let blocks = fences(page);
    let marked = blocks.iter().filter(|(info, _)| info == "sh systemd");
    marked.flat_map(|(_, block)| commands(block)).map(str::to_owned).collect()
}

impl Reader {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let machines = FIRST..=FURTHER.len() + 1;
        let addresses = machines.map(|_| free_addresses(folder.path())).collect();
        Self { shell: Shell::in_folder(folder.path()), folder, addresses, nodes: Vec::new() }
    }

    /// Runs the commands of a block. A paragraph about each further node is run for each of them. Returns the number of commands.
    async fn run_block(&mut self, block: &str) -> usize {
        let mut count = 0;
        for paragraph in block.split("\n\n") {
            let machines = if paragraph.contains("each further node") { &FURTHER[..] } else { &[FIRST] };
            for machine in machines {
                for line in commands(paragraph) {
                    self.run_line(*machine, line).await;
                    count += 1;
                }
            }
        }
        count
    }

    /// Runs a command on a machine until it ends, or in the background until the node runs.
    async fn run_line(&mut self, machine: usize, line: &str) {
        let line = self.adapt(machine, line);
        println!("$ {line}");
        if line.starts_with("bursar authority run ") {
            let mut node = self.shell.start(&line, &format!("node-{machine}.log"));
            // The first node creates the cluster a moment after its start.
            let ready = if machine == FIRST { "cluster initialised" } else { "authority node started" };
            until("the node runs", async || {
                node.expect_running();
                node.messages().contains(ready).then_some(())
            })
            .await;
            self.nodes.push(node);
        } else {
            println!("{}", self.shell.output_of(&line));
        }
    }

    /// Adapts the paths and addresses of a command to a machine. Commands for a further node are written for the second one.
    fn adapt(&self, machine: usize, line: &str) -> String {
        let mut line = line.replace(DATA, &self.data(machine));
        if FURTHER.contains(&machine) {
            line = line.replace("auth-2.", &format!("auth-{machine}."));
        }
        for (number, [peer, api, control]) in (FIRST..).zip(&self.addresses) {
            // The manual relies on default ports, which several nodes on one machine cannot share.
            let peer_option = format!("--peer-address auth-{number}.example:4283");
            line = line.replace(&peer_option, &format!("{peer_option} --control-address {control}"));
            line =
                line.replace(&format!("auth-{number}.example:4283"), peer).replace(&format!("auth-{number}.example:4285"), api);
        }
        assert!(!line.contains(".example"), "the command names an unknown machine: {line}");
        line
    }

    fn data(&self, machine: usize) -> String {
        self.folder.path().join(format!("machine-{machine}")).display().to_string()
    }

    /// Asserts that all nodes vote, the setup secret is deleted, and the command line knows all members.
    async fn assert_cluster_works(&self) {
        assert_eq!(self.nodes.len(), 1 + FURTHER.len());
        until("all nodes vote", async || {
            self.shell.output_of("bursar status").contains("2 of 3 voters needed, 3 reachable").then_some(())
        })
        .await;
        let secret = format!("{}/setup-secret", self.data(FIRST));
        until("the setup secret is removed", async || (!fs::exists(&secret).expect("a directory")).then_some(())).await;
        let context = self.shell.output_of("bursar context show");
        for [_, api, _] in &self.addresses {
            assert!(context.contains(api), "{api}: {context}");
        }
    }
}
