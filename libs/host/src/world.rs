//! The interfaces of a machine to its environment. The program uses the real implementations, and simulations provide their own.

use std::{path::PathBuf, sync::Arc};

use bursar_domain::server::ProgramFacts;
use bursar_installer::{Installer, MachineInstaller};
use bursar_net::{
    Blocking, DetachedThreads, DiskFiles, DiskVolumes, Entropy, Files, HashCost, Network, SystemClock, SystemEntropy, TcpNetwork,
    ThreadBlocking, TlsTransport, Transport, Volumes, WallClock,
};
use bursar_notify::{NetworkSender, Sender};
use bursar_storage::engine::Engines;

use crate::program;

/// The installer of this process.
pub fn real_installer() -> MachineInstaller {
    MachineInstaller {
        running: program::version_number(),
        installed: program::installed_version(),
        program: PathBuf::from(THIS_PROGRAM),
        files: Arc::new(DiskFiles),
        volumes: Arc::new(DiskVolumes),
        blocking: Arc::new(ThreadBlocking),
    }
}

/// The program of this process, also if its file was replaced or deleted.
const THIS_PROGRAM: &str = "/proc/self/exe";

/// The environment of authority nodes and storage servers. Durations are not part of it: they use tokio's clock, which a
/// simulation can pause.
#[derive(Clone)]
pub struct World {
    /// The running program.
    pub program: ProgramFacts,
    /// Installs other versions, and switches to them.
    pub installer: Arc<dyn Installer>,
    /// The wall clock.
    pub clock: Arc<dyn WallClock>,
    /// The source of randomness.
    pub entropy: Arc<dyn Entropy>,
    pub network: Arc<dyn Network>,
    /// Encrypts connections and authenticates peers.
    pub transport: Arc<dyn Transport>,
    /// Sends notifications to mail servers and webhook receivers.
    pub sender: Arc<dyn Sender>,
    /// Runs blocking work that always returns: stores, and files of data directories.
    pub blocking: Arc<dyn Blocking>,
    /// Access to data directories.
    pub files: Arc<dyn Files>,
    /// The storage engines of an authority node.
    pub engines: Arc<dyn Engines>,
    /// The file systems of store points.
    pub volumes: Arc<dyn Volumes>,
    /// Runs operations on these file systems. On a disk that hangs they may never return.
    pub detached: Arc<dyn Blocking>,
    /// The cost of new password hashes.
    pub password_cost: HashCost,
}

impl World {
    /// The real environment, with RocksDB as the storage engine.
    #[cfg(feature = "rocksdb")]
    pub fn real() -> Self {
        Self::with_engines(Arc::new(bursar_storage::engine::RocksEngines))
    }

    /// The real environment with other storage engines.
    pub fn with_engines(engines: Arc<dyn Engines>) -> Self {
        let clock = Arc::new(SystemClock);
        Self {
            program: program::facts(),
            installer: Arc::new(real_installer()),
            clock: clock.clone(),
            entropy: Arc::new(SystemEntropy::new()),
            network: Arc::new(TcpNetwork),
            transport: Arc::new(TlsTransport::new(clock.clone())),
            sender: Arc::new(NetworkSender { network: Arc::new(TcpNetwork), clock, blocking: Arc::new(ThreadBlocking) }),
            blocking: Arc::new(ThreadBlocking),
            files: Arc::new(DiskFiles),
            engines,
            volumes: Arc::new(DiskVolumes),
            detached: Arc::new(DetachedThreads),
            password_cost: HashCost::default(),
        }
    }
}
