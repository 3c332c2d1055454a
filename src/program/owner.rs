//! Root acts as the owner of a data directory whenever it handles the programs there, because that user could replace them.

use std::{fs, io, os::unix::fs::MetadataExt, panic::resume_unwind, path::Path, thread};

use rustix::{
    process::{Gid, Uid, geteuid},
    thread::{set_thread_gid, set_thread_groups, set_thread_uid},
};

#[derive(Clone, Copy)]
pub(super) struct Owner {
    pub user: u32,
    pub group: u32,
}

impl Owner {
    /// `None` unless this process runs as root, and the directory belongs to another user.
    pub(super) fn in_place_of_root(directory: &Path) -> Option<Self> {
        let metadata = fs::metadata(directory).ok().filter(|metadata| geteuid().is_root() && metadata.uid() != 0)?;
        Some(Self { user: metadata.uid(), group: metadata.gid() })
    }

    /// Does blocking work in a thread that has only the rights of this user.
    pub(super) fn act<T: Send>(self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        let as_owner = move || {
            set_thread_groups(&[])?;
            set_thread_gid(Gid::from_raw(self.group))?;
            set_thread_uid(Uid::from_raw(self.user))?;
            Ok(work())
        };
        thread::scope(|scope| scope.spawn(as_owner).join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}
