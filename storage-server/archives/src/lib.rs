//! The data path of storage servers.
//!
//! An [`ArchiveStore`] keeps the copies of archives on one store point. The [`ArchiveService`] serves them to devices, which use
//! an [`ArchiveClient`], and to the targets of moves, which run [`copy`]. A copy that a move has left behind is
//! deleted only after [`read_back`], and until then it can [`repair`] the home. One that has diverged needs a [`merge`] first.
//! [`Repositories`] serves the archives that restic writes, and [`Mirrors`] keeps their second copies. The messages are in [`bursar_protocol`].
//!
//! Read it from the bottom up:
//!
//! | layer | modules |
//! |---|---|
//! | all work of one server | `scheduler` |
//! | clients | `service`, `repository`, `client` |
//! | rounds over a store point | `scrub`, `mirror::scheduler` |
//! | procedures with two copies | `copy`, `mirror`, `leftover`, `merge` |
//! | from one journal to another | `sync` |
//! | one copy, under its lock | `store`: first `locked`, then `commit`, `collector`, `comparison` and `audit` |
//! | files | `layout`, `shards`, `object`, `record`, `journal`, `record_file` |
//! | what a copy must hold | `state` |
//!
//! Skip `legacy` and `store::legacy`: they serve only the feature levels before the journal.

mod channel;
mod client;
mod copy;
mod journal;
mod layout;
mod leftover;
mod legacy;
mod merge;
mod mirror;
mod object;
mod own_files;
mod pacer;
mod points;
mod record;
mod record_file;
mod repository;
#[doc(hidden)]
pub mod scheduler;
mod scrub;
mod service;
mod shards;
mod state;
mod store;
mod sync;

pub use client::{ArchiveClient, ClientError, Endpoint, describe};
pub use copy::{Copied, CopyError, OnDamage, Source, copy, copy_with};
pub use leftover::{Pair, read_back, repair};
pub use merge::{merge, merge_at};
pub use mirror::{LinkFiles, MirrorHost, Mirrors, Repaired};
pub use own_files::{Issued, OwnFiles};
pub use repository::{
    CheckedExport, Chunks, Contents, DamagedFile, Entry, ExportError, Exported, Repositories, RepositoryHost, RollbackEffect,
    Snapshots, TermsFiles, Visit, export, export_checked,
};
pub use scrub::{Scrub, ScrubHost, ScrubPosition};
pub use service::{ArchiveService, Host, HostedStorePoint};
pub use store::{ArchiveStore, Batching, ChangedCopies};

/// How much one blocking job reads or writes for a device or a scrub. A transfer holds two chunks: one for the disk and one for the network.
const CHUNK_BYTES: usize = 1 << 20;
