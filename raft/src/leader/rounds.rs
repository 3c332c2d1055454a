//! Shared rounds: one answer serves all callers that were waiting when the round started.

use std::{
    panic::AssertUnwindSafe,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use tokio::{sync::oneshot, time::timeout};

/// Runs a query repeatedly while callers wait, one round at a time.
///
/// A caller that arrives during a round waits for the next one, because the current answer may be older than its request.
pub(crate) struct Rounds<T> {
    query: Box<dyn Fn() -> BoxFuture<'static, T> + Send + Sync>,
    /// The answer of a round that times out or panics.
    fallback: T,
    timeout: Box<dyn Fn() -> Duration + Send + Sync>,
    waiting: Mutex<Waiting<T>>,
}

struct Waiting<T> {
    callers: Vec<oneshot::Sender<T>>,
    is_running: bool,
}

impl<T: Clone + Send + Sync + 'static> Rounds<T> {
    /// Creates rounds of `query`. A round that exceeds `timeout` ends with the answer `fallback`.
    pub(crate) fn new<F>(
        timeout: impl Fn() -> Duration + Send + Sync + 'static,
        fallback: T,
        query: impl Fn() -> F + Send + Sync + 'static,
    ) -> Arc<Self>
    where
        F: Future<Output = T> + Send + 'static,
    {
        Arc::new(Self {
            query: Box::new(move || Box::pin(query())),
            fallback,
            timeout: Box::new(timeout),
            waiting: Mutex::new(Waiting { callers: Vec::new(), is_running: false }),
        })
    }

    /// The answer of a round that starts after this call.
    pub(crate) async fn next(self: &Arc<Self>) -> T {
        let (caller, answer) = oneshot::channel();
        let is_first = {
            let mut waiting = self.waiting();
            waiting.callers.push(caller);
            !std::mem::replace(&mut waiting.is_running, true)
        };
        if is_first {
            bursar_net::tasks::spawn(Arc::clone(self).run_rounds());
        }
        answer.await.unwrap_or_else(|_| self.fallback.clone())
    }

    async fn run_rounds(self: Arc<Self>) {
        while let Some(callers) = self.take_callers() {
            // Further rounds must follow after a panic.
            let round = AssertUnwindSafe(async { (self.query)().await }).catch_unwind();
            let answer = match timeout((self.timeout)(), round).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(_)) | Err(_) => self.fallback.clone(),
            };
            for caller in callers {
                // The caller may have given up.
                let _ = caller.send(answer.clone());
            }
        }
    }

    /// All waiting callers. `None` if there are none, which ends the rounds.
    fn take_callers(&self) -> Option<Vec<oneshot::Sender<T>>> {
        let mut waiting = self.waiting();
        waiting.is_running = !waiting.callers.is_empty();
        waiting.is_running.then(|| std::mem::take(&mut waiting.callers))
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting<T>> {
        // No update panics halfway, so the value is consistent even if the lock is poisoned.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test]
    async fn callers_during_a_round_wait_for_the_next_one() {
        let (begun, may_end) = (Arc::new(AtomicU64::new(0)), Arc::new(Semaphore::new(0)));
        let (starts, ends) = (Arc::clone(&begun), Arc::clone(&may_end));
        let rounds = Rounds::new(
            || Duration::from_secs(60),
            0,
            move || {
                let (starts, ends) = (Arc::clone(&starts), Arc::clone(&ends));
                async move {
                    let number = starts.fetch_add(1, Ordering::SeqCst) + 1;
                    ends.acquire().await.expect("never closed").forget();
                    number
                }
            },
        );
        let call = || {
            let rounds = Arc::clone(&rounds);
            tokio::spawn(async move { rounds.next().await })
        };
        let first = call();
        while begun.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        let late = [call(), call(), call()];
        while rounds.waiting().callers.len() < late.len() {
            tokio::task::yield_now().await;
        }
        may_end.add_permits(2);
        assert_eq!(first.await.expect("no panic"), 1);
        for caller in late {
            assert_eq!(caller.await.expect("no panic"), 2);
        }
        assert_eq!(begun.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn round_ends_at_its_timeout() {
        let rounds = Rounds::new(|| Duration::from_millis(10), "fallback", std::future::pending);
        assert_eq!(rounds.next().await, "fallback");
        assert_eq!(rounds.next().await, "fallback");
    }

    #[tokio::test]
    async fn rounds_continue_after_a_panic() {
        let count = AtomicU64::new(0);
        let rounds = Rounds::new(
            || Duration::from_secs(60),
            0,
            move || {
                let number = count.fetch_add(1, Ordering::SeqCst) + 1;
                async move { if number == 1 { panic!("injected") } else { number } }
            },
        );
        assert_eq!(rounds.next().await, 0, "a panicked round has the fallback answer");
        assert_eq!(rounds.next().await, 2);
    }
}
