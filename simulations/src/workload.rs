//! API clients: carry out the plan's operations over REST, and record what they observe.
//!
//! Each client sends one request at a time. It records every response for the checks in [`crate::checks::history`]; without a response,
//! the outcome stays unknown. Each name is used once, so that a name identifies the write that set it.

mod authority_backups;
mod backups;
mod certificates;
mod destinations;
mod devices;
mod dispatch;
mod dry_runs;
pub mod followers;
mod housekeeping;
mod mirrors;
mod moves;
mod notifications;
mod observations;
mod outcome;
pub mod overview;
mod permissions;
mod requests;
pub mod restic;
mod retention;
mod revocations;
mod servers;
mod upgrades;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bursar_backup::SecretKeys;
use bursar_domain::{Actor, Cursor, Epoch, Hash, ObjectRef, RequestId, Revision, TokenId};
use bursar_wire::client::{self, Client, ClientError};
use bursar_wire::problem::Fate;
use tokio::time::Instant;

use crate::checks::history::{History, Moment};
use crate::checks::invariants::InvariantViolation;
use crate::checks::secrets::Secrets;
use crate::system::fleet::ClientFactory;
use crate::system::releases::Publisher;
use backups::Device;
use permissions::{Account, Session, Token};
use revocations::Revocations;

pub(crate) use authority_backups::AuthorityBackup;
pub use backups::{Acknowledged, Backups};
pub(crate) use devices::{ENROLLMENT_KEY, GROUP};
pub(crate) use mirrors::OFFSITE;
pub(crate) use moves::DESTINATION;
pub use outcome::OperationOutcome;

/// The problem code for removing an object that others need.
const IN_USE: &str = "in_use";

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
    services: Mutex<BTreeMap<u32, Token>>,
    /// The users, by their number in the plan.
    accounts: Mutex<BTreeMap<u32, Account>>,
    revocations: Mutex<Revocations>,
    claims: Mutex<Vec<Claim>>,
    /// The codes of the problems that clients have received since the last check.
    problem_codes: Mutex<BTreeSet<String>>,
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
    /// The client of a request was told that it was not carried out, or has asked for a dry run. It must leave no record.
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
            revocations: Mutex::default(),
            claims: Mutex::default(),
            problem_codes: Mutex::default(),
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

    /// The next check of the invariants fails.
    pub(crate) fn report(&self, invariant: &str, detail: impl fmt::Display) {
        self.shared.report(invariant, detail);
    }

    /// Returns the codes of the problems received since the last call. An operation can consist of several requests.
    pub(crate) fn take_problem_codes(&self) -> BTreeSet<String> {
        std::mem::take(&mut *self.shared.problem_codes())
    }

    /// What storage servers have acknowledged so far.
    pub fn backups(&self) -> MutexGuard<'_, Backups> {
        self.shared.backups()
    }

    /// The nodes of this epoch have stopped, and the records after `kept` may be lost.
    pub(crate) fn end_epoch(&self, epoch: Epoch, kept: Revision) {
        self.shared.revocations().end_epoch(epoch, kept);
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
        let Err(ClientError::Problem { problem, request: key, .. }) = response else { return };
        self.problem_codes().insert(problem.code.clone());
        if let Some(key) = key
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

    fn problem_codes(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.problem_codes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn backups(&self) -> MutexGuard<'_, Backups> {
        self.backups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn objects(&self) -> MutexGuard<'_, BTreeMap<u32, u64>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn services(&self) -> MutexGuard<'_, BTreeMap<u32, Token>> {
        self.services.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn revocations(&self) -> MutexGuard<'_, Revocations> {
        self.revocations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accounts(&self) -> MutexGuard<'_, BTreeMap<u32, Account>> {
        self.accounts.lock().unwrap_or_else(PoisonError::into_inner)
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

fn request(key: &str) -> RequestId {
    RequestId::parse(key).expect("a short key of visible characters")
}

fn path_of(id: u64) -> String {
    format!("destinations/{id}")
}

fn cursor_of(text: &str) -> Cursor {
    text.parse().expect("the API returns valid cursors")
}
