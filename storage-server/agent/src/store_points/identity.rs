//! The identity file of a store point directory: `bursar-store-point.toml`.

use std::{io, path::Path};

use bursar_domain::{ClusterId, ServerId, StorePointId, hash::hex};
use bursar_net::Folder;
use serde::{Deserialize, Serialize};

use super::{Owner, StorePointLocation};
use bursar_net::{from_versioned_toml, to_versioned_toml};

pub(super) const IDENTITY_FILE: &str = "bursar-store-point.toml";
const FILE_BYTES_MAX: usize = 4 * 1024;

/// The identity of a store point directory, written before the directory gets its final name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DirectoryIdentity {
    pub cluster: ClusterId,
    pub server: ServerId,
    pub store_point: StorePointId,
    /// A random id. A copied directory has the same id as its original.
    #[serde(with = "hex")]
    pub id: [u8; 16],
}

/// The owner of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirectoryOwner {
    /// It has no identity file.
    Unclaimed,
    /// A present or former store point of this server.
    Own(StorePointId),
    /// A present or former store point of another server of the cluster.
    OtherServer(StorePointId),
    /// Another cluster, or the identity cannot be read.
    Foreign,
}

impl DirectoryIdentity {
    pub(super) fn of(location: &StorePointLocation, id: [u8; 16]) -> Self {
        let StorePointLocation { owner: Owner { cluster, server }, store_point, .. } = location;
        Self { cluster: *cluster, server: *server, store_point: *store_point, id }
    }

    pub(super) fn to_file(&self) -> String {
        to_versioned_toml(self)
    }
}

/// Reads the identity of `folder` and compares it with `owner`.
pub(crate) fn read_owner(folder: &dyn Folder, owner: Owner) -> io::Result<DirectoryOwner> {
    let bytes = match folder.read(IDENTITY_FILE, FILE_BYTES_MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(DirectoryOwner::Unclaimed),
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(DirectoryOwner::Foreign),
        Err(error) => return Err(error),
    };
    // An unreadable identity counts as foreign, so the remedy is not used.
    Ok(match from_versioned_toml::<DirectoryIdentity>(Path::new(IDENTITY_FILE), &bytes, "") {
        Ok(DirectoryIdentity { cluster, server, store_point, .. }) if Owner { cluster, server } == owner => {
            DirectoryOwner::Own(store_point)
        }
        Ok(DirectoryIdentity { cluster, store_point, .. }) if cluster == owner.cluster => {
            DirectoryOwner::OtherServer(store_point)
        }
        Ok(_) | Err(_) => DirectoryOwner::Foreign,
    })
}
