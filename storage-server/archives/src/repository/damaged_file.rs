//! Tells the command line what the damage of an object means for restic.

use bursar_protocol::{ObjectKey, ObjectName};

use crate::object::{FILE_MISSING, FILE_UNREADABLE};
use crate::state::Stored;

#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct DamagedFile {
    pub key: ObjectKey,
    pub is_in_trash: bool,
    /// Whether some of its bytes may be intact.
    pub has_remains: bool,
}

impl DamagedFile {
    /// The key of any object that restic can see.
    pub fn key_of_visible(name: &ObjectName) -> Option<ObjectKey> {
        Stored::parse(name).filter(|stored| stored.deleted.is_none()).map(|stored| stored.key)
    }

    /// `None` if the name is not that of a file of restic. `detail` is that of the server's refusal.
    pub fn of(name: &ObjectName, detail: &str) -> Option<Self> {
        let stored = Stored::parse(name)?;
        let has_remains = !detail.contains(FILE_MISSING) && !detail.contains(FILE_UNREADABLE);
        Some(Self { key: stored.key, is_in_trash: stored.deleted.is_some(), has_remains })
    }
}
