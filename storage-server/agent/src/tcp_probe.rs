//! Port probes over TCP.

use std::{sync::Arc, time::Duration};

use bursar_net::{Address, Network, TaskSet};
use bursar_protocol::{PROBED_MAX, ProbeOutcome, Probed};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

/// Timeout for a connection attempt. It allows for one lost packet, which TCP sends again after a second.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of concurrent attempts: all addresses of one request, so that it takes no longer than a single probe.
const ATTEMPTS_MAX: usize = PROBED_MAX;

/// Connects to each of `addresses` and disconnects. Returns the results in the same order.
pub(crate) async fn probe_addresses(network: &Arc<dyn Network>, addresses: Vec<Address>) -> Vec<Probed> {
    let attempts = addresses.into_iter().map(|address| {
        let network = Arc::clone(network);
        async move {
            let begun = Instant::now();
            let outcome = match timeout(PROBE_TIMEOUT, network.connect(&address)).await {
                Ok(attempt) => ProbeOutcome::of_connecting(attempt, begun.elapsed()),
                Err(_elapsed) => ProbeOutcome::TimedOut,
            };
            Probed { address, outcome }
        }
    });
    run_concurrently(attempts).await
}

/// Runs attempts concurrently, up to a limit. Returns the results in the same order.
pub(crate) async fn run_concurrently<T, A>(attempts: impl IntoIterator<Item = A>) -> Vec<T>
where
    T: Send + 'static,
    A: Future<Output = T> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(ATTEMPTS_MAX));
    let mut tasks = TaskSet::new();
    for (index, attempt) in attempts.into_iter().enumerate() {
        let permits = Arc::clone(&permits);
        tasks.spawn(async move {
            let _permit = permits.acquire().await.expect("the semaphore is never closed");
            (index, attempt.await)
        });
    }
    let mut results = tasks.join_all().await;
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
