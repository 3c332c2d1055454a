//! Serves [repositories](bursar_domain::repository), whichever protocol their clients speak.
//!
//! ```text
//! request ──> authentication ──> routing ──┬── home ──> terms, catalogue, quota ──> store
//!                                          └── forwarding ──> the home's server
//! ```
//!
//! The home is the server that has the current terms of a repository, and a copy that no move has sealed. Only the home
//! says which objects exist. Any other server holds a request until it has found the home: a client that took "not here" for "no
//! snapshots" would delete all data.

mod authentication;
mod damaged_file;
mod export;
mod forwarding;
mod healing;
mod home;
mod quota;
mod recent_puts;
mod rewrites;
mod routing;
mod runs;
mod snapshots;
mod terms_files;
mod usage;

use std::sync::Arc;

use async_trait::async_trait;
use bursar_domain::{DestinationId, Epoch, Hash, RepositoryName, ServerId, archive::CopyId, repository::ClientReport};
use bursar_net::{Address, Dialer, WallClock};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, RepositorySecret};
use bytes::Bytes;
use tokio::time::Instant;

pub use damaged_file::DamagedFile;
pub use export::{CheckedExport, ExportError, Exported, export, export_checked};
pub(crate) use home::WriteQueues;
pub(crate) use quota::Session;
pub(crate) use runs::STALE_AFTER_MS;
pub(crate) use snapshots::SnapshotsRequest;
pub use snapshots::{RollbackEffect, Snapshots};
pub use terms_files::TermsFiles;

use crate::{Host, service::Permits};
use authentication::Confirmations;
use forwarding::Connections;
use routing::Routes;

/// The size of the [`Entry`] of a listing.
const ENTRY_BYTES: usize = 40;

/// What repositories need from their server, in addition to what other archives need.
#[async_trait]
pub trait RepositoryHost: Host {
    /// `None` until the server has a projection.
    fn membership(&self) -> Option<(DestinationId, Epoch)>;

    /// The other servers of the destination.
    fn peers(&self) -> Vec<ServerId>;

    /// The transfer port of a peer. Successive attempts alternate between its addresses.
    fn transfer_port(&self, peer: ServerId, attempt: usize) -> Option<(Dialer, Address)>;

    /// Asks the authority for the home in this destination. `Ok(None)` if there is no such repository.
    async fn find_home(&self, repository: RepositoryName) -> Result<Option<ServerId>, String>;

    /// Passes on to the ledger what the home has seen of its clients.
    fn report(&self, _report: ClientReport) {}

    /// Whether the server tries to repair the damage of this copy from another one.
    fn has_other_copy(&self, _copy: CopyId) -> bool {
        false
    }

    /// The home has accepted a request that a device has sent to this server.
    fn record_visit(&self, _visit: Visit<'_>) {}
}

/// What a request shows of the files on a device.
#[doc(hidden)]
pub struct Visit<'r> {
    pub repository: RepositoryName,
    pub secret: &'r RepositorySecret,
    /// The header `Host`.
    pub authority: &'r str,
    /// When the server has accepted the connection, before the handshake.
    pub connected_at: Instant,
}

/// The repositories of a destination, as one of its servers offers them. Clones share their state.
#[derive(Clone)]
pub struct Repositories(Arc<Shared>);

struct Shared {
    server: ServerId,
    host: Arc<dyn RepositoryHost>,
    clock: Arc<dyn WallClock>,
    terms: Arc<TermsFiles>,
    permits: Arc<Permits>,
    routes: Routes,
    confirmations: Confirmations,
    connections: Connections,
}

/// The data of an upload or of a response.
#[async_trait]
pub trait Chunks: Send {
    /// `None` at the end. No chunk is empty.
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal>;
}

/// The response to a request.
pub struct Contents {
    /// Of the whole object.
    pub size: u64,
    /// Of all `chunks`.
    pub length: u64,
    pub chunks: Box<dyn Chunks>,
}

/// An object in a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: Hash,
    pub size: u64,
}

impl Entry {
    /// Decodes a chunk of a listing. It has whole entries.
    pub fn all_in(chunk: &[u8]) -> Result<impl Iterator<Item = Self>, ArchiveRefusal> {
        let (entries, []) = chunk.as_chunks::<ENTRY_BYTES>() else {
            return Err(Code::ServerBusy.because("the listing of the home is incomplete"));
        };
        Ok(entries.iter().map(|entry| Self {
            id: Hash(*entry.first_chunk().expect("40 bytes")),
            size: u64::from_be_bytes(*entry.last_chunk().expect("40 bytes")),
        }))
    }

    fn encode(self, listing: &mut Vec<u8>) {
        listing.extend(self.id.0);
        listing.extend(self.size.to_be_bytes());
    }
}

struct NoChunks;

#[async_trait]
impl Chunks for NoChunks {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        Ok(None)
    }
}

impl Contents {
    fn without_data(size: u64) -> Self {
        Self { size, length: 0, chunks: Box::new(NoChunks) }
    }
}

impl Repositories {
    pub(crate) fn new(
        server: ServerId,
        host: Arc<dyn RepositoryHost>,
        clock: Arc<dyn WallClock>,
        terms: Arc<TermsFiles>,
        permits: Arc<Permits>,
    ) -> Self {
        Self(Arc::new(Shared {
            server,
            host,
            clock,
            terms,
            permits,
            routes: Routes::default(),
            confirmations: Confirmations::default(),
            connections: Connections::default(),
        }))
    }

    /// Whether the server has the state that it needs to route requests.
    pub fn is_ready(&self) -> bool {
        self.0.host.membership().is_some()
    }

    #[doc(hidden)]
    pub fn record_visit(&self, visit: Visit<'_>) {
        self.0.host.record_visit(visit);
    }

    pub(crate) fn terms(&self) -> &Arc<TermsFiles> {
        &self.0.terms
    }
}
