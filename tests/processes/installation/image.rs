//! The container image, run as an engine would: with its own root directory, user and environment, as process 1.

use std::{fs, path::Path, process::Command};

use rustix::process::geteuid;
use serde_json::Value;

use crate::support::{BURSAR, Fleet, free_addresses, installed, program::Background, shell::Shell, skip, stderr_of, until};

const VOLUME: &str = "var/lib/bursar-storage";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn newer_image_runs_the_version_of_its_volume() {
    if !geteuid().is_root() {
        return skip("only root may change the root directory of a process");
    }
    installed("buildah");
    let fleet = Fleet::single_node().await;
    fleet.create_destination().await;
    let shell = crate::support::manual::Manual::of(&fleet, &[]).shell;
    shell.output_of(&format!("bursar release stamp --program {BURSAR} --version 99.0.0 --out newer-program"));
    let old = unpack(&shell, fleet.folder(), Path::new(BURSAR), "old");
    let new = unpack(&shell, fleet.folder(), &fleet.folder().join("newer-program"), "new");
    assert!(shell.output_of(&format!("{new} --version")).starts_with("bursar 99.0.0"));

    shell.output_of("bursar server invite --destination 1 --name boxed --out old/tmp/token && chown 65532 old/tmp/token");
    let [peer, transfer, control] = free_addresses(fleet.folder());
    let join = format!(
        "storage-server join --run --token-file /tmp/token --primary-address {control} --listen-peer {peer} --listen-transfer {transfer}"
    );
    run_until_shown(&shell, shell.start(&format!("{old} {join}"), "old.log"), "online").await;

    // The newer container has the same volume, and no token.
    shell.output_of(&format!("rmdir new/{VOLUME} && mv old/{VOLUME} new/{VOLUME}"));
    let versions = format!("{} (99.0.0 is installed", env!("CARGO_PKG_VERSION"));
    run_until_shown(&shell, shell.start(&format!("{new} {join}"), "new.log"), &versions).await;
}

/// Builds the image of a program, and unpacks it into the directory `name`. Returns the command that runs it.
fn unpack(shell: &Shell, folder: &Path, program: &Path, name: &str) -> String {
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/image"));
    let built = script.arg(program).arg(folder.join(format!("{name}-image"))).output().expect("the script starts");
    assert!(built.status.success(), "{}", stderr_of(&built));
    shell.output_of(&format!("cd {name}-image && tar -xf bursar_*.tar"));
    let read = |file: &str| -> Value {
        serde_json::from_slice(&fs::read(folder.join(format!("{name}-image/{file}"))).expect("a file of the image"))
            .expect("JSON")
    };
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    let manifest = read("manifest.json");
    let config = &read(&text(&manifest[0]["Config"]))["config"];
    let layer = text(&manifest[0]["Layers"][0]);
    shell.output_of(&format!("mkdir -m 755 {name} && cd {name} && tar -xpf ../{name}-image/{layer} && mkdir -p proc dev"));
    shell.output_of(&format!("mknod -m 666 {name}/dev/null c 1 3"));

    let environment: Vec<_> = config["Env"].as_array().expect("a list").iter().map(text).collect();
    assert_eq!(config["User"], "65532:65532");
    let root = folder.join(name);
    format!(
        "env -i {} unshare --pid --fork --kill-child --mount-proc --root {}/ --setuid 65532 --setgid 65532 {}",
        environment.join(" "),
        root.display(),
        text(&config["Entrypoint"][0])
    )
}

/// Waits until `server show` has a text. Then stops the container with SIGTERM, which process 1 gets only if it has a handler.
async fn run_until_shown(shell: &Shell, mut container: Background, text: &str) {
    until(text, async || {
        container.expect_running();
        String::from_utf8_lossy(&shell.run("bursar server show boxed").stdout).contains(text).then_some(())
    })
    .await;
    shell.output_of(&format!("kill -TERM $(cat /proc/{0}/task/{0}/children)", container.pid()));
    assert!(container.ended().await.success(), "{}", container.messages());
}
