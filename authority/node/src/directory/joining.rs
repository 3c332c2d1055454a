//! Files of a joining node: its store id and key until it is a member, and the members that it received until its ledger has
//! them.

use bursar_domain::State;
use bursar_net::{Entropy, NodeKey, from_versioned_toml, to_versioned_toml};
use tracing::warn;
use zeroize::Zeroizing;

use super::{
    DataDirectory, DirectoryError, JOINING_FILE, MEMBERS_FILE,
    checked::{checked, with_hash},
    identity::new_store,
    joiner::{DamagedJoiner, Joiner},
    members::Members,
};

/// Remedy for a members file that is intact, but not readable by this version.
const REMOVE: &str = "remove it: the node runs without it";

impl DataDirectory {
    /// Store id and key of a joining node. They are created at the first attempt and reused by later ones, so that the authority
    /// recognises the machine if its response was lost.
    pub(crate) fn prepare_joining(&self, entropy: &dyn Entropy) -> Result<Joiner, DirectoryError> {
        let path = self.base.path(JOINING_FILE);
        if self.base.files.exists(&path)? {
            let bytes = Zeroizing::new(self.base.read(JOINING_FILE)?);
            let joiner = checked(&bytes).ok_or(DamagedJoiner).and_then(|text| Joiner::from_text(&String::from_utf8_lossy(text)));
            return joiner.map_err(|DamagedJoiner| DirectoryError::Joining(path));
        }
        let key = NodeKey::generate().map_err(|source| DirectoryError::Certificate { files: self.path(JOINING_FILE), source });
        let joiner = Joiner { store: new_store(entropy), key: key? };
        self.write_file(JOINING_FILE, &with_hash(joiner.to_text().as_bytes()))?;
        Ok(joiner)
    }

    /// Deletes the state of the join after the node became a member.
    pub fn delete_joining(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(JOINING_FILE)
    }

    /// Deletes the leftovers of an interrupted join, because the first node of a new cluster is not a member of another one.
    pub fn delete_joining_leftovers(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(MEMBERS_FILE)?;
        self.delete_joining()
    }

    /// Stores the members that a node received when it joined.
    pub fn write_members(&self, members: &Members) -> Result<(), DirectoryError> {
        self.write_file(MEMBERS_FILE, &with_hash(to_versioned_toml(members).as_bytes()))
    }

    /// The members that the node received when it joined. The file is deleted once the ledger has members. If it is not readable,
    /// that is logged, and the node waits for calls of other nodes.
    pub(crate) fn members(&self, ledger: &State) -> Result<Members, DirectoryError> {
        if !ledger.authority_nodes().is_empty() {
            self.remove_if_present(MEMBERS_FILE)?;
        }
        let received = self.read_members_file().unwrap_or_else(|error| {
            warn!(%error, "cannot read the members file, continuing without it");
            None
        });
        Ok(received.unwrap_or_default())
    }

    /// Whether the node still has the members that it received when it joined.
    ///
    /// # Errors
    /// The file exists, but is not readable. The node runs without it.
    pub fn has_members_file(&self) -> Result<bool, DirectoryError> {
        Ok(self.read_members_file()?.is_some())
    }

    fn read_members_file(&self) -> Result<Option<Members>, DirectoryError> {
        let path = self.base.path(MEMBERS_FILE);
        if !self.base.files.exists(&path)? {
            return Ok(None);
        }
        let bytes = self.base.read(MEMBERS_FILE)?;
        match checked(&bytes) {
            Some(text) => Ok(Some(from_versioned_toml(&path, text, REMOVE)?)),
            None => Err(DirectoryError::Members(path)),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use std::sync::Arc;

    use bursar_domain::{AuthorityNodeId, StoreId};
    use bursar_host::World;
    use bursar_storage::engine::MemoryEngines;

    use super::*;
    use crate::directory::members::KnownMember;

    fn world() -> World {
        World::with_engines(Arc::new(MemoryEngines::new()))
    }

    #[test]
    fn unreadable_members_file_is_ignored() {
        let root = tempfile::tempdir().unwrap();
        let directory = DataDirectory::create(&world(), &root.path().join("node")).unwrap();
        let members = || directory.members(&State::default()).unwrap();
        assert_eq!((members(), directory.has_members_file().unwrap()), (Members::default(), false));
        let first = KnownMember {
            node: AuthorityNodeId(1),
            store: StoreId([6; 16]),
            peer_address: "node-1:4283".into(),
            api_address: "node-1:4285".into(),
        };
        let received = Members { members: vec![first] };
        directory.write_members(&received).unwrap();
        assert_eq!((members(), directory.has_members_file().unwrap()), (received, true));

        directory.write_file(MEMBERS_FILE, b"damaged").unwrap();
        assert_eq!(members(), Members::default());
        assert!(matches!(directory.has_members_file(), Err(DirectoryError::Members(_))));
        directory.write_file(MEMBERS_FILE, &with_hash(b"format = 2\n")).unwrap();
        assert_eq!(members(), Members::default());
        assert!(matches!(directory.has_members_file(), Err(DirectoryError::Format(_))));
    }
}
