//! Backups of the ledger: their settings, and what is known about the last ones. The files themselves are outside of the cluster.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{Command, Event, existing_cluster};
use crate::{
    actor::{Actor, Duty},
    alert,
    cursor::Cursor,
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::ObjectRef,
    path::AbsolutePath,
    rejection::{FieldFault, Rejection},
    state::{Stamp, State},
    text::{Name, Text, escape_control},
    time::Timestamp,
    wording,
};

/// The maximum number of keys that a backup is encrypted to.
pub const RECIPIENTS_MAX: u32 = 10;
/// The maximum number of scheduled backups in a directory.
pub const KEEP_MAX: u64 = 10_000;
/// The longest interval, in seconds.
pub const INTERVAL_SECONDS_MAX: u64 = 366 * DAY_SECONDS;

/// The number of intervals for which a backup is recent.
const RECENT_INTERVALS: u64 = 2;
const DAY_SECONDS: u64 = 24 * 3_600;
const DETAIL_CHARACTERS_MAX: usize = 1_000;

/// The settings and the status of backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backups {
    pub settings: Settings,
    /// Since when there are recipients. Backups are expected only while there are.
    pub expected_since: Option<Timestamp>,
    pub last: Option<Backup>,
    pub last_verified: Option<Backup>,
    /// The time of the last scheduled backup. `None` if there is none with the current recipients, directory and epoch.
    pub scheduled_at: Option<Timestamp>,
    /// Why the last scheduled backup failed.
    pub failure: Option<Text>,
    /// The result of the last check.
    pub overdue: Overdue,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The public keys that backups are encrypted to. The node that receives the request checks their format.
    pub recipients: Vec<Name>,
    /// The directory on the leader for scheduled backups. `None` if there are none.
    pub directory: Option<AbsolutePath>,
    /// The time between two backups. A backup is overdue after twice this time.
    pub interval_seconds: u64,
    /// The number of scheduled backups that stay in the directory.
    pub keep: u64,
    /// A verification is overdue after this time. 0 means never.
    pub verify_interval_seconds: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            recipients: Vec::new(),
            directory: None,
            interval_seconds: DAY_SECONDS,
            keep: 14,
            verify_interval_seconds: 30 * DAY_SECONDS,
        }
    }
}

/// A change of the [`Settings`], not validated yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub recipients: Option<Vec<String>>,
    /// An empty text removes the directory.
    pub directory: Option<String>,
    pub interval_seconds: Option<u64>,
    pub keep: Option<u64>,
    pub verify_interval_seconds: Option<u64>,
}

/// A backup that was stored or verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// Its last record.
    pub cursor: Cursor,
    /// Where the file is, for people.
    pub location: Text,
    pub recorded: Stamp,
}

/// What has not happened in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Overdue {
    pub backup: bool,
    pub verification: bool,
}

impl Backups {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// What is overdue at a ledger time.
    pub fn overdue_at(&self, now: Timestamp) -> Overdue {
        let Some(since) = self.expected_since else { return Overdue::default() };
        let is_older = |backup: &Option<Backup>, seconds: u64| {
            now >= backup.as_ref().map_or(since, |backup| backup.recorded.at.max(since)).plus_ms(seconds * 1_000)
        };
        let Settings { interval_seconds, verify_interval_seconds, .. } = self.settings;
        Overdue {
            backup: is_older(&self.last, RECENT_INTERVALS * interval_seconds),
            verification: verify_interval_seconds > 0 && is_older(&self.last_verified, verify_interval_seconds),
        }
    }

    /// Whether the last backup is recent at a ledger time, whether backups are expected or not.
    pub fn has_recent(&self, now: Timestamp) -> bool {
        let recent_ms = RECENT_INTERVALS * self.settings.interval_seconds * 1_000;
        self.last.as_ref().is_some_and(|backup| now < backup.recorded.at.plus_ms(recent_ms))
    }

    /// The directory for the next scheduled backup, if that is due at a ledger time.
    pub fn due_directory(&self, now: Timestamp) -> Option<&AbsolutePath> {
        let is_due = self.scheduled_at.is_none_or(|at| now >= at.plus_ms(self.settings.interval_seconds * 1_000));
        self.settings.directory.as_ref().filter(|_| is_due)
    }
}

impl Settings {
    fn changed(&self, change: &Change) -> Result<Self, Rejection> {
        let invalid = |field: &str, fault| Rejection::InvalidField { field: field.into(), fault };
        let within = |field, given: Option<u64>, current, min, max| match given {
            Some(value) if !(min..=max).contains(&value) => Err(invalid(field, FieldFault::OutOfRange { min, max })),
            given => Ok(given.unwrap_or(current)),
        };
        let recipients = match &change.recipients {
            Some(given) if given.len() > RECIPIENTS_MAX as usize => {
                return Err(invalid("recipients", FieldFault::TooMany { entries_max: RECIPIENTS_MAX }));
            }
            Some(given) => given.iter().map(|key| Name::parse("recipients", key)).collect::<Result<_, _>>()?,
            None => self.recipients.clone(),
        };
        let directory = match change.directory.as_deref() {
            Some("") => None,
            Some(given) => Some(AbsolutePath::parse("directory", given)?),
            None => self.directory.clone(),
        };
        if directory.is_some() && recipients.is_empty() {
            return Err(invalid("recipients", FieldFault::Empty));
        }
        let (verify_interval, max) = (change.verify_interval_seconds, INTERVAL_SECONDS_MAX);
        Ok(Self {
            recipients,
            directory,
            interval_seconds: within("interval_seconds", change.interval_seconds, self.interval_seconds, 1, max)?,
            keep: within("keep", change.keep, self.keep, 1, KEEP_MAX)?,
            verify_interval_seconds: within("verify_interval_seconds", verify_interval, self.verify_interval_seconds, 0, max)?,
        })
    }
}

pub(super) fn configure(draft: &mut Draft<'_>, change: &Change) -> Outcome {
    let current = &existing_cluster(draft.state())?.backups.settings;
    let settings = current.changed(change)?;
    if settings != *current {
        draft.emit(Event::BackupsConfigured { settings }.into());
    }
    check(draft)
}

pub(super) fn record(draft: &mut Draft<'_>, cursor: Cursor, location: &str, verified: bool) -> Outcome {
    let state = draft.state();
    let last = state.revision().0;
    if !(1..=last).contains(&cursor.revision.0) {
        return Err(Rejection::InvalidField { field: "revision".into(), fault: FieldFault::OutOfRange { min: 1, max: last } });
    }
    let location = Text::of_output(location, DETAIL_CHARACTERS_MAX);
    // The leader verifies only a backup that it has just stored.
    if !verified || draft.actor() == Actor::Duty(Duty::Backup) {
        draft.emit(Event::BackupStored { cursor, location: location.clone() }.into());
    }
    if verified {
        draft.emit(Event::BackupVerified { cursor, location }.into());
    }
    check(draft)
}

/// The same failure is recorded once, however often the backup is retried.
pub(super) fn report_failure(draft: &mut Draft<'_>, detail: &str) -> Outcome {
    let detail = Text::of_output(detail, DETAIL_CHARACTERS_MAX);
    if existing_cluster(draft.state())?.backups.failure.as_ref() != Some(&detail) {
        draft.emit(Event::BackupFailed { detail }.into());
    }
    check(draft)
}

/// Records what is overdue now, and updates the alerts. Every command on backups ends with this.
pub(super) fn check(draft: &mut Draft<'_>) -> Outcome {
    let now = draft.now();
    let backups = &existing_cluster(draft.state())?.backups;
    let overdue = backups.overdue_at(now);
    if overdue != backups.overdue {
        draft.emit(Event::BackupsChecked { overdue }.into());
        alert::backups_changed(draft);
    }
    Ok(if draft.is_empty() { Reply::unchanged(ObjectRef::Cluster) } else { Reply::changed(ObjectRef::Cluster) })
}

pub(super) fn configured(state: &mut State, settings: &Settings, stamp: Stamp) {
    super::change(state, stamp, |cluster| {
        let backups = &mut cluster.backups;
        if (&settings.recipients, &settings.directory) != (&backups.settings.recipients, &backups.settings.directory) {
            (backups.scheduled_at, backups.failure) = (None, None);
        }
        backups.expected_since = backups.expected_since.or(Some(stamp.at)).filter(|_| !settings.recipients.is_empty());
        backups.settings = settings.clone();
    });
}

pub(super) fn stored(state: &mut State, cursor: Cursor, location: &Text, recorded: Stamp) {
    note(state, |backups| {
        if recorded.by == Actor::Duty(Duty::Backup) {
            (backups.scheduled_at, backups.failure) = (Some(recorded.at), None);
        }
        backups.last = Some(Backup { cursor, location: location.clone(), recorded });
    });
}

pub(super) fn verified(state: &mut State, cursor: Cursor, location: &Text, recorded: Stamp) {
    note(state, |backups| backups.last_verified = Some(Backup { cursor, location: location.clone(), recorded }));
}

pub(super) fn failed(state: &mut State, detail: &Text) {
    note(state, |backups| backups.failure = Some(detail.clone()));
}

pub(super) fn checked(state: &mut State, overdue: Overdue) {
    note(state, |backups| backups.overdue = overdue);
}

/// Changes the status of backups. That is no change of the settings, so it does not affect `If-Match`.
fn note(state: &mut State, change: impl FnOnce(&mut Backups)) {
    if let Some(cluster) = state.cluster.as_mut().map(Arc::make_mut) {
        change(&mut cluster.backups);
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { recipients, directory, interval_seconds, keep, .. } = self;
        let interval = wording::seconds(*interval_seconds);
        match (recipients.len(), directory) {
            (0, _) => f.write_str("no recipients"),
            (count, None) => write!(f, "recipients: {count}, expected every {interval}"),
            (count, Some(directory)) => {
                write!(f, "recipients: {count}, every {interval} into {directory}, keep {keep}")
            }
        }
    }
}

impl fmt::Display for Overdue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match (self.backup, self.verification) {
            (true, true) => "a backup and its verification are overdue",
            (true, false) => "a backup is overdue",
            (false, true) => "the verification of a backup is overdue",
            (false, false) => "backups are up to date",
        })
    }
}

pub(super) fn describe_command(command: &Command, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match command {
        Command::ConfigureBackups { .. } => f.write_str("configure backups"),
        Command::RecordBackup { cursor, verified: false, .. } => write!(f, "record the backup at {cursor}"),
        Command::RecordBackup { cursor, verified: true, .. } => write!(f, "record the verification of the backup at {cursor}"),
        Command::ReportBackupFailure { .. } => f.write_str("report a failed backup"),
        Command::CheckBackups => f.write_str("check the age of backups"),
        _ => unreachable!("only commands about backups are dispatched here"),
    }
}

pub(super) fn describe_event(event: &Event, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match event {
        Event::BackupsConfigured { settings } => write!(f, "backups configured: {settings}"),
        Event::BackupStored { cursor, location } => {
            write!(f, "backup at {cursor} stored: {}", escape_control(location.as_str()))
        }
        Event::BackupVerified { cursor, location } => {
            write!(f, "backup at {cursor} verified: {}", escape_control(location.as_str()))
        }
        Event::BackupFailed { detail } => write!(f, "scheduled backup failed: {}", escape_control(detail.as_str())),
        Event::BackupsChecked { overdue } => write!(f, "{overdue}"),
        _ => unreachable!("only events about backups are dispatched here"),
    }
}
