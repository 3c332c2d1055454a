//! The rules for reports on the health of an authority node: whether it responds, its clock, and damaged data.

use crate::{
    alert::{self, Kind, Reason},
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::AuthorityNodeId,
    text::Text,
};

use super::{Event, existing};

const DETAIL_CHARACTERS_MAX: usize = 400;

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
