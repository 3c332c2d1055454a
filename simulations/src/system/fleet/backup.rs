//! Backups of authority nodes, without their stores.
//!
//! A node that is restored from one into a new directory has its old id, but has forgotten its votes.

use std::path::{Path, PathBuf};

use bursar_domain::{State, StoreId};
use bursar_host::World;
use bursar_net::{ClusterKey, Files, NodeKey, SEALED_CA_KEY, read_versioned_toml};
use bursar_node::{CA_FILE, Config, DataDirectory, DirectoryError, Identity, Members, NewNode};
use bursar_protocol::cluster_key_at;

use super::error_text;
use crate::checks::secrets::Secrets;

/// The file that marks an initialised data directory. Storage servers use the same name.
pub(super) const IDENTITY_FILE: &str = "identity.toml";
const CERTIFICATE_FILE: &str = "node.crt";
pub(super) const KEY_FILE: &str = "node.key";
const CLUSTER_KEY_FILE: &str = "cluster.key";
/// The file that contains a node's key until it is a member.
const JOINING_FILE: &str = "joining";
const FILE_BYTES_MAX: usize = 1 << 16;

pub(super) struct Backup {
    identity: Identity,
    ca_certificate: String,
    certificate: String,
    key: String,
    cluster_key: ClusterKey,
}

impl Backup {
    /// Reads the files of a data directory.
    pub fn of(world: &World, root: &Path) -> Result<Self, String> {
        let bytes = |file: &str| world.files.read_private(&root.join(file), FILE_BYTES_MAX).map_err(error_text);
        let text = |file| bytes(file).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let identity: Result<_, DirectoryError> =
            read_versioned_toml(&*world.files, &root.join(IDENTITY_FILE), "there is no other copy");
        Ok(Self {
            identity: identity.map_err(error_text)?,
            ca_certificate: text(CA_FILE)?,
            certificate: text(CERTIFICATE_FILE)?,
            key: text(KEY_FILE)?,
            cluster_key: ClusterKey::from_bytes(&bytes(CLUSTER_KEY_FILE)?).map_err(error_text)?,
        })
    }

    /// Creates a new data directory from the backup, with new stores and the given members.
    pub fn restore(&self, world: &World, root: &Path, config: Config, members: &Members) -> Result<(), String> {
        let directory = DataDirectory::create(world, root).map_err(error_text)?;
        directory.write_members(members).map_err(error_text)?;
        let Self { identity, ca_certificate, certificate, key, cluster_key } = self;
        let identity = Identity::new(identity.cluster, StoreId(world.entropy.array()), identity.node);
        let key = &NodeKey::from_pem(key).map_err(error_text)?;
        directory.write(&NewNode { identity, config, ca_certificate, certificate, key, cluster_key }).map_err(error_text)
    }

    /// The other members of the cluster according to `state`.
    pub fn others_in(&self, state: &State) -> Members {
        Members::beside(self.identity.node, state)
    }

    /// Registers the secrets in the data directory of a node.
    pub fn register_secrets(&self, secrets: &Secrets, process: &str, root: &Path) {
        let paths = |files: &[&str]| files.iter().map(|file| root.join(file)).collect::<Vec<PathBuf>>();
        secrets.private_key(format_args!("the key of {process}"), &self.key, &paths(&[KEY_FILE, JOINING_FILE]));
        secrets.bytes("the cluster key", self.cluster_key.as_bytes(), &paths(&[CLUSTER_KEY_FILE]));
    }
}

/// Decrypts the private key of the cluster's certificate authority, in PEM form, with the keys in a data directory. `None` before
/// the cluster exists, or if the node has missed a rotation of the cluster key.
pub(super) fn authority_key(files: &dyn Files, root: &Path, state: &State) -> Option<String> {
    let read = |file: &str| files.read_private(&root.join(file), FILE_BYTES_MAX).ok();
    let node_key = NodeKey::from_pem(&String::from_utf8_lossy(&read(KEY_FILE)?)).ok()?;
    let stored = ClusterKey::from_bytes(&read(CLUSTER_KEY_FILE)?).ok()?.for_node(&node_key);
    let opened = cluster_key_at(&stored, state).open(SEALED_CA_KEY, &state.cluster()?.sealed_ca_key);
    Some(String::from_utf8_lossy(&opened.ok()?).into_owned())
}
