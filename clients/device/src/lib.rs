//! The reference client for devices, and a simulation of many of them.
//!
//! ```text
//! enrollment file ──> enroll ──> device.toml
//!                                  │
//!          ┌───────────────────────┴─> check in ──> offer? ──> download ──> verify ──> installer
//!          └── wait: see `delays` <────────────────────────────────────────────────────────┘
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | `enrollment` | the file with which devices enroll |
//! | `directory` | what a device stores: its identity, its apps, and downloads |
//! | `client` | enrolls, checks in, downloads and installs; requests backup tickets |
//! | `offer` | verifies an offered release |
//! | `installer` | runs the program that installs an app |
//! | `kit` | the scripts and units for a device that backs up with restic instead |
//! | `delays` | when a device contacts the authority again |
//! | `simulation` | the upgrade of many devices by the rules of the cluster, in virtual time |

mod client;
mod delays;
mod directory;
mod enrollment;
mod installer;
#[doc(hidden)]
pub mod kit;
mod offer;
mod simulation;

pub use client::{DeviceClient, DeviceError, NewDevice, Outcome, enroll, is_refused};
pub use delays::{after_check_in, after_failed_download, reconnect};
pub use directory::DirectoryError;
pub use enrollment::{Enrollment, EnrollmentError};
pub use installer::Installer;
pub use simulation::{Fleet, Simulated, SimulatedEnd, Wave};
