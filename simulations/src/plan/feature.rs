//! The features of the product that a seed can draw. Each adds its operations and faults to the plan.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

/// Features are added to a plan in this order, so a later one can adapt what earlier ones have drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Feature {
    /// Users, sessions and services, whose permissions change
    Users,
    /// Rare changes of settings, dry runs, and requests that must be refused
    Housekeeping,
    /// Upgrades of the fleet and of devices
    Upgrades,
    /// Notification channels that fail
    Notifications,
    /// Devices with archives that move
    Archives,
    /// restic clients with repositories that move
    Repositories,
    /// Mirrors of these archives and repositories in another destination
    Mirrors,
    /// A retention policy of a few seconds
    Retention,
    /// Rotations of the certificate authority and of the cluster key
    Certificates,
    /// Scheduled and slowly downloaded backups of the authority
    Backups,
    /// Distant sites, preferred leaders and a node that does not vote
    Sites,
    /// A restore, a recovery and cloned directories
    Emergencies,
    /// After the recovery: days pass, disks are added and abandoned, and machines fail to join
    Sequels,
}

impl Feature {
    pub fn all() -> impl Iterator<Item = Self> {
        <Self as clap::ValueEnum>::value_variants().iter().copied()
    }

    /// Reports whether the cluster must start at the highest feature level.
    pub(super) const fn needs_highest_level(self) -> bool {
        matches!(self, Self::Archives | Self::Repositories | Self::Mirrors | Self::Sites | Self::Emergencies | Self::Sequels)
    }

    /// Reports whether storage servers get objects.
    pub(super) const fn stores_objects(self) -> bool {
        matches!(self, Self::Archives | Self::Repositories | Self::Mirrors | Self::Emergencies)
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Overrides which features a seed has. It draws those that are in neither set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeatureFilter {
    pub with: BTreeSet<Feature>,
    pub without: BTreeSet<Feature>,
}

impl FeatureFilter {
    pub fn with(features: impl IntoIterator<Item = Feature>) -> Self {
        Self { with: features.into_iter().collect(), without: BTreeSet::new() }
    }

    /// These features, and no others.
    pub fn only(features: impl IntoIterator<Item = Feature>) -> Self {
        let with: BTreeSet<_> = features.into_iter().collect();
        Self { without: Feature::all().filter(|feature| !with.contains(feature)).collect(), with }
    }

    /// The options of `bursar-simulate` that set this filter.
    pub(crate) fn options(&self) -> Vec<String> {
        let with = self.with.iter().map(|feature| format!("--with={feature}"));
        with.chain(self.without.iter().map(|feature| format!("--without={feature}"))).collect()
    }
}
