//! The uploads and downloads of release files in progress, and their limits.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bursar_domain::ObjectRef;

use crate::http::failure::Failure;

/// A caller can use one of this many shares of the transfers. Another one is reserved for uploads, because the machines cannot
/// install a release before its files are uploaded.
const SHARES: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Upload,
    Download,
}

/// The transfers in progress on this node.
pub(crate) struct Transfers {
    max: usize,
    /// The number of transfers of each user, of each token without a user, and of each device.
    by_caller: Mutex<BTreeMap<ObjectRef, usize>>,
}

/// The permit for a transfer, released on drop.
pub(crate) struct TransferPermit {
    transfers: Arc<Transfers>,
    caller: ObjectRef,
}

impl Transfers {
    /// Allows `max` transfers at a time.
    pub(crate) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, by_caller: Mutex::default() })
    }

    /// The number of transfers in progress.
    pub(crate) fn count(&self) -> usize {
        self.by_caller().values().sum()
    }

    pub(crate) fn permit(self: &Arc<Self>, caller: ObjectRef, direction: Direction) -> Result<TransferPermit, Failure> {
        let share = self.max / SHARES;
        let max = match direction {
            Direction::Upload => self.max,
            // Many devices must not keep administrators from downloading.
            Direction::Download if matches!(caller, ObjectRef::Device(_)) => self.max - 2 * share,
            Direction::Download => self.max - share,
        };
        let mut by_caller = self.by_caller();
        if by_caller.get(&caller).is_some_and(|own| *own >= share.max(1)) {
            return Err(Failure::at_limit(share.max(1), "transfers of release files for this client"));
        }
        if by_caller.values().sum::<usize>() >= max {
            return Err(Failure::at_limit(max, "transfers of release files"));
        }
        *by_caller.entry(caller).or_default() += 1;
        Ok(TransferPermit { transfers: Arc::clone(self), caller })
    }

    fn by_caller(&self) -> MutexGuard<'_, BTreeMap<ObjectRef, usize>> {
        // Every statement leaves the counts consistent, so a poisoned lock can be used.
        self.by_caller.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for TransferPermit {
    fn drop(&mut self) {
        let mut by_caller = self.transfers.by_caller();
        if let Some(own) = by_caller.get_mut(&self.caller) {
            *own -= 1;
            if *own == 0 {
                by_caller.remove(&self.caller);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use bursar_domain::{DeviceId, TokenId, UserId};
    use tokio::time::Instant;

    use super::*;
    use crate::auth::authentication::Caller;

    fn caller(token: u64, user: Option<u64>) -> ObjectRef {
        Caller { token: TokenId(token), user: user.map(UserId), permission: None, deadline: Instant::now() }.owner()
    }

    /// Begins as many transfers as possible.
    fn fill(transfers: &Arc<Transfers>, caller: ObjectRef, direction: Direction) -> Vec<TransferPermit> {
        from_fn(|| transfers.permit(caller, direction).ok()).collect()
    }

    #[test]
    fn devices_leave_downloads_for_administrators() {
        let transfers = Transfers::new(32);
        let devices = [1, 2, 3].map(|device| fill(&transfers, DeviceId(device).into(), Direction::Download));
        assert_eq!(devices.each_ref().map(Vec::len), [8, 8, 0]);
        assert_eq!(fill(&transfers, caller(1, None), Direction::Download).len(), 8);
    }

    #[test]
    fn callers_share_the_transfers_and_leave_some_for_uploads() {
        let transfers = Transfers::new(32);
        // All tokens of a user count together.
        let first = fill(&transfers, caller(1, Some(1)), Direction::Download);
        assert!(first.len() == 8 && fill(&transfers, caller(2, Some(1)), Direction::Upload).is_empty());
        let others = [3, 4, 5].map(|token| fill(&transfers, caller(token, None), Direction::Download));
        assert_eq!(others.each_ref().map(Vec::len), [8, 8, 0]);
        let uploads = fill(&transfers, caller(5, None), Direction::Upload);
        assert_eq!((uploads.len(), transfers.count()), (8, 32));
        drop((first, others, uploads));
        assert_eq!(transfers.count(), 0);
    }
}
