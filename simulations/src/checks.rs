//! The checks that decide whether a run has passed, and whether many runs have exercised enough.
//!
//! | module | contents |
//! |---|---|
//! | [`invariants`], [`invariant_violation`] | the invariants of the fleet, and the result of a failed check |
//! | [`model`], `expected`, `exemptions` | what an archive must show, and what a fault excuses for a time |
//! | `copies` | what the disks have of the archives |
//! | [`history`] | checks the responses that clients have received |
//! | [`panics`], [`secrets`] | find unexpected panics and leaked secrets |
//! | [`coverage`], [`variants`] | what runs have exercised, and what can be exercised |

pub(crate) mod copies;
pub mod coverage;
pub(crate) mod exemptions;
pub(crate) mod expected;
pub mod history;
pub mod invariant_violation;
pub mod invariants;
pub mod model;
pub mod panics;
pub mod secrets;
pub mod variants;
