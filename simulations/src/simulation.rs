//! A simulation: the machines of a plan, their faults, and the system that runs on them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Write;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bursar_domain::Timestamp;
use bursar_net::{TaskSet, WallClock, panic_message, tasks};
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, try_join3};
use tokio::time::{Instant, sleep, sleep_until};

use crate::checks::coverage::Coverage;
use crate::checks::invariants::InvariantViolation;
use crate::checks::panics;
use crate::faults::fault_log::FaultLog;
use crate::faults::nemesis::{self, DueFault};
use crate::machine::clock::HostClock;
use crate::machine::host::Host;
use crate::machine::network::{HostId, Internet};
use crate::plan::{Accident, CLIENT_HOST, FaultKind, HostPlan, Operation, Plan, Side, TimeStep};
use crate::runtime::random::RandomStreams;
use crate::runtime::simulate;
use crate::trace::{Digest, Trace};

/// The longest interval between two checks of the invariants.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The machines of a plan, and the network between them.
pub struct Simulation {
    pub plan: Plan,
    /// The source of all random streams.
    pub random: RandomStreams,
    pub trace: Trace,
    pub internet: Internet,
    /// The faults so far.
    pub fault_log: FaultLog,
    /// The machines, by name.
    pub hosts: BTreeMap<String, Host>,
    /// The machine of the API clients. It runs no process of the plan, and only network faults affect it.
    pub client_host: HostId,
    /// The correct time. API clients use it.
    pub clock: HostClock,
    /// When the simulation began.
    pub started_at: Instant,
    /// When the plan began, after the system was set up.
    plan_started_at: OnceLock<Instant>,
}

/// The system under test: the programs of the machines, the operations of its clients, and its invariants.
#[async_trait]
pub trait SystemUnderTest: Send + Sync + 'static {
    /// Installs and starts the processes of the plan. No faults occur, and the time of the plan does not begin, before this
    /// returns.
    ///
    /// # Errors
    /// If the setup failed.
    fn prepare<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>>;

    /// Carries out an operation, and returns when it has ended. The operations of one client are carried out one after another.
    async fn operate(&self, simulation: &Arc<Simulation>, operation: Operation);

    /// Injects a fault that operators repair, reports when it [takes effect](DueFault::record_injection), and returns when it is
    /// repaired.
    ///
    /// # Errors
    /// If it could not be repaired.
    fn repair<'a>(
        &'a self,
        simulation: &'a Arc<Simulation>,
        due_fault: &'a mut DueFault<'_>,
    ) -> LocalBoxFuture<'a, Result<(), InvariantViolation>>;

    /// Handles the emergencies of the plan, and returns after the last one.
    ///
    /// # Errors
    /// The violated invariant.
    fn handle_emergencies<'a>(&'a self, _simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Checks the invariants that must hold at any time.
    ///
    /// # Errors
    /// The violated invariant.
    fn check_new(&self, simulation: &Simulation) -> Result<(), InvariantViolation>;

    /// Returns when the invariants are to be checked again.
    async fn until_next_check(&self, _simulation: &Simulation) {
        sleep(CHECK_INTERVAL).await;
    }

    /// The machine of the current leader, if there is one.
    fn leader(&self, simulation: &Simulation) -> Option<HostId>;

    /// Injects [`FaultKind::DamagedHome`]. Returns `None` if it has no target.
    fn damage_home(&self, _accident: Accident, _choice: u64) -> Option<()> {
        None
    }

    /// Injects [`FaultKind::DamagedCopy`]. Returns `None` if it has no target.
    fn damage_copy(&self, _side: Side, _accident: Accident, _choice: u64) -> Option<()> {
        None
    }

    /// Injects [`FaultKind::DamagedRelease`]. Returns `None` if it has no target.
    fn damage_releases(&self, _process: &str) -> Option<()> {
        None
    }

    /// Waits until the given processes have converged and serve requests, regardless of all others.
    ///
    /// # Errors
    /// What is missing when the time limit has passed.
    async fn converge(&self, simulation: &Arc<Simulation>, core: &BTreeSet<&str>) -> Result<(), InvariantViolation>;

    /// Carries out [`FaultKind::KillTolerated`] on the given processes, which have converged.
    ///
    /// # Errors
    /// If the cluster does not survive that.
    fn kill_tolerated<'a>(
        &'a self,
        _simulation: &'a Simulation,
        _core: &'a BTreeSet<&str>,
    ) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Carries out the sequels of the plan, after all processes have converged.
    ///
    /// # Errors
    /// The violated invariant.
    fn carry_out_sequels<'a>(&'a self, _simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Checks the history of the whole run, after the system has converged.
    ///
    /// # Errors
    /// The violated invariant.
    async fn check_history(&self, simulation: &Arc<Simulation>) -> Result<(), InvariantViolation>;
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The summary of the trace.
    pub digest: Digest,
    /// The virtual time of the run.
    pub elapsed: Duration,
    /// The last relevant events, oldest first.
    pub recent: Vec<String>,
    pub coverage: Coverage,
    /// The violated invariant, if any.
    pub result: Result<(), InvariantViolation>,
}

/// Runs a plan in a new simulation, and writes the lines of its trace to `lines`. A panic outside of the simulated processes
/// counts as a violated invariant, too.
pub fn run(plan: Plan, system: Arc<dyn SystemUnderTest>, lines: Option<Box<dyn Write + Send>>) -> Outcome {
    simulate(plan.seed, move || async move {
        panics::start_recording();
        let trace = Trace::begin(lines);
        let _logging = tracing::subscriber::set_default(trace.subscriber());
        let simulation = Arc::new(Simulation::new(plan, trace));
        let result = async {
            system.prepare(&simulation).await?;
            simulation.run_plan(&system).await?;
            simulation.converge(&system).await?;
            system.carry_out_sequels(&simulation).await?;
            system.check_history(&simulation).await
        };
        let result = AssertUnwindSafe(result).catch_unwind().await;
        let result = result.unwrap_or_else(|panic| Err(InvariantViolation::new("no-panic", panic_message(panic.as_ref()))));
        let result = result.and_then(|()| panics::check());
        let (recent, coverage) = (simulation.trace.recent(), simulation.trace.coverage().with_pairs());
        simulation.trace.record("world", format_args!("result {result:?}"));
        simulation.trace.flush();
        Outcome { digest: simulation.trace.digest(), elapsed: simulation.started_at.elapsed(), recent, coverage, result }
    })
}

impl Simulation {
    fn new(plan: Plan, trace: Trace) -> Self {
        let started_at = Instant::now();
        let random = RandomStreams::of_seed(plan.seed);
        let internet = Internet::new(plan.topology.distances.clone(), random, trace.clone());
        tasks::spawn(internet.run_delivery());
        let hosts = plan.topology.hosts.iter().map(|planned| {
            let host =
                Host::new(&planned.name, planned.site, plan.knobs.disk_bytes, plan.knobs.job_ms, &internet, random, &trace);
            host.clock().jump(planned.clock_offset_ms);
            host.clock().drift(planned.clock_drift_ppm);
            for path in &planned.disks {
                host.disks().mount(Path::new(path), plan.knobs.disk_bytes);
            }
            (planned.name.clone(), host)
        });
        let hosts = hosts.collect();
        let client_host = internet.attach(CLIENT_HOST, 0);
        Self {
            plan,
            random,
            trace,
            internet,
            fault_log: FaultLog::default(),
            hosts,
            client_host,
            clock: HostClock::since(started_at),
            started_at,
            plan_started_at: OnceLock::new(),
        }
    }

    pub fn host(&self, name: &str) -> &Host {
        self.hosts.get(name).expect("the plan contains the machine")
    }

    /// The network id of a machine of the plan, or of the machine of the API clients.
    pub fn host_id(&self, name: &str) -> HostId {
        if name == CLIENT_HOST { self.client_host } else { self.host(name).id() }
    }

    /// The plan of a machine.
    pub fn planned(&self, name: &str) -> &HostPlan {
        self.plan.topology.hosts.iter().find(|host| host.name == name).expect("the plan contains the machine")
    }

    /// The machine on which a process of the plan runs.
    pub fn host_of(&self, process: &str) -> &Host {
        let mut hosts = self.plan.topology.hosts.iter();
        let found = hosts.find(|host| host.processes.iter().any(|found| found.name == process));
        self.host(&found.expect("the plan contains the process").name)
    }

    /// Waits until the given time of the plan.
    pub async fn until(&self, at_ms: u64) {
        let plan_started_at = *self.plan_started_at.get().expect("the plan has begun");
        sleep_until(plan_started_at + Duration::from_millis(at_ms)).await;
    }

    /// The time since the plan began.
    pub fn elapsed(&self) -> Duration {
        self.plan_started_at.get().map_or(Duration::ZERO, Instant::elapsed)
    }

    /// The correct time.
    pub fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_unix_ms())
    }

    async fn take_time_step(self: Arc<Self>, TimeStep { at_ms, days }: TimeStep) {
        self.until(at_ms).await;
        self.advance_clocks(days);
    }

    pub(crate) fn advance_clocks(&self, days: u32) {
        self.hosts.values().map(Host::clock).chain([&self.clock]).for_each(|clock| clock.advance(days));
        self.trace.record("world", format_args!("all clocks advance by {days} days, to {}", self.now()));
    }

    /// Runs the plan, then ends all faults, and returns when all clients are done. Returns early if an invariant is violated.
    async fn run_plan(self: &Arc<Self>, system: &Arc<dyn SystemUnderTest>) -> Result<(), InvariantViolation> {
        self.plan_started_at.set(Instant::now()).expect("a plan runs once");
        self.trace.record("world", format_args!("the plan begins"));
        let mut clients: BTreeMap<u32, Vec<Operation>> = BTreeMap::new();
        for operation in &self.plan.operations {
            clients.entry(operation.client).or_default().push(*operation);
        }
        let mut working = TaskSet::new();
        for operations in clients.into_values() {
            let (simulation, system) = (Arc::clone(self), Arc::clone(system));
            working.spawn(async move {
                for operation in operations {
                    simulation.until(operation.at_ms).await;
                    system.operate(&simulation, operation).await;
                }
            });
        }
        for step in &self.plan.time_steps {
            working.spawn(Arc::clone(self).take_time_step(*step));
        }
        let finished = async {
            nemesis::run(self, system).await;
            self.until(self.plan.duration_ms).await;
            nemesis::end_all_faults(self);
            working.join_all().await;
            Ok(())
        };
        let finished = try_join3(finished, nemesis::repair(self, system), system.handle_emergencies(self));
        tokio::select! {
            biased;
            failed = self.monitor_invariants(system) => failed,
            finished = finished => finished.map(|((), (), ())| ()),
        }
    }

    /// Waits until the processes without persistent faults have converged. Then ends these faults, and waits for all processes.
    async fn converge(self: &Arc<Self>, system: &Arc<dyn SystemUnderTest>) -> Result<(), InvariantViolation> {
        if !self.plan.left_broken.is_empty() {
            let broken = nemesis::inject_persistent(self, system);
            let core = self.plan.core();
            system.converge(self, &core).await?;
            if self.plan.left_broken.contains(&FaultKind::KillTolerated) {
                tokio::select! {
                    biased;
                    failed = self.monitor_invariants(system) => failed?,
                    survived = system.kill_tolerated(self, &core) => survived?,
                }
            }
            drop(broken);
            nemesis::end_all_faults(self);
        }
        let hosts = self.plan.topology.hosts.iter();
        let all = hosts.flat_map(|host| &host.processes).map(|process| process.name.as_str()).collect();
        system.converge(self, &all).await
    }

    /// Checks the invariants repeatedly, and returns when one is violated.
    async fn monitor_invariants(&self, system: &Arc<dyn SystemUnderTest>) -> Result<(), InvariantViolation> {
        loop {
            panics::check()?;
            system.check_new(self)?;
            system.until_next_check(self).await;
        }
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Simulation").field("seed", &self.plan.seed).finish()
    }
}
