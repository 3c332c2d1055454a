//! Expands a seed to a plan.
//!
//! Each seed draws its own fleet, its features, which kinds of faults occur at all, and how often. A run with few of them explores
//! them more deeply than a run with all (swarm testing; Groce and others 2012).
//!
//! Every plan has ordinary clients, an operator of storage servers, and faults of machines, disks and the network. Each feature has
//! a module that adds to this.

mod archives;
mod backups;
mod certificates;
mod emergencies;
mod faults;
pub(super) mod features;
mod housekeeping;
mod mirrors;
mod notifications;
mod operations;
mod repositories;
mod retention;
mod sequels;
mod sites;
mod topology;
mod upgrades;
mod users;

use std::ops::{Range, RangeInclusive};

use self::features::Selection;
use super::{Action, Feature, FeatureFilter, FleetOverrides, Operation, Plan, VERSION};
use crate::runtime::random::{RandomStream, RandomStreams};

const DURATION_MS: u64 = 60_000;
/// Faults start after the fleet had time to settle, and none starts in the calm period before the end.
const FAULTS_FROM_MS: u64 = 5_000;
const FAULTS_UNTIL_MS: u64 = 45_000;

pub fn expand(seed: u64, overrides: FleetOverrides, filter: &FeatureFilter) -> Plan {
    let (random, selection) = (RandomStreams::of_seed(seed), features::draw(seed, filter));
    let mut plan = base(seed, overrides, &selection);
    if selection.features.contains(&Feature::Archives) || selection.features.contains(&Feature::Repositories) {
        archives::add_moves(&mut plan, &mut random.stream("plan/moves"));
    }
    for feature in selection.features {
        let add_to = match feature {
            Feature::Users => users::add_to,
            Feature::Housekeeping => housekeeping::add_to,
            Feature::Upgrades => upgrades::add_to,
            Feature::Notifications => notifications::add_to,
            Feature::Archives => archives::add_to,
            Feature::Repositories => repositories::add_to,
            Feature::Mirrors => mirrors::add_to,
            Feature::Retention => retention::add_to,
            Feature::Certificates => certificates::add_to,
            Feature::Backups => backups::add_to,
            Feature::Sites => sites::add_to,
            Feature::Emergencies => emergencies::add_to,
            Feature::Sequels => sequels::add_to,
        };
        add_to(&mut plan, &mut random.stream(&format!("plan/{feature}")));
    }
    faults::add_long_pause(&mut plan, &mut random.stream("plan/faults/long-pause"));
    plan.faults.sort_by(|one, other| (one.at_ms, &one.kind).cmp(&(other.at_ms, &other.kind)));
    plan.operations.sort_by_key(|operation| (operation.at_ms, operation.client));
    plan
}

/// The plan without the operations and faults of its features.
fn base(seed: u64, overrides: FleetOverrides, selection: &Selection) -> Plan {
    let random = RandomStreams::of_seed(seed);
    let knobs = topology::knobs(seed, overrides, selection);
    let topology = topology::draw(&random, overrides, &selection.features, knobs.tls);
    Plan {
        version: VERSION,
        seed,
        duration_ms: DURATION_MS,
        faults: faults::draw(&random, &topology),
        operations: operations::draw(&random, &topology, knobs.clients, selection.features.len() as u64),
        time_steps: Vec::new(),
        left_broken: faults::left_broken(&mut random.stream("plan/left-broken"), &topology),
        emergencies: Vec::new(),
        sequels: Vec::new(),
        injected_bug: None,
        topology,
        knobs,
    }
}

impl Plan {
    /// Adds an operation of one of the [special clients](super::clients).
    fn add_operation(&mut self, at_ms: u64, client: u32, action: Action, subject: u64) {
        let (client, subject) = (self.knobs.clients + client, u32::try_from(subject).expect("a small number"));
        self.operations.push(Operation { at_ms, client, action, subject });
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
        let all: BTreeSet<String> = plans.iter().flat_map(kinds_of).collect();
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
    fn seeds_mix_all_features_and_most_start_at_the_top_level() {
        let drawn: Vec<_> = (0..200).map(|seed| features::draw(seed, &FeatureFilter::default())).collect();
        for pair in Feature::all().flat_map(|one| Feature::all().map(move |other| BTreeSet::from([one, other]))) {
            assert!(drawn.iter().filter(|drawn| drawn.features.is_superset(&pair)).count() >= 4, "{pair:?}");
        }
        assert!(drawn.iter().all(|drawn| drawn.features.len() < Feature::all().count()));
        let below = drawn.iter().filter(|drawn| drawn.first_release == 0).count();
        assert!((15..=50).contains(&below), "{below} of 200 seeds start below the highest level");
    }

    #[test]
    fn filter_adds_and_removes_features_and_the_plans_are_valid() {
        for (seed, feature) in (0..50).zip(Feature::all().collect::<Vec<_>>().into_iter().cycle()) {
            let without = FeatureFilter { without: [feature].into(), ..FeatureFilter::default() };
            assert!(!Plan::features_of_seed(seed, &without).contains(&feature));
            assert_eq!(Plan::features_of_seed(seed, &FeatureFilter::only([feature])), [feature].into());
            for (authority_nodes, storage_servers) in [(None, None), (Some(1), Some(0))] {
                let overrides = FleetOverrides { authority_nodes, storage_servers, tls: None };
                Plan::of_seed_filtered(seed, overrides, &FeatureFilter::with(Feature::all())).check().unwrap();
            }
        }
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
        assert!((25..=50).contains(&unaffected), "{unaffected} of 100 plans have no persistent faults");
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
