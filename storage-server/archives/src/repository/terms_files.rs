//! Keeps the [`Terms`] of the repositories whose home is this server, with one file for each.
//!
//! The files are on the server's own disk. A store point that is full could not take a revocation, and one that returns in an
//! older state, or moves to another server, must not bring valid terms with it.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
};

use bursar_domain::{Hash, RepositoryName, archive::CopyId, repository::Terms};
use bursar_net::{Blocking, Folder, frame};
use tokio::sync::OnceCell;
use tracing::warn;

use crate::{
    layout::{REPLACEMENT, if_found},
    object::is_damage,
    store::{OpenFolder, lock},
};

/// It is followed by the hash of the rest, and by the terms in MessagePack.
const FORMAT: &[u8] = b"bursar terms 1\n";
const FILE_BYTES_MAX: usize = 64 << 10;

pub struct TermsFiles {
    blocking: Arc<dyn Blocking>,
    open: OpenFolder,
    loaded: OnceCell<()>,
    /// Held by the job that changes a file.
    writing: Mutex<()>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    by_name: BTreeMap<RepositoryName, Arc<Terms>>,
    by_copy: BTreeMap<CopyId, Arc<Terms>>,
}

impl Known {
    fn set(&mut self, name: RepositoryName, terms: Option<Arc<Terms>>) {
        if let Some(former) = self.by_name.remove(&name) {
            self.by_copy.remove(&former.home.copy);
        }
        self.by_copy.extend(terms.clone().map(|terms| (terms.home.copy, terms)));
        self.by_name.extend(terms.map(|terms| (name, terms)));
    }
}

impl TermsFiles {
    /// `open` opens the directory of the files, and creates it if necessary. It may block.
    pub fn new(blocking: Arc<dyn Blocking>, open: impl Fn() -> io::Result<Box<dyn Folder>> + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            blocking,
            open: Box::new(open),
            loaded: OnceCell::new(),
            writing: Mutex::default(),
            known: Mutex::default(),
        })
    }

    /// Reads the files, unless that was done before. A damaged one is skipped, and the authority issues its terms again.
    pub async fn load(self: &Arc<Self>) -> io::Result<()> {
        let load = |files: &Self, folder: &dyn Folder| {
            for name in folder.names("")?.into_iter().filter(|name| name.parse::<RepositoryName>().is_ok()) {
                match folder.read(&name, FILE_BYTES_MAX).map(|bytes| decode(&bytes)) {
                    Ok(Some(terms)) => lock(&files.known).set(terms.repository, Some(Arc::new(terms))),
                    Err(error) if !is_damage(&error) && error.kind() != io::ErrorKind::FileTooLarge => return Err(error),
                    Ok(None) | Err(_) => warn!(repository = name, "the terms of a repository are damaged, skipping them"),
                }
            }
            Ok(())
        };
        self.loaded.get_or_try_init(|| self.run(load)).await.copied()
    }

    /// Durably replaces the terms of a repository, unless it has newer ones. Returns those that are in force.
    pub async fn store(self: &Arc<Self>, terms: Terms) -> io::Result<Arc<Terms>> {
        self.load().await?;
        self.run(move |files, folder| {
            let terms = Arc::new(match files.get(terms.repository) {
                Some(former) if former.issued > terms.issued => return Ok(former),
                Some(former) => terms.after(&former),
                None => terms,
            });
            let (name, temporary) = (terms.repository.to_string(), format!("{}{REPLACEMENT}", terms.repository));
            if_found(folder.remove(&temporary))?;
            folder.write_new(&temporary, &encode(&terms))?;
            folder.rename(&temporary, &name)?;
            folder.sync()?;
            bursar_net::point!("repository.terms.stored");
            lock(&files.known).set(terms.repository, Some(Arc::clone(&terms)));
            Ok(terms)
        })
        .await
    }

    /// Removes the terms for a copy that is deleted, if it has any.
    pub async fn remove(self: &Arc<Self>, copy: CopyId) -> io::Result<()> {
        self.load().await?;
        if self.of_copy(copy).is_none() {
            return Ok(());
        }
        self.run(move |files, folder| {
            let Some(name) = files.of_copy(copy).map(|terms| terms.repository) else { return Ok(()) };
            if_found(folder.remove(&name.to_string()))?;
            lock(&files.known).set(name, None);
            folder.sync()
        })
        .await
    }

    /// `None` also before [`load`](Self::load).
    pub fn of_copy(&self, copy: CopyId) -> Option<Arc<Terms>> {
        lock(&self.known).by_copy.get(&copy).cloned()
    }

    pub(super) fn get(&self, repository: RepositoryName) -> Option<Arc<Terms>> {
        lock(&self.known).by_name.get(&repository).cloned()
    }

    async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &dyn Folder) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let files = Arc::clone(self);
        let job = move || {
            let _writing = lock(&files.writing);
            work(&files, &*(files.open)()?)
        };
        self.blocking.run(job).await.map_err(io::Error::other)?
    }
}

fn encode(terms: &Terms) -> Vec<u8> {
    let encoded = frame::encode(terms).expect("terms can be encoded");
    [FORMAT, &Hash::of(&encoded).0, &encoded].concat()
}

fn decode(bytes: &[u8]) -> Option<Terms> {
    let (hash, encoded) = bytes.strip_prefix(FORMAT)?.split_first_chunk()?;
    frame::decode(encoded).ok().filter(|_| Hash::of(encoded).0 == *hash)
}
