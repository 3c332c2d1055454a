//! The coverage of many seeds, which can be saved and merged.
//!
//! Each seed is kept apart. So a seed that is in two files counts once, and the number of seeds in which an item occurred shows
//! how likely other seeds are to miss it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Coverage, Expectation, Gap, Uncovered, all_items};

/// The coverage of each seed that has run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CoverageBySeed {
    seeds: BTreeMap<u64, Coverage>,
    seeds_with_archives: BTreeMap<u64, Coverage>,
}

/// An item, and the number of seeds in which it occurred.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Frequency {
    pub(crate) seeds: usize,
    pub(crate) item: String,
}

impl CoverageBySeed {
    pub(crate) fn add(&mut self, seed: u64, archives: bool, coverage: Coverage) {
        let seeds = if archives { &mut self.seeds_with_archives } else { &mut self.seeds };
        seeds.insert(seed, coverage);
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.seeds.extend(other.seeds);
        self.seeds_with_archives.extend(other.seeds_with_archives);
    }

    /// The numbers of seeds without and with archives.
    pub(crate) fn seed_counts(&self) -> (usize, usize) {
        (self.seeds.len(), self.seeds_with_archives.len())
    }

    /// The sum of all seeds.
    pub(crate) fn total(&self) -> Coverage {
        sum(self.runs())
    }

    /// Compares the coverage with `uncovered.toml`.
    pub(crate) fn gaps(&self, uncovered: &Uncovered) -> Vec<Gap> {
        let with_archives = (!self.seeds_with_archives.is_empty()).then(|| sum(self.seeds_with_archives.values()));
        sum(self.seeds.values()).gaps_with(with_archives.as_ref(), uncovered)
    }

    /// The items that these seeds must exercise, rarest first.
    pub(crate) fn required_items(&self, uncovered: &Uncovered) -> Vec<Frequency> {
        let has_archives = !self.seeds_with_archives.is_empty();
        self.frequencies(|item| uncovered.expectation(item).is_required(has_archives))
    }

    /// The items that any seed may or may not exercise, rarest first.
    pub(crate) fn seldom_items(&self, uncovered: &Uncovered) -> Vec<Frequency> {
        self.frequencies(|item| uncovered.expectation(item) == Expectation::Seldom)
    }

    fn frequencies(&self, is_selected: impl Fn(&str) -> bool) -> Vec<Frequency> {
        let frequency = |item: String| Frequency { seeds: self.runs().filter(|run| run.has(&item)).count(), item };
        let mut frequencies: Vec<_> = all_items().into_iter().filter(|item| is_selected(item)).map(frequency).collect();
        frequencies.sort();
        frequencies
    }

    fn runs(&self) -> impl Iterator<Item = &Coverage> {
        self.seeds.values().chain(self.seeds_with_archives.values())
    }
}

fn sum<'c>(runs: impl Iterator<Item = &'c Coverage>) -> Coverage {
    let mut sum = Coverage::default();
    runs.for_each(|run| sum.merge(run));
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    const KILL: &str = "fault.kill";
    const PAUSE: &str = "fault.pause";

    fn all_but(missing: &[&str]) -> Coverage {
        let items = all_items().into_iter().filter(|item| !missing.contains(&item.as_str()));
        Coverage { counts: items.map(|item| (item, 2)).collect() }
    }

    fn of_seed(seed: u64, archives: bool, coverage: Coverage) -> CoverageBySeed {
        let mut by_seed = CoverageBySeed::default();
        by_seed.add(seed, archives, coverage);
        by_seed
    }

    /// The gaps if `KILL` has this reason, and does or does not occur in a usual seed and in an optional one with archives.
    fn gaps(reason: &str, in_usual: bool, in_archives: Option<bool>) -> Vec<Gap> {
        let coverage = |occurs: bool| if occurs { all_but(&[]) } else { all_but(&[KILL]) };
        let mut by_seed = of_seed(1, false, coverage(in_usual));
        if let Some(occurs) = in_archives {
            by_seed.add(1, true, coverage(occurs));
        }
        by_seed.gaps(&Uncovered { reasons: [(KILL.to_owned(), reason.to_owned())].into() })
    }

    #[test]
    fn merged_seeds_fill_each_others_gaps() {
        let mut merged = of_seed(1, false, all_but(&[KILL]));
        assert_eq!(merged.gaps(&Uncovered::default()), [Gap::Missed(KILL.to_owned())]);
        merged.merge(of_seed(2, false, all_but(&[PAUSE])));
        assert_eq!(merged.gaps(&Uncovered::default()), []);
    }

    #[test]
    fn seed_in_two_files_counts_once() {
        let mut merged = of_seed(1, false, all_but(&[]));
        merged.merge(of_seed(1, false, all_but(&[])));
        assert_eq!((merged.seed_counts(), merged.total()), ((1, 0), all_but(&[])));
        merged.merge(of_seed(1, true, all_but(&[])));
        assert_eq!(merged.seed_counts(), (1, 1));
    }

    #[test]
    fn items_of_archives_are_required_only_with_archives() {
        const REASON: &str = "only in plans with archives";
        assert_eq!(gaps(REASON, false, None), []);
        assert_eq!(gaps(REASON, false, Some(true)), []);
        assert_eq!(gaps(REASON, false, Some(false)), [Gap::Missed(KILL.to_owned())]);
        assert_eq!(gaps(REASON, true, Some(true)), [Gap::Excused(KILL.to_owned())]);
    }

    #[test]
    fn seldom_items_of_archives_may_be_missing() {
        const REASON: &str = "only in plans with archives; seldom: a reason";
        assert_eq!(gaps(REASON, false, Some(true)), []);
        assert_eq!(gaps(REASON, false, Some(false)), []);
        assert_eq!(gaps(REASON, true, None), [Gap::Excused(KILL.to_owned())]);
    }

    #[test]
    fn other_reasons_also_apply_to_seeds_with_archives() {
        assert_eq!(gaps("a reason", false, Some(false)), []);
        assert_eq!(gaps("a reason", false, Some(true)), [Gap::Excused(KILL.to_owned())]);
        assert_eq!(gaps("seldom: a reason", false, Some(true)), []);
    }

    #[test]
    fn items_are_ranked_by_their_number_of_seeds() {
        let mut by_seed = of_seed(1, false, all_but(&[]));
        by_seed.add(2, false, all_but(&[PAUSE, "fault.reset"]));
        by_seed.add(3, false, all_but(&[KILL, PAUSE, "fault.reset"]));
        let uncovered = Uncovered::parse("[fault]\nreset = \"seldom: a reason\"").unwrap();
        let frequency = |seeds, item: &str| Frequency { seeds, item: item.to_owned() };
        assert_eq!(by_seed.required_items(&uncovered)[..2], [frequency(1, PAUSE), frequency(2, KILL)]);
        assert_eq!(by_seed.seldom_items(&uncovered), [frequency(1, "fault.reset")]);
    }
}
