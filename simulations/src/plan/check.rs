//! Validates plans. A plan that cannot run, or whose failure would not be the fault of the fleet, is rejected before the run with
//! a message that shows what to change.

use std::collections::BTreeSet;

use bursar_net::Address;
use serde_json::json;

use super::{CLIENT_HOST, Fault, FaultKind, Plan, PlanError, Role, Sequel, clients};
use crate::faults::points::{CREATING_STORE_POINT, POINTS};
use crate::injected_bugs::InjectedBug;

/// The minimum of `fleet.detection_window_ms` in an authority node, in milliseconds.
const DETECTION_WINDOW_MS_MIN: u64 = 3_000;
/// The minimum number of authority nodes for a lost copy. With fewer, no other copy may exist.
const NODES_MIN: usize = 3;
/// The site is one byte of the IP address of a machine.
const SITES_MAX: usize = 256;
/// In a longer step, a certificate could expire before it is renewed.
const DAYS_WITH_TLS_MAX: u32 = 240;

/// Returns an error with this reason.
macro_rules! refuse {
    ($($reason:tt)*) => {
        return Err(PlanError::Invalid(format!($($reason)*)))
    };
}

impl Plan {
    pub(super) fn check(&self) -> Result<(), PlanError> {
        self.check_names()?;
        self.check_machines()?;
        self.check_sites()?;
        self.check_knobs()?;
        for fault in &self.faults {
            self.check_time(fault)?;
            self.check_fault(&fault.kind)?;
        }
        self.left_broken.iter().try_for_each(|kind| self.check_fault(kind))?;
        self.check_operations()?;
        self.check_emergencies()?;
        self.check_sequels()?;
        match &self.injected_bug {
            Some(name) if InjectedBug::named(name).is_none() => {
                refuse!("unknown injected bug {name:?}: docs/simulation.md lists them")
            }
            _ => self.check_core(),
        }
    }

    fn check_names(&self) -> Result<(), PlanError> {
        let hosts: BTreeSet<&str> = self.topology.hosts.iter().map(|host| host.name.as_str()).collect();
        let processes: BTreeSet<&str> =
            self.topology.hosts.iter().flat_map(|host| &host.processes).map(|process| process.name.as_str()).collect();
        let disks: BTreeSet<(&str, &str)> = self
            .topology
            .hosts
            .iter()
            .flat_map(|host| host.disks.iter().map(|path| (host.name.as_str(), path.as_str())).chain([(host.name.as_str(), "/")]))
            .collect();
        for kind in self.faults.iter().map(|fault| &fault.kind).chain(&self.left_broken) {
            let named = kind.names();
            let unknown = |what, name: &str| Err(PlanError::Unknown { what, name: name.to_owned() });
            let is_known = |host: &str| hosts.contains(host) || (host == CLIENT_HOST && kind.is_network_fault());
            if let Some(host) = named.hosts.iter().find(|host| !is_known(host)) {
                return unknown("machine", host);
            }
            if let Some(process) = named.process.filter(|process| !processes.contains(process)) {
                return unknown("process", process);
            }
            if let Some(point) = named.point.filter(|point| !POINTS.contains(point)) {
                return Err(PlanError::UnknownPoint { name: point.to_owned() });
            }
            if let Some(path) = named.disks.iter().find(|path| !disks.contains(&(named.hosts[0], **path))) {
                return unknown("disk", path);
            }
        }
        Ok(())
    }

    fn check_machines(&self) -> Result<(), PlanError> {
        let (mut machines, mut processes) = (BTreeSet::from([CLIENT_HOST]), BTreeSet::new());
        if self.topology.hosts.is_empty() {
            refuse!("no machines: at least one with an authority node is required");
        }
        for host in &self.topology.hosts {
            let name = host.name.as_str();
            if Address::new(name, 0).is_err() {
                refuse!("{name:?} is not a valid machine name");
            }
            if !machines.insert(name) {
                refuse!("duplicate machine name {name:?} ({CLIENT_HOST:?} is reserved for the API clients)");
            }
            let mut disks = BTreeSet::from(["/"]);
            for path in &host.disks {
                if !path.starts_with('/') || !disks.insert(path) {
                    refuse!("cannot mount a disk of {name:?} at {path:?}: use an absolute path that no other disk has");
                }
            }
            for process in &host.processes {
                let process = process.name.as_str();
                if process.is_empty() || process.contains('/') || process.starts_with('.') {
                    refuse!("process name {process:?} is not a valid directory name");
                }
                if !processes.insert(process) {
                    refuse!("duplicate process name {process:?}");
                }
            }
        }
        if self.processes(Role::Authority).next().is_none() {
            refuse!("no authority node: at least one is required");
        }
        Ok(())
    }

    fn check_sites(&self) -> Result<(), PlanError> {
        let latency_ms = &self.topology.distances.latency_ms;
        let sites = latency_ms.len();
        if sites > SITES_MAX || latency_ms.iter().any(|row| row.len() != sites) {
            refuse!("latency_ms is not square: it needs one row and one column for each site, {SITES_MAX} at most");
        }
        if let Some(host) = self.topology.hosts.iter().find(|host| host.site >= sites) {
            refuse!("machine {:?} is at site {}, but latency_ms has {sites} sites, counted from 0", host.name, host.site);
        }
        Ok(())
    }

    fn check_knobs(&self) -> Result<(), PlanError> {
        let knobs = &self.knobs;
        let at_least_one = [
            ("knobs.heartbeat_ms", knobs.heartbeat_ms),
            ("knobs.checkpoint_every", knobs.checkpoint_every),
            ("knobs.restart_after_ms", knobs.restart_after_ms),
            ("knobs.disk_bytes", knobs.disk_bytes),
            ("topology.distances.buffer_bytes", self.topology.distances.buffer_bytes as u64),
        ];
        if let Some((name, _)) = at_least_one.into_iter().find(|(_, value)| *value == 0) {
            refuse!("{name} is 0, and must be at least 1");
        }
        if knobs.first_release == 0 && self.has_archives() {
            refuse!("knobs.first_release is 0, and must be at least 1 for operations on archives");
        }
        if knobs.first_release == 0 && !self.emergencies.is_empty() {
            refuse!("knobs.first_release is 0, and must be at least 1 for emergencies");
        }
        if knobs.detection_window_ms < DETECTION_WINDOW_MS_MIN {
            refuse!("knobs.detection_window_ms is {}, and must be at least {DETECTION_WINDOW_MS_MIN}", knobs.detection_window_ms);
        }
        Ok(())
    }

    /// Rejects a fault that would never happen. Late nodes and replacements of lost servers join even after the plan's duration.
    fn check_time(&self, Fault { at_ms, kind, .. }: &Fault) -> Result<(), PlanError> {
        if *kind == FaultKind::KillTolerated {
            refuse!("{kind:?} belongs in left_broken, because other faults would decide its outcome");
        }
        if *at_ms >= self.duration_ms && kind.joining_node().is_none() && !matches!(kind, FaultKind::LostServer { .. }) {
            refuse!("a fault begins at {at_ms} ms, but the plan ends at {} ms: {kind:?}", self.duration_ms);
        }
        Ok(())
    }

    fn check_fault(&self, kind: &FaultKind) -> Result<(), PlanError> {
        let has_role = |process: &str, role| self.processes(role).any(|(_, found)| found.name == process);
        match kind {
            FaultKind::PowerLossAtSync { nth: 0, .. }
            | FaultKind::CrashAtPoint { nth: 0, .. }
            | FaultKind::KillAtWrite { nth: 0, .. } => {
                refuse!("nth is 0, and counts from 1: {kind:?}")
            }
            FaultKind::SlowLink { bytes_per_second: 0, .. } => {
                refuse!("bytes_per_second is 0: use a partition, or at least 1: {kind:?}")
            }
            FaultKind::FaultyCalls { per_mille: 1_001.., .. } | FaultKind::FaultyChannel { per_mille: 1_001.., .. } => {
                refuse!("per_mille is more than 1000: {kind:?}")
            }
            FaultKind::Partition { hosts } if hosts.is_empty() => refuse!("a partition has no machines: {kind:?}"),
            FaultKind::OneWay { from: one, to: other }
            | FaultKind::PartiallyIsolateLeader { reached: one, away: other }
            | FaultKind::Reset { one, other }
            | FaultKind::SlowLink { one, other, .. }
            | FaultKind::SwappedDisks { one, other, .. }
                if one == other =>
            {
                refuse!("{one:?} is used twice, but the names must differ: {kind:?}")
            }
            FaultKind::NonVotingNode { .. } | FaultKind::PreferredLeader { .. } | FaultKind::KillTolerated
                if self.knobs.first_release == 0 =>
            {
                refuse!("knobs.first_release is 0, and must be at least 1 for {kind:?}")
            }
            FaultKind::NodeDataLoss { process, .. }
            | FaultKind::RetiredNode { process }
            | FaultKind::LateNode { process }
            | FaultKind::NonVotingNode { process }
            | FaultKind::DamagedLogTail { process }
            | FaultKind::DamagedLogOfMajority { process }
            | FaultKind::DamagedRelease { process }
            | FaultKind::PreferredLeader { process }
                if !has_role(process, Role::Authority) =>
            {
                refuse!("{process:?} is not an authority node: {kind:?}")
            }
            FaultKind::LostServer { process } if !has_role(process, Role::StorageServer) => {
                refuse!("{process:?} is not a storage server: {kind:?}")
            }
            FaultKind::LateNode { process } | FaultKind::NonVotingNode { process }
                if self.processes(Role::Authority).next().is_some_and(|(_, first)| first.name == *process) =>
            {
                refuse!("{process:?} founds the cluster and cannot join late: choose another node")
            }
            FaultKind::NodeDataLoss { process, .. }
            | FaultKind::DamagedLogTail { process }
            | FaultKind::DamagedLogOfMajority { process }
                if self.initial_nodes() < NODES_MIN =>
            {
                refuse!(
                    "{process:?} cannot lose its data: there are {} initial authority nodes, and {NODES_MIN} are required",
                    self.initial_nodes()
                )
            }
            FaultKind::RetiredNode { process } if self.initial_nodes() < 2 => {
                refuse!("{process:?} cannot leave: it is the only initial authority node")
            }
            _ => Ok(()),
        }
    }

    /// The number of authority nodes that do not join late.
    fn initial_nodes(&self) -> usize {
        self.processes(Role::Authority).filter(|(_, process)| !self.joins_late(&process.name)).count()
    }

    fn check_operations(&self) -> Result<(), PlanError> {
        let last = self.knobs.clients + clients::LAST;
        match self.operations.iter().find(|operation| operation.client > last) {
            Some(operation) => {
                refuse!("an operation has client {}, but knobs.clients allows 0 to {last}", operation.client)
            }
            None => Ok(()),
        }
    }

    fn check_sequels(&self) -> Result<(), PlanError> {
        if self.knobs.first_release == 0 && !self.sequels.is_empty() {
            refuse!("knobs.first_release is 0, and must be at least 1 for sequels");
        }
        if let Some(pair) = self.sequels.windows(2).find(|pair| pair[0].order() > pair[1].order()) {
            refuse!("the sequel {} must come before {}", json!(pair[1]), json!(pair[0]));
        }
        for sequel in &self.sequels {
            match sequel {
                Sequel::NewDisk { point, .. } if !CREATING_STORE_POINT.contains(&point.as_str()) => {
                    refuse!("a new disk does not pass the point {point:?}: use one of {}", CREATING_STORE_POINT.join(", "))
                }
                Sequel::DaysPass { days } if self.knobs.tls && *days > DAYS_WITH_TLS_MAX => {
                    refuse!("{days} days pass at once, but with TLS a step has at most {DAYS_WITH_TLS_MAX}: use several steps")
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Rejects a plan whose `left_broken` prevents the rest of the fleet from converging.
    fn check_core(&self) -> Result<(), PlanError> {
        for kind in &self.left_broken {
            let refused = |why| Err(PlanError::CannotPersist { kind: format!("{kind:?}"), why });
            match kind {
                _ if kind.is_repaired_by_operators() => return refused("operators repair it"),
                FaultKind::PowerLossEverywhere => return refused("it affects all machines"),
                FaultKind::IsolateLeader
                | FaultKind::PartiallyIsolateLeader { .. }
                | FaultKind::KillLeader
                | FaultKind::RefusedLeader { .. } => {
                    return refused("it depends on who is leader");
                }
                FaultKind::FaultyChannel { .. } => return refused("notifications must arrive after the recovery"),
                FaultKind::Reset { .. }
                | FaultKind::ClockJump { .. }
                | FaultKind::DamagedHome { .. }
                | FaultKind::DamagedCopy { .. }
                | FaultKind::DamagedRelease { .. } => {
                    return refused("it has no duration");
                }
                _ => {}
            }
        }
        let core = self.core();
        let voters = || self.processes(Role::Authority).filter(|(_, process)| self.is_voter(&process.name));
        let (nodes, working) = (voters().count(), voters().filter(|(_, process)| core.contains(process.name.as_str())).count());
        if 2 * working <= nodes && !self.left_broken.is_empty() {
            return Err(PlanError::NoMajority { working, nodes });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
