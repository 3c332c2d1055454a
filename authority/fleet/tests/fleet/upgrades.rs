//! What the upgrades in the ledger require of each machine.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, DestinationId, Duty, Hash, Level, Name, Proposal, ReleaseId, ReleaseKeyId, Revision,
    ServerGuid, ServerId, SiteId, Submission, Timestamp, UpgradeId, Version,
    authority_node::{self, Facts},
    destination,
    release::{self, File, Terms},
    release_key,
    server::{self, Introduction, ProgramFacts},
    upgrade::{self, Check, Machine, Observed, Options, Report},
};
use bursar_fleet::{assignment, server_assignment, signed_release};
use bursar_net::Lane;
use bursar_protocol::{AssignedStep, Assignment, FeedItem, Heartbeat, ON_TRIAL, ServerRequest, ServerResponse, StatusUpdate};
use bursar_testing::{
    ADMINISTRATOR, Founding, LICENSE_KEY, Ledger, create_site, first_token, node_facts, server_program, submission,
};

use crate::{
    cluster::{Cluster, DESTINATION},
    machine::{Joined, PORTS, heartbeat},
};

const NODE: AuthorityNodeId = AuthorityNodeId(1);
const SERVER: ServerId = ServerId(1);
const UPGRADE: UpgradeId = UpgradeId(1);
const PLATFORM: &str = "x86_64-linux";
const FORMER: &str = "0.1.0";
const RELEASED: &str = "0.2.0";

/// A ledger with an authority node, a storage server and a release.
struct World(Ledger);

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

fn node_that_runs(version: &str) -> Facts {
    Facts { version: version.into(), platform: Some(PLATFORM.into()), ..node_facts(1) }
}

fn trust_publisher() -> release_key::Command {
    release_key::Command::Add { name: "Publisher".into(), public_key: "RW".repeat(28) }
}

fn add_release(released: &str) -> release::Command {
    let name = |text| Name::parse("name", text).unwrap();
    let (component, platform) = (name("server"), name(PLATFORM));
    let file = File { component, platform, name: name("bursar"), bytes: 70_000, sha256: Hash([8; 32]) };
    let terms = Terms {
        minimum_version: version(FORMER),
        level: Level::SUPPORTED,
        waiting_ms: 0,
        expires_at: None,
        migrations: Vec::new(),
        files: vec![file],
    };
    let (manifest, signature) = ("{}".into(), "a signature".into());
    release::Command::Add { version: version(released), manifest, signature, key: ReleaseKeyId(1), terms }
}

fn start_upgrade(plan: Revision, exclude: &[ServerId]) -> upgrade::Command {
    let reason = || "It is a test.".to_owned();
    upgrade::Command::Start {
        release: ReleaseId(1),
        options: Options::default(),
        accept: Check::ALL.iter().filter(|check| check.is_acceptable()).map(|check| (*check, reason())).collect(),
        exclude: exclude.iter().map(|server| (*server, reason())).collect(),
        observed: Observed { responding: vec![NODE], ..Observed::default() },
        plan,
    }
}

impl World {
    fn new() -> Self {
        let mut world = Self(Ledger::default());
        world.put(Actor::Founder, Founding::by(node_that_runs(FORMER)).command());
        world.put(Actor::Founder, first_token());
        world.put(ADMINISTRATOR, create_site("Dublin"));
        let create = destination::Command::Create {
            name: "vault".into(),
            description: String::new(),
            site: Some(SiteId(1)),
            offered: true,
            balancing: destination::Balancing::default(),
            free_space: destination::FreeSpaceThresholds::default(),
        };
        world.put(ADMINISTRATOR, create);
        let facts = server::Facts {
            guid: ServerGuid([1; 16]),
            primary_address: "10.1.0.1:4288".into(),
            secondary_address: None,
            ports: PORTS,
            public_key: Hash([1; 32]),
            tls_fingerprint: Hash([2; 32]),
            program: server_program(),
        };
        let (secret, expires_at) = (Hash([3; 32]), Timestamp(1_000_000));
        let introduction = Introduction { facts, secret, expires_at, license_key: LICENSE_KEY.into() };
        let add = server::Command::Add { destination: DestinationId(1), name: "ark".into(), introduction };
        world.put(ADMINISTRATOR, add);
        world.put(Actor::Duty(Duty::Join), server::Command::JoinSucceeded { server: SERVER });
        world.put(ADMINISTRATOR, trust_publisher());
        world.put(ADMINISTRATOR, add_release(RELEASED));
        world
    }

    fn put(&mut self, actor: Actor, command: impl Into<Command>) {
        let revision = self.0.state.revision();
        let submission = Submission { planned_on: Some(revision), ..submission(actor, command.into()) };
        self.0.put(&Proposal { time: Timestamp(revision.0), submission }).outcome.unwrap();
    }

    fn withdraw(&mut self, release: ReleaseId) {
        self.put(ADMINISTRATOR, release::Command::Withdraw { release, reason: "It is a test.".into() });
    }

    fn start(&mut self, exclude: &[ServerId]) {
        self.put(ADMINISTRATOR, start_upgrade(self.0.state.revision(), exclude));
    }

    fn duty(&mut self, command: upgrade::Command) {
        self.put(Actor::Duty(Duty::Upgrade), command);
    }

    fn order(&mut self, machine: Machine) {
        self.duty(upgrade::Command::Order { upgrade: UPGRADE, machine });
    }

    fn server_reports(&mut self, report: Report) {
        self.put(Actor::Server(SERVER), upgrade::Command::Report { upgrade: UPGRADE, machine: Machine::Server(SERVER), report });
    }

    fn report_prepared(&mut self) {
        let (machine, report) = (Machine::AuthorityNode(NODE), Report::Prepared);
        self.put(Actor::AuthorityNode(NODE), upgrade::Command::Report { upgrade: UPGRADE, machine, report });
        self.server_reports(Report::Prepared);
    }

    fn node_announces(&mut self, version: &str) {
        let announce = authority_node::Command::Announce { node: NODE, facts: node_that_runs(version) };
        self.put(Actor::AuthorityNode(NODE), announce);
    }

    fn server_announces(&mut self, version: &str) {
        let program = ProgramFacts { version: version.into(), ..server_program() };
        self.put(Actor::Server(SERVER), server::Command::Announce { server: SERVER, program });
    }

    /// The node switches to the release.
    fn switch_node(&mut self) {
        self.order(Machine::AuthorityNode(NODE));
        self.node_announces(RELEASED);
        self.duty(upgrade::Command::Confirm { upgrade: UPGRADE, machine: Machine::AuthorityNode(NODE) });
    }

    /// The step and the version that are required of the node, if it runs this version.
    fn node(&self, running: &str) -> Option<(AssignedStep, String)> {
        shown(assignment(&self.0.state, Machine::AuthorityNode(NODE), running))
    }

    /// The same for the server, if its heartbeat has this version.
    fn server(&self, running: &str) -> Option<(AssignedStep, String)> {
        shown(server_assignment(&self.0.state, SERVER, running))
    }
}

fn shown(assigned: Option<Assignment>) -> Option<(AssignedStep, String)> {
    assigned.map(|Assignment { version, step, .. }| (step, version.to_string()))
}

fn step(step: AssignedStep, version: &str) -> Option<(AssignedStep, String)> {
    Some((step, version.to_owned()))
}

#[test]
fn machine_prepares_waits_and_switches() {
    let mut world = World::new();
    assert_eq!((world.node(FORMER), world.server(FORMER)), (None, None), "there is no upgrade");
    world.start(&[]);
    let prepare = step(AssignedStep::Prepare, RELEASED);
    assert_eq!((world.node(FORMER), world.server(FORMER)), (prepare.clone(), prepare));
    assert_eq!(world.server("0.1.1"), None, "the ledger does not know this program yet");
    world.report_prepared();
    assert_eq!((world.node(FORMER), world.server(FORMER)), (None, None), "both wait for the order");

    world.order(Machine::AuthorityNode(NODE));
    assert_eq!((world.node(FORMER), world.server(FORMER)), (step(AssignedStep::Switch, RELEASED), None));
    assert_eq!(world.node(RELEASED), None, "it has switched, and announces that next");
    world.switch_node();
    world.order(Machine::Server(SERVER));
    assert_eq!(world.server(FORMER), step(AssignedStep::Switch, RELEASED));

    world.put(ADMINISTRATOR, upgrade::Command::Abort { upgrade: UPGRADE });
    let acknowledge = step(AssignedStep::AcknowledgeRecall, FORMER);
    assert_eq!((world.node(RELEASED), world.server(FORMER)), (None, acknowledge), "the node waits for the server");
    world.server_reports(Report::Recalled);
    assert_eq!(world.server(FORMER), None);
    world.order(Machine::AuthorityNode(NODE));
    assert_eq!(world.node(RELEASED), step(AssignedStep::Switch, FORMER));
}

#[test]
fn recalled_machine_that_has_switched_returns() {
    let mut world = World::new();
    world.start(&[]);
    world.report_prepared();
    world.switch_node();
    world.order(Machine::Server(SERVER));
    world.put(ADMINISTRATOR, upgrade::Command::Abort { upgrade: UPGRADE });
    assert_eq!(world.server(RELEASED), None, "it announces the version first");
    world.server_announces(RELEASED);
    assert_eq!(world.server(RELEASED), step(AssignedStep::AcknowledgeRecall, FORMER));
    world.server_reports(Report::Recalled);
    world.order(Machine::Server(SERVER));
    assert_eq!(world.server(RELEASED), step(AssignedStep::Switch, FORMER));
}

#[test]
fn machine_that_was_installed_again_prepares_again() {
    let mut world = World::new();
    world.start(&[]);
    world.report_prepared();
    world.switch_node();
    world.order(Machine::Server(SERVER));
    world.server_announces(RELEASED);
    world.duty(upgrade::Command::Confirm { upgrade: UPGRADE, machine: Machine::Server(SERVER) });
    assert_eq!(world.server(RELEASED), None);
    world.server_announces(FORMER);
    assert_eq!(world.server(FORMER), step(AssignedStep::Prepare, RELEASED));
}

#[test]
fn excluded_server_follows_after_the_upgrade() {
    let mut world = World::new();
    world.start(&[SERVER]);
    world.report_prepared();
    world.switch_node();
    world.duty(upgrade::Command::Complete { upgrade: UPGRADE });
    assert_eq!(world.server(FORMER), None, "the upgrade can still be aborted");
    world.put(ADMINISTRATOR, upgrade::Command::Finalize { upgrade: UPGRADE });
    assert_eq!(world.server(FORMER), step(AssignedStep::CatchUp, RELEASED));
    assert_eq!(signed_release(&world.0.state, &version(RELEASED), PLATFORM).unwrap().public_key, "RW".repeat(28));

    // No server may be newer than the authority.
    world.node_announces(FORMER);
    assert_eq!(world.server(FORMER), None);
    world.node_announces(RELEASED);
    world.server_announces(RELEASED);
    assert_eq!(world.server(RELEASED), None);
    world.server_announces(FORMER);
    world.withdraw(ReleaseId(1));
    assert_eq!(world.server(FORMER), None);
}

#[test]
fn withdrawn_release_is_needed_while_a_machine_may_run_it() {
    let mut world = World::new();
    world.put(ADMINISTRATOR, add_release(FORMER));
    world.withdraw(ReleaseId(2));
    let is_served = |world: &World, released| signed_release(&world.0.state, &version(released), PLATFORM).is_some();
    assert!(is_served(&world, FORMER), "the machines run it");
    world.start(&[SERVER]);
    world.report_prepared();
    world.switch_node();
    world.server_announces(RELEASED);
    assert!(is_served(&world, FORMER), "the upgrade can be aborted");
    world.duty(upgrade::Command::Complete { upgrade: UPGRADE });
    world.put(ADMINISTRATOR, upgrade::Command::Finalize { upgrade: UPGRADE });
    assert!(!is_served(&world, FORMER));
    world.withdraw(ReleaseId(1));
    assert!(is_served(&world, RELEASED), "the machines run it");
}

#[test]
fn excluded_server_that_switches_during_the_abort_returns() {
    let mut world = World::new();
    world.start(&[]);
    world.report_prepared();
    world.switch_node();
    world.order(Machine::Server(SERVER));
    world.put(ADMINISTRATOR, upgrade::Command::Abort { upgrade: UPGRADE });
    let exclude = upgrade::Command::Exclude { upgrade: UPGRADE, server: SERVER, reason: "It does not answer.".into() };
    world.put(ADMINISTRATOR, exclude);
    world.server_announces(RELEASED);
    assert_eq!(world.server(RELEASED), None, "the other machines return first");
    world.order(Machine::AuthorityNode(NODE));
    world.node_announces(FORMER);
    world.duty(upgrade::Command::Confirm { upgrade: UPGRADE, machine: Machine::AuthorityNode(NODE) });
    world.duty(upgrade::Command::Complete { upgrade: UPGRADE });
    assert_eq!((world.server(RELEASED), world.server(FORMER)), (step(AssignedStep::CatchUp, FORMER), None));

    // An administrator installs the version on all machines by hand.
    world.node_announces(RELEASED);
    assert_eq!(world.server(RELEASED), None);
}

#[tokio::test(start_paused = true)]
async fn server_that_has_missed_an_upgrade_gets_no_events() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let joined = Joined::online(&cluster, &first, 1, DESTINATION).await;
    // The server is excluded, and the other machines do not switch before the upgrade is aborted.
    let start = start_upgrade(Revision(u64::MAX), &[joined.server]);
    let abort = upgrade::Command::Abort { upgrade: UPGRADE };
    let commands: [Command; 4] = [trust_publisher().into(), add_release(RELEASED).into(), start.into(), abort.into()];
    for command in commands {
        first.administer(command).await;
    }
    let mut feed = joined.open_feed(1, None).await;
    assert!(matches!(feed.next().await, FeedItem::Anew { .. }));

    let announce = async |request: &str, version: &str| {
        let program = ProgramFacts { version: version.into(), ..server_program() };
        let answer = joined.update_status(1, request, StatusUpdate::Program(program)).await;
        assert!(matches!(answer, ServerResponse::StatusUpdateRecorded { .. }), "{answer:?}");
    };
    announce("newer", RELEASED).await;
    while !matches!(feed.next().await, FeedItem::Ended { .. }) {}
    let refused = joined.dial(1, Lane::Follow).await.err().unwrap().to_string();
    assert!(refused.contains("excluded from upgrade 1, and gets no events until it runs version 0.1.0"), "{refused}");
    assert!(joined.dial(1, Lane::Control).await.is_ok());
    first.node.wait_for_state(|state| upgrade::current(state).is_none().then_some(())).await;
    for version in [RELEASED.to_owned(), format!("{RELEASED}{ON_TRIAL}")] {
        let heartbeat = Box::new(Heartbeat { version, ..heartbeat(&cluster.clock) });
        let answer = joined.call(1, ServerRequest::Heartbeat { heartbeat, reported: Vec::new() }).await;
        assert!(matches!(answer, ServerResponse::HeartbeatReceived { assignment: Some(_), .. }), "{answer:?}");
    }
    announce("former", FORMER).await;
    assert!(joined.dial(1, Lane::Follow).await.is_ok());
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn server_gets_a_remedy_if_the_cluster_lacks_a_release() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let joined = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let answer = joined.call(1, ServerRequest::Release { version: version(FORMER) }).await;
    let has_remedy = |detail: &str| detail.ends_with("by hand, with `bursar select-version`");
    assert!(matches!(&answer, ServerResponse::Refused { detail, .. } if has_remedy(detail)), "{answer:?}");
    first.stop().await;
}
