//! `tolerance-is-true`: if the status has claimed for some time that the cluster tolerates N failures, it survives any N.
//!
//! The check kills the voters whose loss is worst: those that no persistent fault affects.

use std::collections::BTreeSet;
use std::time::Duration;

use bursar_wire::client::{Change, Client, ClientError};
use bursar_wire::cluster::InviteMember;
use bursar_wire::query::StatusQuery;
use bursar_wire::status::Status;
use tokio::time::{Instant, sleep, timeout};

use super::{CONVERGENCE, POLL_INTERVAL, Production};
use crate::checks::invariants::InvariantViolation;
use crate::plan::Role;
use crate::simulation::Simulation;

const NAME: &str = "tolerance-is-true";
/// An idle node notices a disk that hangs after 16 s, and the leader learns of it within 2 s.
const CLAIMED_FOR: Duration = Duration::from_secs(20);

impl Production {
    pub(super) async fn check_tolerance(&self, simulation: &Simulation, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        let client = self.operator(NAME);
        let claimed = timeout(CONVERGENCE, lowest_claim(&client)).await;
        let claimed = claimed.map_err(|_| InvariantViolation::new(NAME, "the status has no observations of a leader"))?;
        let nodes = simulation.plan.processes(Role::Authority).map(|(_, process)| process.name.as_str());
        let mut killed: Vec<_> = nodes.filter(|process| core.contains(process) && simulation.plan.is_voter(process)).collect();
        simulation.random.stream("tolerance").shuffle(&mut killed);
        killed.truncate(claimed);
        simulation.trace.record("check", format_args!("the status claims to tolerate {claimed} failures, killing {killed:?}"));
        killed.iter().for_each(|process| simulation.host_of(process).kill(process));
        timeout(CONVERGENCE, write(&client)).await.map_err(|_| {
            InvariantViolation::new(
                NAME,
                format_args!("the status claimed to tolerate {claimed} failures, but no write succeeds without {killed:?}"),
            )
        })
    }
}

/// The number of further failures that the status claims to tolerate throughout [`CLAIMED_FOR`].
async fn lowest_claim(client: &Client) -> usize {
    let (began, mut lowest) = (Instant::now(), None::<usize>);
    loop {
        lowest = lowest.into_iter().chain(claim(client).await).min();
        match lowest {
            Some(lowest) if began.elapsed() >= CLAIMED_FOR => return lowest,
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

async fn claim(client: &Client) -> Option<usize> {
    let query = StatusQuery { observed: Some(true), ..StatusQuery::default() };
    let status: Status = client.get("status", &query).await.ok()?.json().ok()?;
    Some(status.fault_tolerance.voters_reachable?.saturating_sub(status.fault_tolerance.quorum) as usize)
}

async fn write(client: &Client) {
    // The response to a retry does not repeat the token.
    let is_done = |error: &ClientError| matches!(error, ClientError::Problem { problem, .. } if problem.code == "already_issued");
    while client.post("cluster/members", &InviteMember::default(), Change::default()).await.is_err_and(|error| !is_done(&error)) {
        sleep(POLL_INTERVAL).await;
    }
}
