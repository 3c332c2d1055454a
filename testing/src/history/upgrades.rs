//! Commands for upgrades.

use std::collections::BTreeSet;

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, Level, ServerId, State,
    authority_node::{self, Facts, Intent},
    cluster::{self, backups::Change},
    plan::upgrade::{Action, ObservedNodes, plan},
    release::Release,
    server::{self, Condition, ProgramFacts},
    upgrade::{self, BackupGate, Check, Failure, Machine, Observed, Options, Phase, Report, Step, Upgrade},
};

use super::{History, MINUTE_MS};

impl History {
    /// The start of an upgrade. `None` if no release fits, and often otherwise.
    pub(super) fn start_upgrade(&mut self, state: &State) -> Option<Command> {
        let now = self.now;
        let fits =
            |release: &Release| release.is_offered() && !release.has_expired(now) && release.terms.server_file("Linux").is_some();
        let fitting: Vec<_> = state.releases().iter().filter(|release| fits(release)).map(|release| release.id).collect();
        if fitting.is_empty() || !self.dice.chance(50) {
            return None;
        }
        let has_backup = state.cluster().is_some_and(|cluster| cluster.backups.has_recent(now));
        if state.level() >= Level::FIFTH && !has_backup && self.dice.chance(70) {
            return Some(
                cluster::Command::RecordBackup { cursor: state.cursor(), location: self.name(), verified: false }.into(),
            );
        }
        // Hardly any fleet passes all checks.
        let accept_all = self.dice.chance(90);
        let has_provider = state.cluster().is_some_and(|cluster| cluster.provider.is_some());
        let is_accepted = |check: &Check| match check {
            Check::SelfManaged => has_provider,
            Check::Backup => !has_backup,
            check => check.is_acceptable(),
        };
        let accept =
            Check::ALL.iter().copied().filter(|check| accept_all && is_accepted(check) && check.level() <= state.level());
        let voting = state.authority_nodes().iter().filter(|node| node.intent == Intent::Voting);
        let responding = voting.map(|node| node.id).collect();
        let offline = state.servers().iter().filter(|row| row.is_present() && row.condition == Condition::Offline);
        Some(Command::Upgrade(upgrade::Command::Start {
            release: self.dice.pick(&fitting),
            options: Options {
                parallel: self.dice.pick(&[1, 2, 2, 0]),
                pause_ms: self.dice.pick(&[0, MINUTE_MS]),
                finalize_after_ms: self.dice.pick(&[None, Some(MINUTE_MS)]),
            },
            accept: accept.map(|check| (check, "a test".to_owned())).collect(),
            exclude: offline.map(|row| (row.id, "a cable".to_owned())).collect(),
            observed: Observed { responding, ..Observed::default() },
            plan: state.revision(),
        }))
    }

    /// An actor and its command on the current upgrade. Most of them bring it forward.
    pub(super) fn upgrade(&mut self, state: &State, current: &Upgrade, administrator: Actor) -> (Actor, Command) {
        let upgrade = current.id;
        if current.phase == Phase::Installed && self.dice.chance(50) {
            let (recipients, directory) = (Some(vec!["age1key".to_owned()]), Some("/mnt/backups".to_owned()));
            let schedule = cluster::Command::ConfigureBackups { change: Change { recipients, directory, ..Change::default() } };
            let verified = cluster::Command::RecordBackup { cursor: state.cursor(), location: self.name(), verified: true };
            let command = match BackupGate::of(state, current) {
                BackupGate::Missing => schedule.into(),
                BackupGate::Pending | BackupGate::Stalled => verified.into(),
                BackupGate::OnRequest | BackupGate::Passed => upgrade::Command::Finalize { upgrade }.into(),
            };
            return (administrator, command);
        }
        match self.dice.below(100) {
            0..=39 => {
                let command = match plan(state, &observed(state), 0, self.now) {
                    Some(Action::Propose(command)) => command,
                    Some(Action::TransferLeadership(_)) | None => Command::Upgrade(upgrade::Command::Complete { upgrade }),
                };
                (Actor::Duty(Duty::Upgrade), command)
            }
            40..=84 => self.machine(state, current),
            _ => {
                let servers: Vec<_> = state.servers().iter().map(|server| server.id).collect();
                let (server, reason) = (self.known_or_any(&servers, ServerId), "a cable".to_owned());
                let command = match self.dice.below(20) {
                    0..=2 => upgrade::Command::Pause { upgrade },
                    3..=9 => upgrade::Command::Resume { upgrade },
                    10..=11 => upgrade::Command::Exclude { upgrade, server, reason },
                    12..=13 => {
                        let any = self.dice.pick(Check::ALL);
                        upgrade::Command::Accept {
                            upgrade,
                            check: self.dice.pick(&[any, Check::Platform, Check::SelfManaged]),
                            reason,
                        }
                    }
                    14..=15 => upgrade::Command::Abort { upgrade },
                    _ => upgrade::Command::Finalize { upgrade },
                };
                (administrator, Command::Upgrade(command))
            }
        }
    }

    /// A machine does what the upgrade asks of it, or reports a failure.
    fn machine(&mut self, state: &State, current: &Upgrade) -> (Actor, Command) {
        let open: Vec<_> = upgrade::machines(state).filter(|machine| !current.is_settled(state, *machine)).collect();
        let all: Vec<_> = upgrade::machines(state).collect();
        let choices = if open.is_empty() || self.dice.chance(10) { all } else { open };
        let machine = self.dice.pick(&choices);
        let report = match current.step_of(machine) {
            _ if self.dice.chance(10) => Report::Failed { failure: Failure::Start, detail: "exit status 101".into() },
            Some(Step::Ordered) => return announcement(state, machine, &current.target().to_string()),
            Some(Step::Recalled) => Report::Recalled,
            _ if current.phase == Phase::Reverting => return announcement(state, machine, &current.to.to_string()),
            _ => Report::Prepared,
        };
        let report = upgrade::Command::Report { upgrade: current.id, machine, report };
        (actor(machine), Command::Upgrade(report))
    }
}

const fn actor(machine: Machine) -> Actor {
    match machine {
        Machine::AuthorityNode(node) => Actor::AuthorityNode(node),
        Machine::Server(server) => Actor::Server(server),
    }
}

/// All nodes respond, and the first one leads.
fn observed(state: &State) -> ObservedNodes {
    let present = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    let up_to_date: BTreeSet<AuthorityNodeId> = present.map(|node| node.id).collect();
    ObservedNodes { leader: up_to_date.first().copied(), up_to_date }
}

/// The machine announces another version.
fn announcement(state: &State, machine: Machine, version: &str) -> (Actor, Command) {
    let version = version.to_owned();
    let command = match machine {
        Machine::AuthorityNode(node) => {
            let known = state.authority_nodes().get(node).expect("a machine of the upgrade").facts();
            let facts = Facts {
                store: known.store,
                peer_address: known.peer_address.to_string(),
                api_address: known.api_address.to_string(),
                control_address: known.control_address.to_string(),
                version,
                supported: known.supported,
                platform: known.platform.map(|platform| platform.to_string()),
            };
            Command::AuthorityNode(authority_node::Command::Announce { node, facts })
        }
        Machine::Server(server) => {
            let known = &state.servers().get(server).expect("a machine of the upgrade").facts.program;
            let program = ProgramFacts { version, platform: known.platform.to_string(), supported: known.supported };
            Command::Server(server::Command::Announce { server, program })
        }
    };
    (actor(machine), command)
}
