//! Detects the owner of a data directory. Directories of authority nodes and storage servers look similar, and a command for one
//! kind must not report the other as damaged.

use std::path::{Path, PathBuf};

use bursar_net::shell::quoted_path;

use crate::{World, advice::Advice, authority};

/// The kind of machine that a data directory belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    AuthorityNode,
    StorageServer,
}

/// The data directory belongs to the other kind of machine.
#[derive(Debug, thiserror::Error)]
#[error(
    "{} is the data directory of {}, but this command is for {}. Pass another directory",
    directory.display(), found.singular(), found.other().plural()
)]
pub struct WrongDirectory {
    directory: PathBuf,
    found: Owner,
}

impl Owner {
    /// Rejects a directory that certainly belongs to the other kind. Other problems are reported when the directory is opened.
    pub fn require(self, world: &World, directory: &Path) -> Result<(), WrongDirectory> {
        let found = self.other();
        let is_other_kind = match found {
            Self::AuthorityNode => authority::DataDirectory::has_authority_files(world, directory),
            Self::StorageServer => bursar_agent::DataDirectory::has_server_files(&*world.files, directory),
        };
        if is_other_kind { Err(WrongDirectory { directory: directory.to_owned(), found }) } else { Ok(()) }
    }

    /// The group of its commands.
    pub(crate) const fn command(self) -> &'static str {
        match self {
            Self::AuthorityNode => "authority",
            Self::StorageServer => "storage-server",
        }
    }

    const fn other(self) -> Self {
        match self {
            Self::AuthorityNode => Self::StorageServer,
            Self::StorageServer => Self::AuthorityNode,
        }
    }

    const fn singular(self) -> &'static str {
        match self {
            Self::AuthorityNode => "an authority node",
            Self::StorageServer => "a storage server",
        }
    }

    const fn plural(self) -> &'static str {
        match self {
            Self::AuthorityNode => "authority nodes",
            Self::StorageServer => "storage servers",
        }
    }
}

impl WrongDirectory {
    /// Suggests the command for which the directory is the right one.
    pub fn advice(&self) -> Advice {
        Advice::next(format!("bursar {} run --dir {}", self.found.command(), quoted_path(&self.directory)))
    }
}
