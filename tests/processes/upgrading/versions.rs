//! The ledger decides which version runs; a program that is installed later is only a candidate.

use std::fs;

use crate::support::{
    BURSAR, Fleet, free_addresses,
    manual::Manual,
    shell::Shell,
    stderr_of,
    storage::StorageServer,
    until,
    upgrades::{INSTALLED, copy_stripped},
};

const NEWER: &str = "9.0.0";

/// Replaces a file with a newer version of the program, as a package manager does.
fn install_newer(shell: &Shell, file: &str) {
    shell.output_of(&format!("bursar release stamp --program '{BURSAR}' --version {NEWER} --out new && mv new {file}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_package_runs_only_when_it_is_selected() {
    let mut fleet = Fleet::single_node().await;
    let (shell, installed) = (Manual::of(&fleet, &[]).shell, fleet.folder().join("installed"));
    assert!(stderr_of(&shell.run("bursar select-version --dir node")).contains("Stop it"));
    let restart = |fleet: &mut Fleet, options: &str| {
        fleet.stop(1);
        shell.output_of(&format!("./installed select-version --dir node {options}"));
        fleet.restart(1);
    };
    let until_shown = async |command: &str, text: &str| {
        until(text, async || String::from_utf8_lossy(&shell.run(command).stdout).contains(text).then_some(())).await;
    };
    copy_stripped(&installed);
    fleet.node_mut(1).program = installed;
    restart(&mut fleet, "--unless-selected");
    fleet.wait_until_ready(1).await;

    install_newer(&shell, "installed");
    until_shown("bursar status", "version 9.0.0 on 1 machine").await;
    restart(&mut fleet, "--unless-selected");
    fleet.wait_until_ready(1).await;
    assert!(shell.output_of(&format!("curl -s {}/api/v1/version", fleet.node(1).api)).contains(INSTALLED));

    restart(&mut fleet, "");
    until_shown("bursar cluster members", NEWER).await;
    assert!(!shell.output_of("bursar status").contains("Installed"));

    // The backup of the newer version needs that version.
    shell.output_of("bursar cluster backup --recipient $(bursar cluster backup keygen --out key) --out backup");
    let [peer, api, _] = free_addresses(fleet.folder());
    let restore =
        format!("authority restore --from backup --key-file key --dir restored --peer-address {peer} --api-address {api}");
    let refused = stderr_of(&shell.run(&format!("bursar {restore}")));
    assert!(refused.contains("version 9.0.0 has written it") && !fleet.folder().join("restored").exists(), "{refused}");
    shell.output_of(&format!("./installed {restore}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn server_joins_only_with_the_version_of_the_fleet() {
    let fleet = Fleet::single_node().await;
    fleet.create_destination().await;
    let (shell, server) = (Manual::of(&fleet, &[]).shell, StorageServer::new(&fleet, "store"));
    let directory = server.dir.display();
    install_newer(&shell, "installed");
    let add = || {
        let string = shell.output_of(&format!("bursar storage-server connection-string --dir {directory}"));
        fs::write(fleet.folder().join("string"), string).expect("a writable directory");
        shell.run("bursar server add --destination 1 --file string --wait")
    };

    let run = format!("./installed storage-server run --dir {directory}");
    let process = shell.start(&run, "newer.log");
    let refused = add();
    let printed = String::from_utf8_lossy(&refused.stdout).into_owned() + &stderr_of(&refused);
    assert!(!refused.status.success() && printed.contains("runs another version"), "{printed}");
    drop(process);

    let select = format!("./installed select-version --dir {directory} --program");
    assert!(stderr_of(&shell.run(&format!("{select} string"))).contains("does not print a version of bursar"));
    shell.output_of(&format!("{select} '{BURSAR}'"));
    let _process = shell.start(&run, "selected.log");
    let added = add();
    assert!(added.status.success(), "{}", stderr_of(&added));
    let expected = format!("{INSTALLED} (9.0.0 is installed, but does not run)");
    until(&expected, async || shell.output_of("bursar server show store").contains(&expected).then_some(())).await;
}
