//! Admission of servers whose connection strings were submitted.
//!
//! The leader requests the identity of a joining machine and issues its certificate. The machine then restarts its listeners as a
//! member, follows the feed and sends a heartbeat. Only the heartbeat completes the join: every earlier step can be repeated, by
//! this leader or the next one. If the response to the certificate was lost, the machine presents its new certificate instead of
//! its self-signed one, and is called as a member.

use std::{collections::BTreeSet, time::Duration};

use bursar_domain::{
    Command, Duty, Hash, OperationId, ServerId, State,
    operation::{self, Operation, Step, WaitCode},
    server::{self, Condition, JoinFailure, Server},
};
use bursar_net::{Address, DialError, Lane, Member};
use bursar_protocol::{Introduced, JoinRequest, JoinResponse, Membership, connection_string::LIFETIME_MS};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::Semaphore,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use super::client::{ContactFailure, PinnedConnection};
use crate::{
    duties::LeaderTasks,
    member_client::{addresses, parse_address},
};

/// How often the leader checks for joining servers.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Pause between two attempts at one server.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The same for a server that has its certificate and only has to send a heartbeat.
const HEARTBEAT_CHECK_DELAY: Duration = Duration::from_millis(200);
/// The most joins in progress, including those that pause or wait for their turn.
const JOINS_MAX: usize = 1_024;
/// The most attempts at a time.
const ATTEMPTS_MAX: usize = 32;
/// Timeout of a proposal.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of all requests to one address of a joining server.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(20);

/// Checks for joining servers periodically, and runs one attempt at a time for each of them.
pub(crate) async fn run(tasks: &LeaderTasks<'_>) -> ! {
    let mut tick = interval(CHECK_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let permits = &Semaphore::new(ATTEMPTS_MAX);
    let (mut in_progress, mut attempts) = (BTreeSet::new(), FuturesUnordered::new());
    let (mut joining, mut servers_digest) = (Vec::new(), None);
    loop {
        tokio::select! {
            Some(operation) = attempts.next() => {
                in_progress.remove(&operation);
            }
            _ = tick.tick() => {
                let state = tasks.fleet.node.latest();
                if servers_digest != Some(state.servers().digest()) {
                    (joining, servers_digest) = (joining_servers(&state).collect(), Some(state.servers().digest()));
                }
                for &(server, operation) in &joining {
                    if in_progress.len() < JOINS_MAX && in_progress.insert(operation) {
                        attempts.push(async move {
                            let permit = permits.acquire().await.expect("the semaphore is never closed");
                            let pause = attempt_join(tasks, server, operation).await;
                            drop(permit);
                            if let Some(pause) = pause {
                                sleep(pause).await;
                            }
                            operation
                        });
                    }
                }
            }
        }
    }
}

fn joining_servers(state: &State) -> impl Iterator<Item = (ServerId, OperationId)> {
    state.servers().iter().filter_map(|server| match server.condition {
        Condition::Joining { operation } => Some((server.id, operation)),
        _ => None,
    })
}

/// The result of one attempt.
enum Progress {
    /// The server has its certificate, and its first heartbeat is awaited.
    Certified,
    Unreachable(String),
    /// The server cannot join.
    Failed(JoinFailure),
}

/// Makes one attempt at a server, and reports the result. Returns the pause before the next one.
async fn attempt_join(tasks: &LeaderTasks<'_>, server: ServerId, id: OperationId) -> Option<Duration> {
    let state = tasks.fleet.node.latest();
    // The join may have ended while the attempt waited for its turn.
    let server = Server::clone(state.servers().get(server).filter(|row| row.condition == Condition::Joining { operation: id })?);
    let operation = state.operations().get(id)?;
    if tasks.fleet.observations.has_heartbeat(&server) {
        let joined = Command::Server(server::Command::JoinSucceeded { server: server.id });
        tasks.propose(Duty::Join, &state, joined, PROPOSAL_TIMEOUT).await;
        return None;
    }
    let is_certified = has_reached(operation, Step::Certified);
    let progress =
        if is_certified { check_reachable(tasks, &server).await } else { contact_and_certify(tasks, &server, operation).await };
    match progress {
        Progress::Certified => report(tasks, &server, id, Some(Step::Certified), false).await,
        Progress::Unreachable(detail) => {
            tracing::debug!(server = %server.id, detail, "joining server is unreachable");
            report(tasks, &server, id, None, true).await;
        }
        Progress::Failed(failure) => {
            let failed = Command::Server(server::Command::JoinFailed { server: server.id, failure });
            tasks.propose(Duty::Join, &tasks.fleet.node.latest(), failed, PROPOSAL_TIMEOUT).await;
        }
    }
    Some(if is_certified { HEARTBEAT_CHECK_DELAY } else { RETRY_DELAY })
}

fn has_reached(operation: &Operation, step: Step) -> bool {
    operation.steps.iter().any(|reached| reached.step == step)
}

/// Reports the progress of the operation if it changed.
async fn report(tasks: &LeaderTasks<'_>, server: &Server, id: OperationId, step: Option<Step>, is_unreachable: bool) {
    let state = tasks.fleet.node.latest();
    let waiting_on = is_unreachable.then_some((WaitCode::ServerUnreachable, server.id.into())).into_iter().collect::<Vec<_>>();
    if state.operations().get(id).is_some_and(|operation| operation.is_news(step, &waiting_on)) {
        let report = operation::Command::Report { operation: id, step, waiting_on };
        tasks.propose(Duty::Join, &state, Command::Operation(report), PROPOSAL_TIMEOUT).await;
    }
}

/// Calls a server that has its certificate but sent no heartbeat yet, to report whether it is reachable.
async fn check_reachable(tasks: &LeaderTasks<'_>, server: &Server) -> Progress {
    let mut errors = Vec::new();
    for address in addresses(server) {
        match tasks.fleet.members.dial_at(server, &address, Lane::Control).await {
            Ok(_answers) => return Progress::Certified,
            Err(error) => errors.push(error.to_string()),
        }
    }
    Progress::Unreachable(errors.join("; "))
}

/// Calls the machine at its addresses and issues its certificate.
async fn contact_and_certify(tasks: &LeaderTasks<'_>, server: &Server, operation: &Operation) -> Progress {
    let (mut errors, mut other_machines) = (Vec::new(), 0);
    let addresses = addresses(server);
    for address in &addresses {
        match call(tasks, server, operation.id, address).await {
            CallOutcome::Progress(progress) => return progress,
            CallOutcome::Unreachable(detail) => errors.push(detail),
            CallOutcome::OtherMachine(detail) => {
                other_machines += 1;
                errors.push(detail);
            }
        }
    }
    // One of several addresses may have been reassigned, and the machine may still answer at the other.
    if other_machines == addresses.len() {
        tracing::warn!(server = %server.id, detail = errors.join("; "), "another machine answers at every address of a joining server");
        return Progress::Failed(JoinFailure::AnotherIdentity);
    }
    let now = tasks.fleet.node.time().ledger;
    // Connection strings expire after this time.
    let has_expired = now > operation.created.at.plus_ms(LIFETIME_MS);
    if has_expired { Progress::Failed(JoinFailure::Unreachable) } else { Progress::Unreachable(errors.join("; ")) }
}

/// The result of calling one address.
enum CallOutcome {
    /// The machine answered.
    Progress(Progress),
    /// No machine answered.
    Unreachable(String),
    /// A different machine answered.
    OtherMachine(String),
}

async fn call(tasks: &LeaderTasks<'_>, server: &Server, operation: OperationId, address: &Address) -> CallOutcome {
    let deadline = Instant::now() + ADDRESS_TIMEOUT;
    match tasks.fleet.joining_servers.connect(address, server.facts.tls_fingerprint, deadline).await {
        Ok(connection) => adopt(tasks, server, operation, &connection, deadline).await,
        Err(ContactFailure::Unreachable { detail, .. }) => CallOutcome::Unreachable(format!("{address}: {detail}")),
        // The machine may have been adopted although its response was lost.
        Err(ContactFailure::AnotherIdentity { .. }) => match tasks.fleet.members.dial_at(server, address, Lane::Control).await {
            Ok(_member) => CallOutcome::Progress(Progress::Certified),
            Err(error @ DialError::Tls { .. }) => CallOutcome::OtherMachine(error.to_string()),
            Err(error) => CallOutcome::Unreachable(error.to_string()),
        },
    }
}

/// Requests the identity of the machine, and makes it a member.
async fn adopt(
    tasks: &LeaderTasks<'_>,
    server: &Server,
    operation: OperationId,
    connection: &PinnedConnection,
    deadline: Instant,
) -> CallOutcome {
    let secret = server.secret;
    let introduced = match connection.call(&JoinRequest::Introduce { secret, probe: Vec::new() }, deadline).await {
        Ok(JoinResponse::Introduced(introduced)) => introduced,
        other => return failed_adoption(other),
    };
    if !has_expected_identity(server, &introduced) {
        return CallOutcome::Progress(Progress::Failed(JoinFailure::AnotherIdentity));
    }
    // The ledger has checked the version in the connection string, which another program may have issued.
    let (running, state) = (&introduced.program.version, tasks.fleet.node.latest());
    let of_leader = state.authority_nodes().get(tasks.fleet.node.id()).map(|node| node.version.as_str());
    if running != server.facts.program.version.as_str() && Some(running.as_str()) != of_leader {
        tracing::warn!(server = %server.id, running, "joining server runs another version than its connection string states");
        return match state.level() >= bursar_domain::Level::SIXTH {
            true => CallOutcome::Progress(Progress::Failed(JoinFailure::VersionChanged)),
            false => CallOutcome::Unreachable(format!("the machine runs version {running}")),
        };
    }
    drop(state);
    report(tasks, server, operation, Some(Step::Contacted), false).await;
    let membership = match membership(tasks, server, &introduced) {
        Ok(membership) => Box::new(membership),
        Err(detail) => {
            tracing::error!(server = %server.id, detail, "cannot issue a certificate to a joining server");
            return CallOutcome::Unreachable(detail);
        }
    };
    match connection.call(&JoinRequest::Adopt { secret, membership }, deadline).await {
        Ok(JoinResponse::Adopted) => CallOutcome::Progress(Progress::Certified),
        other => failed_adoption(other),
    }
}

/// Whether the machine is the one of the connection string.
fn has_expected_identity(server: &Server, introduced: &Introduced) -> bool {
    let public_key = introduced.certificate_request.public_key();
    introduced.guid == server.facts.guid && public_key.is_ok_and(|key| Hash::of(&key) == server.facts.public_key)
}

fn failed_adoption(answer: Result<JoinResponse, ContactFailure>) -> CallOutcome {
    match answer {
        Ok(JoinResponse::Voided) => CallOutcome::Progress(Progress::Failed(JoinFailure::Superseded)),
        Ok(JoinResponse::Expired) => CallOutcome::Progress(Progress::Failed(JoinFailure::Expired)),
        Ok(JoinResponse::Failed { detail }) => CallOutcome::Unreachable(detail),
        Ok(JoinResponse::Introduced(_) | JoinResponse::Adopted) => {
            CallOutcome::Unreachable("unexpected response type".to_owned())
        }
        Err(failure) => CallOutcome::Unreachable(failure.to_string()),
    }
}

/// The membership data for the machine, from the newest state.
fn membership(tasks: &LeaderTasks<'_>, server: &Server, introduced: &Introduced) -> Result<Membership, String> {
    let state = tasks.fleet.node.latest();
    let cluster = state.cluster().ok_or("the cluster is not initialised yet")?;
    let files = tasks.fleet.issuer.certify(
        &state,
        Member::server(server.id.0),
        super::server_names(&state, server.id),
        &introduced.certificate_request,
    );
    let files = files.map_err(|error| error.to_string())?;
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    Ok(Membership {
        cluster: cluster.id,
        server: server.id,
        ca_certificate: files.ca_certificate,
        certificate: files.certificate,
        authority: nodes.filter_map(|node| Some((node.id, parse_address(&node.control_address)?))).collect(),
    })
}
