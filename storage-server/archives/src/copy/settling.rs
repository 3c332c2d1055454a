//! Decides when so little of a move remains that its source can be sealed.

use std::time::Duration;

use bursar_domain::archive_move::Failure;
use tokio::time::Instant;

use super::CopyError;

/// The source is sealed when the rest takes at most this long, at the rate of the last pass.
const SEALED_DURATION: Duration = Duration::from_secs(5);
/// After so many passes that were hardly smaller than the one before, the rest may take [`SEALED_DURATION_MAX`]. After twice as
/// many, the move fails.
const SETBACKS_MAX: u32 = 4;
/// A server holds the requests of restic for twice as long.
const SEALED_DURATION_MAX: Duration = Duration::from_secs(60);
/// The rate of a short pass is mostly latency, so a rest of this size is always small enough.
const SETTLED_BYTES_MIN: u64 = 256 << 10;

pub(crate) struct Settling {
    /// A rest up to this size is small enough.
    pub(crate) settled_bytes: u64,
    last_pass_bytes: u64,
    setbacks: u32,
    pass_began: Instant,
}

impl Settling {
    pub(crate) fn begin() -> Self {
        Self { settled_bytes: 0, last_pass_bytes: u64::MAX, setbacks: 0, pass_began: Instant::now() }
    }

    /// A device that keeps writing faster than the move copies makes it fail, and does not fail itself.
    pub(crate) fn end_pass(&mut self, copied: u64) -> Result<(), CopyError> {
        if copied > self.last_pass_bytes - self.last_pass_bytes / 10 {
            self.setbacks += 1;
        }
        if self.setbacks == 2 * SETBACKS_MAX {
            let detail = format!("the device keeps writing faster than the move copies: {copied} bytes during one pass");
            return Err(CopyError { failure: Failure::SourceBusy, is_retryable: false, detail });
        }
        let limit = if self.setbacks < SETBACKS_MAX { SEALED_DURATION } else { SEALED_DURATION_MAX };
        let within_limit = u128::from(copied) * limit.as_millis() / self.pass_began.elapsed().as_millis().max(1);
        self.settled_bytes = u64::try_from(within_limit).unwrap_or(u64::MAX).max(SETTLED_BYTES_MIN);
        self.last_pass_bytes = copied;
        self.pass_began = Instant::now();
        Ok(())
    }
}
