//! The formats of archives, and how the store treats each.

use bursar_protocol::ObjectName;
use serde::{Deserialize, Serialize};

use super::Stored;

/// The format of an archive, which says what the names of its objects mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Format {
    /// A name has a key and a time, and never gets other contents.
    #[default]
    Restic,
    /// The device chooses the names, and can use one again. There is no trash.
    Objects,
}

#[derive(Clone, Copy)]
pub(crate) struct Rules {
    /// A large copy has [shards](crate::shards).
    pub(crate) has_shards: bool,
    /// A name never gets other contents, so a file with another hash is no newer version of its object.
    pub(crate) has_final_names: bool,
    /// The files do not say what is visible, so no record can be left to the next audit.
    pub(crate) syncs_each_record: bool,
    /// Its removals stay after the mirror has them, because no trash explains a deletion.
    pub(crate) keeps_removals: bool,
}

impl Rules {
    /// `format` is `None` for a copy with an inventory.
    pub(super) const fn of(format: Option<Format>) -> Self {
        match format {
            Some(Format::Restic) => {
                Self { has_shards: true, has_final_names: true, syncs_each_record: true, keeps_removals: false }
            }
            Some(Format::Objects) => {
                Self { has_shards: false, has_final_names: false, syncs_each_record: false, keeps_removals: true }
            }
            None => Self { has_shards: false, has_final_names: false, syncs_each_record: false, keeps_removals: false },
        }
    }
}

impl Format {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Restic => "restic",
            Self::Objects => "objects",
        }
    }

    /// `None` if the object does not belong into the catalogue.
    pub(super) fn in_catalogue(self, name: &ObjectName) -> Option<Stored> {
        Stored::parse(name).filter(|stored| self == Self::Restic && *stored != Stored::MERGE_MARKER)
    }
}
