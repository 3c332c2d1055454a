//! Issues tickets for archives. A ticket is derived from the state, and is not recorded in the ledger.

use std::time::Duration;

use axum::extract::{Request, State};
use bursar_domain::{
    self as domain, Actor, ArchiveId, DestinationId, Level, Permission, Rejection, Reply, Timestamp,
    archive::{self, Archive, Status},
    server::Server,
    store_point,
};
use bursar_protocol::{Access, TICKET_LIFETIME_MS, Ticket};
use bursar_wire::{
    Secret,
    archives::{ArchiveTicket, RequestDeviceTicket, RequestTicket, TicketAccess},
    query::{Consistency, ReadQuery},
    times::rfc3339,
};
use tokio::time::Instant;
use tracing::info;
use utoipa_axum::{router::OpenApiRouter, routes};

use super::reference::ArchiveRef;
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        response::{self, HandlerResult},
    },
    write::mutation::Mutation,
};

/// How long a node that has lost its quorum waits for it before it issues a ticket from its own state.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(issue))
}

pub(in crate::routes) fn device_routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(issue_to_device))
}

/// Issue a ticket for an archive.
///
/// With it, a client uses the archive on its storage server for 15 minutes, even while no authority node is reachable. A ticket
/// cannot be revoked. The archive must be active, or for a restore also cold or expired. This changes nothing, so a retry issues
/// another ticket. A backup ticket from a stale read allows no deletion. A mirror gets no backup ticket, and an archive that is being
/// rebuilt gets no ticket at all.
#[utoipa::path(post, path = "/api/v1/archives/{id}/tickets", tag = "archives", operation_id = "issue_archive_ticket",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")), request_body = RequestTicket,
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The ticket.", body = ArchiveTicket),
        (status = 403, description = "The caller lacks the permission, `cpd.login` or `storage.archive.purge` for a backup, `cpd.restore` for a restore, or `storage.archive.move` for a verification.")))]
async fn issue(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    mutation: Mutation<RequestTicket>,
) -> HandlerResult {
    let Mutation { call, body: RequestTicket { access, consistency } } = mutation;
    if call.if_match.is_some() {
        return Err(Failure::malformed("If-Match is not supported: this request changes no existing object."));
    }
    // An isolated node would give a revoked token the right to delete.
    let is_append_only = access == TicketAccess::Backup && consistency == Consistency::Stale;
    if is_append_only && service.authority.latest().level() < Level::SIXTH {
        return Err(Failure::malformed("A backup ticket cannot be issued from a stale read. Request it without one."));
    }
    let view = service.read(caller, &ReadQuery { consistency: Some(consistency), ..ReadQuery::default() }).await?;
    let archive = archive.find(&view)?;
    // A backup ticket can delete objects, and archives have no owner to whom `cpd.login` alone would limit it.
    let permissions: &[_] = match access {
        TicketAccess::Backup => &[Permission::DeviceLogin, Permission::ArchivePurge],
        TicketAccess::Restore => &[Permission::DeviceRestore],
        TicketAccess::Verify => &[Permission::ArchiveMove],
    };
    for permission in permissions {
        caller.check_permission(*permission, view.place_of(archive.id.into()), &view)?;
    }
    let granted = if is_append_only { Access::Append } else { access.into() };
    let ticket = service
        .ticket(&view, archive, granted, Some(call.actor))
        .map_err(|rejection| Failure::refused_for(call.actor, &rejection, &view))?;
    if call.dry_run {
        return Ok(response::dry_run_response(&view, Reply::unchanged(archive.id), &[], Vec::new()));
    }
    info!(archive = %archive.guid, access = access.as_str(), actor = %call.actor, "archive ticket issued");
    Ok(response::secret(&view, &ticket))
}

/// Issue a backup ticket to a device, for its own archive in a destination.
///
/// If the device has no archive there, one is placed first. The secret of a device never allows a restore. A node
/// without a quorum issues a ticket for an existing archive from its own state; that ticket allows no deletion.
#[utoipa::path(post, path = "/api/v1/devices/archive-tickets", tag = "devices", operation_id = "issue_device_archive_ticket",
    request_body = RequestDeviceTicket,
    security(("device" = [])),
    responses(
        (status = 200, description = "The ticket.", body = ArchiveTicket),
        (status = 401, description = "The device is unknown. It must be enrolled again.")))]
async fn issue_to_device(State(service): State<Service>, request: Request) -> HandlerResult {
    let client = service.authenticate_device(request.headers()).await?;
    let Mutation { call, body } = Mutation::<RequestDeviceTicket>::receive(request, &service, Actor::Founder).await?;
    let (mut placing, destination) = (service.device_call(&call), DestinationId(body.destination));
    let unconfirmed = || {
        let state = service.authority.latest();
        client.find(&state).ok().filter(|_| !call.dry_run)?;
        let archive = archive::of_device(&state, client.device)
            .find(|row| row.destination == destination && row.status == Status::Active)?;
        Some(response::secret(&state, &service.ticket(&state, archive, Access::Append, None).ok()?))
    };
    let is_cut_off = !service.authority.status().confirmed;
    if is_cut_off && unconfirmed().is_some() {
        placing.deadline = placing.deadline.min(Instant::now() + QUORUM_TIMEOUT);
    }
    let placed = match service.place_archive(placing, client.device, destination).await {
        Err(failure) if failure.is_unavailable() => return unconfirmed().ok_or(failure),
        placed => placed?,
    };
    client.find(&placed.state)?;
    let (Ok(reply), false) = (&placed.outcome, call.dry_run) else { return service.respond(placed) };
    let (state, id) = (&placed.state, ArchiveId(reply.object.number()));
    let refused = |rejection| Failure::refused(&rejection, state);
    let archive = state.archives().get(id).ok_or(Rejection::ArchiveUnavailable { archive: id }).map_err(refused)?;
    if archive.status == Status::Creating {
        return Err(Failure::archive_not_created(archive));
    }
    Ok(response::secret(state, &service.ticket(state, archive, Access::Backup, None).map_err(refused)?))
}

impl Service {
    /// A store point that is offline gets tickets, too: clients may reach a server that the authority cannot reach.
    fn ticket(
        &self,
        state: &domain::State,
        archive: &Archive,
        access: Access,
        holder: Option<Actor>,
    ) -> Result<ArchiveTicket, Rejection> {
        let Archive { id, guid, device, destination, home, status, .. } = *archive;
        let unavailable = || Rejection::ArchiveUnavailable { archive: id };
        if !status.is_stored() || store_point::is_retired(state, home.store_point) || archive.rebuilds_from().is_some() {
            return Err(unavailable());
        }
        if matches!(access, Access::Backup | Access::Append) && archive.is_mirror() {
            return Err(Rejection::IsMirror { archive: id });
        }
        // A deletion would bypass the trash.
        if matches!(access, Access::Backup | Access::Append) && archive.repository.is_some() {
            return Err(Rejection::WrongFormat { archive: id });
        }
        // A stored archive is active exactly while its device is.
        if matches!(access, Access::Backup | Access::Append) && status != Status::Active {
            return Err(Rejection::DeviceDeactivated { device });
        }
        let cluster = state.cluster().ok_or(Rejection::NotFounded)?;
        let server = state.servers().get(home.server).ok_or_else(unavailable)?;
        let reserve_percent = state.destinations().get(destination).ok_or_else(unavailable)?.free_space.critical_percent;
        let expires_at = Timestamp(self.clock.now_unix_ms()).plus_ms(TICKET_LIFETIME_MS);
        let claims = Ticket { archive: id, home, access, fence: archive.fence(state), reserve_percent, expires_at };
        // A server that was left behind by an upgrade cannot read the newer tickets.
        let level = state.level().min(server.facts.program.supported);
        if matches!(access, Access::Verify | Access::Append) && level < Level::SIXTH {
            return Err(Rejection::LevelRequired { needed: Level::SIXTH, current: level });
        }
        let signed = match holder.filter(|_| level >= Level::SIXTH) {
            Some(holder) => self.ticket_signer().sign_for(&claims, holder),
            None => self.ticket_signer().sign(&claims),
        };
        Ok(ArchiveTicket {
            ticket: Secret::new(signed.as_str()),
            access: match access {
                Access::Backup | Access::Append => TicketAccess::Backup,
                Access::Restore => TicketAccess::Restore,
                Access::Verify => TicketAccess::Verify,
            },
            append_only: access == Access::Append,
            expires_at: rfc3339(expires_at),
            archive: id.0,
            guid: guid.to_string(),
            server: server.id.0,
            cluster: cluster.id.to_string(),
            addresses: device_addresses(server),
            ca_certificates: cluster.trusted_cas().collect(),
        })
    }
}

/// The device port of a server, or else its transfer port at each of its hosts.
fn device_addresses(server: &Server) -> Vec<String> {
    if let Some(address) = &server.device_address {
        return vec![address.to_string()];
    }
    let addresses = &server.facts.addresses;
    let hosts =
        [&addresses.primary].into_iter().chain(&addresses.secondary).filter_map(|address| address.as_str().rsplit_once(':'));
    hosts.map(|(host, _)| format!("{host}:{}", addresses.ports.transfer)).collect()
}
