//! Hooks through which a simulation observes a process and injects faults.
//!
//! A [`Group`](crate::tasks::Group) of tasks may have a fault injector. It is notified at each [`point!`](crate::point) that a
//! task reaches, and decides the outcome of each call that a task makes.

use std::fmt;
use std::panic::resume_unwind;
use std::time::Duration;

use crate::tasks::Group;

/// Observes the tasks of a simulated process and injects faults.
pub trait FaultInjector: fmt::Debug + Send + Sync {
    /// A task reached a named point. `numbers` are the arguments of the point.
    fn passes(&self, point: &'static str, numbers: &[u64]) -> PointOutcome;

    /// The outcome of the call that the process makes now.
    fn call_outcome(&self) -> CallOutcome;
}

/// Whether a process continues after a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointOutcome {
    GoesOn,
    /// The process has ended. The fault injector has ended all its tasks except the one at the point.
    Ends,
}

/// Outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The request and its answer are delivered.
    Carried,
    /// The request is lost; the caller waits until its deadline.
    Lost,
    /// The request is executed, but its answer is lost.
    Unanswered,
    /// The request is delivered twice.
    Repeated {
        /// Delay of the second delivery.
        after: Duration,
    },
    /// The request is delayed before it is sent, so that others can overtake it.
    Late { by: Duration },
}

/// Payload that unwinds a task that ends at a point. It is not a panic: panic hooks are not called.
#[derive(Debug)]
pub struct EndedAtPoint;

/// Reports that the current task reached a point. See [`point!`](crate::point).
///
/// # Panics
/// Unwinds with [`EndedAtPoint`] if the process ends here.
pub fn pass(point: &'static str, numbers: &[u64]) {
    let fault_injector = Group::current().and_then(|group| group.fault_injector().cloned());
    if fault_injector.is_some_and(|fault_injector| fault_injector.passes(point, numbers) == PointOutcome::Ends) {
        resume_unwind(Box::new(EndedAtPoint));
    }
}

/// The outcome of the call that the current task makes now.
pub fn call_outcome() -> CallOutcome {
    let fault_injector = Group::current().and_then(|group| group.fault_injector().cloned());
    fault_injector.map_or(CallOutcome::Carried, |fault_injector| fault_injector.call_outcome())
}
