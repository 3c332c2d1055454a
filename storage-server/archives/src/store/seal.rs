//! Seals a copy against writes, before the last pass of a move.

use std::io;

use bursar_domain::archive::{CopyId, Generation};
use bursar_net::Folder;
use bursar_protocol::ArchiveRefusal;

use super::{
    ArchiveStore, CopyLock,
    inventories::{Durability, Inventories},
};
use crate::{
    layout::{SEAL, if_found, sync_copy},
    state::Change,
};

impl ArchiveStore {
    /// From its return on, only writes with a fence above `generation` commit.
    ///
    /// The seal is a file of its own, which former versions read too. A full disk is the one that most needs to be emptied, so if it
    /// refuses the file, the record in the inventory is enough.
    pub(crate) async fn seal(&self, copy: CopyId, generation: Generation) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |copy| {
            // An existing seal is written again, because a killed process may have left it unsynced.
            let former = copy.store.account(|accounts| accounts.seal(copy.id));
            let seal = former.map_or(generation, |former| former.max(generation));
            let written = write_file(&*copy.folder, seal, former != Some(seal));
            let durability = if written.is_ok() { Durability::Eventual } else { Durability::Immediate };
            let recorded = copy.record(&[Change::Seal(seal)], durability);
            written.or_else(|error| recorded.map_err(|_| error))?;
            bursar_net::point!("archive.seal.synced");
            copy.change_account(|account| account.seal = Some(seal));
            if let Some(former) = former.filter(|former| *former != seal && durability == Durability::Eventual) {
                let _harmless_if_it_stays = copy.folder.remove(&format!("{SEAL}{former}"));
            }
            Ok(())
        })
        .await
    }
}

impl CopyLock {
    /// Whether the copy may have a seal whose file its disk has refused.
    pub(super) fn seal_may_need_duplicate(&self, root: &dyn Folder) -> bool {
        let lacks_file = |folder: Box<dyn Folder>| {
            let seal = Inventories::of(&self.store, self.id, Some(&*folder)).read()?.newest.seal;
            Ok(seal.is_some_and(|seal| folder.open_file(&format!("{SEAL}{seal}")).is_err()))
        };
        if_found(root.open(&self.id.to_string())).and_then(|folder| folder.map_or(Ok(false), lacks_file)).unwrap_or(true)
    }
}

fn write_file(folder: &dyn Folder, seal: Generation, is_new: bool) -> io::Result<()> {
    let name = format!("{SEAL}{seal}");
    let written = folder.append_file(&name).and_then(|file| file.sync());
    bursar_net::point!("archive.seal.written");
    let synced = written.and_then(|()| sync_copy(folder));
    if synced.is_err() && is_new {
        let _undone = folder.remove(&name);
    }
    synced
}
