//! The rules for reports on the health of an authority node: whether it responds and makes progress, its clock, its disk, damaged
//! data, and elections.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    alert::{self, Kind, Reason, is_firing},
    cursor::Cursor,
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::{AuthorityNodeId, ObjectRef},
    rejection::Rejection,
    store_point::Shortage,
    text::Text,
};

use super::{Event, existing};

const DETAIL_CHARACTERS_MAX: usize = 400;
/// Below this percentage of free space, a disk is nearly full, unless it has at least [`ENOUGH_BYTES`] free.
const LOW_PERCENT: u128 = 10;
/// With this much free space, a disk is not nearly full, whatever its size: nodes write little.
const ENOUGH_BYTES: u64 = 10_000_000_000;
/// Below this percentage of free space, a disk counts as full.
const FULL_PERCENT: u128 = 1;

/// The period in which elections count as recent.
pub const RECENT_ELECTIONS_MS: u64 = 15 * 60_000;
/// This many recent elections raise an alert.
pub const FREQUENT_ELECTIONS: u32 = 4;

/// Why a running node makes no progress. A cause comes before its effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stall {
    Disk,
    LogRepair,
    Behind,
    /// The leader's entries reach no quorum, although its heartbeats do.
    Commit,
}

impl Stall {
    pub const fn reason(self) -> Reason {
        match self {
            Self::Disk => Reason::SyncHangs,
            Self::LogRepair => Reason::LogRepair,
            Self::Behind | Self::Commit => Reason::ReplicationStuck,
        }
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disk => "its disk does not complete a sync",
            Self::LogRepair => "the end of its log was damaged, and is not restored yet",
            Self::Behind => "it does not store or apply new log entries",
            Self::Commit => "no quorum stores its log entries",
        })
    }
}

/// Whether the disk of a node is nearly full, or full.
pub fn disk_shortage(free_bytes: u64, total_bytes: u64) -> Option<Shortage> {
    let is_below = |percent| u128::from(free_bytes) * 100 < u128::from(total_bytes) * percent;
    let shortage = if is_below(FULL_PERCENT) { Shortage::Critical } else { Shortage::Warning };
    (is_below(LOW_PERCENT) && free_bytes < ENOUGH_BYTES).then_some(shortage)
}

pub(super) fn set_offline(draft: &mut Draft<'_>, node: AuthorityNodeId, offline: bool) -> Outcome {
    if existing(draft.state(), node)?.offline == offline {
        return Ok(Reply::unchanged(node));
    }
    let event = if offline { Event::WentOffline { node } } else { Event::CameOnline { node } };
    draft.emit(event.into());
    alert::authority_changed(draft);
    Ok(Reply::changed(node))
}

pub(super) fn report_clock(draft: &mut Draft<'_>, node: AuthorityNodeId, skewed: bool) -> Outcome {
    if existing(draft.state(), node)?.clock_skewed == skewed {
        return Ok(Reply::unchanged(node));
    }
    draft.emit(Event::ClockReported { node, skewed }.into());
    alert::authority_changed(draft);
    Ok(Reply::changed(node))
}

pub(super) fn report_disk(draft: &mut Draft<'_>, node: AuthorityNodeId, shortage: Option<Shortage>) -> Outcome {
    if existing(draft.state(), node)?.disk_shortage != shortage {
        draft.emit(Event::DiskReported { node, shortage }.into());
        alert::authority_changed(draft);
    }
    Ok(Reply::of(draft, node))
}

pub(super) fn report_stall(draft: &mut Draft<'_>, node: AuthorityNodeId, stall: Option<Stall>) -> Outcome {
    if existing(draft.state(), node)?.stall != stall {
        draft.emit(Event::StallReported { node, stall }.into());
        alert::authority_changed(draft);
    }
    Ok(Reply::of(draft, node))
}

/// While the alert fires, further reports change nothing.
pub(super) fn report_elections(draft: &mut Draft<'_>, node: AuthorityNodeId, count: u32) -> Outcome {
    let state = draft.state();
    existing(state, node)?;
    if count >= FREQUENT_ELECTIONS && !is_firing(state, Kind::FrequentElections, ObjectRef::Cluster) {
        let detail = format!("{count} elections in {} minutes", RECENT_ELECTIONS_MS / 60_000);
        alert::raise_incident(draft, Kind::FrequentElections, ObjectRef::Cluster, Reason::LeaderLost, &detail);
    }
    Ok(Reply::of(draft, node))
}

/// All nodes of the other side report the same loss. While the alert fires, further reports change nothing.
pub(super) fn report_left_behind(draft: &mut Draft<'_>, node: AuthorityNodeId, common: Cursor, reached: Cursor) -> Outcome {
    let state = draft.state();
    let address = &state.authority_nodes().get(node).ok_or(Rejection::NotFound { object: node.into() })?.peer_address;
    if reached > common && !is_firing(state, Kind::HistoryLost, ObjectRef::Cluster) {
        let detail = format!("this cluster continued after {common}, but {node} at {address} has the events up to {reached}");
        alert::raise_incident(draft, Kind::HistoryLost, ObjectRef::Cluster, Reason::ClusterSplit, &detail);
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

/// While the alert of a node fires, further reports change nothing.
pub(super) fn report_corruption(draft: &mut Draft<'_>, node: AuthorityNodeId, detail: &str) -> Outcome {
    let state = draft.state();
    existing(state, node)?;
    if is_firing(state, Kind::CorruptionFound, node.into()) {
        return Ok(Reply::unchanged(node));
    }
    let detail = Text::of_output(detail, DETAIL_CHARACTERS_MAX);
    alert::raise_incident(draft, Kind::CorruptionFound, node.into(), Reason::DamagedData, detail.as_str());
    Ok(Reply::changed(node))
}
