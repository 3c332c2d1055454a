//! The figures of a run.

use std::{collections::BTreeMap, time::Duration};

use crate::{bursar::NameFilter, failover::Fault, load::Stage, processes::Memory, system::SystemKind};

/// The number of clients that read.
pub const READ_CLIENTS: usize = 64;
/// The number of destinations for the second measurement of filtered lists.
pub const MANY_DESTINATIONS: usize = 50_000;

/// The results of a run. The lists of a skipped stage are empty.
pub struct Results {
    /// The results of each system, in the order of the table rows.
    pub systems: Vec<SystemResults>,
    /// The latency of Bursar's filtered lists.
    pub lists: Vec<ListLatency>,
    /// The measured time of each stage.
    pub span: Duration,
    /// The warm-up time before each stage.
    pub warm_up: Duration,
}

impl Results {
    /// The results of a system, if it was measured.
    pub fn of(&self, kind: SystemKind) -> Option<&SystemResults> {
        self.systems.iter().find(|system| system.kind == kind)
    }

    /// The results of all systems but Bursar.
    pub fn peers(&self) -> impl Iterator<Item = &SystemResults> {
        self.systems.iter().filter(|system| system.kind != SystemKind::Bursar)
    }
}

/// The results of one system.
pub struct SystemResults {
    pub kind: SystemKind,
    pub version: String,
    /// The memory of each node before any load.
    pub idle_memory: Vec<Memory>,
    /// One result for each number of clients; the same numbers for all systems.
    pub writes: Vec<Stage>,
    /// Linearizable reads, in the same form.
    pub reads: Vec<Stage>,
    /// The elections during the writes, if the system reports them.
    pub elections: Option<u64>,
    /// The gap after each failure of the leader.
    pub gaps: BTreeMap<Fault, Vec<Duration>>,
}

impl SystemResults {
    /// Results without figures.
    pub fn new(kind: SystemKind, version: String) -> Self {
        Self {
            kind,
            version,
            idle_memory: Vec::new(),
            writes: Vec::new(),
            reads: Vec::new(),
            elections: None,
            gaps: BTreeMap::new(),
        }
    }

    /// The median of the gaps.
    pub fn median_gap(&self, fault: Fault) -> Option<Duration> {
        median(self.gaps.get(&fault)?)
    }
}

/// The middle value; for an even number, the mean of the two middle values.
pub fn median(times: &[Duration]) -> Option<Duration> {
    let mut times = times.to_vec();
    times.sort_unstable();
    let upper = *times.get(times.len() / 2)?;
    Some((times[(times.len() - 1) / 2] + upper) / 2)
}

/// The median latency of a filtered list.
pub struct ListLatency {
    pub filter: NameFilter,
    /// With the destinations of the other stages.
    pub few: Duration,
    /// With [`MANY_DESTINATIONS`].
    pub many: Duration,
}

impl ListLatency {
    /// The factor by which the latency grew.
    pub fn ratio(&self) -> f64 {
        self.many.div_duration_f64(self.few)
    }
}

#[cfg(test)]
pub mod examples {
    use super::*;

    /// A run of all systems. ZooKeeper is the faster peer at 64 clients, but has the worse p99.
    pub fn results() -> Results {
        let stage = |clients, per_second, p99_ms, server_cpu_us| Stage {
            clients,
            per_second,
            p50: Duration::from_micros(1250),
            p99: Duration::from_millis(p99_ms),
            client_cpu_us: 31.4,
            server_cpu_us,
            client_processors: 0.25,
            memory: Memory { resident: 300 << 20, anonymous: 200 << 20 },
            ..Stage::default()
        };
        let system = |kind, writes: [Stage; 2], reads: &[f64], gaps_ms: &[u64]| SystemResults {
            idle_memory: [50, 61, 55].map(|mebibytes| Memory { resident: mebibytes << 20, anonymous: 20 << 20 }).into(),
            writes: writes.into(),
            reads: reads.iter().map(|per_second| stage(READ_CLIENTS, *per_second, 5, 40.0)).collect(),
            gaps: Fault::ALL.map(|fault| (fault, gaps_ms.iter().copied().map(Duration::from_millis).collect())).into(),
            elections: (kind == SystemKind::Bursar).then_some(0),
            ..SystemResults::new(kind, "1.0".into())
        };
        let list = ListLatency { filter: NameFilter::Substring, few: Duration::from_millis(1), many: Duration::from_millis(3) };
        Results {
            systems: vec![
                system(SystemKind::Bursar, [stage(1, 600.0, 4, 900.0), stage(64, 6000.0, 10, 99.6)], &[9000.0], &[400, 900, 500]),
                system(SystemKind::Etcd, [stage(1, 500.0, 8, 1000.0), stage(64, 2000.0, 20, 400.0)], &[4500.0], &[1200, 1400]),
                system(SystemKind::ZooKeeper, [stage(1, 400.0, 8, 800.0), stage(64, 4000.0, 40, 100.0)], &[], &[300]),
            ],
            lists: vec![list],
            span: Duration::from_secs(10),
            warm_up: Duration::from_secs(3),
        }
    }
}
