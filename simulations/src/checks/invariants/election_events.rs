//! Votes and elections that authority nodes report at code points. This includes states that last only for a moment.

use std::fmt;

use crate::machine::host::PointReport;
use crate::system::fleet::Fleet;

/// An event of one process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionEvent {
    pub process: String,
    pub kind: ElectionEventKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionEventKind {
    /// A node has started and found this vote.
    Found(Vote),
    /// A vote has become durable.
    Durable(Vote),
    /// A node has become leader.
    Elected {
        term: u64,
        /// The id of the node.
        node: u64,
    },
}

/// A Raft vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    /// 0 before the first vote.
    pub term: u64,
    /// The id of the node that was voted for.
    pub candidate: u64,
    /// Whether a quorum is known to have granted the vote.
    pub committed: bool,
}

/// Returns the events since the last call, in order for each process.
pub fn take_from(fleet: &Fleet) -> Vec<ElectionEvent> {
    let locations = fleet.authority_nodes.iter().map(|member| &member.location);
    let event_of = |process: &String, report: PointReport| {
        Some(ElectionEvent { process: process.clone(), kind: ElectionEventKind::of(report)? })
    };
    locations
        .flat_map(|location| {
            location
                .host
                .take_point_reports(&location.process)
                .into_iter()
                .filter_map(|report| event_of(&location.process, report))
        })
        .collect()
}

impl ElectionEventKind {
    /// Parses the numbers reported at a code point. Returns `None` for other code points.
    fn of((point, numbers): PointReport) -> Option<Self> {
        match (point, &numbers[..]) {
            ("vote.loaded", &[term, candidate, committed]) => {
                Some(Self::Found(Vote { term, candidate, committed: committed != 0 }))
            }
            ("vote.durable", &[term, candidate, committed]) => {
                Some(Self::Durable(Vote { term, candidate, committed: committed != 0 }))
            }
            ("leader.elected", &[term, node]) => Some(Self::Elected { term, node }),
            _ => None,
        }
    }
}

impl fmt::Display for Vote {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "vote of term {} for node {}", self.term, self.candidate)?;
        if self.committed { formatter.write_str(", granted by a quorum") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_parsed_by_code_point() {
        let vote = Vote { term: 4, candidate: 2, committed: true };
        assert_eq!(ElectionEventKind::of(("vote.loaded", vec![4, 2, 1])), Some(ElectionEventKind::Found(vote)));
        assert_eq!(
            ElectionEventKind::of(("vote.durable", vec![4, 2, 0])),
            Some(ElectionEventKind::Durable(Vote { committed: false, ..vote }))
        );
        assert_eq!(ElectionEventKind::of(("leader.elected", vec![4, 2])), Some(ElectionEventKind::Elected { term: 4, node: 2 }));
        assert_eq!(ElectionEventKind::of(("log.synced", vec![4])), None);
        assert_eq!(vote.to_string(), "vote of term 4 for node 2, granted by a quorum");
    }
}
