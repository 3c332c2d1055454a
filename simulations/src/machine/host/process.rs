//! Processes of a simulated machine: their environment, and how they start and end.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bursar_net::fault_injector::{CallOutcome, EndedAtPoint, FaultInjector, PointOutcome};
use bursar_net::tasks::{self, Group};
use bursar_net::{Blocking, Entropy, Files, Network, Volumes, WallClock, panic_message};
use bursar_storage::engine::Engines;
use futures_util::future::BoxFuture;
use tokio::time::sleep;

use super::{Host, Machine};
use crate::faults::points::{Crash, FILE_WRITE, TriggeredCrash};
use crate::machine::blocking::HostBlocking;
use crate::machine::entropy::HostEntropy;

/// The environment of a process. It has no other access to the outside.
#[derive(Clone)]
pub struct ProcessEnvironment {
    pub network: Arc<dyn Network>,
    /// The wall clock.
    pub clock: Arc<dyn WallClock>,
    pub entropy: Arc<dyn Entropy>,
    /// Blocking work on the system disk.
    pub blocking: Arc<dyn Blocking>,
    /// Blocking work on disks that may hang.
    pub detached: Arc<dyn Blocking>,
    pub files: Arc<dyn Files>,
    /// Storage engines.
    pub engines: Arc<dyn Engines>,
    pub volumes: Arc<dyn Volumes>,
}

/// The main function of a process. An error is the reason why the process ended.
pub type Program = Arc<dyn Fn(ProcessEnvironment) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// The name of a code point, and the numbers that a process reported there.
pub type PointReport = (&'static str, Vec<u64>);

/// How a process ended, unless it was killed or lost power.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    Done,
    /// It returned an error.
    Failed(String),
    Panicked(String),
}

pub(super) struct Process {
    pub(super) program: Program,
    /// The delay before the process is restarted after it ended.
    pub(super) restart_after: Option<Duration>,
    pub(super) starts: u32,
    /// Its tasks while it runs.
    pub(super) running: Option<Group>,
    /// The number of pauses in effect.
    pub(super) pauses: u32,
    /// The process has been started, and is restarted whenever that is possible.
    pub(super) should_run: bool,
    /// The number of faults that prevent it from running.
    pub(super) active_kills: u32,
    /// An operator works on its data, which prevents it from running.
    pub(super) disabled: bool,
    pub(super) exits: Vec<Exit>,
    /// The reports from code points since the last [`Host::take_point_reports`].
    pub(super) point_reports: Vec<PointReport>,
}

/// Identifies a pause by the start of the process that it applies to.
#[derive(Debug)]
pub struct Paused(u32);

/// Forwards the fault injection hooks of a process to its machine.
pub(super) struct ProcessFaultInjector {
    pub(super) machine: Weak<Machine>,
    pub(super) process: String,
}

impl FaultInjector for ProcessFaultInjector {
    fn passes(&self, point: &'static str, numbers: &[u64]) -> PointOutcome {
        self.machine.upgrade().map_or(PointOutcome::Ends, |machine| Host { machine }.passes(&self.process, point, numbers))
    }

    fn call_outcome(&self) -> CallOutcome {
        let Some(machine) = self.machine.upgrade() else { return CallOutcome::Lost };
        let outcome = machine.call_faults.next_outcome();
        if outcome != CallOutcome::Carried {
            machine.trace.record("call", format_args!("{} {} {outcome:?}", machine.name, self.process));
        }
        outcome
    }
}

impl fmt::Debug for ProcessFaultInjector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("ProcessFaultInjector").field(&self.process).finish()
    }
}

impl Host {
    /// Installs a process. Its name must be unique in the simulation. It is started by [`start`](Self::start), and whenever power
    /// returns. With `restart_after`, it is also restarted after it ended.
    pub fn install(&self, process: &str, restart_after: Option<Duration>, program: Program) {
        let installed = Process {
            program,
            restart_after,
            starts: 0,
            running: None,
            pauses: 0,
            should_run: false,
            active_kills: 0,
            disabled: false,
            exits: Vec::new(),
            point_reports: Vec::new(),
        };
        let before = self.processes().insert(process.to_owned(), installed);
        assert!(before.is_none(), "{process} was installed on {} already", self.name());
    }

    /// Starts a process. Does nothing if it runs already, is prevented from running, or has no power.
    pub fn start(&self, process: &str) {
        let (group, program, start) = {
            let mut processes = self.processes();
            let found = processes.get_mut(process).expect("the process is installed");
            found.should_run = true;
            if found.running.is_some() || found.active_kills > 0 || found.disabled || !self.has_power() {
                return;
            }
            (found.starts, found.pauses) = (found.starts + 1, 0);
            let group = Group::with_fault_injector(
                process,
                Arc::new(ProcessFaultInjector { machine: Arc::downgrade(&self.machine), process: process.to_owned() }),
            );
            found.running = Some(group.clone());
            (group, Arc::clone(&found.program), found.starts)
        };
        self.record(format_args!("{process} starts"));
        let environment = self.environment(process, start, &group);
        let main = group.spawn(async move { program(environment).await });
        let (host, process) = (self.clone(), process.to_owned());
        tasks::spawn(async move {
            let exit = match main.await {
                Ok(Ok(())) => Exit::Done,
                Ok(Err(reason)) => Exit::Failed(reason),
                Err(error) => match error.try_into_panic() {
                    Ok(panic) if !panic.is::<EndedAtPoint>() => Exit::Panicked(panic_message(panic.as_ref()).to_owned()),
                    // It was killed, or lost power.
                    Ok(_) | Err(_) => return,
                },
            };
            host.ended(&process, start, exit).await;
        });
    }

    /// Kills a process, and prevents it from running until [`revive`](Self::revive). Its connections are closed, as by a kernel.
    pub fn kill(&self, process: &str) {
        let running = {
            let mut processes = self.processes();
            let found = processes.get_mut(process).expect("the process is installed");
            found.active_kills += 1;
            found.running.take()
        };
        if let Some(group) = running {
            self.record(format_args!("{process} is killed"));
            group.end();
            // Writes that the store had not synced are lost with the process.
            self.disks().crash_stores();
        }
    }

    /// Reverts one [`kill`](Self::kill). Restarts the process if nothing else prevents that.
    pub fn revive(&self, process: &str) {
        let should_run = {
            let mut processes = self.processes();
            let found = processes.get_mut(process).expect("the process is installed");
            found.active_kills = found.active_kills.saturating_sub(1);
            found.should_run
        };
        if should_run {
            self.start(process);
        }
    }

    /// Ends a process, and prevents it from running until [`enable`](Self::enable), even if all faults end meanwhile: an operator
    /// works on its data.
    pub fn disable(&self, process: &str) {
        self.processes().get_mut(process).expect("the process is installed").disabled = true;
        self.kill(process);
        self.revive(process);
    }

    /// Reverts [`disable`](Self::disable).
    pub fn enable(&self, process: &str) {
        self.processes().get_mut(process).expect("the process is installed").disabled = false;
        self.start(process);
    }

    /// Stops all tasks of a process until every pause has ended. The kernel continues. Returns `None` if the process does not
    /// run.
    pub fn pause(&self, process: &str) -> Option<Paused> {
        let mut processes = self.processes();
        let found = processes.get_mut(process).expect("the process is installed");
        let group = found.running.as_ref()?;
        self.record(format_args!("{process} is paused"));
        found.pauses += 1;
        group.pause();
        Some(Paused(found.starts))
    }

    pub fn resume(&self, process: &str, Paused(start): Paused) {
        let resumed = {
            let mut processes = self.processes();
            let found = processes.get_mut(process).expect("the process is installed");
            if start != found.starts || found.pauses == 0 {
                return;
            }
            found.pauses -= 1;
            found.running.clone().filter(|_| found.pauses == 0)
        };
        // After releasing the lock, because a resumed task may be polled at once.
        if let Some(group) = resumed {
            group.resume();
        }
    }

    /// Reports whether a process runs, paused or not.
    pub fn is_running(&self, process: &str) -> bool {
        self.group(process).is_some()
    }

    /// Returns how a process has ended so far, except by kills and power losses.
    pub fn exits(&self, process: &str) -> Vec<Exit> {
        self.processes()[process].exits.clone()
    }

    /// Returns the numbers that a process has reported at code points since the last call, in order.
    pub fn take_point_reports(&self, process: &str) -> Vec<PointReport> {
        self.processes().get_mut(process).map(|process| std::mem::take(&mut process.point_reports)).unwrap_or_default()
    }

    /// Called when a process passes a code point.
    fn passes(&self, process: &str, point: &'static str, numbers: &[u64]) -> PointOutcome {
        if point == FILE_WRITE {
            return self.crash_if_triggered(process, point, self.machine.write_triggers.pass(process));
        }
        self.machine.trace.record("point", format_args!("{} {process} {point}", self.name()));
        if !numbers.is_empty()
            && let Some(process) = self.processes().get_mut(process)
        {
            process.point_reports.push((point, numbers.to_vec()));
        }
        self.crash_if_triggered(process, point, self.machine.crash_triggers.pass(point))
    }

    /// Ends the process, or cuts the power, if a crash was triggered at the point.
    fn crash_if_triggered(&self, process: &str, point: &str, triggered: Option<TriggeredCrash>) -> PointOutcome {
        let Some(triggered) = triggered else { return PointOutcome::GoesOn };
        self.record(format_args!("{process} ends at {point}"));
        match triggered.crash {
            Crash::Exit => self.kill(process),
            Crash::PowerLoss => self.power_off(),
        }
        triggered.report(process);
        PointOutcome::Ends
    }

    /// Starts all processes that were started before, unless something prevents them from running.
    pub(super) fn start_all(&self) {
        let known: Vec<String> =
            self.processes().iter().filter(|(_, process)| process.should_run).map(|(name, _)| name.clone()).collect();
        for process in known {
            self.start(&process);
        }
    }

    fn environment(&self, process: &str, start: u32, group: &Group) -> ProcessEnvironment {
        let machine = &self.machine;
        let rng = machine.random.stream(&format!("entropy/{}/{process}/{start}", machine.name));
        ProcessEnvironment {
            network: Arc::new(machine.internet.of(machine.id)),
            clock: Arc::new(machine.clock.clone()),
            entropy: Arc::new(HostEntropy::new(rng)),
            blocking: Arc::new(HostBlocking::new(group.clone(), machine.job_delays.clone())),
            detached: Arc::new(HostBlocking::new(group.clone(), machine.archive_job_delays.clone())),
            files: Arc::new(machine.disks.files(1_000 + start)),
            engines: Arc::new(machine.disks.engines()),
            volumes: Arc::new(machine.disks.volumes()),
        }
    }

    /// Handles the regular end of a process: its tasks end with it. Does nothing if the process was killed or lost power in the
    /// meantime.
    async fn ended(&self, process: &str, start: u32, exit: Exit) {
        let (group, restart_after) = {
            let mut processes = self.processes();
            let found = processes.get_mut(process).expect("the process is installed");
            let running = if found.starts == start { found.running.take() } else { None };
            let Some(group) = running else { return };
            found.exits.push(exit.clone());
            (group, found.restart_after)
        };
        self.record(format_args!("{process} ends: {exit:?}"));
        group.end();
        self.disks().crash_stores();
        if let Some(delay) = restart_after {
            sleep(delay).await;
            self.start(process);
        }
    }

    fn group(&self, process: &str) -> Option<Group> {
        self.processes().get(process).expect("the process is installed").running.clone()
    }

    pub(super) fn processes(&self) -> MutexGuard<'_, BTreeMap<String, Process>> {
        self.machine.processes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
