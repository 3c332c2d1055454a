//! Upgrades of a whole fleet: the decisions of the planner, and random failures.

mod backups;
mod failures;

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Decision, DestinationId, Duty, Hash, Level, Name, ObjectRef, Proposal, ReleaseId,
    ReleaseKeyId, ServerGuid, ServerId, SiteId, State, StorePointId, Submission, Timestamp, UpgradeId,
    authority_node::{self, Facts},
    destination::{self, Balancing, FreeSpaceThresholds},
    join_token,
    plan::upgrade::{Action, ObservedNodes, PROBATION_MS_MAX, SWITCH_MS_MAX, WaitReason, plan, waits},
    release::{self, File, Terms},
    release_key,
    server::{self, Introduction, Ports, ProgramFacts},
    store_point,
    upgrade::{self, Check, Failure, Limit, Machine, Observed, Options, Phase, Report, machines},
};
use bursar_testing::{
    ADMINISTRATOR, Founding, LICENSE_KEY, Ledger, create_site, first_token, node_facts, server_program, submission,
};

const MINUTE_MS: u64 = 60_000;
const UPGRADE: UpgradeId = UpgradeId(1);
const FORMER: &str = "0.1.0";
const LATEST: &str = "0.2.0";

/// The ledger of a fleet, and what the leader observes.
struct Fleet {
    ledger: Ledger,
    now: Timestamp,
    observed: ObservedNodes,
    probation_ms: u64,
    /// The number of connection strings, each from another machine.
    introductions: u8,
}

impl Fleet {
    /// So many authority nodes, and destinations with so many storage servers each. All machines run the former version.
    fn new(nodes: u64, servers: &[u64]) -> Self {
        let up_to_date = (1..=nodes).map(AuthorityNodeId).collect();
        let observed = ObservedNodes { leader: Some(AuthorityNodeId(1)), up_to_date, ..ObservedNodes::default() };
        let (ledger, now) = (Ledger::default(), Timestamp(1_000_000));
        let mut fleet = Self { ledger, now, observed, probation_ms: 0, introductions: 0 };
        fleet.must(Actor::Founder, Founding::by(facts(1, FORMER)).command());
        fleet.must(Actor::Founder, first_token());
        for _ in 1..nodes {
            let node = fleet.add_node(FORMER).expect("the node is admitted");
            fleet.settle(node);
        }
        fleet.must(ADMINISTRATOR, create_site("Dublin"));
        for (number, count) in (1..).zip(servers) {
            fleet.must(ADMINISTRATOR, Command::Destination(create_destination(number)));
            for _ in 0..*count {
                let server = fleet.add_server(DestinationId(number), FORMER).expect("the server is added");
                fleet.join(server);
            }
        }
        let (name, public_key) = ("Publisher".into(), format!("RW{:054}", 1));
        fleet.must(ADMINISTRATOR, Command::ReleaseKey(release_key::Command::Add { name, public_key }));
        fleet.must(ADMINISTRATOR, Command::Release(add_release(LATEST)));
        fleet
    }

    /// A fleet with a running upgrade, in which all machines are prepared.
    fn prepared(nodes: u64, servers: &[u64], options: Options) -> Self {
        let mut fleet = Self::new(nodes, servers);
        fleet.prepare(ReleaseId(1), options);
        fleet
    }

    /// Starts an upgrade for which all machines prepare.
    fn prepare(&mut self, release: ReleaseId, options: Options) {
        self.must(ADMINISTRATOR, self.start(release, options, Vec::new()));
        for machine in machines(&self.state().clone()) {
            self.report(machine, Report::Prepared);
        }
    }

    fn state(&self) -> &State {
        &self.ledger.state
    }

    fn put(&mut self, actor: Actor, command: Command) -> Decision {
        let planned_on = matches!(actor, Actor::Duty(_)).then(|| self.state().revision());
        let submission = Submission { planned_on, ..submission(actor, command) };
        self.ledger.put(&Proposal { time: self.now, submission })
    }

    /// Submits a command that must succeed.
    fn must(&mut self, actor: Actor, command: Command) {
        let text = command.to_string();
        let decision = self.put(actor, command);
        assert!(decision.outcome.is_ok(), "{text}: {:?}", decision.outcome);
    }

    /// Admits a node, unless the rules forbid its version.
    fn add_node(&mut self, version: &str) -> Option<AuthorityNodeId> {
        let node = AuthorityNodeId(self.state().next().authority_node);
        let secret = Hash::of(&self.ledger.journal.len().to_be_bytes());
        let invite = join_token::Command::Issue { secret, expires_at: self.now.plus_ms(MINUTE_MS) };
        self.must(ADMINISTRATOR, Command::JoinToken(invite));
        let admit = authority_node::Command::Admit { secret, public_key: secret, facts: facts(node.0, version) };
        self.put(Actor::Joiner, Command::AuthorityNode(admit)).outcome.is_ok().then_some(node)
    }

    /// Completes the admission or the removal of a node.
    fn settle(&mut self, node: AuthorityNodeId) {
        self.must(Actor::Duty(Duty::Membership), Command::AuthorityNode(authority_node::Command::Settle { node }));
    }

    /// Adds a server, unless the rules forbid its version.
    fn add_server(&mut self, destination: DestinationId, version: &str) -> Option<ServerId> {
        let server = ServerId(self.state().next().server);
        let introduction = self.introduction(version);
        let name = format!("ark-{}", self.introductions);
        let add = server::Command::Add { destination, name, introduction };
        self.put(ADMINISTRATOR, Command::Server(add)).outcome.is_ok().then_some(server)
    }

    /// The connection string of another machine.
    fn introduction(&mut self, version: &str) -> Introduction {
        self.introductions += 1;
        let number = self.introductions;
        let facts = server::Facts {
            guid: ServerGuid([number; 16]),
            primary_address: format!("ark-{number}.example:4288"),
            secondary_address: None,
            ports: Ports { peer: 4283, transfer: 4286 },
            public_key: Hash::of(&[number]),
            tls_fingerprint: Hash::of(&[number, 1]),
            program: program(version),
        };
        Introduction { facts, secret: Hash::of(&[number, 2]), expires_at: self.now.plus_ms(1), license_key: LICENSE_KEY.into() }
    }

    fn join(&mut self, server: ServerId) {
        self.must(Actor::Duty(Duty::Join), Command::Server(server::Command::JoinSucceeded { server }));
    }

    /// Gives each server an online store point.
    fn add_store_points(&mut self) {
        for server in self.state().clone().servers().iter().map(|row| row.id) {
            let (store_point, path) = (StorePointId(self.state().next().store_point), "/srv/disk".to_owned());
            let findings = store_point::Findings {
                found: store_point::Found::Directory,
                canonical_path: path.clone(),
                writable: true,
                within: None,
                foreign_identity: false,
                free_bytes: 1 << 40,
            };
            let (name, notes, quota) = (format!("disk of {server}"), String::new(), store_point::Quota::default());
            self.must(ADMINISTRATOR, store_point::Command::Create { server, name, path, notes, quota, findings }.into());
            self.must(
                Actor::Server(server),
                store_point::Command::Report { store_point, report: store_point::Report::Online }.into(),
            );
        }
    }

    /// The failure detector reports a server.
    fn detect(&mut self, command: server::Command) {
        self.must(Actor::Duty(Duty::FailureDetection), Command::Server(command));
    }

    fn start(&self, release: ReleaseId, options: Options, exclude: Vec<(ServerId, String)>) -> Command {
        let is_fault_tolerant = machines(self.state()).filter(|machine| machine.is_node()).count() >= 3;
        let accept = [Check::FaultTolerance, Check::WaitingPeriod, Check::NoCriticalAlert, Check::Backup].into_iter();
        let accept = accept.filter(|check| *check != Check::FaultTolerance || !is_fault_tolerant);
        Command::Upgrade(upgrade::Command::Start {
            release,
            options,
            accept: accept.map(|check| (check, "a test".to_owned())).collect(),
            exclude,
            observed: Observed { responding: self.observed.up_to_date.iter().copied().collect(), ..Observed::default() },
            plan: self.state().revision(),
        })
    }

    /// The leader carries out a step of the upgrade.
    fn lead(&mut self, command: upgrade::Command) {
        self.must(Actor::Duty(Duty::Upgrade), Command::Upgrade(command));
    }

    /// An administrator changes the upgrade.
    fn administer(&mut self, command: upgrade::Command) {
        self.must(ADMINISTRATOR, Command::Upgrade(command));
    }

    /// An administrator accepts that a check fails.
    fn accept(&mut self, check: Check) {
        self.administer(upgrade::Command::Accept { upgrade: UPGRADE, check, reason: "a test".into() });
    }

    fn announce(&mut self, machine: Machine, version: &str) {
        let command = match machine {
            Machine::AuthorityNode(node) => {
                Command::AuthorityNode(authority_node::Command::Announce { node, facts: facts(node.0, version) })
            }
            Machine::Server(server) => Command::Server(server::Command::Announce { server, program: program(version) }),
        };
        self.must(actor(machine), command);
    }

    fn report(&mut self, machine: Machine, report: Report) {
        let upgrade = upgrade::current(self.state()).expect("an upgrade").id;
        self.must(actor(machine), Command::Upgrade(upgrade::Command::Report { upgrade, machine, report }));
    }

    /// Lets the next machine switch, which must be this one.
    fn switch(&mut self, machine: Machine, version: &str) {
        assert_eq!(self.plan(), order(machine));
        self.lead(upgrade::Command::Order { upgrade: UPGRADE, machine });
        self.announce(machine, version);
        assert_eq!(self.plan(), propose(upgrade::Command::Confirm { upgrade: UPGRADE, machine }));
        self.lead(upgrade::Command::Confirm { upgrade: UPGRADE, machine });
    }

    fn plan(&self) -> Option<Action> {
        plan(self.state(), &self.observed, self.probation_ms, self.now)
    }

    fn waits(&self) -> Vec<(WaitReason, ObjectRef)> {
        let upgrade = upgrade::current(self.state()).expect("an upgrade");
        let waits = waits(self.state(), upgrade, Some(&self.observed), self.now);
        waits.into_iter().map(|wait| (wait.reason, wait.object)).collect()
    }

    /// The remedy for the first condition that the upgrade waits for.
    fn remedy(&self) -> &'static str {
        let upgrade = upgrade::current(self.state()).expect("an upgrade");
        waits(self.state(), upgrade, Some(&self.observed), self.now)[0].remedy(upgrade)
    }

    fn phase(&self) -> Phase {
        self.state().upgrades().get(UPGRADE).expect("the upgrade was started").phase
    }
}

/// The facts of a node. Its number determines its identity and addresses.
fn facts(number: u64, version: &str) -> Facts {
    let facts = node_facts(u8::try_from(number).expect("few nodes"));
    Facts { version: version.into(), platform: Some("x86_64-linux".into()), ..facts }
}

fn program(version: &str) -> ProgramFacts {
    ProgramFacts { version: version.into(), ..server_program() }
}

fn create_destination(number: u64) -> destination::Command {
    destination::Command::Create {
        name: format!("vault {number}"),
        description: String::new(),
        site: Some(SiteId(1)),
        offered: true,
        balancing: Balancing::default(),
        free_space: FreeSpaceThresholds::default(),
    }
}

fn add_release(version: &str) -> release::Command {
    let name = |text: &str| Name::parse("name", text).expect("valid name");
    let file = File {
        component: name("server"),
        platform: name("Linux"),
        name: name("bursar.tar.gz"),
        bytes: 41_000_000,
        sha256: Hash::of(version.as_bytes()),
    };
    release::Command::Add {
        version: version.parse().expect("valid version"),
        manifest: "{}".into(),
        signature: "signature".into(),
        key: ReleaseKeyId(1),
        terms: Terms {
            minimum_version: FORMER.parse().expect("valid version"),
            level: Level::SUPPORTED,
            waiting_ms: 24 * 60 * MINUTE_MS,
            expires_at: None,
            migrations: Vec::new(),
            files: vec![file],
        },
    }
}

const fn actor(machine: Machine) -> Actor {
    match machine {
        Machine::AuthorityNode(node) => Actor::AuthorityNode(node),
        Machine::Server(server) => Actor::Server(server),
    }
}

const fn node(number: u64) -> Machine {
    Machine::AuthorityNode(AuthorityNodeId(number))
}

const fn server(number: u64) -> Machine {
    Machine::Server(ServerId(number))
}

fn propose(command: upgrade::Command) -> Option<Action> {
    Some(Action::Propose(command.into()))
}

fn order(machine: Machine) -> Option<Action> {
    propose(upgrade::Command::Order { upgrade: UPGRADE, machine })
}

fn transfer_to(node: u64) -> Option<Action> {
    Some(Action::TransferLeadership(AuthorityNodeId(node)))
}

fn waiting<const N: usize>(waits: [(WaitReason, Machine); N]) -> Vec<(WaitReason, ObjectRef)> {
    waits.map(|(reason, machine)| (reason, machine.into())).into()
}

/// The upgrade itself has to wait.
fn waiting_itself(reason: WaitReason) -> Vec<(WaitReason, ObjectRef)> {
    vec![(reason, UPGRADE.into())]
}

#[test]
fn nothing_is_planned_without_an_upgrade() {
    assert_eq!(Fleet::new(3, &[1]).plan(), None);
}

#[test]
fn followers_switch_before_the_leader() {
    let mut fleet = Fleet::prepared(3, &[], Options::default());
    fleet.switch(node(2), LATEST);
    fleet.switch(node(3), LATEST);
    assert_eq!(fleet.plan(), transfer_to(2));
    fleet.observed.leader = Some(AuthorityNodeId(2));
    fleet.switch(node(1), LATEST);
    assert_eq!(fleet.plan(), propose(upgrade::Command::Complete { upgrade: UPGRADE }));
}

#[test]
fn new_leader_continues_with_the_other_nodes() {
    let mut fleet = Fleet::prepared(5, &[], Options::default());
    fleet.switch(node(2), LATEST);
    fleet.observed.leader = Some(AuthorityNodeId(3));
    fleet.switch(node(1), LATEST);
    fleet.switch(node(4), LATEST);
}

#[test]
fn only_node_switches_as_the_leader() {
    let mut fleet = Fleet::prepared(1, &[], Options::default());
    fleet.switch(node(1), LATEST);
}

#[test]
fn first_node_switches_after_all_are_prepared() {
    let preparing = || {
        let mut fleet = Fleet::new(3, &[1]);
        fleet.must(ADMINISTRATOR, fleet.start(ReleaseId(1), Options::default(), Vec::new()));
        for number in [1, 2] {
            fleet.report(node(number), Report::Prepared);
        }
        let waits = waiting([node(3), server(1)].map(|machine| (WaitReason::Preparing, machine)));
        assert_eq!((fleet.plan(), fleet.waits()), (None, waits));
        fleet
    };
    let mut prepared = preparing();
    prepared.report(node(3), Report::Prepared);
    assert_eq!(prepared.plan(), order(node(2)));
    let mut silent = preparing();
    silent.observed.up_to_date.remove(&AuthorityNodeId(3));
    silent.accept(Check::FaultTolerance);
    assert_eq!(silent.plan(), None);
    silent.accept(Check::NodesRespond);
    assert_eq!(silent.plan(), order(node(2)));
}

#[test]
fn nodes_switch_one_at_a_time() {
    let mut fleet = Fleet::prepared(3, &[], Options::default());
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: node(2) });
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::Switching, node(2))])));
    // It runs the release, but has not replicated the log yet.
    fleet.announce(node(2), LATEST);
    fleet.observed.up_to_date.remove(&AuthorityNodeId(2));
    assert_eq!(fleet.plan(), None);
    assert_eq!(fleet.waits(), waiting([(WaitReason::Switching, node(2)), (WaitReason::NodeNotReady, node(2))]));
}

#[test]
fn node_that_does_not_respond_delays_the_others() {
    let mut fleet = Fleet::prepared(3, &[1], Options::default());
    fleet.accept(Check::FaultTolerance);
    fleet.observed.up_to_date.remove(&AuthorityNodeId(3));
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::NodeNotReady, node(3))])));
    fleet.accept(Check::NodesRespond);
    fleet.switch(node(2), LATEST);
    assert_eq!(fleet.plan(), transfer_to(2));
    fleet.observed.leader = Some(AuthorityNodeId(2));
    fleet.switch(node(1), LATEST);
    // The storage servers must not become newer than the missing node.
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::NodeNotReady, node(3))])));
    fleet.must(ADMINISTRATOR, Command::AuthorityNode(authority_node::Command::Remove { node: AuthorityNodeId(3) }));
    assert_eq!(fleet.plan(), None);
    fleet.settle(AuthorityNodeId(3));
    fleet.switch(server(1), LATEST);
}

#[test]
fn node_restarts_only_while_a_majority_stays_available() {
    let mut fleet = Fleet::prepared(3, &[], Options::default());
    fleet.observed.up_to_date.remove(&AuthorityNodeId(3));
    let obstacles = [waiting([(WaitReason::NodeNotReady, node(3))]), waiting_itself(WaitReason::QuorumAtRisk)].concat();
    assert_eq!((fleet.plan(), fleet.waits()), (None, obstacles.clone()));
    fleet.accept(Check::NodesRespond);
    assert_eq!((fleet.plan(), fleet.waits()), (None, obstacles));
    fleet.accept(Check::FaultTolerance);
    fleet.switch(node(2), LATEST);

    let mut larger = Fleet::prepared(5, &[], Options::default());
    larger.observed.up_to_date.remove(&AuthorityNodeId(3));
    larger.accept(Check::NodesRespond);
    larger.switch(node(2), LATEST);
}

#[test]
fn removal_of_a_dead_node_continues_the_upgrade() {
    let after_removal = |nodes| {
        let mut fleet = Fleet::prepared(nodes, &[], Options::default());
        fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: node(2) });
        fleet.observed.up_to_date.remove(&AuthorityNodeId(2));
        fleet.now = fleet.now.plus_ms(SWITCH_MS_MAX + 1);
        fleet.lead(upgrade::Command::GiveUp { upgrade: UPGRADE, machine: node(2) });
        assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::MachineFailed, node(2))])));
        fleet.must(ADMINISTRATOR, Command::AuthorityNode(authority_node::Command::Remove { node: AuthorityNodeId(2) }));
        fleet.settle(AuthorityNodeId(2));
        let resume = upgrade::Command::Resume { upgrade: UPGRADE };
        assert_eq!(fleet.plan(), propose(resume.clone()));
        fleet.lead(resume);
        fleet
    };
    after_removal(5).switch(node(3), LATEST);
    let mut pair = after_removal(3);
    assert_eq!((pair.plan(), pair.waits()), (None, waiting_itself(WaitReason::QuorumAtRisk)));
    pair.accept(Check::FaultTolerance);
    pair.switch(node(3), LATEST);
}

#[test]
fn machine_has_switched_after_its_probation() {
    let mut fleet = Fleet::prepared(3, &[], Options::default());
    fleet.probation_ms = MINUTE_MS;
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: node(2) });
    // The second announcement follows a restart.
    for _ in 0..2 {
        fleet.announce(node(2), LATEST);
        fleet.now = fleet.now.plus_ms(MINUTE_MS - 1);
        assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::Switching, node(2))])));
    }
    fleet.now = fleet.now.plus_ms(1);
    let confirm = upgrade::Command::Confirm { upgrade: UPGRADE, machine: node(2) };
    assert_eq!(fleet.plan(), propose(confirm.clone()));
    fleet.probation_ms = u64::MAX;
    assert_eq!(fleet.plan(), None);
    fleet.now = fleet.now.plus_ms(PROBATION_MS_MAX - MINUTE_MS);
    assert_eq!(fleet.plan(), propose(confirm));
}

#[test]
fn server_has_switched_only_after_its_trial() {
    let mut fleet = Fleet::prepared(3, &[2], Options::default());
    for number in [2, 3] {
        fleet.switch(node(number), LATEST);
    }
    fleet.observed.leader = Some(AuthorityNodeId(2));
    fleet.switch(node(1), LATEST);
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: server(1) });
    fleet.announce(server(1), LATEST);

    fleet.observed.servers_on_trial.insert(ServerId(1));
    assert_eq!(fleet.plan(), None);

    fleet.observed.servers_on_trial.clear();
    assert_eq!(fleet.plan(), propose(upgrade::Command::Confirm { upgrade: UPGRADE, machine: server(1) }));
}

#[test]
fn machine_that_restarts_again_and_again_pauses_the_upgrade() {
    let mut fleet = Fleet::prepared(3, &[], Options::default());
    fleet.probation_ms = 2 * MINUTE_MS;
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: node(2) });
    for _ in 0..=SWITCH_MS_MAX / MINUTE_MS {
        assert_eq!(fleet.plan(), None);
        fleet.now = fleet.now.plus_ms(MINUTE_MS);
        fleet.announce(node(2), LATEST);
    }
    assert_eq!(fleet.plan(), propose(upgrade::Command::GiveUp { upgrade: UPGRADE, machine: node(2) }));
}

#[test]
fn program_version_may_have_a_suffix() {
    let mut fleet = Fleet::new(1, &[1]);
    let machines = [node(1), server(1)];
    machines.iter().for_each(|machine| fleet.announce(*machine, "0.1.0-rc1"));
    fleet.prepare(ReleaseId(1), Options::default());
    machines.iter().for_each(|machine| fleet.switch(*machine, "0.2.0-rc1"));
    assert_eq!(fleet.plan(), propose(upgrade::Command::Complete { upgrade: UPGRADE }));
}

#[test]
fn servers_of_each_destination_follow_in_groups() {
    let mut fleet = Fleet::prepared(1, &[3, 1], Options { parallel: 2, ..Options::default() });
    fleet.switch(node(1), LATEST);
    for machine in [1, 2, 4].map(server) {
        assert_eq!(fleet.plan(), order(machine));
        fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine });
    }
    assert_eq!(fleet.plan(), None);
    assert_eq!(fleet.waits(), waiting([1, 2, 4].map(|number| (WaitReason::Switching, server(number)))));
}

#[test]
fn unavailable_server_delays_its_destination() {
    let offline = || {
        let mut fleet = Fleet::prepared(1, &[2, 1], Options::default());
        fleet.switch(node(1), LATEST);
        fleet.detect(server::Command::WentOffline { server: ServerId(2) });
        fleet.switch(server(3), LATEST);
        assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::ServerOffline, server(2))])));
        fleet
    };
    let reason = || "new disks".to_owned();
    let mut accepted = offline();
    accepted.administer(upgrade::Command::Accept { upgrade: UPGRADE, check: Check::ServerOnline, reason: reason() });
    accepted.switch(server(1), LATEST);
    assert_eq!(accepted.waits(), waiting([(WaitReason::ServerOffline, server(2))]));
    let mut excluded = offline();
    excluded.administer(upgrade::Command::Exclude { upgrade: UPGRADE, server: ServerId(2), reason: reason() });
    excluded.switch(server(1), LATEST);
    assert_eq!(excluded.plan(), propose(upgrade::Command::Complete { upgrade: UPGRADE }));
}

#[test]
fn accepted_offline_server_delays_only_the_end() {
    let mut fleet = Fleet::prepared(1, &[3], Options::default());
    fleet.switch(node(1), LATEST);
    fleet.detect(server::Command::WentOffline { server: ServerId(2) });
    fleet.accept(Check::ServerOnline);
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: server(1) });
    assert_eq!(fleet.waits(), waiting([(WaitReason::Switching, server(1))]));
    fleet.announce(server(1), LATEST);
    fleet.lead(upgrade::Command::Confirm { upgrade: UPGRADE, machine: server(1) });
    fleet.switch(server(3), LATEST);
    assert_eq!(fleet.waits(), waiting([(WaitReason::ServerOffline, server(2))]));
    let remedy = fleet.remedy();
    assert!(remedy.contains("upgrade exclude") && !remedy.contains("upgrade accept"), "{remedy}");
}

#[test]
fn last_working_server_of_a_destination_waits() {
    let mut fleet = Fleet::prepared(1, &[2, 1], Options::default());
    fleet.add_store_points();
    fleet.switch(node(1), LATEST);
    fleet.detect(server::Command::WentOffline { server: ServerId(2) });
    fleet.administer(upgrade::Command::Exclude { upgrade: UPGRADE, server: ServerId(2), reason: "new disks".into() });
    // Waiting would not help the only server of the other destination.
    fleet.switch(server(3), LATEST);
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::DestinationAtRisk, server(1))])));
    let release = fleet.state().releases().get(ReleaseId(1)).expect("the release");
    let planned = upgrade::findings(fleet.state(), release, &Observed::default(), |_| false, fleet.now);
    let needed: Vec<_> =
        planned.iter().filter(|finding| finding.check == Check::OkToStop).map(|finding| finding.object).collect();
    assert_eq!(needed, [Some(server(1).into())]);
    fleet.accept(Check::OkToStop);
    fleet.switch(server(1), LATEST);
}

#[test]
fn parallel_switches_leave_one_server_online() {
    let mut fleet = Fleet::prepared(1, &[2], Options { parallel: 2, ..Options::default() });
    fleet.add_store_points();
    fleet.switch(node(1), LATEST);
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: server(1) });
    assert_eq!(fleet.plan(), None);
    fleet.detect(server::Command::WentOffline { server: ServerId(1) });
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::Switching, server(1))])));
    fleet.accept(Check::OkToStop);
    assert_eq!(fleet.plan(), None);
}

#[test]
fn pause_follows_each_server() {
    let mut fleet = Fleet::prepared(1, &[2], Options { pause_ms: MINUTE_MS, ..Options::default() });
    fleet.switch(node(1), LATEST);
    fleet.switch(server(1), LATEST);
    let exclude = upgrade::Command::Exclude { upgrade: UPGRADE, server: ServerId(1), reason: "new disks".into() };
    fleet.administer(exclude);
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::PauseBetweenServers)));
    fleet.now = fleet.now.plus_ms(MINUTE_MS);
    fleet.switch(server(2), LATEST);
}

#[test]
fn overdue_machine_pauses_the_upgrade_until_it_reports() {
    let mut fleet = Fleet::prepared(1, &[2], Options::default());
    fleet.switch(node(1), LATEST);
    fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: server(1) });
    fleet.now = fleet.now.plus_ms(SWITCH_MS_MAX);
    assert_eq!(fleet.plan(), None);
    fleet.now = fleet.now.plus_ms(1);
    let give_up = upgrade::Command::GiveUp { upgrade: UPGRADE, machine: server(1) };
    assert_eq!(fleet.plan(), propose(give_up.clone()));
    fleet.lead(give_up);
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::MachineFailed, server(1))])));
    fleet.announce(server(1), LATEST);
    let confirm = upgrade::Command::Confirm { upgrade: UPGRADE, machine: server(1) };
    assert_eq!(fleet.plan(), propose(confirm.clone()));
    fleet.lead(confirm);
    fleet.switch(server(2), LATEST);
}

#[test]
fn failed_machine_pauses_the_upgrade_until_it_is_removed() {
    let mut fleet = Fleet::prepared(1, &[2], Options::default());
    fleet.switch(node(1), LATEST);
    fleet.report(server(1), Report::Failed { failure: Failure::Disk, detail: String::new() });
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::MachineFailed, server(1))])));
    fleet.must(ADMINISTRATOR, Command::Server(server::Command::Remove { server: ServerId(1) }));
    let resume = upgrade::Command::Resume { upgrade: UPGRADE };
    assert_eq!(fleet.plan(), propose(resume.clone()));
    fleet.lead(resume);
    fleet.switch(server(2), LATEST);
}

#[test]
fn broken_release_is_not_tried_again() {
    let failed = |failure| {
        let mut fleet = Fleet::prepared(1, &[1], Options::default());
        fleet.report(server(1), Report::Failed { failure, detail: String::new() });
        assert_eq!(fleet.waits(), waiting([(WaitReason::MachineFailed, server(1))]));
        fleet.remedy()
    };
    for failure in [Failure::Verification, Failure::SelfTest] {
        let remedy = failed(failure);
        assert!(remedy.contains("upgrade abort") && !remedy.contains("upgrade resume"), "{remedy}");
    }
    assert!(failed(Failure::Disk).contains("upgrade resume"));
}

#[test]
fn requested_pause_ends_only_on_request() {
    let mut fleet = Fleet::prepared(1, &[1], Options::default());
    fleet.administer(upgrade::Command::Pause { upgrade: UPGRADE });
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::Paused)));
    fleet.administer(upgrade::Command::Resume { upgrade: UPGRADE });
    fleet.switch(node(1), LATEST);
}

#[test]
fn installed_upgrade_is_finalized_on_request_or_at_its_time() {
    let installed = |finalize_after_ms| {
        let mut fleet = Fleet::prepared(1, &[], Options { finalize_after_ms, ..Options::default() });
        fleet.switch(node(1), LATEST);
        fleet.lead(upgrade::Command::Complete { upgrade: UPGRADE });
        assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::Finalization)));
        fleet.now = fleet.now.plus_ms(MINUTE_MS);
        fleet.plan()
    };
    assert_eq!(installed(None), None);
    assert_eq!(installed(Some(MINUTE_MS + 1)), None);
    assert_eq!(installed(Some(MINUTE_MS)), propose(upgrade::Command::Finalize { upgrade: UPGRADE }));
}

#[test]
fn overdue_finalization_pauses_the_upgrade_until_it_is_possible() {
    let mut fleet = Fleet::new(1, &[]);
    let mut release = add_release("0.3.0");
    let release::Command::Add { terms, .. } = &mut release else { panic!("expected a release") };
    terms.level = Level(Level::SUPPORTED.0 + 1);
    let level = terms.level;
    fleet.must(ADMINISTRATOR, Command::Release(release));
    fleet.prepare(ReleaseId(2), Options { finalize_after_ms: Some(MINUTE_MS), ..Options::default() });
    fleet.switch(node(1), "0.3.0");
    fleet.lead(upgrade::Command::Complete { upgrade: UPGRADE });
    assert_eq!(fleet.plan(), None);
    fleet.now = fleet.now.plus_ms(MINUTE_MS);
    let finalize = upgrade::Command::Finalize { upgrade: UPGRADE };
    assert_eq!(fleet.plan(), propose(finalize.clone()));
    fleet.lead(finalize.clone());
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::Finalization)));
    let facts = Facts { supported: level, ..facts(1, "0.3.0") };
    let announce = authority_node::Command::Announce { node: AuthorityNodeId(1), facts };
    fleet.must(actor(node(1)), Command::AuthorityNode(announce));
    assert_eq!(fleet.plan(), propose(finalize.clone()));
    fleet.lead(finalize);
    assert_eq!(fleet.phase(), Phase::Finalized);
}

#[test]
fn later_upgrade_does_not_end_a_waiting_period() {
    let mut fleet = Fleet::new(1, &[]);
    for version in ["0.3.0", "0.4.0"] {
        let mut release = add_release(version);
        let release::Command::Add { terms, .. } = &mut release else { panic!("expected a release") };
        terms.waiting_ms = 0;
        fleet.must(ADMINISTRATOR, Command::Release(release));
    }
    let end = fleet.now.plus_ms(24 * 60 * MINUTE_MS);
    for (number, version) in [(1, LATEST), (2, "0.3.0")] {
        let upgrade = UpgradeId(number);
        fleet.prepare(ReleaseId(number), Options::default());
        fleet.announce(node(1), version);
        fleet.lead(upgrade::Command::Complete { upgrade });
        fleet.administer(upgrade::Command::Finalize { upgrade });
        fleet.now = fleet.now.plus_ms(MINUTE_MS);
    }
    let release = fleet.state().releases().get(ReleaseId(3)).expect("the release was added");
    let found = upgrade::findings(fleet.state(), release, &Observed::default(), |_| false, fleet.now);
    let limits = found.into_iter().filter(|finding| finding.check == Check::WaitingPeriod).map(|finding| finding.limit);
    assert_eq!(limits.collect::<Vec<_>>(), [Some(Limit::Time(end))]);
}

#[test]
fn machine_with_the_former_version_is_upgraded_again() {
    let mut fleet = Fleet::prepared(1, &[1], Options::default());
    fleet.switch(node(1), LATEST);
    fleet.switch(server(1), LATEST);
    fleet.lead(upgrade::Command::Complete { upgrade: UPGRADE });
    assert_eq!(fleet.phase(), Phase::Installed);
    fleet.announce(server(1), FORMER);
    assert_eq!(fleet.plan(), propose(upgrade::Command::Complete { upgrade: UPGRADE }));
    fleet.lead(upgrade::Command::Complete { upgrade: UPGRADE });
    assert_eq!((fleet.phase(), fleet.waits()), (Phase::Installing, waiting([(WaitReason::Preparing, server(1))])));
    fleet.report(server(1), Report::Prepared);
    fleet.switch(server(1), LATEST);
}

#[test]
fn joining_machines_are_waited_for() {
    let mut fleet = Fleet::prepared(1, &[1], Options::default());
    let joining = fleet.add_node(FORMER).expect("the former version is accepted");
    fleet.switch(node(1), LATEST);
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::MembershipChange, node(2))])));
    fleet.settle(joining);
    fleet.observed.up_to_date.insert(joining);
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::Preparing, node(2))])));
    fleet.report(node(2), Report::Prepared);
    fleet.switch(node(2), LATEST);
    fleet.switch(server(1), LATEST);
}

#[test]
fn new_server_is_not_newer_than_a_node_that_joins_or_leaves() {
    let remove = |node| Command::AuthorityNode(authority_node::Command::Remove { node });
    let (mut fleet, founder) = (Fleet::new(1, &[0]), AuthorityNodeId(1));
    let newer = fleet.add_node(LATEST).expect("the node is admitted");
    fleet.settle(newer);

    fleet.must(ADMINISTRATOR, remove(founder));
    assert_eq!(fleet.add_server(DestinationId(1), LATEST), None, "an older node is leaving");

    let older = fleet.add_node(FORMER).expect("the node is admitted");
    fleet.settle(founder);
    assert_eq!(fleet.add_server(DestinationId(1), LATEST), None, "an older node is joining");

    fleet.announce(Machine::AuthorityNode(older), LATEST);
    assert_eq!(fleet.add_server(DestinationId(1), LATEST), Some(ServerId(1)));
}

#[test]
fn servers_return_before_the_nodes() {
    let mut fleet = Fleet::prepared(2, &[2], Options { pause_ms: MINUTE_MS, ..Options::default() });
    fleet.switch(node(2), LATEST);
    fleet.observed.leader = Some(AuthorityNodeId(2));
    fleet.switch(node(1), LATEST);
    fleet.switch(server(1), LATEST);
    fleet.now = fleet.now.plus_ms(MINUTE_MS);
    fleet.switch(server(2), LATEST);
    fleet.administer(upgrade::Command::Abort { upgrade: UPGRADE });
    fleet.switch(server(1), FORMER);
    fleet.switch(server(2), FORMER);
    fleet.switch(node(1), FORMER);
    assert_eq!(fleet.plan(), transfer_to(1));
    fleet.observed.leader = Some(AuthorityNodeId(1));
    fleet.switch(node(2), FORMER);
    fleet.lead(upgrade::Command::Complete { upgrade: UPGRADE });
    assert_eq!(fleet.phase(), Phase::Reverted);
}

#[test]
fn rollback_waits_for_a_server_that_was_switching() {
    let aborted = || {
        let mut fleet = Fleet::prepared(1, &[1], Options::default());
        fleet.switch(node(1), LATEST);
        fleet.lead(upgrade::Command::Order { upgrade: UPGRADE, machine: server(1) });
        fleet.administer(upgrade::Command::Abort { upgrade: UPGRADE });
        assert_eq!((fleet.plan(), fleet.waits()), (None, waiting([(WaitReason::Switching, server(1))])));
        fleet
    };
    let mut reported = aborted();
    reported.report(server(1), Report::Recalled);
    reported.switch(node(1), FORMER);
    let confirm = upgrade::Command::Confirm { upgrade: UPGRADE, machine: server(1) };
    let mut switched = aborted();
    switched.announce(server(1), LATEST);
    assert_eq!(switched.plan(), propose(confirm.clone()));
    switched.lead(confirm.clone());
    switched.switch(server(1), FORMER);
    let mut silent = aborted();
    silent.now = silent.now.plus_ms(SWITCH_MS_MAX + 1);
    assert_eq!(silent.plan(), propose(confirm.clone()));
    silent.lead(confirm);
    silent.switch(node(1), FORMER);
}
