//! Reads of the state: single objects and lists, in the current version or a past one.

pub(crate) mod listing;
pub(crate) mod past_versions;
pub(crate) mod resource;
