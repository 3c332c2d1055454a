//! `one-leader`: a term has at most one leader (Ongaro and Ousterhout 2014, “Election Safety”), over all nodes that ever existed.

use std::collections::BTreeMap;

use bursar_raft::RaftRole;

use super::election_events::{ElectionEvent, ElectionEventKind};
use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

/// The leader of each term.
#[derive(Debug, Default)]
pub struct Leaders {
    led: BTreeMap<u64, u64>,
}

impl Leaders {
    pub(super) fn check_new(&mut self, fleet: &Fleet, election_events: &[ElectionEvent]) -> Result<(), InvariantViolation> {
        for event in election_events {
            if let ElectionEventKind::Elected { term, node } = event.kind {
                self.leads(term, node)?;
            }
        }
        for member in &fleet.authority_nodes {
            let Some((_, node)) = member.running() else { continue };
            let status = node.status();
            if status.role == RaftRole::Leader {
                self.leads(status.term, member.id())?;
            }
        }
        Ok(())
    }

    fn leads(&mut self, term: u64, node: u64) -> Result<(), InvariantViolation> {
        let leader = *self.led.entry(term).or_insert(node);
        if leader != node {
            return Err(broken("one-leader", format!("nodes {leader} and {node} both lead in term {term}")));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_leader_of_an_earlier_term_is_reported() {
        let mut leaders = Leaders::default();
        for (term, node) in [(1, 1), (3, 2), (3, 2), (4, 1)] {
            assert_eq!(leaders.leads(term, node), Ok(()));
        }
        let broken = leaders.leads(3, 1).unwrap_err();
        assert_eq!((broken.invariant.as_str(), broken.detail.as_str()), ("one-leader", "nodes 2 and 1 both lead in term 3"));
    }
}
