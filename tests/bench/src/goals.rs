//! Bursar's performance goals, and whether a run meets them.

use std::fmt::{self, Display};

use crate::{
    failover::Fault,
    load::Stage,
    results::{MANY_DESTINATIONS, Results, SystemResults},
    system::{OBJECTS, SystemKind},
};

/// The resident memory that an idle node may use, in MiB.
const IDLE_MEBIBYTES_MAX: u64 = 60;

/// A goal with its measurement.
pub struct Goal {
    /// The figure that is measured.
    pub name: String,
    /// The divisor of the ratio.
    pub reference: String,
    pub bound: Bound,
    /// Bursar's figure divided by the reference.
    pub ratio: f64,
}

impl Goal {
    /// Whether the ratio, before any rounding, is within the bound.
    pub fn is_met(&self) -> bool {
        match self.bound {
            Bound::AtLeast(bound) => self.ratio >= bound,
            Bound::AtMost(bound) => self.ratio <= bound,
        }
    }
}

/// The bound of a ratio.
#[derive(Clone, Copy)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Display for Bound {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtLeast(bound) => write!(formatter, "≥ {bound:?}"),
            Self::AtMost(bound) => write!(formatter, "≤ {bound:?}"),
        }
    }
}

/// The goals for which the run has figures.
pub fn evaluate(results: &Results) -> Vec<Goal> {
    use Bound::{AtLeast, AtMost};

    let Some(bursar) = results.of(SystemKind::Bursar) else { return Vec::new() };
    let [zookeeper, etcd] = [SystemKind::ZooKeeper, SystemKind::Etcd].map(|peer| Comparison { bursar, peer: results.of(peer) });
    let all_loads: Vec<_> = bursar.writes.iter().map(|stage| stage.clients).collect();

    let mut goals = zookeeper.writes("writes/s", &[64, 256], AtLeast(1.1), |stage| stage.per_second);
    goals.extend(zookeeper.writes("p99 of writes", &[16, 64, 256], AtMost(1.0), |stage| stage.p99.as_secs_f64()));
    goals.extend(etcd.writes("servers' CPU per write", &all_loads, AtMost(0.5), |stage| stage.server_cpu_us));
    goals.extend(etcd.goal("linearizable reads/s".into(), AtLeast(2.0), |system| Some(system.reads.first()?.per_second)));
    for (fault, bound) in [(Fault::Kill, 0.4), (Fault::Freeze, 0.5)] {
        let name = format!("median gap after {}", fault.signal());
        goals.extend(etcd.goal(name, AtMost(bound), |system| Some(system.median_gap(fault)?.as_secs_f64())));
    }
    goals.extend(bursar.idle_memory.iter().map(|memory| memory.resident).max().map(|largest| Goal {
        name: "memory of the largest idle node".into(),
        reference: format!("{IDLE_MEBIBYTES_MAX} MiB"),
        bound: AtMost(1.0),
        ratio: largest as f64 / (IDLE_MEBIBYTES_MAX << 20) as f64,
    }));
    goals.extend(etcd.writes("servers' memory", &all_loads, AtMost(1.0), |stage| stage.memory.resident as f64));
    goals.extend(results.lists.iter().map(|list| Goal {
        name: format!("list of {MANY_DESTINATIONS} destinations, {} filter", list.filter.name()),
        reference: format!("list of {OBJECTS}"),
        bound: AtMost(1.2),
        ratio: list.ratio(),
    }));
    goals
}

/// Bursar and the peer against which a goal counts.
struct Comparison<'a> {
    bursar: &'a SystemResults,
    peer: Option<&'a SystemResults>,
}

impl Comparison<'_> {
    /// Compares a figure with that of the peer; `None` if one of them lacks it.
    fn goal(&self, name: String, bound: Bound, figure: impl Fn(&SystemResults) -> Option<f64>) -> Option<Goal> {
        let peer = self.peer?;
        Some(Goal { name, reference: peer.kind.to_string(), bound, ratio: figure(self.bursar)? / figure(peer)? })
    }

    /// One goal for each of these numbers of clients that was measured.
    fn writes(&self, name: &str, loads: &[usize], bound: Bound, figure: fn(&Stage) -> f64) -> Vec<Goal> {
        let goal = |clients: &usize| {
            let name = format!("{name}, {clients} {}", if *clients == 1 { "client" } else { "clients" });
            self.goal(name, bound, |system| system.writes.iter().find(|stage| stage.clients == *clients).map(figure))
        };
        loads.iter().filter_map(goal).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::examples;

    fn lines(results: &Results) -> Vec<String> {
        let line = |goal: &Goal| format!("{}: {:.2} {} {} {}", goal.name, goal.ratio, goal.bound, goal.reference, goal.is_met());
        evaluate(results).iter().map(line).collect()
    }

    #[test]
    fn each_goal_counts_against_its_reference() {
        let expected = [
            "writes/s, 64 clients: 1.50 ≥ 1.1 ZooKeeper true",
            "p99 of writes, 64 clients: 0.25 ≤ 1.0 ZooKeeper true",
            "servers' CPU per write, 1 client: 0.90 ≤ 0.5 etcd false",
            "servers' CPU per write, 64 clients: 0.25 ≤ 0.5 etcd true",
            "linearizable reads/s: 2.00 ≥ 2.0 etcd true",
            "median gap after SIGKILL: 0.38 ≤ 0.4 etcd true",
            "median gap after SIGSTOP: 0.38 ≤ 0.5 etcd true",
            "memory of the largest idle node: 1.02 ≤ 1.0 60 MiB false",
            "servers' memory, 1 client: 1.00 ≤ 1.0 etcd true",
            "servers' memory, 64 clients: 1.00 ≤ 1.0 etcd true",
            "list of 50000 destinations, substring filter: 3.00 ≤ 1.2 list of 1000 false",
        ];
        assert_eq!(lines(&examples::results()), expected);
    }

    #[test]
    fn goals_without_figures_are_omitted() {
        let mut results = examples::results();
        results.systems.truncate(1);
        let references: Vec<_> = evaluate(&results).into_iter().map(|goal| goal.reference).collect();
        assert_eq!(references, ["60 MiB", "list of 1000"]);
    }
}
