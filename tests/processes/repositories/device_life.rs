//! The life of a fleet: its devices are set up once, and it goes through the procedures of the manual.
//!
//! After each procedure, every device backs up and restores with restic, or was named in the preview and is in the alert. Then the
//! remedy of the alert must bring it back.

mod fleet;
mod procedures;

use std::collections::BTreeSet;

use bursar::arguments::Arguments;
use bursar_domain::Hash;
use bursar_net::{SystemClock, WallClock};
use bursar_testing::scaled;
use clap::{Command, CommandFactory};

use crate::support::recovery::take_backup;
pub use fleet::Life;
pub use procedures::Procedure;

/// The commands that change something and belong to no procedure here, with the reason. A noun stands for all its commands.
const OTHER_COMMANDS: &[(&str, &[&str])] = &[
    (
        "they concern people and their messages",
        &["alert", "channel", "identity-provider", "logout", "notification", "role", "site", "token", "user"],
    ),
    (
        "devices do not connect to the authority",
        &[
            "cluster backup configure",
            "cluster edit",
            "cluster invite",
            "cluster leader-sites",
            "cluster provider",
            "cluster remove",
            "cluster retention",
            "cluster revoke-invitation",
            "cluster transfer-leadership",
            "server invite",
            "server revoke-invitation",
        ],
    ),
    ("the life of a released fleet begins with an upgrade", &["cluster raise-level", "release", "release-key", "upgrade"]),
    (
        "they end the access of a device on purpose",
        &["archive purge", "credential revoke", "device deactivate", "device remove", "device revoke-secret"],
    ),
    ("they are not for restic", &["archive delete", "archive place", "archive put", "device replace-secret"]),
    (
        "they change no address, certificate or credential",
        &[
            "archive accept-deletions",
            "archive accept-loss",
            "archive empty-trash",
            "archive quota",
            "destination edit",
            "device edit",
            "device reactivate",
            "device-group",
            "store-point edit",
        ],
    ),
    ("`mirrors_failback` checks the files of a device after them", &["archive failback", "destination failback"]),
    ("they send the requests of other commands", &["archive import", "fleet apply"]),
    ("they remove only what is empty", &["destination remove", "store-point remove"]),
    (
        "a procedure here has the same effect, through the API or for a whole store point",
        &["archive move", "archive promote", "destination add", "server add", "store-point add"],
    ),
    ("they only move archives, as a retirement does", &["destination balance", "server drain", "store-point drain"]),
    (
        "they end a procedure here early",
        &["cluster certificates retire-ca", "drain cancel", "move cancel", "operation cancel", "store-point activate"],
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn devices_outlast_the_procedures_of_the_manual() {
    let mut life = Life::begin().await;
    for procedure in Procedure::MAIN {
        life.go_through(procedure).await;
    }
    life.go_through(Procedure::RestoreAuthority).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn devices_outlast_the_procedures_in_any_order() {
    let mut life = Life::begin().await;
    life.go_through_all_in_any_order(scaled(1, 2)).await;
    life.go_through(Procedure::RestoreAuthority).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn restore_keeps_the_retirement_of_the_device_ca() {
    let mut life = Life::begin().await;
    life.go_through(Procedure::RotateCa).await;
    take_backup(&life.laptop.shell);
    life.go_through(Procedure::RetireDeviceCa).await;
    life.laptop.vault.restore_authority().await;
    life.laptop.until_alert("devices_locked_out").await;
    let fleet = &life.laptop.vault.fleet;
    life.bursar(&format!("login --url {} --ca-file restored/ca.crt --token-file token", fleet.node(fleet.ids()[0]).api));
    // The devices have only the new certificate authority, and are back with their next request.
    life.go_through(Procedure::ChangeDestinationAddress).await;
}

impl Life {
    /// `BURSAR_TEST_SEED` repeats an order.
    pub async fn go_through_all_in_any_order(&mut self, rounds: usize) {
        let seed = std::env::var("BURSAR_TEST_SEED").unwrap_or_else(|_| SystemClock.now_unix_ms().to_string());
        println!("seed {seed}");
        let procedures = [Procedure::MAIN.repeat(rounds), Procedure::FURTHER.to_vec()].concat();
        let mut order: Vec<_> = procedures.into_iter().enumerate().collect();
        order.sort_by_key(|(number, _)| Hash::of(format!("{seed} {number}").as_bytes()));
        for (_, procedure) in order {
            self.go_through(procedure).await;
        }
        self.go_through(Procedure::AddOwnCertificate).await;
    }
}

#[test]
fn each_command_that_changes_something_is_in_a_procedure() {
    fn collect(command: &Command, path: &str, found: &mut BTreeSet<String>) {
        if command.get_arguments().any(|argument| matches!(argument.get_long(), Some("yes" | "dry-run"))) {
            found.insert(path.trim_start().to_owned());
        }
        for subcommand in command.get_subcommands() {
            collect(subcommand, &format!("{path} {}", subcommand.get_name()), found);
        }
    }
    let mut commands = BTreeSet::new();
    collect(&Arguments::command(), "", &mut commands);
    let life = [include_str!("device_life/procedures.rs"), include_str!("device_life/fleet.rs")].concat();
    commands.retain(|command| ![format!("\"{command}"), format!("\"bursar {command}")].iter().any(|call| life.contains(call)));
    for other in OTHER_COMMANDS.iter().flat_map(|(_, others)| *others) {
        let count = commands.len();
        commands.retain(|command| command != other && !command.starts_with(&format!("{other} ")));
        assert!(commands.len() < count, "`{other}` needs no reason");
    }
    assert!(commands.is_empty(), "add {commands:?} to a procedure, or say why the files of restic stay valid");
}
