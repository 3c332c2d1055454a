//! Export and import of the state as a sequence of encoded items, for checkpoints and snapshots.

use crate::{
    archive::ArchiveIndex,
    cluster::Cluster,
    encoding::{DecodeError, Kind, decode, encode},
    requests::StoredRequest,
    server::ServerIndex,
    state::{Header, State},
};

/// Why a state could not be imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// An item is damaged, or was written by a newer program.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// An item of a kind that does not belong to a state.
    #[error("unexpected item of kind {0}")]
    UnknownKind(u8),
    #[error("the header is missing")]
    NoHeader,
}

impl State {
    /// Exports the header, the cluster, and then every object. Items are encoded lazily, so that a large state is never in
    /// memory twice.
    pub fn export(&self) -> impl Iterator<Item = Vec<u8>> + '_ {
        std::iter::once_with(|| encode(&self.header))
            .chain(self.cluster.iter().map(|cluster| encode(&**cluster)))
            .chain(self.tables.export())
            .chain(self.requests.given().export())
            .chain(self.requests.minted().export())
    }

    /// Imports the items of [`State::export`].
    pub fn import(items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<Self, ImportError> {
        let mut state = Self::default();
        let mut header = None;
        for item in items {
            let item = item.as_ref();
            match item.first().copied().unwrap_or_default() {
                kind if kind == Kind::Header as u8 => header = Some(decode::<Header>(item)?),
                kind if kind == Kind::Cluster as u8 => state.cluster = Some(decode::<Cluster>(item)?.into()),
                kind if kind == Kind::StoredRequest as u8 => state.requests.restore(decode::<StoredRequest>(item)?),
                _ => state.tables.import(item)?,
            }
        }
        state.header = header.ok_or(ImportError::NoHeader)?;
        state.tables.server_index = ServerIndex::of(&state.tables);
        state.tables.archive_index = ArchiveIndex::of(&state.tables);
        Ok(state)
    }
}
