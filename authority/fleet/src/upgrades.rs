//! Upgrades, as the leader runs them and as each machine is assigned its part in them.

mod assignment;
mod leader;

pub(crate) use assignment::reason_without_events;
pub use assignment::{assignment, is_needed, missing_release, server_assignment, signed_release};
pub(crate) use leader::run;
