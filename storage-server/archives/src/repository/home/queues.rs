//! The writes that wait for the lock of a copy. They are committed in [batches](super::batches), which share their syncs.
//!
//! Each write waits for its outcome, and at the same time for the lock. The one that gets the lock commits the next batch.
//!
//! A prune has five connections, and each sends its next deletion when it gets a response. The first of these would start a batch
//! without the others. So on a slow disk, a write waits briefly until the queue has as many writes as were in progress at the last batch.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use bursar_domain::archive::CopyId;
use bursar_protocol::ArchiveRefusal;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use super::batches::{self, PendingWrite};
use crate::store::{LockedCopy, lock};

const WRITES_PER_BATCH_MAX: usize = 256;
/// A write waits for others at most this fraction of the time that the last batch took.
const DELAY_FRACTION: u32 = 4;
/// The resolution of the timer.
const DELAY_MIN: Duration = Duration::from_millis(1);
const DELAY_MAX: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(crate) struct WriteQueues(Mutex<BTreeMap<CopyId, Arc<Mutex<Queue>>>>);

#[derive(Default)]
struct Queue {
    /// The number of [`QueueSlot`]s.
    open: usize,
    /// In the order in which the writes began.
    waiting: BTreeMap<u64, Waiting>,
    last_number: u64,
    open_during_last_batch: usize,
    duration_of_last_batch: Duration,
}

struct Waiting {
    write: PendingWrite,
    outcome: oneshot::Sender<Result<(), ArchiveRefusal>>,
}

/// Stands for a write from its first step on. Dropping it withdraws the write, unless a job has taken that.
pub(super) struct QueueSlot {
    queue: Arc<Mutex<Queue>>,
    number: u64,
}

impl WriteQueues {
    pub(super) fn enter(&self, copy: CopyId) -> QueueSlot {
        let mut queues = lock(&self.0);
        if !queues.contains_key(&copy) {
            queues.retain(|_, queue| Arc::strong_count(queue) > 1);
        }
        let shared = queues.entry(copy).or_default();
        let mut queue = lock(shared);
        queue.open += 1;
        queue.last_number += 1;
        QueueSlot { queue: Arc::clone(shared), number: queue.last_number }
    }
}

impl QueueSlot {
    pub(super) async fn commit(self, write: PendingWrite) -> Result<(), ArchiveRefusal> {
        let store = write.gate.store().clone();
        let copy = write.gate.copy;
        let may_share = write.may_share_batch();
        store.note_client();
        let (sender, mut outcome) = oneshot::channel();
        lock(&self.queue).waiting.insert(self.number, Waiting { write, outcome: sender });
        loop {
            let delay = lock(&self.queue).delay().filter(|_| may_share);
            let take_lock = async {
                if let Some(delay) = delay {
                    sleep(delay).await;
                }
                store.lock_copy(copy).await
            };
            let copy_lock = tokio::select! {
                biased;
                outcome = &mut outcome => return outcome.unwrap_or_else(|_| Err(batches::interrupted())),
                copy_lock = take_lock => copy_lock?,
            };
            let began = Instant::now();
            let queue = Arc::clone(&self.queue);
            let job = move |copy: &mut LockedCopy<'_>| {
                commit_next_batch(&queue, copy);
                Ok(())
            };
            copy_lock.run(job, |_, ()| ()).await?;
            lock(&self.queue).duration_of_last_batch = began.elapsed();
        }
    }
}

impl Drop for QueueSlot {
    fn drop(&mut self) {
        let mut queue = lock(&self.queue);
        queue.open -= 1;
        queue.waiting.remove(&self.number);
    }
}

/// The outcomes are sent before the lock is released, so that their writes do not take it.
fn commit_next_batch(queue: &Mutex<Queue>, copy: &mut LockedCopy<'_>) {
    let batch = lock(queue).take_batch();
    let (writes, senders): (Vec<_>, Vec<_>) = batch.into_iter().map(|waiting| (waiting.write, waiting.outcome)).unzip();
    let outcomes = batches::commit(copy, writes);
    let mut queue = lock(queue);
    queue.open_during_last_batch = queue.open;
    drop(queue);
    for (sender, outcome) in senders.into_iter().zip(outcomes) {
        let _unless_the_client_has_gone = sender.send(outcome);
    }
}

impl Queue {
    fn delay(&self) -> Option<Duration> {
        let delay = (self.duration_of_last_batch / DELAY_FRACTION).min(DELAY_MAX);
        (self.waiting.len() < self.open_during_last_batch && delay >= DELAY_MIN).then_some(delay)
    }

    fn take_batch(&mut self) -> Vec<Waiting> {
        let mut batch = Vec::new();
        let mut keys = BTreeSet::new();
        while let Some(next) = self.waiting.first_entry() {
            let write = &next.get().write;
            let may_join = write.may_share_batch() && keys.insert(write.key) && batch.len() < WRITES_PER_BATCH_MAX;
            if may_join || batch.is_empty() {
                batch.push(next.remove());
            }
            if !may_join {
                break;
            }
        }
        batch
    }
}
