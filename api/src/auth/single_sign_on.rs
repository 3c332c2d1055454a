//! Signing in through an identity provider, and testing one.
//!
//! The node talks to the provider and verifies its tokens. The ledger gets only the claims, and decides who that is.

mod reports;

use std::{net::IpAddr, sync::Arc, time::Duration};

use axum::extract::{Request, State};
use bursar_domain::{
    self as domain, Actor, IdentityProviderId, Rejection, Timestamp,
    channel::Url,
    identity_provider::{self, Cause, Claims, Command, IdentityProvider, Preview, Refusal},
    text::escape_control,
};
use bursar_net::ClusterKey;
use bursar_oidc::{Callback, Identity, Parts, Pending, Progress, Provider, Started};
use bursar_wire::{
    FieldError, Secret,
    access::Grant,
    objects::NamedObject,
    single_sign_on::{
        AuthorizationDetails, AuthorizationResult, FinishAuthorization, PendingAuthorization, ProviderChecks, ProviderTest,
        SignInOptions, StartAuthorization,
    },
};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout_at},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{
        authentication::Caller,
        network_shares::{NetworkRates, NetworkShares},
        session::client_address,
        sign_in_delays::ClientNetwork,
    },
    config::{
        PROVIDER_REQUESTS_MAX, SIGN_IN_FINISHES_BURST, SIGN_IN_FINISHES_PER_SECOND, SIGN_IN_STARTS_BURST,
        SIGN_IN_STARTS_PER_SECOND,
    },
    http::{
        failure::Failure,
        response::{self, HandlerResult},
    },
    write::mutation::{Call, Mutation},
};

/// The part of a request's time that is reserved for the ledger and the response.
const RESERVE: Duration = Duration::from_millis(1_500);

/// The part of the service that only single sign-on needs.
pub(crate) struct SingleSignOn {
    conversations: Semaphore,
    shares: NetworkShares,
    starts: NetworkRates,
    finishes: NetworkRates,
    reports: reports::Reports,
}

impl Default for SingleSignOn {
    fn default() -> Self {
        Self {
            conversations: Semaphore::new(PROVIDER_REQUESTS_MAX),
            shares: NetworkShares::new(PROVIDER_REQUESTS_MAX / 2, "requests to identity providers for this network"),
            starts: NetworkRates::new(SIGN_IN_STARTS_BURST, SIGN_IN_STARTS_PER_SECOND),
            finishes: NetworkRates::new(SIGN_IN_FINISHES_BURST, SIGN_IN_FINISHES_PER_SECOND),
            reports: reports::Reports::default(),
        }
    }
}

pub(crate) fn open_routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(options)).routes(routes!(start)).routes(routes!(finish))
}

pub(crate) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(test))
}

/// List the identity providers at which people can sign in.
#[utoipa::path(get, path = "/api/v1/session/options", tag = "session", operation_id = "read_sign_in_options", security(()),
    responses((status = 200, description = "The enabled identity providers.", body = SignInOptions)))]
async fn options(State(service): State<Service>) -> HandlerResult {
    let state = service.authority.latest();
    let enabled = state.identity_providers().iter().filter(|provider| provider.configuration.enabled);
    let providers = enabled.map(|provider| NamedObject::of(&state, provider.id.into())).collect();
    Ok(response::json(&state, &SignInOptions { providers }))
}

/// Start a sign-in through an identity provider.
///
/// Send the person to the `url` of the response, and then finish the authorization at any node. The rate is limited for
/// each network. Dry runs are not supported.
#[utoipa::path(post, path = "/api/v1/session/authorize", tag = "session", operation_id = "start_authorization",
    request_body = StartAuthorization, security(()),
    responses(
        (status = 200, description = "The sign-in waits for the person.", body = PendingAuthorization),
        (status = 401, description = "The identity provider is disabled, or has refused the request."),
        (status = 424, description = "The identity provider is unreachable.")))]
async fn start(State(service): State<Service>, request: Request) -> HandlerResult {
    let address = client_address(request.extensions().get().copied());
    let Mutation { call, body } = Mutation::<StartAuthorization>::receive(request, &service, Actor::Founder).await?;
    let attempt = Attempt::begin(&service, &call, body.provider, Some(address)).await?;
    service.single_sign_on.starts.charge(ClientNetwork::of(address))?;
    if !attempt.provider.configuration.enabled {
        return Err(attempt.refuse(Cause::ProviderDisabled.into()).await);
    }
    attempt.start(body.redirect_uri.as_deref()).await
}

/// Start a test of an identity provider.
///
/// It is finished like a sign-in, but returns the claims that arrive and the roles that would follow, tries a refresh, and
/// changes nothing. The provider can be disabled. Dry runs are not supported.
#[utoipa::path(post, path = "/api/v1/identity-providers/test", tag = "users", operation_id = "test_identity_provider",
    request_body = StartAuthorization, security(("token" = ["user.edit"])),
    responses(
        (status = 200, description = "The test waits for the person.", body = PendingAuthorization),
        (status = 424, description = "The identity provider is unreachable, or has refused the request.")))]
async fn test(State(service): State<Service>, caller: Caller, mutation: Mutation<StartAuthorization>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    // No command is decided here, which would validate the token and the permission again.
    let state = service.read_for_change(call.deadline).await?;
    caller.check(&state, service.now())?;
    caller.check_for_fleet(&state)?;
    Attempt::begin(&service, &call, body.provider, None).await?.start(body.redirect_uri.as_deref()).await
}

/// Finish a sign-in through an identity provider, or a test of one.
///
/// A browser sends it once, after the redirect. In the device flow, repeat it until the response has a session or a test. The
/// first sign-in of a person creates the user. Dry runs are not supported.
#[utoipa::path(post, path = "/api/v1/session/finish", tag = "session", operation_id = "finish_authorization",
    request_body = FinishAuthorization, security(()),
    responses(
        (status = 200, description = "The session or the test, or neither yet.", body = AuthorizationDetails),
        (status = 401, description = "The sign-in is refused. The problem document names the cause."),
        (status = 424, description = "The identity provider is unreachable, or a test has failed.")))]
async fn finish(State(service): State<Service>, request: Request) -> HandlerResult {
    let address = client_address(request.extensions().get().copied());
    let Mutation { call, body } = Mutation::<FinishAuthorization>::receive(request, &service, Actor::Founder).await?;
    let mut attempt = Attempt::begin(&service, &call, body.provider, Some(address)).await?;
    let Some(pending) = Pending::open(&attempt.key, body.authorization.expose()).filter(|it| it.provider == attempt.provider.id)
    else {
        return Err(attempt.refuse(Cause::WrongState.into()).await);
    };
    attempt.address.take_if(|_| pending.is_test);
    let callback = Callback {
        code: body.code.as_ref().map(Secret::expose),
        state: body.state.as_deref(),
        issuer: body.iss.as_deref(),
        error: body.error.as_deref(),
        error_description: body.error_description.as_deref(),
    };
    // A provider that sees a code again revokes the tokens of its first use, so it must not get one that is known to be used.
    if let Err(refusal) = pending.check(callback).and_then(|()| pending.authorization.check(&attempt.provider, attempt.began)) {
        return Err(attempt.refuse(refusal).await);
    }
    service.single_sign_on.finishes.charge(ClientNetwork::of(address))?;
    let progress = attempt.converse(async { attempt.discover().await?.finish(&pending, callback).await }).await?;
    let mut details = AuthorizationDetails::default();
    match progress {
        Progress::Waiting { is_too_fast } => details.result.slow_down = is_too_fast,
        Progress::Done(identity) if pending.is_test => {
            let confirmation_failure = attempt.try_confirmation(&identity).await;
            details.checks = Some(ProviderChecks { confirmation_failure, email_warning: attempt.email_warning(&identity) });
            details.result.test = Some(attempt.describe(identity));
        }
        Progress::Done(identity) => return attempt.sign_in(call, &pending, &identity, address, body.cookie).await,
    }
    Ok(response::secret(&service.authority.latest(), &details))
}

/// One request that involves a provider.
struct Attempt<'a> {
    service: &'a Service,
    provider: Arc<IdentityProvider>,
    key: ClusterKey,
    /// The address of a client that signs in. `None` in a test, whose failures are not recorded.
    address: Option<IpAddr>,
    began: Timestamp,
    deadline: Instant,
}

impl<'a> Attempt<'a> {
    async fn begin(service: &'a Service, call: &Call, provider: u64, address: Option<IpAddr>) -> Result<Self, Failure> {
        if call.dry_run || call.if_match.is_some() {
            return Err(Failure::malformed("This request supports neither dry_run nor If-Match."));
        }
        // A code can be redeemed only once, so a cluster without a leader should fail before that.
        service.token_refresh.refresh(service, call.deadline).await?;
        let (state, id) = (service.authority.latest(), IdentityProviderId(provider));
        let provider = Arc::clone(state.identity_providers().get(id).ok_or_else(|| Failure::not_found(id.into(), &state))?);
        Ok(Self { service, provider, key: service.current_key(), address, began: service.now(), deadline: call.deadline })
    }

    async fn discover(&self) -> Result<Provider<'_>, Refusal> {
        let service = self.service;
        let (http, clock, entropy) = (service.sender.http_client(), &*service.clock, &*service.entropy);
        Provider::discover(Parts { http, clock, entropy, cluster_key: &self.key }, &self.provider.configuration).await
    }

    /// Runs requests to the provider, within the limits of this node.
    async fn converse<T>(&self, requests: impl Future<Output = Result<T, Refusal>>) -> Result<T, Failure> {
        let share =
            self.address.map(|address| self.service.single_sign_on.shares.acquire(ClientNetwork::of(address))).transpose()?;
        let permit = self.service.single_sign_on.conversations.try_acquire();
        let permit = permit.map_err(|_| Failure::at_limit(PROVIDER_REQUESTS_MAX, "concurrent requests to identity providers"))?;
        let result = self.in_time(requests).await;
        drop((permit, share));
        match result {
            Ok(result) => Ok(result),
            Err(refusal) => Err(self.refuse(refusal).await),
        }
    }

    async fn in_time<T>(&self, requests: impl Future<Output = Result<T, Refusal>>) -> Result<T, Refusal> {
        let reserve = RESERVE.min(self.deadline.saturating_duration_since(Instant::now()) / 4);
        let too_slow = |_| Err(Cause::Unreachable.because("it has not responded in time"));
        timeout_at(self.deadline - reserve, requests).await.unwrap_or_else(too_slow)
    }

    /// Uses the refresh token of a test as the leader would. Returns why the user would not keep the roles.
    async fn try_confirmation(&self, identity: &Identity) -> Option<String> {
        let configuration = &self.provider.configuration;
        let mut token = identity.sealed_refresh_token.clone()?;
        let before = identity.for_ledger(configuration, self.began);
        let refreshed = self.in_time(async { self.discover().await?.refresh(&before.subject, &mut token).await }).await;
        let after = match refreshed {
            Ok(refreshed) => refreshed.for_ledger(configuration, self.began),
            Err(refusal) => return Some(refusal.to_string()),
        };
        let group = before.groups.symmetric_difference(&after.groups).find(|group| configuration.groups.contains_key(*group))?;
        let change = if before.groups.contains(group) { "lacks" } else { "adds" };
        Some(format!(
            "the refresh {change} the group “{group}”. Let the provider send the same groups in ID tokens and in UserInfo"
        ))
    }

    fn email_warning(&self, identity: &Identity) -> Option<String> {
        let configuration = &self.provider.configuration;
        let cause = if identity.has_ignored_email(configuration) {
            "the provider marks the e-mail address as unverified. Let it send email_verified as true. If people cannot change their \
             own address there, you can instead trust unverified addresses in Bursar's settings of the provider"
        } else if identity.for_ledger(configuration, self.began).email.is_empty() {
            "the provider sends no e-mail address. Allow the scope email there"
        } else {
            return None;
        };
        Some(format!("The user would get no alert mails: {cause}."))
    }

    async fn start(&self, redirect_uri: Option<&str>) -> HandlerResult {
        let redirect_uri = redirect_uri.map(|uri| Url::parse("redirect_uri", uri).ok().filter(Url::is_confidential));
        let invalid = || FieldError::new("/redirect_uri", "must be an https URL, or an http URL on the browser's own machine");
        let redirect_uri = redirect_uri.map(|uri| uri.ok_or_else(invalid)).transpose()?;
        let start =
            async { self.discover().await?.start(self.provider.id, redirect_uri.as_ref().map(Url::as_str), self.began).await };
        let Started { mut pending, url, device } = self.converse(start).await?;
        pending.is_test = self.address.is_none();
        let body = PendingAuthorization {
            authorization: Secret::new(pending.seal(&self.key, &*self.service.entropy)),
            url,
            user_code: device.as_ref().map(|(code, _)| escape_control(code).into_owned()),
            interval_seconds: device.map(|(_, seconds)| seconds),
            expires_in_seconds: pending.authorization.expires_at.since_ms(self.began) / 1_000,
        };
        Ok(response::secret(&self.service.authority.latest(), &body))
    }

    fn describe(&self, identity: Identity) -> ProviderTest {
        let (state, configuration) = (self.service.authority.latest(), &self.provider.configuration);
        let Preview { user, name, grants, refusal } =
            identity_provider::preview(&state, &self.provider, &identity.for_ledger(configuration, self.began));
        ProviderTest {
            user_name: name.to_string(),
            is_new_user: user.is_none(),
            groups: identity.groups(configuration).into_iter().collect(),
            grants: grants.into_iter().map(|grant| Grant::of(&state, grant)).collect(),
            has_refresh_token: identity.sealed_refresh_token.is_some(),
            refusal: refusal.map(|refusal| refusal.to_string()),
            claims: identity.claims.into_iter().collect(),
        }
    }

    async fn sign_in(&self, call: Call, pending: &Pending, identity: &Identity, address: IpAddr, cookie: bool) -> HandlerResult {
        let claims = Box::new(identity.for_ledger(&self.provider.configuration, self.began));
        let (provider, authorization) = (self.provider.id, pending.authorization);
        let command = |session| Command::SignIn { provider, authorization, claims: claims.clone(), session }.into();
        bursar_net::point!("sign-in.verified");
        let result = self.service.start_session(Call { actor: self.service.own_actor(), ..call }, address, command).await?;
        if let Err(Rejection::SingleSignOnRefused { refusal }) = result.outcome() {
            if refusal.cause == Cause::NoGroup {
                self.withdraw_roles(claims).await;
            }
            return Err(self.refuse(refusal.clone()).await);
        }
        self.service.respond_with_session(result, cookie, |state, session| {
            response::secret(state, &AuthorizationResult { session: Some(session), ..AuthorizationResult::default() })
        })
    }

    /// A known user who has left all groups loses the roles now, not only with the next confirmation.
    async fn withdraw_roles(&self, claims: Box<Claims>) {
        let confirmation = |state: &domain::State| {
            let (user, external) = identity_provider::user_with_subject(state, self.provider.id, &claims.subject)?;
            (!user.grants.is_empty()).then_some((user.id, external.confirmed_at?))
        };
        if let Some((user, previous)) = confirmation(&self.service.authority.latest()) {
            self.service.report(Command::Confirm { user, previous, response: Ok(claims) }.into(), self.deadline).await;
        }
    }

    /// Records the refusal of a sign-in, and returns the response.
    async fn refuse(&self, refusal: Refusal) -> Failure {
        let (service, provider) = (self.service, self.provider.id);
        let Some(address) = self.address else { return Failure::provider_test_failed(&refusal) };
        tracing::info!(provider = provider.0, %address, %refusal, "single sign-on refused");
        if let Some(unreported) = service.single_sign_on.reports.admit(provider, refusal.cause, self.began) {
            let command =
                Command::ReportRefusal { provider, refusal: refusal.clone(), address: Some(address.to_string()), unreported };
            service.report(command.into(), self.deadline).await;
        }
        Failure::single_sign_on_refused(refusal, &service.authority.latest())
    }
}
