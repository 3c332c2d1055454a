//! Compares the leader's clock with the clocks of its quorum, and selects a better leader if it is wrong.

use std::collections::BTreeMap;

use crate::nouns::AuthorityNodeId;

/// The maximum difference between the leader's clock and those of its quorum, in milliseconds.
pub const SKEW_MS_MAX: u64 = 5_000;

/// The clock measurements of the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockOffsets {
    /// The number of voters, including the leader.
    pub voters: usize,
    /// The offsets of the other voters' clocks from the leader's, in milliseconds. Positive if they are ahead. Voters that did
    /// not answer are missing.
    pub ahead_ms: BTreeMap<AuthorityNodeId, i64>,
}

/// The result of comparing the leader's clock with those of its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The leader is the only voter.
    Alone,
    /// Too few voters answered.
    TooFew,
    /// The leader's clock is correct.
    Confirmed,
    /// The leader's clock is wrong.
    Wrong {
        /// How far the quorum's clocks are ahead of the leader's, in milliseconds. Negative if they are behind.
        ahead_ms: i64,
    },
    /// The clocks are split into two halves that contradict each other, or could be if all voters had answered.
    Undecided {
        /// The offset of the earlier half from the leader's clock, in milliseconds.
        earlier_ms: i64,
        /// The offset of the later half from the leader's clock, in milliseconds.
        later_ms: i64,
    },
}

/// Compares the leader's clock with those of its quorum.
pub fn compare(observed: &ClockOffsets) -> Comparison {
    if observed.voters <= 1 {
        return Comparison::Alone;
    }
    let clocks = sorted_clocks(observed);
    let Some(middle) = Middle::of_all_voters(&clocks, observed.voters) else { return Comparison::TooFew };
    if is_near(middle.earlier, 0) && is_near(middle.later, 0) {
        return Comparison::Confirmed;
    }
    if middle.excludes_leader() && is_near(middle.earlier, middle.later) {
        return Comparison::Wrong { ahead_ms: middle.earlier };
    }
    // A node without a confirmed time takes one of these, so neither may come from a single wrong clock of another node. Its own
    // clock counts if that may be the median, because a time that is too early can be corrected.
    let answered = Middle::of(&clocks, 0);
    Comparison::Undecided { earlier_ms: answered.earlier.min(middle.earlier.max(0)), later_ms: answered.later }
}

/// Whether more than half of all voters agree with the leader's clock, so that no further answer can change the result.
/// Otherwise, wait until all voters have answered or timed out, because the first few answers may come from wrong clocks.
pub fn is_settled(observed: &ClockOffsets) -> bool {
    let agreeing = observed.ahead_ms.values().filter(|ahead_ms| is_near(**ahead_ms, 0)).count() + 1;
    agreeing > observed.voters / 2
}

/// The two clocks between which the median lies. Both are the same if an odd number of voters have all answered.
#[derive(Clone, Copy)]
struct Middle {
    earlier: i64,
    later: i64,
}

impl Middle {
    /// Whatever the silent voters show. Otherwise a minority of wrong clocks could decide. `None` if too few answered.
    fn of_all_voters(sorted_clocks: &[i64], voters: usize) -> Option<Self> {
        (sorted_clocks.len() > voters / 2).then(|| Self::of(sorted_clocks, voters.saturating_sub(sorted_clocks.len())))
    }

    fn of(sorted_clocks: &[i64], silent: usize) -> Self {
        let voters = sorted_clocks.len() + silent;
        Self { earlier: sorted_clocks[(voters - 1) / 2 - silent], later: sorted_clocks[voters / 2] }
    }

    fn excludes_leader(self) -> bool {
        !is_near(self.earlier, 0) && !is_near(self.later, 0) && self.earlier.signum() == self.later.signum()
    }
}

/// With that of the leader.
fn sorted_clocks(observed: &ClockOffsets) -> Vec<i64> {
    let mut clocks: Vec<i64> = observed.ahead_ms.values().copied().chain([0]).collect();
    clocks.sort_unstable();
    clocks
}

const fn is_near(median: i64, clock: i64) -> bool {
    median.abs_diff(clock) <= SKEW_MS_MAX
}

/// The voters to which the leader can transfer the leadership, because their clocks are close to the quorum's median. Empty if
/// the leader's own clock is close enough or too few voters answered. With only two clocks it is unknown which one is wrong.
pub fn transfer_targets(observed: &ClockOffsets) -> Vec<AuthorityNodeId> {
    let middle = Middle::of_all_voters(&sorted_clocks(observed), observed.voters);
    let Some(middle) = middle.filter(|middle| middle.excludes_leader()) else { return Vec::new() };
    // A node that is close to either of the two qualifies.
    let is_near = |clock: i64| is_near(middle.earlier, clock) || is_near(middle.later, clock);
    observed.ahead_ms.iter().filter(|(_, ahead)| is_near(**ahead)).map(|(node, _)| *node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: [u64; 0] = [];

    fn observed(voters: usize, ahead_ms: &[i64]) -> ClockOffsets {
        let ahead_ms = (2..).zip(ahead_ms).map(|(node, ahead)| (AuthorityNodeId(node), *ahead)).collect();
        ClockOffsets { voters, ahead_ms }
    }

    fn transfer_targets_of(voters: usize, ahead_ms: &[i64]) -> Vec<u64> {
        transfer_targets(&observed(voters, ahead_ms)).into_iter().map(|node| node.0).collect()
    }

    #[test]
    fn quorum_confirms_or_corrects_leader_clock() {
        let compared = |voters, ahead_ms: &[i64]| compare(&observed(voters, ahead_ms));
        assert_eq!(compared(1, &[]), Comparison::Alone);
        assert_eq!(compared(3, &[]), Comparison::TooFew);
        assert_eq!(compared(3, &[4_000]), Comparison::Confirmed);
        assert_eq!(compared(3, &[4_000, 90_000]), Comparison::Confirmed);
        assert_eq!(compared(3, &[-90_000, -89_000]), Comparison::Wrong { ahead_ms: -89_000 });
        assert_eq!(compared(3, &[-90_000]), Comparison::Undecided { earlier_ms: -90_000, later_ms: 0 });
        assert_eq!(compared(2, &[90_000]), Comparison::Undecided { earlier_ms: 0, later_ms: 90_000 });
    }

    #[test]
    fn minority_of_wrong_clocks_decides_nothing() {
        assert_eq!(compare(&observed(5, &[90_000, 90_000])), Comparison::Undecided { earlier_ms: 0, later_ms: 90_000 });
        assert_eq!(compare(&observed(5, &[-90_000, 90_000])), Comparison::Undecided { earlier_ms: 0, later_ms: 0 });
        for ahead_ms in [[90_000, 90_000], [0, 90_000], [-90_000, 90_000]] {
            assert_eq!(transfer_targets_of(5, &ahead_ms), NONE, "{ahead_ms:?}");
        }
        assert_eq!(compare(&observed(5, &[0, 0])), Comparison::Confirmed);
        assert_eq!(compare(&observed(5, &[90_000; 3])), Comparison::Wrong { ahead_ms: 90_000 });
    }

    #[test]
    fn second_wrong_clock_does_not_correct_the_leader() {
        let expected = Comparison::Undecided { earlier_ms: 60_000, later_ms: 90_000 };
        assert_eq!(compare(&observed(5, &[60_000, 90_000, 90_000])), expected);
    }

    #[test]
    fn single_wrong_clock_is_no_candidate_for_the_time() {
        for wrong_ms in [-90_000, 90_000] {
            assert_eq!(compare(&observed(5, &[0, wrong_ms])), Comparison::Undecided { earlier_ms: 0, later_ms: 0 });
        }
    }

    #[test]
    fn only_an_agreeing_majority_settles_early() {
        assert!(is_settled(&observed(1, &[])));
        assert!(is_settled(&observed(3, &[0])));
        assert!(is_settled(&observed(5, &[0, 90_000, 0])));
        // The voters with correct clocks may not have answered yet.
        for early in [vec![], vec![90_000, 90_000], vec![0], vec![0, 90_000]] {
            assert!(!is_settled(&observed(5, &early)), "{early:?}");
        }
    }

    #[test]
    fn leader_with_wrong_clock_is_replaced() {
        assert_eq!(transfer_targets_of(3, &[6_000, 6_100]), [2, 3]);
        assert_eq!(transfer_targets_of(3, &[-9_000, -6_000]), [2, 3]);
        assert_eq!(transfer_targets_of(3, &[60_000, 6_000]), [3], "the clock of node 2 is wrong, too");
        assert_eq!(transfer_targets_of(5, &[8_000, 7_000, 9_000, 60_000]), [2, 3, 4]);
        assert_eq!(transfer_targets_of(3, &[i64::MIN, i64::MIN]), [2, 3]);
    }

    #[test]
    fn leader_with_correct_clock_stays() {
        assert_eq!(transfer_targets_of(3, &[5_000, 5_000]), NONE);
        assert_eq!(transfer_targets_of(3, &[90_000, 0]), NONE, "the clock of node 2 is wrong");
        assert_eq!(transfer_targets_of(3, &[90_000, -90_000]), NONE);
        assert_eq!(transfer_targets_of(4, &[90_000, 90_000, 4_000]), NONE, "two clocks agree with the leader and two do not");
    }

    #[test]
    fn too_few_clocks_are_inconclusive() {
        assert_eq!(transfer_targets_of(1, &[]), NONE);
        assert_eq!(transfer_targets_of(2, &[90_000]), NONE, "with two clocks it is unknown which one is wrong");
        assert_eq!(transfer_targets_of(3, &[90_000]), NONE);
        assert_eq!(transfer_targets_of(5, &[90_000]), NONE);
    }
}
