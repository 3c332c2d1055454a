//! Schedules the rounds of the sources and mirrors on one store point, and reports how far each mirror is behind.
//!
//! The store says which copies have changed, so an idle copy costs nothing. That knowledge is not stored: each copy is compared with
//! its other one when the store point comes online, and when its link changes. None of this needs the authority.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bursar_domain::{
    StorePointId, Timestamp,
    archive::{CopyId, Location},
    mirror::{self, Progress, Role},
};
use bursar_macros::boxed;
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use tracing::{debug, warn};

use super::{
    Mirrors,
    round::{Needs, Outcome, Round, WINDOW_INTERVAL},
};
use crate::{ArchiveStore, ChangedCopies, ClientError};

/// Concurrent rounds on a store point. Passes and rebuilds can take days, so they leave room for repairs and checks.
const ROUNDS_MAX: usize = 16;
const TRANSFERS_MAX: usize = 8;
/// A pass lists the whole copy, so those of a copy that keeps changing get rarer. The delay between a change and its pass is this
/// fraction of the time for which the copy has been changing, without the rounds: a first copy can take days.
const DELAY_FRACTION: u32 = 10;
const DELAY_MIN: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(60);
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// For repairs and deferred deletions. Damage that both copies have can stay for months.
const REPAIR_BACKOFF_MAX: Duration = Duration::from_secs(10 * 60);
/// An error is reported after this many failed rounds in a row. The two servers get a new link at slightly different times.
const FAILURES_TO_REPORT: u32 = 5;

impl Mirrors {
    /// Keeps the sources and mirrors of one store point up to date. `damage_found` changes when the store has new damage.
    #[doc(hidden)]
    #[boxed]
    pub async fn run(&self, id: StorePointId, store: &ArchiveStore, mut damage_found: watch::Receiver<()>) -> ! {
        while let Err(error) = self.0.links.load().await {
            warn!(%error, "cannot read the links of mirrored archives, retrying");
            sleep(BACKOFF_MAX).await;
        }
        let mut scheduler = Scheduler {
            mirrors: self,
            store,
            active: BTreeMap::new(),
            queue: BTreeSet::new(),
            parked: BTreeSet::new(),
            transfers: 0,
        };
        let links = self.0.links.all().into_iter().filter(|link| link.own.store_point == id);
        scheduler.note(ChangedCopies { unchecked: links.map(|link| link.own.copy).collect(), written: BTreeSet::new() });
        let mut rounds = FuturesUnordered::new();
        loop {
            if scheduler.transfers < TRANSFERS_MAX {
                scheduler.queue.extend(scheduler.parked.pop_first());
            }
            let next = scheduler.queue.first().map(|(due, _)| *due).filter(|_| rounds.len() < ROUNDS_MAX);
            tokio::select! {
                biased;
                // First, so that the end of a round sees the changes during it.
                changed = store.changed_copies() => scheduler.note(changed),
                Some((started, outcome)) = rounds.next() => scheduler.finish(started, outcome),
                Ok(()) = damage_found.changed() => store.known_damage().into_keys().for_each(|copy| scheduler.note_damage(copy)),
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                    rounds.extend(scheduler.start().map(|started| async move {
                        (started, Round { mirrors: self, store, copy: started.copy }.run(started.role, started.needs).await)
                    }));
                }
            }
        }
    }
}

struct Scheduler<'s> {
    mirrors: &'s Mirrors,
    store: &'s ArchiveStore,
    active: BTreeMap<CopyId, Activity>,
    /// The active copies without a running round.
    queue: BTreeSet<(Instant, CopyId)>,
    /// Those that are due, and wait for the end of another transfer.
    parked: BTreeSet<(Instant, CopyId)>,
    transfers: usize,
}

/// A copy that needs work, or did a moment ago.
struct Activity {
    since: Instant,
    /// Its entry in the queue. `None` during a round.
    due: Option<Instant>,
    needs_check: bool,
    /// When damage is repaired next. `None` for damage that is new.
    repair_at: Option<Instant>,
    /// The number of passes in a row that have deferred deletions.
    deferrals: u32,
    /// The first change since the start of the last pass.
    changed_at: Option<Timestamp>,
    failures: u32,
    /// Since the copy was last intact.
    repairs: u32,
    progress: Progress,
}

#[derive(Clone, Copy)]
struct Started {
    copy: CopyId,
    role: Role,
    partner: Location,
    needs: Needs,
    at: Instant,
}

impl Started {
    fn is_transfer(self) -> bool {
        self.needs.pass && !self.needs.check
    }
}

impl Activity {
    fn delay(&self) -> Duration {
        (self.since.elapsed() / DELAY_FRACTION).clamp(DELAY_MIN, DELAY_MAX)
    }

    fn needs(&self, has_damage: bool) -> Needs {
        let repair = has_damage && self.repair_at.is_none_or(|at| at <= Instant::now());
        Needs { repair, check: self.needs_check, pass: self.progress.behind_since.is_some() || self.deferrals > 0 }
    }
}

fn backoff(failures: u32, max: Duration) -> Duration {
    BACKOFF_MIN.saturating_mul(2_u32.saturating_pow(failures)).min(max)
}

impl Scheduler<'_> {
    fn pairing(&self, copy: CopyId) -> Option<(Role, Location)> {
        self.mirrors.link(copy)?.pairing.as_ref().map(|pairing| (pairing.role, pairing.partner))
    }

    fn note(&mut self, ChangedCopies { written, unchecked }: ChangedCopies) {
        for copy in unchecked {
            if let Some(activity) = self.activate(copy, |_| Duration::ZERO) {
                (activity.needs_check, activity.failures, activity.repair_at) = (true, 0, None);
            }
        }
        let now = self.mirrors.now();
        for copy in written {
            if self.pairing(copy).is_none_or(|(role, _)| role != Role::Source) {
                continue;
            }
            // A failing mirror keeps its backoff.
            let delay = |activity: &Activity| if activity.failures > 0 { BACKOFF_MAX } else { activity.delay() };
            let Some(activity) = self.activate(copy, delay) else { continue };
            activity.changed_at.get_or_insert(now);
            if activity.progress.behind_since.is_none() {
                activity.progress.behind_since = Some(now);
                self.report(copy);
            }
        }
    }

    fn note_damage(&mut self, copy: CopyId) {
        if let Some(activity) = self.activate(copy, |_| Duration::ZERO) {
            activity.repair_at = None;
        }
    }

    /// Has a round start within the delay, unless one is running. `None` if the copy has no partner.
    fn activate(&mut self, copy: CopyId, delay: impl FnOnce(&Activity) -> Duration) -> Option<&mut Activity> {
        self.pairing(copy)?;
        let now = Instant::now();
        let activity = self.active.entry(copy).or_insert_with(|| Activity {
            since: now,
            due: Some(now + DELAY_MAX),
            needs_check: false,
            repair_at: None,
            deferrals: 0,
            changed_at: None,
            failures: 0,
            repairs: 0,
            progress: Progress { caught_up: None, behind_since: None, error: None, taken_back: None },
        });
        if let Some(former) = activity.due {
            let due = former.min(now + delay(activity));
            self.queue.remove(&(former, copy));
            self.parked.remove(&(former, copy));
            self.queue.insert((due, copy));
            activity.due = Some(due);
        }
        Some(activity)
    }

    /// Takes the first copy from the queue. One that needs nothing is forgotten.
    fn start(&mut self) -> Option<Started> {
        let (was_due, copy) = self.queue.pop_first()?;
        let (pairing, has_damage) = (self.pairing(copy), self.store.has_damage(copy));
        let activity = self.active.get_mut(&copy)?;
        let mut needs = activity.needs(has_damage);
        match pairing {
            Some((Role::Rebuilding | Role::TakingBack, _)) => (needs.check, needs.pass) = (false, true),
            Some((Role::Mirror | Role::HandingBack, _)) | None => needs.pass = false,
            Some((Role::Source, _)) => {}
        }
        if needs.pass && !needs.check && self.transfers >= TRANSFERS_MAX {
            if !needs.repair {
                self.parked.insert((was_due, copy));
                return None;
            }
            needs.pass = false;
        }
        let Some((role, partner)) = pairing.filter(|_| needs.repair || needs.check || needs.pass) else {
            activity.due = activity.repair_at.filter(|_| has_damage && pairing.is_some());
            match activity.due {
                Some(due) => _ = self.queue.insert((due, copy)),
                None => _ = self.active.remove(&copy),
            }
            return None;
        };
        (activity.due, activity.needs_check, activity.changed_at) = (None, false, None);
        if needs.repair {
            activity.repair_at = Some(Instant::now() + backoff(activity.repairs, REPAIR_BACKOFF_MAX));
            activity.repairs += 1;
        }
        let started = Started { copy, role, partner, needs, at: Instant::now() };
        self.transfers += usize::from(started.is_transfer());
        Some(started)
    }

    fn finish(&mut self, started: Started, outcome: Result<Outcome, ClientError>) {
        let Started { copy, role, partner, needs, at } = started;
        self.transfers -= usize::from(started.is_transfer());
        let (now, has_damage) = (self.mirrors.now(), self.store.has_damage(copy));
        let Some(activity) = self.active.get_mut(&copy) else { return };
        activity.since += at.elapsed();
        let before = activity.progress.clone();
        activity.failures = if outcome.is_ok() { 0 } else { activity.failures + 1 };
        if !has_damage {
            activity.repairs = 0;
        }
        let mut delay = match &outcome {
            Ok(outcome @ (Outcome::CaughtUp | Outcome::DeletionsDeferred)) => {
                activity.progress =
                    Progress { caught_up: Some(partner.copy), behind_since: activity.changed_at, error: None, taken_back: None };
                activity.deferrals = if *outcome == Outcome::DeletionsDeferred { activity.deferrals + 1 } else { 0 };
                if activity.deferrals > 0 && activity.changed_at.is_none() {
                    activity.delay().max(backoff(activity.deferrals, REPAIR_BACKOFF_MAX))
                } else {
                    activity.delay()
                }
            }
            Ok(Outcome::Behind) => {
                activity.progress.behind_since.get_or_insert(now);
                Duration::ZERO
            }
            Ok(Outcome::WindowClosed) => WINDOW_INTERVAL,
            Ok(Outcome::Rebuilt) => BACKOFF_MAX,
            Ok(Outcome::TakenBack(seal)) => {
                activity.progress = Progress { caught_up: None, behind_since: Some(now), error: None, taken_back: Some(*seal) };
                BACKOFF_MAX
            }
            Ok(Outcome::Done) => activity.delay(),
            Err(error) => {
                debug!(%copy, %error, "round of a mirrored archive failed, retrying");
                if activity.failures == FAILURES_TO_REPORT {
                    warn!(%copy, partner = %partner.store_point, %error, "round of a mirrored archive keeps failing, retrying");
                    activity.progress.error = Some(error.to_string());
                }
                // A mirror that cannot be checked may lack anything.
                if role == Role::Source {
                    activity.progress.behind_since.get_or_insert(now);
                }
                backoff(activity.failures, BACKOFF_MAX)
            }
        };
        if activity.needs_check || (has_damage && activity.repair_at.is_none()) {
            delay = Duration::ZERO;
        }
        activity.needs_check |= needs.check && outcome.is_err();
        let due = Instant::now() + delay;
        activity.due = Some(due);
        self.queue.insert((due, copy));
        // A restored ledger can lack the last report, and each epoch begins with a check.
        let must_repeat =
            (needs.check && outcome.is_ok() && role == Role::Source) || matches!(outcome, Ok(Outcome::TakenBack(_)));
        let is_mirror = matches!(role, Role::Mirror | Role::HandingBack);
        if !is_mirror && (activity.progress != before || must_repeat) {
            self.report(copy);
        }
    }

    fn report(&self, copy: CopyId) {
        if let Some(activity) = self.active.get(&copy) {
            self.mirrors.0.host.report_mirror(copy, mirror::Report::Progress(activity.progress.clone()));
        }
    }
}
