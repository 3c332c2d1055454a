//! Identifiers of 16 bytes. [`crate::nouns`] defines the numeric ids of objects.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::hash::hex;

macro_rules! sixteen_bytes {
    ($($(#[$doc:meta])* $id:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $id(pub [u8; 16]);

        impl fmt::Display for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&hex::encode(&self.0))
            }
        }

        impl fmt::Debug for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($id), "({})"), self)
            }
        }

        impl std::str::FromStr for $id {
            type Err = hex::HexError;
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                hex::decode(text).map(Self)
            }
        }

        impl Serialize for $id {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                hex::serialize(&self.0, serializer)
            }
        }

        impl<'de> Deserialize<'de> for $id {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                hex::deserialize(deserializer).map(Self)
            }
        }
    )*};
}

sixteen_bytes! {
    /// The random identity of a cluster, generated when it is created.
    ClusterId;
    /// The random identity of an authority node's data directory. A new one is generated if the directory is wiped.
    StoreId;
    /// The random identity of a storage server's data directory. A new one is generated if the directory is wiped.
    ServerGuid;
    /// The random identity of an archive. Unlike its id, it is not reused after a restore of the authority.
    ArchiveGuid;
    /// Names a repository in its URL.
    RepositoryName;
}
