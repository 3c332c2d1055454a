//! The options that override which features a seed has.

use super::CommandError;
use crate::plan::{Feature, FeatureFilter};

#[derive(Debug, clap::Args)]
pub(super) struct FeatureOptions {
    /// Features that each seed has, besides those that it draws
    #[arg(long, value_name = "FEATURE,…", value_delimiter = ',', ignore_case = true)]
    with: Vec<Feature>,
    /// Features that no seed has
    #[arg(long, value_name = "FEATURE,…", value_delimiter = ',', ignore_case = true, hide_possible_values = true)]
    without: Vec<Feature>,
    /// The same as --with archives,repositories
    #[arg(long)]
    archives: bool,
    /// The same as --with notifications
    #[arg(long)]
    notifications: bool,
    /// The same as --with emergencies
    #[arg(long)]
    emergencies: bool,
}

impl FeatureOptions {
    pub(super) fn filter(&self) -> Result<FeatureFilter, CommandError> {
        let flags = [
            (self.archives, Feature::Archives),
            (self.archives, Feature::Repositories),
            (self.notifications, Feature::Notifications),
            (self.emergencies, Feature::Emergencies),
        ];
        let flagged = flags.into_iter().filter_map(|(is_set, feature)| is_set.then_some(feature));
        let filter = FeatureFilter {
            without: self.without.iter().copied().collect(),
            ..FeatureFilter::with(flagged.chain(self.with.clone()))
        };
        let both = filter.with.intersection(&filter.without).next().copied();
        both.map_or(Ok(filter), |feature| Err(CommandError::ConflictingFilter(feature)))
    }
}
