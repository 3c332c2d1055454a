//! Decides whether the operations on one register are linearizable.
//!
//! The algorithm is that of Wing and Gong, "Testing and Verifying Concurrent Objects" (Journal of Parallel and Distributed
//! Computing 17, 1993), with the memoization of Lowe, "Testing for Linearizability" (Concurrency and Computation 29(4), 2017): no
//! combination of applied operations and register value is visited twice. The problem is NP-complete, so a search may reach its
//! limits. Its result is then unknown, which must not be taken for a success.

use std::collections::HashSet;

/// A value of the register. The caller maps names to values.
pub(super) type Value = u32;

/// An operation on the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) called: u64,
    /// `None` if there was no response. The operation may then take effect at any later time, or never.
    pub(super) answered: Option<u64>,
    pub(super) action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Write(Value),
    /// Returned this value.
    Read(Value),
}

/// The limits of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of operations on one object.
    pub operations_max: usize,
    /// The maximum number of attempts to apply an operation next.
    pub steps_max: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { operations_max: 300, steps_max: 1_000_000 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SearchOutcome {
    pub(super) result: Linearizability,
    pub(super) steps: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Linearizability {
    /// An order explains all responses.
    Linearizable,
    /// No order explains all responses.
    Contradiction,
    /// The search reached its limits.
    Unknown,
}

/// Searches for an order of `accesses` in which each takes effect between its call and its response, and each read returns the
/// last value written before it, or `initial`.
pub(super) fn search(accesses: &[Access], initial: Value, limits: Limits) -> SearchOutcome {
    if accesses.len() > limits.operations_max {
        return SearchOutcome { result: Linearizability::Unknown, steps: 0 };
    }
    let mut events = EventList::of(accesses);
    let mut open = accesses.iter().filter(|access| access.answered.is_some()).count();
    let mut held = initial;
    let mut effective = vec![0_u64; accesses.len().div_ceil(64)].into_boxed_slice();
    let mut visited: HashSet<(Box<[u64]>, Value)> = HashSet::new();
    // The applied operations in order, each with the value of the register before it.
    let mut order: Vec<(usize, Value)> = Vec::new();
    let mut steps = 0;
    let mut at = events.first();
    while open > 0 {
        match events.moments[at] {
            Event::Call(access) => {
                steps += 1;
                if steps > limits.steps_max {
                    return SearchOutcome { result: Linearizability::Unknown, steps };
                }
                let next = match accesses[access].action {
                    Action::Write(value) => Some(value),
                    Action::Read(value) => (value == held).then_some(value),
                };
                flip(&mut effective, access);
                match next {
                    Some(next) if visited.insert((effective.clone(), next)) => {
                        order.push((access, held));
                        held = next;
                        open -= usize::from(accesses[access].answered.is_some());
                        events.remove(access);
                        at = events.first();
                    }
                    _ => {
                        flip(&mut effective, access);
                        at = events.next[at];
                    }
                }
            }
            // An operation got its response before it was applied: backtrack.
            Event::Response => {
                let Some((access, before)) = order.pop() else {
                    return SearchOutcome { result: Linearizability::Contradiction, steps };
                };
                flip(&mut effective, access);
                held = before;
                open += usize::from(accesses[access].answered.is_some());
                events.restore(access);
                at = events.next[events.call_of[access]];
            }
            Event::Edge => unreachable!("an operation that is not applied yet has its response before the end"),
        }
    }
    SearchOutcome { result: Linearizability::Linearizable, steps }
}

fn flip(bits: &mut [u64], index: usize) {
    bits[index / 64] ^= 1 << (index % 64);
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Call(usize),
    Response,
    /// Before the first event, and after the last one.
    Edge,
}

/// Calls and responses in order of time, as a linked list from which operations are removed, and restored in reverse order.
struct EventList {
    moments: Vec<Event>,
    next: Vec<usize>,
    previous: Vec<usize>,
    call_of: Vec<usize>,
    response_of: Vec<Option<usize>>,
}

impl EventList {
    fn of(accesses: &[Access]) -> Self {
        let calls = accesses.iter().enumerate().map(|(index, access)| (access.called, false, index));
        let responses = accesses.iter().enumerate().filter_map(|(index, access)| Some((access.answered?, true, index)));
        let mut sorted: Vec<_> = calls.chain(responses).collect();
        // At equal times, calls come first: a request sent at the time of a response is concurrent with it.
        sorted.sort_unstable();
        let mut moments = vec![Event::Edge];
        let (mut call_of, mut response_of) = (vec![0; accesses.len()], vec![None; accesses.len()]);
        for (_, is_response, access) in sorted {
            if is_response {
                response_of[access] = Some(moments.len());
                moments.push(Event::Response);
            } else {
                call_of[access] = moments.len();
                moments.push(Event::Call(access));
            }
        }
        moments.push(Event::Edge);
        let last = moments.len() - 1;
        let next = (1..=last + 1).map(|index| index.min(last)).collect();
        let previous = (0..=last).map(|index: usize| index.saturating_sub(1)).collect();
        Self { moments, next, previous, call_of, response_of }
    }

    fn first(&self) -> usize {
        self.next[0]
    }

    fn remove(&mut self, access: usize) {
        for moment in [Some(self.call_of[access]), self.response_of[access]].into_iter().flatten() {
            self.next[self.previous[moment]] = self.next[moment];
            self.previous[self.next[moment]] = self.previous[moment];
        }
    }

    fn restore(&mut self, access: usize) {
        for moment in [self.response_of[access], Some(self.call_of[access])].into_iter().flatten() {
            self.next[self.previous[moment]] = moment;
            self.previous[self.next[moment]] = moment;
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_testing::Dice;

    use super::*;

    const LIMITS: Limits = Limits { operations_max: 300, steps_max: 1_000_000 };

    fn write(value: Value, called: u64, answered: impl Into<Option<u64>>) -> Access {
        Access { called, answered: answered.into(), action: Action::Write(value) }
    }

    fn read(value: Value, called: u64, answered: u64) -> Access {
        Access { called, answered: Some(answered), action: Action::Read(value) }
    }

    fn result(accesses: &[Access]) -> Linearizability {
        search(accesses, 0, LIMITS).result
    }

    #[test]
    fn sequential_operations_have_one_order() {
        let correct = [read(0, 1, 2), write(1, 3, 4), read(1, 5, 6), write(2, 7, 8), read(2, 9, 10)];
        assert_eq!(result(&correct), Linearizability::Linearizable);
        for (at, value) in [(0, 1), (2, 0), (2, 2), (4, 1), (4, 0)] {
            let mut stale = correct;
            stale[at].action = Action::Read(value);
            assert_eq!(result(&stale), Linearizability::Contradiction, "read {at} sees {value}");
        }
    }

    #[test]
    fn concurrent_operations_may_take_any_order() {
        for value in [0, 1, 2] {
            assert_eq!(result(&[write(1, 1, 10), write(2, 1, 10), read(value, 5, 6)]), Linearizability::Linearizable);
        }
        // All readers must see the values in the same order.
        let crossed = [write(1, 1, 10), write(2, 1, 10), read(1, 2, 3), read(2, 4, 5), read(1, 6, 7)];
        assert_eq!(result(&crossed), Linearizability::Contradiction);
        // A request sent at the time of a response is concurrent with it.
        assert_eq!(result(&[write(1, 1, 5), read(0, 5, 6)]), Linearizability::Linearizable);
        assert_eq!(result(&[write(1, 1, 5), read(0, 6, 7)]), Linearizability::Contradiction);
    }

    #[test]
    fn write_without_a_response_may_apply_later_or_never() {
        assert_eq!(result(&[write(1, 1, None), read(0, 2, 3)]), Linearizability::Linearizable);
        assert_eq!(result(&[write(1, 1, None), read(0, 2, 3), read(1, 4, 5)]), Linearizability::Linearizable);
        assert_eq!(
            result(&[write(1, 1, None), read(1, 2, 3), read(0, 4, 5)]),
            Linearizability::Contradiction,
            "a write applies once"
        );
        assert_eq!(
            result(&[read(1, 1, 2), write(1, 3, None)]),
            Linearizability::Contradiction,
            "a write cannot apply before its call"
        );
    }

    #[test]
    fn search_beyond_its_limits_is_undecided() {
        // Concurrent writes, and a read of a value that was never written: every subset of the writes is visited.
        let mut hard: Vec<_> = (1..=16).map(|value| write(value, 1, 100)).collect();
        hard.push(read(99, 2, 3));
        let found = search(&hard, 0, Limits { steps_max: 10_000, ..LIMITS });
        assert_eq!(found, SearchOutcome { result: Linearizability::Unknown, steps: 10_001 });
        let many = vec![write(1, 1, 2); 301];
        assert_eq!(search(&many, 0, LIMITS), SearchOutcome { result: Linearizability::Unknown, steps: 0 });
    }

    #[test]
    fn many_concurrent_operations_take_few_steps() {
        // Ten concurrent clients that write unique values, or read the current one.
        let mut dice = Dice::new(7);
        let (mut held, mut accesses) = (0, Vec::new());
        for number in 1..=300 {
            let at = u64::from(number) * 10;
            let (called, answered) = (at - dice.below(50).min(at), at + dice.below(50));
            let action = if dice.chance(40) { Action::Write(number) } else { Action::Read(held) };
            if let Action::Write(value) = action {
                held = value;
            }
            accesses.push(Access { called, answered: Some(answered), action });
        }
        let found = search(&accesses, 0, LIMITS);
        assert_eq!(found.result, Linearizability::Linearizable);
        assert!(found.steps < 20_000, "{} steps", found.steps);
    }

    /// Tries every order, which is the definition of linearizability.
    fn has_an_order(accesses: &[Access], held: Value) -> bool {
        if accesses.iter().all(|access| access.answered.is_none()) {
            return true;
        }
        (0..accesses.len()).any(|first| {
            let mut rest = accesses.to_vec();
            let chosen = rest.remove(first);
            let in_time = rest.iter().all(|other| other.answered.is_none_or(|answered| answered >= chosen.called));
            let next = match chosen.action {
                Action::Write(value) => Some(value),
                Action::Read(value) => (value == held).then_some(value),
            };
            in_time && next.is_some_and(|next| has_an_order(&rest, next))
        })
    }

    #[test]
    fn search_agrees_with_exhaustive_enumeration() {
        let mut results = [0, 0];
        for seed in 0..4_000 {
            let mut dice = Dice::new(seed);
            let accesses: Vec<_> = (0..dice.below(6) + 1)
                .map(|_| {
                    let called = dice.below(12);
                    let answered = called + dice.below(8);
                    let value = Value::try_from(dice.below(3)).expect("it fits");
                    match dice.below(5) {
                        0 => write(value, called, None),
                        1..=2 => write(value, called, answered),
                        _ => read(value, called, answered),
                    }
                })
                .collect();
            let expected =
                if has_an_order(&accesses, 0) { Linearizability::Linearizable } else { Linearizability::Contradiction };
            assert_eq!(result(&accesses), expected, "{accesses:?}");
            results[usize::from(expected == Linearizability::Contradiction)] += 1;
        }
        assert!(results.iter().all(|count| *count > 800), "{results:?}");
    }
}
