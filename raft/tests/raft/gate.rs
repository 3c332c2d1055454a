//! A disk that can hang.

use std::sync::{Arc, Mutex};

use bursar_net::{Job, Worker};

/// A worker that queues its jobs while it is held.
pub struct Gate {
    worker: Arc<dyn Worker>,
    held: Mutex<Option<Vec<Job>>>,
}

impl Worker for Gate {
    fn submit(&self, job: Job) {
        match &mut *self.held.lock().expect("no panic") {
            Some(held) => held.push(job),
            None => self.worker.submit(job),
        }
    }
}

impl Gate {
    pub fn open(worker: Arc<dyn Worker>) -> Arc<Self> {
        Arc::new(Self { worker, held: Mutex::default() })
    }

    pub fn hold(&self) {
        *self.held.lock().expect("no panic") = Some(Vec::new());
    }

    pub fn release(&self) {
        let mut held = self.held.lock().expect("no panic");
        held.take().into_iter().flatten().for_each(|job| self.worker.submit(job));
    }
}
