//! Restore points: the states of a repository that outlast its trash. From feature level 7 on.
//!
//! The home marks the first snapshot of each week and month in its journal, and the mark reaches each copy with the objects. A copy
//! keeps what was visible at a mark for as long as its own destination says. So a point ends only by age, and no request of a device affects it.
//!
//! ```text
//! policy ──> terms ──> home keeps its points ──> report ──> a period ends ──> terms ──> home checks its clock, and ends it
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive, DAY_MS},
    cursor::Cursor,
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    mirror,
    nouns::{ArchiveId, DestinationId},
    rejection::{Rejection, check_count, check_range},
    state::State,
    time::Timestamp,
};

use super::{Event, ExpiryRules, OBJECTS_MAX, Repository, Safeguards, alerts, correction, deletion, emit, find, lock, terms};

const WEEK_MS: u64 = 7 * DAY_MS;
/// The longest month, so that no point ends before its calendar date.
const MONTH_MS: u64 = 31 * DAY_MS;
const WEEKS_MAX: u16 = 104;
const MONTHS_MAX: u16 = 120;
/// The most points that a server reports. Only a held trash can keep more than the longest policy.
pub const RESTORE_POINTS_MAX: usize = 500;
/// After this time, a home that has kept a point by its own clock is asked again.
const RETRY_MS: u64 = DAY_MS;
/// See [`KeptPoint::reported_late`].
const LATE_MS: u64 = DAY_MS;

/// How long a destination keeps the restore points of each kind. 0 keeps none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestorePolicy {
    pub weeks: u16,
    pub months: u16,
}

/// The state of a repository after the first snapshot of a week, of a month, or of both. Weeks begin on Monday, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestorePoint {
    /// The arrival of that snapshot, by the clock of the home.
    pub at: Timestamp,
    pub is_weekly: bool,
    pub is_monthly: bool,
    /// What the clock of the home showed, if that was earlier than `at`. The times of a repository's changes never fall, so they
    /// stand still after a clock was ahead, or while it is behind. Weeks must pass all the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeptPoint {
    pub point: RestorePoint,
    pub snapshots: u64,
    /// Only the ledger sets it: the time of the first report, if that came long after the time of the point. The clock of the home can
    /// have been behind, so the period counts from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_late: Option<Timestamp>,
}

/// A point that was [reported late](KeptPoint::reported_late), as the terms name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LatePoint {
    /// See [`RestorePoint::at`].
    pub at: Timestamp,
    pub reported: Timestamp,
}

/// The restore points of one copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeptPoints {
    /// The oldest first.
    pub points: Vec<KeptPoint>,
    /// Of the objects that have left the trash, and stay for these points.
    pub bytes: u64,
}

/// What the ledger knows of the restore points of a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestorePoints {
    /// As the home has last reported them.
    pub kept: KeptPoints,
    /// The last time at which the leader has found points whose period was over.
    pub due_at: Timestamp,
    /// The newest point that the ledger had at `due_at`.
    #[serde(default)]
    pub last_known_point: Timestamp,
    /// Whether the home has yet to report which of those it has ended.
    pub are_ending: bool,
}

impl RestorePolicy {
    pub const NONE: Self = Self { weeks: 0, months: 0 };
    /// That of a new destination.
    pub const INITIAL: Self = Self { weeks: 8, months: 6 };

    pub fn of(state: &State, destination: DestinationId) -> Self {
        Safeguards::of(state, destination).restore_policy
    }

    /// `None` if the policy keeps no point of that kind.
    pub fn end_of(self, point: RestorePoint) -> Option<Timestamp> {
        let weekly_ms = if point.is_weekly { u64::from(self.weeks) * WEEK_MS } else { 0 };
        let monthly_ms = if point.is_monthly { u64::from(self.months) * MONTH_MS } else { 0 };
        let period_ms = weekly_ms.max(monthly_ms);
        (period_ms > 0).then(|| point.at.plus_ms(period_ms))
    }

    /// Whether the period of a point lasts beyond a time.
    pub fn keeps(self, point: RestorePoint, time: Timestamp) -> bool {
        self.end_of(point) > Some(time)
    }

    #[doc(hidden)]
    pub fn check(self) -> Result<(), Rejection> {
        check_range("weeks", self.weeks.into(), 0, WEEKS_MAX.into())?;
        check_range("months", self.months.into(), 0, MONTHS_MAX.into())
    }
}

/// For instance `8w,6m`.
impl fmt::Display for RestorePolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NONE => f.write_str("none"),
            Self { weeks, months: 0 } => write!(f, "{weeks}w"),
            Self { weeks: 0, months } => write!(f, "{months}m"),
            Self { weeks, months } => write!(f, "{weeks}w,{months}m"),
        }
    }
}

impl RestorePoint {
    /// The point for a snapshot that arrives `at` a time, while the clock of the home shows `now`. `None` if its week and its month
    /// have one. Only the newest of the `existing` points count, which are the last: a clock that was ahead has marked weeks to come.
    pub fn of_snapshot(at: Timestamp, now: Timestamp, existing: &[Self]) -> Option<Self> {
        let clock = correction::is_ahead(at, now).then_some(now);
        let made = clock.unwrap_or(at);
        let is_weekly = existing.iter().rfind(|other| other.is_weekly).is_none_or(|last| last.made().week() != made.week());
        let is_monthly = existing.iter().rfind(|other| other.is_monthly).is_none_or(|last| last.made().month() != made.month());
        (is_weekly || is_monthly).then_some(Self { at, is_weekly, is_monthly, clock })
    }

    /// Whether a repository with so many objects gets new points. Nothing ends a point early, so one that kept the whole limit
    /// would stop the backups for months. The alert about the limit fires from the same number on.
    pub fn has_room(objects: u64) -> bool {
        !alerts::is_near(objects, OBJECTS_MAX)
    }

    fn made(self) -> Timestamp {
        self.clock.unwrap_or(self.at)
    }
}

impl KeptPoint {
    /// `None` if the policy keeps no point of its kind.
    pub fn end(self, policy: RestorePolicy) -> Option<Timestamp> {
        let start = self.point.at.max(self.reported_late.unwrap_or_default());
        policy.end_of(RestorePoint { at: start, ..self.point })
    }
}

impl KeptPoints {
    fn find(&self, point: RestorePoint) -> Option<&KeptPoint> {
        self.points.iter().find(|kept| kept.point == point)
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl RestorePoints {
    pub(super) const NONE: Self = Self {
        kept: KeptPoints { points: Vec::new(), bytes: 0 },
        due_at: Timestamp(0),
        last_known_point: Timestamp(0),
        are_ending: false,
    };

    pub(super) fn is_default(&self) -> bool {
        *self == Self::NONE
    }

    /// Also moves back the times of reports, for the case that the ledger time is ahead of the leader's clock.
    pub(super) fn order_end(&mut self, at: Timestamp) {
        self.due_at = at;
        self.are_ending = true;
        for kept in &mut self.kept.points {
            kept.reported_late = kept.reported_late.min(Some(at));
            self.last_known_point = self.last_known_point.max(kept.point.at).min(at);
        }
    }

    pub(super) fn late_points(&self) -> Vec<LatePoint> {
        self.kept.points.iter().filter_map(|kept| Some(LatePoint { at: kept.point.at, reported: kept.reported_late? })).collect()
    }

    /// What a home keeps that has taken all orders so far.
    pub(super) const fn rules(&self, restore_policy: RestorePolicy) -> ExpiryRules {
        ExpiryRules { restore_policy, points_due_at: self.due_at, last_known_point: self.last_known_point, new_expiry: None }
    }

    /// The time in the terms. See [`ExpiryRules::points_due_at`].
    pub(super) const fn ordered_end(&self) -> Timestamp {
        if self.are_ending { self.due_at } else { Timestamp(0) }
    }
}

/// The points of an archive that can be restored, the oldest first.
pub fn restorable_points(state: &State, archive: &Archive) -> Vec<KeptPoint> {
    let Some(repository) = &archive.repository else { return Vec::new() };
    let policy = RestorePolicy::of(state, archive.destination);
    let known = &repository.restore_points;
    known.kept.points.iter().filter(|kept| kept.end(policy) > Some(known.ordered_end())).copied().collect()
}

/// The points that an archive may still have on its disk, with those that its home has been told to end.
pub(crate) fn remaining_points(state: &State, archive: &Archive) -> Vec<KeptPoint> {
    let policy = RestorePolicy::of(state, archive.destination);
    let kept = archive.repository.iter().flat_map(|repository| &repository.restore_points.kept.points);
    kept.filter(|kept| kept.end(policy).is_some()).copied().collect()
}

/// The points in a destination that another policy would end earlier, with their archives. That includes those whose period is
/// over by the ledger time: that time can be ahead, and a held trash keeps them.
pub fn points_shortened_by(
    state: &State,
    destination: DestinationId,
    policy: RestorePolicy,
) -> impl Iterator<Item = (ArchiveId, KeptPoint)> {
    let present = RestorePolicy::of(state, destination);
    let archives = archive::repositories(state).filter(move |archive| archive.destination == destination);
    let points = archives.flat_map(move |archive| remaining_points(state, archive).into_iter().map(|kept| (archive.id, kept)));
    points.filter(move |(_, kept)| kept.end(policy) < kept.end(present))
}

/// Whether the leader must tell the home to end points.
pub(super) fn are_due(state: &State, archive: &Archive, repository: &Repository, now: Timestamp) -> bool {
    let policy = RestorePolicy::of(state, archive.destination);
    let known = &repository.restore_points;
    // The clocks of the authority can have been ahead.
    let may_repeat = now.0.abs_diff(known.due_at.0) >= RETRY_MS;
    let is_due = |kept: &KeptPoint| {
        let is_over = kept.end(policy).is_some_and(|end| end <= now && (end > known.due_at || may_repeat));
        is_over || kept.reported_late.is_some_and(|reported| correction::is_ahead(reported, now))
    };
    known.kept.points.iter().any(is_due) && terms::can_order(state, archive, repository)
}

/// Ignores a report that the home has made under other terms than the latest. Their receipt has the points, too.
pub(crate) fn record_restore_points(draft: &mut Draft<'_>, id: ArchiveId, terms: Cursor, reported: &KeptPoints) {
    let now = draft.now();
    let state = draft.state();
    let Some((archive, repository)) = find(state, id) else { return };
    let is_current = repository.terms.as_ref().is_some_and(|latest| latest.issued == terms);
    if !is_current || check_count("points", reported.points.len(), RESTORE_POINTS_MAX as u32).is_err() {
        return;
    }
    let own = &repository.restore_points.kept;
    let partner = mirror::partner(state, archive).and_then(|partner| partner.repository.as_deref());
    let rules = repository.restore_points.rules(RestorePolicy::of(state, archive.destination));
    let mut kept = reported.clone();
    for KeptPoint { point, reported_late, .. } in &mut kept.points {
        *reported_late = match own.find(*point).or_else(|| partner?.restore_points.kept.find(*point)) {
            Some(known) => known.reported_late,
            // After a move, the home also reports the marks of points that have ended.
            None => (now > point.at.plus_ms(LATE_MS) && rules.keeps(*point)).then_some(now),
        };
    }
    if kept != *own {
        emit(draft, id, Event::RestorePointsReported { kept });
    }
}

/// The new policy also applies to the points that exist. The leader's review issues the terms.
pub(crate) fn set_restore_policy(draft: &mut Draft<'_>, id: DestinationId, policy: RestorePolicy) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let former = destination::existing(state, id)?.safeguards.restore_policy;
    policy.check()?;
    if policy == former {
        return Ok(Reply::unchanged(id));
    }
    let is_shorter = policy.weeks < former.weeks || policy.months < former.months;
    if is_shorter {
        lock::check_unlocked(state, id, now)?;
    }
    let is_early = is_shorter && points_shortened_by(state, id, policy).next().is_some();
    draft.emit(destination::Event::RestorePolicySet { destination: id, policy }.into());
    if is_early {
        deletion::raise_alert(draft, id, &format!("its restore points were shortened from {former} to {policy}"));
    }
    Ok(Reply::changed(id))
}
