//! Faults of single RPCs on working connections: lost requests, lost responses, repetitions and delays.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bursar_net::fault_injector::CallOutcome;
use serde::{Deserialize, Serialize};

use crate::runtime::random::RandomStream;

/// A kind of fault for calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum CallFaultEffect {
    /// The request is lost.
    Lost,
    /// The request is processed, but the response is lost.
    Unanswered,
    /// The request arrives twice.
    Repeated {
        /// The maximum delay of the repetition, in milliseconds.
        within_ms: u64,
    },
    /// The request is delayed, and later ones may overtake it.
    Late {
        /// The maximum delay, in milliseconds.
        within_ms: u64,
    },
}

/// The faults for the calls of a machine's processes. Clones refer to the same machine.
#[derive(Clone)]
pub struct CallFaults {
    state: Arc<Mutex<State>>,
}

struct State {
    rng: RandomStream,
    next: u64,
    /// The active faults, each with its probability in parts per million.
    active: BTreeMap<u64, (CallFaultEffect, u32)>,
}

/// Identifies an active fault.
#[derive(Debug)]
pub struct CallFaultId(u64);

impl CallFaults {
    pub fn new(rng: RandomStream) -> Self {
        Self { state: Arc::new(Mutex::new(State { rng, next: 0, active: BTreeMap::new() })) }
    }

    /// Applies `effect` to calls with the given probability in parts per million, until [`end`](Self::end).
    pub fn inject(&self, effect: CallFaultEffect, probability: u32) -> CallFaultId {
        let mut state = self.state();
        let number = state.next;
        state.next += 1;
        state.active.insert(number, (effect, probability));
        CallFaultId(number)
    }

    pub fn end(&self, CallFaultId(number): CallFaultId) {
        self.state().active.remove(&number);
    }

    pub fn end_all(&self) {
        self.state().active.clear();
    }

    /// Draws the outcome of the next call.
    pub fn next_outcome(&self) -> CallOutcome {
        let State { rng, active, .. } = &mut *self.state();
        for (effect, probability) in active.values() {
            if rng.happens(*probability) {
                return effect.outcome(rng);
            }
        }
        CallOutcome::Carried
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // No panic can separate changes that belong together.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CallFaultEffect {
    fn outcome(self, rng: &mut RandomStream) -> CallOutcome {
        let mut drawn = |within_ms| Duration::from_millis(rng.within(0..=within_ms));
        match self {
            Self::Lost => CallOutcome::Lost,
            Self::Unanswered => CallOutcome::Unanswered,
            Self::Repeated { within_ms } => CallOutcome::Repeated { after: drawn(within_ms) },
            Self::Late { within_ms } => CallOutcome::Late { by: drawn(within_ms) },
        }
    }
}

impl fmt::Debug for CallFaults {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state().active.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::random::{CERTAIN, RandomStreams};

    #[test]
    fn call_fault_affects_its_share_of_calls_until_it_ends() {
        let call_faults = CallFaults::new(RandomStreams::of_seed(7).stream("calls"));
        assert_eq!(call_faults.next_outcome(), CallOutcome::Carried);
        let (some, all) =
            (call_faults.inject(CallFaultEffect::Lost, CERTAIN / 4), call_faults.inject(CallFaultEffect::Unanswered, CERTAIN));
        let lost = (0..1_000).filter(|_| call_faults.next_outcome() == CallOutcome::Lost).count();
        assert!((200..300).contains(&lost), "{lost} of 1,000");
        call_faults.end(some);
        assert_eq!(call_faults.next_outcome(), CallOutcome::Unanswered);
        call_faults.end(all);
        assert_eq!(call_faults.next_outcome(), CallOutcome::Carried);
        let _ = call_faults.inject(CallFaultEffect::Late { within_ms: 10 }, CERTAIN);
        assert!(matches!(call_faults.next_outcome(), CallOutcome::Late { by } if by <= Duration::from_millis(10)));
        call_faults.end_all();
        assert_eq!(call_faults.next_outcome(), CallOutcome::Carried);
    }
}
