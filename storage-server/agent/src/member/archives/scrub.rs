//! Verifies all copies of one store point in rounds, in the order of their names. It needs no authority node.
//!
//! A round has a schedule that ends well within the interval. While it is ahead of that schedule, it pauses for clients.

use std::{convert::Infallible, time::Duration};

use bursar_archives::{ArchiveStore, Scrubber};
use bursar_domain::{
    Level, StorePointId, Timestamp,
    archive::{CopyId, Damage, Report},
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};
use tracing::{debug, warn};

use super::{
    Archives,
    scrub_positions::{Position, Progress},
};
use crate::settings::ScrubSettings;

/// The minimum time between two saves of the position within a round.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// If the whole disk has failed, its monitor stops the round before much is left out.
const RETRY_DELAY: Duration = Duration::from_secs(10);
const ATTEMPTS_MAX: u32 = 3;
const PAUSE_FOR_CLIENTS: Duration = Duration::from_secs(1);
/// The clock can jump, so long waits look at it this often.
const CLOCK_INTERVAL: Duration = Duration::from_secs(20);
/// The share of the interval that the schedule takes.
const SCHEDULE_PERCENT: u128 = 80;
/// Without pauses, a round with the default rate takes at most this fraction of the interval.
const INTERVAL_FRACTION: u64 = 3;
const OVERDUE_INTERVALS: u64 = 2;
/// After a long outage, a small store point gets this long to complete a round before it is reported.
const GRACE: Duration = Duration::from_secs(60);

/// The store passes the findings to the accounting.
pub(super) async fn run(archives: &Archives, id: StorePointId, store: &ArchiveStore, round_started: &Notify) -> Infallible {
    let saved = archives.scrub_positions.load(id).await;
    let now = Timestamp(archives.clock.now_unix_ms());
    let completed_at = saved.as_ref().map_or(now, |saved| saved.completed_at.unwrap_or(saved.started_at));
    let scrub = Scrub { archives, id, store, completed_at: watch::Sender::new(completed_at) };
    tokio::select! {
        biased;
        never = scrub.make_rounds(saved, round_started) => never,
        never = scrub.verify_reads() => never,
        never = scrub.report_overdue() => never,
    }
}

struct Scrub<'s> {
    archives: &'s Archives,
    id: StorePointId,
    store: &'s ArchiveStore,
    /// See [`Position::completed_at`].
    completed_at: watch::Sender<Timestamp>,
}

impl Scrub<'_> {
    fn now(&self) -> Timestamp {
        Timestamp(self.archives.clock.now_unix_ms())
    }

    fn interval_ms(&self) -> u64 {
        u64::from(self.archives.settings.scrub.interval_seconds.get()) * 1_000
    }

    async fn make_rounds(&self, mut last: Option<Position>, round_started: &Notify) -> Infallible {
        loop {
            let position = match last {
                Some(unfinished) if !unfinished.is_finished => unfinished,
                Some(finished) => {
                    self.wait_for_interval(finished.started_at).await;
                    round_started.notify_one();
                    self.new_position()
                }
                None => self.new_position(),
            };
            self.save(&position).await;
            let finished = Round::run(self, position).await;
            if !finished.has_gaps {
                self.completed_at.send_replace(self.now());
            }
            self.save(&finished).await;
            last = Some(finished);
        }
    }

    fn new_position(&self) -> Position {
        Position { started_at: self.now(), is_finished: false, last: None, current: None, has_gaps: false, completed_at: None }
    }

    async fn save(&self, position: &Position) {
        let completed_at = Some(*self.completed_at.borrow());
        self.archives.scrub_positions.save(self.id, Position { completed_at, ..position.clone() }).await;
    }

    /// At most one interval, even if the clock was set back.
    async fn wait_for_interval(&self, since: Timestamp) {
        let began = Instant::now();
        loop {
            let elapsed = Duration::from_millis(self.now().since_ms(since)).max(began.elapsed());
            let remaining = Duration::from_millis(self.interval_ms()).saturating_sub(elapsed);
            if remaining.is_zero() {
                return;
            }
            sleep(remaining.min(CLOCK_INTERVAL)).await;
        }
    }

    /// Only the default rate grows with the disk. Another one is the limit that an operator has chosen.
    fn rate_for(&self, weight: u64) -> u64 {
        let ScrubSettings { rate_bytes_per_second: rate, interval_seconds } = self.archives.settings.scrub;
        if rate != ScrubSettings::default().rate_bytes_per_second {
            return rate.get();
        }
        rate.get().max(weight.saturating_mul(INTERVAL_FRACTION) / u64::from(interval_seconds.get()))
    }

    async fn verify_reads(&self) -> Infallible {
        let mut scrubber = Scrubber::new(self.store, Some(self.archives.settings.scrub.rate_bytes_per_second.get()));
        loop {
            if let Err(error) = scrubber.verify_next_read().await {
                debug!(store_point = %self.id, %error, "cannot verify an object after a read, leaving it to the scrub");
            }
        }
    }

    /// The first report is always sent, because a restored ledger can lack an earlier one.
    async fn report_overdue(&self) -> Infallible {
        self.archives.level.wait_for(Level::SEVENTH).await;
        let mut completions = self.completed_at.subscribe();
        let mut reported = None;
        let mut overdue_since = None;
        loop {
            let is_overdue = self.now().since_ms(*completions.borrow_and_update()) > OVERDUE_INTERVALS * self.interval_ms();
            overdue_since = is_overdue.then(|| overdue_since.unwrap_or_else(Instant::now));
            if overdue_since.is_none_or(|since| since.elapsed() >= GRACE) && reported.replace(is_overdue) != Some(is_overdue) {
                self.archives.reports.queue(Report::ScrubOverdue { store_point: self.id, is_overdue });
            }
            let _elapsed = tokio::time::timeout(CLOCK_INTERVAL, completions.changed()).await;
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Checked {
    Completely,
    Partly,
    /// The copy was deleted, or its directory is missing.
    Gone,
}

struct Round<'r> {
    scrub: &'r Scrub<'r>,
    scrubber: Scrubber,
    position: Position,
    saved_at: Instant,
    /// The weight of all objects, and of those that are done.
    total: u64,
    done: u64,
}

impl<'r> Round<'r> {
    /// Returns the position at the end.
    async fn run(scrub: &'r Scrub<'r>, position: Position) -> Position {
        let copies = loop {
            match Scrubber::copies(scrub.store).await {
                Ok(copies) => break copies,
                Err(error) => {
                    warn!(store_point = %scrub.id, %error, "cannot scrub, because the archives cannot be listed; retrying")
                }
            }
            sleep(RETRY_DELAY).await;
        };
        let total = copies.values().fold(0, |sum: u64, weight| sum.saturating_add(*weight));
        let scrubber = Scrubber::new(scrub.store, Some(scrub.rate_for(total)));
        let mut round = Self { scrub, scrubber, position, saved_at: Instant::now(), total, done: 0 };
        for (copy, weight) in copies {
            let before = round.done;
            if Some(copy) > round.position.last {
                let checked = round.check_copy(copy).await;
                round.position.has_gaps |= checked == Checked::Partly;
                round.position.last = Some(copy);
                round.position.current = None;
                if checked == Checked::Completely && weight > 0 && scrub.archives.level.get() >= Level::SEVENTH {
                    scrub.archives.reports.queue(Report::Verified { copy });
                }
                round.save_if_due().await;
            }
            round.done = before.saturating_add(weight);
        }
        debug!(store_point = %scrub.id, "scrub round finished");
        Position { last: None, is_finished: true, ..round.position }
    }

    async fn check_copy(&mut self, copy: CopyId) -> Checked {
        let mut attempts = Attempts::at(copy);
        let objects = loop {
            match self.scrubber.objects(copy).await {
                Ok(objects) => break objects,
                Err(error) if error.code == ArchiveRefusalCode::ArchiveNotHere => return Checked::Gone,
                Err(error) if attempts.wait(&error, "its directory").await => {}
                Err(_) => return Checked::Partly,
            }
        };
        let resumed = self.position.current.clone().filter(|progress| progress.copy == copy);
        let mut has_gaps = resumed.as_ref().is_some_and(|progress| progress.has_gaps);
        for (name, weight) in objects {
            if resumed.as_ref().is_none_or(|progress| name > progress.last_object) {
                self.yield_to_clients().await;
                let mut attempts = Attempts::at(copy);
                while let Err(error) = self.scrubber.verify(copy, &name).await {
                    if error.code == ArchiveRefusalCode::ArchiveNotHere {
                        return Checked::Gone;
                    }
                    if !attempts.wait(&error, name.as_str()).await {
                        has_gaps = true;
                        break;
                    }
                }
                self.position.current = Some(Progress { copy, last_object: name, has_gaps });
                self.save_if_due().await;
            }
            self.done = self.done.saturating_add(weight);
        }
        // This finds the files that have vanished meanwhile.
        match self.scrub.store.damage(copy).await {
            Ok(Some(Damage::Missing)) => Checked::Gone,
            Ok(_) if !has_gaps => Checked::Completely,
            _ => Checked::Partly,
        }
    }

    async fn yield_to_clients(&self) {
        while self.scrubber.is_in_the_way() && self.is_ahead() {
            sleep(PAUSE_FOR_CLIENTS).await;
        }
    }

    fn is_ahead(&self) -> bool {
        let scheduled_ms = u128::from(self.scrub.interval_ms()) * SCHEDULE_PERCENT / 100;
        let elapsed_ms = u128::from(self.scrub.now().since_ms(self.position.started_at));
        u128::from(self.done.min(self.total)) * scheduled_ms > u128::from(self.total) * elapsed_ms
    }

    async fn save_if_due(&mut self) {
        if self.saved_at.elapsed() >= SAVE_INTERVAL {
            self.scrub.save(&self.position).await;
            self.saved_at = Instant::now();
        }
    }
}

/// The attempts to read one part of a copy.
struct Attempts {
    copy: CopyId,
    failures: u32,
}

impl Attempts {
    const fn at(copy: CopyId) -> Self {
        Self { copy, failures: 0 }
    }

    /// Pauses after a failure. Returns `false` if it was the last attempt.
    async fn wait(&mut self, error: &ArchiveRefusal, part: &str) -> bool {
        self.failures += 1;
        if self.failures == ATTEMPTS_MAX {
            warn!(copy = %self.copy, part, %error, "cannot scrub a part of an archive, leaving it out of this round");
            return false;
        }
        sleep(RETRY_DELAY).await;
        true
    }
}
