//! The data directory of an authority node.
//!
//! ```text
//! identity.toml   ids of the cluster, the store and the node; written last
//! bursar.toml     settings
//! ca.crt          certificate of the cluster's certificate authority; two during a rotation
//! node.crt        certificate of this node, with its issuers after a rotation
//! node.key        private key of this node
//! cluster.key     seals the certificate authority's key, which is stored in the ledger
//! joining         while a node joins: its store id and key
//! members         on a joined node until its ledger has them: the members that it received when it joined
//! peers.toml      until the ledger has them: the addresses of moved nodes, from `bursar authority set-peers`
//! introduction.toml  until the ledger has them: the name and the site from `init` or `join`
//! founding        on the first node until its first start: the command that initialises the cluster
//! removed         on a node that was notified of its removal from the cluster
//! left-behind     on a node with events that the cluster lacks since a recovery, once the cluster knows that
//! restoring       while a backup is restored into the directory
//! setup-secret    on the first node, or after a request for a new one, until an administrator is created with it
//! setup-request   until the ledger has the new setup secret
//! license.key     on the first node if it generated the master license key, until an operator removes it
//! log/  ledger/   storage engines, created with the directory and marked with its store id
//! releases/       the files of releases, named by their SHA-256; the node fetches missing ones from other nodes
//! program.toml    after a switch to another version: which version runs; see `bursar_installer`
//! programs/       the programs of these versions
//! lock            held while the node runs
//! ```
//!
//! The directory and all secrets in it must be accessible only by their owner; otherwise the node does not start. The settings
//! file is exempt: it has no secrets, editors may change its mode, and the mode of the directory protects it.

mod certificates;
mod checked;
mod error;
mod founder;
pub(crate) mod identity;
mod introduction;
pub(crate) mod joiner;
mod joining;
pub(crate) mod members;
mod peers;
mod recovery;
pub(crate) mod stores;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_domain::State;
use bursar_host::World;
use bursar_installer::UpgradeSettings;
use bursar_net::{
    CertificateError, CertificateFacts, CertificatePaths, ClusterKey, Credentials, DirectoryBase, FileError, FileLock, Files,
    NodeKey, SEALED_CA_KEY, SETTINGS_FILE, SealError, read_partial_settings, read_settings, read_versioned_toml,
    to_versioned_toml, write_settings,
};
use bursar_protocol::all_cluster_keys_at;
use bursar_storage::engine::Engines;

use crate::config::{Config, ConfigFault};

use error::RESTORE;
use identity::Identity;
pub use introduction::Introduction;
use stores::Copies;

pub use error::DirectoryError;

const IDENTITY_FILE: &str = DirectoryBase::IDENTITY_FILE;
/// Certificate of the cluster's certificate authority in the data directory, PEM.
pub const CA_FILE: &str = "ca.crt";
/// Certificate of the node in the data directory, PEM.
pub const CERTIFICATE_FILE: &str = "node.crt";
const KEY_FILE: &str = "node.key";
const CLUSTER_KEY_FILE: &str = "cluster.key";
const JOINING_FILE: &str = "joining";
const MEMBERS_FILE: &str = "members";
const FOUNDING_FILE: &str = "founding";
const SETUP_SECRET_FILE: &str = "setup-secret";
const SETUP_REQUEST_FILE: &str = "setup-request";
const RESTORING_FILE: &str = "restoring";
const LEFT_BEHIND_FILE: &str = "left-behind";
const REMOVED_FILE: &str = "removed";
const LICENSE_FILE: &str = "license.key";
/// The lock file in the data directory. It names the process that holds it.
pub const LOCK_FILE: &str = DirectoryBase::LOCK_FILE;
const STORES: [&str; 2] = ["log", "ledger"];
const RELEASES_DIRECTORY: &str = "releases";
/// Files that an interrupted `init`, `join` or `restore` may leave, the one that a file system has at its root, and the files of releases,
/// which any node can use.
const LEFTOVERS: [&str; 14] = [
    SETTINGS_FILE,
    CA_FILE,
    CERTIFICATE_FILE,
    KEY_FILE,
    CLUSTER_KEY_FILE,
    JOINING_FILE,
    MEMBERS_FILE,
    FOUNDING_FILE,
    RESTORING_FILE,
    SETUP_SECRET_FILE,
    LICENSE_FILE,
    LOCK_FILE,
    "lost+found",
    RELEASES_DIRECTORY,
];

/// A data directory locked by this process.
pub struct DataDirectory {
    base: DirectoryBase,
    engines: Arc<dyn Engines>,
    _lock: Option<FileLock>,
}

/// The contents of a new node's files.
pub struct NewNode<'n> {
    pub identity: Identity,
    pub config: Config,
    /// Certificate of the cluster's certificate authority, PEM.
    pub ca_certificate: &'n str,
    /// Certificate of the node, PEM.
    pub certificate: &'n str,
    /// Private key of the node.
    pub key: &'n NodeKey,
    pub cluster_key: &'n ClusterKey,
}

impl DataDirectory {
    /// Locks a directory for a new node, and creates it if it is missing.
    pub fn create(world: &World, root: &Path) -> Result<Self, DirectoryError> {
        let find_other = |names| find_other_file(&*world.engines, root, names);
        let (base, lock) = DirectoryBase::create(Arc::clone(&world.files), root, find_other, Writer::lock)?;
        Ok(Self { base, engines: Arc::clone(&world.engines), _lock: Some(lock) })
    }

    /// Whether a directory has the identity of a node.
    pub fn exists(world: &World, root: &Path) -> Result<bool, FileError> {
        world.files.exists(&root.join(IDENTITY_FILE))
    }

    /// Whether a directory has a node, or parts of one.
    pub fn may_have_node(world: &World, root: &Path) -> bool {
        // If the directory is unreadable, opening it reports the error.
        world.files.exists(&root.join(IDENTITY_FILE)).unwrap_or(true) || Self::has_authority_files(world, root)
    }

    /// Whether a directory has files that only authority nodes have.
    pub fn has_authority_files(World { files, engines, .. }: &World, root: &Path) -> bool {
        files.exists(&root.join(CLUSTER_KEY_FILE)).unwrap_or(false)
            || STORES.iter().any(|store| engines.exists(&root.join(store)))
    }

    /// The files by which a node's directory is recognised.
    pub const MARKER_FILES: [&str; 4] = [IDENTITY_FILE, CLUSTER_KEY_FILE, STORES[0], STORES[1]];

    /// Locks the directory of an existing node.
    pub fn open(world: &World, root: &Path) -> Result<Self, DirectoryError> {
        let base = DirectoryBase::open(Arc::clone(&world.files), root)?;
        let lock = Writer::lock(&base)?;
        Ok(Self { base, engines: Arc::clone(&world.engines), _lock: Some(lock) })
    }

    /// Locks the directory of an existing node for the doctor. Nothing in it changes, because its stores are opened as copies.
    pub fn examine(world: &World, root: &Path) -> Result<Self, DirectoryError> {
        let base = DirectoryBase::open(Arc::clone(&world.files), root)?;
        let lock = base.lock_unchanged()?;
        Ok(Self { base, engines: Arc::new(Copies(Arc::clone(&world.engines))), _lock: lock })
    }

    /// Checks that this version can read the node's files. The node may run, so nothing is locked, and its stores are not opened.
    pub fn check_formats(World { files, engines, .. }: &World, root: &Path) -> Result<(), DirectoryError> {
        let base = DirectoryBase { root: root.to_owned(), files: Arc::clone(files) };
        let directory = Self { base, engines: Arc::clone(engines), _lock: None };
        if !directory.base.contains(IDENTITY_FILE)? {
            return Err(DirectoryError::NotInitialised(root.to_owned()));
        }
        directory.identity()?;
        directory.config()?;
        directory.upgrade_settings()?;
        directory.credentials()?;
        directory.cluster_key().map(drop)
    }

    /// Writes a new node's files and creates its stores. The identity comes last, so that an interrupted attempt leaves no node.
    pub fn write(&self, node: &NewNode<'_>) -> Result<(), DirectoryError> {
        self.write_settings_and_keys(node)?;
        stores::create_stores(self, node.identity.store)?;
        self.write_identity(&node.identity)
    }

    fn write_settings_and_keys(&self, node: &NewNode<'_>) -> Result<(), DirectoryError> {
        write_settings(&*self.base.files, &self.base.root, &node.config)?;
        self.write_file(CA_FILE, node.ca_certificate.as_bytes())?;
        self.write_file(CERTIFICATE_FILE, node.certificate.as_bytes())?;
        self.write_file(KEY_FILE, node.key.to_pem().as_bytes())?;
        self.write_file(CLUSTER_KEY_FILE, node.cluster_key.all_bytes())
    }

    fn write_identity(&self, identity: &Identity) -> Result<(), DirectoryError> {
        self.write_file(IDENTITY_FILE, to_versioned_toml(identity).as_bytes())
    }

    /// Reads the identity.
    pub fn identity(&self) -> Result<Identity, DirectoryError> {
        Self::read_identity(&*self.base.files, &self.base.root)
    }

    /// Reads the identity of a node that may be running.
    pub fn read_identity(files: &dyn Files, root: &Path) -> Result<Identity, DirectoryError> {
        read_versioned_toml(files, &root.join(IDENTITY_FILE), RESTORE)
    }

    /// Reads the settings.
    pub fn config(&self) -> Result<Config, DirectoryError> {
        Self::read_config(&*self.base.files, &self.base.root)
    }

    /// Reads the settings without locking the directory.
    pub fn read_config(files: &dyn Files, root: &Path) -> Result<Config, DirectoryError> {
        Ok(read_settings(files, root)?)
    }

    /// Reads the settings of upgrades.
    pub fn upgrade_settings(&self) -> Result<UpgradeSettings, DirectoryError> {
        Ok(UpgradeSettings::read::<ConfigFault>(&*self.base.files, &self.base.root)?)
    }

    /// The files of the operator's own certificate for the API, if the settings name them.
    pub fn api_certificate(&self) -> Result<Option<CertificatePaths>, DirectoryError> {
        Self::api_certificate_in(&*self.base.files, &self.base.root)
    }

    /// Like [`Self::api_certificate`], without the lock.
    pub fn api_certificate_in(files: &dyn bursar_net::Files, root: &Path) -> Result<Option<CertificatePaths>, DirectoryError> {
        #[derive(serde::Deserialize)]
        struct Part {
            api_certificate: Option<CertificatePaths>,
        }
        let part: Part = read_partial_settings::<_, ConfigFault>(files, root)?;
        Ok(part.api_certificate.map(|paths| paths.within(root)))
    }

    /// Reads the node's certificate and key, and verifies them against each other, the certificate authority and the identity.
    pub fn credentials(&self) -> Result<Credentials, DirectoryError> {
        let certificate_error = |files: &[&str]| {
            let files: Vec<_> = files.iter().map(|file| self.path(file)).collect();
            move |source| DirectoryError::Certificate { files: files.join(" or "), source }
        };
        let key = NodeKey::from_pem(&self.base.read_text(KEY_FILE)?).map_err(certificate_error(&[KEY_FILE]))?;
        let certificate = self.base.read_text(CERTIFICATE_FILE)?;
        let found = CertificateFacts::from_pem(&certificate).map_err(certificate_error(&[CERTIFICATE_FILE]))?.identity;
        let me = self.identity()?.local_node();
        let expected = bursar_net::PeerIdentity { member: me.member, cluster: me.cluster };
        if found != expected {
            return Err(self.foreign_error(
                CERTIFICATE_FILE,
                found,
                format!("{expected} according to {}", self.path(IDENTITY_FILE)),
            ));
        }
        let authority = self.base.read_text(CA_FILE)?;
        let credentials = Credentials::new(&certificate, &authority, &key);
        credentials.and_then(|credentials| credentials.verify().map(|()| credentials)).map_err(|error| match error {
            CertificateError::ForeignKey => certificate_error(&[CERTIFICATE_FILE, KEY_FILE])(error),
            CertificateError::ForeignAuthority { .. } => certificate_error(&[CERTIFICATE_FILE, CA_FILE])(error),
            error => certificate_error(&[CA_FILE])(error),
        })
    }

    /// Reads the cluster key.
    pub fn cluster_key(&self) -> Result<ClusterKey, DirectoryError> {
        let bytes = self.base.read(CLUSTER_KEY_FILE)?;
        let key = ClusterKey::from_bytes(&bytes).map_err(|source| self.unusable_cluster_key(source))?;
        // A damaged node key is reported with the certificate.
        let node_key = self.base.read_text(KEY_FILE).ok().and_then(|pem| NodeKey::from_pem(&pem).ok());
        Ok(node_key.iter().fold(key, ClusterKey::for_node))
    }

    /// Compares the files with what the ledger has recorded of the cluster, if anything. A flipped bit in a file may result in a
    /// valid but different certificate or key.
    pub fn check_against(&self, state: &State) -> Result<(), DirectoryError> {
        let (identity, credentials, cluster_key) = (self.identity()?, self.credentials()?, self.cluster_key()?);
        if let Some(cluster) = state.cluster() {
            if cluster.id != identity.cluster {
                let expected = format!("cluster {}", cluster.id);
                return Err(self.foreign_error(IDENTITY_FILE, format!("cluster {}", identity.cluster), expected));
            }
            self.check_authority(&credentials, cluster)?;
            all_cluster_keys_at(&cluster_key, state)
                .map_err(|_| SealError::Refused)
                .and_then(|keys| keys.open(SEALED_CA_KEY, &cluster.sealed_ca_key))
                .map_err(|source| self.unusable_cluster_key(source))?;
        }
        Ok(())
    }

    /// Records that the node was notified of its removal from the cluster.
    pub fn record_removal(&self) -> Result<(), DirectoryError> {
        self.write_file(REMOVED_FILE, b"The cluster has removed this node.\n")
    }

    /// Whether the node was notified of its removal from the cluster.
    pub fn was_removed(&self) -> Result<bool, DirectoryError> {
        Ok(self.base.contains(REMOVED_FILE)?)
    }

    /// Records that the cluster knows of the events that only this node has.
    pub(crate) fn record_left_behind(&self, explanation: &str) -> Result<(), DirectoryError> {
        self.write_file(LEFT_BEHIND_FILE, explanation.as_bytes())
    }

    /// The explanation, if the cluster has continued without some events of this node.
    pub fn left_behind(&self) -> Result<Option<String>, DirectoryError> {
        let bytes = self.base.contains(LEFT_BEHIND_FILE)?.then(|| self.base.read(LEFT_BEHIND_FILE)).transpose()?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(crate) fn delete_left_behind(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(LEFT_BEHIND_FILE)
    }

    pub fn root(&self) -> &Path {
        &self.base.root
    }

    /// The first file of a store that this process cannot access because of its owner.
    fn find_denied(&self, store: &Path) -> Option<FileError> {
        self.base.files.find_denied(store)
    }

    /// The storage engines for its stores.
    fn engines(&self) -> &dyn Engines {
        &*self.engines
    }

    /// The directory of the Raft log.
    pub fn log(&self) -> PathBuf {
        self.base.path(STORES[0])
    }

    /// The directory of the journal, the checkpoints and the applied position.
    pub fn ledger(&self) -> PathBuf {
        self.base.path(STORES[1])
    }

    /// The directory of the files of releases, which may be missing.
    pub fn releases(&self) -> PathBuf {
        self.base.path(RELEASES_DIRECTORY)
    }

    /// Path of the identity file, for messages.
    pub fn identity_path(&self) -> PathBuf {
        self.base.path(IDENTITY_FILE)
    }

    /// Path of the settings file, for messages.
    pub fn config_path(&self) -> PathBuf {
        self.base.path(SETTINGS_FILE)
    }

    fn path(&self, file: &str) -> String {
        self.base.path(file).display().to_string()
    }

    fn foreign_error(&self, file: &str, found: impl ToString, expected: impl ToString) -> DirectoryError {
        DirectoryError::Foreign { path: self.path(file), found: found.to_string(), expected: expected.to_string() }
    }

    fn unusable_cluster_key(&self, source: SealError) -> DirectoryError {
        DirectoryError::ClusterKey { path: self.path(CLUSTER_KEY_FILE), source }
    }

    fn remove_if_present(&self, file: &str) -> Result<(), DirectoryError> {
        let path = self.base.path(file);
        if self.base.files.exists(&path)? { Ok(self.base.files.remove(&path)?) } else { Ok(()) }
    }

    fn write_file(&self, file: &str, contents: &[u8]) -> Result<(), DirectoryError> {
        Ok(self.base.files.write_atomic(&self.base.path(file), contents)?)
    }
}

/// The lock of a process that writes to the stores. Engines running as root create files owned by root, so dropping this gives
/// them to the owner of the directory.
struct Writer {
    files: Arc<dyn Files>,
    root: PathBuf,
    _lock: FileLock,
}

impl Writer {
    fn lock(base: &DirectoryBase) -> Result<FileLock, FileError> {
        let lock = base.lock()?;
        Ok(FileLock::new(Self { files: Arc::clone(&base.files), root: base.root.clone(), _lock: lock }))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        STORES.iter().for_each(|store| self.files.inherit_owner(&self.root.join(store)));
    }
}

/// Finds a name in the directory that is not a leftover of an interrupted `init`, `join` or `restore`.
fn find_other_file(engines: &dyn Engines, root: &Path, mut names: Vec<String>) -> Option<String> {
    // Some engines do not store files.
    names.extend(STORES.iter().filter(|name| engines.exists(&root.join(name))).map(|name| name.to_string()));
    // Stores without these files belong to a node that lost its identity.
    let interrupted = names.iter().any(|name| [JOINING_FILE, FOUNDING_FILE, RESTORING_FILE].contains(&name.as_str()));
    let is_expected = |name: &str| DirectoryBase::is_leftover(name, &LEFTOVERS) || interrupted && STORES.contains(&name);
    names.into_iter().find(|name| !is_expected(name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use bursar_storage::engine::{MemoryEngines, Profile};

    use super::*;

    #[test]
    fn stores_without_leftovers_of_an_init_are_not_overwritten() {
        let (folder, world) = (tempfile::tempdir().unwrap(), World::with_engines(Arc::new(MemoryEngines::new())));
        let root = folder.path().join("node");
        drop(DataDirectory::create(&world, &root).unwrap());
        world.engines.create(&root.join("ledger"), Profile::Ledger).unwrap();
        let refused = DataDirectory::create(&world, &root).err().unwrap();
        assert!(matches!(&refused, DirectoryError::OtherFiles { name, .. } if name == "ledger"), "{refused}");
        world.files.write_atomic(&root.join(FOUNDING_FILE), b"").unwrap();
        DataDirectory::create(&world, &root).unwrap();
    }
}
