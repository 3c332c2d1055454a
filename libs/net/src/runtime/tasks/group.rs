//! The tasks of one simulated machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use tokio::task::{AbortHandle, JoinHandle};

use crate::fault_injector::FaultInjector;

thread_local! {
    /// The group of the task that is being polled or dropped.
    static CURRENT: RefCell<Option<Group>> = const { RefCell::new(None) };
}

/// Tasks that are paused and ended together, including all tasks that they start.
#[derive(Clone, Debug, Default)]
pub struct Group {
    name: Arc<str>,
    fault_injector: Option<Arc<dyn FaultInjector>>,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    stage: Stage,
    spawned: u64,
    running_tasks: BTreeMap<u64, AbortHandle>,
    /// Wakers of tasks that became ready while the group was paused, by task number.
    paused_wakers: BTreeMap<u64, Waker>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Running,
    Paused,
    Ended,
}

impl Group {
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty group with a name.
    pub fn named(name: &str) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Creates an empty group with a name and a fault injector.
    pub fn with_fault_injector(name: &str, fault_injector: Arc<dyn FaultInjector>) -> Self {
        Self { fault_injector: Some(fault_injector), ..Self::named(name) }
    }

    /// The name of the group, or an empty string.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn fault_injector(&self) -> Option<&Arc<dyn FaultInjector>> {
        self.fault_injector.as_ref()
    }

    /// The group of the current task, if any.
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let _entered = CurrentGroup::enter(Some(self.clone()));
        super::spawn(future)
    }

    /// Stops polling the tasks until [`Group::resume`]. Time goes on, as for a stopped process.
    pub fn pause(&self) {
        let mut shared = self.shared();
        if shared.stage == Stage::Running {
            shared.stage = Stage::Paused;
        }
    }

    /// Polls the tasks again.
    pub fn resume(&self) {
        let paused_wakers = {
            let mut shared = self.shared();
            if shared.stage == Stage::Paused {
                shared.stage = Stage::Running;
            }
            std::mem::take(&mut shared.paused_wakers)
        };
        paused_wakers.into_values().for_each(Waker::wake);
    }

    /// Ends all tasks: none is polled again, and the executor drops them. Tasks started in the group afterwards are never polled.
    pub fn end(&self) {
        let running_tasks = {
            let mut shared = self.shared();
            shared.stage = Stage::Ended;
            shared.paused_wakers.clear();
            std::mem::take(&mut shared.running_tasks)
        };
        for task in running_tasks.into_values() {
            task.abort();
        }
    }

    /// Number of tasks that have not ended.
    pub fn running_tasks(&self) -> usize {
        self.shared().running_tasks.len()
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts a task with `start` in the group of the current task.
pub(super) fn spawn<F, H>(future: F, start: impl FnOnce(Member<F::Output>) -> H, abort: impl FnOnce(&H) -> AbortHandle) -> H
where
    F: Future + Send + 'static,
{
    let group = Group::current();
    let number = group.as_ref().map_or(0, |group| {
        let mut shared = group.shared();
        shared.spawned += 1;
        shared.spawned
    });
    let handle = start(Member { group: group.clone(), number, future: Some(Box::pin(future)) });
    if let Some(group) = group {
        let task = abort(&handle);
        let mut shared = group.shared();
        match shared.stage {
            Stage::Ended => task.abort(),
            // With several threads the task may have ended already.
            _ if task.is_finished() => {}
            _ => drop(shared.running_tasks.insert(number, task)),
        }
    }
    handle
}

/// A task of a group. The type of its future is erased, so that tokio's task code is compiled once for each output type.
pub(super) struct Member<T> {
    group: Option<Group>,
    number: u64,
    /// `None` after the task has finished.
    future: Option<Pin<Box<dyn Future<Output = T> + Send>>>,
}

impl<T> Future for Member<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let member = &mut *self;
        if let Some(group) = &member.group {
            let mut shared = group.shared();
            match shared.stage {
                Stage::Running => {}
                Stage::Paused => {
                    shared.paused_wakers.insert(member.number, context.waker().clone());
                    return Poll::Pending;
                }
                Stage::Ended => return Poll::Pending,
            }
        }
        let _entered = CurrentGroup::enter(member.group.clone());
        let future = member.future.as_mut().expect("a finished task must not be polled");
        let output = std::task::ready!(future.as_mut().poll(context));
        member.future = None;
        Poll::Ready(output)
    }
}

impl<T> Drop for Member<T> {
    fn drop(&mut self) {
        let Some(group) = self.group.clone() else { return };
        group.shared().running_tasks.remove(&self.number);
        // Tasks that a destructor starts belong to the same group.
        let _entered = CurrentGroup::enter(Some(group));
        self.future = None;
    }
}

/// Sets the current group until it is dropped.
struct CurrentGroup {
    before: Option<Group>,
}

impl CurrentGroup {
    fn enter(group: Option<Group>) -> Self {
        Self { before: CURRENT.replace(group) }
    }
}

impl Drop for CurrentGroup {
    fn drop(&mut self) {
        CURRENT.set(self.before.take());
    }
}
