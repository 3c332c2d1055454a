//! The name index of each object kind, shared by all requests.

use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use bursar_domain::table::Table;

use super::index::NameIndex;
use crate::read::resource::{NameOf, Resource};

/// Lists build and update the indexes, so writes do no work for them.
#[derive(Default)]
pub(crate) struct NameIndexes {
    /// The [`Slot`] of each object kind.
    slots: Mutex<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>,
}

/// The last index with its version of the table. The lock is asynchronous, so that requests that wait for a rebuild do not
/// block their threads.
type Slot<R> = tokio::sync::Mutex<Option<(Table<R>, NameIndex)>>;

impl NameIndexes {
    /// The index of exactly this version of a table, which may be older than that of the previous call.
    pub(super) async fn of<R: Resource>(&self, table: &Table<R>, name: NameOf<R>) -> NameIndex {
        let slot = self.slot::<R>();
        let mut last = slot.lock().await;
        let updated = last.take().and_then(|(former, index)| index.updated(&former, table, name));
        let index = updated.unwrap_or_else(|| NameIndex::of(table, name));
        *last = Some((table.clone(), index.clone()));
        index
    }

    fn slot<R: Resource>(&self) -> Arc<Slot<R>> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let slot = slots.entry(TypeId::of::<R>()).or_insert_with(|| Arc::new(Slot::<R>::new(None)));
        Arc::clone(slot).downcast::<Slot<R>>().expect("a slot is stored under the type of its rows")
    }
}
