//! The production fleet in a simulation: sets it up, operates it, and checks it.

mod archives;
mod notifications;
mod tolerance;
mod upgrades;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bursar_net::{MasterLicenseKey, tasks};
use bursar_wire::client::Client;
use futures_util::future::LocalBoxFuture;
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::checks::history::{Limits, SearchResults};
use crate::checks::invariants::{InvariantViolation, Invariants, Observers};
use crate::faults::injected_faults::InjectedFaults;
use crate::faults::nemesis::DueFault;
use crate::machine::network::HostId;
use crate::plan::{Accident, Action, Fault, FaultKind, Operation, UPGRADE_OPERATOR};
use crate::simulation::{CHECK_INTERVAL, Simulation, SystemUnderTest};
use crate::system::fleet::{ClientCredentials, Fleet};
use crate::trace::journal_tracer::JournalTracer;
use crate::workload::followers::Follower;
use crate::workload::overview::Overview;
use crate::workload::{OperationOutcome, Worker, Workload};

/// The time limit for convergence after all faults have ended. It covers a detection window, an election, a few back-offs, and a
/// snapshot.
const CONVERGENCE: Duration = Duration::from_secs(90);
/// The polling interval while waiting for convergence.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the fleet must stay converged, in addition to a detection window.
const STABLE_FOR: Duration = Duration::from_secs(10);
/// The number of the client that checks whether the fleet serves requests, after those of the plan.
const PROBE_CLIENT: u32 = UPGRADE_OPERATOR + 1;
/// The object that this client creates. No plan uses the number.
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
    invariants: Mutex<Invariants>,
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
            invariants: Mutex::default(),
            journal_tracer: Mutex::default(),
        }
    }

    async fn set_up(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let fleet = self.fleet.get_or_init(|| Fleet::install(simulation, &self.license_key));
        let credentials = fleet.set_up(&simulation.plan).await.map_err(|error| InvariantViolation::new("setup", error))?;
        self.workload.get_or_init(|| Workload::new(simulation.started_at, credentials.token_id, fleet.secrets.clone()));
        self.followers.get_or_init(|| {
            let client = |number| fleet.client(&format!("follower-{number}"), &credentials, number as usize);
            let follower = |number| Follower::start(client(number), fleet.secrets.clone());
            (0..simulation.plan.knobs.followers).map(follower).collect()
        });
        self.overview.get_or_init(|| Overview::start(fleet.client("overview", &credentials, 0), fleet.secrets.clone()));
        self.credentials.get_or_init(|| credentials);
        if simulation.plan.has_archives() {
            self.set_up_archives(simulation).await?;
        }
        Ok(())
    }

    /// Injects a fault that operators repair, and repairs it.
    async fn repair_fault(&self, simulation: &Simulation, due_fault: &mut DueFault<'_>) -> Result<(), InvariantViolation> {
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
            FaultKind::DamagedLogTail { process } => {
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
        let credentials = self.credentials.get().expect("the fleet is set up");
        let mut operators = self.operators.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || self.fleet().client(&format!("operator-of-{process}"), credentials, 0);
        operators.entry(process.to_owned()).or_insert_with(new).clone()
    }

    /// The client with this number. Each client starts with another node.
    fn worker(&self, number: u32) -> Arc<AsyncMutex<Worker>> {
        const SET_UP: &str = "the fleet is set up";
        let mut workers = self.workers.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || {
            let credentials = self.credentials.get().expect(SET_UP);
            let clients = self.fleet().client_factory(&format!("client-{number}"), credentials, number as usize);
            Arc::new(AsyncMutex::new(self.workload.get().expect(SET_UP).worker(number, clients)))
        };
        Arc::clone(workers.entry(number).or_insert_with(new))
    }

    /// Waits until the given processes have converged, and a client could create and read an object.
    async fn wait_for_convergence(&self, simulation: &Arc<Simulation>, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + CONVERGENCE;
        let probe = self.probe(simulation);
        loop {
            let found = if probe.is_finished() {
                let mut invariants = self.invariants();
                invariants
                    .check_final(self.fleet(), core)
                    .and_then(|()| invariants.check_certificates(self.fleet(), simulation, core))
            } else {
                Err(InvariantViolation::new("service", "no client could create a destination and read it"))
            };
            let Err(broken) = found else { return Ok(()) };
            if Instant::now() >= deadline {
                let ended_faults =
                    if core.len() < self.fleet().processes().count() { "all other faults ended" } else { "all faults ended" };
                let detail = format!("{} s after {ended_faults}, {}", CONVERGENCE.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }

    /// Checks the invariants for the given time.
    async fn check_during(&self, simulation: &Simulation, duration: Duration) -> Result<(), InvariantViolation> {
        let until = Instant::now() + duration;
        while Instant::now() < until {
            sleep(CHECK_INTERVAL).await;
            self.check_new(simulation)?;
        }
        Ok(())
    }

    /// Starts a client that creates a destination and reads it, with as many attempts as necessary.
    fn probe(&self, simulation: &Arc<Simulation>) -> JoinHandle<()> {
        let (simulation, client) = (Arc::clone(simulation), simulation.plan.knobs.clients + PROBE_CLIENT);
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
    // Never contended, because a client sends one request after another.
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
        let worker = self.worker(operation.client);
        carry_out(&worker, simulation, operation).await;
    }

    fn check_new(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let followers = self.followers.get().map_or(&[][..], Vec::as_slice);
        let claims = self.workload.get().map(Workload::take_claims).unwrap_or_default();
        let backups = self.workload.get().map(Workload::backups);
        let observers = Observers { followers, overview: self.overview.get(), claims: &claims, backups: backups.as_deref() };
        let mut invariants = self.invariants();
        let checked = invariants.check_new(self.fleet(), observers, &InjectedFaults::of(simulation));
        self.fleet().update_new_machines(invariants.journals.state());
        self.journal_tracer.lock().unwrap_or_else(PoisonError::into_inner).trace_new(&invariants.journals, &simulation.trace);
        checked
    }

    fn leader(&self, _simulation: &Simulation) -> Option<HostId> {
        self.fleet().leader().map(|member| member.location.host.id())
    }

    fn damage_home(&self, accident: Accident, choice: u64) -> Option<()> {
        self.damage_repairable_object(accident, choice)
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
            self.wait_for_moves(simulation).await?;
            self.check_repositories(simulation).await?;
        } else {
            self.pause_upgrade(simulation).await?;
        }
        self.wait_for_notifications(simulation).await?;
        self.wait_for_convergence(simulation, core).await?;
        simulation.trace.record("check", format_args!("{} processes have converged", core.len()));
        if is_complete {
            // The fleet must stay converged, and must raise no false alarm while there are no faults.
            let window = Duration::from_millis(self.fleet().detection_window_ms());
            self.check_during(simulation, window + STABLE_FOR).await?;
            self.wait_for_notifications(simulation).await?;
            self.wait_for_convergence(simulation, core).await?;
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

    async fn check_history(&self, simulation: &Arc<Simulation>) -> Result<(), InvariantViolation> {
        let history = self.workload.get().expect("the fleet is set up").history();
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
