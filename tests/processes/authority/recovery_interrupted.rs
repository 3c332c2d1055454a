//! `authority restore` and `authority recover`, killed at each step that makes data durable.

use std::{collections::BTreeSet, fs, os::unix::fs::DirBuilderExt, path::Path, process::Command};

use bursar_wire::client::Change;

use crate::support::{
    BURSAR, Fleet, Node,
    disk::{EventKind, Shim, copy_folder},
    manual::Manual,
    program::{bursar, doctor},
    recovery::take_backup,
    site, stderr_of,
    traffic::settled,
};

/// Runs a command, and kills it before the sync after `step` successful ones. Returns whether it has ended by itself.
fn run_until_step(shim: &Shim, dir: &Path, step: u64, command: &mut Command) -> bool {
    let watched = shim.watch_folder(dir, &dir.with_extension("disk")).killed_in(EventKind::Sync, "");
    watched.arm(step);
    let output = command.envs(watched.environment()).output().expect("the program starts");
    let has_ended = watched.disarm();
    assert_eq!(output.status.success(), has_ended, "step {step}: {}", stderr_of(&output));
    has_ended
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn killed_restore_can_be_repeated() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::single_node().await;
    fleet.client().post("sites", &site("here"), Change::default()).await.expect("a site");
    take_backup(&Manual::of(&fleet, &[]).shell);
    let (addresses, dir) = (fleet.addresses_of(1), fleet.folder().join("restored"));
    fleet.kill(1);
    fleet.remove_node(1);

    fs::DirBuilder::new().mode(0o700).create(&dir).expect("a new directory");
    let mut steps = 0;
    while !dir.join("identity.toml").exists() {
        let mut restore = Command::new(BURSAR);
        restore.args(["authority", "restore", "--from", "authority.backup", "--key-file", "backup.key", "--new-setup-secret"]);
        restore.args(addresses.arguments()).arg("--dir").arg(&dir).current_dir(fleet.folder());
        run_until_step(shim, &dir, steps, &mut restore);
        steps += 1;
    }
    println!("a node after {steps} attempts");
    assert!(steps > 20, "the command was interrupted only {steps} times");
    let restored = fleet.add_node(Node::member(addresses, &dir));
    fleet.wait_until_ready(restored).await;
    assert_eq!(fleet.site_names().await, ["here"]);
    assert!(dir.join("setup-secret").exists() && !dir.join("restoring").exists());
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn killed_recovery_leaves_the_former_or_the_new_node() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::start();
    fleet.client().post("sites", &site("here"), Change::default()).await.expect("a site");
    let revision = settled(&fleet).await;
    fleet.kill_all();
    let (dir, original) = (fleet.node(1).dir.clone(), fleet.folder().join("original"));
    copy_folder(&dir, &original);
    [2, 3].into_iter().for_each(|id| drop(fleet.remove_node(id)));

    let mut outcomes = BTreeSet::new();
    for step in 0.. {
        fs::remove_dir_all(&dir).expect("the former attempt");
        copy_folder(&original, &dir);
        let has_ended =
            run_until_step(shim, &dir, step, Command::new(BURSAR).args(["authority", "recover", "--yes", "--dir"]).arg(&dir));
        let report = String::from_utf8(bursar(&["authority", "recover", "--dry-run", "--dir"], &dir).stdout).expect("text");
        let is_recovered = !report.contains(&format!("revision         1-{revision},"));
        assert_eq!(report.contains("to be removed"), !is_recovered, "step {step}: {report}");
        outcomes.insert((is_recovered, has_ended));
        if is_recovered {
            let diagnosis = doctor(&dir);
            assert!(diagnosis.healthy, "step {step}: {:#?}", diagnosis.problems());
            fleet.restart(1);
            fleet.wait_until_ready(1).await;
            assert_eq!(fleet.site_names().await, ["Dublin", "Frankfurt", "here"], "step {step}");
            fleet.kill(1);
        }
        if has_ended {
            break;
        }
    }
    assert_eq!(outcomes, [(false, false), (true, false), (true, true)].into(), "it was killed before and after its commit");
}
