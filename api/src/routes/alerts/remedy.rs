//! The remedy of an alert, with live checks.

use axum::extract::State;
use bursar_domain::{
    AlertId, ObjectRef, ServerId, StorePointId,
    alert::{
        Alert, Check, Step,
        remedy::{Checker, FileSystemSpace, Observations, ProbeCounts, ServerReport},
    },
};
use bursar_wire::{
    alerts::{AlertRemedy, CheckedStep, CheckedStepStatus},
    query::{Consistency, ReadQuery},
    servers::{PathState, PortProbes, ServerObserved},
};
use tokio::time::Instant;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::{OBSERVATION_TIMEOUT, Service},
    auth::authentication::Caller,
    http::{
        parameters::{Id, Parameters},
        response::{self, HandlerResult},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Get the remedy of an alert, and check its steps.
///
/// The checks show the situation at the time of the request, also for a resolved alert. They use the ledger and the leader's
/// observations, and change nothing. A check that needs observations is `unknown` if the leader does not respond within two
/// seconds, and in stale reads and reads of a past state.
#[utoipa::path(get, path = "/api/v1/alerts/{id}/remedy", tag = "alerts", operation_id = "read_alert_remedy",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The steps with their results.", body = AlertRemedy)))]
async fn read(
    State(service): State<Service>,
    Id(id): Id,
    caller: Caller,
    Parameters(query): Parameters<ReadQuery>,
) -> HandlerResult {
    let view = service.read(caller, &query).await?;
    let alert = view.existing::<Alert>(AlertId(id))?;
    let observations = if query.as_of.is_some() || query.consistency == Some(Consistency::Stale) {
        Observations::absent("only a linearizable read of the current state asks the leader")
    } else {
        observe(&service, alert, caller.deadline.min(Instant::now() + OBSERVATION_TIMEOUT)).await
    };
    let checker = Checker { state: &view, alert, observations: &observations, now: view.ledger_time().clock };
    let checked = |step: &Step| {
        let (status, finding) = match step.check.map(|check| checker.run(check)) {
            None => (CheckedStepStatus::Manual, None),
            Some(Ok((true, finding))) => (CheckedStepStatus::Passed, finding),
            Some(Ok((false, finding))) => (CheckedStepStatus::Failed, finding),
            Some(Err(reason)) => (CheckedStepStatus::Unknown, Some(reason)),
        };
        CheckedStep { text: step.text.into(), status, finding, command: step.command_for(&view, alert.subject) }
    };
    let entry = alert.kind.entry();
    let steps = alert.kind.steps_for(&view, alert.subject).map(checked).chain([acknowledgement(alert)]).collect();
    Ok(response::json(&view, &AlertRemedy { cause: entry.cause.into(), effects: entry.effects.into(), steps }))
}

/// Asks the leader only for what the checks of the alert need.
async fn observe(service: &Service, alert: &Alert, deadline: Instant) -> Observations {
    let needs = |check: Check| alert.kind.entry().remedy.iter().any(|step| step.check == Some(check));
    let mut observations = Observations::absent("the leader was not asked");
    if (needs(Check::ServerOnline) || needs(Check::FreeSpace))
        && let Ok(observed) = service.fleet.observations(deadline).await
    {
        observations.servers = observed.by_server.iter().map(|(id, server)| (ServerId(*id), server_report(server))).collect();
    }
    if let (true, ObjectRef::Server(server)) = (needs(Check::PortsOpen), alert.subject) {
        let probes = service.fleet.port_probes(server, deadline).await;
        observations.probes = probes.map(|probes| probe_counts(&probes, alert.subject)).map_err(|error| error.to_string());
    }
    if needs(Check::NodeResponds) || needs(Check::VotersRespond) {
        observations.responding = service.authority.responding_nodes(deadline).await.map_err(|error| error.to_string());
    }
    observations
}

fn server_report(server: &ServerObserved) -> ServerReport {
    let spaces = server.store_points.iter().map(|(id, observed)| {
        (StorePointId(*id), FileSystemSpace { free_bytes: observed.free_bytes, total_bytes: observed.total_bytes })
    });
    ServerReport { heard_ms_ago: server.heard_ms_ago, store_points: spaces.collect() }
}

fn probe_counts(probes: &PortProbes, server: ObjectRef) -> ProbeCounts {
    let states = || probes.found.iter().filter(|probe| probe.of == server).map(|probe| probe.found.state);
    ProbeCounts {
        reached: states().filter(|state| *state == PathState::Reached).count(),
        failed: states().filter(|state| state.is_blocked()).count(),
    }
}

/// The last step of every remedy.
fn acknowledgement(alert: &Alert) -> CheckedStep {
    CheckedStep {
        text: "Acknowledge the alert.".into(),
        status: if alert.acknowledgement.is_some() { CheckedStepStatus::Passed } else { CheckedStepStatus::Manual },
        finding: None,
        command: Some(format!("bursar alert acknowledge {}", alert.id.0)),
    }
}
