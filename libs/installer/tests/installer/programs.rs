//! Installation, switch, confirmation and failure.

use std::{fs, time::Duration};

use bursar_domain::upgrade::Failure;
use tokio::time::timeout;

use crate::support::{INSTALLED, Machine, PLATFORM, program, program_of, released, version};

#[tokio::test]
async fn machine_switches_and_keeps_the_former_version() {
    let machine = Machine::new().await;
    machine.install(INSTALLED, "0.2.0").await;
    let before = machine.running(INSTALLED);
    assert!(before.is_installed(&version("0.2.0")).await.unwrap());
    assert!(timeout(Duration::from_millis(1), before.switched()).await.is_err(), "nothing was ordered yet");
    assert!(!before.switch(&version(INSTALLED)).await.unwrap());
    assert_eq!(machine.programs().selection().unwrap(), None, "the version runs already");
    before.switch(&version("0.2.0")).await.unwrap();
    before.switched().await;

    let mut selection = machine.programs().selection().unwrap().unwrap();
    assert_eq!(selection.begin_trial(), Some(version("0.2.0")));
    machine.running("0.2.0").confirm().await.unwrap();
    assert_eq!(machine.programs().selection().unwrap().unwrap().selected, version("0.2.0"));

    // The next switch deletes the oldest version.
    machine.install("0.2.0", "0.3.0").await;
    assert_eq!(machine.installed_names(), ["0.1.0", "0.2.0", "0.3.0"]);
    machine.running("0.2.0").switch(&version("0.3.0")).await.unwrap();
    machine.running("0.3.0").confirm().await.unwrap();
    assert_eq!(machine.installed_names(), ["0.2.0", "0.3.0"]);
}

#[tokio::test]
async fn failed_version_is_reported_and_installed_again() {
    let machine = Machine::new().await;
    machine.fail_switch("0.2.0").await;
    let programs = machine.running(INSTALLED);
    assert_eq!(programs.failed_switch().await.unwrap().unwrap().detail, "no leader");
    programs.forget_failed_switch().await.unwrap();
    assert_eq!(programs.failed_switch().await.unwrap(), None);
    assert!(!programs.is_installed(&version("0.2.0")).await.unwrap());
    machine.install(INSTALLED, "0.2.0").await;
    assert!(programs.is_installed(&version("0.2.0")).await.unwrap());
}

#[tokio::test]
async fn program_must_pass_its_self_test() {
    let machine = Machine::new().await;
    let programs = machine.running(INSTALLED);
    for (program, reason) in [
        (program("0.2.1"), "it is version 0.2.1"),
        (program_of("0.2.0", "aarch64-linux", 3), "it is for aarch64-linux, but the manifest names x86_64-linux"),
        (program_of("0.2.0", PLATFORM, 2), "it supports feature level 2, but the manifest names 3"),
        ("#!/bin/sh\necho \"no library\" >&2\nexit 127\n".to_owned(), "it ended with exit status: 127: no library"),
        ("#!/bin/sh\necho hello\n".to_owned(), "its output has the wrong format: "),
        ("just a text".to_owned(), "it cannot be run: "),
    ] {
        let file = machine.put(&program).await;
        let refused = programs.install(&released("0.2.0", file), machine.store()).await.unwrap_err();
        assert_eq!(refused.failure(), Failure::SelfTest);
        let message = refused.to_string();
        assert!(message.starts_with(&format!("version 0.2.0 did not pass its self-test: {reason}")), "{message}");
        assert!(!programs.is_installed(&version("0.2.0")).await.unwrap());
    }
    let refused = programs.switch(&version("0.2.0")).await.unwrap_err();
    assert!(refused.to_string().starts_with("version 0.2.0 is not installed on this machine"), "{refused}");
}

#[tokio::test]
async fn damaged_release_file_is_not_installed() {
    let machine = Machine::new().await;
    let file = machine.put(&program("0.2.0")).await;
    let stored = machine.directory().with_file_name("releases").join(file.sha256.to_string());
    fs::write(stored, program("0.2.1")).unwrap();
    let refused = machine.running(INSTALLED).install(&released("0.2.0", file), machine.store()).await.unwrap_err();
    assert_eq!(refused.failure(), Failure::Verification);
}

#[tokio::test]
async fn unreadable_running_program_is_reported_with_its_path() {
    let machine = Machine::new().await;
    let file = machine.put(&program("0.2.0")).await;
    // Reading a directory fails for root, too.
    let installed = machine.installed_program();
    fs::remove_file(&installed).unwrap();
    fs::create_dir(&installed).unwrap();
    let refused = machine.running(INSTALLED).install(&released("0.2.0", file), machine.store()).await.unwrap_err();
    assert_eq!(refused.failure(), Failure::Disk);
    let message = refused.to_string();
    assert!(message.starts_with(&format!("cannot read the running program {}: ", installed.display())), "{message}");
}
