//! API tokens and sessions. The first token is issued for the setup secret.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::header,
};
use bursar_domain::{
    self as domain, Actor, Command, ObjectRef, Permission, TokenId,
    table::Table,
    token::{self, Token},
};
use bursar_wire::{
    header::IDEMPOTENCY_KEY,
    page::Page,
    query::{CurrentQuery, ListQuery, ReadQuery},
    tokens::{self, IssueToken, IssuedToken, WhoAmI},
    users::User,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{authentication::Caller, secrets, session},
    backends::authority::Consistency,
    http::{
        failure::Failure,
        parameters::{Id, Parameters},
        response::{self, HandlerResult},
    },
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::{
        mutation::{Bodiless, Call, Mutation},
        mutation_handler::{DryRunDecision, MutationResult, OutcomeSource},
    },
};

/// The routes that accept the setup secret or a password instead of a token.
pub(crate) fn open_routes() -> OpenApiRouter<Service> {
    session::open_routes().routes(routes!(issue))
}

impl Resource for Token {
    type Representation = tokens::Token;

    const COLLECTION: &'static str = "tokens";

    const READ: Permission = Permission::TokenRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |token| token.id.0.to_string()),
        Field::text("name", |token| token.name.to_string()),
        Field::number("user", |token| token.user.map(|user| user.0.to_string()).unwrap_or_default()),
        Field::flag("session", |token| token.session.is_some().to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|token| &token.name);

    fn is_own(&self, caller: Caller) -> bool {
        self.id == caller.token || (self.user.is_some() && self.user == caller.user)
    }

    const DEFAULT_FILTER: Option<&'static str> = Some(WITHOUT_SESSIONS);

    fn routes() -> OpenApiRouter<Service> {
        session::routes().routes(routes!(list)).routes(routes!(read, revoke)).routes(routes!(whoami))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.tokens()
    }

    fn show(&self, view: &View) -> Self::Representation {
        tokens::Token { expires_at: self.expires_at.map(|at| view.deadline(at)), ..tokens::Token::of(view, self) }
    }
}

/// The default filter of the list.
const WITHOUT_SESSIONS: &str = "session=false";

/// List tokens, without their secrets. By default without sessions; a `filter` selects from all tokens, including sessions.
///
/// Without the permission `token.read`, the list contains only the tokens of the caller's own user.
///
/// Supported `filter` fields: `id`, `name`, `user`, `session` (`true` or `false`). Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/tokens", tag = "tokens", operation_id = "list_tokens", params(ListQuery),
    security(("token" = ["own"])),
    responses((status = 200, description = "A page of tokens.", body = Page<tokens::Token>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Token>().await
}

/// Issue a token.
///
/// The first administrator sends the setup secret in the body instead of an `Authorization` header. The setup secret can be used
/// only once.
///
/// The response contains the secret of the new token. A retry fails with `already_issued`. Only a retry of the first
/// administrator's request with the same `Idempotency-Key` returns the secret again, because a lost response would otherwise lock
/// out all administrators.
///
/// A token cannot expire later than the token that issues it: without `expires_at` they expire together, and a later time is
/// refused. Sessions do not limit the tokens that they issue.
///
/// A user can issue tokens with at most the user's own permissions. Tokens for services require the permission `token.issue`.
#[utoipa::path(post, path = "/api/v1/tokens", tag = "tokens", operation_id = "issue_token", request_body = IssueToken,
    security((), ("bearer" = [])),
    responses((status = 201, description = "The token with its secret.", body = IssuedToken)))]
async fn issue(State(service): State<Service>, request: Request) -> HandlerResult {
    session::check_origin(request.method(), request.headers())?;
    let has_token =
        request.headers().contains_key(header::AUTHORIZATION) || bursar_wire::cookie::secret(request.headers()).is_some();
    let actor = if has_token {
        service.authenticate(request.headers(), Consistency::Linearizable).await?.actor()
    } else {
        Actor::Founder
    };
    let key_is_given = request.headers().contains_key(IDEMPOTENCY_KEY);
    let Mutation { call, body } = Mutation::<IssueToken>::receive(request, &service, actor).await?;
    if actor == Actor::Founder && body.setup_secret.is_none() {
        return Err(Failure::unauthenticated("The request has neither a token nor the setup secret."));
    }
    // The setup secret works only once, so a lost response would lock out all administrators. A retry with the same key contains
    // everything that the token's secret is derived from, so it can return the secret again.
    let claim = body.setup_secret.as_ref().filter(|_| actor == Actor::Founder && key_is_given);
    let secret = claim.map_or_else(
        || secrets::mint_token(&*service.entropy),
        |setup_secret| secrets::claimed_token(setup_secret, &call.request),
    );
    let hash = secret.hash();
    let mut command = body.command(hash)?;
    if let Command::Token(token::Command::Issue { expires_at, .. }) = &mut command {
        // At the first feature level, the ledger does not set the expiry itself.
        let (state, time) = (service.authority.latest(), service.authority.time());
        let requested = expires_at.map(|requested| time.of_clock_time(requested));
        let expiry = token::issued_expiry(&state, actor, "expires_at", requested);
        let expiry = expiry.map_err(|rejection| Failure::refused(&rejection, &state))?;
        if expires_at.is_none() {
            *expires_at = expiry.map(|issuer_expires_at| time.clock_time_within(issuer_expires_at));
        }
    }
    if actor == Actor::Founder {
        service.check_claim(&call, &command).await?;
    }
    let MutationResult { outcome, source, state, actor } = service.submit_or_dry_run(call, command).await?;
    match (outcome, source) {
        (Ok(reply), source @ (OutcomeSource::Decided | OutcomeSource::Repeated)) => {
            let token = state.tokens().get(TokenId(reply.object.number()));
            if matches!(source, OutcomeSource::Repeated) && token.is_none_or(|token| token.secret != hash) {
                return Err(Failure::already_issued(reply.object, &state));
            }
            let token = token.ok_or_else(|| Failure::removed_since(reply.object, &state))?;
            let view = View::current(Arc::clone(&state), &service);
            let expires_at = token.expires_at.map(|at| view.deadline(at));
            Ok(response::issued(&state, reply.object, &IssuedToken { expires_at, ..IssuedToken::of(&state, token, secret) }))
        }
        (outcome, source) => service.respond(MutationResult { outcome, source, state, actor }),
    }
}

/// Get a token, without its secret.
#[utoipa::path(get, path = "/api/v1/tokens/{id}", tag = "tokens", operation_id = "read_token",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["own"])),
    responses((status = 200, description = "The token.", body = tokens::Token)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(TokenId(id)).await
}

/// Revoke a token immediately on all nodes.
///
/// Requests and event streams in progress that use the token end as well. Tokens of other users and of services require the
/// permission `token.revoke`.
#[utoipa::path(delete, path = "/api/v1/tokens/{id}", tag = "tokens", operation_id = "revoke_token", params(("id" = u64, Path)),
    security(("token" = ["own"])),
    responses((status = 204, description = "The token was revoked.")))]
async fn revoke(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, tokens::revoke(TokenId(id))).await
}

/// Get the token that the request uses, and its user.
#[utoipa::path(get, path = "/api/v1/whoami", tag = "tokens", operation_id = "whoami", params(CurrentQuery),
    security(("token" = ["own"])),
    responses((status = 200, description = "The caller and its token.", body = WhoAmI)))]
async fn whoami(State(service): State<Service>, caller: Caller, Parameters(query): Parameters<CurrentQuery>) -> HandlerResult {
    let state = service.read_current(caller, &query).await?;
    let object = ObjectRef::Token(caller.token);
    let token = state.tokens().get(caller.token).ok_or_else(|| Failure::not_found(object, &state))?;
    let user = token.user.and_then(|user| state.users().get(user)).map(|user| User::of(&state, user));
    let token = token.show(&View::current(Arc::clone(&state), &service));
    let rights = caller.rights(&state);
    let held = Permission::ALL.iter().filter(|permission| rights.allows_somewhere(**permission));
    let permissions = held.map(|permission| permission.name().to_owned()).collect();
    Ok(response::json(&state, &WhoAmI { actor: caller.actor().into(), token, user, permissions }))
}

impl Service {
    /// Rejects an invalid claim without a proposal: unauthenticated clients must not be able to fill the log.
    async fn check_claim(&self, call: &Call, command: &Command) -> Result<(), Failure> {
        let submission = self.submission(call, command.clone())?;
        let DryRunDecision { outcome, state, .. } = self.decide_dry_run(submission, call.deadline).await?;
        outcome.map(drop).map_err(|rejection| Failure::refused(&rejection, &state))
    }
}
