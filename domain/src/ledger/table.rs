//! A persistent, ordered table of objects with an incremental digest.

use std::{ops::RangeBounds, sync::Arc};

use imbl::OrdMap;

use crate::{
    digest::Digest,
    encoding::{Encoded, encode},
    hash::Hash,
    level::Level,
    text::Name,
};

/// An object in a [`Table`].
pub trait Row: Encoded + Clone {
    /// The sort order of the rows.
    type Id: Ord + Copy;
    /// A unique key besides the id, such as a folded name or the hash of a secret. `()` if there is none.
    type Key: Ord + Clone;

    fn id(&self) -> Self::Id;
    /// The unique key, if the row has one.
    fn key(&self) -> Option<Self::Key>;
    /// The key that makes names unique from the second feature level on, if the row has such a name. Rows that were named at
    /// the first level may share a key.
    fn name_key(&self) -> Option<Self::Key> {
        None
    }
    /// Whether the row only remains to finish work for a removed object. No client sees it.
    #[doc(hidden)]
    fn is_gone(&self) -> bool {
        false
    }
}

/// Rows by id. Cloning is cheap, because versions share unchanged parts.
#[derive(Clone)]
pub struct Table<R: Row> {
    rows: OrdMap<R::Id, Entry<R>>,
    by_key: OrdMap<R::Key, R::Id>,
    /// The ids of the rows with each name key, in order. Maintained at every feature level, so that raising it changes no
    /// index.
    by_name: OrdMap<R::Key, Vec<R::Id>>,
    digest: Digest,
}

/// The indexes of a table, rebuilt from its rows.
pub struct Indexes<R: Row> {
    by_key: OrdMap<R::Key, R::Id>,
    by_name: OrdMap<R::Key, Vec<R::Id>>,
}

/// A row with its hash, which is subtracted from the digest when the row is removed.
#[derive(Clone)]
struct Entry<R> {
    row: Arc<R>,
    hash: Hash,
}

impl<R: Row> Default for Table<R> {
    fn default() -> Self {
        Self { rows: OrdMap::new(), by_key: OrdMap::new(), by_name: OrdMap::new(), digest: Digest::EMPTY }
    }
}

impl<R: Row> Table<R> {
    pub fn get(&self, id: R::Id) -> Option<&Arc<R>> {
        self.rows.get(&id).map(|entry| &entry.row)
    }

    /// The row with this unique key.
    pub fn find(&self, key: &R::Key) -> Option<&Arc<R>> {
        self.by_key.get(key).and_then(|id| self.get(*id))
    }

    /// The row other than `own` that has `name` already, by the rules of the feature level. `key` creates a key from the text
    /// of a name.
    pub fn holder(&self, level: Level, name: &Name, own: Option<R::Id>, key: impl Fn(String) -> R::Key) -> Option<&Arc<R>> {
        if level < Level::SECOND {
            return self.find(&key(name.folded())).filter(|row| Some(row.id()) != own);
        }
        let holders = self.by_name.get(&key(name.comparison_key()))?;
        holders.iter().find(|id| Some(**id) != own).and_then(|id| self.get(*id))
    }

    /// The rows whose unique keys are in a range, ordered by key.
    pub fn range(&self, keys: impl RangeBounds<R::Key>) -> impl Iterator<Item = &Arc<R>> {
        self.by_key.range(keys).filter_map(|(_, id)| self.get(*id))
    }

    /// The name keys in a range, in order.
    pub(crate) fn names(&self, keys: impl RangeBounds<R::Key>) -> impl Iterator<Item = &R::Key> {
        self.by_name.range(keys).map(|(key, _)| key)
    }

    /// All rows, ordered by id.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<R>> {
        self.rows.values().map(|entry| &entry.row)
    }

    /// The row with the lowest id.
    pub fn first(&self) -> Option<&Arc<R>> {
        self.rows.get_min().map(|(_, entry)| &entry.row)
    }

    /// The rows after `id`, ordered by id, for the next page of a list.
    pub fn after(&self, id: R::Id) -> impl Iterator<Item = &Arc<R>> {
        use std::ops::Bound::{Excluded, Unbounded};
        self.rows.range((Excluded(id), Unbounded)).map(|(_, entry)| &entry.row)
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The combined digest of all rows.
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// Encodes the rows lazily, so that a large table is never in memory twice.
    pub(crate) fn export(&self) -> impl Iterator<Item = Vec<u8>> {
        self.iter().map(|row| encode(&**row))
    }

    /// Recomputes the digest and the indexes from the rows, to verify [`Table::digest`] and the current indexes.
    pub fn recomputed(&self) -> (Digest, Indexes<R>) {
        let mut fresh = Self::default();
        for row in self.iter() {
            fresh.put_shared(Arc::clone(row), row.key());
        }
        (fresh.digest, Indexes { by_key: fresh.by_key, by_name: fresh.by_name })
    }

    /// Whether the indexes equal the rebuilt ones.
    pub fn indexes_match(&self, expected: &Indexes<R>) -> bool {
        self.by_key == expected.by_key && self.by_name == expected.by_name
    }

    /// Inserts or replaces a row.
    pub(crate) fn put(&mut self, row: R) {
        let key = row.key();
        self.put_shared(Arc::new(row), key);
    }

    /// Like [`Table::put`], for a caller that has computed the row's [`Row::key`] already.
    pub(crate) fn put_with_key(&mut self, row: R, key: R::Key) {
        self.put_shared(Arc::new(row), Some(key));
    }

    /// Changes the row with this id, if it exists.
    pub(crate) fn change(&mut self, id: R::Id, change: impl FnOnce(&mut R)) {
        if let Some(row) = self.get(id) {
            let mut row = R::clone(row);
            change(&mut row);
            self.put(row);
        }
    }

    pub(crate) fn remove(&mut self, id: R::Id) {
        if let Some(former) = self.rows.remove(&id) {
            self.digest.subtract(former.hash);
            if let Some(key) = former.row.key() {
                self.by_key.remove(&key);
            }
            if let Some(key) = former.row.name_key() {
                self.remove_name(&key, id);
            }
        }
    }

    fn put_shared(&mut self, row: Arc<R>, key: Option<R::Key>) {
        let (id, name_key, hash) = (row.id(), row.name_key(), row_hash(&*row));
        self.digest.add(hash);
        let former = self.rows.insert(id, Entry { row, hash });
        let (former_key, former_name_key) = former.map_or((None, None), |former| {
            self.digest.subtract(former.hash);
            (former.row.key(), former.row.name_key())
        });
        // Most changes keep the key, so the index needs no update.
        if key != former_key {
            if let Some(former_key) = former_key {
                self.by_key.remove(&former_key);
            }
            if let Some(key) = key {
                self.by_key.insert(key, id);
            }
        }
        if name_key != former_name_key {
            if let Some(former_key) = former_name_key {
                self.remove_name(&former_key, id);
            }
            if let Some(key) = name_key {
                self.add_name(key, id);
            }
        }
    }

    fn add_name(&mut self, key: R::Key, id: R::Id) {
        let mut ids = self.by_name.get(&key).cloned().unwrap_or_default();
        // Sorted by id, so that an index that is rebuilt from the rows is equal.
        let at = ids.partition_point(|other| *other < id);
        ids.insert(at, id);
        self.by_name.insert(key, ids);
    }

    fn remove_name(&mut self, key: &R::Key, id: R::Id) {
        let Some(ids) = self.by_name.get(key) else { return };
        let rest: Vec<_> = ids.iter().copied().filter(|other| *other != id).collect();
        if rest.is_empty() {
            self.by_name.remove(key);
        } else {
            self.by_name.insert(key.clone(), rest);
        }
    }
}

/// The hash of a row. Its encoding contains the kind and the id.
fn row_hash<R: Row>(row: &R) -> Hash {
    Hash::of(&encode(row))
}

impl<R: Row> Table<R> {
    /// The rows that two versions do not share, by id: each id with its row in this version and in `other`. The two rows can
    /// be equal. Shared parts are skipped, so the time depends on the number of changes between the versions.
    pub fn differences<'t>(&'t self, other: &'t Self) -> impl Iterator<Item = (R::Id, Option<&'t R>, Option<&'t R>)> {
        use imbl::ordmap::DiffItem;
        self.rows.diff(&other.rows).map(|difference| match difference {
            DiffItem::Add(id, new) => (*id, None, Some(&*new.row)),
            DiffItem::Update { old: (id, old), new: (_, new) } => (*id, Some(&*old.row), Some(&*new.row)),
            DiffItem::Remove(id, old) => (*id, Some(&*old.row), None),
        })
    }
}

/// Identity, for [`Table::differences`]: a shared row is never changed in place.
impl<R> PartialEq for Entry<R> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.row, &other.row)
    }
}
