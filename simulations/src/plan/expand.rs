//! Expands a seed to a plan.
//!
//! Each seed draws its own fleet, which kinds of faults occur at all, and how often. A run with few kinds of faults explores them
//! more deeply than a run with all of them (swarm testing; Groce and others 2012).

mod archives;
mod faults;
mod notifications;
mod operations;
mod sites;
mod topology;
mod upgrades;

use std::ops::{Range, RangeInclusive};

use super::{FleetOverrides, Plan, Topology, VERSION};
use crate::runtime::random::{RandomStream, RandomStreams};

const DURATION_MS: u64 = 60_000;
/// Faults start after the fleet had time to settle, and none starts in the calm period before the end.
const FAULTS_FROM_MS: u64 = 5_000;
const FAULTS_UNTIL_MS: u64 = 45_000;
const SERVERS_PER_HOST: usize = 10;
/// One in this many seeds uses TLS.
const TLS_EVERY: u64 = 10;
/// One in this many seeds upgrades the fleet, beginning with this one. Some of them use TLS.
const UPGRADE_EVERY: u64 = 4;
const FIRST_UPGRADE: u64 = 2;
/// One in this many seeds has distant sites, beginning with this one. None of them upgrades the fleet.
const SITES_EVERY: u64 = 4;
const FIRST_WITH_SITES: u64 = 1;

pub fn expand(seed: u64, overrides: FleetOverrides) -> Plan {
    let topology = topology::draw(&mut RandomStreams::of_seed(seed).stream("plan/topology"), overrides, SERVERS_PER_HOST);
    let mut plan = expand_on(seed, topology, overrides.tls);
    if seed % SITES_EVERY == FIRST_WITH_SITES {
        sites::add_to(&mut plan, &mut RandomStreams::of_seed(seed).stream("plan/sites"));
    }
    plan
}

fn expand_on(seed: u64, topology: Topology, tls: Option<bool>) -> Plan {
    let random = RandomStreams::of_seed(seed);
    let knobs = topology::knobs(&mut random.stream("plan/knobs"), tls.unwrap_or(seed.is_multiple_of(TLS_EVERY)));
    let mut faults = faults::draw(&random, &topology);
    let upgrades = if seed % UPGRADE_EVERY == FIRST_UPGRADE {
        upgrades::operations(&mut random.stream("plan/upgrades"), &topology, knobs.clients)
    } else {
        Vec::new()
    };
    faults.extend(upgrades::faults(&mut random.stream("plan/faults/upgrades"), &topology, &upgrades));
    faults.sort_by(|one, other| (one.at_ms, &one.kind).cmp(&(other.at_ms, &other.kind)));
    let mut operations = operations::draw(&random, &topology, knobs.clients);
    operations.extend(upgrades);
    operations.sort_by_key(|operation| (operation.at_ms, operation.client));
    let left_broken = faults::left_broken(&mut random.stream("plan/left-broken"), &topology);
    Plan {
        version: VERSION,
        seed,
        duration_ms: DURATION_MS,
        topology,
        knobs,
        faults,
        operations,
        time_steps: Vec::new(),
        left_broken,
        emergencies: Vec::new(),
        injected_bug: None,
    }
}

/// Random moments within a span. Their average distance is drawn from `apart_ms`.
fn random_times(rng: &mut RandomStream, span_ms: Range<u64>, apart_ms: RangeInclusive<u64>) -> Vec<u64> {
    let apart_ms = rng.within(apart_ms);
    let mut at_ms = span_ms.start;
    let next = std::iter::repeat_with(|| {
        at_ms += rng.within(1..=2 * apart_ms);
        at_ms
    });
    next.take_while(|at_ms| *at_ms < span_ms.end).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::checks::variants;
    use crate::faults::points::passed_by;
    use crate::plan::{CLIENT_HOST, FaultKind, ProcessPlan, Role};

    #[test]
    fn each_seed_has_its_own_reproducible_plan() {
        assert_eq!(Plan::of_seed(7), Plan::of_seed(7));
        assert_ne!(Plan::of_seed(7), Plan { seed: 7, ..Plan::of_seed(8) });
    }

    /// The name of a kind of fault in a plan.
    fn kind_name(kind: &FaultKind) -> String {
        let value = serde_json::to_value(kind).unwrap();
        let name = value.as_str().or_else(|| value.as_object()?.keys().next().map(String::as_str));
        name.unwrap().to_owned()
    }

    fn voters(plan: &Plan) -> impl Iterator<Item = &str> {
        plan.processes(Role::Authority).map(|(_, process)| process.name.as_str()).filter(|process| plan.is_voter(process))
    }

    #[test]
    fn crash_points_match_the_roles_on_the_machine() {
        for plan in (0..100).map(Plan::of_seed) {
            for fault in &plan.faults {
                if let FaultKind::CrashAtPoint { host, point, .. } = &fault.kind {
                    let host = plan.topology.hosts.iter().find(|found| found.name == *host).unwrap();
                    let passes = |process: &ProcessPlan| passed_by(process.role).contains(&point.as_str());
                    assert!(host.processes.iter().any(passes), "{fault:?}");
                }
            }
        }
    }

    #[test]
    fn seeds_cover_all_faults_together_but_not_alone() {
        let plans: Vec<Plan> = (0..100).map(Plan::of_seed).collect();
        let kinds_of = |plan: &Plan| -> BTreeSet<String> {
            plan.faults.iter().map(|fault| &fault.kind).chain(&plan.left_broken).map(kind_name).collect()
        };
        let notifying: Vec<Plan> =
            (0..20).map(|seed| Plan::of_seed_with_notifications(seed, FleetOverrides::default())).collect();
        let archiving = Plan::of_seed_with_archives(0, FleetOverrides::default());
        let all: BTreeSet<String> = plans.iter().chain(&notifying).chain([&archiving]).flat_map(kinds_of).collect();
        let expected: BTreeSet<String> = variants::of::<FaultKind>().iter().map(|kind| (*kind).to_owned()).collect();
        assert_eq!(all, expected);
        let affects_clients = |kind: &FaultKind| kind.names().hosts.contains(&CLIENT_HOST);
        let client_faults = plans.iter().flat_map(|plan| &plan.faults).filter(|fault| affects_clients(&fault.kind));
        let client_faults: BTreeSet<String> = client_faults.map(|fault| kind_name(&fault.kind)).collect();
        assert_eq!(client_faults.into_iter().collect::<Vec<_>>(), ["one_way", "partition", "reset", "slow_link"]);
        assert!(plans.iter().all(|plan| kinds_of(plan).len() < all.len() - 5));
        assert_eq!(plans.iter().map(|plan| voters(plan).count()).collect::<BTreeSet<_>>(), (1..=5).collect());
        assert!(plans.iter().any(|plan| plan.processes(Role::StorageServer).count() > 20));
    }

    #[test]
    fn persistent_faults_leave_a_majority() {
        let plans: Vec<Plan> = (0..100).map(Plan::of_seed).collect();
        for plan in &plans {
            let core = plan.core();
            let working = voters(plan).filter(|voter| core.contains(voter)).count();
            assert!(2 * working > voters(plan).count(), "{:?}", plan.left_broken);
        }
        let all = plans.iter().flat_map(|plan| &plan.left_broken);
        let kinds: BTreeSet<String> = all.map(|kind| format!("{kind:?}").split(' ').next().expect("a word").to_owned()).collect();
        let kinds: Vec<String> = kinds.into_iter().collect();
        assert_eq!(
            kinds,
            ["FailingDisk", "HangingSystemDisk", "Kill", "KillTolerated", "Partition", "Pause", "PowerLoss", "SlowDisk"]
        );
        let unaffected = plans.iter().filter(|plan| plan.left_broken.is_empty()).count();
        assert!((30..=45).contains(&unaffected), "{unaffected} of 100 plans have no persistent faults");
    }

    #[test]
    fn no_faults_at_the_beginning_and_the_end() {
        for plan in (0..100).map(Plan::of_seed) {
            for fault in &plan.faults {
                assert!(fault.at_ms >= FAULTS_FROM_MS && fault.at_ms < FAULTS_UNTIL_MS, "{fault:?}");
            }
        }
    }
}
