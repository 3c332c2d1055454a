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

use fleet::Life;
use procedures::Procedure;

/// The commands that ask for a confirmation and belong to no procedure here, with the reason.
const OTHER_COMMANDS: &[(&str, &[&str])] = &[
    (
        "they end the access of a device on purpose",
        &["archive delete", "archive purge", "credential revoke", "device deactivate", "device remove"],
    ),
    ("they remove only what is empty", &["destination remove", "device-group remove", "site remove", "store-point remove"]),
    ("they change only the trash", &["archive accept-deletions", "archive empty-trash"]),
    ("they are a procedure here for other objects", &["archive promote", "destination promote", "store-point replace"]),
    ("they end a procedure here early", &["cluster certificates retire-ca", "operation cancel"]),
    (
        "devices do not connect to the authority",
        &[
            "authority recover",
            "channel remove",
            "cluster remove",
            "cluster replace-license-key",
            "cluster retention",
            "cluster revoke-invitation",
            "cluster transfer-leadership",
            "identity-provider remove",
            "logout",
            "role remove",
            "token remove",
            "user remove",
        ],
    ),
    (
        "the tests of released versions run restic with their files after an upgrade",
        &["cluster raise-level", "release withdraw", "release-key remove", "upgrade abort", "upgrade finalize", "upgrade start"],
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn devices_outlast_the_procedures_of_the_manual() {
    let mut life = Life::begin().await;
    for procedure in Procedure::REPEATABLE {
        life.go_through(procedure).await;
    }
    life.go_through(Procedure::RestoreAuthority).await;
}

/// `BURSAR_TEST_SEED` repeats an order.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn devices_outlast_the_procedures_in_any_order() {
    let seed = std::env::var("BURSAR_TEST_SEED").unwrap_or_else(|_| SystemClock.now_unix_ms().to_string());
    println!("seed {seed}");
    let mut order: Vec<_> = Procedure::REPEATABLE.repeat(scaled(1, 2)).into_iter().enumerate().collect();
    order.sort_by_key(|(number, _)| Hash::of(format!("{seed} {number}").as_bytes()));
    let mut life = Life::begin().await;
    for (_, procedure) in order {
        life.go_through(procedure).await;
    }
    life.go_through(Procedure::RestoreAuthority).await;
}

#[test]
fn each_confirmed_command_is_in_a_procedure() {
    fn confirmed(command: &Command, path: &str, found: &mut BTreeSet<String>) {
        if command.get_arguments().any(|argument| argument.get_long() == Some("yes")) {
            found.insert(path.trim_start().to_owned());
        }
        for subcommand in command.get_subcommands() {
            confirmed(subcommand, &format!("{path} {}", subcommand.get_name()), found);
        }
    }
    let mut commands = BTreeSet::new();
    confirmed(&Arguments::command(), "", &mut commands);
    let others: BTreeSet<_> = OTHER_COMMANDS.iter().flat_map(|(_, commands)| *commands).map(|name| (*name).to_owned()).collect();
    let procedures = include_str!("device_life/procedures.rs");
    commands.retain(|command| !procedures.contains(&format!("\"{command}")));
    assert_eq!(commands, others, "add the command to a procedure, or say why it leaves the files of restic alone");
}
