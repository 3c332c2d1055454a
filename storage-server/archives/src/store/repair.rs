//! Decides which objects of another copy may replace damaged ones.

use std::io;

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectInfo};

use super::{ArchiveStore, inventories::Inventories};
use crate::{
    inventory::Entry,
    layout::{self, if_found},
    object::read_entry,
};

impl ArchiveStore {
    /// Those of the `available` objects that are damaged in this copy. If its directory is missing, and the mirror of its inventory
    /// has one of these objects, the directory is created again.
    pub(crate) async fn prepare_repair(
        &self,
        copy: CopyId,
        mut available: Vec<ObjectInfo>,
    ) -> Result<Vec<ObjectInfo>, ArchiveRefusal> {
        self.locked(copy, move |store| {
            let root = store.root()?;
            if if_found(root.open(&copy.to_string()))?.is_none() {
                let mirrored = Inventories::of(store, copy, None).read()?.newest.objects;
                if !available.iter().any(|object| mirrored.get(&object.name) == Some(&Entry::from(object))) {
                    return Ok(Vec::new());
                }
            }
            layout::create_durably(&*root, &copy.to_string())?;
            store.audit(copy, &*store.open_copy(copy)?)?;
            available.retain(|object| store.is_lacking(copy, object));
            Ok(available)
        })
        .await
    }

    /// Whether the inventory has exactly this object, and it is damaged.
    fn is_lacking(&self, copy: CopyId, object: &ObjectInfo) -> bool {
        self.entry_of_damaged(copy, &object.name) == Some(Entry::from(object))
    }

    /// A file with other contents may be their only copy, so only a person replaces it. It blocks, and needs the lock of the copy.
    pub(super) fn may_repair(&self, copy: CopyId, folder: &dyn Folder, object: &ObjectInfo) -> io::Result<bool> {
        Ok(self.is_lacking(copy, object)
            && !read_entry(folder, &object.name)?.is_some_and(|found| found.contradicts(Entry::from(object))))
    }
}
