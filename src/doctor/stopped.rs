//! Checks of a stopped node's files.

use bursar_domain::{AuthorityNodeId, State, Submission, authority_node::Intent};
use bursar_net::{Blocking, ThreadBlocking};
use bursar_storage::{
    StorageError,
    ledger::{Ledger, Recovered},
    log::{LogPosition, RaftLog},
};

use super::report::{Finding, Report};
use crate::authority::{self, DataDirectory, DirectoryError, Identity, StoreError};

/// The doctor reads each entry once, so caching is useless.
const LOG_CACHE_BYTES: u64 = 0;
/// Records between two progress messages.
const PROGRESS_RECORDS: u64 = 100_000;

/// Checks all files of the node.
pub fn examine(directory: &DataDirectory, report: &mut Report) {
    let identity = directory.identity();
    let description = |identity: &Identity| format!("{} of cluster {}", identity.node, identity.cluster);
    report.add(Finding::from_result("identity", identity.as_ref().map(description)));
    let settings = directory.upgrade_settings().and_then(|_upgrades| directory.config());
    report.add(Finding::from_result("settings", settings.map(|config| format!("API at {}", config.advertised.api))));
    report.add(Finding::from_result("certificate", certificate(directory)));
    report.add(Finding::from_result("cluster key", directory.cluster_key().map(|_key| "readable only by its owner".to_owned())));
    report.add(Finding::from_result("other members", directory.has_members_file().map(describe_members_source)));
    match identity {
        Ok(identity) => examine_stores(directory, &identity, report),
        Err(_) => report.add(Finding::failed("data", "not checked, because that needs the identity. Repair the identity first")),
    }
}

fn examine_stores(directory: &DataDirectory, identity: &Identity, report: &mut Report) {
    if let Err(missing) = authority::check_stores_exist(directory, identity) {
        return report.add(Finding::failed("data", missing.to_string()));
    }
    let log = authority::open_log(directory, identity, ThreadBlocking.worker("doctor"), LOG_CACHE_BYTES);
    report.add(Finding::from_result("log", log.as_ref().map(raft_log)));
    let ledger = authority::open_ledger(directory, identity);
    let (ledger, recovered) = match ledger {
        Ok(opened) => opened,
        Err(error) => return report.add(Finding::failed("history", error.to_string())),
    };
    let behind = log.as_ref().map_or(0, |log| entries_behind(log, &ledger));
    report.add(Finding::from_result("history", history(&ledger, behind)));
    if let Ok(log) = log {
        report.add(Finding::passed("next start", next_start(&ledger, behind)));
        report.add(Finding::from_result("log and history", compare_stores(directory, &log, &recovered)));
    }
    report.add(Finding::from_result("cluster files", cluster_files(directory, &recovered.state)));
    let founding = directory.founding();
    let operator_files = founding.as_ref().map(|founding| check_operator_files(directory, &recovered.state, founding.as_ref()));
    report
        .add(Finding::from_result("founding", founding.as_ref().map(|founding| describe_founding(founding.as_ref()).to_owned())));
    if let Ok(operator_files) = operator_files {
        report.add(Finding::from_result("secrets kept here", operator_files));
    }
    match directory.former_license_key(&recovered.state) {
        Ok(None) => {}
        Ok(Some(file)) => {
            let detail = format!("the master license key was replaced, and {} is obsolete. Delete it", file.display());
            report.add(Finding::warning("license key", detail));
        }
        Err(error) => report.add(Finding::failed("license key", error.to_string())),
    }
    report.add(membership(directory, identity.node, &recovered.state));
    super::addresses::examine_node(directory, identity.node, &recovered.state, report);
}

fn describe_members_source(has_members_file: bool) -> String {
    let source = if has_members_file {
        "read from the journal, and from the member list that the node received when it joined"
    } else {
        "read from the journal"
    };
    source.to_owned()
}

fn certificate(directory: &DataDirectory) -> Result<String, DirectoryError> {
    Ok(directory.credentials()?.facts().identity.to_string())
}

/// Describes the log. Opening it has read and verified all entries.
fn raft_log(log: &RaftLog) -> String {
    let bounds = log.bounds();
    let index = |position: Option<LogPosition>| position.map_or(0, |position| position.index);
    match (index(bounds.purged), index(bounds.last)) {
        (purged, last) if purged == last => "readable, no entries (Raft log)".to_owned(),
        (purged, last) => format!("readable, all checksums are correct (Raft log, entries {} to {last})", purged + 1),
    }
}

/// Number of log entries that the ledger on disk has not applied yet.
fn entries_behind(log: &RaftLog, ledger: &Ledger) -> u64 {
    let entries_up_to = |position: Option<LogPosition>| position.map_or(0, |position| position.index + 1);
    entries_up_to(log.bounds().last).saturating_sub(entries_up_to(ledger.applied().position))
}

fn history(ledger: &Ledger, behind: u64) -> Result<String, StorageError> {
    let mut last_reported = 0;
    let verified = ledger.verify(&mut |progress| {
        if progress.checked >= last_reported + PROGRESS_RECORDS {
            last_reported = progress.checked;
            eprintln!("      checked {} of {} records", progress.checked, progress.total);
        }
    })?;
    if verified.revision.0 == 0 {
        return Ok(describe_empty_journal(behind));
    }
    let from =
        Some(ledger.floor().0).filter(|floor| *floor > 0).map(|floor| format!(" after revision {floor}")).unwrap_or_default();
    Ok(format!(
        "complete{from} up to revision {} and consistent with the stored state (journal of {} records, digest {})",
        verified.revision, verified.records, verified.digest
    ))
}

/// Describes an empty journal. It is normal after a node was killed early, and no data is lost.
fn describe_empty_journal(behind: u64) -> String {
    match behind {
        0 => "no records yet".to_owned(),
        behind => format!(
            "no records on disk yet. The journal is written some time after the log, which has all data: the next start applies \
             {behind} entries"
        ),
    }
}

/// Describes what the next start loads and replays.
fn next_start(ledger: &Ledger, behind: u64) -> String {
    let checkpoint = match ledger.latest_checkpoint() {
        Some(checkpoint) => format!("loads the checkpoint at revision {}", checkpoint.manifest().applied.revision),
        None => "there is no checkpoint yet".to_owned(),
    };
    match behind {
        1 => format!("{checkpoint}; replays 1 entry of the log"),
        behind => format!("{checkpoint}; replays {behind} entries of the log"),
    }
}

/// Whether the node is still a member, according to its marker file and its own journal. Both may lack a recent removal.
fn membership(directory: &DataDirectory, node: AuthorityNodeId, state: &State) -> Finding {
    match directory.left_behind() {
        Ok(None) => {}
        Ok(Some(explanation)) => return Finding::failed("membership", explanation),
        Err(error) => return Finding::failed("membership", error.to_string()),
    }
    let examined = directory.was_removed().and_then(|was_removed| Ok((was_removed, directory.license_key()?)));
    let (was_removed, license_key) = match examined {
        Ok(examined) => examined,
        Err(error) => return Finding::failed("membership", error.to_string()),
    };
    // Other nodes have no copy of the key.
    let license_key = license_key.filter(|_| !matches!(directory.former_license_key(state), Ok(Some(_))));
    let copy_key = license_key.map_or_else(String::new, |key| {
        format!(
            "First copy {} to a safe place: it is the fleet's master license key, without which no storage server can be added. ",
            key.display()
        )
    });
    let removed = || {
        let delete = "Delete this directory; to use the machine again, join with a new one";
        Finding::failed("membership", format!("this node was removed from the cluster. {copy_key}{delete}"))
    };
    match state.authority_nodes().get(node).map(|node| node.intent) {
        Some(Intent::Removed) => removed(),
        // The journal of a removed node may end before its removal.
        _ if was_removed => removed(),
        Some(Intent::Leaving { .. }) => {
            let delete = "Delete this directory once `bursar cluster members` no longer lists it";
            Finding::failed("membership", format!("the cluster is removing this node. {copy_key}{delete}"))
        }
        Some(Intent::Joining { .. } | Intent::Voting) => {
            Finding::passed("membership", "the node is a member, according to its local files")
        }
        None => Finding::passed("membership", "the journal has no record of this node yet"),
    }
}

fn compare_stores(directory: &DataDirectory, log: &RaftLog, recovered: &Recovered) -> Result<String, StoreError> {
    authority::compare_stores(directory, log, recovered).map(|()| "consistent: neither appears to be an older copy".to_owned())
}

fn describe_founding(founding: Option<&Submission>) -> &'static str {
    if founding.is_some() {
        "pending: the next start initialises the cluster, unless it is already initialised"
    } else {
        "not pending"
    }
}

fn check_operator_files(
    directory: &DataDirectory,
    state: &State,
    founding: Option<&Submission>,
) -> Result<String, DirectoryError> {
    directory
        .check_operator_files(state, founding)
        .map(|()| "the setup secret and license key stored here, if any, belong to the cluster".to_owned())
}

fn cluster_files(directory: &DataDirectory, state: &State) -> Result<String, DirectoryError> {
    directory.check_against(state).map(|()| match state.cluster() {
        Some(_) => "the certificate authority and cluster key match the journal".to_owned(),
        None => "the journal has no certificate authority and cluster key to compare yet".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use std::sync::Arc;

    use bursar_storage::engine::MemoryEngines;

    use super::*;
    use crate::World;

    #[test]
    fn license_key_is_copied_before_a_removed_node_is_deleted() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::with_engines(Arc::new(MemoryEngines::new())));
        let directory = DataDirectory::create(&world, &root.path().join("node")).unwrap();
        directory.record_removal().unwrap();
        let advice = || membership(&directory, AuthorityNodeId(1), &State::default()).detail().to_owned();
        assert!(advice().starts_with("this node was removed from the cluster. Delete this directory; "), "{}", advice());
        let key = directory.write_license_key("BURSAR-00000-00000-00000").unwrap();
        let first = format!("this node was removed from the cluster. First copy {} to a safe place: ", key.display());
        assert!(advice().starts_with(&first) && advice().contains(" Delete this directory; "), "{}", advice());
    }
}
