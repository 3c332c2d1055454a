//! Inspecting, adding and replacing storage servers by their connection strings.

use std::time::Duration;

use axum::extract::State;
use bursar_domain::{self as domain, Command, DestinationId, Level, ObjectRef, Rejection, ServerId, Timestamp, server::Server};
use bursar_wire::{
    ConnectionString,
    operations::Operation,
    page::{DryRun, Warning},
    problem::code,
    servers::{self, AddServer, ContactError, InspectServer, Inspection, Obstacle, ReplaceServer},
};
use tokio::time::Instant;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult},
    },
    write::{
        mutation::{Call, Mutation},
        mutation_handler::DryRunDecision,
    },
};

/// Timeout for contacting a machine at both of its addresses. The rest of the request's time is for the decision.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(6);

/// The part of a request's time that an inspection reserves for reading the ledger.
const LEDGER_READ_RESERVE: Duration = Duration::from_secs(2);

/// Why an inspection did not check whether an invalid string has been voided.
const NOT_CONTACTED: &str = "the connection string is not valid, so its addresses were not contacted";

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(inspect)).routes(routes!(add)).routes(routes!(replace))
}

/// Inspect a connection string: its contents, the machine at its addresses, the reachable ports, and the obstacles to adding it.
///
/// This changes nothing and does not use up the string. Its addresses are contacted only if its license proof belongs to this
/// cluster and it has not expired; otherwise the obstacles explain what is wrong with it.
#[utoipa::path(post, path = "/api/v1/servers/inspect", tag = "servers", operation_id = "inspect_server",
    request_body = InspectServer,
    security(("token" = ["storage.server.add"])),
    responses((status = 200, description = "The result of the inspection.", body = Inspection)))]
async fn inspect(State(service): State<Service>, caller: Caller, mutation: Mutation<InspectServer>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    if call.if_match.is_some() {
        return Err(Failure::malformed("If-Match is not supported: this request changes no existing object."));
    }
    let connection_string = ConnectionString::decode(body.connection_string.expose())?;
    // No command is decided here, which would validate the token and the permission again.
    let state = service.read_for_change(call.deadline).await?;
    caller.check(&state, service.now())?;
    if call.dry_run {
        let outcome = domain::Reply::unchanged(ObjectRef::Cluster);
        return Ok(response::json(&state, &DryRun::of(&state, outcome, &[], Vec::new())));
    }
    let destination = body.destination.map(DestinationId);
    // The servers of the destination contact the machine.
    if let Some(destination) = destination.map(ObjectRef::from)
        && !caller.is_allowed_at(&state, state.place_of(destination))
    {
        return Err(Failure::not_found(destination, &state));
    }
    // With a forged string, a client could otherwise make this node and the destination's servers connect to any address.
    let invalid = check(&connection_string, &state, service.authority.time().clock).err();
    let mut inspection = match &invalid {
        None => service.fleet.inspect(&connection_string, destination, inspection_deadline(call.deadline)).await,
        Some(_) => Inspection::not_contacted(&connection_string, NOT_CONTACTED),
    };
    let ledger_obstacles = service.obstacles(caller, call, body, &connection_string, invalid).await?;
    // A machine gets a new certificate when it joins, so after the string was used, a different identity means nothing.
    if ledger_obstacles.iter().any(|obstacle| obstacle.code == code::CONNECTION_STRING_USED) {
        inspection.obstacles.retain(|obstacle| obstacle.code != code::ANOTHER_IDENTITY);
    }
    inspection.obstacles.splice(0..0, ledger_obstacles);
    Ok(response::json(&state, &inspection))
}

/// Add a storage server to a destination.
///
/// The machine is contacted first. If it does not respond, it is added anyway, and the operation waits until it does. A dry run
/// shows the same warnings as an inspection.
#[utoipa::path(post, path = "/api/v1/destinations/{id}/servers", tag = "servers", operation_id = "add_server",
    params(("id" = u64, Path)), request_body = AddServer,
    security(("token" = ["storage.server.add"])),
    responses((status = 202, description = "The operation that adds the server.", body = Operation)))]
async fn add(State(service): State<Service>, Id(id): Id, mutation: Mutation<AddServer>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let connection_string = ConnectionString::decode(body.connection_string.expose())?;
    let command = body.command(DestinationId(id), &connection_string, service.supported_level(&connection_string));
    service.add_machine(call, command, &connection_string, Some(DestinationId(id))).await
}

/// Replace a failed storage server by another machine.
///
/// The new machine takes over the ID, the name and the store points of the server, which must be offline. The old identity is
/// never accepted again. If the new machine reports that its connection string was revoked, the replacement is undone.
#[utoipa::path(post, path = "/api/v1/servers/{id}/replace", tag = "servers", operation_id = "replace_server",
    params(("id" = u64, Path)), request_body = ReplaceServer,
    security(("token" = ["storage.server.replace"])),
    responses((status = 202, description = "The operation that replaces the server.", body = Operation)))]
async fn replace(State(service): State<Service>, Id(id): Id, mutation: Mutation<ReplaceServer>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let connection_string = ConnectionString::decode(body.connection_string.expose())?;
    let destination = service.authority.latest().servers().get(ServerId(id)).map(|server| server.destination);
    let command = servers::replace(ServerId(id), &connection_string, service.supported_level(&connection_string));
    service.add_machine(call, command, &connection_string, destination).await
}

/// The deadline of an inspection within a request. If the request's timeout is short, half of it is reserved for reading the
/// ledger.
fn inspection_deadline(deadline: Instant) -> Instant {
    let left = deadline.saturating_duration_since(Instant::now());
    deadline - LEDGER_READ_RESERVE.min(left / 2)
}

/// Checks that a connection string is valid in this cluster at the clock time `now`. This includes its proof of the license key;
/// the ledger only compares the key itself.
fn check(connection_string: &ConnectionString, state: &domain::State, now: Timestamp) -> Result<(), Failure> {
    let cluster = state.cluster().ok_or_else(|| Failure::not_founded(state))?;
    Ok(connection_string.check(now, &cluster.license_key)?)
}

/// Why the machine of an inspected connection string cannot be added. If a server has its name, the machine may be meant to
/// replace that server, which needs no free name.
fn not_addable(caller: Caller, rejection: &Rejection, state: &domain::State) -> Failure {
    let failure = Failure::refused_for(caller.actor(), rejection, state);
    let holder = match rejection {
        Rejection::NameTaken { holder: ObjectRef::Server(holder), .. } => state.servers().get(*holder),
        _ => None,
    };
    let Some(holder) = holder else { return failure };
    let hint = format!(
        "If this machine is meant to replace that server, run `bursar server replace {}`. Otherwise choose another name.",
        as_argument(holder)
    );
    failure.detail(format!("A server with the name “{}” exists already: {}.", holder.name, holder.id)).hint(&hint)
}

/// A server as an argument of a command: its name, or its number if the name is ambiguous or has to be quoted.
fn as_argument(server: &Server) -> String {
    let name = server.name.to_string();
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.chars().all(is_plain);
    if is_word { name } else { format!("id:{}", server.id.0) }
}

impl Service {
    /// The feature level that a machine supports. It announces the level after it has joined. Until then, this is certain only for
    /// the version of this node; during an upgrade, the machine can have another one.
    fn supported_level(&self, connection_string: &ConnectionString) -> Level {
        let program = &self.program;
        if connection_string.version == program.version { program.supported } else { self.authority.latest().level() }
    }

    /// Submits a command that adds a machine, after checking the machine's identity.
    async fn add_machine(
        &self,
        call: Call,
        command: Command,
        connection_string: &ConnectionString,
        destination: Option<DestinationId>,
    ) -> HandlerResult {
        let now = self.authority.time().clock;
        let is_valid = |state: &domain::State| check(connection_string, state, now);
        if let Some(response) = self.precheck(&call, command.clone(), is_valid).await? {
            return Ok(response);
        }
        let contact_deadline = inspection_deadline(call.deadline).min(Instant::now() + CONTACT_TIMEOUT);
        match self.fleet.contact(connection_string, contact_deadline).await {
            Ok(()) if call.dry_run => {
                let inspection = self.fleet.inspect(connection_string, destination, inspection_deadline(call.deadline)).await;
                let obstacles = inspection.obstacles.into_iter().map(|Obstacle { code, detail, .. }| Warning { code, detail });
                self.respond_to_dry_run(call, command, obstacles.chain(inspection.warnings).collect()).await
            }
            Err(error @ ContactError::Unreachable { .. }) if call.dry_run => {
                let detail = format!("The server is added once it answers: {error}.");
                let warning = Warning { code: code::SERVER_UNREACHABLE.to_owned(), detail };
                self.respond_to_dry_run(call, command, vec![warning]).await
            }
            // The machine may not be running yet, or the network may be down. The operation reports that it waits for the
            // machine.
            Ok(()) | Err(ContactError::Unreachable { .. }) => self.change(call, command).await,
            // The machine may have joined with this string in the meantime and have a new certificate. The ledger then rejects
            // the string.
            Err(error @ ContactError::AnotherIdentity) => {
                let response = self.precheck(&call, command, is_valid).await?;
                response.ok_or_else(|| error.into())
            }
            Err(error @ ContactError::Voided) => Err(error.into()),
        }
    }

    /// The obstacles that the ledger knows. Without a destination, any one is used where the caller may add servers, as obstacles
    /// of the machine itself apply to all of them. `invalid` is the error from the [`check`] of the string.
    async fn obstacles(
        &self,
        caller: Caller,
        call: Call,
        body: InspectServer,
        connection_string: &ConnectionString,
        invalid: Option<Failure>,
    ) -> Result<Vec<Obstacle>, Failure> {
        let deadline = call.deadline;
        let state = self.read_for_change(deadline).await?;
        let mut failures = Vec::new();
        let InspectServer { connection_string: text, destination, name } = body;
        let is_allowed = |id: &DestinationId| caller.is_allowed_at(&state, state.place_of((*id).into()));
        let any = || state.destinations().iter().map(|destination| destination.id).find(is_allowed);
        let destination = destination.map(DestinationId).or_else(any);
        if let Some(destination) = destination {
            let supported = self.supported_level(connection_string);
            let command = AddServer { connection_string: text, name }.command(destination, connection_string, supported);
            let DryRunDecision { outcome, state, .. } = self.decide_dry_run(self.submission(&call, command)?, deadline).await?;
            failures.extend(outcome.err().map(|rejection| not_addable(caller, &rejection, &state)));
        }
        failures.extend(invalid);
        let obstacle = |failure: Failure| {
            let problem = failure.into_problem();
            Obstacle { code: problem.code, detail: problem.detail, remedy: problem.hint }
        };
        let mut obstacles: Vec<_> = failures.into_iter().map(obstacle).collect();
        // The ledger and the check may report the same obstacle.
        obstacles.dedup_by(|later, earlier| later.code == earlier.code);
        Ok(obstacles)
    }
}
