//! The lock of a destination's trash and restore points. From feature level 7 on.
//!
//! While it holds, no command of any user ends either early. One account can turn it off, but only with the delay of the trash and
//! under a critical alert. So it needs no second person.

use serde::{Deserialize, Serialize};

use crate::{
    alert::{self, AlertStatus, Extent, Reason},
    decision::{Outcome, Reply},
    destination::{self, Event},
    draft::Draft,
    nouns::DestinationId,
    rejection::Rejection,
    state::State,
    time::Timestamp,
};

use super::{DestinationSettings, Safeguards};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum TrashLock {
    #[default]
    Off,
    On,
    /// It holds until the leader ends it, which it does on confirmed time only.
    Ending {
        at: Timestamp,
    },
}

impl TrashLock {
    pub fn of(state: &State, destination: DestinationId) -> Self {
        Safeguards::of(state, destination).lock
    }

    pub const fn holds(self) -> bool {
        !matches!(self, Self::Off)
    }
}

/// When the lock ends at the earliest. `None` if it is off.
fn earliest_end(state: &State, id: DestinationId, now: Timestamp) -> Option<Timestamp> {
    match TrashLock::of(state, id) {
        TrashLock::Off => None,
        TrashLock::On => Some(now.plus_ms(DestinationSettings::of(state, id).trash_ms())),
        TrashLock::Ending { at } => Some(at),
    }
}

pub(super) fn check_unlocked(state: &State, destination: DestinationId, now: Timestamp) -> Result<(), Rejection> {
    match earliest_end(state, destination, now) {
        Some(until) => Err(Rejection::TrashLocked { destination, until }),
        None => Ok(()),
    }
}

pub(crate) fn set_lock(draft: &mut Draft<'_>, id: DestinationId, is_on: bool) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let former = destination::existing(state, id)?.safeguards.lock;
    let lock =
        if is_on { TrashLock::On } else { earliest_end(state, id, now).map_or(TrashLock::Off, |at| TrashLock::Ending { at }) };
    if lock != former {
        change(draft, id, lock);
    }
    Ok(Reply::of(draft, id))
}

/// The destinations whose lock was turned off, with the time at which it ends.
pub(crate) fn ending_locks(state: &State) -> impl Iterator<Item = (DestinationId, Timestamp)> {
    state.destinations().iter().filter_map(|row| match row.safeguards.lock {
        TrashLock::Ending { at } => Some((row.id, at)),
        TrashLock::Off | TrashLock::On => None,
    })
}

/// `at` is the leader's time. A clock that was once ahead has advanced the ledger's, and must not end the lock.
pub(crate) fn end_lock(draft: &mut Draft<'_>, id: DestinationId, at: Timestamp) -> Outcome {
    let now = draft.now().min(at);
    if matches!(destination::existing(draft.state(), id)?.safeguards.lock, TrashLock::Ending { at } if at <= now) {
        change(draft, id, TrashLock::Off);
    }
    Ok(Reply::of(draft, id))
}

fn change(draft: &mut Draft<'_>, destination: DestinationId, lock: TrashLock) {
    draft.emit(Event::TrashLockSet { destination, lock }.into());
    alert::trash_lock_changed(draft, destination);
}

pub(crate) fn lock_status(state: &State, destination: DestinationId) -> AlertStatus {
    match TrashLock::of(state, destination) {
        TrashLock::Ending { .. } => {
            AlertStatus::Fires { reason: Reason::LockTurnedOff, extent: Extent::Whole, inhibited_by: None }
        }
        TrashLock::Off | TrashLock::On => AlertStatus::Inactive,
    }
}
