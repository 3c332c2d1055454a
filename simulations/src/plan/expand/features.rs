//! Draws the features of a seed, and the release with which its fleet starts.

use std::collections::BTreeSet;

use crate::plan::{Feature, FeatureFilter};
use crate::runtime::random::{CERTAIN, RandomStreams};

pub(in crate::plan) struct Selection {
    pub features: BTreeSet<Feature>,
    pub first_release: u32,
}

pub(in crate::plan) fn draw(seed: u64, filter: &FeatureFilter) -> Selection {
    let random = RandomStreams::of_seed(seed);
    // Each feature has its own stream, so that a filter or a new feature does not change the others.
    let is_drawn = |feature: Feature| random.stream(&format!("plan/features/{feature}")).happens(probability(feature));
    let is_selected =
        |feature: &Feature| filter.with.contains(feature) || (!filter.without.contains(feature) && is_drawn(*feature));
    let mut features: BTreeSet<_> = Feature::all().filter(is_selected).collect();
    let sources = BTreeSet::from([Feature::Archives, Feature::Repositories]);
    if features.is_disjoint(&sources) {
        if filter.with.contains(&Feature::Mirrors) {
            features.extend(sources.difference(&filter.without));
        } else {
            features.remove(&Feature::Mirrors);
        }
    }

    let below_highest = if features.contains(&Feature::Upgrades) { CERTAIN / 3 } else { CERTAIN / 16 };
    let starts_below = random.stream("plan/level").happens(below_highest);
    if starts_below && !filter.with.iter().any(|feature| feature.needs_highest_level()) {
        features.retain(|feature| !feature.needs_highest_level());
        return Selection { features, first_release: 0 };
    }
    Selection { features, first_release: 1 }
}

/// Each pair of features must occur in a sweep of 200 seeds. Cheap features are more frequent.
const fn probability(feature: Feature) -> u32 {
    match feature {
        Feature::Users | Feature::Housekeeping | Feature::Notifications => CERTAIN / 2,
        Feature::Upgrades | Feature::Archives | Feature::Repositories | Feature::Mirrors => CERTAIN / 5 * 2,
        Feature::Retention | Feature::Certificates | Feature::Backups | Feature::Sequels => CERTAIN / 3,
        Feature::Sites | Feature::Emergencies => CERTAIN / 4,
    }
}
