//! Spawning of tasks.
//!
//! A simulation runs the tasks of many machines on one executor and must be able to pause and end those of one machine. Therefore
//! all tasks are started through this module. Production builds use tokio's functions directly.
//!
//! Each future is boxed first. Otherwise tokio's code for a task would be compiled several times for each type of future.

#[cfg(feature = "simulation")]
mod group;

use std::{future::Future, pin::Pin};

use tokio::task::{AbortHandle, JoinError, JoinHandle, JoinSet};

#[cfg(feature = "simulation")]
pub use group::Group;

type Task<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Starts a task.
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    spawn_boxed(Box::pin(future))
}

#[inline(never)]
fn spawn_boxed<T: Send + 'static>(future: Task<T>) -> JoinHandle<T> {
    #[cfg(feature = "simulation")]
    return group::spawn(future, tokio::spawn, JoinHandle::abort_handle);
    #[cfg(not(feature = "simulation"))]
    tokio::spawn(future)
}

/// A set of tasks that are joined in order of completion. Dropping it ends all of them.
#[derive(Debug)]
pub struct TaskSet<T> {
    tasks: JoinSet<T>,
}

impl<T: Send + 'static> TaskSet<T> {
    pub fn new() -> Self {
        Self { tasks: JoinSet::new() }
    }

    pub fn spawn<F>(&mut self, future: F) -> AbortHandle
    where
        F: Future<Output = T> + Send + 'static,
    {
        self.spawn_boxed(Box::pin(future))
    }

    #[inline(never)]
    fn spawn_boxed(&mut self, future: Task<T>) -> AbortHandle {
        #[cfg(feature = "simulation")]
        return group::spawn(future, |member| self.tasks.spawn(member), AbortHandle::clone);
        #[cfg(not(feature = "simulation"))]
        self.tasks.spawn(future)
    }

    /// Waits for the next task that ends; `None` if the set is empty. Cancel safe.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.tasks.join_next().await
    }

    /// Returns a task that has already ended, if there is one.
    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.tasks.try_join_next()
    }

    /// Waits for all tasks and returns their results in order of completion. Propagates panics.
    pub async fn join_all(self) -> Vec<T> {
        self.tasks.join_all().await
    }

    /// Ends all tasks and waits for them.
    pub async fn shutdown(&mut self) {
        self.tasks.shutdown().await;
    }

    /// Number of tasks, including ended ones that were not joined.
    pub fn len(&self) -> usize {
        self.tasks.len()
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }
}

impl<T: Send + 'static> Default for TaskSet<T> {
    fn default() -> Self {
        Self::new()
    }
}
