//! Status updates of storage servers: reports that are recorded in the ledger.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use bursar_domain::{
    Actor, Command, Hash, Rejection, RequestId, ServerId, State, Submission,
    encoding::encode,
    server, store_point,
    upgrade::{self, Machine},
    would_change,
};
use bursar_protocol::{ServerResponse, StatusUpdate};
use tokio::time::Instant;

use crate::{fleet::Shared, report_budget::ReportBudget, requests::refused};

/// How long committing a status update may take.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

impl Shared {
    /// Commits a server's status update to the ledger.
    pub(crate) async fn record_status_update(&self, server: ServerId, request: &str, update: StatusUpdate) -> ServerResponse {
        let command = command(server, update);
        // Older nodes could not decode the log entry. A node that only lags gets the update again after the next heartbeat.
        let (needed, current) = (command.level(), self.node.latest().level());
        if needed > current {
            let rejection = Rejection::LevelRequired { needed, current };
            return refused(rejection.code(), rejection.to_string());
        }
        self.record(server, request, command, &self.report_budget).await
    }

    /// Commits a command of a server, if `budget` allows it.
    pub(crate) async fn record(
        &self,
        server: ServerId,
        request: &str,
        command: Command,
        budget: &ReportBudget,
    ) -> ServerResponse {
        let Ok(request) = RequestId::minted(request) else {
            return refused("invalid_field", "the request id is not valid".to_owned());
        };
        let actor = Actor::Server(server);
        let mut submission = Submission { actor, request, fingerprint: Hash::ZERO, expected: None, planned_on: None, command };
        let encoded = encode(&submission);
        if let Err(exhausted) = budget.charge(server, encoded.len(), Instant::now()) {
            // Not `Refused`: the server would drop the update.
            return ServerResponse::Unavailable { detail: exhausted.to_string() };
        }
        submission.fingerprint = Hash::of(&encoded);
        match self.node.submit(submission, Instant::now() + COMMIT_TIMEOUT).await {
            Ok(applied) => match applied.outcome {
                Ok(_) => {
                    self.meter.status_updates_recorded.fetch_add(1, Relaxed);
                    ServerResponse::StatusUpdateRecorded { revision: applied.revision }
                }
                // The server is online only after the leader's next check, so it may retry.
                Err(rejection @ Rejection::ServerNotOnline { .. }) => {
                    ServerResponse::Unavailable { detail: rejection.to_string() }
                }
                Err(rejection) => refused(rejection.code(), rejection.to_string()),
            },
            Err(error) => ServerResponse::Unavailable { detail: error.to_string() },
        }
    }
}

/// Whether `update` would change the ledger.
pub(crate) fn differs_from_ledger(state: &State, server: ServerId, update: StatusUpdate) -> bool {
    would_change(state, Actor::Server(server), &command(server, update))
}

fn command(server: ServerId, update: StatusUpdate) -> Command {
    match update {
        StatusUpdate::StorePoint { store_point, report } => {
            Command::StorePoint(store_point::Command::Report { store_point, report })
        }
        StatusUpdate::Program(program) => Command::Server(server::Command::Announce { server, program }),
        StatusUpdate::Installed(version) => {
            Command::Cluster(bursar_domain::cluster::Command::ReportInstalled { machine: Machine::Server(server), version })
        }
        StatusUpdate::Projection { state, at: _ } => {
            Command::Server(server::Command::ReportProjection { server, projection: state })
        }
        StatusUpdate::Upgrade { upgrade, report } => {
            Command::Upgrade(upgrade::Command::Report { upgrade, machine: Machine::Server(server), report })
        }
    }
}
