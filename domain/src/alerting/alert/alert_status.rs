//! The conditions under which alerts fire.

mod authority;

use crate::{
    archive::{self, Damage},
    authority_node,
    cluster::{
        backups::Overdue,
        certificates::{Expiring, Urgency},
    },
    destination, device_group, identity_provider, mirror,
    nouns::{ArchiveId, DestinationId, DeviceGroupId, ObjectRef, ServerId, StorePointId, UpgradeId},
    repository::{self, Healing},
    server::{self, ProjectionState, Server},
    state::State,
    store_point::{self, OfflineReason, Shortage},
    text::Name,
    upgrade::{self, Phase},
};

use super::{Extent, Kind, Reason};

/// Whether an alert should fire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertStatus {
    Inactive,
    Fires {
        reason: Reason,
        extent: Extent,
        /// The object that inhibits the alert.
        inhibited_by: Option<ObjectRef>,
    },
    /// Unknown at present: the alert keeps its condition.
    Undetermined,
}

/// Whether an alert should fire for a subject.
pub fn alert_status(state: &State, kind: Kind, subject: ObjectRef) -> AlertStatus {
    match (kind, subject) {
        (Kind::StorePointOffline, ObjectRef::StorePoint(id)) => store_point_offline(state, id),
        (Kind::FreeSpaceLow, ObjectRef::StorePoint(id)) => free_space_low(state, id),
        (Kind::DestinationOffline, ObjectRef::Destination(id)) => destination_offline(state, id),
        (Kind::UpgradeFailed, ObjectRef::Upgrade(id)) => upgrade_failed(state, id),
        (Kind::UpgradeInstalled, ObjectRef::Upgrade(id)) => upgrade_installed(state, id),
        (Kind::UpgradeStalled, ObjectRef::Upgrade(id)) => upgrade_stalled(state, id),
        (Kind::AuthorityNodeDown, ObjectRef::AuthorityNode(id)) => authority::node_down(state, id),
        (Kind::NoFailureTolerance, ObjectRef::Cluster) => authority::no_failure_tolerance(state),
        (Kind::MixedVersions, ObjectRef::Cluster) => authority::mixed_versions(state),
        (Kind::ClockSkew, ObjectRef::AuthorityNode(id)) => authority::clock_skew(state, id),
        (Kind::AuthorityDiskLow, ObjectRef::AuthorityNode(id)) => authority::disk_low(state, id),
        (Kind::AuthorityNodeStalled, ObjectRef::AuthorityNode(id)) => authority::stalled(state, id),
        (Kind::ClockSkew, ObjectRef::Server(id)) => of_server(state, id, clock_skew),
        (Kind::DeviceUpgradePaused, ObjectRef::DeviceGroup(id)) => device_upgrade_paused(state, id),
        (Kind::ServerOffline, ObjectRef::Server(id)) => of_server(state, id, server_offline),
        (Kind::VersionConflict, ObjectRef::Server(id)) => of_server(state, id, version_conflict),
        (Kind::ProjectionMismatch, ObjectRef::Server(id)) => of_server(state, id, projection_mismatch),
        (Kind::BackupOverdue, ObjectRef::Cluster) => backup_overdue(state, |overdue| overdue.backup),
        (Kind::BackupUnverified, ObjectRef::Cluster) => backup_overdue(state, |overdue| overdue.verification),
        (Kind::CertificateExpiring, ObjectRef::Cluster) => expiring(state, |expiring| expiring.machines),
        (Kind::CaExpiring, ObjectRef::Cluster) => expiring(state, |expiring| expiring.ca),
        (Kind::OwnCertificateExpiring, ObjectRef::Cluster) => expiring(state, |expiring| expiring.own),
        (Kind::DevicesLockedOut, ObjectRef::Cluster) => repository::lockout::alert_status(state),
        (Kind::ChannelFailing, ObjectRef::Channel(id)) => crate::channel::alert_status(state, id),
        (Kind::IdentityProviderFailing, ObjectRef::IdentityProvider(id)) => identity_provider::alert_status(state, id),
        (Kind::ArchiveDamaged, ObjectRef::Archive(id)) => archive_damaged(state, id),
        (Kind::DeviceBackupOverdue, ObjectRef::Archive(id)) => repository::overdue_status(state, id),
        (Kind::ArchiveQuota, ObjectRef::Archive(id)) => repository::quota_status(state, id),
        (Kind::MassDeletion, ObjectRef::Archive(id)) => repository::mass_deletion_status(state, id),
        (Kind::MirrorBehind | Kind::PromotionNeeded | Kind::FailbackNeeded, ObjectRef::Destination(id)) => {
            mirror::alert_status(state, kind, id)
        }
        (Kind::TrashUnlocking, ObjectRef::Destination(id)) => repository::lock_status(state, id),
        (Kind::UnknownCopies, ObjectRef::StorePoint(id)) => unknown_copies(state, id),
        (Kind::StorePointUnwritable, ObjectRef::StorePoint(id)) => store_point_unwritable(state, id),
        (Kind::ScrubOverdue, ObjectRef::StorePoint(id)) => scrub_overdue(state, id),
        _ if kind.is_incident() => AlertStatus::Undetermined,
        _ => AlertStatus::Inactive,
    }
}

/// Evaluates the alert of a server. A removed server has no alerts.
fn of_server(state: &State, server: ServerId, alert_status: fn(&State, &Server) -> AlertStatus) -> AlertStatus {
    match state.servers().get(server).filter(|server| server.is_present()) {
        Some(server) => alert_status(state, server),
        None => AlertStatus::Inactive,
    }
}

/// While a server is offline, the condition of its store points is unknown, and the server's alert inhibits theirs. The next
/// report of the server settles it.
fn store_point_offline(state: &State, store_point: StorePointId) -> AlertStatus {
    let Some(row) = state.store_points().get(store_point).filter(|row| row.is_present()) else { return AlertStatus::Inactive };
    let Some(server) = state.servers().get(row.server) else { return AlertStatus::Inactive };
    match row.condition {
        store_point::Condition::Creating | store_point::Condition::Failed(_) | store_point::Condition::Online => {
            AlertStatus::Inactive
        }
        store_point::Condition::Offline(reason) => {
            let extent = match reason {
                OfflineReason::ReadOnly => Extent::Partial,
                OfflineReason::Missing
                | OfflineReason::SymbolicLink
                | OfflineReason::NotADirectory
                | OfflineReason::ForeignIdentity
                | OfflineReason::IoFailing => Extent::Whole,
            };
            AlertStatus::Fires { reason: Reason::Unusable(reason), extent, inhibited_by: maintenance(server) }
        }
        store_point::Condition::Unknown if server.condition == server::Condition::Offline => {
            whole(Reason::ServerSilent, firing(state, Kind::ServerOffline, server.id.into()))
        }
        store_point::Condition::Unknown => AlertStatus::Undetermined,
    }
}

/// Of the store points on one file system, the alert of the first inhibits those of the others. The free space of a disk that
/// cannot be read, or whose server is offline, is unknown, and the alert for that problem inhibits this one.
fn free_space_low(state: &State, store_point: StorePointId) -> AlertStatus {
    let Some(row) = state.store_points().get(store_point).filter(|row| row.is_present()) else { return AlertStatus::Inactive };
    let Some(space) = row.low_space else { return AlertStatus::Inactive };
    let reason = match space.shortage {
        Shortage::Warning => Reason::SpaceLow,
        Shortage::Critical => Reason::SpaceCritical,
    };
    let offline = |id: StorePointId| firing(state, Kind::StorePointOffline, id.into());
    let by_first = || {
        let first = store_point::first_on_file_system(state, row, |other| offline(other.id).is_none())?;
        (first != store_point).then(|| firing(state, Kind::FreeSpaceLow, first.into())).flatten()
    };
    AlertStatus::Fires { reason, extent: Extent::Partial, inhibited_by: offline(store_point).or_else(by_first) }
}

fn server_offline(state: &State, server: &Server) -> AlertStatus {
    match server.condition {
        server::Condition::Online | server::Condition::Excluded => AlertStatus::Inactive,
        server::Condition::Joining { .. } => AlertStatus::Undetermined,
        server::Condition::Offline => {
            let destination = || firing(state, Kind::DestinationOffline, server.destination.into());
            whole(Reason::Silent, expected(state, server).or_else(destination))
        }
    }
}

/// A destination is offline when all its servers are. Servers that join for the first time do not count. A server that is being
/// replaced leaves the condition unknown. The alert is inhibited if all servers are expected to be offline.
fn destination_offline(state: &State, destination: DestinationId) -> AlertStatus {
    let present = || destination::servers(state, destination);
    let offline = || present().filter(|server| server.condition == server::Condition::Offline);
    if present().any(|server| server.condition == server::Condition::Online) {
        return AlertStatus::Inactive;
    }
    if present().any(|server| server.is_replacement()) {
        return AlertStatus::Undetermined;
    }
    let Some(first) = offline().next() else { return AlertStatus::Inactive };
    let is_expected = offline().all(|server| expected(state, server).is_some());
    whole(Reason::AllServersSilent, expected(state, first).filter(|_| is_expected))
}

/// Never fires while the authority nodes themselves run different versions.
fn version_conflict(state: &State, server: &Server) -> AlertStatus {
    match (server.condition, authority_version(state)) {
        (server::Condition::Joining { .. }, _) | (_, None) => AlertStatus::Undetermined,
        (_, Some(version)) if *version == server.facts.program.version => AlertStatus::Inactive,
        (_, Some(_)) => whole(Reason::VersionDiffers, upgrade::changing(state, server.id)),
    }
}

fn projection_mismatch(_: &State, server: &Server) -> AlertStatus {
    match server.projection {
        ProjectionState::Matching => AlertStatus::Inactive,
        ProjectionState::Mismatched => whole(Reason::DigestDiffers, None),
    }
}

fn clock_skew(_: &State, server: &Server) -> AlertStatus {
    if server.clock_skewed { whole(Reason::ClockDiffers, maintenance(server)) } else { AlertStatus::Inactive }
}

/// Fires, with the whole subject affected.
const fn whole(reason: Reason, inhibited_by: Option<ObjectRef>) -> AlertStatus {
    AlertStatus::Fires { reason, extent: Extent::Whole, inhibited_by }
}

/// The version that all voting nodes run, or `None` if they differ.
fn authority_version(state: &State) -> Option<&Name> {
    let mut versions =
        state.authority_nodes().iter().filter(|node| node.intent == authority_node::Intent::Voting).map(|node| &node.version);
    let first = versions.next()?;
    versions.all(|version| version == first).then_some(first)
}

/// The server itself if it is in maintenance, which inhibits its alerts.
fn maintenance(server: &Server) -> Option<ObjectRef> {
    matches!(server.intent, server::Intent::Maintenance { .. }).then(|| server.id.into())
}

/// What explains that a server is offline, and inhibits the alert: its maintenance, or an upgrade that restarts it.
fn expected(state: &State, server: &Server) -> Option<ObjectRef> {
    maintenance(server).or_else(|| upgrade::restarting(state, upgrade::Machine::Server(server.id)))
}

/// Fires also if the upgrade was paused before the machine failed.
fn upgrade_failed(state: &State, upgrade: UpgradeId) -> AlertStatus {
    match state.upgrades().get(upgrade) {
        Some(row) if row.phase.is_active() && row.has_failed_machine() => whole(Reason::MachineFailed, None),
        _ => AlertStatus::Inactive,
    }
}

/// An upgrade that finalizes itself needs no attention, unless it is paused or waits for a backup.
fn upgrade_installed(state: &State, upgrade: UpgradeId) -> AlertStatus {
    match state.upgrades().get(upgrade) {
        Some(row)
            if row.phase == Phase::Installed
                && (row.options.finalize_after_ms.is_none() || row.paused.is_some() || row.finalization_requested.is_some()) =>
        {
            whole(Reason::NotFinalized, None)
        }
        _ => AlertStatus::Inactive,
    }
}

fn upgrade_stalled(state: &State, upgrade: UpgradeId) -> AlertStatus {
    match state.upgrades().get(upgrade) {
        Some(row) if row.stalled => whole(Reason::NoProgress, None),
        _ => AlertStatus::Inactive,
    }
}

fn device_upgrade_paused(state: &State, group: DeviceGroupId) -> AlertStatus {
    let rollout = state.device_groups().get(group).and_then(|group| group.rollout.as_ref());
    match rollout.and_then(|rollout| rollout.paused) {
        Some(device_group::Pause::Failures) => whole(Reason::DevicesFailed, None),
        Some(device_group::Pause::Requested) | None => AlertStatus::Inactive,
    }
}

fn archive_damaged(state: &State, archive: ArchiveId) -> AlertStatus {
    let Some(row) = state.archives().get(archive).filter(|row| row.status.is_stored()) else { return AlertStatus::Inactive };
    let partial = |reason| AlertStatus::Fires { reason, extent: Extent::Partial, inhibited_by: None };
    match (row.damage.as_ref().filter(|_| row.repair_until.is_none()), row.healing()) {
        (Some(Damage::Missing), _) => whole(Reason::ArchiveMissing, None),
        (Some(Damage::Objects { .. }), _) => partial(Reason::HashMismatch),
        (None, Some(Healing::Removal)) => AlertStatus::Undetermined,
        (None, Some(Healing::IndexRepair | Healing::Backup)) => partial(Reason::NotHealed),
        (None, None) => AlertStatus::Inactive,
    }
}

fn scrub_overdue(state: &State, store_point: StorePointId) -> AlertStatus {
    match state.store_points().get(store_point) {
        Some(row) if row.is_present() && row.inventory.is_scrub_overdue => whole(Reason::NoCompleteRound, None),
        _ => AlertStatus::Inactive,
    }
}

fn unknown_copies(state: &State, store_point: StorePointId) -> AlertStatus {
    match archive::holdings(state, store_point).unknown.archives {
        0 => AlertStatus::Inactive,
        _ => AlertStatus::Fires { reason: Reason::NotInLedger, extent: Extent::Partial, inhibited_by: None },
    }
}

fn store_point_unwritable(state: &State, store_point: StorePointId) -> AlertStatus {
    let row = state.store_points().get(store_point).filter(|row| row.is_present());
    row.and_then(|row| row.inventory.write_obstacle).map_or(AlertStatus::Inactive, |obstacle| AlertStatus::Fires {
        reason: Reason::of_write_obstacle(obstacle),
        extent: Extent::Partial,
        inhibited_by: None,
    })
}

fn backup_overdue(state: &State, is_overdue: fn(Overdue) -> bool) -> AlertStatus {
    match state.cluster() {
        Some(cluster) if is_overdue(cluster.backups.overdue) => whole(Reason::Overdue, None),
        _ => AlertStatus::Inactive,
    }
}

fn expiring(state: &State, urgency: fn(Expiring) -> Option<Urgency>) -> AlertStatus {
    match state.cluster().and_then(|cluster| urgency(cluster.certificates.expiring)) {
        Some(Urgency::Soon) => whole(Reason::ExpiresSoon, None),
        Some(Urgency::Imminent) => whole(Reason::ExpiryImminent, None),
        None => AlertStatus::Inactive,
    }
}

fn firing(state: &State, kind: Kind, subject: ObjectRef) -> Option<ObjectRef> {
    let alert = state.alerts().find(&(kind, subject)).filter(|alert| alert.is_firing());
    alert.map(|alert| alert.id.into())
}
