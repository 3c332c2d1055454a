//! Everything that the API and the command line can do to the fleet, the console can do, or the reason is listed here.

use std::collections::BTreeSet;

use bursar::arguments::Arguments;
use bursar_console::{Capability, capabilities};
use clap::CommandFactory;

/// A reason, and the names that it excuses.
type Exceptions = &'static [(&'static str, &'static [&'static str])];

const LICENSE_KEY: &str = "the master license key must not reach a node, and only the command line derives its public part";
const ARCHIVE_CLIENTS: &str = "tickets and the transfer of objects are for clients, which connect to the storage server";

const OPERATIONS_WITHOUT_PAGE: Exceptions = &[
    ("devices call these", &["enroll_device", "check_in_device", "download_device_file", "issue_device_archive_ticket"]),
    (ARCHIVE_CLIENTS, &["issue_archive_ticket"]),
    ("these are for programs and monitoring systems", &["openapi", "livez", "readyz", "metrics"]),
    (LICENSE_KEY, &["replace_license_key"]),
    ("the console shows the protection of devices, which includes this", &["read_last_backups"]),
];

const COMMANDS_WITHOUT_PAGE: Exceptions = &[
    (
        "these work on the data directory of a machine",
        &[
            "authority init",
            "authority join",
            "authority run",
            "authority set-peers",
            "authority restore",
            "authority recover",
            "authority new-setup-secret",
            "storage-server init",
            "storage-server join",
            "storage-server run",
            "storage-server connection-string",
            "archive export",
            "setup",
            "doctor",
            "select-version",
            "demo",
        ],
    ),
    (
        "these configure the command line",
        &["completion", "context list", "context show", "context use", "context edit", "context remove"],
    ),
    (ARCHIVE_CLIENTS, &["archive ticket", "archive put", "archive get", "archive objects", "archive delete", "archive verify"]),
    ("these run on a device", &["device enroll", "device run", "device simulate"]),
    (
        "these need secret keys or files that stay on the operator's machine",
        &[
            "release create",
            "release sign",
            "release stamp",
            "release verify",
            "cluster backup keygen",
            "cluster backup verify",
            "event verify",
            "archive import",
            "fleet diff",
            "fleet apply",
        ],
    ),
    (
        "these repeat `archive promote` for each archive of the console's list “Home unreadable”",
        &["store-point promote", "server promote", "destination promote"],
    ),
    ("it repeats `archive failback` for each archive of the console's list “Awaits failback”", &["destination failback"]),
    ("these assemble a file from many requests, and change nothing", &["event export", "upgrade report", "fleet export"]),
    (LICENSE_KEY, &["cluster replace-license-key"]),
];

#[test]
fn console_covers_the_api() {
    let document: serde_json::Value = serde_json::from_str(include_str!("../../../docs/openapi.json")).unwrap();
    let routes = document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap().values());
    let operations = routes.map(|route| route["operationId"].as_str().unwrap().to_owned()).collect();

    assert_covered(&operations, |capability| capability.operation, OPERATIONS_WITHOUT_PAGE);
}

#[test]
fn console_covers_the_command_line() {
    let mut commands = BTreeSet::new();
    collect_commands(&Arguments::command(), "", &mut commands);

    assert_covered(&commands, |capability| capability.command, COMMANDS_WITHOUT_PAGE);
}

/// Collects the commands that can be run, without `bursar`.
fn collect_commands(group: &clap::Command, prefix: &str, commands: &mut BTreeSet<String>) {
    for command in group.get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = format!("{prefix}{}", command.get_name());
        collect_commands(command, &format!("{name} "), commands);
        if !command.is_subcommand_required_set() {
            commands.insert(name);
        }
    }
}

/// Each existing name is either in the console or among the exceptions, and these have no other names.
fn assert_covered(existing: &BTreeSet<String>, name: fn(&Capability) -> Option<&'static str>, exceptions: Exceptions) {
    let existing: BTreeSet<&str> = existing.iter().map(String::as_str).collect();
    let covered: BTreeSet<&str> = capabilities().iter().filter_map(name).collect();
    let excused: BTreeSet<&str> = exceptions.iter().flat_map(|(_, names)| *names).copied().collect();
    let listed = &covered | &excused;

    assert_eq!(&existing - &listed, BTreeSet::new(), "these need a page or a dialog, or a reason");
    assert_eq!(&listed - &existing, BTreeSet::new(), "these do not exist");
    assert_eq!(&covered & &excused, BTreeSet::new(), "these are in the console, and need no reason");
}
