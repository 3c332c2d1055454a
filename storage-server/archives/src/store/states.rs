//! The states of the copies that no job is using. The one that was unused for the longest time is evicted first.

use std::collections::BTreeMap;

use bursar_domain::archive::CopyId;

use crate::state::State;

/// A state of this weight is read again within a second.
const SMALL_WEIGHT_MAX: usize = 500_000;
/// For all small states of a store point together.
const SMALL_STATES_WEIGHT_MAX: usize = 2_000_000;
/// The others have their own room, so that small ones do not displace them. Three full repositories fit.
const LARGE_STATES_WEIGHT_MAX: usize = 16_000_000;
/// An empty state takes about as much memory as this many objects.
const EMPTY_WEIGHT: usize = 10;

struct Unused {
    since: u64,
    state: State,
}

pub(super) struct States {
    small: Cache,
    large: Cache,
}

struct Cache {
    by_copy: BTreeMap<CopyId, Unused>,
    by_age: BTreeMap<u64, CopyId>,
    weight: usize,
    weight_max: usize,
}

impl Default for States {
    fn default() -> Self {
        Self { small: Cache::of(SMALL_STATES_WEIGHT_MAX), large: Cache::of(LARGE_STATES_WEIGHT_MAX) }
    }
}

fn weight_of(state: &State) -> usize {
    EMPTY_WEIGHT + state.weight()
}

impl States {
    pub(super) fn take(&mut self, copy: CopyId) -> Option<State> {
        self.small.take(copy).or_else(|| self.large.take(copy))
    }

    /// Returns the states that it displaces.
    pub(super) fn put(&mut self, copy: CopyId, state: State) -> Vec<State> {
        let former = self.take(copy);
        let cache = if weight_of(&state) <= SMALL_WEIGHT_MAX { &mut self.small } else { &mut self.large };
        cache.put(copy, state).into_iter().chain(former).collect()
    }
}

impl Cache {
    const fn of(weight_max: usize) -> Self {
        Self { by_copy: BTreeMap::new(), by_age: BTreeMap::new(), weight: 0, weight_max }
    }

    fn take(&mut self, copy: CopyId) -> Option<State> {
        let Unused { since, state } = self.by_copy.remove(&copy)?;
        self.by_age.remove(&since);
        self.weight -= weight_of(&state);
        Some(state)
    }

    fn put(&mut self, copy: CopyId, state: State) -> Vec<State> {
        let mut evicted = Vec::new();
        self.weight += weight_of(&state);
        while self.weight > self.weight_max
            && let Some((_, &oldest)) = self.by_age.first_key_value()
        {
            evicted.extend(self.take(oldest));
        }
        let since = self.by_age.last_key_value().map_or(0, |(newest, _)| newest + 1);
        self.by_age.insert(since, copy);
        self.by_copy.insert(copy, Unused { since, state });
        evicted
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{ArchiveGuid, Epoch, Hash, Revision, archive::Generation};

    use super::*;

    fn copy(number: u8) -> CopyId {
        CopyId { guid: ArchiveGuid([number; 16]), generation: Generation { epoch: Epoch(1), revision: Revision(1) } }
    }

    /// Two of them fit.
    fn large_state() -> State {
        let mut state = State::default();
        let hash = |number: u32| Hash(number.to_be_bytes().repeat(8).try_into().expect("32 bytes"));
        state.removals = Some((0..400).map(|number| (hash(number), 0)).collect());
        state
    }

    #[test]
    fn least_recently_used_state_is_evicted() {
        let mut states = Cache::of(1_000);
        states.put(copy(1), large_state());
        states.put(copy(2), large_state());
        let used = states.take(copy(1)).expect("it fits");
        states.put(copy(1), used);

        assert_eq!(states.put(copy(3), large_state()).len(), 1);

        assert_eq!([1, 2, 3].map(|number| states.take(copy(number)).is_some()), [true, false, true]);
        assert_eq!(states.weight, 0);
    }
}
