//! A small system for the tests of the simulation. Each process echoes requests, calls other processes, and counts the responses
//! on its disk. It also reads which disk is mounted at each path. API clients call the processes, too.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bursar_net::fault_injector::{CallOutcome, call_outcome};
use bursar_net::{Address, BoxedStream, Files, JobLost, Network, tasks};
use bursar_simulations::checks::invariants::InvariantViolation;
use bursar_simulations::faults::nemesis::DueFault;
use bursar_simulations::machine::host::{ProcessEnvironment, Program};
use bursar_simulations::machine::network::HostId;
use bursar_simulations::plan::{FaultKind, Operation};
use bursar_simulations::simulation::{Simulation, SystemUnderTest};
use futures_util::future::LocalBoxFuture;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

const FIRST_PORT: u16 = 4_000;
const MESSAGE_BYTES: usize = 64;
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time within which all processes must get responses again after all faults have ended.
const RECOVERY: Duration = Duration::from_secs(20);

/// Processes that call each other. The test also records the number of responses for each.
#[derive(Default)]
pub struct Callers {
    answered: Arc<Mutex<HashMap<String, u64>>>,
}

impl Callers {
    fn answered(&self) -> HashMap<String, u64> {
        self.answered.lock().unwrap().clone()
    }

    /// Erases the directory of a process, and restarts it later. Nodes that join late run from the beginning.
    async fn repair_fault(&self, simulation: &Simulation, due_fault: &mut DueFault<'_>) {
        match &due_fault.fault.kind {
            FaultKind::NodeDataLoss { process, .. } | FaultKind::RetiredNode { process } | FaultKind::LostServer { process } => {
                let host = simulation.host_of(process);
                host.disable(process);
                host.disks().erase(&directory_of(process));
                due_fault.record_injection();
                sleep(Duration::from_millis(due_fault.fault.for_ms)).await;
                host.enable(process);
            }
            _ => due_fault.record_injection(),
        }
    }
}

#[async_trait]
impl SystemUnderTest for Callers {
    fn prepare<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        let hosts = &simulation.plan.topology.hosts;
        let ports = ports(simulation);
        for (host, disk) in hosts.iter().flat_map(|host| host.disks.iter().map(move |disk| (host, disk))) {
            simulation.host(&host.name).disks().files(1).write_atomic(&label_of(disk), disk.as_bytes()).unwrap();
        }
        let mut own = ports.clone().into_iter();
        for (host, process) in hosts.iter().flat_map(|host| host.processes.iter().map(move |process| (host, process))) {
            let caller = Caller {
                name: process.name.clone(),
                port: own.next().unwrap(),
                others: ports.clone(),
                disks: host.disks.iter().filter(|disk| disk.contains(&format!("/{}/", process.name))).cloned().collect(),
                answered: Arc::clone(&self.answered),
            };
            let program: Program = Arc::new(move |environment| Box::pin(caller.clone().run(environment)));
            let restart_after = Duration::from_millis(simulation.plan.knobs.restart_after_ms);
            simulation.host(&host.name).install(&process.name, Some(restart_after), program);
            simulation.host(&host.name).start(&process.name);
        }
        Box::pin(std::future::ready(Ok(())))
    }

    async fn operate(&self, simulation: &Arc<Simulation>, operation: Operation) {
        let others = ports(simulation);
        let other = &others[operation.subject as usize % others.len()];
        let network = simulation.internet.of(simulation.client_host);
        let answered = timeout(RESPONSE_TIMEOUT, exchange(&network, other, [7; MESSAGE_BYTES])).await;
        simulation.trace.record("operation", format_args!("{operation:?} {other} {answered:?}"));
    }

    fn repair<'a>(
        &'a self,
        simulation: &'a Arc<Simulation>,
        due_fault: &'a mut DueFault<'_>,
    ) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(async {
            self.repair_fault(simulation, due_fault).await;
            Ok(())
        })
    }

    fn check_new(&self, _simulation: &Simulation) -> Result<(), InvariantViolation> {
        Ok(())
    }

    fn leader(&self, simulation: &Simulation) -> Option<HostId> {
        simulation.hosts.values().next().map(|host| host.id())
    }

    async fn converge(&self, _simulation: &Arc<Simulation>, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        let before = self.answered();
        sleep(RECOVERY).await;
        let after = self.answered();
        let is_stuck = |name: &&String| core.contains(name.as_str()) && after[*name] == before[*name];
        let mut stuck: Vec<_> = before.keys().filter(is_stuck).collect();
        stuck.sort();
        if stuck.is_empty() {
            Ok(())
        } else {
            Err(InvariantViolation::new("convergence", format_args!("not answered: {stuck:?}")))
        }
    }

    async fn check_history(&self, _simulation: &Arc<Simulation>) -> Result<(), InvariantViolation> {
        Ok(())
    }
}

#[derive(Clone)]
struct Caller {
    name: String,
    port: Address,
    others: Vec<Address>,
    disks: Vec<String>,
    answered: Arc<Mutex<HashMap<String, u64>>>,
}

impl Caller {
    async fn run(self, environment: ProcessEnvironment) -> Result<(), String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let directory = directory_of(&self.name);
        environment.files.create_directory(&directory).map_err(|error| text(&error))?;
        let _lock = environment.files.lock(&directory.join("lock")).map_err(|error| text(&error))?;
        let listener = environment.network.bind(&self.port).await.map_err(|error| text(&error))?;
        tasks::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tasks::spawn(answer(stream));
            }
        });
        tasks::spawn(log_disk_labels(environment.clone(), self.disks));
        let count_file = directory.join("count");
        let mut count = read_count(&environment, &count_file)?;
        loop {
            let [wait, choice] = environment.entropy.array::<2>();
            sleep(Duration::from_millis(20 + u64::from(wait))).await;
            let other = &self.others[usize::from(choice) % self.others.len()];
            match timeout(RESPONSE_TIMEOUT, call(&environment, other)).await {
                Ok(Ok(())) => {}
                failed => {
                    tracing::debug!(target: "bursar_caller", %other, ?failed, at = environment.clock.now_unix_ms(), "not answered");
                    continue;
                }
            }
            count += 1;
            let (files, path) = (Arc::clone(&environment.files), count_file.clone());
            let written = environment.blocking.run(move || files.write_atomic(&path, count.to_string().as_bytes())).await;
            written.map_err(|JobLost| "lost".to_owned())?.map_err(|error| text(&error))?;
            bursar_net::point!("log.synced");
            tracing::debug!(target: "bursar_caller", at = environment.clock.now_unix_ms(), "answered");
            self.answered.lock().unwrap().insert(self.name.clone(), count);
        }
    }
}

/// The addresses of the processes, in the order of the plan.
fn ports(simulation: &Simulation) -> Vec<Address> {
    let hosts = simulation.plan.topology.hosts.iter();
    hosts
        .flat_map(|host| (0..).zip(&host.processes).map(|(index, _)| Address::new(&host.name, FIRST_PORT + index).unwrap()))
        .collect()
}

fn directory_of(process: &str) -> PathBuf {
    PathBuf::from(format!("/var/{process}"))
}

/// The file on each disk that contains its original path.
fn label_of(disk: &str) -> PathBuf {
    Path::new(disk).join("label")
}

/// Repeatedly logs which disk is mounted at each path.
async fn log_disk_labels(environment: ProcessEnvironment, disks: Vec<String>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        for disk in &disks {
            let (files, path) = (Arc::clone(&environment.files), label_of(disk));
            let Ok(read) = environment.detached.run(move || files.read(&path, 100)).await else { return };
            let label = read.ok().map(|bytes| String::from_utf8(bytes).unwrap());
            tracing::debug!(target: "bursar_caller", %disk, ?label, "read the disk label");
        }
    }
}

fn read_count(environment: &ProcessEnvironment, path: &Path) -> Result<u64, String> {
    if !environment.files.exists(path).map_err(|error| error.to_string())? {
        return Ok(0);
    }
    let bytes = environment.files.read(path, 20).map_err(|error| error.to_string())?;
    String::from_utf8(bytes).unwrap().parse().map_err(|_| "the count is torn".to_owned())
}

async fn answer(mut stream: BoxedStream) -> std::io::Result<()> {
    let mut message = [0; MESSAGE_BYTES];
    stream.read_exact(&mut message).await?;
    stream.write_all(&message).await
}

async fn call(environment: &ProcessEnvironment, other: &Address) -> std::io::Result<()> {
    match call_outcome() {
        CallOutcome::Lost | CallOutcome::Unanswered => std::future::pending().await,
        CallOutcome::Late { by } => sleep(by).await,
        CallOutcome::Carried | CallOutcome::Repeated { .. } => {}
    }
    exchange(&*environment.network, other, environment.entropy.array()).await
}

async fn exchange(network: &dyn Network, other: &Address, sent: [u8; MESSAGE_BYTES]) -> std::io::Result<()> {
    let mut stream = network.connect(other).await?;
    stream.write_all(&sent).await?;
    let mut received = [0; MESSAGE_BYTES];
    stream.read_exact(&mut received).await?;
    assert_eq!(sent, received, "the response echoes the request");
    Ok(())
}
