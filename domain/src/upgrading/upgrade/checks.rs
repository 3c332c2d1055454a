//! Checks before an upgrade starts, and gates while it runs.

use serde::{Deserialize, Serialize};

use crate::{
    alert::{self, Alert},
    cluster::existing_cluster,
    device::App,
    level::Level,
    migration,
    nouns::ObjectRef,
    release::{File, RESERVED_BYTES, Release},
    server::{Condition, Redundancy},
    state::State,
    text::{Name, Text},
    time::Timestamp,
    version::Version,
};

use super::{Machine, Observed, Phase, announced_version, backup::lacks_recent_backup, machines, members, runs, version_of};

/// Disk space that an installation needs beside the reserve, as a multiple of the file: the file, the unpacked program, and a copy
/// of the running one. A program is up to 4 times as large as its archive.
const SPACE_FACTOR: u64 = 1 + 2 * 4;

/// A condition that an upgrade depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// The release is neither withdrawn nor expired.
    ReleaseValid,
    /// A machine that takes part runs another version than the release, or the release was not finalized.
    UpgradeNeeded,
    /// The release supports the cluster's feature level.
    LevelSupported,
    /// All authority nodes run the same version.
    SameVersion,
    /// The release is not older than a machine's version, which is at least the release's minimum.
    VersionPath,
    /// There is a file for a machine's platform.
    Platform,
    /// The node has the files of the release.
    FilesPresent,
    /// A machine can install releases by itself.
    SelfUpgrade,
    /// All authority nodes respond.
    NodesRespond,
    /// The authority has at least three voting nodes, so it stays available while one restarts.
    FaultTolerance,
    /// The waiting periods after all earlier upgrades have passed.
    WaitingPeriod,
    /// No critical alert is firing.
    NoCriticalAlert,
    /// The disk of an authority node has enough space.
    DiskSpace,
    /// A storage server is online.
    ServerOnline,
    /// No provider manages the environment.
    SelfManaged,
    /// The destination of a storage server continues to work while the server restarts, if it has other servers.
    OkToStop,
    /// The apps of a device work with the release.
    DeviceCompatible,
    /// The authority has a recent backup at the start, and a verified one at the finalization.
    Backup,
}

impl Check {
    pub const ALL: &[Self] = &[
        Self::ReleaseValid,
        Self::UpgradeNeeded,
        Self::LevelSupported,
        Self::SameVersion,
        Self::VersionPath,
        Self::Platform,
        Self::FilesPresent,
        Self::SelfUpgrade,
        Self::NodesRespond,
        Self::FaultTolerance,
        Self::WaitingPeriod,
        Self::NoCriticalAlert,
        Self::DiskSpace,
        Self::ServerOnline,
        Self::SelfManaged,
        Self::OkToStop,
        Self::DeviceCompatible,
        Self::Backup,
    ];

    /// The name by which administrators accept it.
    pub const fn code(self) -> &'static str {
        match self {
            Self::ReleaseValid => "release_valid",
            Self::UpgradeNeeded => "upgrade_needed",
            Self::LevelSupported => "level_supported",
            Self::SameVersion => "same_version",
            Self::VersionPath => "version_path",
            Self::Platform => "platform",
            Self::FilesPresent => "files_present",
            Self::SelfUpgrade => "self_upgrade",
            Self::NodesRespond => "nodes_respond",
            Self::FaultTolerance => "fault_tolerance",
            Self::WaitingPeriod => "waiting_period",
            Self::NoCriticalAlert => "no_critical_alert",
            Self::DiskSpace => "disk_space",
            Self::ServerOnline => "server_online",
            Self::SelfManaged => "self_managed",
            Self::OkToStop => "ok_to_stop",
            Self::DeviceCompatible => "device_compatible",
            Self::Backup => "backup",
        }
    }

    /// The feature level from which on it can be accepted.
    pub const fn level(self) -> Level {
        if matches!(self, Self::Backup) { Level::FIFTH } else { Level::THIRD }
    }

    /// Whether an administrator can accept that it fails. An upgrade cannot succeed without the others.
    pub const fn is_acceptable(self) -> bool {
        match self {
            Self::ReleaseValid
            | Self::UpgradeNeeded
            | Self::LevelSupported
            | Self::SameVersion
            | Self::VersionPath
            | Self::Platform
            | Self::FilesPresent
            | Self::SelfUpgrade => false,
            Self::NodesRespond
            | Self::FaultTolerance
            | Self::WaitingPeriod
            | Self::NoCriticalAlert
            | Self::DiskSpace
            | Self::ServerOnline
            | Self::SelfManaged
            | Self::OkToStop
            | Self::DeviceCompatible
            | Self::Backup => true,
        }
    }

    /// What an administrator can do about it.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::ReleaseValid => "Get a newer release from the publisher.",
            Self::UpgradeNeeded => "There is nothing to upgrade. Choose a newer release.",
            Self::LevelSupported => "Choose a newer release.",
            Self::SameVersion => "Give all authority nodes the same version first, with `bursar select-version`.",
            Self::VersionPath => {
                "Upgrade to a release between the two versions first, or choose one that is newer than the machine."
            }
            Self::Platform => "Get a release with a file for this platform, or exclude the storage server.",
            Self::FilesPresent => "Upload the files with `bursar release add MANIFEST --files DIRECTORY`.",
            Self::SelfUpgrade => "Select the authority's version there first, with `bursar select-version`.",
            Self::NodesRespond => "Start the node, and check that the others can reach it.",
            Self::FaultTolerance => "Add authority nodes, or accept that writes wait while a node restarts.",
            Self::WaitingPeriod => "Wait, so that the work after the last upgrade can finish.",
            Self::NoCriticalAlert => "Resolve the alert first.",
            Self::DiskSpace => "Free disk space on the node.",
            Self::ServerOnline => "Bring the storage server online, or exclude it.",
            Self::SelfManaged => "Ask the provider to upgrade the environment.",
            Self::OkToStop => "Follow the remedy of `bursar server ok-to-stop SERVER`, or accept the interruption.",
            Self::DeviceCompatible => {
                "Upgrade the device first, or remove it. `bursar release show VERSION` lists the compatible versions."
            }
            Self::Backup => {
                "Take a backup with `bursar cluster backup --out FILE`, and verify it with `bursar cluster backup verify FILE \
                 --key-file FILE`. If you back up the authority in another way, accept the check `backup`."
            }
        }
    }
}

/// A check that fails, for one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    pub check: Check,
    /// The machine, device, alert, release or upgrade that is the cause.
    pub object: Option<ObjectRef>,
    pub limit: Option<Limit>,
}

/// What would make a check succeed, or why nothing would.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// The machine's version is lower than the minimum version of the release.
    TooOld { running: Name, minimum: Version },
    /// The machine's version is higher than that of the release.
    TooNew { running: Name, release: Version },
    /// The release was withdrawn for this reason.
    Withdrawn(Text),
    /// The release must not be installed from this time on.
    Expired(Timestamp),
    /// From this time on.
    Time(Timestamp),
    /// At least this free space.
    Bytes(u64),
    /// The platform or file that is missing.
    Name(Name),
    /// The provider to ask.
    Provider(Text),
    /// The app that does not work with the release.
    App(App),
}

impl Finding {
    fn new(check: Check) -> Self {
        Self { check, object: None, limit: None }
    }

    fn about(self, object: impl Into<ObjectRef>) -> Self {
        Self { object: Some(object.into()), ..self }
    }

    fn limit(self, limit: Limit) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// What an administrator can do about it.
    pub fn remedy(&self) -> &'static str {
        match self.limit {
            Some(Limit::TooOld { .. }) => "Upgrade to a release between the two versions first.",
            Some(Limit::TooNew { .. }) => "Choose a release that is at least as new as the machine's version.",
            _ => self.check.remedy(),
        }
    }
}

/// All checks that fail for an upgrade to a release. `is_excluded` says which storage servers are left out.
pub fn findings(
    state: &State,
    release: &Release,
    observed: &Observed,
    is_excluded: impl Fn(Machine) -> bool,
    now: Timestamp,
) -> Vec<Finding> {
    let mut found = Vec::new();
    check_release(state, release, observed, now, &mut found);
    let is_installed = members(state).all(|machine| is_excluded(machine) || runs(state, machine, &release.version));
    // Machines on which it was installed by hand do not raise the level or run the migrations.
    if is_installed && release.terms.level <= state.level() && !migration::is_needed(state, &release.terms.migrations) {
        found.push(Finding::new(Check::UpgradeNeeded).about(release.id));
    }
    for machine in machines(state).filter(|machine| !is_excluded(*machine)) {
        check_machine(state, release, observed, machine, &mut found);
    }
    check_destinations(state, release, &is_excluded, &mut found);
    for (device, app) in &observed.incompatible_apps {
        found.push(Finding::new(Check::DeviceCompatible).about(*device).limit(Limit::App(app.clone())));
    }
    check_cluster(state, is_excluded, now, &mut found);
    if lacks_recent_backup(state, now) {
        found.push(Finding::new(Check::Backup));
    }
    found
}

fn check_release(state: &State, release: &Release, observed: &Observed, now: Timestamp, found: &mut Vec<Finding>) {
    let expired_at = release.terms.expires_at.filter(|_| release.has_expired(now));
    let invalid = release.withdrawn.clone().map(Limit::Withdrawn).or(expired_at.map(Limit::Expired));
    let needs_files = invalid.is_none();
    found.extend(invalid.map(|limit| Finding::new(Check::ReleaseValid).about(release.id).limit(limit)));
    if release.terms.level < state.level() {
        found.push(Finding::new(Check::LevelSupported).about(release.id));
    }
    if !needs_files {
        return;
    }
    // An excluded server needs its file later.
    let missing = release.terms.files.iter().filter(|file| observed.missing_files.contains(&file.sha256));
    let is_needed = |file: &&File| machines(state).any(|machine| file_for(state, release, machine) == Some(*file));
    found.extend(
        missing
            .filter(is_needed)
            .map(|file| Finding::new(Check::FilesPresent).about(release.id).limit(Limit::Name(file.name.clone()))),
    );
}

/// The file that installs the release on a machine.
fn file_for<'r>(state: &State, release: &'r Release, machine: Machine) -> Option<&'r File> {
    release.terms.server_file(platform_of(state, machine)?.as_str())
}

fn platform_of(state: &State, machine: Machine) -> Option<&Name> {
    match machine {
        Machine::AuthorityNode(node) => state.authority_nodes().get(node)?.platform.as_ref(),
        Machine::Server(server) => Some(&state.servers().get(server)?.facts.program.platform),
    }
}

fn check_machine(state: &State, release: &Release, observed: &Observed, machine: Machine, found: &mut Vec<Finding>) {
    let supported = match machine {
        Machine::AuthorityNode(node) => state.authority_nodes().get(node).map(|row| row.supported),
        Machine::Server(server) => state.servers().get(server).map(|row| row.facts.program.supported),
    };
    let finding = |check| Finding::new(check).about(machine);
    if supported.is_none_or(|supported| supported < Level::THIRD) {
        found.push(finding(Check::SelfUpgrade));
        return;
    }
    let version = version_of(state, machine);
    // Nothing is installed on a machine that was upgraded by hand.
    let file = if version.as_ref() == Some(&release.version) {
        None
    } else {
        let (minimum, running) = (&release.terms.minimum_version, announced_version(state, machine).cloned());
        let limit = if version.as_ref().is_none_or(|version| version < minimum) {
            running.map(|running| Limit::TooOld { running, minimum: minimum.clone() })
        } else if version.is_some_and(|version| version > release.version) {
            running.map(|running| Limit::TooNew { running, release: release.version.clone() })
        } else {
            None
        };
        found.extend(limit.map(|limit| finding(Check::VersionPath).limit(limit)));
        let file = file_for(state, release, machine);
        if file.is_none() {
            let platform = platform_of(state, machine).cloned().map(Limit::Name);
            found.push(Finding { limit: platform, ..finding(Check::Platform) });
        }
        file
    };
    match machine {
        Machine::AuthorityNode(node) => {
            if !observed.responding.contains(&node) {
                found.push(finding(Check::NodesRespond));
            }
            let needed = file.map_or(0, |file| file.bytes.saturating_mul(SPACE_FACTOR).saturating_add(RESERVED_BYTES));
            let free = observed.free_bytes.iter().find(|(known, _)| *known == node).map(|(_, free)| *free);
            if free.is_some_and(|free| free < needed) {
                found.push(finding(Check::DiskSpace).limit(Limit::Bytes(needed)));
            }
        }
        Machine::Server(server) => {
            if state.servers().get(server).is_some_and(|row| row.condition != Condition::Online) {
                found.push(finding(Check::ServerOnline));
            }
        }
    }
}

fn check_destinations(state: &State, release: &Release, is_excluded: impl Fn(Machine) -> bool, found: &mut Vec<Finding>) {
    let redundancy = Redundancy::of(state);
    let restarts = |machine| !is_excluded(machine) && !runs(state, machine, &release.version);
    let restarting = state.servers().iter().filter(|row| restarts(Machine::Server(row.id)));
    let needed = restarting.filter(|row| redundancy.stop_effect(row).is_avoidable_outage());
    found.extend(needed.map(|row| Finding::new(Check::OkToStop).about(row.id)));
}

fn check_cluster(state: &State, is_excluded: impl Fn(Machine) -> bool, now: Timestamp, found: &mut Vec<Finding>) {
    let nodes = || machines(state).filter(|machine| matches!(machine, Machine::AuthorityNode(_)));
    let mut versions: Vec<_> = nodes().map(|node| version_of(state, node)).collect();
    versions.dedup();
    if versions.len() > 1 {
        found.push(Finding::new(Check::SameVersion));
    }
    if state.authority_nodes().iter().filter(|node| node.is_voter()).count() < 3 {
        found.push(Finding::new(Check::FaultTolerance));
    }
    if let Some(end) = waiting_period_end(state).filter(|end| *end > now) {
        found.push(Finding::new(Check::WaitingPeriod).limit(Limit::Time(end)));
    }
    let critical = state.alerts().iter().filter(|alert| is_obstacle(state, alert, &is_excluded));
    found.extend(critical.map(|alert| Finding::new(Check::NoCriticalAlert).about(alert.id)));
    if let Some(provider) = existing_cluster(state).ok().and_then(|cluster| cluster.provider.clone()) {
        found.push(Finding::new(Check::SelfManaged).limit(Limit::Provider(provider)));
    }
}

/// Whether an alert is critical, and concerns neither an excluded server nor machines that are offline, which have their own check.
fn is_obstacle(state: &State, alert: &Alert, is_excluded: impl Fn(Machine) -> bool) -> bool {
    let server = match alert.subject {
        ObjectRef::Server(server) => Some(server),
        ObjectRef::StorePoint(store_point) => state.store_points().get(store_point).map(|row| row.server),
        _ => None,
    };
    let is_about_offline = matches!(
        alert.kind,
        alert::Kind::ServerOffline
            | alert::Kind::DestinationOffline
            | alert::Kind::AuthorityNodeDown
            | alert::Kind::NoFailureTolerance
    );
    let is_critical = alert.is_firing() && alert.severity == alert::Severity::Critical && alert.inhibited_by.is_none();
    is_critical && !is_about_offline && !server.is_some_and(|server| is_excluded(Machine::Server(server)))
}

/// The latest end of the waiting periods after upgrades. A period begins with the finalization, because the migrations run then.
pub(super) fn waiting_period_end(state: &State) -> Option<Timestamp> {
    let finalized = state.upgrades().iter().filter(|upgrade| upgrade.phase == Phase::Finalized);
    // A finalized upgrade never changes again.
    let ends = finalized.filter_map(|upgrade| {
        let waiting_ms = state.releases().get(upgrade.release)?.terms.waiting_ms;
        Some(upgrade.changed.at.plus_ms(waiting_ms))
    });
    ends.max()
}
