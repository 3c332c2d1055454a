//! The two stores of a node, `log` and `ledger`: created with its data directory, and opened by every start, but never recreated.
//!
//! The stores hold what the node promised to the others: its votes and acknowledged entries. A node that lost a store, or used
//! another node's store or an older copy, would break these promises. So each store is marked with the id of its data directory,
//! which `identity.toml` has too, and the two stores are compared with each other.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_domain::{AuthorityNodeId, StoreId};
use bursar_net::{FileError, Worker};
use bursar_storage::{
    StorageError, check_for_older_copy,
    engine::{Engine, Engines, Profile},
    ledger::{Ledger, Recovered},
    log::RaftLog,
};

use super::{DataDirectory, identity::Identity};

/// Why a store cannot be created or used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The store is missing.
    #[error(
        "{} is missing, and with it the votes and log entries that {node} has acknowledged, so the node cannot continue under \
         this id. Move the original directory back, not a copy. If it is lost, remove the node from the cluster, and join this \
         machine with a new data directory", path.display()
    )]
    Missing { path: PathBuf, node: AuthorityNodeId },
    /// The store was created with another data directory.
    #[error(
        "{} belongs to store {found}, but {} names store {expected}: one of them does not belong to {node}. Move the original \
         directory back, not a copy, because an older one lacks acknowledged votes and entries; or restore the identity from a \
         backup. Otherwise remove the node from the cluster, and join this machine with a new data directory",
        path.display(), identity.display()
    )]
    Foreign {
        path: PathBuf,
        /// The store id in it.
        found: StoreId,
        /// The identity file.
        identity: PathBuf,
        /// The store id in the identity file.
        expected: StoreId,
        /// The node of the data directory.
        node: AuthorityNodeId,
    },
    /// Another user owns one of its files.
    #[error(transparent)]
    Denied(FileError),
    /// The store is damaged, from a newer version, or an older copy, or its disk fails.
    #[error("{}: {source}", path.display())]
    Unusable {
        path: PathBuf,
        /// The cause, with a remedy.
        source: StorageError,
    },
}

/// The opened stores of a node.
pub struct Stores {
    pub log: RaftLog,
    /// The journal, the applied position and the checkpoints.
    pub ledger: Ledger,
    /// The state recovered from the ledger.
    pub recovered: Recovered,
}

/// Creates the stores of a new data directory. Replaces leftovers of an interrupted attempt.
pub(crate) fn create_stores(directory: &DataDirectory, store: StoreId) -> Result<(), StoreError> {
    let engines = directory.engines();
    let create = |path: &Path, profile, fill: fn(&dyn Engine, StoreId) -> Result<(), StorageError>| {
        let created = engines.remove(path).and_then(|()| engines.create(path, profile)).and_then(|engine| fill(&*engine, store));
        created.map_err(|source| StoreError::Unusable { path: path.to_owned(), source })
    };
    create(&directory.log(), Profile::Log, RaftLog::create)?;
    create(&directory.ledger(), Profile::Ledger, Ledger::create)
}

impl Stores {
    /// Opens both stores. The duration depends on the amount of data since the last checkpoint. The log writes on `worker`, and
    /// keeps its last `cache_bytes` in memory.
    pub fn open(
        directory: &DataDirectory,
        identity: &Identity,
        worker: Arc<dyn Worker>,
        cache_bytes: u64,
    ) -> Result<Self, StoreError> {
        check_stores_exist(directory, identity)?;
        let log = open_log(directory, identity, worker, cache_bytes)?;
        let (ledger, recovered) = open_ledger(directory, identity)?;
        compare_stores(directory, &log, &recovered)?;
        Ok(Self { log, ledger, recovered })
    }
}

/// Fails if one of the stores is missing, before the other one is opened.
pub fn check_stores_exist(directory: &DataDirectory, identity: &Identity) -> Result<(), StoreError> {
    match [directory.log(), directory.ledger()].into_iter().find(|path| !directory.engines().exists(path)) {
        Some(path) => Err(StoreError::Missing { path, node: identity.node }),
        None => Ok(()),
    }
}

/// Opens the Raft log. This reads all of it, and verifies the write-ahead log, the checksums and that no entry is missing.
pub fn open_log(
    directory: &DataDirectory,
    identity: &Identity,
    worker: Arc<dyn Worker>,
    cache_bytes: u64,
) -> Result<RaftLog, StoreError> {
    let engine = directory.engines().open(&directory.log(), Profile::Log);
    let log = engine.and_then(|engine| RaftLog::open(engine, identity.store, worker, cache_bytes));
    log.map_err(|error| unusable(directory, identity, directory.log(), error))
}

pub fn open_ledger(directory: &DataDirectory, identity: &Identity) -> Result<(Ledger, Recovered), StoreError> {
    let engine = directory.engines().open(&directory.ledger(), Profile::Ledger);
    let ledger = engine.and_then(|engine| Ledger::open(engine, identity.store));
    ledger.map_err(|error| unusable(directory, identity, directory.ledger(), error))
}

/// Fails if one store proves that the other one is an older copy.
pub fn compare_stores(directory: &DataDirectory, log: &RaftLog, recovered: &Recovered) -> Result<(), StoreError> {
    check_for_older_copy(log, &recovered.applied)
        .map_err(|source| StoreError::Unusable { path: directory.root().to_owned(), source })
}

fn unusable(directory: &DataDirectory, identity: &Identity, path: PathBuf, error: StorageError) -> StoreError {
    match error {
        StorageError::Foreign { found, expected, .. } => {
            StoreError::Foreign { path, found, identity: directory.identity_path(), expected, node: identity.node }
        }
        StorageError::Io { .. } if let Some(denied) = directory.find_denied(&path) => StoreError::Denied(denied),
        source => StoreError::Unusable { path, source },
    }
}

/// Opens engines as copies, so that the doctor changes nothing.
pub(crate) struct Copies(pub(crate) Arc<dyn Engines>);

impl Engines for Copies {
    fn create(&self, path: &Path, _profile: Profile) -> Result<Arc<dyn Engine>, StorageError> {
        Err(StorageError::io(format!("create {}", path.display()), "the directory is opened read-only"))
    }

    fn open(&self, path: &Path, profile: Profile) -> Result<Arc<dyn Engine>, StorageError> {
        self.0.open_copy(path, profile)
    }

    fn open_copy(&self, path: &Path, profile: Profile) -> Result<Arc<dyn Engine>, StorageError> {
        self.0.open_copy(path, profile)
    }

    fn exists(&self, path: &Path) -> bool {
        self.0.exists(path)
    }

    fn remove(&self, path: &Path) -> Result<(), StorageError> {
        Err(StorageError::io(format!("remove {}", path.display()), "the directory is opened read-only"))
    }
}
