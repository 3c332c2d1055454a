//! Measures the gap in acknowledged writes after the leader is killed or frozen.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    load::RETRY_DELAY,
    system::{Connector, NODES, RequestError, System, TIMEOUT, Writer, until_ok, within},
    values::Values,
};

/// The number of clients that write while the leader fails.
pub const CLIENTS: usize = 16;
/// The timeout after which a client tries the next node, because a frozen leader does not respond. All systems respond much faster
/// when they are healthy.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);

/// Writes are steady once each of this many consecutive intervals has an acknowledgement.
const STEADY_INTERVALS: usize = 20;
const STEADY_INTERVAL: Duration = Duration::from_millis(100);

/// How the leader fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Its ports close, which the other nodes can notice at once.
    Kill,
    /// It is silent, like a machine without power. Only a timeout reveals that.
    Freeze,
}

impl Fault {
    pub const ALL: [Self; 2] = [Self::Kill, Self::Freeze];

    pub const fn signal(self) -> &'static str {
        match self {
            Self::Kill => "SIGKILL",
            Self::Freeze => "SIGSTOP",
        }
    }
}

/// Stops the leader under load. Returns the longest time without an acknowledgement to any client, after the node has been
/// restarted and acknowledges writes again.
pub async fn gap_after<S: System>(fault: Fault, system: &mut S) -> Result<Duration> {
    let acknowledged = AcknowledgementTimes::default();
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        clients.spawn(write_until_aborted(system.connector(), client % NODES, acknowledged.clone()));
    }
    wait_for_steady_writes(&acknowledged, &mut clients).await.context("before the fault")?;

    let leader = system.leader().await?;
    let failed_at = Instant::now();
    match fault {
        Fault::Kill => system.kill(leader)?,
        Fault::Freeze => system.servers()[leader].freeze()?,
    }
    wait_for_steady_writes(&acknowledged, &mut clients).await.context("after the fault")?;
    clients.shutdown().await;
    let gap = longest_gap(acknowledged.take(), failed_at).context("no write was acknowledged around the fault")?;

    system.kill(leader)?;
    system.restart(leader)?;
    let connector = system.connector();
    until_ok("the restarted node acknowledges a write", TIMEOUT, async || {
        let mut writer = within(ATTEMPT_TIMEOUT, connector.connect(leader)).await?;
        Ok(within(ATTEMPT_TIMEOUT, writer.write(0, Values::new().value())).await?)
    })
    .await?;
    Ok(gap)
}

/// The times of all acknowledgements.
#[derive(Clone, Default)]
struct AcknowledgementTimes(Arc<Mutex<Vec<Instant>>>);

impl AcknowledgementTimes {
    fn record(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(Instant::now());
    }

    fn count(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    fn take(&self) -> Vec<Instant> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Waits until writes are acknowledged steadily.
async fn wait_for_steady_writes(
    acknowledged: &AcknowledgementTimes,
    clients: &mut JoinSet<Result<(), RequestError>>,
) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    let (mut steady_intervals, mut count) = (0, acknowledged.count());
    while steady_intervals < STEADY_INTERVALS {
        ensure!(Instant::now() < deadline, "writes are not acknowledged steadily within {TIMEOUT:?}");
        tokio::select! {
            () = sleep(STEADY_INTERVAL) => {}
            Some(client) = clients.join_next() => {
                client.context("a client panicked")?.context("a client failed")?;
                bail!("a client ended unexpectedly");
            }
        }
        let new_count = acknowledged.count();
        steady_intervals = if new_count > count { steady_intervals + 1 } else { 0 };
        count = new_count;
    }
    Ok(())
}

/// Runs one client, which tries the next node after each failure. Returns only after an unexpected response.
async fn write_until_aborted<C: Connector>(
    connector: C,
    first_node: usize,
    acknowledged: AcknowledgementTimes,
) -> Result<(), RequestError> {
    let mut values = Values::new();
    let mut node = first_node;
    loop {
        // A connection to ZooKeeper opens a session, which is a write and can hang like one.
        let outcome = match within(ATTEMPT_TIMEOUT, connector.connect(node)).await {
            Ok(mut writer) => loop {
                match within(ATTEMPT_TIMEOUT, writer.write(values.object(), values.value())).await {
                    Ok(()) => acknowledged.record(),
                    Err(failure) => break failure,
                }
            },
            Err(failure) => failure,
        };
        if matches!(outcome, RequestError::Unexpected(_)) {
            return Err(outcome);
        }
        sleep(RETRY_DELAY).await;
        node = (node + 1) % NODES;
    }
}

/// The longest time between two consecutive acknowledgements of which the second came after `since`.
fn longest_gap(mut times: Vec<Instant>, since: Instant) -> Option<Duration> {
    times.sort_unstable();
    times.windows(2).filter(|pair| pair[1] > since).map(|pair| pair[1] - pair[0]).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(start: Instant, milliseconds: &[u64]) -> Vec<Instant> {
        milliseconds.iter().map(|milliseconds| start + Duration::from_millis(*milliseconds)).collect()
    }

    #[test]
    fn only_gaps_that_end_after_the_kill_count() {
        let start = Instant::now();
        let killed_at = start + Duration::from_millis(105);
        // Gaps of 90 ms before the kill, 58 ms around it, and 80 ms after it, in any order.
        let gap = longest_gap(times(start, &[0, 90, 150, 230, 231, 92]), killed_at);
        assert_eq!(gap, Some(Duration::from_millis(80)));
        assert_eq!(longest_gap(times(start, &[0, 90]), killed_at), None);
    }
}
