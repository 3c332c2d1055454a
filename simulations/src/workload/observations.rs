//! What a client has observed, until a check takes it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bursar_domain::Epoch;

/// Clones share the observations.
pub(crate) struct Observations<T>(Arc<Mutex<Pending<T>>>);

struct Pending<T> {
    items: Vec<T>,
    /// The last epoch whose history was lost. Its responses can still arrive.
    lost: Option<Epoch>,
}

impl<T> Observations<T> {
    pub fn add(&self, epoch: Epoch, item: T) {
        let mut pending = self.pending();
        if Some(epoch) > pending.lost {
            pending.items.push(item);
        }
    }

    /// A failure counts in any epoch.
    pub fn add_failure(&self, item: T) {
        self.pending().items.push(item);
    }

    pub fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.pending().items)
    }

    /// Ignores further observations of this epoch and of earlier ones.
    pub fn end_epoch(&self, epoch: Epoch) {
        self.pending().lost = Some(epoch);
    }

    pub fn has_ended(&self, epoch: Epoch) -> bool {
        Some(epoch) <= self.pending().lost
    }

    fn pending(&self) -> MutexGuard<'_, Pending<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Default for Observations<T> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Pending { items: Vec::new(), lost: None })))
    }
}

impl<T> Clone for Observations<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}
