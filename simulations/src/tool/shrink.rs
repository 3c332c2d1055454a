//! Shrinks a failing plan to the fewest items and the smallest parameters that still fail.
//!
//! Items are removed by delta debugging, `ddmin` of Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input"
//! (IEEE Transactions on Software Engineering 28(2), 2002): first halves, then ever smaller parts, until no single item can be
//! removed. Each parameter is halved while the plan still fails, once before, which makes the runs faster, and once after, which
//! may allow to remove more items.
//!
//! An oracle decides whether a candidate fails, usually by running a whole simulation. Therefore the number of runs is limited,
//! and no candidate is tried twice within one `ddmin` pass.

use std::collections::BTreeSet;

/// The result of trying a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialResult {
    /// It fails in the expected way.
    Fails,
    Passes,
    /// It is invalid, or fails in another way.
    Unresolved,
}

/// The original plan does not fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the original does not fail ({0:?}), and an intermittent failure cannot be shrunk")]
pub struct DoesNotFail(pub TrialResult);

/// The result of shrinking.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shrunk<T> {
    /// The smallest candidate that fails.
    pub smallest: T,
    /// The number of runs.
    pub runs: usize,
    /// Whether no single item can be removed and no parameter halved. Otherwise the limit of runs was reached.
    pub minimal: bool,
}

/// A plan that can be shrunk: it has items that can be removed, and parameters that can be halved.
pub trait Plan: Clone {
    /// A removable part, such as a fault or an operation.
    type Item: Clone;

    fn items(&self) -> Vec<Self::Item>;

    /// Returns the plan with only these items.
    #[must_use]
    fn with_items(&self, items: Vec<Self::Item>) -> Self;

    /// The number of parameters, such as the duration or the number of machines.
    fn parameter_count(&self) -> usize;

    /// Returns the plan with one parameter halved, or `None` if the parameter is at its minimum. Parameters are counted from 0.
    fn halved(&self, parameter: usize) -> Option<Self>;
}

/// Returns the smallest plan that still fails, after at most `runs_max` runs.
///
/// # Errors
/// If `plan` does not fail.
pub fn shrink<P: Plan>(plan: &P, runs_max: usize, mut oracle: impl FnMut(&P) -> TrialResult) -> Result<Shrunk<P>, DoesNotFail> {
    let mut budget = Budget { runs: 0, runs_max };
    must_fail(budget.run(|| oracle(plan)))?;
    let mut smallest = plan.clone();
    halve_parameters(&mut smallest, &mut budget, &mut oracle);
    loop {
        let items = smallest.items();
        let kept = ddmin(&items, &mut budget, |candidate| oracle(&smallest.with_items(candidate)));
        if kept.len() < items.len() {
            smallest = smallest.with_items(kept);
        }
        if !halve_parameters(&mut smallest, &mut budget, &mut oracle) {
            return Ok(Shrunk { smallest, runs: budget.runs, minimal: !budget.is_used_up() });
        }
    }
}

/// Returns the fewest of `items` that still fail, after at most `runs_max` runs.
///
/// # Errors
/// If all items together do not fail.
pub fn fewest<T: Clone>(
    items: &[T],
    runs_max: usize,
    mut oracle: impl FnMut(&[T]) -> TrialResult,
) -> Result<Shrunk<Vec<T>>, DoesNotFail> {
    let mut budget = Budget { runs: 0, runs_max };
    must_fail(budget.run(|| oracle(items)))?;
    let smallest = ddmin(items, &mut budget, |candidate| oracle(&candidate));
    Ok(Shrunk { smallest, runs: budget.runs, minimal: !budget.is_used_up() })
}

fn must_fail(result: Option<TrialResult>) -> Result<(), DoesNotFail> {
    match result {
        Some(TrialResult::Fails) | None => Ok(()),
        Some(result) => Err(DoesNotFail(result)),
    }
}

/// Halves each parameter while the plan fails. Returns whether anything changed.
fn halve_parameters<P: Plan>(plan: &mut P, budget: &mut Budget, oracle: &mut impl FnMut(&P) -> TrialResult) -> bool {
    let mut changed = false;
    for parameter in 0..plan.parameter_count() {
        while let Some(candidate) = plan.halved(parameter) {
            if budget.run(|| oracle(&candidate)) != Some(TrialResult::Fails) {
                break;
            }
            *plan = candidate;
            changed = true;
        }
    }
    changed
}

/// Counts the runs, and limits them.
struct Budget {
    runs: usize,
    runs_max: usize,
}

impl Budget {
    /// Runs the oracle, unless the limit is reached.
    fn run(&mut self, trial: impl FnOnce() -> TrialResult) -> Option<TrialResult> {
        if self.is_used_up() {
            return None;
        }
        self.runs += 1;
        Some(trial())
    }

    const fn is_used_up(&self) -> bool {
        self.runs >= self.runs_max
    }
}

/// Removes items until no single one can be removed without losing the failure.
fn ddmin<T: Clone>(items: &[T], budget: &mut Budget, mut oracle: impl FnMut(Vec<T>) -> TrialResult) -> Vec<T> {
    let chosen = |indices: &[usize]| indices.iter().map(|index| items[*index].clone()).collect::<Vec<_>>();
    let mut known_not_to_fail = BTreeSet::new();
    let mut fails = |candidate: &[usize]| {
        if known_not_to_fail.contains(candidate) {
            return false;
        }
        let fails = budget.run(|| oracle(chosen(candidate))) == Some(TrialResult::Fails);
        if !fails {
            known_not_to_fail.insert(candidate.to_vec());
        }
        fails
    };
    let mut kept: Vec<usize> = (0..items.len()).collect();
    let mut parts = 2;
    while !kept.is_empty() {
        parts = parts.min(kept.len());
        let ranges: Vec<_> = (0..parts).map(|part| part * kept.len() / parts..(part + 1) * kept.len() / parts).collect();
        let alone = ranges.iter().map(|range| kept[range.clone()].to_vec());
        if let Some(part) = alone.filter(|part| part.len() < kept.len()).find(|part| fails(part)) {
            kept = part;
            parts = 2;
            continue;
        }
        let mut rests = ranges.iter().map(|range| [&kept[..range.start], &kept[range.end..]].concat());
        if let Some(rest) = rests.find(|rest| fails(rest)) {
            kept = rest;
            parts = (parts - 1).max(2);
            continue;
        }
        if parts == kept.len() {
            break;
        }
        parts *= 2;
    }
    chosen(&kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails if all of `culprits` are present.
    fn fails_with<'c>(culprits: &'c [u32], tried: &'c mut Vec<Vec<u32>>) -> impl FnMut(&[u32]) -> TrialResult + 'c {
        move |items| {
            tried.push(items.to_vec());
            if culprits.iter().all(|culprit| items.contains(culprit)) { TrialResult::Fails } else { TrialResult::Passes }
        }
    }

    fn numbers(count: u32) -> Vec<u32> {
        (0..count).collect()
    }

    #[test]
    fn shrinking_keeps_exactly_the_culprits() {
        let cases = [&[][..], &[3], &[3, 17], &[0, 31], &[3, 17, 30], &[1, 2, 3, 4, 5, 6]];
        let runs = cases.map(|culprits| {
            let mut tried = Vec::new();
            let shrunk = fewest(&numbers(32), 1_000, fails_with(culprits, &mut tried)).expect("it fails");
            assert_eq!((&shrunk.smallest[..], shrunk.minimal), (culprits, true));
            let distinct: BTreeSet<_> = tried.iter().collect();
            assert_eq!((shrunk.runs, distinct.len()), (tried.len(), tried.len()), "no candidate is tried twice");
            shrunk.runs
        });
        // More culprits, and larger distances between them, take more runs.
        assert_eq!(runs, [7, 9, 32, 31, 57, 34]);
    }

    #[test]
    fn result_fails_only_with_all_its_items() {
        // Fails with exactly three items, and with five or more: a local minimum.
        let odd = |items: &[u32]| if items.len() >= 5 || items.len() == 3 { TrialResult::Fails } else { TrialResult::Passes };
        let shrunk = fewest(&numbers(40), 10_000, odd).expect("it fails");
        assert!(shrunk.minimal);
        assert_eq!(odd(&shrunk.smallest), TrialResult::Fails);
        for left_out in 0..shrunk.smallest.len() {
            let mut fewer = shrunk.smallest.clone();
            fewer.remove(left_out);
            assert_eq!(odd(&fewer), TrialResult::Passes);
        }
    }

    #[test]
    fn invalid_candidates_do_not_count_as_failures() {
        // Item 5 is invalid without item 4.
        let oracle = |items: &[u32]| match (items.contains(&4), items.contains(&5)) {
            (true, true) => TrialResult::Fails,
            (false, true) => TrialResult::Unresolved,
            (_, false) => TrialResult::Passes,
        };
        assert_eq!(fewest(&numbers(16), 1_000, oracle).expect("it fails").smallest, [4, 5]);
    }

    #[test]
    fn interrupted_search_returns_a_failing_result() {
        for runs_max in 1..40 {
            let mut tried = Vec::new();
            let shrunk = fewest(&numbers(32), runs_max, fails_with(&[3, 17], &mut tried)).expect("it fails");
            assert!([3, 17].iter().all(|culprit| shrunk.smallest.contains(culprit)), "{shrunk:?}");
            assert_eq!(shrunk.minimal, runs_max > 32, "{shrunk:?}");
            assert_eq!(shrunk.runs, runs_max.min(32));
        }
    }

    #[test]
    fn original_that_does_not_fail_is_rejected() {
        for result in [TrialResult::Passes, TrialResult::Unresolved] {
            assert_eq!(fewest(&numbers(8), 100, |_| result), Err(DoesNotFail(result)));
        }
    }

    /// A plan with a number of machines, a duration, and faults at some seconds.
    #[derive(Clone, Debug, PartialEq, Eq)]
    struct Sketch {
        faults: Vec<u32>,
        machines: u32,
        seconds: u32,
    }

    impl Plan for Sketch {
        type Item = u32;
        fn items(&self) -> Vec<u32> {
            self.faults.clone()
        }
        fn with_items(&self, faults: Vec<u32>) -> Self {
            Self { faults, ..self.clone() }
        }
        fn parameter_count(&self) -> usize {
            2
        }
        fn halved(&self, parameter: usize) -> Option<Self> {
            let halved = match parameter {
                0 => Self { machines: self.machines / 2, ..self.clone() },
                _ => Self { seconds: self.seconds / 2, ..self.clone() },
            };
            (halved.machines > 0 && halved.seconds > 0).then_some(halved)
        }
    }

    #[test]
    fn halving_parameters_can_remove_more_items() {
        // With more than 4 machines the failure takes two faults, else one. It always takes five seconds.
        let mut runs = 0;
        let oracle = |plan: &Sketch| {
            runs += 1;
            let enough = if plan.machines > 4 { plan.faults.len() >= 2 } else { plan.faults.contains(&20) };
            if enough && plan.faults.contains(&20) && plan.seconds >= 5 { TrialResult::Fails } else { TrialResult::Passes }
        };
        let plan = Sketch { faults: numbers(24), machines: 30, seconds: 60 };
        let shrunk = shrink(&plan, 1_000, oracle).expect("it fails");
        assert_eq!(shrunk.smallest, Sketch { faults: vec![20], machines: 1, seconds: 7 });
        assert!(shrunk.minimal);
        assert_eq!(shrunk.runs, runs);
    }

    #[test]
    fn result_is_not_minimal_if_the_runs_are_used_up() {
        let fails = |plan: &Sketch| if plan.faults.contains(&20) { TrialResult::Fails } else { TrialResult::Passes };
        let plan = Sketch { faults: numbers(24), machines: 30, seconds: 60 };
        for runs_max in 1..20 {
            let shrunk = shrink(&plan, runs_max, fails).expect("it fails");
            assert_eq!(fails(&shrunk.smallest), TrialResult::Fails);
            assert_eq!(shrunk.runs, runs_max.min(shrunk.runs));
            assert_eq!(shrunk.minimal, shrunk.runs < runs_max);
        }
        let passes = shrink(&plan, 10, |_| TrialResult::Passes);
        assert_eq!(passes, Err(DoesNotFail(TrialResult::Passes)));
    }
}
