//! Epochs: a new one starts whenever the end of the history may have been lost.
//!
//! The lost records had revisions that are now assigned again. Cursors contain the epoch, so those from before are refused instead
//! of being misread.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Event, change, existing_cluster, retention::Policy};
use crate::{
    alert::{self, Kind, Reason},
    archive, archive_move,
    authority_node::{self, Facts},
    cursor::{Cursor, Epoch},
    decision::{Outcome, Reply},
    draft::Draft,
    hash::Hash,
    level::Level,
    nouns::{AuthorityNodeId, ObjectRef, ServerId},
    state::{Stamp, State},
    store_point,
    upgrade::{self, Pause},
};

/// The number of node ids that a new epoch skips. Machines and disks may still have ids that were assigned in the lost records.
const SKIPPED_NODE_IDS: u64 = 100;
/// Like [`SKIPPED_NODE_IDS`], for storage servers and for store points.
const SKIPPED_STORAGE_IDS: u64 = 10_000;

/// Why an epoch has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum EpochCause {
    /// The cluster was restored from a backup.
    Restore,
    /// One node continues without the others.
    Recovery,
    /// A storage server has read records that the ledger lacks, so the nodes run on older copies of their data.
    OlderCopy {
        server: ServerId,
        /// The position of the server.
        reached: Cursor,
    },
    /// An adopted copy of an archive comes from a longer history. From feature level 6 on.
    Adoption,
}

pub(super) fn restore(draft: &mut Draft<'_>, epoch: Epoch, facts: &Facts, setup_secret: Option<Hash>) -> Outcome {
    let has_policy = !existing_cluster(draft.state())?.retention.keeps_everything();
    let facts = authority_node::checked_new_facts(draft.state(), facts)?;
    start(draft, epoch, EpochCause::Restore);
    let node = authority_node::next_id(draft.state());
    draft.emit(authority_node::Event::Restored { node, facts }.into());
    continue_alone(draft, node, setup_secret);
    // The policy would delete the events of an old backup as soon as the node starts.
    if has_policy {
        draft.emit(Event::RetentionSet { policy: Policy::default() }.into());
    }
    Ok(Reply::created(node))
}

pub(super) fn recover(draft: &mut Draft<'_>, epoch: Epoch, survivor: AuthorityNodeId, setup_secret: Option<Hash>) -> Outcome {
    authority_node::existing(draft.state(), survivor)?;
    start(draft, epoch, EpochCause::Recovery);
    continue_alone(draft, survivor, setup_secret);
    Ok(Reply::changed(survivor))
}

/// Several nodes and servers notice the same loss. Only the first report starts an epoch.
pub(super) fn report_loss(draft: &mut Draft<'_>, epoch: Epoch, head: Cursor, server: ServerId, reached: Cursor) -> Outcome {
    if draft.state().epoch() != head.epoch || reached <= head {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    let name = draft.state().name_of(server.into()).unwrap_or_else(|| server.to_string());
    start(draft, epoch, EpochCause::OlderCopy { server, reached });
    let detail = format!("the history ended at {head}, but {name} has read it up to {reached}");
    alert::raise_incident(draft, Kind::HistoryLost, ObjectRef::Cluster, Reason::OlderCopy, &detail);
    Ok(Reply::changed(ObjectRef::Cluster))
}

pub(crate) fn start(draft: &mut Draft<'_>, proposed: Epoch, cause: EpochCause) {
    let state = draft.state();
    let after = state.cursor();
    let finalizing = upgrade::current(state).filter(|row| row.finalization_request(state).is_some()).map(|row| row.id);
    let epoch = proposed.max(Epoch(after.epoch.0 + 1));
    draft.emit(Event::EpochStarted { epoch, after, cause }.into());
    // An upgrade that finalizes itself would repeat the request.
    if let Some(upgrade) = finalizing {
        draft.emit(upgrade::Event::Paused { upgrade, cause: Pause::Requested }.into());
        alert::upgrade_changed(draft, upgrade);
    }
}

fn continue_alone(draft: &mut Draft<'_>, node: AuthorityNodeId, setup_secret: Option<Hash>) {
    authority_node::keep_only(draft, node);
    if let Some(setup_secret) = setup_secret {
        super::setup::emit_secret(draft, setup_secret, &format!("at {node}, in a restore or recovery"));
    }
}

pub(super) fn started(state: &mut State, epoch: Epoch, cause: EpochCause, stamp: Stamp) {
    state.header.epoch = epoch;
    let next = &mut state.header.next;
    next.authority_node += SKIPPED_NODE_IDS;
    next.server += SKIPPED_STORAGE_IDS;
    next.store_point += SKIPPED_STORAGE_IDS;
    // They may have been used in the lost records.
    let unused: Vec<_> = state.join_tokens().iter().filter(|token| !token.is_used(state)).map(|token| token.id).collect();
    for token in unused {
        state.tables.join_tokens.remove(token);
    }
    // The setup secret may have been used there, too.
    change(state, stamp, |cluster| (cluster.setup_secret, cluster.backups.scheduled_at) = (None, None));
    archive::epoch_started(state, stamp);
    archive_move::epoch_started(state, stamp);
    if state.level() >= Level::SIXTH && cause != EpochCause::Adoption {
        distrust_copies(state, stamp);
    }
}

/// The lost records may have placed, moved or adopted any copy of an archive.
pub(super) fn distrust_copies(state: &mut State, stamp: Stamp) {
    archive_move::history_lost(state, stamp);
    store_point::history_lost(state);
}

impl fmt::Display for EpochCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Restore => f.write_str("restored from a backup"),
            Self::Adoption => f.write_str("an archive from a longer history was adopted"),
            Self::Recovery => f.write_str("recovered from one node"),
            Self::OlderCopy { server, reached } => write!(f, "{server} has read lost records up to {reached}"),
        }
    }
}
