//! The last known capacity, usage and readability of the store points.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use bursar_domain::{
    Level, StorePointId,
    store_point::{self, WriteObstacle},
};
use bursar_net::Space;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode, Capacity};
use tokio::sync::watch;

#[derive(Debug, Default)]
pub struct DiskUsage {
    store_points: Mutex<BTreeMap<StorePointId, Usage>>,
    /// Whether the last check of a store point could read its directory. It has no entry before its first check.
    readable: watch::Sender<BTreeMap<StorePointId, bool>>,
    /// Whether the archive stores count the bytes of their store points.
    expects_counts: AtomicBool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    space: Option<Space>,
    write_obstacle: Option<WriteObstacle>,
    used: Option<u64>,
    /// The bytes that the archive store counts. They replace `used`, whose measurement visits every file.
    counted: Option<u64>,
}

impl DiskUsage {
    /// Sets the space of the file system; `None` if it could not be read.
    pub fn set_space(&self, store_point: StorePointId, space: Option<Space>) {
        self.store_points().entry(store_point).or_default().space = space;
    }

    pub fn set_write_obstacle(&self, store_point: StorePointId, obstacle: Option<WriteObstacle>) {
        self.store_points().entry(store_point).or_default().write_obstacle = obstacle;
    }

    pub(super) fn write_obstacle(&self, store_point: StorePointId) -> Option<WriteObstacle> {
        self.store_points().get(&store_point)?.write_obstacle
    }

    /// Sets the disk usage of a store point in bytes.
    pub fn set_used(&self, store_point: StorePointId, used: u64) {
        self.store_points().entry(store_point).or_default().used = Some(used);
    }

    pub(super) fn expect_counts(&self) {
        self.expects_counts.store(true, Relaxed);
    }

    pub fn expects_counts(&self) -> bool {
        self.expects_counts.load(Relaxed)
    }

    /// Sets the first complete count of the archive store.
    pub(super) fn start_counting(&self, store_point: StorePointId, bytes: u64) {
        self.store_points().entry(store_point).and_modify(|usage| usage.counted = Some(bytes));
    }

    /// Has no effect before [`start_counting`](Self::start_counting).
    pub(super) fn update_counted(&self, store_point: StorePointId, bytes: u64) {
        self.store_points().entry(store_point).and_modify(|usage| usage.counted = usage.counted.and(Some(bytes)));
    }

    pub fn is_counted(&self, store_point: StorePointId) -> bool {
        self.store_points().get(&store_point).is_some_and(|usage| usage.counted.is_some())
    }

    pub(super) fn space(&self, store_point: StorePointId) -> Option<store_point::Space> {
        let Space { total, free, device, .. } = self.store_points().get(&store_point)?.space?;
        Some(store_point::Space { total_bytes: total, free_bytes: free, file_system: device })
    }

    pub fn set_readable(&self, store_point: StorePointId, is_readable: bool) {
        self.readable.send_if_modified(|checked| checked.insert(store_point, is_readable) != Some(is_readable));
    }

    pub(super) fn is_readable(&self, store_point: StorePointId) -> bool {
        self.readable.borrow().get(&store_point) == Some(&true)
    }

    /// A server that has just started serves requests before its first check. Clients retry only while it is busy.
    pub(super) fn offline_refusal(&self, store_point: StorePointId) -> ArchiveRefusal {
        if self.readable.borrow().get(&store_point) == Some(&false) {
            ArchiveRefusalCode::StorePointOffline.because(format!("{store_point} is offline"))
        } else {
            ArchiveRefusalCode::ServerBusy.because(format!("the server has not checked {store_point} yet"))
        }
    }

    pub(super) async fn wait_for_check(&self, store_point: StorePointId) {
        // `self` holds the sender, so waiting cannot fail.
        let _ = self.readable.subscribe().wait_for(|checked| checked.contains_key(&store_point)).await;
    }

    pub(super) async fn wait_for_readable(&self, store_point: StorePointId, expected: bool) {
        // `self` holds the sender, so waiting cannot fail.
        let _ = self.readable.subscribe().wait_for(|checked| (checked.get(&store_point) == Some(&true)) == expected).await;
    }

    /// Removes a store point.
    pub fn remove_store_point(&self, store_point: StorePointId) {
        self.store_points().remove(&store_point);
        self.readable.send_if_modified(|checked| checked.remove(&store_point).is_some());
    }

    /// The capacities that are completely known, in the form for a cluster at `level`.
    pub fn capacities(&self, level: Level) -> BTreeMap<StorePointId, Capacity> {
        let complete = |usage: &Usage| {
            let Space { total, free, device, .. } = usage.space?;
            let device = (level >= Level::SECOND).then_some(device);
            Some(Capacity { total, free, used: usage.counted.or(usage.used)?, device })
        };
        self.store_points().iter().filter_map(|(store_point, usage)| Some((*store_point, complete(usage)?))).collect()
    }

    fn store_points(&self) -> MutexGuard<'_, BTreeMap<StorePointId, Usage>> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.store_points.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_point_is_offline_only_after_a_failed_check() {
        let (usage, id) = (DiskUsage::default(), StorePointId(1));
        assert_eq!((usage.is_readable(id), usage.offline_refusal(id).code), (false, ArchiveRefusalCode::ServerBusy));
        usage.set_readable(id, false);
        assert_eq!((usage.is_readable(id), usage.offline_refusal(id).code), (false, ArchiveRefusalCode::StorePointOffline));
        // The check can end between the two calls of a request.
        usage.set_readable(id, true);
        assert_eq!((usage.is_readable(id), usage.offline_refusal(id).code), (true, ArchiveRefusalCode::ServerBusy));
    }
}
