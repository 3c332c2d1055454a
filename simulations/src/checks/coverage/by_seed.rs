//! The coverage of many seeds, which can be saved and merged.
//!
//! Each seed is kept apart. So a seed that is in two files counts once, and the number of seeds in which an item occurred shows
//! how likely other seeds are to miss it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Coverage, Gap, Uncovered, all_items};
use crate::plan::FeatureFilter;

/// The coverage of each seed that has run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CoverageBySeed {
    /// By the seed, followed by the options of its filter.
    seeds: BTreeMap<String, Coverage>,
}

/// An item, and the number of seeds in which it occurred.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Frequency {
    pub(crate) seeds: usize,
    pub(crate) item: String,
}

impl CoverageBySeed {
    pub(crate) fn add(&mut self, seed: u64, filter: &FeatureFilter, coverage: Coverage) {
        self.seeds.insert([vec![seed.to_string()], filter.options()].concat().join(" "), coverage);
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.seeds.extend(other.seeds);
    }

    pub(crate) fn seed_count(&self) -> usize {
        self.seeds.len()
    }

    /// The sum of all seeds.
    pub(crate) fn total(&self) -> Coverage {
        let mut sum = Coverage::default();
        self.seeds.values().for_each(|run| sum.merge(run));
        sum
    }

    /// Compares the coverage with `uncovered.toml`.
    pub(crate) fn gaps(&self, uncovered: &Uncovered) -> Vec<Gap> {
        self.total().gaps(uncovered)
    }

    /// The items that these seeds must exercise, rarest first.
    pub(crate) fn required_items(&self, uncovered: &Uncovered) -> Vec<Frequency> {
        self.frequencies(|item| uncovered.is_required(item))
    }

    /// The items that any seed may or may not exercise, rarest first.
    pub(crate) fn seldom_items(&self, uncovered: &Uncovered) -> Vec<Frequency> {
        self.frequencies(|item| uncovered.seldom.contains_key(item))
    }

    fn frequencies(&self, is_selected: impl Fn(&str) -> bool) -> Vec<Frequency> {
        let frequency = |item: String| Frequency { seeds: self.seeds.values().filter(|run| run.has(&item)).count(), item };
        let mut frequencies: Vec<_> = all_items().into_iter().filter(|item| is_selected(item)).map(frequency).collect();
        frequencies.sort();
        frequencies
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Feature;

    const KILL: &str = "fault.kill";
    const PAUSE: &str = "fault.pause";

    fn all_but(missing: &[&str]) -> Coverage {
        let items = all_items().into_iter().filter(|item| !missing.contains(&item.as_str()));
        Coverage { counts: items.map(|item| (item, 2)).collect() }
    }

    fn of_seed(seed: u64, coverage: Coverage) -> CoverageBySeed {
        let mut by_seed = CoverageBySeed::default();
        by_seed.add(seed, &FeatureFilter::default(), coverage);
        by_seed
    }

    #[test]
    fn merged_seeds_fill_each_others_gaps() {
        let mut merged = of_seed(1, all_but(&[KILL]));
        assert_eq!(merged.gaps(&Uncovered::default()), [Gap::Missed(KILL.to_owned())]);
        merged.merge(of_seed(2, all_but(&[PAUSE])));
        assert_eq!(merged.gaps(&Uncovered::default()), []);
    }

    #[test]
    fn seed_in_two_files_counts_once() {
        let mut merged = of_seed(1, all_but(&[]));
        merged.merge(of_seed(1, all_but(&[])));
        assert_eq!((merged.seed_count(), merged.total()), (1, all_but(&[])));
        merged.add(1, &FeatureFilter::with([Feature::Archives]), all_but(&[]));
        assert_eq!(merged.seed_count(), 2, "a filter makes another plan of it");
    }

    #[test]
    fn items_are_ranked_by_their_number_of_seeds() {
        let mut by_seed = of_seed(1, all_but(&[]));
        by_seed.add(2, &FeatureFilter::default(), all_but(&[PAUSE, "fault.reset"]));
        by_seed.add(3, &FeatureFilter::default(), all_but(&[KILL, PAUSE, "fault.reset"]));
        let uncovered = Uncovered::parse("", "[fault]\nreset = \"a reason\"");
        let frequency = |seeds, item: &str| Frequency { seeds, item: item.to_owned() };
        assert_eq!(by_seed.required_items(&uncovered)[..2], [frequency(1, PAUSE), frequency(2, KILL)]);
        assert_eq!(by_seed.seldom_items(&uncovered), [frequency(1, "fault.reset")]);
    }
}
