//! The ranges that were served without a check, because only a whole object has a hash.
//!
//! restic authenticates what it reads, and asks again for bytes that are wrong. So an object is verified before a range of it is served
//! a second time, and a restore from intact objects costs nothing. For other clients, the objects are verified in the background.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use bursar_domain::archive::CopyId;
use bursar_protocol::ObjectName;

use super::ArchiveStore;

/// Beyond these limits, the oldest are left to the scrub. They take about 6 MB.
const OBJECTS_MAX: usize = 10_000;
const RANGES_PER_OBJECT_MAX: usize = 16;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadObject {
    pub(super) copy: CopyId,
    pub(super) name: ObjectName,
}

#[derive(Default)]
pub(super) struct UncheckedReads {
    ranges: BTreeMap<ReadObject, VecDeque<Range<u64>>>,
    /// The keys of `ranges`, oldest first.
    order: VecDeque<ReadObject>,
}

impl UncheckedReads {
    fn add(&mut self, object: ReadObject, range: Range<u64>) -> bool {
        if !self.ranges.contains_key(&object) {
            if self.order.len() == OBJECTS_MAX
                && let Some(oldest) = self.order.pop_front()
            {
                self.ranges.remove(&oldest);
            }
            self.order.push_back(object.clone());
        }
        let served = self.ranges.entry(object).or_default();
        if served.iter().any(|served| served.start <= range.start && range.end <= served.end) {
            // The caller verifies the object now.
            served.clear();
            return true;
        }
        if served.len() == RANGES_PER_OBJECT_MAX {
            served.pop_front();
        }
        served.push_back(range);
        false
    }

    pub(super) fn oldest(&self) -> Option<ReadObject> {
        self.order.front().cloned()
    }

    pub(super) fn remove_oldest(&mut self, object: &ReadObject) {
        if self.order.front() == Some(object) {
            self.order.pop_front();
            self.ranges.remove(object);
        }
    }
}

impl ArchiveStore {
    /// Notes that a part of an object is served. Returns whether these bytes were served before.
    pub(crate) fn note_range(&self, copy: CopyId, name: &ObjectName, range: Range<u64>) -> bool {
        let is_repeated = self.account(|accounts| accounts.unchecked.add(ReadObject { copy, name: name.clone() }, range));
        self.0.range_served.notify_one();
        is_repeated
    }
}
