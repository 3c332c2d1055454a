//! Runs file operations on threads of their own, with a time limit: the directory for backups may be on a share that hangs.
//!
//! A thread that hangs cannot be ended. So its directory gets no further one until it returns, and other directories still work.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use bursar_net::Blocking;
use tokio::time::{Instant, timeout_at};

use super::BackupError;

pub(super) struct Watchdog {
    threads: Arc<dyn Blocking>,
    /// The deadline of the last operation in each directory, and a token that the operation holds until it returns.
    running: Mutex<BTreeMap<PathBuf, (Instant, Weak<()>)>>,
}

impl Watchdog {
    pub(super) fn new(threads: Arc<dyn Blocking>) -> Self {
        Self { threads, running: Mutex::default() }
    }

    pub(super) async fn run<T: Send + 'static>(
        &self,
        directory: &Path,
        limit: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, BackupError> {
        let (token, now) = (Arc::new(()), Instant::now());
        {
            let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
            running.retain(|_, (_, token)| token.strong_count() > 0);
            if running.get(directory).is_some_and(|(deadline, _)| *deadline <= now) {
                return Err(BackupError::Hangs(directory.to_owned()));
            }
            running.insert(directory.to_owned(), (now + limit, Arc::downgrade(&token)));
        }
        let job = self.threads.run(move || {
            let _token = token;
            work()
        });
        Ok(timeout_at(now + limit, job).await.map_err(|_| BackupError::Hangs(directory.to_owned()))??)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    use bursar_net::{Job, Worker};
    use bursar_testing::TaskBlocking;

    use super::*;

    /// The first job hangs.
    #[derive(Default)]
    struct FirstHangs {
        has_begun: AtomicBool,
        held: Mutex<Vec<Job>>,
    }

    impl Blocking for FirstHangs {
        fn spawn(&self, job: Job) {
            if self.has_begun.swap(true, Relaxed) { job() } else { self.held.lock().expect("no panic").push(job) }
        }

        fn worker(&self, name: &str) -> Arc<dyn Worker> {
            TaskBlocking.worker(name)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_directory_fails_and_blocks_no_other() {
        let threads = Arc::new(FirstHangs::default());
        let (watchdog, began) = (Watchdog::new(threads.clone()), Instant::now());
        let works = async |directory: &str| watchdog.run(Path::new(directory), Duration::from_secs(60), || ()).await.is_ok();
        assert_eq!([works("/nas").await, works("/nas").await, works("/local").await], [false, false, true]);
        assert_eq!(began.elapsed().as_secs(), 60);

        threads.held.lock().expect("no panic").drain(..).for_each(|job| job());
        assert!(works("/nas").await);
    }
}
