//! Releases, and the upgrades of machines and devices.

pub mod device;
pub mod device_group;
pub mod migration;
pub mod release;
pub mod release_key;
pub mod upgrade;
