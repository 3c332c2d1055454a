//! The data directory of a storage server.
//!
//! ```text
//! identity.toml           guid, store, certificate and license proof; written last
//! bursar.toml             settings
//! node.key                the server's private key
//! node.crt                the server's self-signed certificate
//! connection-string.toml  hash of the secret in the valid connection string
//! server.crt              certificate from the cluster with its issuers, if the server is a member
//! ca.crt                  certificate of the cluster's authority; two during a rotation
//! membership.toml         cluster and server id; written last of these three
//! projection              state of the fleet as known to the server, with its journal position
//! first-position.toml     journal position of the first projection; older tickets allow no writes
//! made.toml               ids of the store points whose directories were created
//! scrub.toml              how far each store point is scrubbed, once the cluster has archives
//! repositories/           the credentials and limits of each restic repository whose home is this server
//! links/                  where the other copy of each mirrored archive is
//! inventories/            a duplicate of the inventory of each archive on the store points
//! removed                 present if the authority has removed or replaced the server
//! releases/               during an upgrade: the file of the release that is being installed
//! program.toml            after a switch to another version: which version runs; see `bursar_installer`
//! programs/               the programs of these versions
//! lock                    held while the server is initialised or running
//! connection-string.lock  held while a connection string is issued or used for the adoption
//! ```
//!
//! The directory and its secret files are accessible only to the owner; a server refuses to start if they are not. The settings
//! file is exempt: it has no secrets, and editors may change its mode.

mod certificates;
mod error;

use std::{collections::BTreeSet, path::Path, sync::Arc};

use bursar_archives::scheduler::OwnDisk;
use bursar_artifacts::ArtifactStore;
use bursar_domain::{Hash, StorePointId};
use bursar_installer::UpgradeSettings;
use bursar_net::{
    Blocking, CertificateError, CertificatePaths, DirectoryBase, FileError, FileLock, Files, NodeKey, SETTINGS_FILE,
    SelfSignedCertificate, Volumes, read_partial_settings, read_settings, read_versioned_toml, to_versioned_toml, write_settings,
};
use tokio::sync::watch;

use crate::{
    identity::Identity,
    member::{FirstPositionFile, FleetProjection},
    membership::{Membership, MembershipFault, MembershipFile},
    projection_file::ProjectionFile,
    settings::{Settings, SettingsFault},
    store_points::{CreatedStorePoints, CreatedStorePointsError, read_created},
    valid_connection_string::{ConnectionStringRefusal, ValidConnectionString},
};

use error::RESTORE;

pub use error::DirectoryError;

/// Why a server could not become a member, or not store a new certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdoptionError {
    /// The membership is invalid.
    #[error(transparent)]
    Fault(#[from] MembershipFault),
    /// The membership cannot be written.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The connection string is no longer valid.
    #[error(transparent)]
    Refused(#[from] ConnectionStringRefusal),
}

const IDENTITY_FILE: &str = DirectoryBase::IDENTITY_FILE;
const KEY_FILE: &str = "node.key";
const CERTIFICATE_FILE: &str = "node.crt";
const CONNECTION_STRING_FILE: &str = "connection-string.toml";
/// The certificate from the cluster in the data directory, PEM.
pub const CLUSTER_CERTIFICATE_FILE: &str = "server.crt";
const CA_FILE: &str = "ca.crt";
const MEMBERSHIP_FILE: &str = "membership.toml";
const PROJECTION_FILE: &str = "projection";
const FIRST_POSITION_FILE: &str = "first-position.toml";
const CREATED_STORE_POINTS_FILE: &str = "made.toml";
const REPOSITORIES_DIRECTORY: &str = "repositories";
const LINKS_DIRECTORY: &str = "links";
const INVENTORIES_DIRECTORY: &str = "inventories";
const SCRUB_FILE: &str = "scrub.toml";
const EXCLUDED_FILE: &str = "removed";
const RELEASES_DIRECTORY: &str = "releases";
/// The lock file in the data directory. It has the pid of the process that initialises or runs the server.
pub const LOCK_FILE: &str = DirectoryBase::LOCK_FILE;
const CONNECTION_STRING_LOCK_FILE: &str = "connection-string.lock";
/// Files left by an interrupted initialisation, and the directory that a file system has in its root.
const LEFTOVERS: [&str; 6] = [SETTINGS_FILE, KEY_FILE, CERTIFICATE_FILE, CONNECTION_STRING_FILE, LOCK_FILE, "lost+found"];

/// A storage server's data directory. Several processes may open it; the one that runs the server holds its [`lock`](Self::lock).
pub struct DataDirectory {
    base: DirectoryBase,
}

/// Identity, settings and credentials of a storage server, checked for consistency.
pub struct Server {
    pub identity: Identity,
    pub settings: Settings,
    pub upgrades: UpgradeSettings,
    pub key: NodeKey,
    /// The self-signed certificate.
    pub certificate: SelfSignedCertificate,
}

impl DataDirectory {
    /// Prepares a directory for a new server and creates it if it is missing. It must be empty except for the files of an
    /// interrupted initialisation.
    pub(crate) fn create(files: Arc<dyn Files>, root: &Path) -> Result<(Self, FileLock), DirectoryError> {
        let find_other = |names: Vec<String>| names.into_iter().find(|name| !DirectoryBase::is_leftover(name, &LEFTOVERS));
        let (base, lock) = DirectoryBase::create(files, root, find_other, DirectoryBase::lock)?;
        Ok((Self { base }, lock))
    }

    /// Opens the directory of an initialised server.
    pub fn open(files: Arc<dyn Files>, root: &Path) -> Result<Self, DirectoryError> {
        Ok(Self { base: DirectoryBase::open(files, root)? })
    }

    /// Whether `root` has files of a storage server, including those of an interrupted initialisation.
    pub fn has_server_files(files: &dyn Files, root: &Path) -> bool {
        // Errors are ignored here and reported when the directory is opened.
        Self::MARKER_FILES.iter().any(|file| files.exists(&root.join(file)).unwrap_or(false))
    }

    /// Files that only storage servers have.
    pub const MARKER_FILES: [&str; 4] = [CONNECTION_STRING_FILE, MEMBERSHIP_FILE, PROJECTION_FILE, CREATED_STORE_POINTS_FILE];

    /// Locks the directory to initialise or run the server.
    pub fn lock(&self) -> Result<FileLock, DirectoryError> {
        Ok(self.base.lock()?)
    }

    /// Like [`lock`](Self::lock), without any change, to inspect the server. `None` if the lock file does not exist.
    pub fn lock_unchanged(&self) -> Result<Option<FileLock>, DirectoryError> {
        Ok(self.base.lock_unchanged()?)
    }

    /// Locks the connection string, to replace it or to use it for the adoption. It can be locked while the server runs.
    pub fn lock_connection_string(&self) -> Result<FileLock, DirectoryError> {
        self.base.files.lock(&self.base.path(CONNECTION_STRING_LOCK_FILE)).map_err(|error| match error {
            FileError::Locked { .. } => DirectoryError::ConnectionStringLocked(self.base.root.clone()),
            error => error.into(),
        })
    }

    /// Writes the files of a new server. The identity is written last, so that an interrupted attempt leaves no server.
    pub(crate) fn write(&self, server: &Server, valid: &ValidConnectionString) -> Result<(), DirectoryError> {
        write_settings(&*self.base.files, &self.base.root, &server.settings)?;
        self.write_file(KEY_FILE, &server.key.to_pem())?;
        self.write_file(CERTIFICATE_FILE, server.certificate.pem())?;
        self.write_connection_string(valid)?;
        self.write_file(IDENTITY_FILE, &to_versioned_toml(&server.identity))
    }

    /// Reads the server's identity, settings and credentials and checks them, because a flipped bit can result in another valid
    /// key or guid.
    pub fn server(&self) -> Result<Server, DirectoryError> {
        let identity: Identity = self.read_toml(IDENTITY_FILE)?;
        let settings = self.settings()?;
        let upgrades = UpgradeSettings::read::<SettingsFault>(&*self.base.files, &self.base.root)?;
        self.device_certificate()?;
        let key = NodeKey::from_pem(&self.base.read_text(KEY_FILE)?).map_err(self.certificate_error(&[KEY_FILE]))?;
        let certificate = SelfSignedCertificate::from_pem(&self.base.read_text(CERTIFICATE_FILE)?, &key).map_err(|error| {
            let foreign = matches!(error, CertificateError::ForeignKey);
            self.certificate_error(if foreign { &[CERTIFICATE_FILE, KEY_FILE] } else { &[CERTIFICATE_FILE] })(error)
        })?;
        if certificate.fingerprint() != identity.certificate {
            return Err(self.mismatch(&[CERTIFICATE_FILE, IDENTITY_FILE]));
        }
        if !identity.has_valid_license(&key.public_key()) {
            return Err(self.mismatch(&[IDENTITY_FILE, KEY_FILE]));
        }
        Ok(Server { identity, settings, upgrades, key, certificate })
    }

    pub fn settings(&self) -> Result<Settings, DirectoryError> {
        Ok(read_settings(&*self.base.files, &self.base.root)?)
    }

    /// Replaces the settings file. The caller must hold the [`lock`](Self::lock).
    pub(crate) fn write_settings(&self, settings: &Settings) -> Result<(), DirectoryError> {
        Ok(write_settings(&*self.base.files, &self.base.root, settings)?)
    }

    /// The valid connection string, if there is one.
    pub fn valid_connection_string(&self) -> Result<Option<ValidConnectionString>, DirectoryError> {
        let is_present = self.base.contains(CONNECTION_STRING_FILE)?;
        is_present.then(|| self.read_toml(CONNECTION_STRING_FILE)).transpose()
    }

    /// Replaces the connection string. The caller must hold the lock of [`Self::lock_connection_string`].
    pub(crate) fn write_connection_string(&self, valid: &ValidConnectionString) -> Result<(), DirectoryError> {
        self.write_file(CONNECTION_STRING_FILE, &to_versioned_toml(valid))
    }

    /// Reads and checks the membership; `None` if the server has not been adopted.
    pub fn membership(&self, server: &Server) -> Result<Option<Membership>, DirectoryError> {
        if !self.has_membership()? {
            return Ok(None);
        }
        let file: MembershipFile = self.read_toml(MEMBERSHIP_FILE)?;
        let certificate = self.base.read_text(CLUSTER_CERTIFICATE_FILE)?;
        let ca_certificate = self.base.read_text(CA_FILE)?;
        let checked = file.check(server, &certificate, &ca_certificate);
        checked.map(Some).map_err(|source| DirectoryError::Membership {
            files: self.join_paths(&[MEMBERSHIP_FILE, CLUSTER_CERTIFICATE_FILE, CA_FILE], " or "),
            source,
        })
    }

    /// Makes the server a member, durably. `secret` is the hash of the secret in the connection string that was used. Fails
    /// without any change if the membership does not match the server or the connection string was replaced.
    pub(crate) fn adopt(
        &self,
        server: &Server,
        secret: Hash,
        received: &bursar_protocol::Membership,
    ) -> Result<(), AdoptionError> {
        let file = MembershipFile::of(server, received)?;
        // Under this lock no new connection string can be issued: it was issued before, and the check below fails, or the issuer
        // finds a member afterwards.
        let _lock = self.lock_connection_string()?;
        if self.valid_connection_string()?.is_none_or(|valid| valid.secret != secret) {
            return Err(ConnectionStringRefusal::Voided.into());
        }
        let written = self
            .write_file(CLUSTER_CERTIFICATE_FILE, &received.certificate)
            .and_then(|()| self.write_file(CA_FILE, &received.ca_certificate))
            .and_then(|()| self.write_file(MEMBERSHIP_FILE, &to_versioned_toml(&file)));
        Ok(written?)
    }

    /// Fails if the server is already a member.
    pub(crate) fn require_not_member(&self) -> Result<(), DirectoryError> {
        if self.has_membership()? { Err(DirectoryError::AlreadyMember(self.base.root.clone())) } else { Ok(()) }
    }

    /// Whether the membership file exists. After a failed write it may exist although the running server is not a member yet; it
    /// is one after the next start.
    pub(crate) fn has_membership(&self) -> Result<bool, DirectoryError> {
        Ok(self.base.contains(MEMBERSHIP_FILE)?)
    }

    pub fn projection_file(&self, server: &Server) -> ProjectionFile {
        ProjectionFile::new(Arc::clone(&self.base.files), self.base.path(PROJECTION_FILE), server.identity.store)
    }

    pub(crate) fn first_position_file(&self, blocking: Arc<dyn Blocking>) -> FirstPositionFile {
        FirstPositionFile { files: self.files(), path: self.base.path(FIRST_POSITION_FILE), blocking }
    }

    /// The files of releases, while they are being installed. There must be only one such store.
    pub(crate) fn release_files(&self, volumes: Arc<dyn Volumes>, blocking: Arc<dyn Blocking>) -> ArtifactStore {
        ArtifactStore::new(self.base.path(RELEASES_DIRECTORY), Arc::clone(&self.base.files), volumes, blocking)
    }

    /// The record of store points whose directories were created.
    pub(crate) fn created_store_points(
        &self,
        server: &Server,
        fleet_projection: watch::Receiver<FleetProjection>,
    ) -> CreatedStorePoints {
        CreatedStorePoints::new(
            Arc::clone(&self.base.files),
            self.base.path(CREATED_STORE_POINTS_FILE),
            server.identity.store,
            fleet_projection,
        )
    }

    pub(crate) fn own_disk(&self, volumes: Arc<dyn Volumes>, blocking: Arc<dyn Blocking>) -> OwnDisk {
        OwnDisk {
            files: Arc::clone(&self.base.files),
            volumes,
            blocking,
            duplicates: self.base.path(INVENTORIES_DIRECTORY),
            terms: self.base.path(REPOSITORIES_DIRECTORY),
            links: self.base.path(LINKS_DIRECTORY),
            scrub_positions: self.base.path(SCRUB_FILE),
        }
    }

    pub(crate) fn device_certificate(&self) -> Result<Option<CertificatePaths>, DirectoryError> {
        Self::device_certificate_in(&*self.base.files, &self.base.root)
    }

    /// The table `[device_certificate]` in the settings of a directory.
    pub fn device_certificate_in(files: &dyn Files, root: &Path) -> Result<Option<CertificatePaths>, DirectoryError> {
        #[derive(serde::Deserialize)]
        struct Part {
            device_certificate: Option<CertificatePaths>,
        }
        let part: Part = read_partial_settings::<_, SettingsFault>(files, root)?;
        Ok(part.device_certificate.map(|paths| paths.within(root)))
    }

    pub(crate) fn files(&self) -> Arc<dyn Files> {
        Arc::clone(&self.base.files)
    }

    /// Reads the ids of the store points whose directories were created, as far as the server still knows them.
    pub fn created_store_point_ids(&self, server: &Server) -> Result<BTreeSet<StorePointId>, CreatedStorePointsError> {
        read_created(&*self.base.files, &self.base.path(CREATED_STORE_POINTS_FILE), server.identity.store)
    }

    /// Records that the authority has removed or replaced the server.
    pub fn record_exclusion(&self) -> Result<(), DirectoryError> {
        self.write_file(EXCLUDED_FILE, "The authority has removed or replaced this server.\n")
    }

    /// Whether the authority has removed or replaced the server.
    pub fn was_excluded(&self) -> Result<bool, DirectoryError> {
        Ok(self.base.contains(EXCLUDED_FILE)?)
    }

    pub fn root(&self) -> &Path {
        &self.base.root
    }

    fn read_toml<T: serde::de::DeserializeOwned>(&self, file: &str) -> Result<T, DirectoryError> {
        read_versioned_toml(&*self.base.files, &self.base.path(file), RESTORE)
    }

    fn write_file(&self, file: &str, contents: &str) -> Result<(), DirectoryError> {
        Ok(self.base.files.write_atomic(&self.base.path(file), contents.as_bytes())?)
    }

    fn certificate_error(&self, files: &[&str]) -> impl FnOnce(CertificateError) -> DirectoryError {
        let files = self.join_paths(files, " or ");
        move |source| DirectoryError::Certificate { files, source }
    }

    fn mismatch(&self, files: &[&str]) -> DirectoryError {
        DirectoryError::Mismatch { files: self.join_paths(files, " and ") }
    }

    fn join_paths(&self, files: &[&str], between: &str) -> String {
        let files: Vec<_> = files.iter().map(|file| self.base.path(file).display().to_string()).collect();
        files.join(between)
    }
}

#[cfg(test)]
mod tests;
