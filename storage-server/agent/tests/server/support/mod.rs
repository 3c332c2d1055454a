//! Test environment: a machine and a test authority.

mod archives;
mod authority;
mod blocking;
mod feed;
mod machine;

use std::time::Duration;

use tokio::time::timeout;

pub use archives::{ArchiveServer, FIRST, SECOND, location};
pub use authority::{Cluster, heartbeat_answer, heartbeat_received, update_recorded};
pub use blocking::HeldBlocking;
pub use bursar_testing::{CLUSTER, MemoryNetwork, TestClock, server_program};
pub use feed::*;
pub use machine::{Machine, adopted};

/// Waits with a timeout of one hour in paused time, which does not advance while a task is busy.
pub async fn within_an_hour<T>(awaited: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(3_600), awaited).await.expect("timed out after one hour of paused time")
}
