//! Admission control for the TLS handshakes of a port: those that have begun finish before further ones begin.
//!
//! After an outage, thousands of clients connect at once. If they shared the processors evenly, all would exceed their timeouts and
//! start again. So only a few handshakes begin in each round of the scheduler. The newest client is next, because it has the most
//! time left before its timeout.
//!
//! A turn never includes a wait for the network, so slow or stalled clients delay no others.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use tokio::sync::oneshot;
use tokio::task::yield_now;

const TURNS_MAX: usize = 32;

#[derive(Default)]
pub(super) struct Handshakes(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    turns: usize,
    /// By the order of their arrival.
    waiting: BTreeMap<u64, oneshot::Sender<()>>,
    arrivals: u64,
}

/// Dropping it ends the turn, or the wait for it.
struct Turn<'h> {
    handshakes: &'h Handshakes,
    arrival: u64,
}

impl Handshakes {
    /// Call it when the first byte has arrived. If the rest of the hello is late, it is handled without a turn.
    pub(super) async fn run<T>(&self, handshake: impl Future<Output = T>) -> T {
        let mut handshake = pin!(handshake);
        let turn = self.wait_for_turn().await;
        if let Poll::Ready(outcome) = poll_fn(|context| Poll::Ready(handshake.as_mut().poll(context))).await {
            return outcome;
        }
        yield_now().await;
        drop(turn);
        handshake.await
    }

    async fn wait_for_turn(&self) -> Turn<'_> {
        let (start, started) = oneshot::channel();
        let turn = Turn { handshakes: self, arrival: self.queue().add(start) };
        started.await.expect("the queue keeps the sender until the turn begins");
        turn
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn add(&mut self, start: oneshot::Sender<()>) -> u64 {
        self.arrivals += 1;
        self.waiting.insert(self.arrivals, start);
        self.start_next();
        self.arrivals
    }

    fn start_next(&mut self) {
        if self.turns < TURNS_MAX
            && let Some((_, start)) = self.waiting.pop_last()
        {
            self.turns += 1;
            let _unless_the_turn_is_being_dropped = start.send(());
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queue = self.handshakes.queue();
        if queue.waiting.remove(&self.arrival).is_none() {
            queue.turns -= 1;
            queue.start_next();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::task::JoinSet;
    use tokio::time::Instant;

    use super::*;

    const CLIENTS: usize = 50 * TURNS_MAX;

    #[derive(Default)]
    struct Progress {
        begun: Vec<usize>,
        finished: usize,
        unfinished_max: usize,
    }

    #[tokio::test]
    async fn burst_is_served_in_groups_with_the_newest_first() {
        let handshakes = Arc::new(Handshakes::default());
        let progress = Arc::new(Mutex::new(Progress::default()));
        let mut burst = JoinSet::new();
        for client in 0..CLIENTS {
            let handshakes = Arc::clone(&handshakes);
            let progress = Arc::clone(&progress);
            let handshake = async move {
                progress.lock().unwrap().begun.push(client);
                // The client responds after the next round of the scheduler.
                yield_now().await;
                let mut progress = progress.lock().unwrap();
                progress.unfinished_max = progress.unfinished_max.max(progress.begun.len() - progress.finished);
                progress.finished += 1;
            };
            burst.spawn(async move { handshakes.run(handshake).await });
        }
        burst.join_all().await;

        let progress = progress.lock().unwrap();
        assert!(progress.unfinished_max <= 2 * TURNS_MAX, "{}", progress.unfinished_max);
        assert!(progress.begun[CLIENTS - 1] < CLIENTS / 10, "an early client was not the last one");
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_handshakes_delay_no_other_and_leave_nothing() {
        let handshakes = Arc::new(Handshakes::default());
        let mut stalled = JoinSet::new();
        for _ in 0..CLIENTS {
            let handshakes = Arc::clone(&handshakes);
            stalled.spawn(async move { handshakes.run(pending::<()>()).await });
        }
        yield_now().await;

        let arrived = Instant::now();
        assert_eq!(handshakes.run(async { arrived.elapsed() }).await, Duration::ZERO);

        stalled.shutdown().await;
        let queue = handshakes.queue();
        assert!(queue.turns == 0 && queue.waiting.is_empty());
    }
}
