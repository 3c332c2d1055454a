//! `durable-votes`: a node starts with its latest durable vote or a later one, and never reverts one (Ongaro and Ousterhout
//! 2014, figure 2: `currentTerm` and `votedFor` are persistent). Otherwise it could vote twice in a term.

use std::collections::BTreeMap;

use super::election_events::{ElectionEvent, ElectionEventKind, Vote};
use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

#[derive(Debug, Default)]
pub struct Votes {
    durable: BTreeMap<String, Vote>,
}

impl Votes {
    pub(super) fn check_new(&mut self, fleet: &Fleet, election_events: &[ElectionEvent]) -> Result<(), InvariantViolation> {
        for member in &fleet.authority_nodes {
            let process = &member.location.process;
            // A node that has lost its data has no votes to keep until it is a new member. A damaged write may have
            // held a vote; `one-leader` checks that the node does not vote twice all the same.
            if member.has_lost_data() || member.has_damaged_log() {
                self.durable.remove(process);
                continue;
            }
            let durable = self.durable.entry(process.clone()).or_default();
            let mut own = election_events.iter().filter(|event| event.process == *process);
            own.try_for_each(|event| record(durable, event.kind))
                .map_err(|detail| broken("durable-votes", format!("{process} (node {}) {detail}", member.id())))?;
        }
        Ok(())
    }
}

/// Checks an event, and updates the durable vote.
fn record(durable: &mut Vote, kind: ElectionEventKind) -> Result<(), String> {
    match kind {
        ElectionEventKind::Durable(vote) if !may_follow(*durable, vote) => {
            Err(format!("stores a {vote} after a durable {durable}"))
        }
        ElectionEventKind::Durable(vote) => {
            *durable = vote;
            Ok(())
        }
        ElectionEventKind::Found(vote) if !may_follow(*durable, vote) => {
            Err(format!("starts with a {vote} after a durable {durable}"))
        }
        ElectionEventKind::Found(_) | ElectionEventKind::Elected { .. } => Ok(()),
    }
}

/// Reports whether `other` may follow `durable`: the same vote, one of a later term, or one that a quorum granted in the same
/// term.
fn may_follow(durable: Vote, other: Vote) -> bool {
    other == durable || other.term > durable.term || (other.term == durable.term && other.committed && !durable.committed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(term: u64, candidate: u64) -> Vote {
        Vote { term, candidate, committed: false }
    }

    fn granted(term: u64, candidate: u64) -> Vote {
        Vote { committed: true, ..vote(term, candidate) }
    }

    fn check_votes(events: &[ElectionEventKind]) -> Result<(), String> {
        let mut durable = Vote::default();
        events.iter().try_for_each(|kind| record(&mut durable, *kind))
    }

    #[test]
    fn node_starts_with_its_latest_vote_or_a_later_one() {
        use ElectionEventKind::{Durable, Found};
        let correct = [
            Found(Vote::default()),
            Durable(vote(1, 1)),
            Durable(granted(1, 1)),
            Found(granted(1, 1)),
            Durable(vote(3, 2)),
            Found(vote(3, 2)),
            // The vote was durable, but the node stopped before it could report that.
            Found(granted(3, 1)),
            Durable(granted(3, 1)),
            Found(vote(5, 3)),
        ];
        assert_eq!(check_votes(&correct), Ok(()));
        let forgotten = "starts with a vote of term 3 for node 1 after a durable vote of term 4 for node 1";
        assert_eq!(check_votes(&[Durable(vote(4, 1)), Found(vote(3, 1)), Durable(vote(5, 1))]), Err(forgotten.to_owned()));
    }

    #[test]
    fn vote_for_another_node_in_the_same_term_is_reported() {
        use ElectionEventKind::{Durable, Found};
        let other = "starts with a vote of term 4 for node 2 after a durable vote of term 4 for node 1";
        assert_eq!(check_votes(&[Durable(vote(4, 1)), Found(vote(4, 2))]), Err(other.to_owned()));
        let ungranted = "starts with a vote of term 4 for node 1 after a durable vote of term 4 for node 1, granted by a quorum";
        assert_eq!(check_votes(&[Durable(granted(4, 1)), Found(vote(4, 1))]), Err(ungranted.to_owned()));
        let twice = "stores a vote of term 4 for node 2 after a durable vote of term 4 for node 1";
        assert_eq!(check_votes(&[Durable(vote(4, 1)), Durable(vote(4, 2))]), Err(twice.to_owned()));
    }
}
