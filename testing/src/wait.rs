//! Waiting for a condition.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Sufficient for every step, even on a busy machine. No test waits until it has elapsed.
pub const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The longest interval of [`until_with_backoff`].
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// Repeats `poll` until it returns a value. Panics after the timeout.
pub async fn until<T>(timeout: Duration, what: &str, poll: impl AsyncFnMut() -> Option<T>) -> T {
    repeat(timeout, POLL_INTERVAL, what, poll).await
}

/// Like [`until`], for a `poll` that takes processor time from the processes that it waits for. The interval grows to a
/// twentieth of the time waited.
pub async fn until_with_backoff<T>(timeout: Duration, what: &str, poll: impl AsyncFnMut() -> Option<T>) -> T {
    repeat(timeout, POLL_INTERVAL_MAX, what, poll).await
}

async fn repeat<T>(timeout: Duration, interval_max: Duration, what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = poll().await {
            return found;
        }
        let waited = began.elapsed();
        assert!(waited < timeout, "timeout after {} s: {what}", timeout.as_secs());
        sleep((waited / 20).clamp(POLL_INTERVAL, interval_max)).await;
    }
}
