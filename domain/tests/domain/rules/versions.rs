//! Versions outside of upgrades: installed programs, and nodes that differ.

use bursar_domain::{
    Actor, AuthorityNodeId, Effect, ObjectRef,
    alert::Kind,
    authority_node::{self, Facts},
    cluster::{self, installed::candidate},
    upgrade::Machine,
};
use bursar_testing::{Fleet, node_facts};

use super::{
    cluster_key::two_nodes,
    notation::{Given, rules},
};

rules! {
    fn newer_installed_version_is_recorded() {
        let (machine, version) = (Machine::AuthorityNode(AuthorityNodeId(1)), "9.0.0".parse().expect("a version"));
        let report = cluster::Command::ReportInstalled { machine, version };
        Given::of(&Fleet::new(0, 0)).when(Fleet::NODE, report.into()).then_kinds(&["cluster.candidate_reported"]);
    }
}

#[test]
fn nodes_with_different_versions_raise_an_alert() {
    let (mut fleet, node) = (two_nodes(), AuthorityNodeId(2));
    let mut fires_with = |facts| {
        fleet.run(Actor::AuthorityNode(node), authority_node::Command::Announce { node, facts });
        fleet.state().alerts().find(&(Kind::MixedVersions, ObjectRef::Cluster)).is_some_and(|alert| alert.is_firing())
    };
    assert!(fires_with(Facts { version: "9.0.0".into(), ..node_facts(2) }));
    assert!(!fires_with(node_facts(2)));
}

#[test]
fn only_a_newer_installed_version_is_a_candidate() {
    let (mut fleet, machine) = (Fleet::new(0, 0), Machine::AuthorityNode(AuthorityNodeId(1)));
    let mut install = |version: &str| {
        let report = cluster::Command::ReportInstalled { machine, version: version.parse().expect("a version") };
        (fleet.run(Fleet::NODE, report).effect, candidate(fleet.state(), machine).map(ToString::to_string))
    };
    assert_eq!(install("0.0.1"), (Effect::Unchanged, None));
    assert_eq!(install("9.0.0"), (Effect::Changed, Some("9.0.0".into())));
    assert_eq!(install("0.0.1"), (Effect::Changed, None));
}
