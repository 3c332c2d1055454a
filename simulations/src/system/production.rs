//! The production fleet in a simulation: sets it up, operates it, and checks it.

mod archives;
mod attempts;
mod emergencies;
mod mirrors;
mod notifications;
mod protection;
mod sequels;
mod tolerance;
mod upgrades;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bursar_net::{Files, MasterLicenseKey, tasks};
use bursar_wire::client::Client;
use futures_util::future::LocalBoxFuture;
use tokio::sync::{Mutex as AsyncMutex, RwLock};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use self::emergencies::Devices;
use crate::checks::exemptions::Exemption;
use crate::checks::history::{Limits, SearchResults};
use crate::checks::invariants::{Epochs, InvariantViolation, Invariants, Observers};
use crate::faults::injected_faults::InjectedFaults;
use crate::faults::nemesis::DueFault;
use crate::machine::network::HostId;
use crate::plan::clients::{BACKUP_OPERATOR, PROBE, SERVICE_FOLLOWER};
use crate::plan::{Accident, Action, Fault, FaultKind, Operation, Side};
use crate::simulation::{CHECK_INTERVAL, Simulation, SystemUnderTest};
use crate::system::fleet::{AuthorityNode, ClientCredentials, Fleet};
use crate::trace::journal_tracer::JournalTracer;
use crate::workload::followers::Follower;
use crate::workload::overview::Overview;
use crate::workload::{Claim, OperationOutcome, Worker, Workload};

/// The time limit for convergence after all faults have ended. It covers a detection window, an election, a few back-offs, and a
/// snapshot.
const CONVERGENCE: Duration = Duration::from_secs(90);
/// The polling interval while waiting for convergence.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The polling interval for records that retention could delete before the next check.
const RETENTION_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long the fleet must stay converged, in addition to a detection window.
const STABLE_FOR: Duration = Duration::from_secs(10);
/// The directory for scheduled backups, on all nodes.
const BACKUP_DIRECTORY: &str = "/var/backups";
/// The object that the probe creates. No plan uses the number.
const PROBE_OBJECT: u32 = u32::MAX;
/// The invariant for the history of the clients.
const LINEARIZABLE: &str = "linearizable";

/// The authority nodes and storage servers of a simulation, with their clients and invariants.
pub struct Production {
    license_key: Arc<MasterLicenseKey>,
    fleet: OnceLock<Fleet>,
    credentials: OnceLock<ClientCredentials>,
    workload: OnceLock<Workload>,
    followers: OnceLock<Vec<Follower>>,
    overview: OnceLock<Overview>,
    workers: Mutex<BTreeMap<u32, Arc<AsyncMutex<Worker>>>>,
    /// The API clients that repair faults, by the name of the affected process.
    operators: Mutex<BTreeMap<String, Client>>,
    /// The devices that back up during emergencies.
    devices: OnceLock<Devices>,
    /// Shared by repairs and irreversible operations, and exclusive during an emergency.
    irreversible: RwLock<()>,
    invariants: Mutex<Invariants>,
    epochs: Mutex<Epochs>,
    journal_tracer: Mutex<JournalTracer>,
}

impl Production {
    pub fn new() -> Self {
        Self {
            license_key: Arc::new(MasterLicenseKey::parse("BURSAR-SIMULATED-FLEET").expect("it is long enough")),
            fleet: OnceLock::new(),
            credentials: OnceLock::new(),
            workload: OnceLock::new(),
            followers: OnceLock::new(),
            overview: OnceLock::new(),
            workers: Mutex::default(),
            operators: Mutex::default(),
            devices: OnceLock::new(),
            irreversible: RwLock::default(),
            invariants: Mutex::default(),
            epochs: Mutex::default(),
            journal_tracer: Mutex::default(),
        }
    }

    async fn set_up(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let fleet = self.fleet.get_or_init(|| Fleet::install(simulation, &self.license_key));
        let credentials = fleet.set_up(&simulation.plan).await.map_err(|error| InvariantViolation::new("setup", error))?;
        let (plan, secrets) = (&simulation.plan, fleet.secrets.clone());
        self.workload
            .get_or_init(|| Workload::of_release(plan.knobs.first_release, simulation.started_at, credentials.token_id, secrets));
        self.followers.get_or_init(|| {
            let client = |number| fleet.client(&format!("follower-{number}"), &credentials, number as usize);
            let follower = |number| Follower::start(client(number), fleet.secrets.clone());
            (0..simulation.plan.knobs.followers).map(follower).collect()
        });
        self.overview.get_or_init(|| Overview::start(fleet.client("overview", &credentials, 0), fleet.secrets.clone()));
        if !plan.emergencies.is_empty() {
            self.devices.get_or_init(|| Devices::new(fleet.client_factory("devices", &credentials, 0)));
        }
        self.credentials.get_or_init(|| credentials);
        if plan.has_archives() || !plan.emergencies.is_empty() {
            self.set_up_archives(simulation).await?;
        }
        if plan.has_backups() {
            self.set_up_backups(simulation).await?;
        }
        Ok(())
    }

    async fn set_up_backups(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        for node in &self.fleet().authority_nodes {
            let created = node.location.host.disks().files(1).create_directory(Path::new(BACKUP_DIRECTORY));
            created.map_err(|error| InvariantViolation::new("setup", error))?;
        }
        match self.special_worker(simulation, BACKUP_OPERATOR).lock().await.schedule_backups(BACKUP_DIRECTORY).await {
            OperationOutcome::Done => Ok(()),
            outcome => Err(InvariantViolation::new("setup", format_args!("the outcome of scheduling backups is {outcome}"))),
        }
    }

    /// Injects a fault that operators repair, and repairs it.
    async fn repair_fault(&self, simulation: &Simulation, due_fault: &mut DueFault<'_>) -> Result<(), InvariantViolation> {
        let _no_emergency = self.irreversible.read().await;
        let Fault { for_ms, kind, .. } = due_fault.fault;
        let (fleet, duration) = (self.fleet(), Duration::from_millis(*for_ms));
        let repaired = match kind {
            FaultKind::NodeDataLoss { process, loss } => {
                return fleet.lose_data(simulation, &self.operator(process), process, *loss, duration, due_fault).await;
            }
            FaultKind::RetiredNode { process } => {
                fleet.retire(simulation, &self.operator(process), process, duration, due_fault).await
            }
            FaultKind::LostServer { process } => {
                fleet.replace(simulation, &self.operator(process), process, duration, due_fault).await
            }
            FaultKind::LateNode { process } | FaultKind::NonVotingNode { process } => {
                fleet.join_late(&self.operator(process), process, due_fault).await
            }
            FaultKind::DamagedLogTail { process } | FaultKind::DamagedLogOfMajority { process } => {
                fleet.damage_log_tail(simulation, &self.operator(process), process, duration, due_fault).await
            }
            FaultKind::PreferredLeader { process } => fleet.prefer_as_leader(&self.operator(process), process, due_fault).await,
            _ => Ok(()),
        };
        repaired.map_err(|error| InvariantViolation::new("repair", format_args!("cannot repair {kind:?}: {error}")))
    }

    /// The API client that repairs the faults of a process. There is one for each process, because a second one would generate
    /// the same idempotency keys.
    fn operator(&self, process: &str) -> Client {
        let credentials = self.credentials();
        let mut operators = self.operators.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || self.fleet().client(&format!("operator-of-{process}"), credentials, 0);
        operators.entry(process.to_owned()).or_insert_with(new).clone()
    }

    /// The client with this number. Each client starts with another node.
    fn worker(&self, number: u32) -> Arc<AsyncMutex<Worker>> {
        let mut workers = self.workers.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || {
            let credentials = self.credentials();
            let clients = self.fleet().client_factory(&format!("client-{number}"), credentials, number as usize);
            Arc::new(AsyncMutex::new(self.workload().worker(number, clients)))
        };
        Arc::clone(workers.entry(number).or_insert_with(new))
    }

    /// One of the [special clients](crate::plan::clients).
    fn special_worker(&self, simulation: &Simulation, client: u32) -> Arc<AsyncMutex<Worker>> {
        self.worker(simulation.plan.knobs.clients + client)
    }

    /// Carries out an operation that is not in the plan, as one of the special clients.
    async fn carry_out_special(&self, simulation: &Simulation, client: u32, action: Action, subject: u32) -> OperationOutcome {
        let operation =
            Operation { at_ms: simulation.plan.duration_ms, client: simulation.plan.knobs.clients + client, action, subject };
        carry_out(&self.worker(operation.client), simulation, operation).await
    }

    /// Waits until the given processes have converged, and a client could create and read an object.
    async fn wait_for_convergence(&self, simulation: &Arc<Simulation>, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        let probe = self.probe(simulation);
        let check = || {
            if !probe.is_finished() {
                return Err(InvariantViolation::new("service", "no client could create a destination and read it"));
            }
            let mut invariants = self.invariants();
            invariants.check_final(self.fleet(), core)?;
            invariants.check_certificates(self.fleet(), simulation, core)
        };
        self.wait_until_holds(simulation, CONVERGENCE, check).await
    }

    /// For a fleet whose faults have ended, except for those that the plan leaves broken.
    async fn wait_until_holds(
        &self,
        simulation: &Simulation,
        limit: Duration,
        check: impl Fn() -> Result<(), InvariantViolation>,
    ) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + limit;
        loop {
            let Err(broken) = check() else { return Ok(()) };
            if Instant::now() >= deadline {
                let detail = format!("{} s after the faults ended, {}", limit.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }

    /// Tries each token, session and credential that was revoked. The fleet must have converged.
    async fn try_revoked(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let worker = self.special_worker(simulation, SERVICE_FOLLOWER);
        self.checking(simulation, async { worker.lock().await.use_all_revoked().await }).await?;
        self.check_new(simulation)
    }

    fn has_unread_records(&self) -> bool {
        let head = self.invariants().journals.head();
        let is_ahead = |member: &AuthorityNode| member.running().is_some_and(|(_, node)| node.latest().revision() > head);
        self.fleet().authority_nodes.iter().any(|member| is_ahead(member) && member.is_readable())
    }

    /// Checks the invariants for the given time.
    async fn check_during(&self, simulation: &Simulation, duration: Duration) -> Result<(), InvariantViolation> {
        let until = Instant::now() + duration;
        while Instant::now() < until {
            self.until_next_check(simulation).await;
            self.check_new(simulation)?;
        }
        Ok(())
    }

    /// Checks the invariants until `work` has ended.
    async fn checking<T>(&self, simulation: &Simulation, work: impl Future<Output = T>) -> Result<T, InvariantViolation> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return Ok(done),
                () = self.until_next_check(simulation) => self.check_new(simulation)?,
            }
        }
    }

    /// Starts a client that creates a destination and reads it, with as many attempts as necessary.
    fn probe(&self, simulation: &Arc<Simulation>) -> JoinHandle<()> {
        let (simulation, client) = (Arc::clone(simulation), simulation.plan.knobs.clients + PROBE);
        let worker = self.worker(client);
        tasks::spawn(async move {
            for action in [Action::Create, Action::Read] {
                let operation = Operation { at_ms: simulation.plan.duration_ms, client, action, subject: PROBE_OBJECT };
                while carry_out(&worker, &simulation, operation).await != OperationOutcome::Done {
                    sleep(POLL_INTERVAL).await;
                }
            }
        })
    }

    fn fleet(&self) -> &Fleet {
        self.fleet.get().expect("the fleet is set up first")
    }

    fn credentials(&self) -> &ClientCredentials {
        self.credentials.get().expect("the fleet is set up first")
    }

    fn workload(&self) -> &Workload {
        self.workload.get().expect("the fleet is set up first")
    }

    fn epochs(&self) -> MutexGuard<'_, Epochs> {
        self.epochs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks what clients have found by themselves, and the histories in backups.
    fn check_claims_and_epochs(&self, simulation: &Simulation, claims: &[Claim]) -> Result<(), InvariantViolation> {
        for claim in claims {
            match claim {
                Claim::Violated(violation) => return Err(violation.clone()),
                Claim::BackedUp { cursor, head } => {
                    self.epochs().add(*cursor, *head, "the last record of a backup".to_owned())?
                }
                _ => {}
            }
        }
        if self.workload.get().is_some_and(Workload::has_backups) {
            self.epochs().check_new(self.fleet(), &simulation.trace)
        } else {
            Ok(())
        }
    }

    fn invariants(&self) -> MutexGuard<'_, Invariants> {
        self.invariants.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for Production {
    fn default() -> Self {
        Self::new()
    }
}

/// Carries out an operation of a client, and traces its outcome.
async fn carry_out(worker: &AsyncMutex<Worker>, simulation: &Simulation, operation: Operation) -> OperationOutcome {
    let begun = Instant::now();
    let outcome = worker.lock().await.carry_out(operation).await;
    let Operation { client, action, subject, .. } = operation;
    let took_ms = begun.elapsed().as_millis();
    simulation.trace.record("operation", format_args!("client-{client} {action} {subject} {outcome} after {took_ms} ms"));
    outcome
}

#[async_trait]
impl SystemUnderTest for Production {
    fn prepare<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.set_up(simulation))
    }

    async fn operate(&self, simulation: &Arc<Simulation>, operation: Operation) {
        let _no_emergency = if operation.action.is_irreversible() { Some(self.irreversible.read().await) } else { None };
        carry_out(&self.worker(operation.client), simulation, operation).await;
    }

    fn handle_emergencies<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.handle_all_emergencies(simulation))
    }

    fn check_new(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let followers = self.followers.get().map_or(&[][..], Vec::as_slice);
        let claims = self.workload.get().map(Workload::take_claims).unwrap_or_default();
        let faults = InjectedFaults::of(simulation);
        let mut backups = self.workload.get().map(Workload::backups);
        let mut invariants = self.invariants();
        if let Some(backups) = &mut backups {
            backups.expect_faults_of_disks(invariants.journals.state(), self.fleet(), &faults);
        }
        let observers = Observers { followers, overview: self.overview.get(), claims: &claims, backups: backups.as_deref() };
        let checked = invariants.check_new(self.fleet(), observers, &faults);
        self.fleet().update_new_machines(invariants.journals.state());
        self.journal_tracer.lock().unwrap_or_else(PoisonError::into_inner).trace_new(&invariants.journals, &simulation.trace);
        for code in self.workload.get().map(Workload::take_problem_codes).unwrap_or_default() {
            simulation.trace.record("problem", format_args!("{code}"));
        }
        for Exemption { device, cause } in backups.iter().flat_map(|backups| backups.exemptions.take_first_uses()) {
            simulation.trace.record("exemption", format_args!("{cause:?} for {device}"));
        }
        checked?;
        invariants.check_raised_alerts(&simulation.plan)?;
        invariants.check_leadership(self.fleet(), simulation)?;
        self.check_claims_and_epochs(simulation, &claims)
    }

    /// After a wait for a quorum or a change of the clocks, retention can delete a new record at once. The checker must read
    /// the record first.
    async fn until_next_check(&self, simulation: &Simulation) {
        let due = Instant::now() + CHECK_INTERVAL;
        if !simulation.plan.has_retention() {
            return sleep_until(due).await;
        }
        loop {
            sleep(RETENTION_POLL_INTERVAL).await;
            if Instant::now() >= due || self.has_unread_records() {
                return;
            }
        }
    }

    fn leader(&self, _simulation: &Simulation) -> Option<HostId> {
        self.fleet().leader().map(|member| member.location.host.id())
    }

    fn damage_home(&self, accident: Accident, choice: u64) -> Option<()> {
        self.damage_repairable_object(accident, choice)
    }

    fn damage_copy(&self, side: Side, accident: Accident, choice: u64) -> Option<()> {
        self.damage_mirrored_object(side, accident, choice)
    }

    fn damage_releases(&self, process: &str) -> Option<()> {
        self.damage_release_files(process)
    }

    fn repair<'a>(
        &'a self,
        simulation: &'a Arc<Simulation>,
        due_fault: &'a mut DueFault<'_>,
    ) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.repair_fault(simulation, due_fault))
    }

    async fn converge(&self, simulation: &Arc<Simulation>, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        let is_complete = core.len() == self.fleet().processes().count();
        if is_complete {
            self.finish_upgrades(simulation).await?;
            self.try_early_upgrade(simulation).await?;
            self.checking(simulation, self.unblock_mirrors(simulation)).await?;
            self.recover_archives(simulation).await?;
            self.wait_for_moves(simulation).await?;
            self.check_repositories(simulation).await?;
            if simulation.plan.has_repositories() {
                self.check_protection(simulation).await?;
                self.end_lockouts(simulation).await?;
                // The mirrors must get its backups too.
                self.wait_for_moves(simulation).await?;
            }
        } else {
            self.check_protection(simulation).await?;
            self.pause_upgrade(simulation).await?;
        }
        self.wait_for_notifications(simulation).await?;
        self.wait_for_convergence(simulation, core).await?;
        simulation.trace.record("check", format_args!("{} processes have converged", core.len()));
        if is_complete {
            // The fleet must stay converged, and must raise no false alarm while there are no faults.
            let window = Duration::from_millis(self.fleet().detection_window_ms());
            self.check_during(simulation, window + STABLE_FOR).await?;
            self.wait_for_alerts(simulation).await?;
            self.wait_for_notifications(simulation).await?;
            self.wait_for_convergence(simulation, core).await?;
            self.end_exemptions_for_damage(simulation);
            self.try_revoked(simulation).await?;
        }
        self.invariants().verify(self.fleet(), core)
    }

    fn kill_tolerated<'a>(
        &'a self,
        simulation: &'a Simulation,
        core: &'a BTreeSet<&str>,
    ) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.check_tolerance(simulation, core))
    }

    fn carry_out_sequels<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.carry_out_all_sequels(simulation))
    }

    async fn check_history(&self, simulation: &Arc<Simulation>) -> Result<(), InvariantViolation> {
        let history = self.workload().history();
        let invariants = self.invariants();
        invariants.check_secrets(self.fleet(), simulation)?;
        invariants.check_mount_points(simulation)?;
        let journal = invariants.journals.records();
        if let Some(violation) = history.violations(journal).first() {
            return Err(InvariantViolation::new(LINEARIZABLE, violation));
        }
        let SearchResults { violations, undecided, .. } = history.search(journal, Limits::default());
        simulation.trace.record(
            "check",
            format_args!("{} writes, {} reads, {} undecided", history.writes.len(), history.reads.len(), undecided.len()),
        );
        for object in &undecided {
            simulation.trace.record("check", format_args!("{object}"));
        }
        match violations.first() {
            Some(violation) => Err(InvariantViolation::new(LINEARIZABLE, violation)),
            None => Ok(()),
        }
    }
}
