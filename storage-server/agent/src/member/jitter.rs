//! Random delays, so that the servers of a fleet do not act at the same time.

use std::time::Duration;

use bursar_net::Entropy;

/// A random duration between half of `delay` and `delay`.
pub(super) fn with_jitter(delay: Duration, entropy: &dyn Entropy) -> Duration {
    let half = delay.as_millis() as u64 / 2;
    Duration::from_millis(half + u64::from_be_bytes(entropy.array()) % (half + 1))
}
