//! Admits storage servers that present a join token. The checks and the operation are those of `bursar server add`.

use std::time::Duration;

use bursar_domain::{Command, Effect, Hash, Level, ObjectRef, Rejection, server};
use bursar_protocol::{AdmissionRefusal, AdmissionRequest, AdmissionResponse, Admitted};
use bursar_wire::{
    ConnectionString, ConnectionStringError,
    problem::code,
    servers::{ContactError, introduction},
};
use tokio::time::Instant;
use tracing::{info, warn};

use super::{DECISION_TIMEOUT, JoinHandler, Refusal};

/// Timeout of the connection to the machine, and of the probes of its ports.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(6);

impl JoinHandler {
    pub(super) async fn respond_to_server(&self, request: &AdmissionRequest) -> AdmissionResponse {
        match self.admit_server(request).await {
            Ok(admitted) => AdmissionResponse::Admitted(admitted),
            Err(refusal) => {
                warn!(refusal = refusal.reason, "join request refused");
                AdmissionResponse::Refused(refusal)
            }
        }
    }

    async fn admit_server(&self, request: &AdmissionRequest) -> Result<Admitted, AdmissionRefusal> {
        let string = ConnectionString::decode(&request.connection_string).map_err(invalid_string)?;
        let time = self.node.time();
        // The token stands for the license key, so the proof may be of any key.
        string.check(time.clock, &string.license.public_key).map_err(invalid_string)?;
        let mut introduction = introduction(&string, self.supported_level(&string));
        introduction.expires_at = time.of_clock_time(introduction.expires_at);
        let token = Hash::of(request.token.as_bytes());
        let submission =
            self.submission(Command::Server(server::Command::Join { token, name: string.name.clone(), introduction }));

        // The addresses in the string are contacted only for a valid token.
        let predicted = self.dry_run(&submission, Instant::now() + DECISION_TIMEOUT).await.map_err(refused)?;
        let mut warnings = Vec::new();
        if predicted.effect != Effect::Unchanged {
            warnings = self.check_machine(&string, token).await?;
            let applied = self.node.submit(submission, Instant::now() + DECISION_TIMEOUT).await.map_err(Refusal::from)?;
            applied.outcome.map_err(|rejection| refused(Refusal::Rejected(rejection)))?;
            info!(address = %string.primary_address, "storage server admitted");
        }

        let state = self.node.latest();
        let server = state.servers().find(&string.guid).ok_or_else(not_added_yet)?;
        // A retry changes nothing in the ledger.
        if let server::Condition::Joining { operation } = server.condition
            && server.facts.addresses.primary.as_str() != string.primary_address.to_string()
        {
            return Err(AdmissionRefusal {
                code: "address_differs".to_owned(),
                reason: format!("this machine was admitted at {}", server.facts.addresses.primary),
                remedy: format!(
                    "Repeat the command with that --primary-address. Or run `bursar operation cancel {}`, and join with an empty data \
                     directory and a new join token.",
                    operation.0
                ),
                retryable: false,
            });
        }
        let destination = state.name_of(server.destination.into()).unwrap_or_default();
        Ok(Admitted {
            name: server.name.to_string(),
            destination,
            warnings,
            is_online: server.condition == server::Condition::Online,
        })
    }

    /// The level of another version is known only after the server has announced it.
    fn supported_level(&self, string: &ConnectionString) -> Level {
        if string.version == self.program.version { self.program.supported } else { self.node.latest().level() }
    }

    /// Fails unless the machine responds at its address. Returns the other findings of its inspection.
    async fn check_machine(&self, string: &ConnectionString, token: Hash) -> Result<Vec<String>, AdmissionRefusal> {
        let destination = self.node.latest().join_tokens().find(&token).and_then(|row| Some(row.server.as_ref()?.destination));
        let deadline = Instant::now() + CONTACT_TIMEOUT;
        let (contact, inspection) =
            tokio::join!(self.fleet.contact(string, deadline), self.fleet.inspect(string, destination, deadline));
        contact.map_err(|error| unreachable_machine(string, &error))?;
        let obstacles = inspection.obstacles.into_iter().map(|obstacle| obstacle.detail);
        Ok(obstacles.chain(inspection.warnings.into_iter().map(|warning| warning.detail)).collect())
    }
}

fn refused(refusal: Refusal) -> AdmissionRefusal {
    let remedy = match &refusal {
        Refusal::Rejected(Rejection::JoinTokenUnknown | Rejection::JoinTokenExpired { .. } | Rejection::NotFound { .. }) => {
            "Issue a new join token with `bursar server invite`.".to_owned()
        }
        Refusal::Rejected(Rejection::NameTaken { holder: ObjectRef::Server(holder), .. }) => format!(
            "Choose another name with --name, or with a new join token if this one has the name. If this machine is meant to replace that server, run `bursar storage-server init` \
             with an empty data directory, and then `bursar server replace id:{}`.",
            holder.0
        ),
        Refusal::Rejected(Rejection::ConnectionStringUsed { .. } | Rejection::ServerKnown { .. }) => {
            "Join with an empty data directory and a new join token.".to_owned()
        }
        // A join with another token fails as soon as the machine responds, and leaves no record.
        Refusal::Rejected(Rejection::ServerJoining { .. }) => return AdmissionRefusal { retryable: true, ..refusal.into() },
        _ => return refusal.into(),
    };
    AdmissionRefusal { remedy, ..refusal.into() }
}

fn invalid_string(error: ConnectionStringError) -> AdmissionRefusal {
    AdmissionRefusal {
        code: code::CONNECTION_STRING_INVALID.to_owned(),
        reason: error.to_string(),
        remedy: "Check this machine's clock, and that it runs the version of the authority nodes.".to_owned(),
        retryable: false,
    }
}

fn unreachable_machine(string: &ConnectionString, error: &ContactError) -> AdmissionRefusal {
    AdmissionRefusal {
        code: code::SERVER_UNREACHABLE.to_owned(),
        reason: format!("the authority cannot reach this machine at {}: {error}", string.primary_address),
        remedy: "Open that port, or pass another address with --primary-address. The join token stays valid.".to_owned(),
        retryable: false,
    }
}

/// This node has not applied its own decision yet, or the join has failed meanwhile.
fn not_added_yet() -> AdmissionRefusal {
    AdmissionRefusal {
        code: "not_joining".to_owned(),
        reason: "the server is not joining".to_owned(),
        remedy: "Try again.".to_owned(),
        retryable: true,
    }
}
