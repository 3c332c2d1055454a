//! Drains: they empty a store point or a server by moves.

use bursar_domain::{
    Command, DrainId, LedgerTime, ServerId, State, StorePointId,
    drain::{self, Options, Storage},
    plan,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError,
    archives::ArchiveAmount,
    moves::ArchiveWait,
    objects::{NamedObject, Stamp, etag},
};

/// The emptying of a store point or a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Drain {
    /// ID of the drain.
    pub id: u64,
    /// Store point or server that is emptied: its kind is `store_point` or `server`.
    pub source: NamedObject,
    /// ID of the destination.
    pub destination: u64,
    /// Store point or server that receives all archives; null if they are spread over the destination.
    pub successor: Option<NamedObject>,
    /// Whether the source is removed when it holds nothing.
    pub retire: bool,
    /// Current state of the drain.
    pub state: DrainState,
    /// Archives that have left the source since the start. Changes of it do not change `etag`.
    pub moved: ArchiveAmount,
    /// Archives that are still on the source; 0 unless the drain is running.
    pub remaining: ArchiveAmount,
    /// The part of `remaining` that is being copied.
    pub moving: ArchiveAmount,
    /// Copies on the source that moves have left behind. The drain finishes after they are deleted.
    pub leftovers: ArchiveAmount,
    /// Estimated time until the drain finishes at its average rate so far, in seconds, including the cleanup delay. Null until
    /// something was copied, while the drain waits for an operator, and after it has ended.
    pub remaining_seconds: Option<u64>,
    /// Conditions that the drain waits for.
    pub waiting_on: Vec<ArchiveWait>,
    /// When and by whom the drain was started.
    pub created: Stamp,
    /// When and by whom the drain was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to cancel the drain only if it has not changed since.
    pub etag: String,
}

/// Current state of a drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum DrainState {
    /// The archives are being moved.
    Running,
    /// The source holds nothing.
    Finished,
    /// The source is active again, or was abandoned.
    Cancelled,
}

impl Drain {
    pub fn of(state: &State, drain: &drain::Drain, now: LedgerTime) -> Self {
        let progress = plan::drain::progress(state, drain, now.ledger);
        Self {
            id: drain.id.0,
            source: NamedObject::of(state, drain.source.into()),
            destination: drain.destination.0,
            successor: drain.options.successor.map(|successor| NamedObject::of(state, successor.into())),
            retire: drain.options.retire,
            state: drain.status.into(),
            moved: ArchiveAmount { archives: drain.moved_archives, bytes: drain.moved_bytes },
            remaining: progress.remaining.into(),
            moving: progress.moving.into(),
            leftovers: progress.leftovers.into(),
            remaining_seconds: progress.estimated_end.map(|end| end.since_ms(now.ledger).div_ceil(1_000)),
            waiting_on: progress.waiting_on.iter().map(|wait| ArchiveWait::of(state, wait, now)).collect(),
            created: Stamp::of(state, drain.created),
            changed: Stamp::of(state, drain.changed),
            etag: etag(state, drain.changed),
        }
    }
}

impl From<drain::Status> for DrainState {
    fn from(status: drain::Status) -> Self {
        match status {
            drain::Status::Running => Self::Running,
            drain::Status::Finished => Self::Finished,
            drain::Status::Cancelled => Self::Cancelled,
        }
    }
}

/// A new drain, or new options for the running drain of its source.
#[omit_none(refuse_null)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartDrain {
    /// ID of the store point to empty. Either this or `server` is required.
    pub store_point: Option<u64>,
    /// ID of the storage server to empty.
    pub server: Option<u64>,
    /// ID of the store point that receives all archives. By default they are spread over the destination.
    pub successor_store_point: Option<u64>,
    /// ID of the storage server that receives all archives. Cannot be combined with `successor_store_point`.
    pub successor_server: Option<u64>,
    /// Whether to remove the source when it holds nothing. The default is false.
    #[serde(default)]
    pub retire: bool,
}

impl StartDrain {
    pub fn command(self) -> Result<Command, FieldError> {
        let source = storage("", self.store_point, self.server)?;
        let source = source.ok_or_else(|| FieldError::new("/store_point", "is required unless server is given"))?;
        let successor = storage("successor_", self.successor_store_point, self.successor_server)?;
        Ok(drain::Command::Start { source, options: Options { successor, retire: self.retire } }.into())
    }
}

/// Parses the fields `<prefix>store_point` and `<prefix>server`.
fn storage(prefix: &str, store_point: Option<u64>, server: Option<u64>) -> Result<Option<Storage>, FieldError> {
    match (store_point, server) {
        (Some(_), Some(_)) => {
            Err(FieldError::new(format!("/{prefix}server"), format!("cannot be combined with {prefix}store_point")))
        }
        (Some(store_point), None) => Ok(Some(Storage::StorePoint(StorePointId(store_point)))),
        (None, server) => Ok(server.map(|server| Storage::Server(ServerId(server)))),
    }
}

pub fn cancel(drain: DrainId) -> Command {
    drain::Command::Cancel { drain }.into()
}
