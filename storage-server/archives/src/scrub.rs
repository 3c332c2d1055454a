//! Verifies all copies of one store point in rounds, in the order of their names. It needs no authority node.
//!
//! A round has a schedule that ends well within the interval. While it is ahead of that schedule, it pauses for clients.

use std::time::Duration;

use async_trait::async_trait;
use bursar_domain::{StorePointId, Timestamp, archive::CopyId};
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode, ObjectName};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use crate::{
    ArchiveStore,
    store::{Scrubber, weight_of},
};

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
/// How often it looks for large copies whose files are to be compared.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

/// What the scrub of a store point needs from its server. The store itself reports the damage.
#[doc(hidden)]
#[async_trait]
pub trait ScrubHost: Sync {
    fn now(&self) -> Timestamp;

    /// Keeps the position for the next start.
    async fn save(&self, position: ScrubPosition);

    /// Not for the first round.
    fn round_started(&self);

    /// All objects of the copy were read.
    fn copy_verified(&self, copy: CopyId);
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[doc(hidden)]
pub struct ScrubPosition {
    /// The start of the last round.
    started_at: Timestamp,
    is_finished: bool,
    /// The last scrubbed copy of an unfinished round.
    last: Option<CopyId>,
    /// How far the round has come in the copy after `last`.
    #[serde(default)]
    current: Option<Progress>,
    /// Whether the round has left out objects that it could not check.
    #[serde(default)]
    has_gaps: bool,
    #[serde(default)]
    completed_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Progress {
    copy: CopyId,
    last_object: ObjectName,
    /// That of the objects up to the last one.
    #[serde(default)]
    weight: u64,
    has_gaps: bool,
}

impl ScrubPosition {
    const fn at_start(now: Timestamp, completed_at: Timestamp) -> Self {
        Self { started_at: now, is_finished: false, last: None, current: None, has_gaps: false, completed_at: Some(completed_at) }
    }

    /// The end of the last round without gaps. If there is none, the start of the first round.
    pub fn completed_at(&self) -> Timestamp {
        self.completed_at.unwrap_or(self.started_at)
    }
}

#[doc(hidden)]
pub struct Scrub<'s> {
    pub host: &'s dyn ScrubHost,
    pub id: StorePointId,
    pub store: &'s ArchiveStore,
    /// Between the starts of two rounds. It is at least a second.
    pub interval: Duration,
    pub bytes_per_second: u64,
    /// Whether an operator has chosen the rate. Otherwise it grows with the disk.
    pub is_rate_fixed: bool,
}

impl Scrub<'_> {
    #[boxed]
    pub async fn run(&self, saved: Option<ScrubPosition>) -> ! {
        tokio::select! {
            biased;
            never = self.make_rounds(saved) => never,
            never = self.verify_reads() => never,
            never = self.compare_after_backups() => never,
        }
    }

    fn now(&self) -> Timestamp {
        self.host.now()
    }

    async fn make_rounds(&self, saved: Option<ScrubPosition>) -> ! {
        let mut position = saved.unwrap_or_else(|| ScrubPosition::at_start(self.now(), self.now()));
        loop {
            if position.is_finished {
                self.wait_for_interval(position.started_at).await;
                self.host.round_started();
                position = ScrubPosition::at_start(self.now(), position.completed_at());
            }
            self.host.save(position.clone()).await;
            position = Round::run(self, position).await;
            if !position.has_gaps {
                position.completed_at = Some(self.now());
            }
            self.host.save(position.clone()).await;
        }
    }

    /// At most one interval, even if the clock was set back.
    async fn wait_for_interval(&self, since: Timestamp) {
        let began = Instant::now();
        loop {
            let elapsed = Duration::from_millis(self.now().since_ms(since)).max(began.elapsed());
            let remaining = self.interval.saturating_sub(elapsed);
            if remaining.is_zero() {
                return;
            }
            sleep(remaining.min(CLOCK_INTERVAL)).await;
        }
    }

    fn rate_for(&self, weight: u64) -> u64 {
        let needed = if self.is_rate_fixed { 0 } else { weight.saturating_mul(INTERVAL_FRACTION) / self.interval.as_secs() };
        self.bytes_per_second.max(needed)
    }

    async fn verify_reads(&self) -> ! {
        let mut scrubber = Scrubber::new(self.store, Some(self.bytes_per_second));
        loop {
            if let Err(error) = scrubber.verify_next_read().await {
                debug!(store_point = %self.id, %error, "cannot verify an object after a read, leaving it to the scrub");
            }
        }
    }

    async fn compare_after_backups(&self) -> ! {
        loop {
            sleep(COMPARISON_INTERVAL).await;
            self.store.compare_due_copies().await;
            self.store.measure_remaining_packs().await;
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
    position: ScrubPosition,
    saved_at: Instant,
    /// The weight of all copies, and of those that are done.
    total: u64,
    done: u64,
}

impl<'r> Round<'r> {
    /// Returns the position at the end.
    async fn run(scrub: &'r Scrub<'r>, position: ScrubPosition) -> ScrubPosition {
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
            if Some(copy) > round.position.last {
                let checked = round.check_copy(copy).await;
                round.position.has_gaps |= checked == Checked::Partly;
                round.position.last = Some(copy);
                round.position.current = None;
                if checked == Checked::Completely {
                    scrub.host.copy_verified(copy);
                }
                round.save_if_due().await;
            }
            round.done = round.done.saturating_add(weight);
        }
        debug!(store_point = %scrub.id, "scrub round finished");
        ScrubPosition { last: None, is_finished: true, ..round.position }
    }

    async fn check_copy(&mut self, copy: CopyId) -> Checked {
        let check = async {
            self.verify_objects(copy).await?;
            // This finds the files that have vanished meanwhile.
            self.scrub.store.compare_files(copy).await
        };
        match check.await {
            Err(error) if is_gone(&error) => Checked::Gone,
            Ok(()) if self.position.current.as_ref().is_none_or(|progress| !progress.has_gaps) => Checked::Completely,
            _ => Checked::Partly,
        }
    }

    async fn verify_objects(&mut self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.position.current.take_if(|progress| progress.copy != copy);
        let mut attempts = Attempts::at(copy);
        while self.position.current.is_none()
            && let Err(error) = self.scrubber.check_records(copy).await
        {
            attempts.wait(error, "its directory").await?;
        }
        loop {
            let last = self.position.current.as_ref().map(|progress| progress.last_object.clone());
            match self.scrubber.objects_after(copy, last).await {
                Err(error) => attempts.wait(error, "its records").await?,
                Ok(page) if page.is_empty() => return Ok(()),
                Ok(page) => {
                    attempts = Attempts::at(copy);
                    for (name, entry) in page {
                        self.verify_object(copy, name, weight_of(entry)).await?;
                    }
                }
            }
        }
    }

    /// Fails only if the copy is gone.
    async fn verify_object(&mut self, copy: CopyId, name: ObjectName, weight: u64) -> Result<(), ArchiveRefusal> {
        self.yield_to_clients().await;
        let mut has_gaps = self.position.current.as_ref().is_some_and(|progress| progress.has_gaps);
        let mut attempts = Attempts::at(copy);
        while let Err(error) = self.scrubber.verify(copy, &name).await {
            match attempts.wait(error, name.as_str()).await {
                Ok(()) => {}
                Err(error) if is_gone(&error) => return Err(error),
                Err(_) => {
                    has_gaps = true;
                    break;
                }
            }
        }
        let weight = self.weight_in_copy().saturating_add(weight);
        self.position.current = Some(Progress { copy, last_object: name, weight, has_gaps });
        self.save_if_due().await;
        Ok(())
    }

    fn weight_in_copy(&self) -> u64 {
        self.position.current.as_ref().map_or(0, |progress| progress.weight)
    }

    async fn yield_to_clients(&self) {
        while self.scrubber.is_in_the_way() && self.is_ahead() {
            sleep(PAUSE_FOR_CLIENTS).await;
        }
    }

    fn is_ahead(&self) -> bool {
        let scheduled_ms = self.scrub.interval.as_millis() * SCHEDULE_PERCENT / 100;
        let elapsed_ms = u128::from(self.scrub.now().since_ms(self.position.started_at));
        u128::from(self.done.saturating_add(self.weight_in_copy()).min(self.total)) * scheduled_ms
            > u128::from(self.total) * elapsed_ms
    }

    async fn save_if_due(&mut self) {
        if self.saved_at.elapsed() >= SAVE_INTERVAL {
            self.scrub.host.save(self.position.clone()).await;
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

    /// Pauses after a failure. Returns the error if it was the last attempt.
    async fn wait(&mut self, error: ArchiveRefusal, part: &str) -> Result<(), ArchiveRefusal> {
        if is_gone(&error) {
            return Err(error);
        }
        self.failures += 1;
        if self.failures == ATTEMPTS_MAX {
            warn!(copy = %self.copy, part, %error, "cannot scrub a part of an archive, leaving it out of this round");
            return Err(error);
        }
        sleep(RETRY_DELAY).await;
        Ok(())
    }
}

fn is_gone(error: &ArchiveRefusal) -> bool {
    error.code == ArchiveRefusalCode::ArchiveNotHere
}
