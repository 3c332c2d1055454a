//! The domain logic of Bursar: a deterministic, event-sourced state machine.
//!
//! A change is processed in these steps:
//!
//! 1. A [`Command`], with its actor and a request id for retries, is a [`Submission`].
//! 2. The leader adds its time, which makes it a [`Proposal`]. Raft orders the proposals.
//! 3. Every replica decides it: [`decide`] derives a [`Decision`], that is events and an outcome, from the [`State`] alone.
//! 4. [`seal`] chains the events into [`Record`]s, the entries of the journal.
//! 5. [`evolve`] applies the records to the state. It cannot reject them.
//!
//! This crate uses no clocks, randomness, I/O, threads, floats or unordered maps: the same proposals always give the same bytes
//! on every replica. Anything else that a decision needs (a password hash, a certificate, the findings of a storage server) is
//! collected beforehand and included in the command.
//!
//! An object type, or noun, has its own file. [`site`] is a short example. The file contains, in this order:
//!
//! - the struct that is stored for each object, with its keys ([`table::Row`]) and its [`encoding::Kind`],
//! - the `Command` and `Event` enums,
//! - `decide`, which checks a command and emits events, and `evolve`, which applies an event to the state,
//! - the permissions of the commands, the names and readers of the events, and the texts of both.
//!
//! [`nouns`] lists the object types and generates the code that has a case for each. A new type needs its own file, an entry
//! and a counter in `nouns`, `pub mod` in its folder, and the exports of its module and its id here. A missing part does not compile.

mod alerting;
mod archiving;
mod authority;
mod history;
mod identity;
mod ledger;
pub mod nouns;
pub mod plan;
mod topology;
mod upgrading;
mod values;

// The folders group the modules for readers. Their paths are flat: `bursar_domain::site`.
pub use alerting::{alert, alert_settings, channel, notification};
#[doc(hidden)]
pub use archiving::device_protection;
pub use archiving::{archive, archive_move, drain, mirror, repository, unknown_copy};
pub use authority::{authority_node, cluster, join_token, operation};
pub use history::{index, label, wording};
pub use identity::{access, actor, identity_provider, permission, role, second_factor, token, user};
pub use ledger::{
    audience, cursor, decision, digest, encoding, export, invariants, level, projection, proposal, record, rejection, request_id,
    requests, state, table,
};
pub use topology::{destination, server, site, store_point};
pub use upgrading::{device, device_group, migration, release, release_key, upgrade};
pub use values::{excerpt, hash, ids, path, text, time, version};

use ledger::{draft, noun};
use values::unicode;

pub use access::{Grant, Place, Rights, Scope};
pub use actor::{Actor, Duty};
pub use audience::{Audience, Reader};
pub use cursor::{Cursor, Epoch, Revision};
pub use decision::{Decision, Effect, Outcome, Reply, decide, would_change, would_change_at};
pub use digest::Digest;
pub use excerpt::Excerpt;
pub use hash::Hash;
pub use ids::{ArchiveGuid, ClusterId, RepositoryName, ServerGuid, StoreId};
pub use level::Level;
pub use nouns::{
    AlertId, AlertSettingsId, ArchiveId, AuthorityNodeId, ChannelId, Command, DestinationId, DeviceGroupId, DeviceId, DrainId,
    Event, IdentityProviderId, JoinTokenId, MoveId, NotificationId, ObjectRef, OperationId, ReleaseId, ReleaseKeyId, RoleId,
    ServerId, SiteId, StorePointId, TokenId, UnknownCopyId, UpgradeId, UserId,
};
pub use path::AbsolutePath;
pub use permission::Permission;
pub use projection::Projection;
pub use proposal::{ExpectedRevision, Proposal, Submission};
pub use record::{Closing, DecisionSpan, Record, Sealed, evolve, seal};
pub use rejection::{Blocker, Class, FieldFault, Rejection};
pub use request_id::RequestId;
pub use state::{Stamp, State};
pub use text::{Name, Text};
pub use time::{LedgerTime, Timestamp};
pub use version::Version;
pub use wording::Wording;
