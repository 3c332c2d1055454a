//! The formats of archives, and how the store treats each.

use bursar_protocol::ObjectName;
use serde::{Deserialize, Serialize};

use super::{State, Stored};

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

impl State {
    /// Whether a large copy has [shards](crate::shards).
    pub(crate) fn has_shards(&self) -> bool {
        self.has_restic_journal()
    }

    /// Whether a name never gets other contents. A file with another hash is then no newer version of its object.
    pub(crate) fn has_final_names(&self) -> bool {
        self.has_restic_journal()
    }

    /// If the files do not say what is visible, no record can be left to the next audit.
    pub(crate) fn syncs_each_record(&self) -> bool {
        self.has_restic_journal()
    }

    /// If no trash explains a deletion, its removal stays after the mirror has it.
    pub(crate) fn keeps_removals(&self) -> bool {
        self.has_object_journal()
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
