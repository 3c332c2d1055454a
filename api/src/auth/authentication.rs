//! Authentication by bearer tokens, whose hashes are in the ledger, and the permission of the route.

use std::sync::atomic::{AtomicU64, Ordering};

use axum::{
    extract::{FromRequestParts, MatchedPath, Request, State as AxumState},
    http::{HeaderMap, Method, header, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use bursar_domain::{Actor, Hash, Level, ObjectRef, Permission, Place, Rejection, Rights, State, Timestamp, TokenId, UserId};
use bursar_wire::cookie;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until, timeout_at},
};

use crate::{
    api::Service,
    auth::{session, visibility::can_see},
    backends::authority::{Consistency, ReadError},
    http::failure::Failure,
    routes,
};

/// An authenticated client. Its token was valid when the request arrived, and is validated again by every read and decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    pub(crate) token: TokenId,
    /// The user that the token belongs to.
    pub(crate) user: Option<UserId>,
    /// The permission that the route requires. `None` if every valid token can use it.
    pub(crate) permission: Option<Permission>,
    /// The deadline of the request.
    pub(crate) deadline: Instant,
}

impl Caller {
    pub(crate) const fn actor(self) -> Actor {
        match self.user {
            Some(user) => Actor::User { user, token: self.token },
            None => Actor::Token(self.token),
        }
    }

    /// The user, or the token if it belongs to none. All tokens of a user share the limits of a caller.
    pub(crate) fn owner(self) -> ObjectRef {
        self.user.map_or_else(|| self.token.into(), ObjectRef::from)
    }

    pub(crate) fn rights(self, state: &State) -> Rights<'_> {
        Rights::of(state, self.actor())
    }

    /// Whether the caller has the permission of the route at a place.
    pub(crate) fn is_allowed_at(self, state: &State, place: Place) -> bool {
        self.permission.is_none_or(|permission| self.rights(state).allows(permission, place))
    }

    /// Validates the token against a version of the state, at a ledger time.
    pub(crate) fn check_token(self, state: &State, now: Timestamp) -> Result<(), Failure> {
        let token = state.tokens().get(self.token).ok_or(Rejection::CredentialRevoked { actor: self.actor() });
        token.and_then(|token| token.check(state, now)).map_err(|rejection| Failure::token_refused(&rejection, state))
    }

    /// Validates the token, and checks that the caller has the permission of the route at any scope.
    pub(crate) fn check(self, state: &State, now: Timestamp) -> Result<(), Failure> {
        self.check_token(state, now)?;
        match self.lacked_permission(state) {
            Some(permission) => Err(self.permission_missing(permission, Place::FLEET, state)),
            None => Ok(()),
        }
    }

    /// The permission of the route, if the caller has it at no scope.
    fn lacked_permission(self, state: &State) -> Option<Permission> {
        self.permission.filter(|permission| !self.rights(state).allows_somewhere(*permission))
    }

    /// Checks that the caller has the permission of the route for the whole fleet.
    pub(crate) fn check_for_fleet(self, state: &State) -> Result<(), Failure> {
        match self.permission {
            Some(permission) if !self.is_allowed_at(state, Place::FLEET) => {
                Err(self.permission_missing(permission, Place::FLEET, state))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the caller has another permission than that of the route at a place.
    pub(crate) fn check_permission(self, permission: Permission, place: Place, state: &State) -> Result<(), Failure> {
        if self.rights(state).allows(permission, place) { Ok(()) } else { Err(self.permission_missing(permission, place, state)) }
    }

    fn permission_missing(self, permission: Permission, place: Place, state: &State) -> Failure {
        Failure::refused_for(self.actor(), &Rejection::PermissionMissing { actor: self.actor(), permission, place }, state)
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Failure> {
        // Missing only if a route was registered without the guard. Then access is denied.
        parts.extensions.get::<Self>().copied().ok_or_else(no_credential)
    }
}

/// Middleware that authenticates every request, except those to open routes, and checks the permission of the route.
pub(crate) async fn guard(service: &Service, mut request: Request, next: Next) -> Result<Response, Failure> {
    session::check_origin(request.method(), request.headers())?;
    let consistency = consistency_of(&request);
    let caller = match service.authenticate(request.headers(), consistency).await {
        Ok(caller) => caller,
        Err(failure) => {
            let caller = service.suspended_sign_out(&request).filter(|_| !failure.is_unavailable()).ok_or(failure)?;
            let _permit = service.unauthenticated_permit()?;
            request.extensions_mut().insert(caller);
            return service.run_buffered(caller, request, next).await;
        }
    };
    let _permit = service.permit()?;
    let mut authorized = service.authorize(caller, &request);
    if authorized.is_err() && consistency != Consistency::Stale {
        // The permission may have just been granted at another node.
        service.authority.read(consistency, None, caller.deadline).await?;
        authorized = service.authorize(caller, &request);
    }
    let response = match authorized {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            service.run_buffered(caller, request, next).await?
        }
        Err(failure) => failure.into_response(),
    };
    service.count_refusal(caller, &response);
    Ok(response)
}

/// Middleware for open routes. Requests without a known token share a small number of permits.
pub(crate) async fn admit_unauthenticated(
    AxumState(service): AxumState<Service>,
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let known = secret_hash(request.headers()).and_then(|secret| service.caller_with_secret(secret, service.deadline()));
    let Ok(Some(caller)) = known else {
        let _permit = service.unauthenticated_permit()?;
        return Ok(next.run(request).await);
    };
    let _permit = service.permit()?;
    let response = service.run_buffered(caller, request, next).await?;
    service.count_refusal(caller, &response);
    Ok(response)
}

/// Middleware for the routes of devices.
pub(crate) async fn admit_device(
    AxumState(service): AxumState<Service>,
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let permit = service.device_permits.try_acquire();
    let _permit = permit.map_err(|_| Failure::at_limit(service.config.device_requests_max, "concurrent device requests"))?;
    Ok(next.run(request).await)
}

impl Service {
    /// Authenticates a request by its `Authorization` header. With `Stale`, a known token is refused without a linearizable read.
    pub(crate) async fn authenticate(&self, headers: &HeaderMap, consistency: Consistency) -> Result<Caller, Failure> {
        let (secret, deadline) = (secret_hash(headers)?, self.deadline_of(headers)?);
        match self.caller_with_secret(secret, deadline) {
            Ok(Some(caller)) => return Ok(caller),
            Err(refusal) if consistency == Consistency::Stale || self.is_past_expiry(secret) => return Err(refusal),
            Ok(None) | Err(_) => {}
        }
        // Another node may have just issued the token, extended its session, or enabled or confirmed its user.
        let _permit = self.unauthenticated_permit()?;
        self.token_refresh.refresh(self, deadline).await?;
        self.caller_with_secret(secret, deadline)?.ok_or_else(|| Failure::unauthenticated("The token is unknown."))
    }

    /// The caller of a request to sign out, if its user is disabled or not confirmed. That session could work again later.
    fn suspended_sign_out(&self, request: &Request) -> Option<Caller> {
        let state = self.authority.latest();
        if request.method() != Method::DELETE || request.uri().path() != session::PATH || state.level() < Level::SEVENTH {
            return None;
        }
        let token = state.tokens().find(&secret_hash(request.headers()).ok()?).filter(|token| token.session.is_some())?;
        let deadline = self.deadline_of(request.headers()).ok()?;
        let is_suspended =
            matches!(token.check(&state, self.now()), Err(Rejection::UserDisabled { .. } | Rejection::NotConfirmed { .. }));
        is_suspended.then_some(Caller { token: token.id, user: token.user, permission: None, deadline })
    }

    /// Whether a token has reached its `expires_at`. No command extends that, so a newer state would refuse the token too.
    fn is_past_expiry(&self, secret: Hash) -> bool {
        let expires_at = self.authority.latest().tokens().find(&secret).and_then(|token| token.expires_at);
        expires_at.is_some_and(|expires_at| self.now() >= expires_at)
    }

    /// Checks the permission that the route declares, and returns the caller with it.
    fn authorize(&self, caller: Caller, request: &Request) -> Result<Caller, Failure> {
        let state = self.authority.latest();
        let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str).unwrap_or_default();
        let Some(access) = self.route_permissions.get(request.method(), path) else {
            tracing::error!(method = %request.method(), path, "request refused: the route declares no permission");
            return Err(Failure::refused(&Rejection::NotPermitted { actor: caller.actor() }, &state));
        };
        let caller = Caller { permission: access.permission(), ..caller };
        caller.check_token(&state, self.now())?;
        let Some(permission) = caller.lacked_permission(&state) else { return Ok(caller) };
        // The place of a hidden object would reveal that the object exists.
        let object = routes::object_in_path(path, request.uri().path(), &state);
        let visible = object.filter(|object| can_see(caller.actor(), *object, &state));
        let place = visible.map_or(Place::FLEET, |object| state.place_of(object));
        Err(caller.permission_missing(permission, place, &state))
    }

    /// Checks the caller of a long request again. The request counts as a use of its session.
    pub(crate) fn check_again(&self, caller: Caller) -> Result<(), Failure> {
        let latest = self.authority.latest();
        caller.check(&latest, self.now())?;
        if let Some(token) = latest.tokens().get(caller.token) {
            self.record_use(token);
        }
        Ok(())
    }

    fn caller_with_secret(&self, secret: Hash, deadline: Instant) -> Result<Option<Caller>, Failure> {
        let state = self.authority.latest();
        let Some(token) = state.tokens().find(&secret) else { return Ok(None) };
        let caller = Caller { token: token.id, user: token.user, permission: None, deadline };
        caller.check_token(&state, self.now())?;
        self.record_use(token);
        Ok(Some(caller))
    }
}

/// The consistency that a request asks for. Its handler validates the parameter.
fn consistency_of(request: &Request) -> Consistency {
    let is_stale = request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "consistency=stale"));
    if is_stale { Consistency::Stale } else { Consistency::Linearizable }
}

/// The hash of the secret in the `Authorization` header, or in the session cookie of a browser.
fn secret_hash(headers: &HeaderMap) -> Result<Hash, Failure> {
    if let Some(secret) = cookie::secret(headers) {
        return Ok(Hash::of(secret.as_bytes()));
    }
    let value = headers.get(header::AUTHORIZATION).ok_or_else(no_credential)?;
    let text = value.to_str().ok().and_then(|text| text.split_once(' '));
    match text {
        Some((scheme, secret)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Hash::of(secret.trim().as_bytes())),
        _ => Err(Failure::unauthenticated("The Authorization header does not have the form Bearer <token>.")),
    }
}

fn no_credential() -> Failure {
    Failure::unauthenticated("The request has no Authorization header.")
}

/// Updates this node's state when a request has an unknown or refused token. Concurrent requests share one linearizable read, and
/// reads are rate-limited, so that guessing tokens puts little load on the cluster.
#[derive(Default)]
pub(crate) struct TokenRefresh {
    /// The number of reads started.
    reads_started: AtomicU64,
    last: Mutex<Option<TokenRead>>,
}

struct TokenRead {
    /// The sequence number of the read, from 1.
    number: u64,
    started: Instant,
    deadline: Instant,
    /// `None` if the request that started the read was dropped.
    outcome: Option<Result<(), ReadError>>,
}

impl TokenRead {
    /// The outcome for a request with the given deadline. A read that failed before an earlier deadline might still succeed for
    /// this request, so it does not count.
    fn outcome_for(&self, deadline: Instant) -> Option<Result<(), ReadError>> {
        self.outcome.clone().filter(|outcome| outcome.is_ok() || self.deadline >= deadline)
    }
}

impl TokenRefresh {
    pub(crate) async fn refresh(&self, service: &Service, deadline: Instant) -> Result<(), Failure> {
        let started_before = self.reads_started.load(Ordering::SeqCst);
        let timed_out = |_elapsed| Failure::overloaded(REFRESH_TIMED_OUT);
        let mut last = timeout_at(deadline, self.last.lock()).await.map_err(timed_out)?;
        if let Some(refreshed) = &*last {
            // The read started after this request arrived, so it includes every token that the request can rely on.
            let is_new = refreshed.number > started_before;
            if let Some(outcome) = refreshed.outcome_for(deadline).filter(|_| is_new) {
                return outcome.map_err(Failure::from);
            }
            let next = refreshed.started + service.config.token_refresh_interval;
            timeout_at(deadline, sleep_until(next)).await.map_err(timed_out)?;
        }
        let number = self.reads_started.fetch_add(1, Ordering::SeqCst) + 1;
        let read = last.insert(TokenRead { number, started: Instant::now(), deadline, outcome: None });
        let outcome = service.authority.read(Consistency::Linearizable, None, deadline).await.map(drop);
        read.outcome = Some(outcome.clone());
        outcome.map_err(Failure::from)
    }
}

const REFRESH_TIMED_OUT: &str = "This node cannot validate the token. It reads tokens from the leader at a limited rate, and \
                                 this request timed out while waiting.";
