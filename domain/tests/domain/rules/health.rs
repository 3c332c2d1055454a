//! The health of authority nodes, clocks and upgrades: the rules of its alerts, and their detection.

use bursar_domain::{
    Actor, AlertId, AuthorityNodeId, Command, Duty, Effect, Event, Level, ObjectRef, OperationId, ServerId, State, Text,
    Timestamp, UpgradeId,
    alert::{self, Extent, Kind, Raised, Reason},
    authority_node::{self, CheckedFacts},
    operation::Task,
    plan::health::{CHECK_INTERVAL_MS, CONFIRMATION_MS, HealthMonitor, ObservedMachines},
    server,
    upgrade::{self, Failure, Machine, Pause, Step},
};

use super::{fleet::*, notation::*, upgrades::an_upgrade};

const UPGRADE: UpgradeId = UpgradeId(1);
const BY_UPGRADE: Option<ObjectRef> = Some(ObjectRef::Upgrade(UPGRADE));
const WINDOW_MS: u64 = 15_000;

/// Raises the level to the fifth, and adds nodes until there are `count` voters.
fn with_voters(given: Given, count: u8) -> Given {
    (2..=count).fold(given.at_level(Level::FIFTH), |given, machine| {
        let (node, operation) = (AuthorityNodeId(machine.into()), OperationId(10 + u64::from(machine)));
        let facts = CheckedFacts { supported: Level::FIFTH, ..checked_facts(machine) };
        let admitted = authority_node::Event::Admitted { node, public_key: public_key(machine), facts, operation };
        given.and([started(operation.0, Task::AddAuthorityNode { node }), admitted.into()]).and(joined(node.0, operation.0))
    })
}

fn voters(count: u8) -> Given {
    with_voters(a_cluster(), count)
}

/// Expects these events of a report by the leader.
fn report(given: Given, command: Command, events: impl IntoIterator<Item = Event>) -> Given {
    let (key, subject) = (format!("report-{}", given.revision()), command.subject().expect("a subject"));
    given.when(DETECTION, command).with_key(&key).then(events).returns(Effect::Changed, subject)
}

fn stop(node: u64) -> Command {
    authority_node::Command::WentOffline { node: AuthorityNodeId(node) }.into()
}

fn stopped(node: u64) -> Event {
    authority_node::Event::WentOffline { node: AuthorityNodeId(node) }.into()
}

fn restart(node: u64) -> Command {
    authority_node::Command::CameOnline { node: AuthorityNodeId(node) }.into()
}

fn restarted(node: u64) -> Event {
    authority_node::Event::CameOnline { node: AuthorityNodeId(node) }.into()
}

fn node_clock(node: u64, skewed: bool) -> Command {
    authority_node::Command::ReportClock { node: AuthorityNodeId(node), skewed }.into()
}

fn server_clock(skewed: bool) -> Command {
    server::Command::ReportClock { server: FIRST, skewed }.into()
}

fn stall() -> Command {
    upgrade::Command::ReportStall { upgrade: UPGRADE }.into()
}

/// An alert with the text from the catalogue.
fn named(number: u64, kind: Kind, subject: ObjectRef, name: &str, reason: Reason) -> Raised {
    alert(number, kind, subject, kind.entry().text.replace("NAME", name), reason)
}

fn of_node(number: u64, kind: Kind, node: u64, reason: Reason) -> Raised {
    named(number, kind, AuthorityNodeId(node).into(), &format!("authority node {node}"), reason)
}

fn node_down(number: u64, node: u64, inhibited_by: Option<ObjectRef>) -> Event {
    raised([Raised { inhibited_by, ..of_node(number, Kind::AuthorityNodeDown, node, Reason::NodeSilent) }])
}

fn no_tolerance(number: u64, inhibited_by: Option<ObjectRef>) -> Event {
    raised([Raised { inhibited_by, ..named(number, Kind::NoFailureTolerance, ObjectRef::Cluster, "", Reason::NoSpareVoter) }])
}

fn acknowledged_by_upgrade(number: u64) -> Event {
    alert::Event::Acknowledged { alerts: vec![AlertId(number)], note: Text::default() }.into()
}

fn advanced_to(node: u64, step: Step) -> Event {
    upgrade::Event::Advanced { upgrade: UPGRADE, machine: Machine::AuthorityNode(AuthorityNodeId(node)), step }.into()
}

/// Three voters, of which the second is down.
fn one_of_three_down() -> Given {
    report(voters(3), stop(2), [stopped(2), no_tolerance(1, None), node_down(2, 2, by_alert(1))])
}

/// Three voters, of which an upgrade has stopped the second.
fn restarting_node() -> Given {
    let given = with_voters(an_upgrade(), 3).and([advanced_to(2, Step::Ordered)]);
    let alerts =
        [no_tolerance(1, BY_UPGRADE), acknowledged_by_upgrade(1), node_down(2, 2, BY_UPGRADE), acknowledged_by_upgrade(2)];
    report(given, stop(2), [stopped(2)].into_iter().chain(alerts))
}

fn with_skewed_node(given: Given, node: u64) -> Given {
    let reported = authority_node::Event::ClockReported { node: AuthorityNodeId(node), skewed: true };
    report(given, node_clock(node, true), [reported.into(), raised([of_node(1, Kind::ClockSkew, node, Reason::ClockDiffers)])])
}

fn stalled_upgrade() -> Given {
    let alert = named(1, Kind::UpgradeStalled, UPGRADE.into(), "0.2.0", Reason::NoProgress);
    report(with_voters(an_upgrade(), 1), stall(), [upgrade::Event::Stalled { upgrade: UPGRADE }.into(), raised([alert])])
}

rules! {
    fn lost_tolerance_covers_the_node_that_is_down() {
        let given = one_of_three_down().when(DETECTION, stop(2)).then([]).returns(Effect::Unchanged, AuthorityNodeId(2));
        report(given, restart(2), [restarted(2), resolved([1]), resolved([2])]);
    }

    fn five_voters_lose_their_tolerance_with_the_second_node() {
        let given = report(voters(5), stop(2), [stopped(2), node_down(1, 2, None)]);
        let events = [stopped(3), no_tolerance(2, None), node_down(3, 3, by_alert(2)), covered([(1, by_alert(2))])];
        let given = report(given, stop(3), events);
        report(given, restart(3), [restarted(3), resolved([2]), resolved([3]), covered([(1, None)])]);
    }

    fn two_voters_have_no_tolerance_to_lose() {
        report(voters(2), stop(2), [stopped(2), node_down(1, 2, None)]);
    }

    fn removal_of_a_node_resolves_its_alerts() {
        let remove = authority_node::Command::Remove { node: AuthorityNodeId(2) };
        let events = leaving(2, 14).into_iter().chain([resolved([1]), resolved([2])]);
        one_of_three_down().when(ADMINISTRATOR, remove.into()).then(events);
    }

    fn restart_by_an_upgrade_leaves_no_open_alert() {
        let state = report(restarting_node(), restart(2), [restarted(2), resolved([1]), resolved([2])]).into_state();
        assert!(state.alerts().iter().all(|alert| !alert.is_open()));
    }

    fn node_that_misses_its_switch_is_no_longer_covered() {
        let machine = Machine::AuthorityNode(AuthorityNodeId(2));
        let text = "Switch to version 0.2.0 failed on authority node 2: the machine did not report in time";
        let events = [
            advanced_to(2, Step::Failed { failure: Failure::TimedOut, detail: Text::default() }),
            upgrade::Event::Paused { upgrade: UPGRADE, cause: Pause::Failed(machine) }.into(),
            raised([alert(3, Kind::UpgradeFailed, UPGRADE, text.into(), Reason::MachineFailed)]),
            covered([(1, None)]),
            covered([(2, by_alert(1))]),
        ];
        let give_up = upgrade::Command::GiveUp { upgrade: UPGRADE, machine };
        restarting_node().when(Actor::Duty(Duty::Upgrade), give_up.into()).then(events);
    }

    fn upgrade_does_not_cover_a_node_that_it_has_not_stopped() {
        let given = with_voters(an_upgrade(), 5).and([advanced_to(2, Step::Ordered)]);
        let given = report(given, stop(3), [stopped(3), node_down(1, 3, None)]);
        let alerts = [no_tolerance(2, BY_UPGRADE), acknowledged_by_upgrade(2), node_down(3, 2, BY_UPGRADE), acknowledged_by_upgrade(3)];
        report(given, stop(2), [stopped(2)].into_iter().chain(alerts));
    }

    fn skewed_clock_has_an_alert_until_it_is_correct() {
        let reported = authority_node::Event::ClockReported { node: AuthorityNodeId(2), skewed: false };
        report(with_skewed_node(voters(2), 2), node_clock(2, false), [reported.into(), resolved([1])]);

        let reported = |skewed| Event::from(server::Event::ClockReported { server: FIRST, skewed });
        let alert = named(1, Kind::ClockSkew, FIRST.into(), "ark-1", Reason::ClockDiffers);
        let given = report(with_voters(servers(1), 1), server_clock(true), [reported(true), raised([alert])]);
        report(given, server_clock(false), [reported(false), resolved([1])]);
    }

    fn stall_ends_with_progress_or_a_pause() {
        let machine = Machine::AuthorityNode(AuthorityNodeId(1));
        let prepared = upgrade::Command::Report { upgrade: UPGRADE, machine, report: upgrade::Report::Prepared };
        let events = [advanced_to(1, Step::Prepared), resolved([1])];
        stalled_upgrade().when(Actor::AuthorityNode(AuthorityNodeId(1)), prepared.into()).then(events);

        let paused = upgrade::Event::Paused { upgrade: UPGRADE, cause: Pause::Requested };
        let given = stalled_upgrade().when(ADMINISTRATOR, upgrade::Command::Pause { upgrade: UPGRADE }.into());
        let given = given.then([paused.into(), resolved([1])]).returns(Effect::Changed, UPGRADE);
        given.when(DETECTION, stall()).with_key("paused").then([]);
    }

    fn corruption_is_recorded_once_while_its_alert_fires() {
        let node = AuthorityNodeId(1);
        let report = |detail: &str| Command::from(authority_node::Command::ReportCorruption { node, detail: detail.into() });
        let alert = of_node(1, Kind::CorruptionFound, 1, Reason::DamagedData);
        let alert = Raised { text: format!("{}: a file", alert.text), extent: Extent::Partial, ..alert };
        let given = voters(1).when(Actor::AuthorityNode(node), report("a file\n")).then([raised([alert])]);
        given.returns(Effect::Changed, node).when(Actor::AuthorityNode(node), report("another")).with_key("again").then([]);
    }

    fn health_reports_need_the_fifth_level() {
        for command in [stop(1), restart(1), node_clock(1, true), server_clock(true), stall()] {
            an_upgrade().when(DETECTION, command).refused("level_required");
        }
    }
}

/// Responding nodes and storage servers with their clock offsets, each numbered from 1. The first node leads.
fn observed(nodes: &[i64], servers: &[i64]) -> ObservedMachines {
    let nodes = || (1..).map(AuthorityNodeId).zip(nodes.iter().copied());
    let servers = (1..).map(ServerId).map(Machine::Server).zip(servers.iter().copied());
    let clocks = nodes().map(|(node, ahead_ms)| (Machine::AuthorityNode(node), ahead_ms)).chain(servers);
    ObservedMachines {
        responding: nodes().map(|(node, _)| node).collect(),
        clocks_ahead_ms: clocks.collect(),
        ..ObservedMachines::default()
    }
}

/// The first commands of a new leader with constant observations, and how long after its first check it plans them.
fn first_plan(state: &State, observed: &ObservedMachines, now: Timestamp) -> Option<(u64, Vec<Command>)> {
    let mut monitor = HealthMonitor::new(WINDOW_MS);
    let mut plans = (0..100).map(|check| (check * CHECK_INTERVAL_MS, monitor.plan(state, observed, now)));
    plans.find(|(_, commands)| !commands.is_empty())
}

#[test]
fn node_is_down_after_the_threshold_until_it_responds() {
    let (up, down) = (voters(3).into_state(), one_of_three_down().into_state());
    assert_eq!(first_plan(&up, &observed(&[0, 0, 0], &[]), START), None);
    assert_eq!(first_plan(&up, &observed(&[0, 0], &[]), START), Some((30_000, vec![stop(3)])));
    assert_eq!(first_plan(&down, &observed(&[0, 0, 0], &[]), START), Some((0, vec![restart(2)])));
    let others = ObservedMachines { responding: [1, 3].map(AuthorityNodeId).into(), ..ObservedMachines::default() };
    assert_eq!(first_plan(&down, &others, START), None, "a new leader has not heard from it");
    assert_eq!(first_plan(&two_nodes().into_state(), &observed(&[0], &[]), START), None, "below the fifth level");
}

#[test]
fn interrupted_condition_starts_from_zero() {
    let (state, mut monitor) = (with_voters(servers(1), 3).into_state(), HealthMonitor::new(WINDOW_MS));
    for check in 0..100 {
        let observed = if check % 20 == 0 { observed(&[0, 0, 0], &[0]) } else { observed(&[0, 0], &[-9_000]) };
        assert_eq!(monitor.plan(&state, &observed, START), []);
    }
}

#[test]
fn clocks_are_compared_with_the_median() {
    let blamed = |nodes: &[i64], server_clocks: &[i64]| {
        let given = with_voters(servers(server_clocks.len() as u64), u8::try_from(nodes.len()).expect("few nodes"));
        first_plan(&given.into_state(), &observed(nodes, server_clocks), START)
    };
    let only = |command: Command| Some((CONFIRMATION_MS, vec![command]));
    assert_eq!(blamed(&[0, 2_000, -2_000], &[2_000]), None);
    assert_eq!(blamed(&[0, 2_001, 0], &[0]), only(node_clock(2, true)));
    assert_eq!(blamed(&[0, 0, 0], &[i64::MIN]), only(server_clock(true)));
    assert_eq!(blamed(&[0, 3_000, 3_100], &[3_000, 2_900]), only(node_clock(1, true)));
    assert_eq!(blamed(&[0], &[3_000, 2_900]), only(node_clock(1, true)), "servers outvote a single node");
    assert_eq!(blamed(&[0], &[-3_000]), only(server_clock(true)), "of two clocks, the leader's counts");
}

#[test]
fn skew_ends_well_below_the_threshold() {
    let state = with_skewed_node(voters(3), 2).into_state();
    assert_eq!(first_plan(&state, &observed(&[0, 1_501, 0], &[]), START), None);
    assert_eq!(first_plan(&state, &observed(&[0, 1_500, 0], &[]), START), Some((CONFIRMATION_MS, vec![node_clock(2, false)])));
}

#[test]
fn failover_does_not_move_a_skew_alert() {
    let state = with_skewed_node(voters(2), 1).into_state();
    assert_eq!(first_plan(&state, &observed(&[0, 3_000], &[]), START), None);
}

#[test]
fn only_a_running_upgrade_stalls() {
    let planned =
        |given: Given, minutes: u64| first_plan(&given.into_state(), &observed(&[0], &[]), START.plus_ms(minutes * MINUTE_MS));
    let running = || with_voters(an_upgrade(), 1);
    assert_eq!(planned(running(), 29), None);
    assert_eq!(planned(running(), 30), Some((CONFIRMATION_MS, vec![stall()])));
    assert_eq!(planned(running().later(MINUTE_MS).and([advanced_to(1, Step::Prepared)]), 30), None);
    let paused = upgrade::Event::Paused { upgrade: UPGRADE, cause: Pause::Requested };
    assert_eq!(planned(running().and([paused.into()]), 600), None);
    assert_eq!(planned(stalled_upgrade(), 600), None, "it is recorded already");
}
