//! Detection of a hanging disk with the data directory.
//!
//! Operations on the server's own disk have no timeout, because nothing may be published before it is durable. If that disk
//! hangs, parts of the server stop, and only the log shows the reason.

use std::{pin::pin, time::Duration};

use tokio::time::{Instant, timeout};
use tracing::{info, warn};

/// An operation that takes longer than this counts as hanging.
pub(crate) const HANG_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits for an operation on the server's own disk. Logs once if it hangs and once when it completes. `step` names the operation
/// in the log.
pub(crate) async fn log_if_slow<T>(step: &str, operation: impl Future<Output = T>) -> T {
    let begun = Instant::now();
    let mut operation = pin!(operation);
    if let Ok(done) = timeout(HANG_TIMEOUT, &mut operation).await {
        return done;
    }
    warn!(step, "disk operation in the data directory hangs, continuing with the last known state");
    let done = operation.await;
    info!(step, seconds = begun.elapsed().as_secs(), "disk operation in the data directory completed");
    done
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tokio::time::sleep;
    use tracing::{
        Event, Level, Metadata, Subscriber,
        span::{Attributes, Id, Record},
    };

    use super::*;

    /// Records the levels of log events.
    #[derive(Clone, Default)]
    struct LogLevels(Arc<Mutex<Vec<Level>>>);

    impl LogLevels {
        fn recorded(&self) -> Vec<Level> {
            self.0.lock().expect("the lock is not poisoned").clone()
        }
    }

    impl Subscriber for LogLevels {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            metadata.target() == module_path!().trim_end_matches("::tests")
        }

        fn new_span(&self, _span: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }

        fn record(&self, _span: &Id, _values: &Record<'_>) {}

        fn record_follows_from(&self, _span: &Id, _follows: &Id) {}

        fn event(&self, event: &Event<'_>) {
            self.0.lock().expect("the lock is not poisoned").push(*event.metadata().level());
        }

        fn enter(&self, _span: &Id) {}

        fn exit(&self, _span: &Id) {}
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_disk_is_logged_once_and_again_on_recovery() {
        let levels = LogLevels::default();
        let _logging = tracing::subscriber::set_default(levels.clone());
        let step = async |seconds| log_if_slow("keep something", sleep(Duration::from_secs(seconds))).await;
        step(9).await;
        assert!(levels.recorded().is_empty());
        let hangs = async {
            sleep(Duration::from_secs(60)).await;
            assert_eq!(levels.recorded(), [Level::WARN], "the warning is logged during the hang");
        };
        tokio::join!(step(3_600), hangs);
        assert_eq!(levels.recorded(), [Level::WARN, Level::INFO]);
    }
}
