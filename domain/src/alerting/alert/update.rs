//! Updates alerts after a decision has changed the state.
//!
//! Causes are updated before the alerts that they inhibit: a destination before its servers, a server before its store points,
//! the failure tolerance before the authority nodes.

use std::collections::BTreeSet;

use crate::{
    alert_settings,
    draft::Draft,
    nouns::{
        AlertId, ArchiveId, ChannelId, DestinationId, DeviceGroupId, IdentityProviderId, ObjectRef, ServerId, StorePointId,
        UpgradeId,
    },
    repository::lockout,
    server::ServerKey,
    state::State,
    store_point,
    text::Text,
    upgrade,
};

use super::{AlertStatus, Covered, Event, Explained, Extent, Kind, Raised, Reason, alert_status, catalogue::text};

/// Updates alerts after a server was added, removed or changed its status.
pub(crate) fn server_changed(draft: &mut Draft<'_>, server: ServerId) {
    if let Some(destination) = draft.state().servers().get(server).map(|row| row.destination) {
        server_changed_in(draft, destination, server);
    }
}

/// Like [`server_changed`], for a server that may have been deleted.
pub(crate) fn server_changed_in(draft: &mut Draft<'_>, destination: DestinationId, server: ServerId) {
    update(draft, &[(Kind::DestinationOffline, destination.into())]);
    let all = draft.state().tables.server_index.ids(ServerKey::Destination(destination));
    let mut alerts: Vec<_> = all.map(|id| (Kind::ServerOffline, ObjectRef::from(id))).collect();
    alerts.extend([Kind::VersionConflict, Kind::ProjectionMismatch, Kind::ClockSkew].map(|kind| (kind, server.into())));
    update(draft, &alerts);
    let alerts: Vec<_> =
        store_point::of_server(draft.state(), server).map(|row| (Kind::StorePointOffline, ObjectRef::from(row.id))).collect();
    update(draft, &alerts);
    space_changed(draft, server);
    current_upgrade_changed(draft);
}

/// Updates alerts after a store point was added, removed or changed its status.
pub(crate) fn store_point_changed(draft: &mut Draft<'_>, store_point: StorePointId) {
    update(draft, &[(Kind::StorePointOffline, store_point.into()), (Kind::FreeSpaceLow, store_point.into())]);
    update(draft, &[(Kind::StorePointUnwritable, store_point.into()), (Kind::UnknownCopies, store_point.into())]);
    update(draft, &[(Kind::ScrubOverdue, store_point.into())]);
    if let Some(server) = draft.state().store_points().get(store_point).map(|row| row.server) {
        space_changed(draft, server);
    }
}

/// Updates the alert of a store point after an unknown copy was found or resolved.
pub(crate) fn unknown_copies_changed(draft: &mut Draft<'_>, store_point: StorePointId) {
    update(draft, &[(Kind::UnknownCopies, store_point.into())]);
}

/// Updates alerts after free space crossed a threshold, or another store point became the first on its file system.
pub(crate) fn space_changed(draft: &mut Draft<'_>, server: ServerId) {
    let all = store_point::of_server(draft.state(), server).map(|row| (row.id, row.low_space.map(|space| space.file_system)));
    let mut all: Vec<_> = all.collect();
    all.sort_unstable();
    // Alerts of one file system are updated in order, because the first one inhibits the others.
    let (mut firsts, mut others, mut file_systems) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (store_point, file_system) in all {
        let is_first = file_system.is_none_or(|file_system| {
            let is_offline = is_firing(draft.state(), Kind::StorePointOffline, store_point.into());
            !is_offline && file_systems.insert(file_system)
        });
        let alerts = if is_first { &mut firsts } else { &mut others };
        alerts.push((Kind::FreeSpaceLow, ObjectRef::from(store_point)));
    }
    update(draft, &firsts);
    update(draft, &others);
}

pub(crate) fn is_firing(state: &State, kind: Kind, subject: ObjectRef) -> bool {
    state.alerts().find(&(kind, subject)).is_some_and(|alert| alert.is_firing())
}

/// Updates alerts after the authority nodes, their versions or their health changed.
pub(crate) fn authority_changed(draft: &mut Draft<'_>) {
    let alerts: Vec<_> =
        draft.state().servers().iter().map(|server| (Kind::VersionConflict, ObjectRef::from(server.id))).collect();
    update(draft, &alerts);
    nodes_changed(draft);
    current_upgrade_changed(draft);
}

/// Updates the alerts about the health of the authority nodes.
pub(crate) fn nodes_changed(draft: &mut Draft<'_>) {
    update(draft, &[(Kind::NoFailureTolerance, ObjectRef::Cluster), (Kind::MixedVersions, ObjectRef::Cluster)]);
    let nodes = draft.state().authority_nodes().iter().map(|node| ObjectRef::from(node.id));
    let alerts: Vec<_> = nodes
        .flat_map(|node| {
            [Kind::AuthorityNodeDown, Kind::ClockSkew, Kind::AuthorityDiskLow, Kind::AuthorityNodeStalled]
                .map(|kind| (kind, node))
        })
        .collect();
    update(draft, &alerts);
}

/// Updates alerts after a backup or a verification became overdue, or was carried out.
pub(crate) fn backups_changed(draft: &mut Draft<'_>) {
    update(draft, &[(Kind::BackupOverdue, ObjectRef::Cluster), (Kind::BackupUnverified, ObjectRef::Cluster)]);
}

/// Updates alerts after a certificate came close to its expiry, or was renewed.
pub(crate) fn certificates_changed(draft: &mut Draft<'_>) {
    let kinds = [Kind::CertificateExpiring, Kind::CaExpiring, Kind::OwnCertificateExpiring];
    update(draft, &kinds.map(|kind| (kind, ObjectRef::Cluster)));
}

/// Updates the alert after a device was locked out, or is back. An acknowledgement does not cover further devices.
pub(crate) fn lockouts_changed(draft: &mut Draft<'_>, has_new_devices: bool) {
    let now = draft.now();
    let alert = lockout::firing_alert(draft.state());
    let silenced = alert.filter(|alert| alert.acknowledgement.is_some() || alert.is_muted(now)).map(|alert| alert.id);
    update(draft, &[(Kind::DevicesLockedOut, ObjectRef::Cluster)]);
    reword(draft, Kind::DevicesLockedOut, ObjectRef::Cluster);
    if has_new_devices && let Some(alert) = silenced {
        draft.emit(Event::Worsened { alerts: vec![alert] }.into());
    }
}

/// Updates the texts of the alerts about the space of a store point, after a repository on it was measured.
pub(crate) fn growth_changed(draft: &mut Draft<'_>, store_point: StorePointId) {
    for kind in [Kind::FreeSpaceLow, Kind::StorePointUnwritable] {
        reword(draft, kind, store_point.into());
    }
}

fn reword(draft: &mut Draft<'_>, kind: Kind, subject: ObjectRef) {
    let state = draft.state();
    let Some(alert) = state.alerts().find(&(kind, subject)).filter(|alert| alert.is_firing()) else { return };
    let text = text(state, kind, subject);
    if text != alert.text {
        let event = Event::Reworded { alert: alert.id, text };
        draft.emit(event.into());
    }
}

/// Raises the alert for an [incident](Kind::is_incident).
pub(crate) fn raise_incident(draft: &mut Draft<'_>, kind: Kind, subject: ObjectRef, reason: Reason, detail: &str) {
    let state = draft.state();
    let raised = Raised {
        alert: state.alerts().find(&(kind, subject)).map_or(AlertId(state.next().alert), |open| open.id),
        kind,
        severity: alert_settings::severity(state, kind, reason),
        subject,
        text: format!("{}: {detail}", text(state, kind, subject)),
        reason,
        extent: Extent::Partial,
        inhibited_by: None,
    };
    draft.emit(Event::Raised { alerts: vec![raised] }.into());
}

/// Like [`raise_incident`], but a firing alert keeps its earlier details, so that a small occurrence does not hide a serious one.
pub(crate) fn add_to_incident(draft: &mut Draft<'_>, kind: Kind, subject: ObjectRef, reason: Reason, detail: &str) {
    const BYTES_MAX: usize = 500;
    const MORE: &str = "; and more";
    let state = draft.state();
    let firing = state.alerts().find(&(kind, subject)).filter(|alert| alert.is_firing());
    let earlier = firing.and_then(|alert| alert.text.strip_prefix(&format!("{}: ", text(state, kind, subject))));
    let details = match earlier {
        None => detail.to_owned(),
        Some(earlier) if earlier.len() < BYTES_MAX => format!("{earlier}; {detail}"),
        Some(earlier) => format!("{}{MORE}", earlier.trim_end_matches(MORE)),
    };
    raise_incident(draft, kind, subject, reason, &details);
}

/// A machine that was removed or replaced no longer counts as failed.
fn current_upgrade_changed(draft: &mut Draft<'_>) {
    if let Some(upgrade) = upgrade::current(draft.state()).map(|upgrade| upgrade.id) {
        upgrade_changed(draft, upgrade);
    }
}

/// Updates the alerts of an upgrade after it or one of its machines changed.
pub(crate) fn upgrade_changed(draft: &mut Draft<'_>, upgrade: UpgradeId) {
    let kinds = [Kind::UpgradeFailed, Kind::UpgradeInstalled, Kind::UpgradeStalled];
    update(draft, &kinds.map(|kind| (kind, ObjectRef::from(upgrade))));
    // The upgrade inhibits the alerts about a node that it restarts.
    nodes_changed(draft);
}

/// Updates the alert of a device group after its upgrade was started, paused or resumed, or after the group was removed.
pub(crate) fn device_group_changed(draft: &mut Draft<'_>, group: DeviceGroupId) {
    update(draft, &[(Kind::DeviceUpgradePaused, group.into())]);
}

/// Updates the alert of a channel after an attempt, an edit or its removal.
pub(crate) fn channel_changed(draft: &mut Draft<'_>, channel: ChannelId) {
    update(draft, &[(Kind::ChannelFailing, channel.into())]);
}

/// Updates the alert of an identity provider after a report, an edit or its removal.
pub(crate) fn identity_provider_changed(draft: &mut Draft<'_>, provider: IdentityProviderId) {
    update(draft, &[(Kind::IdentityProviderFailing, provider.into())]);
}

/// Updates the alerts about the mirrors of a destination's archives.
pub(crate) fn mirrors_changed(draft: &mut Draft<'_>, destination: DestinationId) {
    update(draft, &[Kind::MirrorBehind, Kind::PromotionNeeded, Kind::FailbackNeeded].map(|kind| (kind, destination.into())));
}

pub(crate) fn trash_lock_changed(draft: &mut Draft<'_>, destination: DestinationId) {
    update(draft, &[(Kind::TrashUnlocking, destination.into())]);
}

/// The kinds of alerts that follow from the state of an archive.
pub(crate) const ARCHIVE_KINDS: [Kind; 4] =
    [Kind::ArchiveDamaged, Kind::DeviceBackupOverdue, Kind::ArchiveQuota, Kind::MassDeletion];

/// Updates the alerts of an archive after it was checked, moved, lost or deleted.
pub(crate) fn archive_changed(draft: &mut Draft<'_>, archive: ArchiveId) {
    archives_changed(draft, [archive]);
}

/// Like [`archive_changed`], for changes that affect only the alerts of repositories.
pub(crate) fn repository_changed(draft: &mut Draft<'_>, archive: ArchiveId) {
    if crate::repository::find(draft.state(), archive).is_some() {
        archive_changed(draft, archive);
    }
}

/// Resolves the alerts of the repositories that were near the former limit of objects.
pub(crate) fn object_limit_changed(draft: &mut Draft<'_>) {
    let of_quotas = draft.state().alerts().iter().filter(|alert| alert.kind == Kind::ArchiveQuota);
    let alerts: Vec<_> = of_quotas.map(|alert| (alert.kind, alert.subject)).collect();
    update(draft, &alerts);
}

pub(crate) fn archives_changed(draft: &mut Draft<'_>, archives: impl IntoIterator<Item = ArchiveId>) {
    let archives = BTreeSet::from_iter(archives);
    if !archives.is_empty() {
        let alerts: Vec<_> = archives.into_iter().flat_map(|archive| ARCHIVE_KINDS.map(|kind| (kind, archive.into()))).collect();
        update(draft, &alerts);
    }
}

/// Changes to several alerts.
#[derive(Default)]
struct Changes {
    raised: Vec<Raised>,
    resolved: Vec<AlertId>,
    /// The alerts that operators need not acknowledge: raised ones that an upgrade causes, unless they are uncovered later, and
    /// resolved reminders.
    acknowledged: Vec<AlertId>,
    covered: Vec<Covered>,
    worsened: Vec<AlertId>,
    explained: Vec<Explained>,
}

/// Updates the alerts of these kinds and subjects.
fn update(draft: &mut Draft<'_>, alerts: &[(Kind, ObjectRef)]) {
    let state = draft.state();
    let mut changes = Changes::default();
    let mut next = state.next().alert;
    for (kind, subject) in alerts {
        changes.add(state, *kind, *subject, &mut next);
    }
    let Changes { raised, resolved, acknowledged, covered, worsened, explained } = changes;
    let events = [
        (!raised.is_empty()).then_some(Event::Raised { alerts: raised }),
        (!resolved.is_empty()).then_some(Event::Resolved { alerts: resolved }),
        (!acknowledged.is_empty()).then(|| Event::Acknowledged { alerts: acknowledged, note: Text::default() }),
        (!covered.is_empty()).then_some(Event::Covered { alerts: covered }),
        (!worsened.is_empty()).then_some(Event::Worsened { alerts: worsened }),
        (!explained.is_empty()).then_some(Event::Explained { alerts: explained }),
    ];
    for event in events.into_iter().flatten() {
        draft.emit(event.into());
    }
}

impl Changes {
    /// Adds the change to one alert, if any. `next` is the id of the next new alert.
    fn add(&mut self, state: &State, kind: Kind, subject: ObjectRef, next: &mut u64) {
        let open = state.alerts().find(&(kind, subject));
        let firing = open.filter(|alert| alert.is_firing());
        match (alert_status(state, kind, subject), firing) {
            (AlertStatus::Inactive, None) | (AlertStatus::Undetermined, _) => {}
            (AlertStatus::Inactive, Some(alert)) => {
                self.resolved.push(alert.id);
                if kind == Kind::UpgradeInstalled && alert.acknowledgement.is_none() {
                    self.acknowledged.push(alert.id);
                }
            }
            (AlertStatus::Fires { reason, extent, inhibited_by }, Some(alert)) => {
                if alert.inhibited_by != inhibited_by {
                    self.covered.push(Covered { alert: alert.id, by: inhibited_by });
                }
                // The extent of an inhibited alert does not grow: its cause only hides the details.
                if inhibited_by.is_none() && alert.extent < extent {
                    self.worsened.push(alert.id);
                }
                if alert.reason != reason {
                    self.explained.push(Explained { alert: alert.id, reason });
                }
            }
            (AlertStatus::Fires { reason, extent, inhibited_by }, None) => {
                let alert = open.map_or_else(
                    || {
                        let alert = AlertId(*next);
                        *next += 1;
                        alert
                    },
                    |open| open.id,
                );
                // Low space is never a consequence, and an earlier occurrence that was not acknowledged still needs attention.
                if kind != Kind::FreeSpaceLow && open.is_none() && is_caused_by_upgrade(state, inhibited_by) {
                    self.acknowledged.push(alert);
                }
                let (severity, text) = (alert_settings::severity(state, kind, reason), text(state, kind, subject));
                self.raised.push(Raised { alert, kind, severity, subject, text, reason, extent, inhibited_by });
            }
        }
    }
}

/// Whether an upgrade inhibits an alert, directly or through another alert.
fn is_caused_by_upgrade(state: &State, inhibited_by: Option<ObjectRef>) -> bool {
    match inhibited_by {
        Some(ObjectRef::Upgrade(_)) => true,
        Some(ObjectRef::Alert(cause)) => {
            state.alerts().get(cause).is_some_and(|cause| is_caused_by_upgrade(state, cause.inhibited_by))
        }
        _ => false,
    }
}
