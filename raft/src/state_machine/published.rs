//! The state that readers see: the newest one, and its position.

use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use bursar_domain::{Level, Revision, State, Timestamp};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

/// The newest committed state, behind an atomic pointer, so that readers never block the apply path.
///
/// Published after the records are in the journal, in this order: state, revision, log index. A reader that has waited for a
/// revision or an index therefore gets a state that is at least as new.
pub(crate) struct PublishedState {
    state: ArcSwap<State>,
    revision: watch::Sender<Revision>,
    applied_index: watch::Sender<Option<u64>>,
    /// The revision of the last change to an authority node and the feature level, for tasks that must not wake on every change.
    nodes_changed: watch::Sender<(Revision, Level)>,
    /// The floor in the state.
    floor: watch::Sender<Revision>,
    /// The timestamp of the last record, and when it was applied here.
    last_record: Mutex<(Timestamp, Instant)>,
    /// Wakes the one task that indexes the records of an installed snapshot.
    pub(crate) installed: Notify,
}

impl PublishedState {
    pub(crate) fn new(state: State, applied_index: Option<u64>) -> Self {
        Self {
            revision: watch::Sender::new(state.revision()),
            applied_index: watch::Sender::new(applied_index),
            nodes_changed: watch::Sender::new(last_change_of_nodes(&state)),
            floor: watch::Sender::new(state.floor()),
            last_record: Mutex::new((state.time(), Instant::now())),
            installed: Notify::new(),
            state: ArcSwap::from_pointee(state),
        }
    }

    /// Publishes a newer state.
    pub(crate) fn publish(&self, state: &State, applied_index: Option<u64>) {
        self.state.store(Arc::new(state.clone()));
        let mut last_record = self.last_record.lock().unwrap_or_else(PoisonError::into_inner);
        if last_record.0 != state.time() {
            *last_record = (state.time(), Instant::now());
        }
        drop(last_record);
        notify_if_changed(&self.revision, state.revision());
        notify_if_changed(&self.nodes_changed, last_change_of_nodes(state));
        notify_if_changed(&self.floor, state.floor());
        self.applied_index.send_replace(applied_index);
    }

    pub(crate) fn state(&self) -> Arc<State> {
        self.state.load_full()
    }

    /// The timestamp of the last record, and when it was applied here.
    pub(crate) fn last_record(&self) -> (Timestamp, Instant) {
        *self.last_record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notifies of each new revision. Revisions never decrease.
    pub(crate) fn revisions(&self) -> watch::Receiver<Revision> {
        self.revision.subscribe()
    }

    /// Notifies of each change to an authority node or to the feature level.
    pub(crate) fn nodes_changed(&self) -> watch::Receiver<(Revision, Level)> {
        self.nodes_changed.subscribe()
    }

    /// Notifies of each new floor in the state.
    pub(crate) fn floors(&self) -> watch::Receiver<Revision> {
        self.floor.subscribe()
    }

    /// Notifies of each applied batch, with the index of its last log entry.
    pub(crate) fn applied_indexes(&self) -> watch::Receiver<Option<u64>> {
        self.applied_index.subscribe()
    }

    /// The index of the last applied log entry.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        *self.applied_index.borrow()
    }

    /// Waits until the state has reached `revision`.
    pub(crate) async fn wait_for_revision(&self, revision: Revision) {
        let mut revisions = self.revision.subscribe();
        // The sender lives in `self`, so waiting cannot fail.
        let _ = revisions.wait_for(|current| *current >= revision).await;
    }

    /// Waits until the log entry at `index` is applied.
    pub(crate) async fn wait_for_index(&self, index: u64) {
        let mut applied = self.applied_index.subscribe();
        // The sender lives in `self`, so waiting cannot fail.
        let _ = applied.wait_for(|current| *current >= Some(index)).await;
    }
}

/// Notifies receivers only if the value has changed.
fn notify_if_changed<T: Copy + PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| std::mem::replace(current, value) != value);
}

fn last_change_of_nodes(state: &State) -> (Revision, Level) {
    let changes = state.authority_nodes().iter().map(|node| node.changed.revision);
    (changes.max().unwrap_or(Revision::ZERO), state.level())
}
