//! Signing in and out, and password changes.
//!
//! A session is a token, so all other requests treat it like one. Browsers keep its secret in a cookie that scripts cannot read.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use axum::{
    Extension,
    extract::{Request, State},
    http::{HeaderMap, Method, header},
    response::Response,
};
use bursar_domain::{
    self as domain, Actor, Command, FieldFault, Hash, Level, Outcome, Rejection, Submission, TokenId, UserId,
    second_factor::SecondFactor,
    text::comparison_key,
    token::{self, NewSession, Token},
    user::{self, User},
};
use bursar_net::tasks;
use bursar_wire::{
    Password, Secret, cookie,
    objects::NamedObject,
    session::{ChangePassword, SignInWithCode, StartedSession},
    tokens,
};
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout_at},
};
use tracing::debug;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{
        authentication::Caller,
        secrets,
        sign_in_delays::{Client, ClientNetwork, SignInDelays},
    },
    config::{SESSION_IDLE_MS, SESSION_MS},
    http::{
        failure::Failure,
        response::{self, HandlerResult},
    },
    read::resource::View,
    routes::health::RemoteAddress,
    write::{
        mutation::{Bodiless, Call, Mutation},
        mutation_handler::{MutationResult, OutcomeSource},
    },
};

pub(super) const PATH: &str = "/api/v1/session";

/// The part of the service that only sessions need.
#[derive(Default)]
pub(crate) struct Sessions {
    delays: Mutex<SignInDelays>,
    /// The sessions whose use is being recorded.
    renewals: Mutex<BTreeSet<TokenId>>,
}

impl Sessions {
    fn delays(&self) -> MutexGuard<'_, SignInDelays> {
        // A panic can at most lose a failure.
        self.delays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn renewals(&self) -> MutexGuard<'_, BTreeSet<TokenId>> {
        self.renewals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The route that accepts a password instead of a token.
pub(crate) fn open_routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(sign_in))
}

pub(crate) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(sign_out)).routes(routes!(change_password))
}

/// Sign in with a user name and a password.
///
/// The response contains the secret of the new session. A browser requests it as a cookie instead: `__Host-bursar`, which scripts
/// cannot read. Changes with the cookie need an `Origin` header that names the host of the request.
///
/// After 5 failures, the next attempts are delayed by up to 30 seconds. Each request starts another session, even a retry with
/// the same `Idempotency-Key`.
#[utoipa::path(post, path = "/api/v1/session", tag = "session", operation_id = "sign_in", request_body = SignInWithCode, security(()),
    responses(
        (status = 201, description = "The session.", body = StartedSession),
        (status = 401, description = "The user name, the password or the code is wrong, a code is missing, or the user is disabled."),
        (status = 429, description = "The next attempt is delayed after failures, or too many changes are in progress.")))]
async fn sign_in(State(service): State<Service>, request: Request) -> HandlerResult {
    let address = client_address(request.extensions().get::<RemoteAddress>().copied());
    // The client is not authenticated yet, so the lower limit for the body applies, as for the founder.
    let Mutation { call, body } = Mutation::<SignInWithCode>::receive(request, &service, Actor::Founder).await?;
    let SignInWithCode { user, password, code, new_second_factor, cookie } = body;
    let attempt = SignInAttempt::new(&user, address);
    let verified = service.verify_user(&attempt, &password, call.deadline).await?;
    let refused = |rejection| Failure::refused(&rejection, &service.authority.latest());
    let VerifiedUser { user, fingerprint: verified, second_factor } =
        verified.ok_or_else(|| refused(Rejection::SignInRefused))?;
    // The attempt counts as a failure until the code is accepted too, so that guesses of codes are delayed like others.
    let code = second_factor.as_ref().zip(code.filter(|code| !code.expose().is_empty()));
    match (&second_factor, &code) {
        (None, _) => service.sessions.delays().succeed(attempt.client),
        (Some(_), None) => service.sessions.delays().withdraw(attempt.client),
        (Some(_), Some(_)) => {}
    }
    // Checked before the code, so that no response reveals a right code without spending it.
    let (new_factor, recovery_codes) = new_second_factor.map(|new| service.new_second_factor(&new)).transpose()?.unzip();
    let deadline = call.deadline;
    let refuse_code = async |fault| {
        service.count_failure(&attempt);
        let command = user::Command::ReportRefusedCode { user, fault, address: address.to_string() };
        service.report(command.into(), deadline).await;
        refused(Rejection::CodeRefused { fault })
    };
    let proof = match code.map(|(factor, code)| service.prove(factor, &code)).transpose() {
        Ok(proof) => proof,
        Err(fault) => return Err(refuse_code(fault).await),
    };
    let command = |session: NewSession| match (proof, new_factor) {
        (None, None) => {
            let NewSession { secret, lasting_ms, idle_ms, address } = session;
            token::Command::SignIn { user, verified, secret, lasting_ms, idle_ms, address }.into()
        }
        (proof, new_factor) => token::Command::SignInWithCode { user, verified, session, proof, new_factor }.into(),
    };
    let result = service.start_session(Call { actor: Actor::SignIn(user), ..call }, address, command).await?;
    match result.outcome() {
        Err(Rejection::CodeRefused { fault }) => return Err(refuse_code(*fault).await),
        Ok(_) => service.sessions.delays().succeed(attempt.client),
        Err(_) => {}
    }
    service.respond_with_session(result, cookie, |state, session| {
        response::issued(state, TokenId(session.token).into(), &StartedSession { recovery_codes, ..session })
    })
}

/// Sign out.
///
/// Ends the session that the request uses. Requests and event streams in progress that use it end as well. From feature
/// level 7 on, this also works while the user is disabled or not confirmed.
#[utoipa::path(delete, path = "/api/v1/session", tag = "session", operation_id = "sign_out", security(("token" = ["own"])),
    responses((status = 204, description = "The session has ended.")))]
async fn sign_out(
    State(service): State<Service>,
    caller: Caller,
    headers: HeaderMap,
    Bodiless(mut call): Bodiless,
) -> HandlerResult {
    let state = service.authority.latest();
    if state.tokens().get(caller.token).is_some_and(|token| token.session.is_none()) {
        return Err(Failure::not_a_session(caller.token));
    }
    if state.level() >= Level::SEVENTH
        && state.tokens().get(caller.token).is_some_and(|token| token.check(&state, service.now()).is_err())
    {
        // The ledger accepts no command of this user.
        call = Call { actor: service.own_actor(), request: service.request_ids.next(), ..call };
    }
    let deletes_cookie = cookie::secret(&headers).is_some() && !call.dry_run;
    let mut response = service.change(call, tokens::revoke(caller.token)).await?;
    if deletes_cookie {
        response.headers_mut().insert(header::SET_COOKIE, cookie::expired());
    }
    Ok(response)
}

/// Change the password of the signed-in user.
///
/// All other sessions of the user end.
#[utoipa::path(post, path = "/api/v1/session/password", tag = "session", operation_id = "change_password",
    request_body = ChangePassword, security(("token" = ["own"])),
    responses(
        (status = 204, description = "The password was changed."),
        (status = 401, description = "The request has no valid token, or the current password is wrong."),
        (status = 429, description = "The next attempt is delayed after failures, or too many changes are in progress.")))]
async fn change_password(
    State(service): State<Service>,
    remote: Option<Extension<RemoteAddress>>,
    mutation: Mutation<ChangePassword>,
) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let call = service.passwords.protect(call);
    // A retry may reach a node that does not know yet that the request was executed.
    service.token_refresh.refresh(&service, call.deadline).await?;
    let state = service.authority.latest();
    let Some(user) = call.actor.user().and_then(|user| state.users().get(user)) else {
        let failure = Failure::refused(&Rejection::NotPermitted { actor: call.actor }, &state);
        let detail = "The token belongs to a service, which has no password.".to_owned();
        return Err(failure.detail(detail).hint("Log in as a user first: `bursar login --user NAME`."));
    };
    if user.external.is_some() {
        let fault = FieldFault::SetByProvider;
        return Err(Failure::refused(&Rejection::InvalidField { field: "new_password".into(), fault }, &state));
    }
    if state.requests().was_executed(call.actor, &call.request, call.fingerprint, service.now()) {
        // The current password of a retry is no longer valid.
        return Ok(response::no_content(&state));
    }
    let address = client_address(remote.map(|Extension(remote)| remote));
    let attempt = SignInAttempt::new(user.name.as_str(), address);
    let verified = service.verify_user(&attempt, &body.password, call.deadline).await?;
    let verified = verified.ok_or_else(|| Failure::wrong_current_password(&service.authority.latest()))?;
    service.sessions.delays().succeed(attempt.client);
    let password = service.passwords.hash("/new_password", Some(&body.new_password), call.deadline).await?;
    let password = password.expect("a given password is hashed");
    let command = user::Command::ChangePassword { user: user.id, password, verified: verified.fingerprint };
    let mutation_result = service.submit_or_dry_run(call, command.into()).await?;
    if matches!(mutation_result.outcome, Err(Rejection::SignInRefused)) {
        // The password was changed after it was verified.
        return Err(Failure::wrong_current_password(&mutation_result.state));
    }
    let is_dry_run = matches!(mutation_result.source, OutcomeSource::Predicted { .. });
    if mutation_result.outcome.is_err() || is_dry_run {
        return service.respond(mutation_result);
    }
    Ok(response::no_content(&mutation_result.state))
}

/// Rejects changes that another website sends with the session cookie. Other requests pass.
pub(crate) fn check_origin(method: &Method, headers: &HeaderMap) -> Result<(), Failure> {
    let is_read = [Method::GET, Method::HEAD].contains(method);
    if is_read || cookie::secret(headers).is_none() || cookie::is_same_origin(headers) {
        return Ok(());
    }
    Err(Failure::foreign_origin())
}

/// The client's address. Requests without one, which do not come from the listener, share an unspecified address.
pub(super) fn client_address(remote: Option<RemoteAddress>) -> IpAddr {
    remote.map_or(Ipv4Addr::UNSPECIFIED.into(), |RemoteAddress(address)| address.ip().to_canonical())
}

/// An attempt to sign in.
struct SignInAttempt {
    /// The comparison key of the user name.
    name: String,
    client: Client,
}

impl SignInAttempt {
    fn new(name: &str, address: IpAddr) -> Self {
        let name = comparison_key(name);
        let client = Client { name: Hash::of(name.as_bytes()), network: ClientNetwork::of(address) };
        Self { name, client }
    }
}

/// A user whose password was verified.
struct VerifiedUser {
    user: UserId,
    /// The fingerprint of the hash that the password was checked against.
    fingerprint: Hash,
    second_factor: Option<SecondFactor>,
}

/// The ledger's decision about a new session.
pub(super) struct SessionResult {
    result: MutationResult,
    secret: Secret,
}

impl SessionResult {
    pub(super) const fn outcome(&self) -> &Outcome {
        &self.result.outcome
    }
}

impl Service {
    /// Submits a command that starts a session.
    pub(super) async fn start_session(
        &self,
        call: Call,
        address: IpAddr,
        command: impl FnOnce(NewSession) -> Command,
    ) -> Result<SessionResult, Failure> {
        let secret = secrets::mint_token(&*self.entropy);
        let session =
            NewSession { secret: secret.hash(), lasting_ms: SESSION_MS, idle_ms: SESSION_IDLE_MS, address: address.to_string() };
        // The request gets its own id and fingerprint: its secret cannot be repeated, and its body contains a password or a code.
        let call = Call { request: self.request_ids.next(), fingerprint: secret.hash(), ..call };
        Ok(SessionResult { result: self.submit_or_dry_run(call, command(session)).await?, secret })
    }

    /// After a success, `respond` builds the response, and the cookie is added to it.
    pub(super) fn respond_with_session(
        &self,
        SessionResult { result, secret }: SessionResult,
        cookie: bool,
        respond: impl FnOnce(&domain::State, StartedSession) -> Response,
    ) -> HandlerResult {
        // The node itself repeats a submission if it did not receive the outcome.
        let (Ok(reply), OutcomeSource::Decided | OutcomeSource::Repeated) = (&result.outcome, &result.source) else {
            return self.respond(result);
        };
        let state = &result.state;
        let token = state.tokens().get(TokenId(reply.object.number()));
        let (token, user) =
            token.zip(token.and_then(|token| token.user)).ok_or_else(|| Failure::removed_since(reply.object, state))?;
        let view = View::current(Arc::clone(state), self);
        let set_cookie = cookie.then(|| (header::SET_COOKIE, cookie::with_secret(&secret)));
        let started = StartedSession {
            token: token.id.0,
            user: NamedObject::of(state, user.into()),
            secret: (!cookie).then_some(secret),
            expires_at: token.expires_at.map(|at| view.deadline(at)).unwrap_or_default(),
            idle_seconds: SESSION_IDLE_MS / 1_000,
            recovery_codes: None,
        };
        let mut response = respond(state, started);
        response.headers_mut().extend(set_cookie);
        Ok(response)
    }

    /// Verifies the password of a user, unless the client has to wait after failures. Returns `None` if the sign-in is refused.
    ///
    /// The response and its duration do not reveal whether the user exists. After the right password, the caller ends the
    /// attempt.
    async fn verify_user(
        &self,
        attempt: &SignInAttempt,
        password: &Password,
        deadline: Instant,
    ) -> Result<Option<VerifiedUser>, Failure> {
        let _permit = self.passwords.acquire_permit(attempt.client.network)?;
        self.begin_attempt(attempt)?;
        let verified = self.check_password(attempt, password, deadline).await;
        match verified {
            Ok(Some(_)) => {}
            Ok(None) => self.count_failure(attempt),
            Err(_) => self.sessions.delays().withdraw(attempt.client),
        }
        verified
    }

    async fn check_password(
        &self,
        attempt: &SignInAttempt,
        password: &Password,
        deadline: Instant,
    ) -> Result<Option<VerifiedUser>, Failure> {
        // The user or the password may be new. Known users are refreshed as well, so that the duration does not reveal them.
        self.token_refresh.refresh(self, deadline).await?;
        let state = self.authority.latest();
        if state.level() < Level::THIRD {
            let rejection = Rejection::LevelRequired { needed: Level::THIRD, current: state.level() };
            return Err(Failure::refused(&rejection, &state));
        }
        let user = state.users().find(&attempt.name).filter(|user| user.is_active());
        let expected = user.and_then(|user| user.password.clone());
        let found = user.zip(expected.as_ref()).map(|(user, password)| VerifiedUser {
            user: user.id,
            fingerprint: password.fingerprint(),
            second_factor: user.second_factor.clone(),
        });
        let is_correct = self.passwords.verify(password, expected, deadline).await?;
        Ok(found.filter(|_| is_correct))
    }

    fn begin_attempt(&self, attempt: &SignInAttempt) -> Result<(), Failure> {
        let (state, now) = (self.authority.latest(), self.now());
        let user = state.users().find(&attempt.name);
        let recorded = user.map(|user| recorded_failures(user, now));
        // An attack does not lock out the user where it has a session. The failures of that network itself still count.
        let is_trusted = recorded.is_some_and(|count| count > 0)
            && user.is_some_and(|user| has_session(&state, user.id, attempt.client.network, now));
        let recorded = if is_trusted { Some(0) } else { recorded };
        self.sessions.delays().begin(attempt.client, recorded, now).map_err(Failure::sign_in_delayed)
    }

    /// Counts a wrong password, and reports the failures of the user to the ledger if there are enough new ones.
    fn count_failure(&self, attempt: &SignInAttempt) {
        let (state, now) = (self.authority.latest(), self.now());
        let user = state.users().find(&attempt.name);
        tracing::info!(user = ?user.map(|user| user.id.0), network = %attempt.client.network, "sign-in failed");
        let count = self.sessions.delays().fail(attempt.client, user.map(|user| recorded_failures(user, now)), now);
        if let (Some(user), Some(count)) = (user, count) {
            self.start_report(user::Command::ReportFailures { user: user.id, count }.into());
        }
    }

    /// Records that a session is in use, if the last record is old. Does not wait for it.
    pub(crate) fn record_use(&self, used: &Token) {
        let is_due = used.session.as_ref().is_some_and(|session| session.is_renewal_due(self.now()));
        if !is_due || !self.sessions.renewals().insert(used.id) {
            return;
        }
        let (service, actor, token) = (self.clone(), used.actor(), used.id);
        tasks::spawn(async move {
            service.submit_in_background(actor, token::Command::Renew { token }.into()).await;
            service.sessions.renewals().remove(&token);
        });
    }

    pub(super) fn own_actor(&self) -> Actor {
        Actor::AuthorityNode(self.authority.status().id)
    }

    /// Submits a command as this node, and waits for it until the deadline of a request. The client sets that deadline, and must
    /// not be able to keep its refusal out of the ledger, so the submission continues afterwards.
    pub(super) async fn report(&self, command: Command, deadline: Instant) {
        let _continues = timeout_at(deadline, self.start_report(command)).await;
    }

    fn start_report(&self, command: Command) -> JoinHandle<()> {
        let service = self.clone();
        tasks::spawn(async move { service.submit_in_background(service.own_actor(), command).await })
    }

    async fn submit_in_background(&self, actor: Actor, command: Command) {
        let request = self.request_ids.next();
        let fingerprint = Hash::of(request.as_str().as_bytes());
        let submission = Submission { actor, request, fingerprint, expected: None, planned_on: None, command };
        let error = match self.authority.submit(submission, self.deadline()).await {
            Ok(applied) => applied.outcome.err().map(|rejection| rejection.to_string()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = error {
            // The next request or failure reports it again.
            debug!(%actor, %error, "cannot record the use of a session or failures to sign in");
        }
    }
}

fn recorded_failures(user: &User, now: domain::Timestamp) -> u32 {
    user.failures.map_or(0, |failures| failures.count_at(now))
}

/// Whether the user has a session that was started in this network.
fn has_session(state: &domain::State, user: UserId, network: ClientNetwork, now: domain::Timestamp) -> bool {
    let mut tokens = state.tokens().iter().filter(|token| token.user == Some(user) && !token.has_expired(now));
    let is_in_network =
        |session: &token::Session| session.address.parse::<IpAddr>().is_ok_and(|at| ClientNetwork::of(at) == network);
    tokens.any(|token| token.session.as_ref().is_some_and(is_in_network))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for &(name, value) in pairs {
            headers.append(name, HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn secret_is_read_from_the_session_cookie() {
        let secret = |pairs: &[(&'static str, &'static str)]| cookie::secret(&headers(pairs)).map(str::to_owned);
        assert_eq!(secret(&[("cookie", "theme=dark; __Host-bursar=s3cret; x=y")]).as_deref(), Some("s3cret"));
        assert_eq!(secret(&[("cookie", "theme=dark"), ("cookie", "__Host-bursar=s3cret")]).as_deref(), Some("s3cret"));
        assert_eq!(secret(&[("cookie", "bursar=s3cret; x__Host-bursar=s3cret")]), None);
        assert_eq!(secret(&[("cookie", "__Host-bursar=s3cret"), ("authorization", "Bearer x")]), None);
    }

    #[test]
    fn changes_with_the_cookie_need_the_same_origin() {
        let allowed = |method: Method, origin: &'static str, host: &'static str| {
            let headers = headers(&[("cookie", "__Host-bursar=s3cret"), ("origin", origin), ("host", host)]);
            check_origin(&method, &headers).is_ok()
        };
        for (origin, host) in [
            ("https://bursar.example:4285", "bursar.example:4285"),
            ("https://bursar.example", "Bursar.example"),
            ("http://localhost:4285", "localhost:4285"),
            ("http://127.0.0.1:4285", "127.0.0.1:4285"),
            ("http://[::1]:4285", "[::1]:4285"),
        ] {
            assert!(allowed(Method::POST, origin, host), "{origin} at {host}");
        }
        for (origin, host) in [
            ("https://evil.example", "bursar.example"),
            ("https://bursar.example", "bursar.example:4285"),
            ("http://bursar.example", "bursar.example"),
            ("http://localhost.evil.example", "localhost.evil.example"),
            ("null", "bursar.example"),
            ("", ""),
        ] {
            assert!(!allowed(Method::DELETE, origin, host), "{origin} at {host}");
            assert!(allowed(Method::GET, origin, host));
        }
        assert!(check_origin(&Method::POST, &headers(&[("cookie", "__Host-bursar=s3cret"), ("host", "a")])).is_err());
        assert!(check_origin(&Method::POST, &headers(&[("authorization", "Bearer x")])).is_ok());
    }
}
