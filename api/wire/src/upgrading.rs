//! Releases, and the upgrades of machines and devices.

pub mod device_groups;
pub mod devices;
pub mod release_keys;
pub mod releases;
pub mod upgrades;
