//! A limit for all callers together, and a lower one for each, so that one caller cannot exclude the others.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

#[derive(Clone, Copy, Debug)]
pub struct QuotaLimits {
    pub node: usize,
    pub caller: usize,
    /// What each caller can use even if the limit of the node is reached.
    pub guaranteed: usize,
}

/// The limit that was reached, with its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    Node(usize),
    Caller(usize),
}

/// The use of a resource by each caller. `C` identifies a caller.
///
/// Further use is refused once a limit is reached. The last amount may exceed it, so no amount is too large to be granted.
pub struct Quota<C> {
    limits: QuotaLimits,
    used: Mutex<Used<C>>,
}

struct Used<C> {
    total: usize,
    by_caller: BTreeMap<C, usize>,
}

/// An amount that a caller uses, released on drop.
pub struct QuotaPermit<C: Copy + Ord> {
    quota: Arc<Quota<C>>,
    caller: C,
    /// Changed only while the quota is locked.
    amount: AtomicUsize,
}

impl<C: Copy + Ord> Quota<C> {
    pub fn new(limits: QuotaLimits) -> Arc<Self> {
        Arc::new(Self { limits, used: Mutex::new(Used { total: 0, by_caller: BTreeMap::new() }) })
    }

    /// The amount that all callers use.
    pub fn total(&self) -> usize {
        self.used().total
    }

    pub fn acquire(self: &Arc<Self>, caller: C, amount: usize) -> Result<QuotaPermit<C>, Reached> {
        let permit = QuotaPermit { quota: Arc::clone(self), caller, amount: AtomicUsize::new(0) };
        permit.grow(amount).map(|()| permit)
    }

    fn used(&self) -> MutexGuard<'_, Used<C>> {
        // Every statement leaves the counts consistent, so a poisoned lock can be used.
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<C: Copy + Ord> QuotaPermit<C> {
    /// Adds to the amount, unless a limit is reached.
    pub fn grow(&self, more: usize) -> Result<(), Reached> {
        let (limits, mut used) = (self.quota.limits, self.quota.used());
        let own = used.by_caller.get(&self.caller).copied().unwrap_or_default();
        if own >= limits.caller {
            return Err(Reached::Caller(limits.caller));
        }
        if used.total >= limits.node && own + more > limits.guaranteed {
            return Err(Reached::Node(limits.node));
        }
        self.record(&mut used, self.amount.load(Relaxed) + more);
        Ok(())
    }

    /// Replaces the amount, regardless of the limits.
    pub fn set(&self, amount: usize) {
        self.record(&mut self.quota.used(), amount);
    }

    fn record(&self, used: &mut Used<C>, amount: usize) {
        let former = self.amount.swap(amount, Relaxed);
        used.total = used.total - former + amount;
        let own = used.by_caller.entry(self.caller).or_default();
        *own = *own - former + amount;
        if *own == 0 {
            used.by_caller.remove(&self.caller);
        }
    }
}

impl<C: Copy + Ord> Drop for QuotaPermit<C> {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_node_still_grants_the_guaranteed_amount() {
        let quota = Quota::new(QuotaLimits { node: 20, caller: 10, guaranteed: 2 });
        let acquire = |caller: u64, amount| quota.acquire(caller, amount);
        let large = [1, 2].map(|caller| acquire(caller, 11).ok());
        assert_eq!((acquire(1, 1).err(), acquire(3, 3).err()), (Some(Reached::Caller(10)), Some(Reached::Node(20))));
        let small = acquire(3, 2).ok();
        assert_eq!((acquire(3, 1).err(), quota.total()), (Some(Reached::Node(20)), 24));
        drop((large, small));
        assert!(quota.total() == 0 && quota.used().by_caller.is_empty());
    }
}
