//! `bursar doctor` checks an authority node or a storage server, running or stopped. It changes nothing.
//!
//! For a stopped node it reads the files: identity and file modes, the ids of the stores and whether one is an older copy, the
//! write-ahead logs, every entry of the Raft log, every record of the journal with its checksum and hash chain, the replayed
//! journal compared with the checkpoint, the invariants of the state, the amount of log to replay at the next start, and whether
//! the node is still a member of the cluster. A running node has its files locked, so the doctor queries its health checks.
//! Findings use the terms of the user documentation; details for support are in parentheses.
//!
//! A storage server replaces its files atomically, so they can be read while it runs: its identity, its membership, its copy of
//! the fleet's state, and its store point directories. The doctor also checks whether the ports are free or used by this server,
//! and whether the authority still accepts the server, which the files do not show.

mod addresses;
mod disk_space;
mod expiry;
mod report;
mod running;
mod stopped;
mod storage_server;

use std::{path::Path, process::ExitCode};

use bursar_agent as agent;
use bursar_macros::boxed;
use bursar_net::FileError;
use tokio::time::{Instant, timeout_at};

use crate::{
    World, arguments,
    authority::{CERTIFICATE_FILE, DataDirectory, DirectoryError},
    clones,
};
use report::{Finding, Report};

/// Exit code if a check failed.
const UNHEALTHY: u8 = 10;
/// Exit code if the directory is not a data directory.
const INVALID_DIRECTORY: u8 = 2;

/// `bursar doctor`
#[boxed]
pub async fn run(world: &World, options: arguments::Doctor) -> ExitCode {
    let directory = &options.dir;
    let mut report = Report::new(directory.clone(), !options.json);
    if let Err(cloned) = clones::require_unmarked(&*world.files, directory) {
        // The remedies of other findings would harm the original machine, which has the same identity.
        report.add(Finding::failed("clone", cloned.to_string()));
    } else if agent::DataDirectory::has_server_files(&*world.files, directory) {
        storage_server::examine(world, directory, &mut report).await;
        expiry::examine(world, directory, agent::CLUSTER_CERTIFICATE_FILE, &mut report);
        if let Ok(Some(paths)) = agent::DataDirectory::device_certificate_in(&*world.files, directory) {
            expiry::examine_own(world, "device certificate", "device_certificate", &paths, &mut report);
        }
    } else if DataDirectory::may_have_node(world, directory) {
        authority_node(world, directory, &mut report).await;
        expiry::examine(world, directory, CERTIFICATE_FILE, &mut report);
        if let Ok(Some(paths)) = DataDirectory::api_certificate_in(&*world.files, directory) {
            expiry::examine_own(world, "API certificate", "api_certificate", &paths, &mut report);
        }
        disk_space::examine(world, directory, &mut report);
    } else {
        return print_invalid_directory(world, directory);
    }
    report.print();
    if report.is_healthy() { ExitCode::SUCCESS } else { ExitCode::from(UNHEALTHY) }
}

/// The report of `bursar doctor --json` about the node of this process. At the deadline, it has the findings so far.
pub(crate) async fn examine_own_node(world: &World, directory: &Path, deadline: Instant) -> serde_json::Value {
    let mut report = Report::new(directory.to_owned(), false);
    if timeout_at(deadline, running::examine(world, directory, &mut report)).await.is_err() {
        report.add(Finding::failed("doctor", "the checks timed out. Check the disk of the node, and its advertised API address"));
    }
    // The only error is a path that is not UTF-8.
    serde_json::to_value(&report).unwrap_or_else(|error| error.to_string().into())
}

async fn authority_node(world: &World, directory: &Path, report: &mut Report) {
    match DataDirectory::examine(world, directory) {
        Ok(opened) => {
            report.set_stopped("authority node");
            report.add_root_owned(world, directory);
            stopped::examine(&opened, report);
        }
        Err(DirectoryError::File(FileError::Locked { .. })) => running::examine(world, directory, report).await,
        Err(DirectoryError::NotInitialised(_)) => report.add(Finding::failed("identity", IDENTITY_MISSING)),
        Err(error) => report.add(Finding::failed("data directory", error.to_string())),
    }
}

/// Reported if a node has files, but no identity.
const IDENTITY_MISSING: &str = "identity.toml is missing, but other files of a node exist. If `bursar authority init` or `join` \
                                was interrupted, run it again; otherwise restore the file from a backup";

/// Suggests only the help, because the path may be mistyped and no node should be initialised there.
fn print_invalid_directory(world: &World, directory: &Path) -> ExitCode {
    let path = directory.display();
    if world.files.exists(directory).unwrap_or(true) {
        let (node, server) = (DataDirectory::MARKER_FILES.join(", "), agent::DataDirectory::MARKER_FILES.join(", "));
        eprintln!(
            "error: {path} is not the data directory of an authority node or a storage server: it has none of {node}, and none \
             of {server}"
        );
    } else {
        eprintln!("error: {path} does not exist. Pass the data directory of an authority node or a storage server");
    }
    eprintln!("next: bursar doctor --help");
    ExitCode::from(INVALID_DIRECTORY)
}
