//! What authority nodes and storage servers share on the machine that runs them.
//!
//! | module | contents |
//! |---|---|
//! | [`World`] | the interfaces to the environment: clock, network, files, storage engines |
//! | [`program`] | the version of the running program |
//! | [`license`] | the file with the master license key |
//! | [`clones`] | the marker of a data directory that was refused as a clone |
//! | [`advice`] | the next step after an error |

pub mod advice;
pub mod clones;
pub mod license;
pub mod program;
mod world;

pub use world::{World, real_installer};
