//! Keeps the inventory of each copy twice: in the copy's directory, and as a duplicate on another disk.
//!
//! A disk that returns in an older state brings an older inventory with it. The duplicate is newer then, and names what is lost. It
//! also takes the changes that a full or read-only disk refuses. Either file may fall behind; the higher version counts.
//!
//! All functions block, and need the lock of the copy.

use std::{cell::LazyCell, io};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use tracing::warn;

use super::{Account, ArchiveStore, indexes::index_of};
use crate::{
    inventory::{Change, Contents, Inventory, InventoryFile, Tail},
    layout::INVENTORY,
    object::is_damage,
};

/// For the file in the copy's directory, and for the duplicate. `None` if that file is behind.
pub(super) type Tails = [Option<Tail>; 2];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Durability {
    /// An audit can derive the change from the files of the objects.
    Eventual,
    Immediate,
}

/// The two files of a copy.
pub(super) struct Inventories<'f> {
    copy: CopyId,
    /// `None` if the copy's directory is missing.
    folder: Option<&'f dyn Folder>,
    duplicates: Option<Box<dyn Folder>>,
    duplicate_name: String,
}

pub(super) struct Found {
    pub(super) newest: Inventory,
    /// The inventory in the copy's directory, if the duplicate is newer.
    pub(super) outdated: Option<Inventory>,
    pub(super) tails: Tails,
}

impl<'f> Inventories<'f> {
    pub(super) fn of(store: &ArchiveStore, copy: CopyId, folder: Option<&'f dyn Folder>) -> Self {
        Self {
            copy,
            folder,
            duplicates: store.0.open_duplicates.as_ref().and_then(|open| open().ok()),
            duplicate_name: copy.to_string(),
        }
    }

    fn files(&self) -> [Option<InventoryFile<'_>>; 2] {
        let duplicate = self.duplicates.as_deref().map(|folder| InventoryFile { folder, name: &self.duplicate_name });
        [self.folder.map(|folder| InventoryFile { folder, name: INVENTORY }), duplicate]
    }

    /// A damaged file counts as empty, so that it does not keep a device from its objects. The other file then replaces it, although
    /// that can be older. So a failed read is repeated first.
    pub(super) fn read(&self) -> io::Result<Found> {
        let read = |file: InventoryFile<'_>| match file.read().or_else(|_| file.read()) {
            Err(error) if is_damage(&error) => {
                warn!(copy = %self.copy, file = file.name, %error, "cannot read an inventory");
                Ok(None)
            }
            contents => contents,
        };
        let [own, duplicate] = self.files().map(|file| file.map_or(Ok(None), read).map(Option::unwrap_or_default));
        let (own, duplicate): (Contents, Contents) = (own?, duplicate?);
        if duplicate.inventory.version > own.inventory.version {
            return Ok(Found { newest: duplicate.inventory, outdated: Some(own.inventory), tails: [None, duplicate.tail] });
        }
        let tails = [own.tail, duplicate.tail.filter(|_| duplicate.inventory == own.inventory)];
        Ok(Found { newest: own.inventory, outdated: None, tails })
    }

    /// Rewrites the files that are behind, as far as their disks allow it.
    pub(super) fn catch_up(&self, text: impl FnOnce() -> String, tails: Tails) -> Tails {
        let text = LazyCell::new(text);
        let write = |file: InventoryFile<'_>| {
            let warn = |error: &io::Error| warn!(copy = %self.copy, file = file.name, %error, "cannot write an inventory");
            file.write(&text).inspect_err(warn).ok()
        };
        let files = self.files();
        [0, 1].map(|index| tails[index].or_else(|| files[index].and_then(write)))
    }

    pub(super) fn has_duplicate(&self) -> bool {
        let [_, duplicate] = self.files();
        duplicate.is_some_and(|file| file.folder.open_file(file.name).is_ok())
    }

    /// Writes to both files, and succeeds if one has taken the change.
    fn update(
        &self,
        tails: &mut Tails,
        durability: Durability,
        write: impl Fn(InventoryFile<'_>, Option<Tail>) -> io::Result<Tail>,
    ) -> io::Result<()> {
        let mut result = Err(io::ErrorKind::NotFound.into());
        for (file, tail) in self.files().into_iter().zip(tails) {
            let (before, must_sync) = (tail.take(), durability == Durability::Immediate && result.is_err());
            let Some(file) = file else { continue };
            let written = write(file, before).and_then(|tail| if must_sync { file.sync(tail) } else { Ok(tail) });
            if let (Some(_), Err(error)) = (before, &written) {
                warn!(copy = %self.copy, file = file.name, %error, "cannot update an inventory");
            }
            result = written.map(|written| *tail = Some(written)).or_else(|error| result.map_err(|_| error));
        }
        result
    }
}

impl ArchiveStore {
    pub(super) fn remove_duplicate(&self, copy: CopyId) -> io::Result<()> {
        let Some(open) = &self.0.open_duplicates else { return Ok(()) };
        InventoryFile { folder: &*open()?, name: &copy.to_string() }.remove()
    }

    /// A move has completed a copy, whose own inventory has this text and tail.
    pub(crate) fn complete(&self, copy: CopyId, inventory: &Inventory, text: String, own: Tail) {
        let tails = Inventories::of(self, copy, None).catch_up(|| text, [Some(own), None]);
        let (size, index) = (inventory.size(), index_of(inventory));
        self.account(|accounts| {
            accounts.remove(copy);
            accounts.set(copy, Account { size, tails, is_audited: true, ..Account::default() });
            accounts.indexes.insert(copy, index);
        });
    }

    pub(super) fn record(&self, copy: CopyId, folder: &dyn Folder, change: Change, durability: Durability) -> io::Result<()> {
        let inventories = Inventories::of(self, copy, Some(folder));
        let mut tails = self.account(|accounts| accounts.get(copy).map(|account| account.tails)).unwrap_or_default();
        let append = |file: InventoryFile<'_>, tail: Option<Tail>| file.append(tail.ok_or(io::ErrorKind::InvalidData)?, &change);
        let recorded = inventories.update(&mut tails, durability, append).or_else(|_| {
            let mut inventory = inventories.read()?.newest;
            inventory.apply(change);
            let text = inventory.text();
            inventories.update(&mut tails, durability, |file, _| file.write(&text))
        });
        self.account(|accounts| {
            accounts.change(copy, |account| (account.tails, account.unaudited_changes) = (tails, account.unaudited_changes + 1));
        });
        recorded
    }
}
