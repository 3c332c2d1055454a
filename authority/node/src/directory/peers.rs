//! The peer addresses from `bursar authority set-peers`, until the ledger has them.
//!
//! The file has no checksum: a wrong address is harmless, because each node proves its identity.

use bursar_domain::{AuthorityNodeId, Revision};
use bursar_net::{Address, read_versioned_toml, to_versioned_toml};
use bursar_raft::AddressOverride;
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{DataDirectory, DirectoryError};

const PEERS_FILE: &str = "peers.toml";
const REMEDY: &str = "remove it, or run `bursar authority set-peers` again";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PeersFile {
    peers: Vec<StoredPeer>,
}

/// See [`AddressOverride`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredPeer {
    node: AuthorityNodeId,
    address: Address,
    set_at: Revision,
}

impl DataDirectory {
    /// Replaces all overrides of peer addresses.
    pub(crate) fn write_address_overrides(&self, overrides: &[AddressOverride]) -> Result<(), DirectoryError> {
        let peers =
            overrides.iter().cloned().map(|AddressOverride { node, address, set_at }| StoredPeer { node, address, set_at });
        self.write_file(PEERS_FILE, to_versioned_toml(&PeersFile { peers: peers.collect() }).as_bytes())
    }

    /// Reads the overrides of peer addresses.
    pub fn address_overrides(&self) -> Result<Vec<AddressOverride>, DirectoryError> {
        let path = self.base.path(PEERS_FILE);
        if !self.base.files.exists(&path)? {
            return Ok(Vec::new());
        }
        let file = read_versioned_toml::<PeersFile, DirectoryError>(&*self.base.files, &path, REMEDY)?;
        Ok(file.peers.into_iter().map(|StoredPeer { node, address, set_at }| AddressOverride { node, address, set_at }).collect())
    }

    /// The overrides for a node that starts. An unreadable file does not stop it, because the other nodes may still reach it.
    pub(crate) fn readable_address_overrides(&self) -> Vec<AddressOverride> {
        self.address_overrides().unwrap_or_else(|error| {
            warn!(%error, "cannot read the addresses of moved nodes, continuing without them");
            Vec::new()
        })
    }

    pub(crate) fn delete_address_overrides(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(PEERS_FILE)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bursar_host::World;
    use bursar_storage::engine::MemoryEngines;

    use super::*;

    /// Never change this text: nodes have such files.
    const STORED: &str = "format = 1\n[[peers]]\nnode = 2\naddress = \"auth-2.example:4283\"\nset_at = 70\n";

    #[test]
    fn peers_file_is_read_and_ignored_if_damaged() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::with_engines(Arc::new(MemoryEngines::new())));
        let directory = DataDirectory::create(&world, &root.path().join("node")).unwrap();
        assert!(directory.address_overrides().unwrap().is_empty());
        let address = "auth-2.example:4283".parse().unwrap();
        let overrides = [AddressOverride { node: AuthorityNodeId(2), address, set_at: Revision(70) }];
        directory.write_address_overrides(&overrides).unwrap();
        assert_eq!(directory.readable_address_overrides(), overrides);
        directory.write_file(PEERS_FILE, STORED.as_bytes()).unwrap();
        assert_eq!(directory.readable_address_overrides(), overrides);

        directory.write_file(PEERS_FILE, b"damaged").unwrap();
        assert!(directory.address_overrides().unwrap_err().to_string().contains(REMEDY));
        assert!(directory.readable_address_overrides().is_empty());
    }
}
