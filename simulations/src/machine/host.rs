//! Simulated machines and their faults. See `process.rs` for their processes.

mod process;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bursar_net::tasks::Group;
use tokio::sync::oneshot;

use self::process::Process;
pub use self::process::{Exit, Paused, PointReport, ProcessEnvironment, Program};
use crate::faults::call_faults::CallFaults;
use crate::faults::points::{Crash, CrashTriggers};
use crate::machine::blocking::JobDelays;
use crate::machine::clock::HostClock;
use crate::machine::disk::Disks;
use crate::machine::network::{HostId, Internet};
use crate::runtime::random::RandomStreams;
use crate::trace::Trace;

/// A simulated machine. Clones refer to the same machine.
#[derive(Clone)]
pub struct Host {
    machine: Arc<Machine>,
}

struct Machine {
    name: String,
    id: HostId,
    internet: Internet,
    disks: Disks,
    clock: HostClock,
    /// The delays of the system disk, and those of the disks for archives.
    job_delays: JobDelays,
    archive_job_delays: JobDelays,
    random: RandomStreams,
    trace: Trace,
    call_faults: CallFaults,
    crash_triggers: CrashTriggers,
    /// Crash triggers for file writes, by the name of the process.
    write_triggers: CrashTriggers,
    /// The number of faults that keep the power off.
    outages: Mutex<u32>,
    processes: Mutex<BTreeMap<String, Process>>,
}

impl Host {
    /// Creates a machine with power, and with a system disk of `disk_bytes`. Blocking work takes up to `job_ms` milliseconds.
    pub fn new(
        name: &str,
        site: usize,
        disk_bytes: u64,
        job_ms: u64,
        internet: &Internet,
        random: RandomStreams,
        trace: &Trace,
    ) -> Self {
        let machine = Arc::new_cyclic(|machine: &Weak<Machine>| {
            let weak_machine = machine.clone();
            let stream = |kind: &str| random.stream(&format!("{kind}/{name}"));
            Machine {
                name: name.to_owned(),
                id: internet.attach(name, site),
                internet: internet.clone(),
                disks: Disks::new(name, disk_bytes, stream("disk"), trace.clone(), move || {
                    if let Some(machine) = weak_machine.upgrade() {
                        Host { machine }.power_off();
                    }
                }),
                clock: HostClock::new(),
                job_delays: JobDelays::new(job_ms, stream("pace")),
                archive_job_delays: JobDelays::new(job_ms, stream("loose-pace")),
                random,
                trace: trace.clone(),
                call_faults: CallFaults::new(stream("calls")),
                crash_triggers: CrashTriggers::default(),
                write_triggers: CrashTriggers::default(),
                outages: Mutex::new(0),
                processes: Mutex::default(),
            }
        });
        Self { machine }
    }

    pub fn name(&self) -> &str {
        &self.machine.name
    }

    /// Its id in the network.
    pub fn id(&self) -> HostId {
        self.machine.id
    }

    pub fn disks(&self) -> &Disks {
        &self.machine.disks
    }

    pub fn clock(&self) -> &HostClock {
        &self.machine.clock
    }

    /// The delays of blocking work on the system disk.
    pub fn job_delays(&self) -> &JobDelays {
        &self.machine.job_delays
    }

    /// The delays of blocking work on its disks for archives.
    pub fn archive_job_delays(&self) -> &JobDelays {
        &self.machine.archive_job_delays
    }

    /// The faults of calls by its programs.
    pub fn call_faults(&self) -> &CallFaults {
        &self.machine.call_faults
    }

    /// Cuts the power until every outage has ended. The network and the disks stop before the processes, so that no process can
    /// close its connections.
    pub fn power_off(&self) {
        let outages = {
            let mut outages = self.outages();
            *outages += 1;
            *outages
        };
        if outages > 1 {
            return;
        }
        self.record(format_args!("loses its power"));
        self.machine.internet.power_off(self.id());
        self.machine.disks.power_off();
        let running: Vec<Group> = self.processes().values_mut().filter_map(|process| process.running.take()).collect();
        for group in running {
            group.end();
        }
    }

    /// Ends an outage. After the last one the power returns, and all processes that were started before start again.
    pub fn power_on(&self) {
        let is_last = {
            let mut outages = self.outages();
            let is_last = *outages == 1;
            *outages = outages.saturating_sub(1);
            is_last
        };
        if is_last {
            self.record(format_args!("has power again"));
            self.machine.disks.power_on();
            self.machine.internet.power_on(self.id());
            self.start_all();
        }
    }

    /// Ends all faults except those of the clock, and starts all processes that were started before.
    pub fn repair(&self) {
        self.machine.crash_triggers.clear();
        self.machine.write_triggers.clear();
        self.machine.disks.repair_all();
        self.machine.job_delays.release_all();
        self.machine.archive_job_delays.release_all();
        self.machine.call_faults.end_all();
        let mut paused = Vec::new();
        for process in self.processes().values_mut() {
            (process.active_kills, process.pauses) = (0, 0);
            paused.extend(process.running.clone());
        }
        paused.iter().for_each(Group::resume);
        let outages = self.outages().min(1);
        *self.outages() = outages;
        match outages {
            0 => self.start_all(),
            _ => self.power_on(),
        }
    }

    pub fn has_power(&self) -> bool {
        *self.outages() == 0
    }

    /// Kills a process of this machine, or cuts its power, when a process passes a code point for the `nth` time from now on (1
    /// is the next). The receiver gets the name of that process, which does not restart, as after [`kill`](Self::kill).
    pub fn crash_at(&self, point: &str, nth: u64, crash: Crash) -> oneshot::Receiver<String> {
        self.machine.crash_triggers.set(point, nth, crash)
    }

    /// Kills a process before the `nth` file that it writes from now on (1 is the next). It does not restart, as after
    /// [`kill`](Self::kill). The receiver resolves at that moment, or fails if it will never occur.
    pub fn kill_at_write(&self, process: &str, nth: u64) -> oneshot::Receiver<String> {
        self.machine.write_triggers.set(process, nth, Crash::Exit)
    }

    fn outages(&self) -> MutexGuard<'_, u32> {
        self.machine.outages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, text: fmt::Arguments<'_>) {
        self.machine.trace.record("host", format_args!("{} {text}", self.name()));
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Host").field(&self.name()).finish()
    }
}
