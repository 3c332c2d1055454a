//! The interfaces to the environment that a storage server uses. A simulation provides its own implementations.

use std::sync::Arc;

use bursar_domain::server::ProgramFacts;
use bursar_installer::Programs;
use bursar_net::{Blocking, Entropy, Network, Volumes, WallClock};

/// The interfaces to the environment of a storage server.
#[derive(Clone)]
pub struct Environment {
    /// The running program.
    pub program: ProgramFacts,
    /// The programs that the machine can switch to.
    pub programs: Arc<dyn Programs>,
    pub clock: Arc<dyn WallClock>,
    pub entropy: Arc<dyn Entropy>,
    pub network: Arc<dyn Network>,
    /// Runs blocking work that always returns: access to the data directory.
    pub blocking: Arc<dyn Blocking>,
    /// The disks with store points.
    pub volumes: Arc<dyn Volumes>,
    /// Runs blocking work that may never return: access to store points.
    pub detached: Arc<dyn Blocking>,
}
