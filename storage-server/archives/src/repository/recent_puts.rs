//! Tells whether an object may have been put after a deletion of it had reached a server.

use std::time::Duration;

use bursar_protocol::ObjectKey;
use tokio::time::Instant;

/// Objects share them. A collision only makes a client repeat its deletion.
const SLOTS: usize = 64;

/// When the latest put of each object began. All objects count as put at the first use: another process or home may have put them.
#[derive(Clone, Default)]
pub(super) struct RecentPuts(Option<Box<[Instant; SLOTS]>>);

impl RecentPuts {
    pub(super) fn record(&mut self, key: ObjectKey, begun: Instant) {
        let latest = self.slot(key, begun);
        *latest = begun.max(*latest);
    }

    /// Whether a put may have begun since the time that lies `age` before `until`.
    pub(super) fn has_one_within(&mut self, key: ObjectKey, age: Duration, until: Instant) -> bool {
        until.saturating_duration_since(*self.slot(key, until)) <= age
    }

    fn slot(&mut self, key: ObjectKey, now: Instant) -> &mut Instant {
        &mut self.0.get_or_insert_with(|| Box::new([now; SLOTS]))[usize::from(key.id.0[0]) % SLOTS]
    }
}
