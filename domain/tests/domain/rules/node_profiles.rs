//! Authority nodes at several sites: names, non-voting members, the preferred sites of the leader, and stalls.

use std::collections::BTreeSet;

use bursar_domain::{
    Actor, AuthorityNodeId, Cursor, Duty, Epoch, JoinTokenId, Revision, SiteId,
    alert::{Kind, Reason},
    authority_node::{self, Command, Event, Profile, Stall},
    join_token,
    operation::End,
    plan::{
        health::{CHECK_INTERVAL_MS, HealthMonitor, ObservedMachines, RECOVERY_MS},
        leadership::{ObservedLeadership, RETURN_DELAY_MS, successors},
        membership::{self, Action, ObservedMembership},
    },
    site,
};
use bursar_testing::{ADMINISTRATOR, Fleet, node_facts};

use super::{archives::when, notation::*};

const NODES: [AuthorityNodeId; 3] = [AuthorityNodeId(1), AuthorityNodeId(2), AuthorityNodeId(3)];
const DUBLIN: SiteId = SiteId(1);
const BERN: SiteId = SiteId(2);
const SETTLER: Actor = Actor::Duty(Duty::Membership);
const DETECTOR: Actor = Actor::Duty(Duty::FailureDetection);

fn invitation(fleet: &Fleet, number: u8, profile: Profile<String>) -> join_token::Command {
    join_token::Command::IssueWithProfile { secret: secret(number), expires_at: fleet.now.plus_ms(60_000), profile }
}

fn admit(fleet: &mut Fleet, number: u8, profile: Profile<String>) -> AuthorityNodeId {
    fleet.run(ADMINISTRATOR, invitation(fleet, number, profile));
    fleet
        .run(Actor::Joiner, Command::Admit { secret: secret(number), public_key: public_key(number), facts: node_facts(number) });
    AuthorityNodeId(number.into())
}

fn non_voting() -> Profile<String> {
    Profile { non_voting: true, ..Profile::default() }
}

/// The first voter has no site, the second is in Dublin, the third in Bern.
fn three_voters() -> Fleet {
    let mut fleet = Fleet::new(0, 0);
    fleet.run(ADMINISTRATOR, create_site("Bern"));
    for (number, site) in [(2, DUBLIN), (3, BERN)] {
        let node = admit(&mut fleet, number, Profile { site: Some(site), ..Profile::default() });
        fleet.run(SETTLER, Command::Settle { node });
    }
    fleet
}

fn firing(fleet: &Fleet) -> Vec<(Kind, Reason)> {
    fleet.state().alerts().iter().filter(|alert| alert.is_firing()).map(|alert| (alert.kind, alert.reason)).collect()
}

rules! {
    fn join_token_gives_its_profile_to_the_node() {
        let (mut fleet, token) = (Fleet::new(0, 0), JoinTokenId(1));
        let profile = Profile { name: Some("dub-2".to_owned()), site: Some(DUBLIN), non_voting: true };
        let checked = Profile { name: Some(name("dub-2")), site: Some(DUBLIN), non_voting: true };
        let issued = join_token::Event::Issued { token, secret: secret(2), expires_at: fleet.now.plus_ms(60_000) };
        when(&fleet, ADMINISTRATOR, invitation(&fleet, 2, profile.clone()))
            .then([issued.into(), join_token::Event::ProfileSet { token, profile: checked }.into()]);
        let node = admit(&mut fleet, 2, profile.clone());
        let row = authority_node::AuthorityNode::clone(fleet.state().authority_nodes().get(node).expect("it exists"));
        assert_eq!((row.name, row.site, row.non_voting), (Some(name("dub-2")), Some(DUBLIN), true));
        when(&fleet, SETTLER, Command::Settle { node }).then([Event::JoinedAsLearner { node }.into(), ended(1, End::Succeeded)]);
        when(&fleet, ADMINISTRATOR, invitation(&fleet, 3, Profile { name: Some("DUB-2".into()), ..profile })).refused("name_taken");
    }

    fn introduction_creates_its_site_and_overrides_nothing() {
        let (mut fleet, node) = (Fleet::new(0, 0), NODES[0]);
        let introduce = |site: &str| Command::Introduce { node, name: Some("first".into()), site: Some(site.into()) };
        let (named, moved) = (Event::Named { node, name: Some(name("first")) }, |site| Event::Edited { node, site: Some(site) });
        when(&fleet, Fleet::NODE, introduce("dublin")).then([named.clone().into(), moved(DUBLIN).into()]);
        let created = site::Event::Created { site: BERN, name: name("Bern"), expected_latency_ms: 0 };
        when(&fleet, Fleet::NODE, introduce("Bern")).then([created.into(), named.into(), moved(BERN).into()]);
        fleet.run(ADMINISTRATOR, Command::Describe { node, name: Some("chosen".into()), site: Some(DUBLIN) });
        when(&fleet, Fleet::NODE, introduce("Bern")).then([]);
    }

    fn non_voting_node_is_no_spare_voter_but_can_be_recovered() {
        let mut fleet = Fleet::new(0, 0);
        let node = admit(&mut fleet, 2, non_voting());
        fleet.run(SETTLER, Command::Settle { node });
        when(&fleet, ADMINISTRATOR, Command::Remove { node: NODES[0] }).refused("last_authority_node");
        let (epoch, after, cause) = (Epoch(2), fleet.state().cursor(), bursar_domain::cluster::EpochCause::Recovery);
        when(&fleet, Actor::Founder, bursar_domain::cluster::Command::Recover { epoch, survivor: node, setup_secret: None }).then([
            bursar_domain::cluster::Event::EpochStarted { epoch, after, cause }.into(),
            Event::VotingSet { node, non_voting: false }.into(),
            Event::Removed { node: NODES[0] }.into(),
        ]);
    }

    fn new_preference_replaces_the_former_one() {
        let mut fleet = three_voters();
        let prefer = |sites: &[SiteId]| site::Command::PreferForLeader { sites: sites.to_vec() };
        fleet.run(ADMINISTRATOR, prefer(&[BERN, DUBLIN, BERN]));
        assert_eq!(site::preferred_for_leader(fleet.state()), [BERN, DUBLIN]);
        let ranked = |site, rank| site::Event::LeaderRankSet { site, rank }.into();
        when(&fleet, ADMINISTRATOR, prefer(&[DUBLIN])).then([ranked(DUBLIN, Some(1)), ranked(BERN, None)]);
        when(&fleet, ADMINISTRATOR, prefer(&[SiteId(9)])).refused("invalid_field");
    }

    fn stalled_voter_does_not_count_and_its_cause_is_named() {
        let (mut fleet, node) = (three_voters(), NODES[1]);
        fleet.run(DETECTOR, Command::ReportStall { node, stall: Some(Stall::Disk) });
        let expected = [(Kind::NoFailureTolerance, Reason::NoSpareVoter), (Kind::AuthorityNodeStalled, Reason::SyncHangs)];
        assert_eq!(firing(&fleet), expected);
        let resolved = |number| super::fleet::resolved([number]);
        when(&fleet, DETECTOR, Command::ReportStall { node, stall: None })
            .then([Event::StallReported { node, stall: None }.into(), resolved(1), resolved(2)]);
    }

    fn frequent_elections_and_a_split_raise_one_alert_each() {
        let (mut fleet, node) = (three_voters(), NODES[0]);
        let at = |revision| Cursor { epoch: Epoch::FIRST, revision: Revision(revision) };
        let left_behind = |reached| Command::ReportLeftBehind { node: NODES[1], common: at(7), reached: at(reached) };
        for harmless in [Command::ReportElections { node, count: 3 }, left_behind(7)] {
            when(&fleet, Fleet::NODE, harmless).then([]);
        }
        for report in [Command::ReportElections { node, count: 4 }, left_behind(9)] {
            fleet.run(Fleet::NODE, report.clone());
            when(&fleet, Fleet::NODE, report).then([]);
        }
        assert_eq!(firing(&fleet), [(Kind::FrequentElections, Reason::LeaderLost), (Kind::HistoryLost, Reason::ClusterSplit)]);
    }
}

#[test]
fn non_voting_node_joins_without_a_promotion() {
    let mut fleet = Fleet::new(0, 0);
    let node = admit(&mut fleet, 2, non_voting());
    let observed = |lag| ObservedMembership {
        leader: Some(NODES[0]),
        voters: [NODES[0]].into(),
        learners: [node].into(),
        changing: false,
        lag: [(NODES[0], 0), (node, lag)].into(),
    };
    let settle = Action::Propose(Command::Settle { node }.into());
    assert!(!membership::plan(fleet.state(), &observed(1_000)).contains(&settle));
    assert_eq!(membership::plan(fleet.state(), &observed(0)), [settle]);
    fleet.run(SETTLER, Command::Settle { node });
    assert_eq!(membership::plan(fleet.state(), &observed(0)), []);
}

#[test]
fn leader_returns_to_the_best_site_later_after_each_election() {
    let mut fleet = three_voters();
    fleet.run(ADMINISTRATOR, site::Command::PreferForLeader { sites: vec![BERN, DUBLIN] });
    let [nowhere, dublin, bern] = NODES;
    let targets = |leader, fit_ms: &[(AuthorityNodeId, u64)], elections, stall| {
        Vec::from_iter(successors(
            fleet.state(),
            leader,
            &ObservedLeadership { stall, fit_ms: fit_ms.iter().copied().collect(), elections },
        ))
    };
    let long = RETURN_DELAY_MS;
    assert_eq!(targets(nowhere, &[(dublin, long), (bern, long)], 0, None), [bern]);
    assert_eq!(targets(nowhere, &[(dublin, long), (bern, long - 1)], 0, None), [dublin]);
    assert_eq!(targets(dublin, &[(bern, 4 * long - 1)], 2, None), []);
    assert_eq!(targets(dublin, &[(bern, 4 * long)], 2, None), [bern]);
    assert_eq!(targets(bern, &[(nowhere, long), (dublin, long)], 0, None), []);
    assert_eq!(targets(bern, &[(nowhere, 0), (dublin, 0)], 9, Some(Stall::Disk)), [dublin], "a stalled leader does not wait");
}

#[test]
fn stall_is_recorded_instead_of_an_outage() {
    let (mut fleet, node) = (three_voters(), NODES[2]);
    let first_plan = |fleet: &Fleet, observed: &ObservedMachines| {
        let mut monitor = HealthMonitor::new(15_000);
        let mut plans = (0..100).map(|check| (check * CHECK_INTERVAL_MS, monitor.plan(fleet.state(), observed, fleet.now)));
        plans.find(|(_, commands)| !commands.is_empty())
    };
    let report = |stall| Command::ReportStall { node, stall };
    let others = BTreeSet::from([NODES[0], NODES[1]]);
    let hung = ObservedMachines { responding: others, stalls: [(node, Stall::Disk)].into(), ..ObservedMachines::default() };
    assert_eq!(first_plan(&fleet, &hung), Some((30_000, vec![report(Some(Stall::Disk)).into()])));
    fleet.run(DETECTOR, report(Some(Stall::Disk)));
    assert_eq!(first_plan(&fleet, &hung), None);
    let healthy = ObservedMachines { responding: NODES.into(), ..ObservedMachines::default() };
    assert_eq!(first_plan(&fleet, &healthy), Some((RECOVERY_MS, vec![report(None).into()])));
}
