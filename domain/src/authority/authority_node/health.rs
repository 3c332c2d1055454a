//! The rules for reports on the health of an authority node: whether it responds, its clock, its disk, and damaged data.

use crate::{
    alert::{self, Kind, Reason},
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::AuthorityNodeId,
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

/// While the alert of a node fires, further reports change nothing.
pub(super) fn report_corruption(draft: &mut Draft<'_>, node: AuthorityNodeId, detail: &str) -> Outcome {
    let state = draft.state();
    existing(state, node)?;
    if state.alerts().find(&(Kind::CorruptionFound, node.into())).is_some_and(|alert| alert.is_firing()) {
        return Ok(Reply::unchanged(node));
    }
    let detail = Text::of_output(detail, DETAIL_CHARACTERS_MAX);
    alert::raise_incident(draft, Kind::CorruptionFound, node.into(), Reason::DamagedData, detail.as_str());
    Ok(Reply::changed(node))
}
