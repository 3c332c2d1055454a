//! A set of tasks that follows a required state, with at most one task for each key.

use std::{collections::BTreeMap, future::pending, panic::resume_unwind};

use bursar_net::TaskSet;
use tokio::sync::oneshot;

/// Dropping it ends all tasks.
pub(super) struct KeyedTasks<K, V> {
    /// Dropping a sender stops its task. The entry stays until the task has ended.
    running: BTreeMap<K, Option<(V, oneshot::Sender<!>)>>,
    tasks: TaskSet<K>,
}

impl<K: Send + 'static, V> Default for KeyedTasks<K, V> {
    fn default() -> Self {
        Self { running: BTreeMap::new(), tasks: TaskSet::new() }
    }
}

impl<K: Copy + Ord + Send + 'static, V: Copy + PartialEq> KeyedTasks<K, V> {
    /// Stops the tasks that are not required with the same value, and starts the required ones whose key is free.
    pub(super) fn reconcile<F>(&mut self, required: BTreeMap<K, V>, start: impl Fn(K, V) -> F)
    where
        F: Future<Output = !> + Send + 'static,
    {
        for (key, running) in &mut self.running {
            running.take_if(|(value, _)| required.get(key) != Some(value));
        }
        for (key, value) in required {
            self.running.entry(key).or_insert_with(|| {
                let ((stop, stopped), task) = (oneshot::channel(), start(key, value));
                self.tasks.spawn(async move {
                    tokio::select! {
                        biased;
                        _ = stopped => key,
                        never = task => never,
                    }
                });
                Some((value, stop))
            });
        }
    }

    /// Waits until a key has become free. Propagates the panic of a task. Cancel safe.
    pub(super) async fn wait_for_stopped(&mut self) {
        let mut ended = self.tasks.join_next().await;
        if ended.is_none() {
            return pending().await;
        }
        while let Some(result) = ended {
            match result {
                Ok(key) => drop(self.running.remove(&key)),
                Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                // The runtime is shutting down.
                Err(_cancelled) => {}
            }
            ended = self.tasks.try_join_next();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn successor_starts_after_its_predecessor_has_ended() {
        let (mut tasks, holders) = (KeyedTasks::default(), Arc::new(()));
        let start = |_, _| {
            let held = Arc::clone(&holders);
            async move {
                let _held = held;
                pending().await
            }
        };
        for value in ["copy", "copy", "delete"] {
            tasks.reconcile([(1, value)].into(), start);
            assert_eq!(Arc::strong_count(&holders), 2, "{value}");
        }
        tasks.wait_for_stopped().await;
        assert_eq!(Arc::strong_count(&holders), 1);
        tasks.reconcile([(1, "delete")].into(), start);
        assert_eq!(Arc::strong_count(&holders), 2);
    }
}
