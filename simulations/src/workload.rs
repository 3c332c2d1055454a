//! API clients: carry out the plan's operations over REST, and record what they observe.
//!
//! Each client sends one request at a time. It records every response for the checks in [`crate::checks::history`]; without a response,
//! the outcome stays unknown. Each name is used once, so that a name identifies the write that set it.

mod authority_backups;
mod backups;
mod certificates;
mod devices;
pub mod followers;
mod housekeeping;
mod moves;
mod notifications;
mod observations;
pub mod overview;
mod permissions;
pub mod restic;
mod retention;
mod upgrades;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use bursar_backup::SecretKeys;
use bursar_domain::{Actor, Cursor, DestinationId, Effect, Hash, ObjectRef, RequestId, Revision, TokenId};
use bursar_wire::alerts::{AcknowledgeAlerts, Alert};
use bursar_wire::client::{self, Client, ClientError};
use bursar_wire::destinations::{CreateDestination, Destination, EditDestination};
use bursar_wire::page::Page;
use bursar_wire::problem::{Fate, Problem};
use bursar_wire::query::{ListQuery, ReadQuery};
use bursar_wire::servers::{EditServer, MaintainServer};
use bursar_wire::store_points::{EditStorePoint, StorePoint};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::checks::history::{
    Change, Client as ClientId, History, Moment, NOT_FOUND, Read, ReadConsistency, ReturnedObject, Write, WriteEnd, WriteResponse,
};
use crate::checks::invariants::InvariantViolation;
use crate::checks::secrets::Secrets;
use crate::plan::{Action, Operation};
use crate::system::fleet::ClientFactory;
use crate::system::releases::Publisher;
use backups::Device;
use permissions::{Account, Service, Session};

pub(crate) use authority_backups::AuthorityBackup;
pub use backups::{Acknowledged, Backups};
pub(crate) use devices::{ENROLLMENT_KEY, GROUP};

/// The site of all destinations.
const SITE: u64 = 1;
/// The duration of a maintenance, in seconds.
const MAINTENANCE_S: u64 = 15;
/// The id of an alert that never exists.
const UNKNOWN_ALERT: u64 = u32::MAX as u64;
/// The problem code for removing an object that others need.
const IN_USE: &str = "in_use";
/// Shorter than an election, so that nodes must say what has become of a request before they know it.
const IMPATIENT_TIMEOUT: Duration = Duration::from_millis(700);

/// The clients of a run.
pub struct Workload {
    shared: Arc<Shared>,
}

struct Shared {
    begun: Instant,
    /// The token that all clients use, except services and users.
    actor: Actor,
    /// The release that all machines run at the beginning.
    first_release: u32,
    history: Mutex<History>,
    /// For each restore or recovery: a revision that it has kept, and the time at which it was complete.
    losses: Mutex<Vec<(Revision, Moment)>>,
    /// Opens the backups of the authority.
    backup_keys: OnceLock<SecretKeys>,
    /// The secrets that no response may contain.
    secrets: Secrets,
    /// The id of each object, by its number in the plan.
    objects: Mutex<BTreeMap<u32, u64>>,
    /// The services that have a token, by the number of their client.
    services: Mutex<BTreeMap<u32, Service>>,
    /// The users, by their number in the plan.
    accounts: Mutex<BTreeMap<u32, Account>>,
    claims: Mutex<Vec<Claim>>,
    backups: Mutex<Backups>,
}

/// What must hold for a request. The invariants check it against the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// A request with `If-Match` is about to be sent. It may change the object only if the last change is the one that the client
    /// has read.
    IfMatch {
        request: RequestId,
        object: ObjectRef,
        /// The revision of the last change that the client has read.
        version: Revision,
    },
    /// A request with an invalid part is about to be sent. It must leave no record.
    Invalid { request: RequestId },
    /// A request that must be refused has ended.
    MustBeRefused { request: RequestId, outcome: OperationOutcome },
    /// A request has failed, and its client was told that it was not carried out. It must leave no record.
    NotDone { request: RequestId },
    /// A verified backup of the authority ends with this record.
    BackedUp { cursor: Cursor, head: Hash },
    /// A client has seen a violation by itself.
    Violated(InvariantViolation),
}

impl Workload {
    /// `begun` is the start of the simulation, and `token` the id of the token that all clients use.
    pub fn new(begun: Instant, token: u64, secrets: Secrets) -> Self {
        Self::of_release(0, begun, token, secrets)
    }

    /// Like [`new`](Self::new), for a fleet that starts with this release.
    pub fn of_release(first_release: u32, begun: Instant, token: u64, secrets: Secrets) -> Self {
        let shared = Shared {
            begun,
            actor: Actor::Token(TokenId(token)),
            first_release,
            history: Mutex::default(),
            losses: Mutex::default(),
            backup_keys: OnceLock::new(),
            secrets,
            objects: Mutex::default(),
            services: Mutex::default(),
            accounts: Mutex::default(),
            claims: Mutex::default(),
            backups: Mutex::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    pub fn worker(&self, number: u32, clients: ClientFactory) -> Worker {
        Worker {
            shared: Arc::clone(&self.shared),
            client: clients.client(),
            clients,
            number,
            writes_sent: 0,
            last_shown: None,
            versions: BTreeMap::new(),
            roles: BTreeMap::new(),
            session: None,
            branch_destination: None,
            publisher: None,
            devices: BTreeMap::new(),
            installations: 0,
            device: None,
        }
    }

    /// Returns the claims made since the last call.
    pub fn take_claims(&self) -> Vec<Claim> {
        std::mem::take(&mut *self.shared.claims())
    }

    /// What storage servers have acknowledged so far.
    pub fn backups(&self) -> MutexGuard<'_, Backups> {
        self.shared.backups()
    }

    /// Records that the cluster now runs without some of the records after `kept`.
    pub fn record_loss(&self, kept: Revision) {
        self.shared.losses().push((kept, self.shared.now()));
    }

    /// Everything that the clients have observed so far, except what may belong to lost records.
    pub fn history(&self) -> History {
        let mut history = self.shared.history().clone();
        self.shared.losses().iter().for_each(|(kept, at)| history.forget_after(*kept, *at));
        history
    }
}

impl Shared {
    fn now(&self) -> Moment {
        Moment(u64::try_from(self.begun.elapsed().as_nanos()).expect("a run ends within centuries"))
    }

    /// Checks a response for leaked secrets, and notes if it says that a change was not made. The request must not be repeated.
    fn check_response(&self, response: &Result<client::Answer, ClientError>) {
        self.check_for_leaks(response);
        if let Err(ClientError::Problem { problem, request: Some(key), .. }) = response
            && problem.status == 503
            && problem.fate == Some(Fate::NotDone)
        {
            self.claims().push(Claim::NotDone { request: request(key) });
        }
    }

    fn report(&self, invariant: &str, detail: impl fmt::Display) {
        self.claims().push(Claim::Violated(InvariantViolation::new(invariant, detail)));
    }

    fn check_for_leaks(&self, response: &Result<client::Answer, ClientError>) {
        match response {
            Ok(answer) => self.secrets.check_for_leaks("a response", &answer.body),
            Err(error) => self.secrets.check_for_leaks("an error", error.to_string().as_bytes()),
        }
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn losses(&self) -> MutexGuard<'_, Vec<(Revision, Moment)>> {
        self.losses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn claims(&self) -> MutexGuard<'_, Vec<Claim>> {
        self.claims.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn backups(&self) -> MutexGuard<'_, Backups> {
        self.backups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn objects(&self) -> MutexGuard<'_, BTreeMap<u32, u64>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn services(&self) -> MutexGuard<'_, BTreeMap<u32, Service>> {
        self.services.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accounts(&self) -> MutexGuard<'_, BTreeMap<u32, Account>> {
        self.accounts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationOutcome {
    Done,
    /// Refused, with this problem code.
    Refused(String),
    /// The outcome is unknown. Has the problem code if there was a response.
    Unknown(Option<String>),
    /// Not sent, because its object did not exist yet, or nothing had to be done.
    Skipped,
}

impl OperationOutcome {
    /// The outcomes of operations that were sent, as the first word of their `Display` form.
    pub const SENT: [&str; 3] = ["done", "refused", "unknown"];

    fn of(error: ClientError) -> Self {
        match error {
            ClientError::Problem { problem, .. } if is_refusal(&problem) => Self::Refused(problem.code),
            ClientError::Problem { problem, .. } => Self::Unknown(Some(problem.code)),
            _ => Self::Unknown(None),
        }
    }

    fn into_result(self) -> Result<(), Self> {
        if self == Self::Done { Ok(()) } else { Err(self) }
    }

    fn of_result(result: Result<(), Self>) -> Self {
        result.err().unwrap_or(Self::Done)
    }
}

impl fmt::Display for OperationOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Refused(code) => write!(f, "refused {code}"),
            Self::Unknown(Some(code)) => write!(f, "unknown {code}"),
            Self::Unknown(None) => f.write_str("unknown"),
            Self::Skipped => f.write_str("skipped"),
        }
    }
}

/// A client that carries out operations one after another.
pub struct Worker {
    shared: Arc<Shared>,
    client: Client,
    /// Creates the clients of services and users.
    clients: ClientFactory,
    number: u32,
    /// The number of writes sent so far.
    writes_sent: u64,
    /// The newest cursor in any response so far.
    last_shown: Option<Cursor>,
    /// The cursor of the last change of each object, as read last. Each is used for one change.
    versions: BTreeMap<u64, Cursor>,
    /// The role that this client has created last for each service.
    roles: BTreeMap<u32, u64>,
    /// The last session that this client has started.
    session: Option<Session>,
    /// The id of the destination that this client has created with limited permissions.
    branch_destination: Option<u64>,
    /// Signs the releases that this client adds.
    publisher: Option<Publisher>,
    /// The version of the app on each device.
    devices: BTreeMap<u32, String>,
    /// The number of releases that devices have tried to install.
    installations: u32,
    /// The device whose archive this client uses.
    device: Option<Device>,
}

impl Worker {
    /// Carries out an operation and records the responses.
    pub async fn carry_out(&mut self, Operation { action, subject, .. }: Operation) -> OperationOutcome {
        let known = self.shared.objects().get(&subject).copied();
        match (action, known) {
            (Action::Create, _) => self.create(subject).await,
            (Action::Change, Some(id)) => self.rename(id, None).await,
            (Action::ChangeImpatiently, Some(id)) => self.rename_impatiently(id).await,
            (Action::ChangeIfMatch, Some(id)) => self.rename_if_match(id).await,
            (Action::ReuseKey, Some(id)) => self.reuse_key(id).await,
            (Action::Remove, Some(id)) => self.remove(subject, id).await,
            (Action::Read, Some(id)) => self.read(id, ReadConsistency::Linearizable).await,
            (Action::ReadStale, Some(id)) => {
                self.read(id, ReadConsistency::Stale { min_revision: self.last_shown.map(|shown| shown.revision) }).await
            }
            (Action::Maintain, _) => {
                let body = MaintainServer { until: None, for_seconds: Some(MAINTENANCE_S), reason: String::new() };
                self.send_write(async |client, change| {
                    client.post(&format!("servers/{subject}/maintenance"), &body, change).await
                })
                .await
            }
            (Action::Activate, _) => {
                self.send_write(async |client, change| client.act(&format!("servers/{subject}/activate"), change).await).await
            }
            (Action::CloseStorePoint | Action::OpenStorePoint, _) => {
                let body = EditStorePoint { accepting_data: Some(action == Action::OpenStorePoint), ..EditStorePoint::default() };
                self.send_write(async |client, change| client.patch(&format!("store-points/{subject}"), &body, change).await)
                    .await
            }
            (Action::AcknowledgeAlerts, _) => {
                // Acknowledges all open alerts, or a single one, which may have been acknowledged with another note before.
                let (ids, filter) = if subject == 0 { (None, Some(String::new())) } else { (Some(vec![subject.into()]), None) };
                let body = AcknowledgeAlerts { ids, filter, note: self.next_name() };
                self.send_write(async |client, change| client.post("alerts/acknowledge", &body, change).await).await
            }
            (Action::AcknowledgeUnknown, _) => self.acknowledge_unknown().await,
            (Action::RenameServer, _) => {
                let body = EditServer { name: Some(self.next_name()), ..EditServer::default() };
                self.send_write(async |client, change| client.patch(&format!("servers/{subject}"), &body, change).await).await
            }
            (Action::RemoveStorePoint, _) => self.delete(&format!("store-points/{subject}")).await,
            (Action::RemoveServer, _) => self.remove_server(subject).await,
            (Action::IssueServiceToken, _) => self.issue_service_token(subject).await,
            (Action::ExtendRole, _) => self.edit_role(subject, &permissions::EXTENDED).await,
            (Action::ReduceRole, _) => self.edit_role(subject, &permissions::REDUCED).await,
            (Action::RemoveRole, _) => self.remove_role(subject).await,
            (Action::MoveDestination, _) => self.move_destination(subject.into()).await,
            (Action::UseServiceToken, _) => self.use_service_token(subject).await,
            (Action::CreateUser, _) => self.create_user(subject).await,
            (Action::ChangeGrants, _) => self.change_grants(subject).await,
            (Action::DisableUser, _) => self.disable_user(subject).await,
            (Action::RemoveUser, _) => self.remove_user(subject).await,
            (Action::ChangePassword, _) => self.change_password(subject).await,
            (Action::SignIn, _) => self.sign_in(subject).await,
            (Action::UseSession, _) => self.use_session(subject).await,
            (Action::ChangeOwnPassword, _) => self.change_own_password().await,
            (Action::UseOwnToken, _) => self.use_own_token(subject).await,
            (Action::AddRelease, _) => self.add_release(subject).await,
            (Action::StartUpgrade, _) => self.start_upgrade(subject).await,
            (Action::StartUpgradeEarly, _) => self.start_upgrade_early(subject).await,
            (Action::PauseUpgrade, _) => self.control_upgrade("pause").await,
            (Action::AbortUpgrade, _) => self.control_upgrade("abort").await,
            (Action::ExcludeFromUpgrade, _) => self.exclude_from_upgrade(subject).await,
            (Action::AcceptUpgradeCheck, _) => self.accept_upgrade_check(subject).await,
            (Action::FollowRemedies, _) => self.follow_remedies().await,
            (Action::CheckInDevice, _) => self.check_in_device(subject).await,
            (Action::SetRetention, _) => self.set_retention(subject).await,
            (Action::RenewCertificates, _) => self.renew_certificates(subject).await,
            (Action::RotateCa, _) => self.rotate_ca().await,
            (Action::AddChannel, _) => self.add_channel(subject).await,
            (Action::DisableChannel, _) => self.enable_channel(subject, false).await,
            (Action::EnableChannel, _) => self.enable_channel(subject, true).await,
            (Action::RemoveChannel, _) => self.remove_channel(subject).await,
            (Action::SetAlertDelay, _) => self.set_alert_delay(subject).await,
            (Action::SetNodeThreshold, _) => self.set_node_threshold(subject).await,
            (Action::RouteAlerts, _) => self.route_alerts(subject).await,
            (Action::MuteAlert, _) => self.mute_alert(subject).await,
            (Action::UnmuteAlert, _) => self.unmute_alert(subject).await,
            (Action::ReadOutbox, _) => self.read_outbox().await,
            (Action::PutObject, _) => OperationOutcome::of_result(self.put_object(subject).await),
            (Action::PutWithOldTicket, _) => OperationOutcome::of_result(self.put_with_old_ticket(subject).await),
            (Action::GetObject, _) => OperationOutcome::of_result(self.get_object(subject).await),
            (Action::DeleteObject, _) => OperationOutcome::of_result(self.delete_object(subject).await),
            (Action::MoveArchive, _) => OperationOutcome::of_result(self.move_archive(subject.into()).await),
            (Action::CancelMove, _) => OperationOutcome::of_result(self.cancel_move().await),
            (Action::DrainStorePoint, _) => self.drain(Some(subject.into()), None).await,
            (Action::DrainServer, _) => self.drain(None, Some(subject.into())).await,
            (Action::CancelDrain, _) => OperationOutcome::of_result(self.cancel_drain().await),
            (Action::BackUp | Action::Prune | Action::CheckRepository, _) => {
                OperationOutcome::of_result(self.run_restic(action, subject).await)
            }
            (Action::RollBack, _) => OperationOutcome::of_result(self.roll_back(subject).await),
            (Action::ReleaseTrash, _) => OperationOutcome::of_result(self.release_trash(subject).await),
            (Action::DeactivateDevice, _) => OperationOutcome::of_result(self.act_on_device("deactivate").await),
            (Action::ReactivateDevice, _) => OperationOutcome::of_result(self.act_on_device("reactivate").await),
            (Action::PurgeArchive, _) => OperationOutcome::of_result(self.purge_archive().await),
            (Action::DownloadBackup, _) => {
                OperationOutcome::of_result(self.take_backup(Duration::from_millis(subject.into())).await.map(drop))
            }
            (Action::DoChore, _) => OperationOutcome::of_result(self.do_chore(subject).await),
            (Action::SendInvalid, _) => self.send_invalid(subject).await,
            (Action::FollowAsService, _) => self.follow_as_service(subject).await,
            (Action::DeleteWithoutAccess, _) => OperationOutcome::of_result(self.delete_without_access(subject).await),
            (Action::WithdrawRelease, _) => self.withdraw_release(subject).await,
            // The object does not exist yet.
            (
                Action::Change
                | Action::ChangeImpatiently
                | Action::ChangeIfMatch
                | Action::ReuseKey
                | Action::Remove
                | Action::Read
                | Action::ReadStale,
                None,
            ) => OperationOutcome::Skipped,
        }
    }

    async fn create(&mut self, subject: u32) -> OperationOutcome {
        let name = self.next_name();
        let body = CreateDestination { name: name.clone(), site: Some(SITE), ..CreateDestination::default() };
        let client = self.client.clone();
        let (made, outcome) = self
            .write(Change::Make { name }, Effect::Created, None, async |change| client.post("destinations", &body, change).await)
            .await;
        if let Some(id) = made {
            self.shared.objects().insert(subject, id);
        }
        outcome
    }

    /// Renames an object. With a version, only if the object still has it.
    async fn rename(&mut self, id: u64, version: Option<Cursor>) -> OperationOutcome {
        self.rename_with(self.client.clone(), id, version).await
    }

    /// The nodes take turns.
    async fn rename_impatiently(&mut self, id: u64) -> OperationOutcome {
        self.rename_with(self.clients.client_of_one_node(self.writes_sent, IMPATIENT_TIMEOUT), id, None).await
    }

    async fn rename_with(&mut self, client: Client, id: u64, version: Option<Cursor>) -> OperationOutcome {
        let name = self.next_name();
        let body = EditDestination { name: Some(name.clone()), ..EditDestination::default() };
        let change = Change::Rename { object: object(id), name };
        let (path, if_match) = (path_of(id), version.map(|version| version.to_string()));
        let send = async |change| client.patch(&path, &body, client::Change { if_match, ..change }).await;
        self.write(change, Effect::Changed, Some(id), send).await.1
    }

    /// Renames an object if it is unchanged since this client last read it, which may be long ago.
    async fn rename_if_match(&mut self, id: u64) -> OperationOutcome {
        if !self.versions.contains_key(&id) {
            let read = self.read(id, ReadConsistency::Linearizable).await;
            if read != OperationOutcome::Done {
                return read;
            }
        }
        let version = self.versions.remove(&id).expect("it was read");
        self.shared.claims().push(Claim::IfMatch {
            request: request(&self.next_key()),
            object: object(id),
            version: version.revision,
        });
        self.rename(id, Some(version)).await
    }

    /// Renames an object, and after a success sends another rename with the same idempotency key.
    async fn reuse_key(&mut self, id: u64) -> OperationOutcome {
        let key = self.next_key();
        let renamed = self.rename(id, None).await;
        if renamed != OperationOutcome::Done {
            return renamed;
        }
        let body = EditDestination { name: Some(self.next_name()), ..EditDestination::default() };
        self.writes_sent += 1;
        let reused = client::Change { request_id: Some(key.clone()), ..client::Change::default() };
        let response = self.client.patch(&path_of(id), &body, reused).await;
        self.shared.check_for_leaks(&response);
        let epoch = self.last_shown.map(|shown| shown.epoch);
        match response {
            // The first rename may be lost.
            Ok(answer) if answer.revision.as_deref().map(|shown| cursor_of(shown).epoch) != epoch => OperationOutcome::Skipped,
            response => self.must_be_refused(&key, response.map_or_else(OperationOutcome::of, |_| OperationOutcome::Done)),
        }
    }

    fn must_be_refused(&self, key: &str, outcome: OperationOutcome) -> OperationOutcome {
        self.shared.claims().push(Claim::MustBeRefused { request: request(key), outcome: outcome.clone() });
        outcome
    }

    async fn acknowledge_unknown(&mut self) -> OperationOutcome {
        let unacknowledged: Page<Alert> = match self.list("alerts", "acknowledged=false").await {
            Ok(page) => page,
            Err(error) => return OperationOutcome::of(error),
        };
        if unacknowledged.items.is_empty() {
            return OperationOutcome::Skipped;
        }
        let ids = unacknowledged.items.iter().map(|alert| alert.id).chain([UNKNOWN_ALERT]).collect();
        let body = AcknowledgeAlerts { ids: Some(ids), filter: None, note: self.next_name() };
        let key = self.next_key();
        self.shared.claims().push(Claim::Invalid { request: request(&key) });
        let outcome = self.send_write(async |client, change| client.post("alerts/acknowledge", &body, change).await).await;
        self.must_be_refused(&key, outcome)
    }

    async fn remove_server(&mut self, id: u32) -> OperationOutcome {
        let path = format!("servers/{id}");
        let outcome = self.delete(&path).await;
        if outcome != OperationOutcome::Refused(IN_USE.to_owned()) {
            return outcome;
        }
        let store_points: Page<StorePoint> = match self.list("store-points", &format!("server={id}")).await {
            Ok(page) => page,
            Err(error) => return OperationOutcome::of(error),
        };
        for store_point in store_points.items {
            self.delete(&format!("store-points/{}", store_point.id)).await;
        }
        self.delete(&path).await
    }

    async fn delete(&mut self, path: &str) -> OperationOutcome {
        self.send_write(async |client, change| client.delete(path, change).await).await
    }

    async fn act(&mut self, path: &str) -> Result<(), OperationOutcome> {
        self.send_write(async |client, change| client.act(path, change).await).await.into_result()
    }

    async fn list<T: DeserializeOwned>(&self, path: &str, filter: &str) -> Result<Page<T>, ClientError> {
        let response = self.client.get(path, &ListQuery { filter: Some(filter.to_owned()), ..ListQuery::default() }).await;
        self.shared.check_response(&response);
        response?.json()
    }

    async fn remove(&mut self, subject: u32, id: u64) -> OperationOutcome {
        let (client, path) = (self.client.clone(), path_of(id));
        let change = Change::Remove { object: object(id) };
        let (removed, outcome) =
            self.write(change, Effect::Removed, Some(id), async |change| client.delete(&path, change).await).await;
        let mut objects = self.shared.objects();
        if removed.is_some() && objects.get(&subject) == Some(&id) {
            objects.remove(&subject);
        }
        outcome
    }

    /// Sends one write with its own idempotency key; the API client behind it retries on other nodes. Returns the changed object
    /// and the outcome.
    async fn write(
        &mut self,
        change: Change,
        effect: Effect,
        id: Option<u64>,
        send: impl AsyncFnOnce(client::Change) -> Result<client::Answer, ClientError>,
    ) -> (Option<u64>, OperationOutcome) {
        let key = self.next_key();
        self.writes_sent += 1;
        let request = request(&key);
        let called = self.shared.now();
        let response = send(client::Change { request_id: Some(key), ..client::Change::default() }).await;
        let at = self.shared.now();
        self.shared.check_response(&response);
        let mut changed = None;
        let (end, outcome) = match response {
            Ok(answer) => {
                let shown = self.shown(&answer);
                let returned = (effect != Effect::Removed).then(|| returned(&answer));
                let id = id.unwrap_or_else(|| destination(&answer).id);
                changed = Some(id);
                (WriteEnd::Done(WriteResponse { at, effect, object: object(id), shown, returned }), OperationOutcome::Done)
            }
            Err(error) => {
                let shown = self.shown_by(&error);
                match OperationOutcome::of(error) {
                    OperationOutcome::Refused(code) => {
                        (WriteEnd::Refused { at, code: code.clone(), shown }, OperationOutcome::Refused(code))
                    }
                    outcome => (WriteEnd::Unknown, outcome),
                }
            }
        };
        let write = Write { client: ClientId(self.number.into()), called, actor: self.shared.actor, request, change, end };
        self.shared.history().writes.push(write);
        (changed, outcome)
    }

    /// Sends a write that the checks know from the journal alone.
    async fn send_write(
        &mut self,
        send: impl AsyncFnOnce(&Client, client::Change) -> Result<client::Answer, ClientError>,
    ) -> OperationOutcome {
        let change = self.next_change();
        let response = send(&self.client, change).await;
        self.shared.check_response(&response);
        response.map_or_else(OperationOutcome::of, |_| OperationOutcome::Done)
    }

    async fn read(&mut self, id: u64, consistency: ReadConsistency) -> OperationOutcome {
        let query = match consistency {
            ReadConsistency::Linearizable => ReadQuery::default(),
            ReadConsistency::Stale { .. } => ReadQuery {
                consistency: Some(bursar_wire::query::Consistency::Stale),
                min_revision: self.last_shown.map(|shown| shown.to_string()),
                ..ReadQuery::default()
            },
        };
        let called = self.shared.now();
        let response = self.client.get(&path_of(id), &query).await;
        let at = self.shared.now();
        self.shared.check_response(&response);
        let (shown, returned, outcome) = match response {
            Ok(answer) => {
                self.versions.insert(id, version_of(&answer));
                (self.shown(&answer), Some(returned(&answer)), OperationOutcome::Done)
            }
            Err(error) => match (self.shown_by(&error), OperationOutcome::of(error)) {
                (Some(shown), outcome) if outcome == OperationOutcome::Refused(NOT_FOUND.to_owned()) => (shown, None, outcome),
                (_, outcome) => return outcome,
            },
        };
        let client = ClientId(self.number.into());
        self.shared.history().reads.push(Read { client, called, object: object(id), consistency, at, shown, returned });
        outcome
    }

    /// The revision of the state that a problem is based on, if it has one.
    fn shown_by(&mut self, error: &ClientError) -> Option<Revision> {
        let ClientError::Problem { problem, .. } = error else { return None };
        Some(self.note_shown(problem.revision.as_deref()?))
    }

    /// The revision of the state that a response shows.
    fn shown(&mut self, answer: &client::Answer) -> Revision {
        self.note_shown(answer.revision.as_deref().expect("every response has a revision"))
    }

    fn note_shown(&mut self, cursor: &str) -> Revision {
        let shown = cursor_of(cursor);
        self.last_shown = self.last_shown.max(Some(shown));
        shown.revision
    }

    /// The options of the next write, with its own idempotency key.
    fn next_change(&mut self) -> client::Change {
        let request_id = Some(self.next_key());
        self.writes_sent += 1;
        client::Change { request_id, ..client::Change::default() }
    }

    fn next_name(&self) -> String {
        format!("of client {}, {}", self.number, self.writes_sent)
    }

    fn next_key(&self) -> String {
        format!("client-{}-write-{}", self.number, self.writes_sent)
    }
}

fn object(id: u64) -> ObjectRef {
    ObjectRef::Destination(DestinationId(id))
}

fn request(key: &str) -> RequestId {
    RequestId::parse(key).expect("a short key of visible characters")
}

fn path_of(id: u64) -> String {
    format!("destinations/{id}")
}

fn destination(answer: &client::Answer) -> Destination {
    answer.json().expect("the response contains a destination")
}

fn returned(answer: &client::Answer) -> ReturnedObject {
    ReturnedObject { version: version_of(answer).revision, name: Some(destination(answer).name) }
}

fn version_of(answer: &client::Answer) -> Cursor {
    cursor_of(answer.etag.as_deref().expect("a destination has an entity tag"))
}

fn cursor_of(text: &str) -> Cursor {
    text.parse().expect("the API returns valid cursors")
}

/// Reports whether a problem means that the request was refused and will never take effect.
fn is_refusal(problem: &Problem) -> bool {
    let may_be_done = matches!(problem.fate, Some(Fate::Unknown | Fate::Done));
    (400..500).contains(&problem.status) && problem.status != 408 && problem.status != 429 && !may_be_done
}
