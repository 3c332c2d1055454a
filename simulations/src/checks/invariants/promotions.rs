//! `no-early-promotion`: a node becomes a voter only after it has caught up. The quorum would otherwise depend on a node that lags
//! behind.

use std::collections::BTreeSet;

use bursar_domain::{AuthorityNodeId, plan::membership::CAUGHT_UP_ENTRIES};
use bursar_raft::RaftRole;

use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

/// The number of entries that may be written between the leader's check and this one.
const SLACK_ENTRIES: u64 = 200;

/// The voters checked so far.
#[derive(Debug, Default)]
pub struct Promotions {
    checked: BTreeSet<AuthorityNodeId>,
}

impl Promotions {
    pub(super) fn check_new(&mut self, fleet: &Fleet) -> Result<(), InvariantViolation> {
        let leaders = fleet.authority_nodes.iter().filter_map(|member| Some(member.running()?.1.status()));
        let Some(leader) = leaders.filter(|status| status.role == RaftRole::Leader).max_by_key(|status| status.term) else {
            return Ok(());
        };
        for voter in &leader.voters {
            if !self.checked.insert(*voter) {
                continue;
            }
            let member = fleet.authority_nodes.iter().find(|member| member.id() == voter.0);
            let Some((_, node)) = member.and_then(|member| member.running()) else { continue };
            let (own, leaders) = (node.status().last_log.unwrap_or(0), leader.last_log.unwrap_or(0));
            if is_behind(own, leaders) {
                return Err(broken(
                    "no-early-promotion",
                    format!("node {voter} became a voter at entry {own}, leader {leader} is at {leaders}", leader = leader.id),
                ));
            }
        }
        Ok(())
    }
}

/// Reports whether a node lags too far behind the leader to become a voter.
fn is_behind(own: u64, leaders: u64) -> bool {
    own + CAUGHT_UP_ENTRIES + SLACK_ENTRIES < leaders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_may_vote_within_the_allowed_lag() {
        let allowed = CAUGHT_UP_ENTRIES + SLACK_ENTRIES;
        assert!(!is_behind(7, 7) && !is_behind(9, 7) && !is_behind(7, 7 + allowed));
        assert!(is_behind(7, 8 + allowed) && is_behind(0, 1 + allowed));
    }
}
