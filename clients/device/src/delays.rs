//! When a device contacts the authority again. The times are random, so that many devices do not come at once.

use std::time::Duration;

use bursar_net::Entropy;

/// After a failure to connect, a device waits 1 to 15 minutes. All devices of a cluster lose their connection at the same time.
const RECONNECT_MS: std::ops::Range<u64> = 60_000..900_000;
const FAILED_DOWNLOAD: Duration = Duration::from_secs(60 * 60);

/// The delay after the authority could not be reached.
pub fn reconnect(entropy: &dyn Entropy) -> Duration {
    Duration::from_millis(within(RECONNECT_MS, entropy))
}

/// The delay after a check-in: up to a tenth shorter or longer than the authority requests.
pub fn after_check_in(requested: Duration, entropy: &dyn Entropy) -> Duration {
    let requested_ms = u64::try_from(requested.as_millis()).unwrap_or(u64::MAX / 2);
    let spread_ms = requested_ms / 10;
    Duration::from_millis(within(requested_ms - spread_ms..requested_ms + spread_ms + 1, entropy))
}

/// The delay after an overloaded node has refused a part of a download.
pub(crate) fn after_overload(entropy: &dyn Entropy) -> Duration {
    Duration::from_millis(within(1_000..10_000, entropy))
}

/// The delay after a download has failed.
pub const fn after_failed_download() -> Duration {
    FAILED_DOWNLOAD
}

/// A random number in a range that is not empty.
fn within(range: std::ops::Range<u64>, entropy: &dyn Entropy) -> u64 {
    range.start + u64::from_be_bytes(entropy.array()) % (range.end - range.start)
}

#[cfg(test)]
mod tests {
    use bursar_net::SystemEntropy;

    use super::*;

    #[test]
    fn reconnects_spread_evenly_over_1_to_15_minutes() {
        let entropy = SystemEntropy::new();
        let mut minutes = [0_u32; 16];
        for _ in 0..100_000 {
            minutes[(reconnect(&entropy).as_secs() / 60) as usize] += 1;
        }
        // 14 minutes with 7,143 devices each. A deviation of 6 % is five standard deviations.
        assert_eq!((minutes[0], minutes[15]), (0, 0));
        assert!(minutes[1..15].iter().all(|count| (6_714..=7_571).contains(count)), "{minutes:?}");
    }

    #[test]
    fn check_ins_are_spread_by_a_tenth() {
        let entropy = SystemEntropy::new();
        for _ in 0..1_000 {
            let delay = after_check_in(Duration::from_secs(100), &entropy);
            assert!((90..=110).contains(&delay.as_secs()), "{delay:?}");
        }
        assert_eq!(after_check_in(Duration::ZERO, &entropy), Duration::ZERO);
    }
}
