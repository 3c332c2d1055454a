//! The domain through its public interface: rules, random histories, scripts and stored data.

mod corpus;
mod decoding;
mod membership;
mod planners;
mod properties;
mod replay;
mod rules;
mod scripts;
#[path = "../common/specimens.rs"]
mod specimens;
mod upgrades;
mod wording;
