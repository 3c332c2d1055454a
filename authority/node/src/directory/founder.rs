//! Files that only the first node of a cluster has: the command that initialises the cluster, until it is committed, and for
//! operators the setup secret and the master license key.

use std::path::{Path, PathBuf};

use bursar_domain::{Command, Hash, State, Submission, cluster, encoding};
use bursar_host::World;
use bursar_net::{MasterLicenseKey, text::without_white_space};

use super::{
    DataDirectory, DirectoryError, FOUNDING_FILE, LICENSE_FILE, SETUP_SECRET_FILE,
    checked::{checked, with_hash},
};

impl DataDirectory {
    /// Whether the node of a directory may have yet to initialise its cluster.
    pub fn is_founding(world: &World, root: &Path) -> bool {
        // If the directory is unreadable, opening it reports the error.
        world.files.exists(&root.join(FOUNDING_FILE)).unwrap_or(false)
    }

    /// Stores the command that initialises the cluster until it is committed.
    pub fn write_founding(&self, submission: &Submission) -> Result<(), DirectoryError> {
        self.write_file(FOUNDING_FILE, &with_hash(&encoding::encode(submission)))
    }

    /// The command that initialises the cluster, if it may not be committed yet. Fails if it is for another cluster.
    pub fn founding(&self) -> Result<Option<Submission>, DirectoryError> {
        let path = self.base.path(FOUNDING_FILE);
        if !self.base.files.exists(&path)? {
            return Ok(None);
        }
        let bytes = self.base.read(FOUNDING_FILE)?;
        let submission = checked(&bytes).and_then(|contents| encoding::decode::<Submission>(contents).ok());
        let Some(submission) = submission else { return Err(DirectoryError::Founding(path)) };
        let expected = self.identity()?.cluster;
        match &submission.command {
            Command::Cluster(cluster::Command::Found { cluster: found, .. }) if *found != expected => {
                Err(DirectoryError::ForeignFounding { path, found: *found, expected })
            }
            _ => Ok(Some(submission)),
        }
    }

    /// Deletes the leftovers of an interrupted `init`, because a joining node must not initialise a cluster.
    pub fn delete_founding_leftovers(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(FOUNDING_FILE)?;
        self.remove_if_present(SETUP_SECRET_FILE)?;
        self.delete_license_key()
    }

    /// Deletes the command that initialises the cluster after it was committed.
    pub fn delete_founding(&self) -> Result<(), DirectoryError> {
        Ok(self.base.files.remove(&self.base.path(FOUNDING_FILE))?)
    }

    /// Writes the secret that creates the first administrator, and returns its path.
    pub fn write_setup_secret(&self, secret: &str) -> Result<PathBuf, DirectoryError> {
        self.write_file(SETUP_SECRET_FILE, secret.as_bytes())?;
        Ok(self.base.path(SETUP_SECRET_FILE))
    }

    /// Deletes the setup secret after its use. Returns whether the file existed.
    pub fn delete_setup_secret(&self) -> Result<bool, DirectoryError> {
        let path = self.base.path(SETUP_SECRET_FILE);
        let existed = self.base.files.exists(&path)?;
        if existed {
            self.base.files.remove(&path)?;
        }
        Ok(existed)
    }

    /// Writes a generated master license key, and returns its path.
    pub fn write_license_key(&self, key: &str) -> Result<PathBuf, DirectoryError> {
        self.write_file(LICENSE_FILE, key.as_bytes())?;
        Ok(self.base.path(LICENSE_FILE))
    }

    /// The file with the master license key, if it exists.
    pub fn license_key(&self) -> Result<Option<PathBuf>, DirectoryError> {
        let path = self.base.path(LICENSE_FILE);
        Ok(self.base.files.exists(&path)?.then_some(path))
    }

    /// Deletes the master license key of an interrupted `init`, whose cluster never existed.
    pub fn delete_license_key(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(LICENSE_FILE)
    }

    /// Compares the files for operators, if they exist, with the ledger, or before the first start with the command that
    /// initialises the cluster. The node itself does not need them.
    ///
    /// # Errors
    /// The setup secret or master license key does not match that of the cluster.
    pub fn check_operator_files(&self, state: &State, founding: Option<&Submission>) -> Result<(), DirectoryError> {
        let (setup_secret, license_key) = match (state.cluster(), founding.map(|submission| &submission.command)) {
            (Some(cluster), _) => (cluster.setup_secret, &cluster.license_key),
            (None, Some(Command::Cluster(cluster::Command::Found { setup_secret, license_key, .. }))) => {
                (Some(*setup_secret), license_key)
            }
            (None, _) => return Ok(()),
        };
        // After its use the ledger has no setup secret any more, and the file is about to be deleted.
        if let Some(expected) = setup_secret
            && self.requested_setup_secret()?.is_none()
            && self.hash_of_secret(SETUP_SECRET_FILE)?.is_some_and(|found| found != expected)
        {
            return Err(DirectoryError::SetupSecret(self.base.path(SETUP_SECRET_FILE)));
        }
        // After a replacement, another key is no sign of damage: see `former_license_key`.
        let is_replaced = state.cluster().is_some_and(|cluster| cluster.license_key_replaced_at.is_some());
        if !is_replaced && self.has_other_license_key(license_key)? {
            return Err(DirectoryError::LicenseKey(self.base.path(LICENSE_FILE)));
        }
        Ok(())
    }

    /// The file with a master license key, if the cluster has replaced that key.
    pub fn former_license_key(&self, state: &State) -> Result<Option<PathBuf>, DirectoryError> {
        let Some(cluster) = state.cluster().filter(|cluster| cluster.license_key_replaced_at.is_some()) else { return Ok(None) };
        Ok(self.has_other_license_key(&cluster.license_key)?.then(|| self.base.path(LICENSE_FILE)))
    }

    fn has_other_license_key(&self, public_key: &[u8]) -> Result<bool, DirectoryError> {
        let is_expected = |text: &str| MasterLicenseKey::parse(text).is_ok_and(|key| key.public_key() == public_key);
        Ok(self.read_text_if_present(LICENSE_FILE)?.is_some_and(|text| !is_expected(&text)))
    }

    pub(super) fn hash_of_secret(&self, file: &str) -> Result<Option<Hash>, DirectoryError> {
        Ok(self.read_text_if_present(file)?.map(|secret| Hash::of(without_white_space(&secret).as_bytes())))
    }

    fn read_text_if_present(&self, file: &str) -> Result<Option<String>, DirectoryError> {
        if self.base.contains(file)? { Ok(Some(self.base.read_text(file)?)) } else { Ok(None) }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use std::sync::Arc;

    use bursar_domain::{Actor, AuthorityNodeId, ClusterId, Level, RequestId, StoreId, authority_node::Facts};
    use bursar_net::to_versioned_toml;
    use bursar_storage::engine::MemoryEngines;

    use super::{super::IDENTITY_FILE, *};
    use crate::Identity;

    fn world() -> World {
        World::with_engines(Arc::new(MemoryEngines::new()))
    }

    fn founding(cluster: ClusterId) -> Submission {
        let node = Facts {
            store: StoreId([1; 16]),
            peer_address: "n1.example:4283".into(),
            api_address: "n1.example:4285".into(),
            control_address: "n1.example:4288".into(),
            version: "0.1.0".into(),
            supported: Level::SUPPORTED,
            platform: None,
        };
        let found = cluster::Command::Found {
            cluster,
            license_key: Vec::new(),
            ca_certificate: String::new(),
            sealed_ca_key: Vec::new(),
            setup_secret: Hash::ZERO,
            level: None,
            node,
        };
        Submission {
            actor: Actor::Founder,
            request: RequestId::parse("found").unwrap(),
            fingerprint: Hash::ZERO,
            expected: None,
            planned_on: None,
            command: Command::Cluster(found),
        }
    }

    #[test]
    fn command_for_another_cluster_is_rejected() {
        let (own, other) = (ClusterId([1; 16]), ClusterId([2; 16]));
        let root = tempfile::tempdir().unwrap();
        let directory = DataDirectory::create(&world(), &root.path().join("node")).unwrap();
        let identity = Identity::new(own, StoreId([1; 16]), AuthorityNodeId(2));
        directory.write_file(IDENTITY_FILE, to_versioned_toml(&identity).as_bytes()).unwrap();
        directory.write_founding(&founding(own)).unwrap();
        assert_eq!(directory.founding().unwrap(), Some(founding(own)));
        directory.write_founding(&founding(other)).unwrap();
        let refused = directory.founding().unwrap_err();
        assert!(matches!(refused, DirectoryError::ForeignFounding { found, .. } if found == other), "{refused}");
    }

    #[test]
    fn abandoned_init_is_deleted_and_that_can_be_repeated() {
        let root = tempfile::tempdir().unwrap();
        let directory = DataDirectory::create(&world(), &root.path().join("node")).unwrap();
        directory.write_founding(&founding(ClusterId([1; 16]))).unwrap();
        let secret = directory.write_setup_secret("secret").unwrap();
        let license = directory.write_license_key("BURSAR-00000-00000-00000").unwrap();
        directory.delete_founding_leftovers().unwrap();
        assert!(!secret.exists() && !license.exists() && directory.founding().unwrap().is_none());
        directory.delete_founding_leftovers().unwrap();
    }
}
