//! A crash between any two changes on the disk leaves a machine that has a program to run.

use std::fs;

use bursar_domain::Version;

use crate::support::{INSTALLED, Machine, version};

/// The changes of a switch, in order.
const STEPS: usize = 6;

/// Makes one change on the disk.
async fn step(machine: &Machine, number: usize) {
    let programs = machine.programs();
    match number {
        0 => fs::create_dir_all(machine.directory().join("programs/0.2.0.part")).unwrap(),
        1 => fs::write(machine.directory().join("programs/0.2.0.part/bursar"), "incomplete").unwrap(),
        2 => machine.install(INSTALLED, "0.2.0").await,
        3 => assert!(machine.running(INSTALLED).switch(&version("0.2.0")).await.unwrap()),
        4 => {
            let mut selection = programs.selection().unwrap().unwrap();
            assert_eq!(selection.begin_trial(), Some(version("0.2.0")));
            programs.select(&selection).unwrap();
        }
        _ => machine.running("0.2.0").confirm().await.unwrap(),
    }
}

/// The version that the next start runs without a trial.
fn next_version(machine: &Machine) -> Version {
    let programs = machine.programs();
    let Some(selection) = programs.selection().unwrap() else { return version(INSTALLED) };
    if selection.selected != version(INSTALLED) {
        assert!(programs.find(&selection.selected).unwrap().is_some(), "the selected program is there");
    }
    selection.selected
}

#[tokio::test]
async fn program_can_be_started_after_a_crash_at_any_step() {
    for crash in 0..=STEPS {
        let machine = Machine::new().await;
        for number in 0..crash {
            step(&machine, number).await;
        }
        let expected = if crash == STEPS { "0.2.0" } else { INSTALLED };
        assert_eq!(next_version(&machine), version(expected), "after {crash} steps");

        // The order is repeated after the crash.
        if crash < STEPS {
            machine.install(INSTALLED, "0.2.0").await;
            machine.running(INSTALLED).switch(&version("0.2.0")).await.unwrap();
            machine.running("0.2.0").confirm().await.unwrap();
        }
        assert_eq!(next_version(&machine), version("0.2.0"), "after {crash} steps");
        assert_eq!(machine.installed_names(), ["0.1.0", "0.2.0"]);
    }
}
