//! Blocking work that tests can pause.

use std::sync::{Arc, Mutex};

use bursar_net::{Blocking, Job, ThreadBlocking, Worker};
use tokio::sync::Notify;

/// Runs blocking jobs, except for one that it holds until the test releases it.
#[derive(Default)]
pub struct HeldBlocking {
    /// Number of jobs to run before one is held; `None` to hold none.
    runs: Mutex<Option<usize>>,
    held: Mutex<Option<Job>>,
    holds: Notify,
}

impl HeldBlocking {
    /// Holds the job after the next `runs` ones.
    pub fn hold_after(&self, runs: usize) {
        *self.runs.lock().unwrap() = Some(runs);
    }

    /// Waits until the job is held.
    pub async fn holds(&self) {
        self.holds.notified().await;
    }

    /// Runs the held job.
    pub fn release(&self) {
        let held = self.held.lock().unwrap().take().expect("a job is held");
        held();
    }
}

impl Blocking for HeldBlocking {
    fn spawn(&self, job: Job) {
        let mut runs = self.runs.lock().unwrap();
        let is_held = *runs == Some(0);
        *runs = runs.and_then(|runs| runs.checked_sub(1));
        if is_held {
            *self.held.lock().unwrap() = Some(job);
            self.holds.notify_one();
        } else {
            ThreadBlocking.spawn(job);
        }
    }

    fn worker(&self, name: &str) -> Arc<dyn Worker> {
        ThreadBlocking.worker(name)
    }
}
