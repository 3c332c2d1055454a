//! The conditions of the alerts about repositories.

use crate::{
    alert::{AlertStatus, Extent, Reason, Severity},
    archive::{self, Archive, Status},
    level::Level,
    nouns::ArchiveId,
    state::State,
    store_point::Quota,
};

use super::{LOCKS_MAX, OBJECTS_MAX, Repository, find};

/// The share of the quota, or of the limit of objects, from which the alert warns.
const WARNING_PERCENT: u128 = 80;

pub(crate) fn overdue_status(state: &State, id: ArchiveId) -> AlertStatus {
    status(state, id, |archive, repository| {
        let severity = repository.overdue.filter(|_| matches!(archive.status, Status::Creating | Status::Active))?;
        Some(if severity == Severity::Critical { Reason::BackupLongOverdue } else { Reason::BackupLate })
    })
}

/// It goes by the quota in the terms, which the home enforces.
pub(crate) fn quota_status(state: &State, id: ArchiveId) -> AlertStatus {
    let has_terms = find(state, id).is_none_or(|(archive, repository)| repository.terms.is_some() || !archive.status.is_stored());
    if !has_terms {
        return AlertStatus::Undetermined;
    }
    status(state, id, |archive, repository| shortage(state, archive, repository))
}

/// Whether the home refuses backups for the quota or for the limit of objects.
pub(crate) fn is_full(state: &State, archive: &Archive, repository: &Repository) -> bool {
    matches!(shortage(state, archive, repository), Some(Reason::ArchiveFull | Reason::ObjectLimit))
}

fn shortage(state: &State, archive: &Archive, repository: &Repository) -> Option<Reason> {
    let usage = &repository.usage;
    let terms = repository.terms.as_ref().filter(|_| archive.status == Status::Active && !archive.is_mirror())?;
    let objects_max = if state.level() >= Level::SEVENTH { OBJECTS_MAX } else { archive::OBJECTS_MAX };
    match terms.quota {
        Quota::Bytes(quota) if usage.bytes >= quota || usage.needed_quota > Some(quota) => Some(Reason::ArchiveFull),
        _ if archive.size.objects >= objects_max - LOCKS_MAX => Some(Reason::ObjectLimit),
        Quota::Bytes(quota) if is_near(usage.bytes, quota) => Some(Reason::QuotaNear),
        _ => is_near(archive.size.objects, objects_max).then_some(Reason::ObjectLimitNear),
    }
}

pub(super) fn is_near(used: u64, limit: u64) -> bool {
    u128::from(used) * 100 >= u128::from(limit) * WARNING_PERCENT
}

pub(crate) fn mass_deletion_status(state: &State, id: ArchiveId) -> AlertStatus {
    status(state, id, |archive, repository| (repository.trash.is_held && archive.status.is_stored()).then_some(Reason::TrashHeld))
}

fn status(state: &State, id: ArchiveId, reason: impl FnOnce(&Archive, &Repository) -> Option<Reason>) -> AlertStatus {
    match find(state, id).and_then(|(archive, repository)| reason(archive, repository)) {
        Some(reason) => AlertStatus::Fires { reason, extent: Extent::Whole, inhibited_by: None },
        None => AlertStatus::Inactive,
    }
}
