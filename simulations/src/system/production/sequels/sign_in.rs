//! Sequels about single sign-on and second factors.

use std::time::Duration;

use bursar_net::TotpKey;
use bursar_wire::client::{Answer, Change, Client, ClientError};
use bursar_wire::query::ReadQuery;
use bursar_wire::session::StartedSession;
use bursar_wire::single_sign_on::{AuthorizationResult, PendingAuthorization};
use bursar_wire::tokens::IssuedToken;
use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::{Attempt, Operator, id_in};
use crate::faults::nemesis::run_fault;
use crate::faults::points::{CONFIRMATION_RECEIVED, Crash, SIGN_IN_VERIFIED};
use crate::plan::{Fault, FaultKind};
use crate::system::fleet::LeadershipTransfer;
use crate::system::identity_provider::{CLIENT_ID, CLIENT_SECRET, ISSUER, REFRESH_TOKEN};

const CONFIRMATION: Duration = Duration::from_secs(20);
/// The time of the ledger can run slower than the real one while it waits for a clock.
const CLOCK_ERROR: Duration = Duration::from_secs(3);
const OUTAGE_MS: u64 = 300;
const ALERT: &str = "identity_provider_failing";
const PERSON: &str = "person-1";
const PASSWORD: &str = "password-of-the-user-with-a-second-factor";
const TOTP_KEY: &str = "N5XGKIDLMV4SAZTPOIQGC3DMEBZWKZLE";
const TOTP_STEP: Duration = Duration::from_secs(30);
/// The built-in role of system administrators.
const ADMINISTRATOR: u64 = 1;

impl Operator<'_> {
    /// A sign-in starts one session. A token loses its rights in time, whatever fails while the person leaves the group.
    pub(super) async fn sign_in_through_provider(&self, crash: Crash) -> Attempt {
        let provider = &self.fleet.receivers.identity_provider;
        self.fleet.secrets.text("the secret of the OpenID client", CLIENT_SECRET, &[]);
        self.fleet.secrets.text("a refresh token", REFRESH_TOKEN, &[]);
        let set_groups = |groups: &[&'static str]| provider.directory().people.insert(PERSON.to_owned(), groups.to_vec());
        let settings = json!({
            "name": "provider", "issuer": ISSUER, "client_id": CLIENT_ID, "client_secret": CLIENT_SECRET,
            "confirmation_seconds": CONFIRMATION.as_secs(),
        });
        let id = id_in(self.post("identity-providers", settings).await?)?;
        let path = format!("identity-providers/{id}");
        self.client.patch(&path, &json!({ "groups": { "admins": [{ "role": ADMINISTRATOR }] } }), Change::default()).await?;

        set_groups(&["admins"]);
        let callback = self.callback(id).await?;
        let finished: AuthorizationResult =
            self.once_at_all_nodes("session/finish", &callback, "single_sign_on_refused").await?.json()?;
        let session = self.client_with(finished.session.and_then(|session| session.secret).ok_or("there is no session")?);
        let issued: IssuedToken = session.post("tokens", &json!({ "name": "script" }), Change::default()).await?.json()?;
        let token = self.client_with(issued.secret);
        let read = async || token.get("users", &ReadQuery::default()).await;
        self.transfer_leadership_during_refresh().await?;
        sleep(2 * CONFIRMATION).await;
        self.until("the token is confirmed", async || Ok(read().await.map(|_| true)?)).await?;

        provider.directory().is_down = true;
        sleep(CONFIRMATION + CLOCK_ERROR).await;
        self.refused(read().await, &["not_confirmed"])?;
        self.until_alert(ALERT).await?;
        provider.directory().is_down = false;
        self.until("the alert ends", async || Ok(!self.is_firing(ALERT).await?)).await?;
        self.until("the token works again", async || Ok(read().await.map(|_| true)?)).await?;

        // The new refresh token is lost with the leader, so the provider refuses the next one.
        set_groups(&[]);
        tokio::join!(biased; self.crash_leader_at(CONFIRMATION_RECEIVED, crash), sleep(CONFIRMATION + CLOCK_ERROR));
        self.until_leader().await?;
        self.refused(read().await, &["not_confirmed", "permission_missing"])?;
        let anonymous = self.clients.client_with(None);
        self.refused(
            anonymous.post("session/finish", &self.callback(id).await?, Change::default()).await,
            &["single_sign_on_refused"],
        )?;

        set_groups(&["admins"]);
        let (callback, nodes) = (self.callback(id).await?, self.anonymous_clients());
        let interrupted = join_all(nodes.iter().map(|node| node.post("session/finish", &callback, Change::default())));
        let ((), responses) = tokio::join!(biased; self.crash_leader_at(SIGN_IN_VERIFIED, crash), interrupted);
        if responses.iter().flatten().count() > 1 {
            return Err("one authorization has started several sessions".into());
        }
        self.until_leader().await?;
        anonymous.post("session/finish", &self.callback(id).await?, Change::default()).await?;
        read().await?;

        self.client.delete(&path, Change::default()).await?;
        self.refused(read().await, &["unauthenticated", "credential_revoked"])
    }

    /// Each code starts one session, also if it arrives at all nodes at once.
    pub(super) async fn require_second_factor(&self) -> Attempt {
        self.fleet.secrets.text("the password of a user with a second factor", PASSWORD, &[]);
        self.fleet.secrets.text("the key of a second factor", TOTP_KEY, &[]);
        let require =
            async |on: bool| self.client.put("sign-in-policy", &json!({ "requires_second_factor": on }), Change::default()).await;
        let user = id_in(self.post("users", json!({ "name": "careful", "password": PASSWORD })).await?)?;
        require(true).await?;
        let with = |field: &str, value: Value| json!({ "user": "careful", "password": PASSWORD, field: value });
        let code = || TotpKey::parse(TOTP_KEY).expect("base32").code_at(self.clients.now().0).into();
        let anonymous = self.clients.client_with(None);
        let sign_in = async |body: Value| anonymous.post("session", &body, Change::default()).await;

        self.refused(sign_in(with("code", Value::Null)).await, &["second_factor_required"])?;
        let started: StartedSession =
            sign_in(with("new_second_factor", json!({ "key": TOTP_KEY, "code": code() }))).await?.json()?;
        self.refused(sign_in(with("code", Value::Null)).await, &["code_required"])?;
        sleep(TOTP_STEP).await;
        self.once_at_all_nodes("session", &with("code", code()), "code_refused").await?;
        let recovery_code = started.recovery_codes.and_then(|mut codes| codes.pop()).ok_or("there are no recovery codes")?;
        self.once_at_all_nodes("session", &with("code", recovery_code.expose().into()), "code_refused").await?;

        self.act(&format!("users/{user}/remove-second-factor")).await?;
        require(false).await?;
        sign_in(with("code", Value::Null)).await?;
        self.client.delete(&format!("users/{user}"), Change::default()).await?;
        Ok(())
    }

    /// Only the former leader then has the new refresh token.
    async fn transfer_leadership_during_refresh(&self) -> Attempt {
        let refresh = self.fleet.receivers.identity_provider.slow_refresh();
        timeout(3 * CONFIRMATION, refresh).await.map_err(|_| "the leader does not confirm the user")?;
        if self.state().authority_nodes().iter().filter(|row| row.is_voter()).count() > 1 {
            *self.fleet.last_transfer() = Some(LeadershipTransfer::Running);
            self.post("cluster/transfer-leadership", json!({})).await?;
            *self.fleet.last_transfer() = Some(LeadershipTransfer::EndedAt(Instant::now()));
        }
        Ok(())
    }

    /// Starts a sign-in, and returns the request that finishes it.
    async fn callback(&self, provider: u64) -> Attempt<Value> {
        let start = json!({ "provider": provider, "redirect_uri": "https://console.invalid/callback" });
        let pending: PendingAuthorization =
            self.clients.client_with(None).post("session/authorize", &start, Change::default()).await?.json()?;
        let (state, code) = self.fleet.receivers.identity_provider.authorize(&pending.url, PERSON);
        Ok(json!({ "provider": provider, "authorization": pending.authorization, "state": state, "code": code }))
    }

    /// Three clients that begin with different nodes.
    fn anonymous_clients(&self) -> Vec<Client> {
        let factory = |node| self.fleet.client_factory(&format!("sign-in-{node}"), self.system.credentials(), node);
        (0..3).map(|node| factory(node).client_with(None)).collect()
    }

    /// Sends a request through all those clients at once. Exactly one must succeed.
    async fn once_at_all_nodes(&self, path: &str, body: &Value, refusal: &str) -> Attempt<Answer> {
        let clients = self.anonymous_clients();
        let mut responses: Vec<Result<Answer, ClientError>> =
            join_all(clients.iter().map(|client| client.post(path, body, Change::default()))).await;
        let accepted = responses.remove(responses.iter().position(Result::is_ok).unwrap_or_default())?;
        responses.into_iter().try_for_each(|response| self.refused(response, &[refusal]))?;
        Ok(accepted)
    }

    /// Gives up if the leader does not pass the point, for example because it has lost the leadership.
    async fn crash_leader_at(&self, point: &str, crash: Crash) {
        let Some(host) = self.fleet.leader().map(|leader| &leader.location.host) else { return };
        let kind = FaultKind::CrashAtPoint { host: host.name().to_owned(), point: point.to_owned(), nth: 1, crash };
        let fault = Fault { at_ms: self.simulation.plan.duration_ms, for_ms: OUTAGE_MS, kind };
        if timeout(CONFIRMATION, run_fault(self.simulation, self.system, &fault)).await.is_err() {
            host.repair();
        }
    }

    async fn until_leader(&self) -> Attempt {
        self.until("a leader serves reads", async || self.get("sign-in-policy").await.map(|_| true)).await
    }
}
