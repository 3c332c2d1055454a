//! Named background tasks of a storage server.

use bursar_net::TaskSet;
use tokio::task::JoinError;

/// A background task ended unexpectedly.
#[derive(Debug, thiserror::Error)]
#[error("{name} stopped unexpectedly: {detail}. Restart the server and report this error")]
pub struct TaskStopped {
    /// The name of the task.
    pub name: &'static str,
    pub detail: String,
}

/// Named background tasks. Dropping the set ends all of them.
pub(crate) struct Tasks<E> {
    tasks: TaskSet<(&'static str, Result<E, JoinError>)>,
}

impl<E: Send + 'static> Tasks<E> {
    pub(crate) fn new() -> Self {
        Self { tasks: TaskSet::new() }
    }

    /// Starts a task. `name` appears in error messages.
    pub(crate) fn spawn(&mut self, name: &'static str, task: impl Future<Output = E> + Send + 'static) {
        // The inner task is aborted with the outer one. The outer one adds the name to a panic.
        let mut inner = TaskSet::new();
        inner.spawn(task);
        self.tasks.spawn(async move { (name, inner.join_next().await.expect("the task was spawned")) });
    }

    /// Waits for the first task that ends. Returns its name and its result or panic.
    pub(crate) async fn join_next(&mut self) -> (&'static str, Result<E, TaskStopped>) {
        let ended = self.tasks.join_next().await.expect("at least one task was started");
        let (name, ended) = ended.expect("the outer task neither panics nor is aborted");
        (name, ended.map_err(|error| TaskStopped { name, detail: error.to_string() }))
    }

    pub(crate) async fn join_all(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}
