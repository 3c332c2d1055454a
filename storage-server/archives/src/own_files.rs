//! Keeps what the ledger has issued for the copies on this server, with one file for each: terms and links.
//!
//! The files are on the server's own disk. A store point that is full could not take a revocation, and one that returns in an
//! older state, or moves to another server, must not bring valid terms with it.

use std::{
    collections::BTreeMap,
    fmt::Display,
    io,
    str::FromStr,
    sync::{Arc, Mutex},
};

use bursar_domain::{ArchiveGuid, Cursor, Epoch, Hash, Revision, archive::CopyId};
use bursar_net::{Blocking, Folder, frame};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::OnceCell;
use tracing::warn;

use crate::{
    layout::{REPLACEMENT, if_found},
    object::is_damage,
    store::{OpenFolder, lock},
};

const FILE_BYTES_MAX: usize = 64 << 10;

/// What the ledger issues for one copy.
pub trait Issued: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The name of its file. A newer one with the same name replaces it.
    type Name: Copy + Ord + Display + FromStr + Send;

    /// The first line of the file. It is followed by the hash of the rest, and by the value in MessagePack.
    const FORMAT: &[u8];

    fn name(&self) -> Self::Name;
    fn copy(&self) -> CopyId;
    fn issued(&self) -> Cursor;

    /// What is stored if the server had `former` until now.
    #[must_use]
    fn replacing(self, _former: &Self) -> Self {
        self
    }
}

pub struct OwnFiles<T: Issued> {
    blocking: Arc<dyn Blocking>,
    open: OpenFolder,
    loaded: OnceCell<()>,
    /// Held by the job that changes a file.
    writing: Mutex<()>,
    known: Mutex<Known<T>>,
}

struct Known<T: Issued> {
    by_name: BTreeMap<T::Name, Arc<T>>,
    by_copy: BTreeMap<CopyId, Arc<T>>,
}

impl<T: Issued> Known<T> {
    fn set(&mut self, name: T::Name, value: Option<Arc<T>>) {
        if let Some(former) = self.by_name.remove(&name) {
            self.by_copy.remove(&former.copy());
        }
        self.by_copy.extend(value.clone().map(|value| (value.copy(), value)));
        self.by_name.extend(value.map(|value| (name, value)));
    }
}

impl<T: Issued> OwnFiles<T> {
    /// `open` opens the directory of the files, and creates it if necessary. It may block.
    pub fn new(blocking: Arc<dyn Blocking>, open: impl Fn() -> io::Result<Box<dyn Folder>> + Send + Sync + 'static) -> Arc<Self> {
        let known = Mutex::new(Known { by_name: BTreeMap::new(), by_copy: BTreeMap::new() });
        Arc::new(Self { blocking, open: Box::new(open), loaded: OnceCell::new(), writing: Mutex::default(), known })
    }

    /// Reads the files, unless that was done before. A damaged one is skipped, and the authority issues its value again.
    pub async fn load(self: &Arc<Self>) -> io::Result<()> {
        let load = |files: &Self, folder: &dyn Folder| {
            for name in folder.names("")?.into_iter().filter(|name| name.parse::<T::Name>().is_ok()) {
                match folder.read(&name, FILE_BYTES_MAX).map(|bytes| decode::<T>(&bytes)) {
                    Ok(Some(value)) => lock(&files.known).set(value.name(), Some(Arc::new(value))),
                    Err(error) if !is_damage(&error) && error.kind() != io::ErrorKind::FileTooLarge => return Err(error),
                    Ok(None) | Err(_) => warn!(file = name, "the terms or the link of an archive are damaged, skipping them"),
                }
            }
            Ok(())
        };
        self.loaded.get_or_try_init(|| self.run(load)).await.copied()
    }

    /// Durably replaces the value with the same name, unless that is newer. Returns the one that is in force.
    pub async fn store(self: &Arc<Self>, value: T) -> io::Result<Arc<T>> {
        self.load().await?;
        self.run(move |files, folder| {
            let value = Arc::new(match files.get(value.name()) {
                Some(former) if former.issued() > value.issued() => return Ok(former),
                Some(former) => value.replacing(&former),
                None => value,
            });
            // A mirror that takes over gets another name.
            match files.of_copy(value.copy()).filter(|former| former.name() != value.name()) {
                Some(former) if former.issued() > value.issued() => return Ok(former),
                Some(former) => files.remove_file(folder, former.name())?,
                None => {}
            }
            let (name, temporary) = (value.name().to_string(), format!("{}{REPLACEMENT}", value.name()));
            if_found(folder.remove(&temporary))?;
            folder.write_new(&temporary, &encode(&*value))?;
            folder.rename(&temporary, &name)?;
            folder.sync()?;
            bursar_net::point!("repository.terms.stored");
            lock(&files.known).set(value.name(), Some(Arc::clone(&value)));
            Ok(value)
        })
        .await
    }

    /// Removes the value for a copy that is deleted, if it has one.
    pub async fn remove(self: &Arc<Self>, copy: CopyId) -> io::Result<()> {
        self.load().await?;
        if self.of_copy(copy).is_none() {
            return Ok(());
        }
        self.run(move |files, folder| files.of_copy(copy).map_or(Ok(()), |value| files.remove_file(folder, value.name()))).await
    }

    fn remove_file(&self, folder: &dyn Folder, name: T::Name) -> io::Result<()> {
        if_found(folder.remove(&name.to_string()))?;
        lock(&self.known).set(name, None);
        folder.sync()
    }

    /// `None` also before [`load`](Self::load).
    pub fn of_copy(&self, copy: CopyId) -> Option<Arc<T>> {
        lock(&self.known).by_copy.get(&copy).cloned()
    }

    /// That of the newest copy of an archive.
    pub(crate) fn of_archive(&self, guid: ArchiveGuid) -> Option<Arc<T>> {
        let first = CopyId { guid, generation: Cursor { epoch: Epoch(0), revision: Revision::ZERO } };
        let known = lock(&self.known);
        known.by_copy.range(first..).take_while(|(copy, _)| copy.guid == guid).last().map(|(_, value)| Arc::clone(value))
    }

    /// Empty before [`load`](Self::load).
    pub fn all(&self) -> Vec<Arc<T>> {
        lock(&self.known).by_copy.values().cloned().collect()
    }

    pub(crate) fn get(&self, name: T::Name) -> Option<Arc<T>> {
        lock(&self.known).by_name.get(&name).cloned()
    }

    async fn run<R: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &dyn Folder) -> io::Result<R> + Send + 'static,
    ) -> io::Result<R> {
        let files = Arc::clone(self);
        let job = move || {
            let _writing = lock(&files.writing);
            work(&files, &*(files.open)()?)
        };
        self.blocking.run(job).await.map_err(io::Error::other)?
    }
}

fn encode<T: Issued>(value: &T) -> Vec<u8> {
    let encoded = frame::encode(value).expect("what the ledger has issued can be encoded");
    [T::FORMAT, &Hash::of(&encoded).0, &encoded].concat()
}

fn decode<T: Issued>(bytes: &[u8]) -> Option<T> {
    let (hash, encoded) = bytes.strip_prefix(T::FORMAT)?.split_first_chunk()?;
    frame::decode(encoded).ok().filter(|_| Hash::of(encoded).0 == *hash)
}
