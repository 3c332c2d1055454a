//! A task of the leader: asks identity providers whether their users may stay signed in, and in which groups they are now.
//!
//! A refresh token may work only once. So a node finishes the confirmations that it has begun even if it loses the leadership, and
//! forwards their results. The new leader waits for those before it begins.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bursar_domain::{
    Actor, IdentityProviderId, ObjectRef, Timestamp, UserId,
    channel::SealedSecret,
    identity_provider::{Cause, Command, IdentityProvider, Refusal},
    plan::confirmations::{due, is_in_use},
};
use bursar_host::World;
use bursar_macros::boxed;
use bursar_net::{ClusterKey, TaskSet};
use bursar_oidc::{Parts, Provider};
use bursar_protocol::cluster_key_at;
use bursar_raft::{Consistency, Node, internal_submission};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const LEDGER_TIMEOUT: Duration = Duration::from_secs(10);
/// The users of a provider that are confirmed at the same time.
const CONCURRENCY: usize = 8;
/// The longest time between two probes of a provider, and for which it can fail without an alert.
const PATIENCE_MAX: Duration = Duration::from_secs(60);
/// The longest time for which a new leader waits for the results of the former one. It exceeds the timeout of the request for new tokens.
const HANDOVER_MAX: Duration = Duration::from_secs(7);

#[derive(Clone)]
pub(crate) struct Confirmer {
    pub(crate) node: Node,
    pub(crate) world: World,
    pub(crate) cluster_key: ClusterKey,
}

/// The users whose last attempt has failed, each with the confirmation that it was based on, and its newest refresh token.
type Retries = BTreeMap<UserId, (Timestamp, SealedSecret)>;

enum Round {
    /// Nothing new is known about the provider.
    Idle,
    Succeeded,
}

struct Attempt {
    user: UserId,
    subject: String,
    previous: Timestamp,
    token: SealedSecret,
}

impl Confirmer {
    /// One task for each provider, so that a slow one delays only its own users.
    #[boxed]
    pub(crate) async fn run(&self) -> ! {
        let (mut tasks, mut served) = (TaskSet::new(), BTreeSet::new());
        loop {
            sleep(CHECK_INTERVAL).await;
            while tasks.try_join_next().is_some() {}
            for provider in self.node.latest().identity_providers().iter().filter(|provider| served.insert(provider.id)) {
                tasks.spawn(self.clone().serve(provider.id));
            }
        }
    }

    /// Ends when the provider is removed.
    async fn serve(self, id: IdentityProviderId) {
        let mut retries = Retries::new();
        let mut succeeded_at = Instant::now();
        let mut failing_since = None;
        let mut last_term = None;
        loop {
            let term = self.node.wait_for_leadership().await;
            let Some(provider) = self.node.latest().identity_providers().get(id).cloned() else { return };
            let confirmation = Duration::from_millis(provider.configuration.confirmation_ms());
            if last_term.replace(term) != Some(term) {
                failing_since = None;
                sleep((confirmation / 6).min(HANDOVER_MAX)).await;
                continue;
            }
            let patience = (confirmation / 3).min(PATIENCE_MAX);
            let is_probe_due = provider.failure.is_some() || succeeded_at.elapsed() >= patience;
            match self.round(&provider, &mut retries, is_probe_due).await {
                Ok(Round::Idle) => failing_since = None,
                Ok(Round::Succeeded) => {
                    (succeeded_at, failing_since) = (Instant::now(), None);
                    if provider.failure.is_some() {
                        self.submit(id.into(), Command::ReportRecovery { provider: id }).await;
                    }
                }
                Err(refusal) => {
                    warn!(provider = id.0, %refusal, "cannot confirm users, retrying");
                    let is_known = provider.failure.as_ref().is_some_and(|known| known.cause == refusal.cause);
                    if failing_since.get_or_insert_with(Instant::now).elapsed() >= patience && !is_known {
                        failing_since = None;
                        let report = Command::ReportRefusal { provider: id, refusal, address: None, unreported: 0 };
                        self.submit(id.into(), report).await;
                    }
                }
            }
            // Ten attempts fit into the time between the first one and the end of a confirmation.
            sleep((confirmation / 15).clamp(CHECK_INTERVAL, 10 * CHECK_INTERVAL)).await;
        }
    }

    /// Confirms the users that are due, and returns the last failure. Without any, a probe reads the discovery document.
    async fn round(&self, row: &IdentityProvider, retries: &mut Retries, is_probe_due: bool) -> Result<Round, Refusal> {
        let mut users = due(&self.node.latest(), row, self.node.time().ledger);
        // Users who keep failing must not hold up the others.
        users.sort_by_key(|user| retries.contains_key(user));
        let is_needed = is_in_use(&self.node.latest(), row) || row.failure.is_some();
        if !is_needed || users.is_empty() && !is_probe_due {
            return Ok(Round::Idle);
        }
        let (world, cluster_key) = (&self.world, &cluster_key_at(&self.cluster_key, &self.node.latest()));
        let parts = Parts { http: world.sender.http_client(), clock: &*world.clock, entropy: &*world.entropy, cluster_key };
        let provider = Provider::discover(parts, &row.configuration).await?;
        let mut result = Ok(Round::Succeeded);
        for users in users.chunks(CONCURRENCY) {
            // A refresh token may work only once, so a leader that cannot store the next one must not use it.
            let read = self.node.read(Consistency::Linearizable, None, Instant::now() + LEDGER_TIMEOUT).await;
            if read.is_err() || self.node.leader() != Some(self.node.id()) {
                return result.map(|_| Round::Idle);
            }
            drop(read);
            let mut attempts: Vec<_> = users.iter().filter_map(|user| self.attempt(*user, retries.remove(user))).collect();
            let confirmed = join_all(attempts.iter_mut().map(|attempt| self.confirm(&provider, row, attempt))).await;
            let failed = attempts.into_iter().zip(&confirmed).filter(|(_, result)| result.is_err());
            retries.extend(failed.map(|(attempt, _)| (attempt.user, (attempt.previous, attempt.token))));
            let is_down = !confirmed.is_empty()
                && confirmed.iter().all(|it| it.as_ref().is_err_and(|refusal| refusal.cause == Cause::Unreachable));
            result = confirmed.into_iter().find_map(Result::err).map_or(result, Err);
            if is_down {
                break;
            }
        }
        result
    }

    /// `None` if the user can no longer be confirmed.
    fn attempt(&self, user: UserId, retry: Option<(Timestamp, SealedSecret)>) -> Option<Attempt> {
        let external = self.node.latest().users().get(user)?.external.clone()?;
        let previous = external.confirmed_at?;
        let token =
            retry.filter(|(based_on, _)| *based_on == previous).map(|(_, token)| token).or(external.sealed_refresh_token)?;
        Some(Attempt { user, subject: external.subject, previous, token })
    }

    async fn confirm(&self, provider: &Provider<'_>, row: &IdentityProvider, attempt: &mut Attempt) -> Result<(), Refusal> {
        let Attempt { user, previous, .. } = *attempt;
        let asked_at = self.node.time().ledger;
        let response = match provider.refresh(&attempt.subject, &mut attempt.token).await {
            Ok(identity) => Ok(Box::new(identity.for_ledger(&row.configuration, asked_at))),
            Err(refusal) if matches!(refusal.cause, Cause::Denied | Cause::WrongSubject | Cause::TooManyGroups) => Err(refusal),
            // The provider has said nothing about the user, whose confirmation runs out unless a later attempt succeeds.
            Err(failure) => return Err(failure),
        };
        bursar_net::point!("confirmation.received");
        self.submit(user.into(), Command::Confirm { user, previous, response }).await;
        Ok(())
    }

    /// Retries until the command is decided, because it can have the only copy of a new refresh token.
    async fn submit(&self, object: ObjectRef, command: Command) {
        let submission =
            internal_submission(Actor::AuthorityNode(self.node.id()), self.node.latest().revision(), object, command.into());
        while let Err(error) = self.node.submit(submission.clone(), Instant::now() + LEDGER_TIMEOUT).await {
            debug!(command = %submission.command, %error, "proposal not decided, retrying");
            sleep(CHECK_INTERVAL).await;
        }
    }
}
