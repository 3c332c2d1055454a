//! `no-node-id-reuse`: a node that restarts under its old id with new stores is rejected by all others. It has forgotten its votes,
//! so it must not connect to the others, receive log entries, or vote.
//!
//! A node that does not know yet that the id was assigned accepts it. That is correct, because its certificate is valid.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::{InvariantViolation, broken};
use crate::simulation::CHECK_INTERVAL;
use crate::system::fleet::Fleet;

const NAME: &str = "no-node-id-reuse";

/// What each node knew at the last check.
#[derive(Debug, Default)]
pub struct ReusedIds {
    checked_at: Option<Instant>,
    others: BTreeMap<String, Other>,
    /// The number of connections by process and start.
    connections: BTreeMap<(String, u32), u64>,
}

/// A node that runs under its old id with new stores.
#[derive(Clone, Debug)]
struct NodeWithReusedId {
    process: String,
    start: u32,
    id: u64,
    /// The number of connections that other nodes have accepted.
    connections: u64,
    last_log: Option<u64>,
    term: u64,
}

/// Another running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Other {
    start: u32,
    /// The node knows that all ids below this one are assigned.
    next_number: u64,
}

impl ReusedIds {
    pub(super) fn check_new(&mut self, fleet: &Fleet) -> Result<(), InvariantViolation> {
        // A node counts a connection some time after it was accepted. The time between two checks allows for that.
        if self.checked_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL) {
            return Ok(());
        }
        self.checked_at = Some(Instant::now());
        let running = fleet.authority_nodes.iter().filter_map(|member| Some((member, member.running()?)));
        let others = running.map(|(member, (start, node))| {
            (member.location.process.clone(), Other { start, next_number: node.latest().next().authority_node })
        });
        let reused_ids = fleet.authority_nodes.iter().filter_map(|member| Some((member, member.with_reused_id()?)));
        let reused_ids = reused_ids.map(|(member, (start, node))| {
            let status = node.status();
            NodeWithReusedId {
                process: member.location.process.clone(),
                start,
                id: status.id.0,
                connections: node.counters().connections_made,
                last_log: status.last_log,
                term: status.term,
            }
        });
        self.check(reused_ids.collect(), others.collect())
    }

    fn check(&mut self, reused_ids: Vec<NodeWithReusedId>, others: BTreeMap<String, Other>) -> Result<(), InvariantViolation> {
        for NodeWithReusedId { process, start, id, connections, last_log, term } in reused_ids {
            let violation =
                |what: String| Err(broken(NAME, format!("{process} lost its stores, and under its old id {id} {what}")));
            if let Some(entry) = last_log {
                return violation(format!("received the log up to entry {entry}"));
            }
            if term > 0 {
                return violation(format!("takes part in term {term}"));
            }
            let before = self.connections.insert((process.clone(), start), connections).unwrap_or(0);
            if connections > before && self.all_knew(id, &others) {
                return violation("was accepted by another node".to_owned());
            }
        }
        self.others = others;
        Ok(())
    }

    /// Reports whether all running nodes have run since the last check, and knew the id then.
    fn all_knew(&self, id: u64, others: &BTreeMap<String, Other>) -> bool {
        others.iter().all(|(process, now)| {
            self.others.get(process).is_some_and(|before| before.start == now.start && id < before.next_number)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_reused_id() -> NodeWithReusedId {
        NodeWithReusedId { process: "authority-3".into(), start: 2, id: 3, connections: 0, last_log: None, term: 0 }
    }

    fn others(start: u32, next_number: u64) -> BTreeMap<String, Other> {
        [("authority-1".to_owned(), Other { start, next_number })].into()
    }

    fn after_one_check(others: BTreeMap<String, Other>) -> ReusedIds {
        let mut reused_ids = ReusedIds::default();
        reused_ids.check(vec![with_reused_id()], others).unwrap();
        reused_ids
    }

    #[test]
    fn rejected_node_passes() {
        let mut reused_ids = after_one_check(others(1, 4));
        assert_eq!(reused_ids.check(vec![with_reused_id()], others(1, 4)), Ok(()));
    }

    #[test]
    fn node_accepted_by_an_informed_node_is_reported() {
        let accepted = || vec![NodeWithReusedId { connections: 1, ..with_reused_id() }];
        let broken = after_one_check(others(1, 4)).check(accepted(), others(1, 4)).unwrap_err();
        assert_eq!(broken.invariant, NAME);
        assert!(broken.detail.ends_with("was accepted by another node"), "{broken}");
        // A node that did not know the id at the last check, or was restarted since, may accept the connection.
        assert_eq!(after_one_check(others(1, 3)).check(accepted(), others(1, 4)), Ok(()));
        assert_eq!(after_one_check(others(1, 4)).check(accepted(), others(2, 4)), Ok(()));
        assert_eq!(after_one_check(BTreeMap::new()).check(accepted(), others(1, 4)), Ok(()));
    }

    #[test]
    fn node_that_receives_entries_or_votes_is_reported() {
        for (node, expected) in [
            (NodeWithReusedId { last_log: Some(7), ..with_reused_id() }, "received the log up to entry 7"),
            (NodeWithReusedId { term: 2, ..with_reused_id() }, "takes part in term 2"),
        ] {
            let broken = ReusedIds::default().check(vec![node], others(1, 3)).unwrap_err();
            assert!(broken.detail.ends_with(expected), "{broken}");
        }
    }
}
