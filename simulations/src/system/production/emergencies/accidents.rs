//! Accidents with the disks for archives. They can hit any copy of an object, also the only one.
//!
//! The disks are read without the production code, and only what is certain to survive a power loss counts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bursar_net::Volumes;
use bursar_protocol::ObjectName;
use tokio::time::{Instant, sleep};

use super::archives::contents_of;
use crate::checks::copies::{HEADER_BYTES, Key};
use crate::machine::disk::Disks;
use crate::plan::FaultKind;
use crate::runtime::random::RandomStream;
use crate::simulation::Simulation;
use crate::system::fleet::{Fleet, ProcessLocation};

/// After a power loss, a server needs a moment to add the newest objects to its inventories. Until then, their loss goes unnoticed.
const UPTIME_MIN: Duration = Duration::from_secs(1);
const UPTIME_POLL: Duration = Duration::from_millis(10);
const OUTAGE: Duration = Duration::from_millis(300);
/// A cleanup that the home has confirmed before an accident is over by then.
const CLEANUP_DURATION: Duration = Duration::from_secs(1);

/// Whether the authority will remember what happens to the archives now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum History {
    Kept,
    Lost,
}

/// Injects one accident within two seconds, unless its server stops or its disk is empty.
/// Returns the objects that no disk has any more because of it.
pub(super) async fn inject(
    simulation: &Simulation,
    fleet: &Fleet,
    rng: &mut RandomStream,
    history: History,
) -> BTreeSet<ObjectName> {
    if !simulation.plan.has_accidents() || fleet.storage_servers.is_empty() {
        return BTreeSet::new();
    }
    let server = rng.one_of(&fleet.storage_servers);
    let (host, disk) = (&server.location.host, Path::new(rng.one_of(&server.disks)));
    let (disks, snapshot) = (host.disks(), host.disks().snapshot(disk));
    if !keeps_running(&server.location, UPTIME_MIN + Duration::from_millis(rng.below(1_000))).await {
        return BTreeSet::new();
    }
    // The operating system's writeback. It can be the sync at which the machine is to lose power.
    if disks.volumes().open(Path::new("/")).and_then(|root| root.sync_file_system()).is_err() {
        return BTreeSet::new();
    }
    let record = |what: &str, path: &Path| simulation.trace.record("fault", format_args!("accident: {} {what}", path.display()));

    // A copy that both its disk and the ledger have forgotten leaves nothing to detect.
    let harmed: Vec<_> = if history == History::Kept && rng.below(3) > 0 {
        record("returns in an older state", disk);
        let _active_fault = simulation.fault_log.begin(&FaultKind::PowerLoss { host: host.name().to_owned() });
        host.power_off();
        let before = intact_files(disks, disk);
        disks.roll_back(disk, snapshot);
        let harmed = before.difference(&intact_files(disks, disk)).map(|(_, name)| name.clone()).collect();
        sleep(OUTAGE).await;
        host.power_on();
        harmed
    } else {
        let files: Vec<_> = intact_files(disks, disk).into_iter().collect();
        if files.is_empty() {
            return BTreeSet::new();
        }
        let (path, name) = rng.one_of(&files);
        if rng.below(2) == 0 {
            record("vanishes", path);
            disks.erase(path);
        } else if disks.flip_bit(path, 8 * HEADER_BYTES + rng.below(8 * contents_of(name).len() as u64)).is_ok() {
            record("has a flipped bit", path);
        }
        vec![name.clone()]
    };
    sleep(CLEANUP_DURATION).await;
    let intact = intact_objects(fleet);
    harmed.into_iter().filter(|name| !intact.contains(name)).collect()
}

async fn keeps_running(location: &ProcessLocation, duration: Duration) -> bool {
    let end = Instant::now() + duration;
    while location.host.is_running(&location.process) {
        if Instant::now() >= end {
            return true;
        }
        sleep(UPTIME_POLL).await;
    }
    false
}

/// The objects that are intact in any copy on any disk.
pub(super) fn intact_objects(fleet: &Fleet) -> BTreeSet<ObjectName> {
    let disks = fleet.storage_servers.iter().flat_map(|server| server.disks.iter().map(move |disk| (server, disk)));
    disks.flat_map(|(server, disk)| intact_files(server.location.host.disks(), Path::new(disk))).map(|(_, name)| name).collect()
}

/// The files of intact objects in and below a directory.
fn intact_files(disks: &Disks, directory: &Path) -> BTreeSet<(PathBuf, ObjectName)> {
    let mut found = BTreeSet::new();
    for (entry, contents) in disks.durable_entries(directory).unwrap_or_default() {
        let path = directory.join(&entry);
        match (contents, Key::of_file(&entry)) {
            (None, _) => found.extend(intact_files(disks, &path)),
            (Some(file), Some(Key::Named(name))) if file.ends_with(&contents_of(&name)) => _ = found.insert((path, name)),
            _ => {}
        }
    }
    found
}
