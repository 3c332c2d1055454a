//! The name index of a table: the names of an earlier version, and the changes since.
//!
//! Keeping the changes apart spreads the cost of a rebuild over many of them.

use std::{collections::BTreeMap, iter, sync::Arc};

use bursar_domain::{ObjectRef, table::Table, text::Name};
use bursar_wire::query::Filter;

use super::{
    Sort,
    names::{Names, SortKeyRef, sorted},
    number,
};
use crate::read::resource::{NameOf, Resource};

/// Every search scans the changes, so the index is rebuilt if there are more than one for this number of rows.
const ROWS_PER_CHANGE: usize = 128;
/// The number of changes that never causes a rebuild, however small the table is.
const CHANGES_TOLERATED: usize = 64;

/// Finds the rows of one version of a table by name. Cloning is cheap.
#[derive(Clone)]
pub(crate) struct NameIndex {
    base: Arc<Names>,
    /// The rows that were added, renamed or removed (`None`) since `base`, by id.
    changes: Arc<BTreeMap<u64, Option<ChangedName>>>,
}

#[derive(Clone)]
struct ChangedName {
    comparison_key: String,
    folded: String,
}

impl ChangedName {
    fn of(name: &Name) -> Self {
        Self { comparison_key: name.comparison_key(), folded: name.folded() }
    }
}

impl NameIndex {
    pub(super) fn of<R: Resource>(table: &Table<R>, name: NameOf<R>) -> Self {
        let rows = table.iter().map(|row| (number::<R>(row), name(row)));
        Self { base: Arc::new(Names::of(rows)), changes: Arc::default() }
    }

    /// Turns the index of `former` into that of `table`. Returns `None` if too many names have changed.
    pub(super) fn updated<R: Resource>(mut self, former: &Table<R>, table: &Table<R>, name: NameOf<R>) -> Option<Self> {
        let changes_max = CHANGES_TOLERATED.max(table.len() / ROWS_PER_CHANGE);
        for (id, old, new) in former.differences(table) {
            if old.map(name) != new.map(name) {
                let object: ObjectRef = id.into();
                Arc::make_mut(&mut self.changes).insert(object.number(), new.map(name).map(ChangedName::of));
                if self.changes.len() > changes_max {
                    return None;
                }
            }
        }
        Some(self)
    }

    /// The ids of the rows whose names match and that follow `after`, in the order of the list.
    pub(super) fn search<'i>(
        &'i self,
        filter: Option<&'i Filter>,
        sort: Sort,
        after: Option<SortKeyRef<'i>>,
    ) -> impl Iterator<Item = u64> {
        let changed = self.changes.iter().filter_map(|(id, name)| {
            let name = name.as_ref()?;
            let matches = filter.is_none_or(|filter| filter.matches_key(&name.comparison_key));
            matches.then_some((if sort.by_name { name.folded.as_str() } else { "" }, *id))
        });
        let mut changed = sorted(changed.collect(), sort, after).peekable();
        let mut unchanged =
            self.base.search(filter, sort, after).filter(move |(_, id)| !self.changes.contains_key(id)).peekable();
        iter::from_fn(move || {
            let is_changed_next = match (changed.peek(), unchanged.peek()) {
                (Some(one), Some(other)) => (one < other) != sort.descending,
                (one, _) => one.is_some(),
            };
            let next = if is_changed_next { changed.next() } else { unchanged.next() };
            next.map(|(_, id)| id)
        })
    }
}
