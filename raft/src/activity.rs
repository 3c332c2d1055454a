//! What a node has measured in each minute of the last hour.

use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);
const MINUTES: usize = 60;

/// The measurements of one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Minute {
    /// The elections that have replaced a leader. Leadership transfers do not count.
    pub elections: u32,
    /// On the leader, the time from the proposal of a batch to its outcomes. On a follower, the time that its submissions take.
    pub commits: Latency,
    /// The syncs of the log.
    pub syncs: Latency,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    count: u64,
    total: Duration,
}

impl Latency {
    pub(crate) fn add(&mut self, count: u64, total: Duration) {
        self.count += count;
        self.total += total;
    }

    /// `None` without a measurement.
    pub fn mean(self) -> Option<Duration> {
        (self.count > 0).then(|| self.total.div_f64(self.count as f64))
    }
}

#[derive(Debug)]
pub(crate) struct Activity(Mutex<Minutes>);

#[derive(Debug)]
struct Minutes {
    /// Oldest first, and never empty.
    all: VecDeque<Minute>,
    last_began: Instant,
}

impl Default for Activity {
    fn default() -> Self {
        Self(Mutex::new(Minutes { all: [Minute::default()].into(), last_began: Instant::now() }))
    }
}

impl Activity {
    /// Changes the current minute.
    pub(crate) fn record(&self, change: impl FnOnce(&mut Minute)) {
        self.with_minutes(|all| all.back_mut().map(change));
    }

    /// The minutes since the start of the node, oldest first. The last one has not ended.
    pub(crate) fn last_hour(&self) -> Vec<Minute> {
        self.with_minutes(|all| all.iter().copied().collect())
    }

    fn with_minutes<T>(&self, visit: impl FnOnce(&mut VecDeque<Minute>) -> T) -> T {
        let minutes = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while minutes.last_began.elapsed() >= MINUTE {
            minutes.last_began += MINUTE;
            if minutes.all.len() == MINUTES {
                minutes.all.pop_front();
            }
            minutes.all.push_back(Minute::default());
        }
        visit(&mut minutes.all)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn measurements_are_kept_by_minute_for_an_hour() {
        let (activity, ms) = (Activity::default(), Duration::from_millis);
        activity.record(|minute| minute.syncs.add(3, ms(3)));
        activity.record(|minute| minute.syncs.add(1, ms(5)));
        advance(2 * MINUTE).await;
        activity.record(|minute| minute.elections += 1);
        let shown = || Vec::from_iter(activity.last_hour().iter().map(|minute| (minute.syncs.mean(), minute.elections)));
        assert_eq!(shown(), [(Some(ms(2)), 0), (None, 0), (None, 1)]);

        advance(59 * MINUTE).await;
        assert_eq!((shown().len(), shown()[0]), (60, (None, 1)));
    }
}
