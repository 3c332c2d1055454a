use super::*;
use crate::faults::points::Crash;
use crate::plan::{Action, FeatureFilter, FleetOverrides, HostPlan, Loss, Operation};

/// A plan without faults and operations, with three nodes and with servers.
fn plan_without_faults() -> Plan {
    let fits =
        |plan: &Plan| plan.processes(Role::Authority).count() == 3 && plan.topology.hosts.iter().any(|host| host.disks.len() > 1);
    let plain = |seed| Plan::of_seed_filtered(seed, FleetOverrides::default(), &FeatureFilter::only([]));
    (0..100).map(plain).find(fits).expect("one of a hundred fleets").without_items()
}

fn refused(change: impl FnOnce(&mut Plan)) -> String {
    let mut plan = plan_without_faults();
    change(&mut plan);
    Plan::from_json(&plan.to_json()).expect_err("it is invalid").to_string()
}

fn with(at_ms: u64, kind: FaultKind) -> impl FnOnce(&mut Plan) {
    move |plan| plan.faults.push(Fault { at_ms, for_ms: 1, kind })
}

#[track_caller]
fn assert_refusal(refused: &str, reason: &str) {
    assert!(refused.starts_with("invalid plan: ") && refused.contains(reason), "{refused}");
}

#[test]
fn names_are_unique_and_one_authority_node_is_required() {
    assert_refusal(&refused(|plan| plan.topology.hosts.clear()), "no machines");
    assert_refusal(&refused(|plan| plan.topology.hosts.retain(|host| host.name.starts_with('s'))), "no authority node");
    assert_refusal(&refused(|plan| plan.topology.hosts[1].name = "a1".into()), "duplicate machine name \"a1\"");
    assert_refusal(&refused(|plan| plan.topology.hosts[1].name = "desk".into()), "duplicate machine name \"desk\"");
    assert_refusal(&refused(|plan| plan.topology.hosts[1].name = "a 1".into()), "not a valid machine name");
    assert_refusal(&refused(|plan| plan.topology.hosts[1].processes[0].name = "authority-1".into()), "duplicate process name");
    assert_refusal(&refused(|plan| plan.topology.hosts[1].processes[0].name = "a/b".into()), "not a valid directory name");
    assert_refusal(&refused(|plan| plan.topology.hosts[0].disks = vec!["/".into()]), "cannot mount a disk");
    assert_refusal(&refused(|plan| plan.topology.hosts[0].disks = vec!["/a".into(), "/a".into()]), "cannot mount a disk");
}

#[test]
fn sites_must_match_the_latency_matrix() {
    assert_refusal(&refused(|plan| plan.topology.hosts[0].site = 9), "at site 9");
    assert_refusal(&refused(|plan| plan.topology.distances.latency_ms[0].push(1)), "not square");
    assert_refusal(&refused(|plan| plan.topology.distances.latency_ms.clear()), "at site ");
}

#[test]
fn zero_is_rejected_where_a_run_would_not_end() {
    assert_refusal(&refused(|plan| plan.knobs.heartbeat_ms = 0), "knobs.heartbeat_ms is 0");
    assert_refusal(&refused(|plan| plan.knobs.checkpoint_every = 0), "knobs.checkpoint_every is 0");
    assert_refusal(&refused(|plan| plan.knobs.restart_after_ms = 0), "knobs.restart_after_ms is 0");
    assert_refusal(&refused(|plan| plan.topology.distances.buffer_bytes = 0), "topology.distances.buffer_bytes is 0");
    assert_refusal(&refused(|plan| plan.knobs.detection_window_ms = 0), "must be at least 3000");
    assert_refusal(&refused(with(1, FaultKind::PowerLossAtSync { host: "a1".into(), nth: 0 })), "counts from 1");
    assert_refusal(&refused(with(1, FaultKind::KillAtWrite { process: "authority-1".into(), nth: 0 })), "counts from 1");
    let slow = FaultKind::SlowLink { one: "a1".into(), other: "a2".into(), added_ms: 1, bytes_per_second: 0 };
    assert_refusal(&refused(with(1, slow)), "bytes_per_second is 0");
}

#[test]
fn faults_must_match_the_role_and_the_duration() {
    let server = plan_without_faults().processes(Role::StorageServer).next().expect("there is one").1.name.clone();
    let (node, first) = (|| "authority-2".to_owned(), || "authority-1".to_owned());
    let lost = |process| FaultKind::NodeDataLoss { process, loss: Loss::Stores };
    assert_refusal(&refused(with(1, lost(server.clone()))), "is not an authority node");
    assert_refusal(&refused(with(1, FaultKind::LateNode { process: server.clone() })), "is not an authority node");
    assert_refusal(&refused(with(1, FaultKind::RetiredNode { process: server.clone() })), "is not an authority node");
    assert_refusal(&refused(with(1, FaultKind::LostServer { process: node() })), "is not a storage server");
    assert_refusal(&refused(with(1, FaultKind::LateNode { process: first() })), "founds the cluster");
    assert_refusal(&refused(with(60_000, lost(node()))), "begins at 60000 ms, but the plan ends at 60000 ms");
    assert_refusal(&refused(with(1, FaultKind::Reset { one: "a1".into(), other: "a1".into() })), "\"a1\" is used twice");
    assert_refusal(&refused(with(1, FaultKind::Partition { hosts: BTreeSet::new() })), "a partition has no machines");
    let both = |plan: &mut Plan| {
        with(1, FaultKind::LateNode { process: node() })(plan);
        with(1, lost(first()))(plan);
    };
    assert_refusal(&refused(both), "there are 2 initial authority nodes, and 3 are required");
    let all_others_late = |plan: &mut Plan| {
        with(1, FaultKind::LateNode { process: node() })(plan);
        with(1, FaultKind::LateNode { process: "authority-3".to_owned() })(plan);
        with(1, FaultKind::RetiredNode { process: first() })(plan);
    };
    assert_refusal(&refused(all_others_late), "it is the only initial authority node");
    // Late nodes and replacement servers may join after the end.
    for kind in [FaultKind::LateNode { process: node() }, FaultKind::LostServer { process: server }] {
        let mut plan = plan_without_faults();
        with(90_000, kind)(&mut plan);
        Plan::from_json(&plan.to_json()).unwrap();
    }
}

#[test]
fn clients_and_injected_bugs_must_exist() {
    let operation = |client| Operation { at_ms: 1, client, action: Action::Read, subject: 1 };
    assert_refusal(
        &refused(|plan| plan.operations.push(operation(plan.knobs.clients + clients::LAST + 1))),
        "an operation has client ",
    );
    assert_refusal(&refused(|plan| plan.injected_bug = Some("none".into())), "unknown injected bug \"none\"");
    let mut plan = plan_without_faults();
    plan.operations.push(operation(plan.knobs.clients + clients::LAST));
    plan.injected_bug = Some("vote-not-persisted".into());
    assert_eq!(Plan::from_json(&plan.to_json()).unwrap(), plan);
}

#[test]
fn machines_may_be_in_any_order() {
    let mut plan = plan_without_faults();
    plan.topology.hosts.sort_by_key(|host: &HostPlan| std::cmp::Reverse(host.name.clone()));
    Plan::from_json(&plan.to_json()).unwrap();
}

#[test]
fn invalid_persistent_faults_are_rejected() {
    let plan = (0..100).map(Plan::of_seed).find(|plan| plan.processes(Role::Authority).count() == 3).unwrap();
    let read = |left_broken: Vec<FaultKind>| Plan::from_json(&Plan { left_broken, ..plan.clone() }.to_json());
    let without_power = |number| FaultKind::PowerLoss { host: format!("a{number}") };
    read(vec![without_power(2)]).unwrap();
    let refused = read(vec![without_power(2), without_power(3)]).unwrap_err();
    assert!(matches!(refused, PlanError::NoMajority { working: 1, nodes: 3 }), "{refused}");
    for kind in [
        FaultKind::LateNode { process: "authority-2".into() },
        FaultKind::PowerLossEverywhere,
        FaultKind::IsolateLeader,
        FaultKind::PartiallyIsolateLeader { reached: "a1".into(), away: "a2".into() },
        FaultKind::ClockJump { host: "a1".into(), by_ms: 1 },
    ] {
        let refused = read(vec![kind.clone()]).unwrap_err();
        assert!(matches!(refused, PlanError::CannotPersist { .. }), "{kind:?}: {refused}");
    }
}

#[test]
fn unknown_names_are_rejected() {
    let plan = Plan::of_seed(7);
    let host = plan.topology.hosts[0].name.clone();
    let with = |kind| Plan { faults: vec![Fault { at_ms: 0, for_ms: 1, kind }], ..plan.clone() };
    let unknown_name = || "unknown".to_owned();
    for (kind, what) in [
        (FaultKind::PowerLoss { host: unknown_name() }, "machine"),
        (FaultKind::Reset { one: host.clone(), other: unknown_name() }, "machine"),
        (FaultKind::PowerLoss { host: CLIENT_HOST.to_owned() }, "machine"),
        (FaultKind::Kill { process: unknown_name() }, "process"),
        (FaultKind::FullDisk { host: host.clone(), path: unknown_name() }, "disk"),
    ] {
        let refused = Plan::from_json(&with(kind).to_json()).unwrap_err();
        assert!(matches!(&refused, PlanError::Unknown { what: found, .. } if *found == what), "{refused}");
    }
    let crash = |point: &str| FaultKind::CrashAtPoint { host: host.clone(), point: point.to_owned(), nth: 1, crash: Crash::Exit };
    let refused = Plan::from_json(&with(crash("nowhere")).to_json()).unwrap_err();
    assert!(matches!(refused, PlanError::UnknownPoint { name } if name == "nowhere"));
    Plan::from_json(&with(crash("log.synced")).to_json()).unwrap();
    Plan::from_json(&with(FaultKind::Reset { one: CLIENT_HOST.to_owned(), other: host.clone() }).to_json()).unwrap();
    Plan::from_json(&with(FaultKind::FullDisk { host, path: "/".to_owned() }).to_json()).unwrap();
}
