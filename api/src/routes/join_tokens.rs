//! Join tokens of authority nodes and storage servers.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    self as domain, Command, Hash, JoinTokenId, Permission, Timestamp, join_token::JoinToken, table::Table, token,
};
use bursar_net::Fingerprint;
use bursar_wire::{
    FieldError, Secret,
    cluster::{self, InvitationDetails, InviteMember, InviteServer, IssuedInvitation},
    invitation::Invitation,
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::secrets,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult},
    },
    read::resource::{Field, ReadRequest, Resource, View},
    write::{
        mutation::{Bodiless, Call, Mutation},
        mutation_handler::{MutationResult, OutcomeSource},
    },
};

impl Resource for JoinToken {
    type Representation = InvitationDetails;

    const COLLECTION: &'static str = "cluster/invitations";

    const READ: Permission = Permission::ClusterRead;

    const FIELDS: &'static [Field<Self>] =
        &[Field::number("id", |token| token.id.0.to_string()), Field::flag_in_state("used", |token, state| token.is_used(state))];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(invite))
            .routes(routes!(list_invitations))
            .routes(routes!(read_invitation, revoke_invitation))
            .routes(routes!(invite_server))
            .routes(routes!(revoke_server_invitation))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.join_tokens()
    }

    fn show(&self, view: &View) -> Self::Representation {
        let mut shown = InvitationDetails::of(view, self);
        shown.invitation.expires_at = view.deadline(self.expires_at);
        shown
    }
}

/// List the join tokens for new authority nodes and storage servers, without their secrets.
///
/// Supported `filter` fields: `id`, `used` (`true` or `false`). Supported `sort` field: `id`.
#[utoipa::path(get, path = "/api/v1/cluster/invitations", tag = "cluster", operation_id = "list_invitations", params(ListQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "A page of join tokens.", body = Page<InvitationDetails>)))]
async fn list_invitations(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<JoinToken>().await
}

/// Issue a join token for a new authority node.
///
/// The join token is shown only in this response; a retry fails with `already_issued`. A join token cannot expire later than the
/// API token that issues it: that is the default limit, and a later expiry is refused.
#[utoipa::path(post, path = "/api/v1/cluster/members", tag = "cluster", operation_id = "invite_member",
    request_body = InviteMember,
    security(("token" = ["cluster.member.invite"])),
    responses((status = 201, description = "The new join token.", body = IssuedInvitation)))]
async fn invite(State(service): State<Service>, mutation: Mutation<InviteMember>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let is_time_given = body.expires_in_seconds.is_some();
    service.issue_join_token(call, is_time_given, |secret, now| body.command(secret, now)).await
}

/// Issue a join token for a new storage server.
///
/// The machine that presents it is added to the destination, without the master license key. It is listed with the join tokens of
/// authority nodes, and has the same limits. Requires feature level 7.
#[utoipa::path(post, path = "/api/v1/server-invitations", tag = "servers", operation_id = "invite_server",
    request_body = InviteServer,
    security(("token" = ["storage.server.add"])),
    responses((status = 201, description = "The new join token.", body = IssuedInvitation)))]
async fn invite_server(State(service): State<Service>, mutation: Mutation<InviteServer>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let is_time_given = body.expires_in_seconds.is_some();
    service.issue_join_token(call, is_time_given, |secret, now| body.command(secret, now)).await
}

/// Get a join token, without its secret.
#[utoipa::path(get, path = "/api/v1/cluster/invitations/{id}", tag = "cluster", operation_id = "read_invitation",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "The join token, without its secret.", body = InvitationDetails)))]
async fn read_invitation(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(JoinTokenId(id)).await
}

/// Revoke an unused join token.
///
/// The token of a storage server requires `storage.server.add` for its destination instead.
#[utoipa::path(delete, path = "/api/v1/cluster/invitations/{id}", tag = "cluster", operation_id = "revoke_invitation",
    params(("id" = u64, Path)),
    security(("token" = ["cluster.member.invite"])),
    responses((status = 204, description = "The join token was revoked.")))]
async fn revoke_invitation(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, cluster::revoke(JoinTokenId(id))).await
}

/// Revoke the unused join token of a storage server.
#[utoipa::path(delete, path = "/api/v1/server-invitations/{id}", tag = "servers", operation_id = "revoke_server_invitation",
    params(("id" = u64, Path)),
    security(("token" = ["storage.server.add"])),
    responses((status = 204, description = "The join token was revoked.")))]
async fn revoke_server_invitation(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    let token = JoinTokenId(id);
    let state = service.read_for_change(call.deadline).await?;
    if state.join_tokens().get(token).is_some_and(|row| row.server.is_none()) {
        return Err(Failure::not_found(token.into(), &state));
    }
    service.change(call, cluster::revoke(token)).await
}

impl Service {
    /// `command` gets the hash of the new secret and the clock time. `is_time_given` is whether the client has chosen the expiry.
    async fn issue_join_token(
        &self,
        call: Call,
        is_time_given: bool,
        command: impl FnOnce(Hash, Timestamp) -> Result<Command, FieldError>,
    ) -> HandlerResult {
        let latest = self.authority.latest();
        let present = latest.authority_nodes().iter().filter(|node| node.intent.is_present());
        let addresses = present.filter_map(|node| node.peer_address.as_str().parse().ok()).collect();
        let secret = secrets::mint_invitation_secret(&*self.entropy);
        let time = self.authority.time();
        let mut command = command(secret.hash(), time.clock)?;
        if let Some(expires_at) = command.deadline_mut() {
            if is_time_given {
                let expiry =
                    token::issued_expiry(&latest, call.actor, "expires_in_seconds", Some(time.of_clock_time(*expires_at)));
                expiry.map_err(|rejection| Failure::refused(&rejection, &latest))?;
            } else if let Some(issuer_expires_at) = token::issuer_expiry(&latest, call.actor) {
                *expires_at = time.clock_time_within(issuer_expires_at).min(*expires_at);
            }
        }
        let ca_certificate = &latest.cluster().ok_or_else(|| Failure::not_founded(&latest))?.ca_certificate;
        let certificate_authority = Fingerprint::from_pem(ca_certificate).map_err(|error| Failure::unusable_ca(&error))?;
        let invitation = Invitation { certificate_authority, addresses, secret: secret.expose().to_owned() };
        let MutationResult { outcome, source, state, actor } = self.submit_or_dry_run(call, command).await?;
        match (outcome, source) {
            (Ok(reply), OutcomeSource::Repeated) => Err(Failure::already_issued(reply.object, &state)),
            (Ok(reply), OutcomeSource::Decided) => {
                let token = state.join_tokens().get(JoinTokenId(reply.object.number()));
                let token = token.ok_or_else(|| Failure::removed_since(reply.object, &state))?;
                let expires_at = View::current(Arc::clone(&state), self).deadline(token.expires_at);
                let issued = IssuedInvitation::of(token, Secret::new(invitation.to_string()));
                Ok(response::issued(&state, reply.object, &IssuedInvitation { expires_at, ..issued }))
            }
            (outcome, source) => self.respond(MutationResult { outcome, source, state, actor }),
        }
    }
}
