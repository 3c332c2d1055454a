//! `no-leader-after-restart`: a node does not stay leader over a restart. It starts as a follower and must be elected again (Ongaro
//! and Ousterhout 2014, section 5.2), because its quorum may have elected another leader meanwhile.

use std::collections::BTreeMap;

use bursar_raft::RaftRole;

use super::election_events::{ElectionEvent, ElectionEventKind};
use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

/// The terms in which each process was leader.
#[derive(Debug, Default)]
pub struct Terms {
    led: BTreeMap<String, Led>,
}

/// The latest terms in which a process was leader, or 0.
#[derive(Debug, Default)]
struct Led {
    /// The term of its last election.
    elected: u64,
    /// The last term in which its status showed it as leader.
    observed: u64,
    /// The last term in which it was leader before its last start.
    before_start: u64,
}

impl Terms {
    pub(super) fn check_new(&mut self, fleet: &Fleet, election_events: &[ElectionEvent]) -> Result<(), InvariantViolation> {
        for event in election_events {
            let led = self.led.entry(event.process.clone()).or_default();
            match event.kind {
                ElectionEventKind::Found(_) => led.record_start(),
                ElectionEventKind::Elected { term, .. } => {
                    led.record_election(term).map_err(|detail| violation(&event.process, &detail))?
                }
                ElectionEventKind::Durable(_) => {}
            }
        }
        for member in &fleet.authority_nodes {
            let Some((_, node)) = member.running() else { continue };
            let (status, process) = (node.status(), &member.location.process);
            if status.role == RaftRole::Leader {
                let led = self.led.entry(process.clone()).or_default();
                led.observe_leader(status.term).map_err(|detail| violation(process, &detail))?;
            }
        }
        Ok(())
    }
}

impl Led {
    fn record_start(&mut self) {
        self.before_start = self.elected.max(self.observed);
    }

    fn record_election(&mut self, term: u64) -> Result<(), String> {
        if term <= self.elected {
            return Err(format!("was elected in term {}, and again in term {term}", self.elected));
        }
        self.elected = term;
        Ok(())
    }

    fn observe_leader(&mut self, term: u64) -> Result<(), String> {
        if term <= self.before_start {
            return Err(format!("was restarted, and is still leader in term {term}"));
        }
        self.observed = term.max(self.observed);
        Ok(())
    }
}

fn violation(process: &str, detail: &str) -> InvariantViolation {
    broken("no-leader-after-restart", format!("{process} {detail}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_node_leads_only_in_a_later_term() {
        let mut led = Led::default();
        led.record_start();
        assert_eq!(led.record_election(2).and_then(|()| led.observe_leader(2)), Ok(()));
        assert_eq!(led.observe_leader(2), Ok(()), "it is still leader");
        led.record_start();
        assert_eq!(led.observe_leader(2), Err("was restarted, and is still leader in term 2".to_owned()));
        assert_eq!(led.record_election(3).and_then(|()| led.observe_leader(3)), Ok(()));
    }

    #[test]
    fn unobserved_leadership_counts_too() {
        let mut led = Led::default();
        assert_eq!(led.record_election(2), Ok(()));
        led.record_start();
        assert!(led.observe_leader(2).is_err());
        assert_eq!(led.record_election(2), Err("was elected in term 2, and again in term 2".to_owned()));
    }
}
