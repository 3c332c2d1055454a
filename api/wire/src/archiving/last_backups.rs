//! Whether the devices are backed up.

use std::{cmp::Reverse, collections::BTreeMap};

use bursar_domain::{
    LedgerTime, State, Timestamp,
    archive::{self, Archive, DAY_MS, Status},
    device::Device,
    repository::BackupPolicy,
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{objects::NamedObject, times::rfc3339};

const LISTED_MAX: usize = 10;

/// The active devices that the caller may see, by their last backup. A device with several archives counts with the best one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastBackups {
    /// The states that at least one device has, from the best to the worst.
    pub states: Vec<BackupStateCount>,
    /// The 10 devices in the worst states, with the oldest backup first.
    pub worst: Vec<LastBackup>,
}

/// The number of devices in a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupStateCount {
    /// The state.
    pub state: BackupState,
    /// Number of devices.
    pub devices: u64,
}

/// The last backup of a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastBackup {
    /// The device.
    pub device: NamedObject,
    /// ID of the archive that has the backup; null if the device has none.
    pub archive: Option<u64>,
    /// How well it is backed up.
    pub state: BackupState,
    /// When the backup arrived, RFC 3339 in UTC; null if there is none, or if that is unknown.
    pub at: Option<String>,
}

/// How well a device is backed up, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum BackupState {
    /// It has a backup from the last 24 hours.
    Recent,
    /// Its backup is older, but not older than its group allows.
    Older,
    /// Its archive has the format `objects`, whose backups have no time.
    Undated,
    /// Its backup is older than its group allows. Unlike the alert, this also counts while its server is offline.
    Overdue,
    /// Its archive is damaged or lost.
    Damaged,
    /// It has no backup yet.
    Missing,
}

impl LastBackups {
    /// Visits all devices. Those without any archive count only `with_unplaced`.
    pub fn of(state: &State, now: LedgerTime, with_unplaced: bool, is_visible: impl Fn(&Archive) -> bool) -> Self {
        // The index by device has no lost archives.
        let mut lost = BTreeMap::<_, Vec<&Archive>>::new();
        for row in state.archives().iter().filter(|row| matches!(row.status, Status::Lost { .. }) && !row.is_mirror()) {
            lost.entry(row.device).or_default().push(row);
        }
        let best = |device: &Device| {
            let in_use = |row: &&Archive| matches!(row.status, Status::Creating | Status::Active);
            let mut archives = archive::of_device(state, device.id)
                .filter(in_use)
                .chain(lost.get(&device.id).into_iter().flatten().copied())
                .peekable();
            if archives.peek().is_none() {
                return with_unplaced.then_some((BackupState::Missing, None, None, device.id));
            }
            let graded = archives.filter(|row| is_visible(row)).map(|row| (grade(state, row, now.ledger), row.id));
            let ((grade, at), archive) = graded.min_by_key(|((grade, at), _)| (*grade, Reverse(*at)))?;
            Some((grade, at, Some(archive.0), device.id))
        };
        let mut all: Vec<_> = state.devices().iter().filter(|row| !row.deactivated).filter_map(|row| best(row)).collect();
        all.sort_unstable_by_key(|&(grade, at, _, device)| (Reverse(grade), at, device));
        let groups = all.chunk_by(|one, other| one.0 == other.0).rev();
        let worst = all.iter().take(LISTED_MAX).map(|&(grade, at, archive, device)| LastBackup {
            device: NamedObject::of(state, device.into()),
            archive,
            state: grade,
            at: at.map(|at| rfc3339(now.to_clock_time(at))),
        });
        Self {
            states: groups.map(|group| BackupStateCount { state: group[0].0, devices: group.len() as u64 }).collect(),
            worst: worst.collect(),
        }
    }
}

fn grade(state: &State, archive: &Archive, now: Timestamp) -> (BackupState, Option<Timestamp>) {
    let at = archive.repository.as_ref().filter(|it| it.usage.snapshots > 0).and_then(|it| it.last_backup_at);
    let is_overdue = |age_ms| BackupPolicy::of(state, archive.device).severity(age_ms).is_some();
    let grade = match at.map(|at| now.since_ms(at)) {
        _ if archive.damage.is_some() || archive.is_unsound() || matches!(archive.status, Status::Lost { .. }) => {
            BackupState::Damaged
        }
        None if archive.repository.is_none() && archive.size.objects > 0 => BackupState::Undated,
        None => BackupState::Missing,
        Some(age_ms) if is_overdue(age_ms) => BackupState::Overdue,
        Some(age_ms) if age_ms < DAY_MS => BackupState::Recent,
        Some(_) => BackupState::Older,
    };
    (grade, at)
}
