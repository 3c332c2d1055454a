//! Muting: an alert sends no notifications until a time limit, or until it worsens.

use serde::{Deserialize, Serialize};

use super::{ACKNOWLEDGED_MAX, Alert, Event};
use crate::{
    actor::Actor,
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::AlertId,
    rejection::{FieldFault, Rejection},
    time::Timestamp,
};

/// The longest mute, in seconds: 30 days.
pub const MUTE_SECONDS_MAX: u64 = 30 * 24 * 3_600;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mute {
    pub by: Actor,
    pub until: Timestamp,
}

impl Alert {
    pub fn is_muted(&self, now: Timestamp) -> bool {
        self.mute.is_some_and(|mute| now < mute.until)
    }
}

pub(super) fn mute(draft: &mut Draft<'_>, alerts: &[AlertId], seconds: u64) -> Outcome {
    if !(1..=MUTE_SECONDS_MAX).contains(&seconds) {
        let fault = FieldFault::OutOfRange { min: 1, max: MUTE_SECONDS_MAX };
        return Err(Rejection::InvalidField { field: "for_seconds".into(), fault });
    }
    let until = draft.now().plus_ms(seconds * 1_000);
    let changed = select(draft, alerts, &Alert::is_open)?;
    let Some(first) = changed.first().copied() else { return Ok(Reply::unchanged(alerts[0])) };
    draft.emit(Event::Muted { alerts: changed, until }.into());
    Ok(Reply::changed(first))
}

pub(super) fn unmute(draft: &mut Draft<'_>, alerts: &[AlertId]) -> Outcome {
    let now = draft.now();
    let changed = select(draft, alerts, &|alert| alert.is_muted(now))?;
    let Some(first) = changed.first().copied() else { return Ok(Reply::unchanged(alerts[0])) };
    draft.emit(Event::Unmuted { alerts: changed }.into());
    Ok(Reply::changed(first))
}

/// Validates a list of alerts, which must not be empty, and returns those that the command changes.
fn select(draft: &mut Draft<'_>, alerts: &[AlertId], is_changed: &dyn Fn(&Alert) -> bool) -> Result<Vec<AlertId>, Rejection> {
    let invalid = |fault| Rejection::InvalidField { field: "alerts".into(), fault };
    if alerts.is_empty() {
        return Err(invalid(FieldFault::Empty));
    }
    if alerts.len() > ACKNOWLEDGED_MAX as usize {
        return Err(invalid(FieldFault::TooMany { entries_max: ACKNOWLEDGED_MAX }));
    }
    let mut changed = Vec::new();
    for id in alerts {
        let alert = draft.state().alerts().get(*id).ok_or(Rejection::NotFound { object: (*id).into() })?;
        if is_changed(alert) && !changed.contains(id) {
            changed.push(*id);
        }
    }
    Ok(changed)
}
