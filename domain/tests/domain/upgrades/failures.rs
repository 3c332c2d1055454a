//! A random walk: machines fail, come late, join, leave and are replaced during upgrades, while administrators interfere.

use std::collections::BTreeMap;

use bursar_domain::{Version, authority_node::Intent, invariants, server::Condition, upgrade::Step};
use bursar_testing::{Dice, scaled};
use proptest::prelude::*;

use super::*;

/// The number of rounds with failures and requests of administrators.
const DISTURBED_ROUNDS: u64 = 120;
/// The number of rounds after that in which an upgrade must finish.
const UNDISTURBED_ROUNDS_MAX: u64 = 1_000;
const SECOND_MS: u64 = 1_000;

/// A machine as it really is, whatever the ledger says.
#[derive(Clone, Debug)]
struct Process {
    /// The installed version.
    version: Version,
    /// Until when it is down, and the version to which it switches.
    down: Option<(Timestamp, Option<Version>)>,
    /// The version to which it will switch, and when.
    order: Option<(Version, Timestamp)>,
    /// It could not switch, and has not reported that yet.
    has_failed: bool,
}

impl Process {
    fn new(version: &Version) -> Self {
        Self { version: version.clone(), down: None, order: None, has_failed: false }
    }

    fn is_switching(&self) -> bool {
        self.down.as_ref().is_some_and(|(_, switches_to)| switches_to.is_some())
    }
}

struct RandomFleet {
    dice: Dice,
    fleet: Fleet,
    processes: BTreeMap<Machine, Process>,
    is_disturbed: bool,
}

impl RandomFleet {
    fn new(seed: u64) -> Self {
        let mut dice = Dice::new(seed);
        let nodes = dice.pick(&[1, 2, 3, 3, 5]);
        let destinations = dice.below(3) + 1;
        let servers: Vec<_> = (0..destinations).map(|_| dice.below(4)).collect();
        let mut fleet = Fleet::new(nodes, &servers);
        fleet.must(ADMINISTRATOR, Command::Release(add_release("0.3.0")));
        fleet.probation_ms = dice.pick(&[0, 0, MINUTE_MS]);
        let former = FORMER.parse().expect("valid version");
        let processes = machines(fleet.state()).map(|machine| (machine, Process::new(&former))).collect();
        Self { dice, fleet, processes, is_disturbed: true }
    }

    fn state(&self) -> &State {
        self.fleet.state()
    }

    fn is_up(&self, machine: Machine) -> bool {
        self.processes.get(&machine).is_some_and(|process| process.down.is_none())
    }

    /// The nodes that vote, with whether they are up. A node that leaves votes until it is removed.
    fn voters(&self) -> Vec<(AuthorityNodeId, bool)> {
        let votes = |intent| matches!(intent, Intent::Voting | Intent::Leaving { .. });
        let voters = self.state().authority_nodes().iter().filter(|node| votes(node.intent));
        voters.map(|node| (node.id, self.is_up(Machine::AuthorityNode(node.id)))).collect()
    }

    fn has_quorum(&self) -> bool {
        let voters = self.voters();
        voters.iter().filter(|(_, is_up)| *is_up).count() * 2 > voters.len()
    }

    fn run_round(&mut self) {
        self.fleet.now = self.fleet.now.plus_ms(self.dice.pick(&[1, 5, 20, 60]) * SECOND_MS);
        for machine in upgrade::members(&self.state().clone()) {
            let mut process = self.processes[&machine].clone();
            self.run_machine(machine, &mut process);
            self.processes.insert(machine, process);
            self.check_versions();
        }
        self.elect();
        if self.fleet.observed.leader.is_some() {
            self.detect_failures();
            self.change_members();
        }
        // The leader may have been removed, and the quorum with it.
        if self.fleet.observed.leader.is_some() {
            if self.is_disturbed && self.dice.chance(15) {
                self.administer();
            }
            self.run_planner();
        }
        self.check_versions();
        if self.dice.chance(10) {
            assert_eq!(invariants::violations(self.state()), []);
        }
    }

    fn run_machine(&mut self, machine: Machine, process: &mut Process) {
        let now = self.fleet.now;
        if self.is_disturbed && process.down.is_none() && self.dice.below(200) == 0 {
            let downtime_ms = self.dice.pick(&[10, 120, 2_000]) * SECOND_MS;
            process.down = Some((now.plus_ms(downtime_ms), None));
            process.order = None;
        }
        if let Some((until, switches_to)) = process.down.clone() {
            if until <= now {
                process.down = None;
                match switches_to {
                    Some(version) if !self.is_disturbed || self.dice.chance(80) => process.version = version,
                    // Its report can be lost.
                    Some(_) => process.has_failed = self.dice.chance(70),
                    None => {}
                }
            }
            return;
        }
        let is_due = process.order.as_ref().is_some_and(|(_, at)| *at <= now);
        if is_due && self.dice.chance(70) {
            let durations: &[u64] = if self.is_disturbed { &[5, 20, 60, 300, 1_500] } else { &[5, 60] };
            let until = now.plus_ms(self.dice.pick(durations) * SECOND_MS);
            process.down = process.order.take().map(|(version, _)| (until, Some(version)));
        } else if self.has_quorum() && self.dice.chance(70) {
            self.follow_ledger(machine, process);
        }
    }

    /// The machine compares the ledger with its own state, and acts on one difference.
    fn follow_ledger(&mut self, machine: Machine, process: &mut Process) {
        let state = self.state().clone();
        if upgrade::version_of(&state, machine).as_ref() != Some(&process.version) {
            return self.fleet.announce(machine, &process.version.to_string());
        }
        let Some(upgrade) = upgrade::current(&state).filter(|_| machines(&state).any(|member| member == machine)) else { return };
        if std::mem::take(&mut process.has_failed) {
            return self.fleet.report(machine, Report::Failed { failure: Failure::Start, detail: String::new() });
        }
        let is_reached = upgrade.is_reached(&state, machine);
        match upgrade.step_of(machine) {
            Some(Step::Recalled) => {
                process.order = None;
                self.fleet.report(machine, Report::Recalled);
            }
            Some(Step::Ordered) if process.order.is_none() && !is_reached => {
                let delay_ms = self.dice.pick(&[0, 0, 5, 60]) * SECOND_MS;
                process.order = Some((upgrade.target().clone(), self.fleet.now.plus_ms(delay_ms)));
            }
            Some(Step::Ordered) => {}
            None | Some(Step::Done) if upgrade.phase != Phase::Reverting && !is_reached => {
                process.order = None;
                if self.is_disturbed && self.dice.chance(3) {
                    self.fleet.report(machine, Report::Failed { failure: Failure::Download, detail: String::new() });
                } else if self.dice.chance(50) {
                    self.fleet.report(machine, Report::Prepared);
                }
            }
            _ => process.order = None,
        }
    }

    /// Keeps the leader while it is up, and chooses another one otherwise. There is none without a quorum.
    fn elect(&mut self) {
        let up: Vec<_> = self.voters().into_iter().filter(|(_, is_up)| *is_up).map(|(node, _)| node).collect();
        let stays = self.fleet.observed.leader.is_some_and(|leader| up.contains(&leader)) && !self.dice.chance(2);
        if !self.has_quorum() {
            self.fleet.observed.leader = None;
        } else if !stays {
            self.fleet.observed.leader = Some(self.dice.pick(&up));
        }
    }

    fn detect_failures(&mut self) {
        for row in self.state().clone().servers().iter().filter(|row| row.is_present()) {
            let server = row.id;
            match (row.condition, self.is_up(Machine::Server(server))) {
                (Condition::Online, false) if self.dice.chance(30) => self.fleet.detect(server::Command::WentOffline { server }),
                (Condition::Offline, true) if self.dice.chance(70) => self.fleet.detect(server::Command::CameOnline { server }),
                (Condition::Joining { .. }, true) if self.dice.chance(20) => self.fleet.join(server),
                _ => {}
            }
        }
    }

    /// Completes admissions and removals of nodes. A removal needs a majority of the other nodes.
    fn change_members(&mut self) {
        for row in self.state().clone().authority_nodes().iter() {
            let rest: Vec<_> = self.voters().into_iter().filter(|(node, _)| *node != row.id).collect();
            let is_possible = match row.intent {
                Intent::Joining { .. } => self.is_up(Machine::AuthorityNode(row.id)),
                Intent::Leaving { .. } => rest.iter().filter(|(_, is_up)| *is_up).count() * 2 > rest.len(),
                Intent::Voting | Intent::Removed => false,
            };
            if is_possible && self.dice.chance(30) {
                self.fleet.settle(row.id);
            }
        }
        self.elect();
    }

    /// An administrator does something, which may be refused.
    fn administer(&mut self) {
        let state = self.state().clone();
        let current = upgrade::current(&state);
        let servers: Vec<_> = state.servers().iter().filter(|row| row.is_present()).collect();
        let offline: Vec<_> = servers.iter().filter(|row| row.condition == Condition::Offline).map(|row| row.id).collect();
        let (version, reason) = (self.dice.pick(&[FORMER, LATEST, "0.3.0"]), "a test".to_owned());
        let choice = self.dice.below(20);
        if let Some(upgrade) = current.map(|upgrade| upgrade.id) {
            let check = self.dice.pick(&[Check::NodesRespond, Check::FaultTolerance, Check::ServerOnline]);
            let command = match choice {
                0 => Some(upgrade::Command::Pause { upgrade }),
                1..=5 => Some(upgrade::Command::Resume { upgrade }),
                6..=7 if !offline.is_empty() => {
                    Some(upgrade::Command::Exclude { upgrade, server: self.dice.pick(&offline), reason })
                }
                8 => Some(upgrade::Command::Abort { upgrade }),
                9 => Some(upgrade::Command::Finalize { upgrade }),
                10 => Some(upgrade::Command::Accept { upgrade, check, reason }),
                _ => None,
            };
            if let Some(command) = command {
                self.fleet.put(ADMINISTRATOR, Command::Upgrade(command));
            }
        } else if choice < 10 {
            self.start();
        }
        let parsed = version.parse().expect("valid version");
        match choice {
            11..=12 if state.next().authority_node < 10 => {
                let added = self.fleet.add_node(version).map(|node| (Machine::AuthorityNode(node), Process::new(&parsed)));
                self.processes.extend(added);
            }
            13..=14 => {
                let added = self.fleet.add_server(DestinationId(1), version);
                self.processes.extend(added.map(|server| (Machine::Server(server), Process::new(&parsed))));
            }
            15 => {
                let nodes: Vec<_> = state.authority_nodes().iter().map(|node| node.id).collect();
                let remove = authority_node::Command::Remove { node: self.dice.pick(&nodes) };
                self.fleet.put(ADMINISTRATOR, Command::AuthorityNode(remove));
            }
            16 if !servers.is_empty() => {
                let remove = server::Command::Remove { server: self.dice.pick(&servers).id };
                self.fleet.put(ADMINISTRATOR, Command::Server(remove));
            }
            17..=18 if !offline.is_empty() => {
                let (server, introduction) = (self.dice.pick(&offline), self.fleet.introduction(version));
                let replace = Command::Server(server::Command::Replace { server, introduction });
                if self.fleet.put(ADMINISTRATOR, replace).outcome.is_ok() {
                    self.processes.insert(Machine::Server(server), Process::new(&parsed));
                }
            }
            // A storage server is installed again by hand, with the version from before the upgrade.
            19 if !servers.is_empty() => {
                let server = Machine::Server(self.dice.pick(&servers).id);
                let former = current.filter(|upgrade| upgrade.phase != Phase::Reverting).map(|upgrade| upgrade.from.clone());
                if let (Some(process), Some(former)) = (self.processes.get_mut(&server), former) {
                    process.version = former;
                }
            }
            _ => {}
        }
    }

    /// Starts an upgrade to the next version. Offline servers are excluded.
    fn start(&mut self) {
        let state = self.state();
        let lowest =
            machines(state).filter(|machine| machine.is_node()).filter_map(|node| upgrade::version_of(state, node)).min();
        let next = state.releases().iter().find(|release| Some(&release.version) > lowest.as_ref()).map(|release| release.id);
        let offline = state.servers().iter().filter(|row| row.condition == Condition::Offline);
        let exclude = offline.map(|row| (row.id, "a test".to_owned())).collect();
        let options = Options {
            parallel: self.dice.pick(&[1, 1, 2]),
            pause_ms: self.dice.pick(&[0, 0, MINUTE_MS]),
            finalize_after_ms: self.dice.pick(&[None, None, Some(0), Some(10 * MINUTE_MS)]),
        };
        if let Some(next) = next {
            let start = self.fleet.start(next, options, exclude);
            self.fleet.put(ADMINISTRATOR, start);
        }
    }

    fn run_planner(&mut self) {
        for _ in 0..3 {
            let up = self.processes.iter().filter(|(_, process)| process.down.is_none());
            let up: Vec<_> = up.map(|(machine, _)| *machine).collect();
            let (leader, is_disturbed) = (self.fleet.observed.leader, self.is_disturbed);
            let nodes = up.into_iter().filter_map(|machine| match machine {
                // Sometimes a node lags behind.
                Machine::AuthorityNode(node) => {
                    Some(node).filter(|node| leader == Some(*node) || !is_disturbed || !self.dice.chance(5))
                }
                Machine::Server(_) => None,
            });
            self.fleet.observed.up_to_date = nodes.collect();
            match self.fleet.plan() {
                None => {
                    let is_explained = upgrade::current(self.state()).is_none() || !self.fleet.waits().is_empty();
                    assert!(is_explained, "the upgrade waits for nothing: {:?}", upgrade::current(self.state()));
                    return;
                }
                Some(Action::TransferLeadership(node)) => {
                    assert!(leader != Some(node) && self.is_up(Machine::AuthorityNode(node)), "{node} cannot become leader");
                    self.fleet.observed.leader = Some(node);
                    return;
                }
                Some(Action::Propose(command)) => {
                    let text = command.to_string();
                    let decision = self.fleet.put(Actor::Duty(Duty::Upgrade), command);
                    assert!(!decision.events.is_empty(), "no effect: {text}: {:?}", decision.outcome);
                }
            }
        }
    }

    /// At most one authority node is down because of an upgrade, and no storage server is newer than one of them, unless the server
    /// was excluded and gets no events.
    fn check_versions(&self) {
        let state = self.state();
        let processes = || upgrade::members(state).filter_map(|machine| Some((machine, self.processes.get(&machine)?)));
        let nodes = || processes().filter(|(machine, _)| machine.is_node()).map(|(_, process)| process);
        assert!(nodes().filter(|process| process.is_switching()).count() <= 1, "several nodes switch: {:?}", self.processes);
        let oldest = nodes().map(|process| &process.version).min().expect("the cluster has a node");
        for (machine, process) in processes().filter(|(machine, _)| self.is_up(*machine)) {
            let Some(server) = machine.server() else { continue };
            let is_excluded = state.upgrades().iter().any(|upgrade| upgrade.is_excluded(server));
            let is_newer = process.version > *oldest && !is_excluded;
            assert!(!is_newer, "{machine} runs {}, a node {oldest}: {:?}", process.version, upgrade::current(state));
        }
    }

    /// Whether no upgrade is running, or it waits for an administrator to finalize it.
    fn has_finished(&self) -> bool {
        upgrade::current(self.state()).is_none_or(|_| {
            let waits = self.fleet.waits();
            self.fleet.plan().is_none() && waits.iter().all(|(reason, _)| *reason == WaitReason::Finalization)
        })
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: scaled(8, 32), failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever happens, the machines keep their order. Once all faults have ended, every upgrade finishes.
    #[test]
    fn upgrades_survive_random_failures(seed: u64) {
        let mut fleet = RandomFleet::new(seed);
        fleet.start();
        for _ in 0..DISTURBED_ROUNDS {
            fleet.run_round();
        }
        fleet.is_disturbed = false;
        let mut rounds = 0;
        while !fleet.has_finished() {
            if let Some(upgrade) = upgrade::current(fleet.state()).filter(|row| row.paused.is_some()).map(|row| row.id) {
                fleet.fleet.put(ADMINISTRATOR, Command::Upgrade(upgrade::Command::Resume { upgrade }));
            }
            if let Some(upgrade) = upgrade::current(fleet.state()).map(|row| row.id)
                && fleet.fleet.waits().iter().any(|(reason, _)| *reason == WaitReason::QuorumAtRisk)
            {
                let (check, reason) = (Check::FaultTolerance, "a test".to_owned());
                fleet.fleet.put(ADMINISTRATOR, Command::Upgrade(upgrade::Command::Accept { upgrade, check, reason }));
            }
            fleet.run_round();
            rounds += 1;
            prop_assert!(rounds < UNDISTURBED_ROUNDS_MAX, "still waiting for {:?}", fleet.fleet.waits());
        }
        prop_assert_eq!(invariants::violations(fleet.state()), vec![]);
    }
}
