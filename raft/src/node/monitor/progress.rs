//! Finds the nodes that run, but make no progress: a position stays where it is although it is behind.

use std::{collections::BTreeMap, mem, time::Duration};

use bursar_domain::{AuthorityNodeId, authority_node::Stall};

use crate::{
    node::status::{PeerStatus, leader_status},
    types::Metrics,
};

/// A position that has not moved in this many checks, one per second, is stuck. A pause of the process counts as one check.
const CHECKS_MAX: u32 = 5;
const SYNC_MAX: Duration = Duration::from_secs(5);

/// The positions that were behind in the last check, each with the number of checks in which it has not moved.
#[derive(Default)]
pub(super) struct Progress(BTreeMap<(AuthorityNodeId, Stall), (Option<u64>, u32)>);

impl Progress {
    /// Carries out one check. `sync` is the duration of the pending sync of the log.
    pub(super) fn stalls(
        &mut self,
        metrics: &Metrics,
        applied: Option<u64>,
        sync: Option<Duration>,
        is_log_intact: bool,
    ) -> BTreeMap<AuthorityNodeId, Stall> {
        let (own, committed) = (AuthorityNodeId(metrics.id), metrics.local_committed.map(|position| position.index));
        let mut behind = Vec::from_iter((applied < committed).then_some((own, Stall::Behind, applied)));
        if let Some(leader) = leader_status(metrics) {
            let lagging = leader.peers.iter().filter(|peer| peer.responds() && peer.matched < metrics.last_log_index);
            behind.extend(lagging.map(|peer| (peer.id, Stall::Behind, peer.matched)));
            let has_quorum = leader.quorum_last_ack_ms.is_some_and(|age_ms| age_ms <= PeerStatus::RESPONSE_AGE_MS_MAX);
            behind.extend((has_quorum && committed < metrics.last_log_index).then_some((own, Stall::Commit, committed)));
        }
        let mut stalls = self.stuck(behind);
        if sync.is_some_and(|sync| sync >= SYNC_MAX) {
            stalls.insert(own, Stall::Disk);
        } else if !is_log_intact {
            stalls.insert(own, Stall::LogRepair);
        }
        stalls
    }

    fn stuck(&mut self, behind: Vec<(AuthorityNodeId, Stall, Option<u64>)>) -> BTreeMap<AuthorityNodeId, Stall> {
        let (before, mut stuck) = (mem::take(&mut self.0), BTreeMap::new());
        for (node, stall, position) in behind {
            let checks =
                before.get(&(node, stall)).filter(|(was, _)| *was == position).map_or(0, |(_, checks)| checks.saturating_add(1));
            self.0.insert((node, stall), (position, checks));
            if checks >= CHECKS_MAX {
                stuck.entry(node).or_insert(stall);
            }
        }
        stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_stuck_only_if_it_is_behind_and_does_not_move() {
        let (mut progress, [still, moving]) = (Progress::default(), [2, 3].map(AuthorityNodeId));
        let mut check = |position| progress.stuck(vec![(still, Stall::Behind, Some(7)), (moving, Stall::Behind, Some(position))]);
        assert!((0..5).all(|position| check(position).is_empty()));
        assert_eq!(check(5), [(still, Stall::Behind)].into());
        assert_eq!(progress.stuck(Vec::new()), BTreeMap::new(), "it has caught up");
        assert_eq!(progress.stuck(vec![(still, Stall::Behind, Some(7))]), BTreeMap::new(), "a new entry is not overdue");
    }
}
