//! A second destination at another site, which mirrors the first one. The disks tell what a mirror has.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use bursar_wire::{
    archives::Archive,
    client::Change,
    mirrors::{ArchiveMirror, MirrorState},
};
use serde_json::json;

use super::{
    Fleet,
    archives::{Vault, read},
    restic::Laptop,
    site,
    storage::{StorageServer, detection_window_ms},
    until,
};

/// The ID of the destination `offsite`.
pub const OFFSITE: u64 = 2;

impl Vault {
    /// `servers` with a store point each, and then one in the destination `offsite`. Nothing is mirrored yet.
    pub async fn with_offsite(servers: usize, offsite_store_points: usize) -> Self {
        let mut vault = Self::new(Fleet::single_node_with_window(detection_window_ms()).await, servers, 1).await;
        vault.start_offsite(offsite_store_points).await;
        vault
    }

    pub async fn start_offsite(&mut self, store_points: usize) {
        let mut server = StorageServer::new(&self.fleet, "offsite-1");
        server.start();
        self.add_offsite(server, store_points).await;
    }

    /// Creates the destination `offsite` with a server that is running.
    pub async fn add_offsite(&mut self, mut server: StorageServer, store_points: usize) {
        self.client.post("sites", &site("there"), Change::default()).await.expect("a site");
        let destination = json!({ "name": "offsite", "site": 2 });
        self.client.post("destinations", &destination, Change::default()).await.expect("a destination");
        self.prepare_destination(OFFSITE).await;
        server.join_destination(&self.fleet, OFFSITE).await;
        self.add_server(server, store_points).await;
    }

    pub fn offsite_server(&mut self) -> &mut StorageServer {
        self.servers.last_mut().expect("the offsite server")
    }

    /// Mirrors the first destination, with further options of `bursar destination edit`.
    pub fn mirror(&self, options: &str) {
        self.run(format!("destination edit vault --mirror-to offsite {options}").trim_end());
    }

    pub async fn mirror_status(&self, archive: u64) -> ArchiveMirror {
        let archive: Archive = read(&self.client, &format!("archives/{archive}")).await;
        archive.mirror.clone().unwrap_or_else(|| panic!("the archive is not mirrored: {archive:?}"))
    }

    pub async fn is_in_sync(&self, archive: u64) -> bool {
        self.mirror_status(archive).await.state == MirrorState::InSync
    }

    /// `None` until it is placed.
    pub async fn mirror_of(&self, archive: u64) -> Option<Archive> {
        let id = self.mirror_status(archive).await.archive?;
        Some(read(&self.client, &format!("archives/{id}")).await)
    }

    /// Waits until both the disks and the API show that a mirror is in sync. Returns the directories of the home and the mirror.
    pub async fn until_mirrored(&self, archive: u64) -> [PathBuf; 2] {
        until("the mirror is in sync", async || {
            let copies = [read(&self.client, &format!("archives/{archive}")).await, self.mirror_of(archive).await?];
            let directories = copies.map(|copy| self.directory_of(&copy));
            (have_same_objects(&directories) && self.is_in_sync(archive).await).then_some(directories)
        })
        .await
    }
}

impl Laptop {
    /// Like `with_backup`, with a mirror that is in sync. Also returns the directories of the home and the mirror.
    pub async fn mirrored(servers: usize) -> (Self, [PathBuf; 2]) {
        let laptop = Self::in_vault(Vault::with_offsite(servers, 1).await).await;
        laptop.vault.mirror("");
        laptop.make_first_backup();
        let directories = laptop.vault.until_mirrored(1).await;
        (laptop, directories)
    }
}

/// The names of the files in a directory, which may be missing.
pub fn file_names(directory: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// For each file that the journal of a repository has: whether it is visible. `None` if the copy has no journal.
fn journal_of(directory: &Path) -> Option<BTreeMap<String, bool>> {
    let text = fs::read_to_string(directory.join("journal")).ok()?;
    let mut files = BTreeMap::new();
    for line in text[..text.rfind(" commit ")?].lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            [_checksum, "put", name, _size, _hash, periods] => _ = files.insert(format!("object.{name}"), periods.ends_with('-')),
            [_checksum, "delete", name] => _ = files.remove(&format!("object.{name}")),
            _ => {}
        }
    }
    Some(files)
}

/// The files in the trash of a repository.
pub fn trash_of(directory: &Path) -> BTreeSet<String> {
    journal_of(directory).into_iter().flatten().filter(|(_, is_visible)| !is_visible).map(|(file, _)| file).collect()
}

/// The files of the objects in a copy, without the locks and the trash of a repository.
pub fn object_files(directory: &Path) -> BTreeSet<String> {
    let journal = journal_of(directory);
    // Without a journal, the name of a file in the trash ends with two times.
    let is_visible =
        |file: &String| journal.as_ref().map_or(file.matches('.').count() < 4, |journal| journal.get(file) == Some(&true));
    let is_object = |file: &String| file.starts_with("object.") && !file.starts_with("object.locks.") && is_visible(file);
    file_names(directory).into_iter().filter(is_object).collect()
}

/// The IDs of the snapshots in a copy of a repository.
pub fn snapshots_in(directory: &Path) -> BTreeSet<String> {
    object_files(directory).iter().filter_map(|file| Some(file.strip_prefix("object.snapshots.")?[..64].to_owned())).collect()
}

/// Compares the names and the bytes of their files.
pub fn have_same_objects([one, other]: &[PathBuf; 2]) -> bool {
    let files = object_files(one);
    let is_same = |file| fs::read(one.join(file)).is_ok_and(|bytes| fs::read(other.join(file)).is_ok_and(|copy| copy == bytes));
    files == object_files(other) && files.iter().all(is_same)
}
