//! Injects the faults of a plan into machines, disks and the network.
//!
//! Each fault is a task that begins at its planned time, and reverts its effect at the end. If two faults have the same effect
//! on a machine, the effect lasts until both have ended.
//!
//! The trace has a `fault` line when a fault takes effect, with its kind and duration. A fault that never takes effect is
//! recorded as `missed`: the sync or code point that should trigger it did not occur, or its target did not exist.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bursar_net::tasks::TaskSet;
use futures_util::future::try_join_all;
use tokio::time::{sleep, timeout};

use crate::checks::invariants::InvariantViolation;
use crate::faults::points::Crash;
use crate::machine::blocking::{JobDelay, JobDelays};
use crate::machine::disk::DiskFault;
use crate::machine::host::Host;
use crate::machine::network::{HostId, Impairment};
use crate::plan::{Fault, FaultKind, Role};
use crate::runtime::random::CERTAIN;
use crate::simulation::{CHECK_INTERVAL, Simulation, SystemUnderTest};

/// The duration of persistent faults, longer than any run, in milliseconds.
const PERSISTENT_MS: u64 = 24 * 3_600 * 1_000;

/// A fault whose planned time has come. It is traced when it [takes effect](Self::record_injection). If it is dropped before
/// that, it is traced as missed.
pub struct DueFault<'w> {
    pub fault: &'w Fault,
    simulation: &'w Simulation,
    is_injected: bool,
}

impl<'w> DueFault<'w> {
    fn new(simulation: &'w Simulation, fault: &'w Fault) -> Self {
        Self { fault, simulation, is_injected: false }
    }

    /// Records that the fault has taken effect.
    pub fn record_injection(&mut self) {
        self.is_injected = true;
        self.simulation.trace.record("fault", format_args!("{:?} for {} ms", self.fault.kind, self.fault.for_ms));
    }
}

impl Drop for DueFault<'_> {
    fn drop(&mut self) {
        if !self.is_injected {
            self.simulation.trace.record("missed", format_args!("{:?} for {} ms", self.fault.kind, self.fault.for_ms));
        }
    }
}

/// Runs the faults of a plan, and returns when the duration of the plan has passed. Faults may still be in effect then.
pub async fn run(simulation: &Arc<Simulation>, system: &Arc<dyn SystemUnderTest>) {
    let mut faults = TaskSet::new();
    for fault in simulation.plan.faults.iter().filter(|fault| !fault.kind.is_repaired_by_operators()) {
        let (simulation, system, fault) = (Arc::clone(simulation), Arc::clone(system), fault.clone());
        faults.spawn(async move {
            simulation.until(fault.at_ms).await;
            run_fault(&simulation, &*system, &fault).await;
        });
    }
    // Dropping the set on a timeout ends the tasks that still run.
    let _ = timeout(simulation.plan.duration().saturating_sub(simulation.elapsed()), faults.join_all()).await;
}

/// Runs the faults that operators repair, and returns when all are repaired, even if that is after the plan's duration.
///
/// # Errors
/// If a fault could not be repaired.
pub async fn repair(simulation: &Arc<Simulation>, system: &Arc<dyn SystemUnderTest>) -> Result<(), InvariantViolation> {
    let faults = simulation.plan.faults.iter().filter(|fault| fault.kind.is_repaired_by_operators());
    let repairs = faults.map(async |fault| {
        simulation.until(fault.at_ms).await;
        system.repair(simulation, &mut DueFault::new(simulation, fault)).await
    });
    try_join_all(repairs).await.map(|_repaired| ())
}

/// Injects the persistent faults of a plan. Dropping the returned set stops further ones; [`end_all_faults`] reverts their
/// effects.
pub fn inject_persistent(simulation: &Arc<Simulation>, system: &Arc<dyn SystemUnderTest>) -> TaskSet<()> {
    let mut broken = TaskSet::new();
    for kind in &simulation.plan.left_broken {
        let fault = Fault { at_ms: simulation.plan.duration_ms, for_ms: PERSISTENT_MS, kind: kind.clone() };
        let (simulation, system) = (Arc::clone(simulation), Arc::clone(system));
        broken.spawn(async move {
            simulation.until(fault.at_ms).await;
            wait_until_running(&simulation, &fault.kind).await;
            run_fault(&simulation, &*system, &fault).await;
        });
    }
    broken
}

/// Waits until the process to pause runs. It may just be switching to another version.
async fn wait_until_running(simulation: &Simulation, kind: &FaultKind) {
    if let FaultKind::Pause { process } = kind {
        while !simulation.host_of(process).is_running(process) {
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Ends all faults: all machines have power, working disks, correct clocks and full connectivity.
pub fn end_all_faults(simulation: &Simulation) {
    simulation.trace.record("fault", format_args!("all faults ended"));
    simulation.internet.repair_all();
    for host in simulation.hosts.values() {
        host.clock().correct(simulation.started_at);
        host.repair();
    }
}

/// Runs a fault from its beginning to its end.
pub(crate) async fn run_fault(simulation: &Simulation, system: &dyn SystemUnderTest, fault: &Fault) {
    let mut due_fault = DueFault::new(simulation, fault);
    // The affected process, if the trigger determines it.
    let Some(stopped_process) = wait_for_trigger(simulation, &fault.kind).await else { return };
    let Some(undo) = inject(simulation, system, &fault.kind, stopped_process) else { return };
    due_fault.record_injection();
    let _active_fault = simulation.fault_log.begin(&fault.kind);
    sleep(Duration::from_millis(fault.for_ms)).await;
    undo();
}

/// Waits for the trigger of a fault, and returns the affected process if the trigger determines it. Returns `None` if the trigger
/// never occurs. Most faults take effect at once.
async fn wait_for_trigger(simulation: &Simulation, kind: &FaultKind) -> Option<String> {
    match kind {
        FaultKind::PowerLossAtSync { host, nth } => {
            simulation.host(host).disks().power_off_at_sync(*nth).await.ok().map(|()| String::new())
        }
        FaultKind::CrashAtPoint { host, point, nth, crash } => simulation.host(host).crash_at(point, *nth, *crash).await.ok(),
        FaultKind::KillAtWrite { process, nth } => simulation.host_of(process).kill_at_write(process, *nth).await.ok(),
        _ => Some(String::new()),
    }
}

/// Reverts the effect of a fault.
type Undo<'w> = Box<dyn FnOnce() + Send + 'w>;

/// Applies a fault, and returns the function that reverts it. Returns `None` if the target does not exist. `stopped_process` is
/// the process that the trigger has already stopped.
fn inject<'w>(
    simulation: &'w Simulation,
    system: &dyn SystemUnderTest,
    kind: &'w FaultKind,
    stopped_process: String,
) -> Option<Undo<'w>> {
    match kind {
        FaultKind::NodeDataLoss { .. }
        | FaultKind::RetiredNode { .. }
        | FaultKind::LostServer { .. }
        | FaultKind::LateNode { .. }
        | FaultKind::NonVotingNode { .. }
        | FaultKind::DamagedLogTail { .. }
        | FaultKind::DamagedLogOfMajority { .. }
        | FaultKind::PreferredLeader { .. } => unreachable!("operators repair these"),
        FaultKind::PowerLossAtSync { host, .. } | FaultKind::CrashAtPoint { host, crash: Crash::PowerLoss, .. } => {
            undo_with(|| simulation.host(host).power_on())
        }
        FaultKind::CrashAtPoint { host, crash: Crash::Exit, .. } => {
            undo_with(move || simulation.host(host).revive(&stopped_process))
        }
        FaultKind::KillAtWrite { process, .. } => undo_with(move || simulation.host_of(process).revive(process)),
        FaultKind::PowerLoss { host } => without_power(vec![simulation.host(host)]),
        FaultKind::PowerLossEverywhere => without_power(simulation.hosts.values().collect()),
        FaultKind::Kill { process } => {
            let host = simulation.host_of(process);
            host.kill(process);
            undo_with(move || host.revive(process))
        }
        FaultKind::KillLeader => {
            let leader = system.leader(simulation)?;
            let mut nodes = simulation.plan.processes(Role::Authority);
            let (planned, node) = nodes.find(|(host, _)| simulation.host_id(&host.name) == leader)?;
            let host = simulation.host(&planned.name);
            host.kill(&node.name);
            undo_with(move || host.revive(&node.name))
        }
        FaultKind::Pause { process } => {
            let host = simulation.host_of(process);
            let paused = host.pause(process)?;
            undo_with(move || host.resume(process, paused))
        }
        FaultKind::Partition { hosts } => {
            let isolated: Vec<HostId> = hosts.iter().map(|host| simulation.host_id(host)).collect();
            impaired(simulation, between(simulation, &isolated), Impairment::Cut)
        }
        FaultKind::OneWay { from, to } => {
            impaired(simulation, vec![(simulation.host_id(from), simulation.host_id(to))], Impairment::Cut)
        }
        FaultKind::IsolateLeader => {
            let leader = system.leader(simulation)?;
            impaired(simulation, between(simulation, &[leader]), Impairment::Cut)
        }
        FaultKind::PartiallyIsolateLeader { reached, away } => {
            let (leader, reached, away) = (system.leader(simulation)?, simulation.host_id(reached), simulation.host_id(away));
            if [reached, away].contains(&leader) {
                return None;
            }
            let kept = [(leader, reached), (reached, leader)];
            let mut links = between(simulation, &[leader]);
            links.retain(|link| !kept.contains(link));
            links.extend(between(simulation, &[away]));
            impaired(simulation, links, Impairment::Cut)
        }
        FaultKind::RefusedLeader { host } => {
            let host = simulation.host_id(host);
            let leader = system.leader(simulation).filter(|leader| *leader != host)?;
            simulation.internet.reset(host, leader);
            impaired(simulation, vec![(host, leader), (leader, host)], Impairment::Refused)
        }
        FaultKind::Reset { one, other } => {
            let broken = simulation.internet.reset(simulation.host_id(one), simulation.host_id(other));
            if broken > 0 { undo_with(|| ()) } else { None }
        }
        FaultKind::SlowLink { one, other, added_ms, bytes_per_second } => {
            let (one, other) = (simulation.host_id(one), simulation.host_id(other));
            let slow = Impairment::Slow { added_ms: *added_ms, bytes_per_second: *bytes_per_second };
            impaired(simulation, vec![(one, other), (other, one)], slow)
        }
        FaultKind::ClockJump { host, by_ms } => {
            simulation.host(host).clock().jump(*by_ms);
            undo_with(|| ())
        }
        FaultKind::ClockDrift { host, ppm } => {
            let clock = simulation.host(host).clock();
            clock.drift_by(*ppm);
            undo_with(move || clock.drift_by(-ppm))
        }
        FaultKind::FaultyCalls { host, effect, per_mille } => {
            let call_faults = simulation.host(host).call_faults();
            let id = call_faults.inject(*effect, per_mille * (CERTAIN / 1_000));
            undo_with(move || call_faults.end(id))
        }
        FaultKind::SlowDisk { host, within_ms } => {
            delayed_jobs(simulation.host(host).job_delays(), JobDelay::WithinMs(*within_ms))
        }
        FaultKind::HangingSystemDisk { host } => delayed_jobs(simulation.host(host).job_delays(), JobDelay::Hanging),
        FaultKind::HangingDisks { host } => delayed_jobs(simulation.host(host).archive_job_delays(), JobDelay::Hanging),
        FaultKind::FullDisk { host, path } => broken(simulation.host(host), path, DiskFault::Full),
        FaultKind::ReadOnlyDisk { host, path } => broken(simulation.host(host), path, DiskFault::ReadOnly),
        FaultKind::FailingDisk { host, path, operation } => broken(simulation.host(host), path, DiskFault::Fails(*operation)),
        FaultKind::PulledDisk { host, path } => {
            let disks = simulation.host(host).disks();
            let pulled = disks.pull(Path::new(path))?;
            undo_with(move || disks.reinsert(&pulled))
        }
        FaultKind::SwappedDisks { host, one, other } => {
            let disks = simulation.host(host).disks();
            let swapped = disks.swap(Path::new(one), Path::new(other))?;
            undo_with(move || disks.revert_swap(&swapped))
        }
        FaultKind::DamagedHome { accident, choice } => system.damage_home(*accident, *choice).and_then(|()| undo_with(|| ())),
        FaultKind::DamagedCopy { side, accident, choice } => {
            system.damage_copy(*side, *accident, *choice).and_then(|()| undo_with(|| ()))
        }
        FaultKind::DamagedRelease { process } => system.damage_releases(process).and_then(|()| undo_with(|| ())),
        // The programs of the machine, and the receivers, look it up in the fault log.
        FaultKind::BrokenProgram { .. } | FaultKind::FaultyChannel { .. } => undo_with(|| ()),
        // The system under test chooses the nodes after it has converged.
        FaultKind::KillTolerated => undo_with(|| ()),
    }
}

fn undo_with<'w>(undo: impl FnOnce() + Send + 'w) -> Option<Undo<'w>> {
    Some(Box::new(undo))
}

fn without_power(hosts: Vec<&Host>) -> Option<Undo<'_>> {
    hosts.iter().for_each(|host| host.power_off());
    undo_with(move || hosts.iter().for_each(|host| host.power_on()))
}

fn impaired(simulation: &Simulation, links: Vec<(HostId, HostId)>, impairment: Impairment) -> Option<Undo<'_>> {
    let id = simulation.internet.impair(links, impairment);
    undo_with(move || simulation.internet.repair(id))
}

fn delayed_jobs(job_delays: &JobDelays, delay: JobDelay) -> Option<Undo<'_>> {
    let id = job_delays.delay(delay);
    undo_with(move || job_delays.release(id))
}

fn broken<'w>(host: &'w Host, path: &str, fault: DiskFault) -> Option<Undo<'w>> {
    // If the disk was removed, the path belongs to the system disk.
    if !host.disks().is_mounted(Path::new(path)) {
        return None;
    }
    let broken = host.disks().inject(Path::new(path), fault);
    undo_with(move || host.disks().end_fault(&broken))
}

/// The links between some machines and all others, in both directions. Excludes the machine of the API clients, unless it is
/// named.
fn between(simulation: &Simulation, isolated: &[HostId]) -> Vec<(HostId, HostId)> {
    let others = simulation.hosts.values().map(Host::id).filter(|host| !isolated.contains(host));
    others.flat_map(|other| isolated.iter().flat_map(move |one| [(*one, other), (other, *one)])).collect()
}
