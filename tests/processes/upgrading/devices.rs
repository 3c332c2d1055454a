//! The reference client for devices, and the commands of their manual page as written.

use std::fs;

use bursar_releases::{Component, Manifest, ReleaseFile, TEMPLATE};
use bursar_testing::scaled;

use crate::support::{Fleet, free_addresses, manual::Manual, shell::Shell, stderr_of, upgrades::INSTALLED};

const PAGE: &str = include_str!("../../../docs/guides/upgrade-devices.md");
const APP: &[u8] = b"the new app";
/// What a reader replaces. The machines run this version already, so it is the one that devices can be upgraded to.
const REPLACEMENTS: &[(&str, &str)] = &[("4.2.0", "0.0.9"), ("4.3.5", INSTALLED), ("install-app", "./install-app")];

#[tokio::test]
async fn device_page_works_as_written() {
    let fleet = Fleet::start();
    add_release(&fleet);
    let mut manual = Manual::of(&fleet, REPLACEMENTS);
    let installer = "#!/bin/sh\ncp \"$1\" \"installed $BURSAR_COMPONENT $BURSAR_VERSION\"\n";
    fs::write(fleet.folder().join("install-app"), installer).expect("the installer");
    manual.shell.output_of("chmod +x install-app");
    manual.run_page(&PAGE.replace("--count 2000", scaled("--count 200", "--count 2000")));

    let installed = fs::read(fleet.folder().join(format!("installed backup app {INSTALLED}"))).expect("the app was installed");
    assert_eq!(installed, APP);
    let [before, after] = manual.outputs_of("bursar device run")[..] else { panic!("the page runs the device twice") };
    assert!(before.contains("nothing to install") && after.contains(&format!("upgraded to version {INSTALLED}")), "{after}");
    let [group] = manual.outputs_of("bursar device-group show")[..] else { panic!("the page shows the group") };
    assert!(group.contains("1 upgraded, 0 upgrading"), "{group}");
    let [simulated] = manual.outputs_of("bursar device simulate")[..] else { panic!("the page simulates an upgrade") };
    assert!(simulated.contains("complete"), "{simulated}");
}

#[tokio::test]
async fn device_recovers_from_failures_on_its_own_port() {
    let mut fleet = Fleet::single_node_never_started();
    let [port, ..] = free_addresses(fleet.folder());
    let file = fleet.node(1).dir.join("bursar.toml");
    let settings = fs::read_to_string(&file).expect("the settings");
    fs::write(&file, settings.replace("[listen]\n", &format!("[listen]\ndevices = \"{port}\"\n"))).expect("the settings");
    fleet.restart(1);
    fleet.create_administrator().await;
    let app = add_release(&fleet).files.remove(0);
    let shell = Manual::of(&fleet, &[]).shell;
    assert_fails(&shell, &format!("bursar site list --url http://{port} --token-file token"), "/api/v1/sites");
    shell.output_of("bursar device-group add laptops");
    shell.output_of(&format!("bursar device-group enrollment laptops --device-url http://{port} --out first.toml"));
    shell.output_of("bursar device enroll first.toml --dir ann --app 'backup app=0.0.9' --app 'Share App=0.0.9'");

    assert_fails(&shell, "bursar device enroll first.toml --dir bob", "no app");
    assert_fails(&shell, "bursar device run --dir ann --once instal-app", "was not found");
    // A refused enrollment leaves the device as it was.
    shell.output_of("bursar device-group enrollment laptops --out second.toml");
    assert_fails(&shell, "bursar device enroll first.toml --dir ann", "enrollment key");
    shell.output_of(&format!("bursar device-group upgrade laptops {INSTALLED}"));
    assert_fails(&shell, "bursar device run --dir ann --once sh -c 'echo no space left >&2; exit 1'", "no space left");
    assert!(shell.output_of("bursar device show 1").contains("no space left"));

    // A download continues after the bytes that are there, so wrong ones must be noticed.
    let partial = fleet.folder().join(format!("ann/downloads/{}-{}", app.sha256, app.name));
    let install = "bursar device run --dir ann --once sh -c 'echo \"$BURSAR_COMPONENT: $(cat $0)\" >> installed'";
    fs::write(&partial, "XYZ").expect("a damaged download");
    shell.output_of("bursar device-group resume laptops");
    assert_fails(&shell, install, "is not the one in the release");
    fs::write(&partial, &APP[..3]).expect("an interrupted download");
    shell.output_of("bursar device-group resume laptops");
    shell.output_of(install);
    assert_eq!(shell.output_of("cat installed; ls ann/downloads"), "backup app: the new app\nshare app: the new app\n");
    let group = shell.output_of("bursar device-group show laptops");
    assert!(group.contains("1 upgraded, 0 upgrading\n"), "{group}");
}

fn assert_fails(shell: &Shell, command: &str, message: &str) {
    let output = shell.run(command);
    assert!(!output.status.success() && stderr_of(&output).contains(message), "{command}: {output:?}");
}

/// Adds a release with files for two apps.
fn add_release(fleet: &Fleet) -> Manifest {
    let mut manifest = Manifest::parse_template(TEMPLATE.as_bytes()).expect("the template is valid");
    (manifest.version, manifest.minimum_version) = (INSTALLED.parse().expect("a version"), "0.0.1".parse().expect("a version"));
    manifest.components[1].platforms[0].bundled = vec![manifest.version.clone()];
    manifest.components.push(Component { name: "share app".into(), ..manifest.components[1].clone() });
    let mut file = manifest.files.remove(0);
    file.measure(APP).expect("bytes can be read");
    for (component, name) in [("backup app", "backup.deb"), ("share app", "share.deb")] {
        manifest.files.push(ReleaseFile { component: component.into(), name: name.into(), ..file.clone() });
        fs::write(fleet.folder().join(name), APP).expect("the file is written");
    }
    fleet.publish(&manifest, fleet.folder());
    manifest
}
