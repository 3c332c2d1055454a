//! Wall clocks of the machines, which can jump and drift.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bursar_net::WallClock;
use tokio::time::Instant;

use crate::runtime::shim::EPOCH_SECONDS;

const DAY_MICROSECONDS: i128 = 24 * 3_600 * 1_000_000;

/// The wall clock of a machine. Clones refer to the same clock.
///
/// Only this clock is affected by faults. Durations are measured in virtual time, which is the same on all machines.
#[derive(Clone, Debug)]
pub struct HostClock {
    setting: Arc<Mutex<Setting>>,
}

/// The time when the clock was last set, and its speed since then.
#[derive(Clone, Copy, Debug)]
struct Setting {
    at: Instant,
    shown_microseconds: i128,
    drift_parts_per_million: i32,
    /// The sum of all time steps, by which the correct time is ahead of virtual time.
    advanced_microseconds: i128,
}

impl HostClock {
    /// A correct clock.
    pub fn new() -> Self {
        Self::since(Instant::now())
    }

    /// A correct clock, in a simulation that began at `begun`.
    pub fn since(begun: Instant) -> Self {
        let shown_microseconds = i128::from(EPOCH_SECONDS) * 1_000_000;
        let setting = Setting { at: begun, shown_microseconds, drift_parts_per_million: 0, advanced_microseconds: 0 };
        Self { setting: Arc::new(Mutex::new(setting)) }
    }

    /// Lets days pass at once. Unlike a jump, this is no error of the clock, so a correction does not undo it.
    pub fn advance(&self, days: u32) {
        let by_microseconds = i128::from(days) * DAY_MICROSECONDS;
        let mut setting = self.setting();
        setting.shown_microseconds += by_microseconds;
        setting.advanced_microseconds += by_microseconds;
    }

    /// Moves the clock forward or back.
    pub fn jump(&self, by_ms: i64) {
        let mut setting = self.setting();
        *setting = setting.now();
        setting.shown_microseconds += i128::from(by_ms) * 1_000;
    }

    /// Sets the error of the clock's speed.
    pub fn drift(&self, parts_per_million: i32) {
        let mut setting = self.setting();
        *setting = Setting { drift_parts_per_million: parts_per_million, ..setting.now() };
    }

    /// Adds to the error of the clock's speed.
    pub fn drift_by(&self, parts_per_million: i32) {
        let mut setting = self.setting();
        *setting = setting.now();
        setting.drift_parts_per_million += parts_per_million;
    }

    /// Corrects the clock, as a time server does.
    pub fn correct(&self, begun: Instant) {
        let mut setting = self.setting();
        let shown_microseconds = i128::from(EPOCH_SECONDS) * 1_000_000 + setting.advanced_microseconds;
        *setting = Setting { at: begun, shown_microseconds, drift_parts_per_million: 0, ..*setting };
    }

    fn setting(&self) -> MutexGuard<'_, Setting> {
        self.setting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for HostClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Setting {
    fn now(&self) -> Self {
        let at = Instant::now();
        let passed = microseconds(at - self.at);
        let drifted = passed * i128::from(self.drift_parts_per_million) / 1_000_000;
        Self { at, shown_microseconds: self.shown_microseconds + passed + drifted, ..*self }
    }
}

fn microseconds(span: Duration) -> i128 {
    i128::try_from(span.as_micros()).expect("a simulation ends within centuries")
}

impl WallClock for HostClock {
    fn now_unix_ms(&self) -> u64 {
        let shown = self.setting().now().shown_microseconds;
        u64::try_from(shown / 1_000).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);
    const EPOCH_MS: u64 = EPOCH_SECONDS * 1_000;

    #[tokio::test(start_paused = true)]
    async fn clock_is_correct_until_it_jumps_or_drifts() {
        let begun = Instant::now();
        let clock = HostClock::new();
        assert_eq!(clock.now_unix_ms(), EPOCH_MS);
        sleep(HOUR).await;
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 3_600_000);
        clock.jump(-10_000);
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 3_590_000);
        clock.drift(1_000);
        sleep(HOUR).await;
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 3_590_000 + 3_603_600);
        clock.drift_by(-2_000);
        sleep(HOUR).await;
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 3_590_000 + 7_200_000);
        clock.correct(begun);
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 3 * 3_600_000);
    }

    #[tokio::test(start_paused = true)]
    async fn correction_keeps_time_steps() {
        let (begun, clock) = (Instant::now(), HostClock::new());
        clock.jump(7);
        clock.advance(2);
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 48 * 3_600_000 + 7);
        sleep(HOUR).await;
        clock.correct(begun);
        assert_eq!(clock.now_unix_ms(), EPOCH_MS + 49 * 3_600_000);
    }

    #[tokio::test(start_paused = true)]
    async fn clock_does_not_go_below_1970() {
        let clock = HostClock::new();
        clock.jump(i64::MIN);
        assert_eq!(clock.now_unix_ms(), 0);
    }
}
