//! Decides which observations the injected faults explain, so that they are not failures of the fleet.

use crate::checks::invariants::FaultContext;
use crate::faults::call_faults::CallFaultEffect;
use crate::faults::fault_log::FaultLog;
use crate::plan::{FaultKind, Plan, Role};
use crate::simulation::Simulation;

/// The mount point of a system disk.
const SYSTEM_DISK: &str = "/";
/// A node that started on a failing disk may still end for this long after the disk works again.
const STOPS_AGAIN_MS: u64 = 5_000;
/// The number of sequential calls for a heartbeat: from the server to a node, from there to the leader, and from the leader to a
/// majority.
const CALLS_OF_A_HEARTBEAT: u64 = 3;

/// The faults of a simulation so far.
pub struct InjectedFaults<'w> {
    plan: &'w Plan,
    fault_log: &'w FaultLog,
}

impl<'w> InjectedFaults<'w> {
    pub fn of(simulation: &'w Simulation) -> Self {
        Self { plan: &simulation.plan, fault_log: &simulation.fault_log }
    }

    fn host_of(&self, process: &str) -> &str {
        let mut hosts = self.plan.topology.hosts.iter();
        let found = hosts.find(|host| host.processes.iter().any(|found| found.name == process));
        &found.expect("the plan contains the process").name
    }

    fn authorities(&self) -> impl Iterator<Item = &str> {
        self.plan.processes(Role::Authority).map(|(host, _)| host.name.as_str())
    }

    /// Reports whether heartbeats from `host` may pass through `machine`. They go to any authority node, and from there to the
    /// leader.
    fn is_on_path(&self, host: &str, machine: &str) -> bool {
        machine == host || self.authorities().any(|authority| authority == machine)
    }

    /// Reports whether there may be only one voter at some time. Of two nodes, one may leave. A restored node begins alone.
    fn may_have_one_voter(&self) -> bool {
        if !self.plan.emergencies.is_empty() {
            return true;
        }
        let leaves = || self.plan.faults.iter().any(|fault| matches!(fault.kind, FaultKind::RetiredNode { .. }));
        match self.plan.processes(Role::Authority).filter(|(_, process)| self.plan.is_voter(&process.name)).count() {
            1 => true,
            2 => leaves(),
            _ => false,
        }
    }

    /// Reports whether such calls can keep heartbeats from the leader for a whole detection window. Repeated calls arrive in
    /// time.
    fn can_silence(&self, effect: CallFaultEffect) -> bool {
        match effect {
            CallFaultEffect::Lost | CallFaultEffect::Unanswered => true,
            CallFaultEffect::Repeated { .. } => false,
            CallFaultEffect::Late { within_ms } => CALLS_OF_A_HEARTBEAT * within_ms > self.plan.knobs.detection_window_ms,
        }
    }
}

impl FaultContext for InjectedFaults<'_> {
    fn may_miss_heartbeats(&self, process: &str, within_ms: u64) -> bool {
        let host = self.host_of(process);
        self.fault_log.occurred(within_ms, |kind| match kind {
            // The leader, for instance, is separated from all servers except perhaps one.
            FaultKind::PowerLossEverywhere | FaultKind::PartiallyIsolateLeader { .. } => true,
            FaultKind::Kill { process: killed }
            | FaultKind::KillAtWrite { process: killed, .. }
            | FaultKind::Pause { process: killed }
            | FaultKind::LostServer { process: killed }
            | FaultKind::BrokenProgram { process: killed, .. } => killed == process,
            // If the authority nodes are separated, the server may be connected only to those without a majority.
            FaultKind::Partition { hosts } => {
                self.authorities().any(|authority| hosts.contains(authority) != hosts.contains(host))
            }
            FaultKind::OneWay { from: one, to: other } | FaultKind::SlowLink { one, other, .. } => {
                self.is_on_path(host, one) && self.is_on_path(host, other)
            }
            // A node without a connection to the leader reports that, and the server tries the next node.
            FaultKind::Reset { one, other } => {
                (one == host || other == host) && self.is_on_path(host, one) && self.is_on_path(host, other)
            }
            FaultKind::FaultyCalls { host: affected_host, effect, .. } => {
                self.is_on_path(host, affected_host) && self.can_silence(*effect)
            }
            // These affect only a server that knows no other node.
            FaultKind::RetiredNode { .. } | FaultKind::NodeDataLoss { .. } | FaultKind::DamagedLogTail { .. } => false,
            // These do not affect servers: other nodes remain, or there was no leader yet.
            FaultKind::LateNode { .. } | FaultKind::NonVotingNode { .. } | FaultKind::PreferredLeader { .. } => false,
            FaultKind::ClockJump { .. } | FaultKind::ClockDrift { .. } => false,
            FaultKind::RefusedLeader { host: affected } => affected == host,
            FaultKind::FaultyChannel { .. } | FaultKind::DamagedHome { .. } | FaultKind::DamagedRelease { .. } => false,
            FaultKind::DamagedCopy { .. } => false,
            // A new leader waits for a whole detection window.
            FaultKind::KillLeader | FaultKind::KillTolerated | FaultKind::DamagedLogOfMajority { .. } => false,
            // A single voter stays leader while it is isolated. Otherwise a reachable node takes over.
            FaultKind::IsolateLeader => self.may_have_one_voter(),
            FaultKind::PowerLoss { host: affected }
            | FaultKind::PowerLossAtSync { host: affected, .. }
            | FaultKind::CrashAtPoint { host: affected, .. }
            | FaultKind::HangingSystemDisk { host: affected }
            | FaultKind::SlowDisk { host: affected, .. } => affected == host,
            FaultKind::FullDisk { host: affected, path } | FaultKind::FailingDisk { host: affected, path, .. } => {
                affected == host && path == SYSTEM_DISK
            }
            // Heartbeats do not wait for the disks for archives.
            FaultKind::HangingDisks { .. }
            | FaultKind::ReadOnlyDisk { .. }
            | FaultKind::PulledDisk { .. }
            | FaultKind::SwappedDisks { .. } => false,
        })
    }

    fn has_replaced_node(&self, host: &str, within_ms: u64) -> bool {
        self.fault_log.occurred(within_ms, |kind| match kind {
            FaultKind::RetiredNode { process }
            | FaultKind::NodeDataLoss { process, .. }
            | FaultKind::DamagedLogTail { process } => self.host_of(process) == host,
            _ => false,
        })
    }

    fn lost_disk_or_data(&self, process: &str) -> bool {
        let host = self.host_of(process);
        self.fault_log.occurred(STOPS_AGAIN_MS, |kind| match kind {
            FaultKind::FullDisk { host: affected, path }
            | FaultKind::ReadOnlyDisk { host: affected, path }
            | FaultKind::FailingDisk { host: affected, path, .. } => affected == host && path == SYSTEM_DISK,
            FaultKind::NodeDataLoss { process: affected, .. } | FaultKind::RetiredNode { process: affected } => {
                affected == process
            }
            _ => false,
        })
    }

    fn archive_disk_ever_failed(&self, process: &str, path: &str) -> bool {
        let host = self.host_of(process);
        self.fault_log.occurred_since_recovery(|kind| match kind {
            FaultKind::HangingDisks { host: affected } => affected == host,
            FaultKind::ReadOnlyDisk { host: affected, path: failing }
            | FaultKind::FailingDisk { host: affected, path: failing, .. }
            | FaultKind::PulledDisk { host: affected, path: failing } => affected == host && failing == path,
            FaultKind::SwappedDisks { host: affected, one, other } => {
                affected == host && [one, other].iter().any(|disk| *disk == path)
            }
            _ => false,
        })
    }

    fn both_inventories_ever_failed(&self, process: &str, path: &str) -> bool {
        let occurred = |fault: FaultKind| self.fault_log.occurred_since_recovery(|kind| *kind == fault);
        let was_full = |path: &str| occurred(FaultKind::FullDisk { host: self.host_of(process).into(), path: path.into() });
        was_full(path) && (was_full(SYSTEM_DISK) || occurred(FaultKind::LostServer { process: process.into() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::disk::DiskOperation;
    use crate::plan::FleetOverrides;

    /// A detection window, and a margin.
    const WITHIN_MS: u64 = 18_000;
    const DISK: &str = "/srv/storage-1/disk-1";

    /// Evaluates `check` during a fault, for storage-1 on s1. The fleet has three authority nodes on a1 to a3, and servers on s1
    /// and s2.
    fn during<T>(kind: FaultKind, check: impl Fn(&InjectedFaults<'_>) -> T) -> T {
        let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(20), tls: None };
        let (plan, fault_log) = (Plan::of_seed_as(7, overrides), FaultLog::default());
        let _active_fault = fault_log.begin(&kind);
        check(&InjectedFaults { plan: &plan, fault_log: &fault_log })
    }

    fn is_silenced_by(kind: FaultKind) -> bool {
        during(kind, |injected_faults| injected_faults.may_miss_heartbeats("storage-1", WITHIN_MS))
    }

    fn name(name: &str) -> String {
        name.to_owned()
    }

    #[tokio::test(start_paused = true)]
    async fn partition_silences_servers_cut_off_from_any_node() {
        let cut = |hosts: &[&str]| is_silenced_by(FaultKind::Partition { hosts: hosts.iter().copied().map(name).collect() });
        for (hosts, is_silenced) in [
            (&["s1"][..], true),
            (&["s1", "a1"], true),
            (&["a1"], true),
            (&["a1", "a2", "a3"], true),
            (&["s2"], false),
            (&["s1", "a1", "a2", "a3"], false),
            (&["desk"], false),
        ] {
            assert_eq!(cut(hosts), is_silenced, "{hosts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn broken_link_silences_servers_that_may_use_it() {
        for (one, other, is_silenced, is_silenced_by_reset) in [
            ("s1", "a1", true, true),
            ("a2", "s1", true, true),
            ("a1", "a2", true, false),
            ("s1", "s2", false, false),
            ("a1", "s2", false, false),
            ("desk", "a1", false, false),
        ] {
            let (one, other) = (name(one), name(other));
            let one_way = FaultKind::OneWay { from: one.clone(), to: other.clone() };
            let slow = FaultKind::SlowLink { one: one.clone(), other: other.clone(), added_ms: 1, bytes_per_second: 1 };
            assert_eq!(is_silenced_by(one_way), is_silenced, "{one} {other}");
            assert_eq!(is_silenced_by(slow), is_silenced, "{one} {other}");
            let reset = FaultKind::Reset { one: one.clone(), other: other.clone() };
            assert_eq!(is_silenced_by(reset), is_silenced_by_reset, "{one} {other}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn lost_or_very_late_calls_silence_a_server() {
        let faulty_calls = |host: &str, effect| FaultKind::FaultyCalls { host: name(host), effect, per_mille: 1 };
        for (effect, is_silenced) in [
            (CallFaultEffect::Lost, true),
            (CallFaultEffect::Unanswered, true),
            (CallFaultEffect::Late { within_ms: 60_000 }, true),
            (CallFaultEffect::Late { within_ms: 2_000 }, false),
            (CallFaultEffect::Repeated { within_ms: 60_000 }, false),
        ] {
            assert_eq!(is_silenced_by(faulty_calls("s1", effect)), is_silenced, "{effect:?}");
            assert_eq!(is_silenced_by(faulty_calls("a2", effect)), is_silenced, "{effect:?}");
            assert!(!is_silenced_by(faulty_calls("s2", effect)), "{effect:?}");
        }
    }

    /// All faults of a disk.
    fn failing(path: &str) -> [FaultKind; 5] {
        let (host, path) = (name("s1"), name(path));
        [
            FaultKind::FullDisk { host: host.clone(), path: path.clone() },
            FaultKind::FailingDisk { host: host.clone(), path: path.clone(), operation: DiskOperation::Sync },
            FaultKind::ReadOnlyDisk { host: host.clone(), path: path.clone() },
            FaultKind::PulledDisk { host: host.clone(), path: path.clone() },
            FaultKind::SwappedDisks { host, one: path, other: name("/srv/storage-2/disk-1") },
        ]
    }

    #[tokio::test(start_paused = true)]
    async fn archive_disk_fault_neither_silences_nor_ends_a_process() {
        for kind in failing(DISK).into_iter().chain([FaultKind::HangingDisks { host: name("s1") }]) {
            assert!(!is_silenced_by(kind.clone()), "{kind:?}");
            assert!(!during(kind.clone(), |injected_faults| injected_faults.lost_disk_or_data("storage-1")), "{kind:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn system_disk_fault_silences_and_ends_its_processes() {
        for kind in &failing(SYSTEM_DISK)[..2] {
            assert!(is_silenced_by(kind.clone()), "{kind:?}");
            for (process, ended) in [("storage-1", true), ("storage-20", false), ("authority-1", false)] {
                assert_eq!(during(kind.clone(), |injected_faults| injected_faults.lost_disk_or_data(process)), ended, "{kind:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn store_point_report_may_be_late_after_a_disk_fault() {
        for kind in &failing(DISK)[1..] {
            for (path, failed) in [(DISK, true), ("/srv/storage-1/disk-2", false)] {
                let ever_failed =
                    during(kind.clone(), |injected_faults| injected_faults.archive_disk_ever_failed("storage-1", path));
                assert_eq!(ever_failed, failed, "{kind:?} {path}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stopped_process_is_silent_and_others_are_not() {
        for kind in [
            FaultKind::Kill { process: name("storage-1") },
            FaultKind::KillAtWrite { process: name("storage-1"), nth: 1 },
            FaultKind::Pause { process: name("storage-1") },
            FaultKind::PowerLoss { host: name("s1") },
            FaultKind::PowerLossEverywhere,
            FaultKind::PartiallyIsolateLeader { reached: name("a1"), away: name("a2") },
        ] {
            assert!(is_silenced_by(kind.clone()), "{kind:?}");
        }
        for kind in [
            FaultKind::Kill { process: name("storage-2") },
            FaultKind::PowerLoss { host: name("a1") },
            FaultKind::IsolateLeader,
            FaultKind::ClockJump { host: name("s1"), by_ms: 60_000 },
        ] {
            assert!(!is_silenced_by(kind.clone()), "{kind:?}");
        }
    }
}
