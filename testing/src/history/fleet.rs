//! Commands for servers, store points and alerts.

use bursar_domain::{
    Actor, AlertId, Command, Duty, Hash, Level, ServerGuid, ServerId, State, StorePointId, alert,
    server::{self, Condition, Facts, Intent, Introduction, JoinFailure, Ports, ProgramFacts, ProjectionState, Server},
    store_point::{self, CreationFailure, Findings, Found, OfflineReason, Quota, Report, StorePoint},
};

use super::{History, MINUTE_MS};
use crate::dice::Dice;

impl History {
    /// An actor and its command on the fleet. Objects that others depend on come first: a destination, servers, store points.
    pub(super) fn fleet(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let online = self.servers(state, |server| server.condition == Condition::Online);
        let store_points = state.store_points().iter().filter(|row| row.is_present()).count();
        if self.dice.chance(70) {
            if state.sites().is_empty() {
                return (administrator, Command::Site(self.site(state)));
            }
            if state.destinations().is_empty() {
                return (administrator, Command::Destination(self.destination(state)));
            }
            if state.servers().iter().any(|server| matches!(server.condition, Condition::Joining { .. })) {
                return self.join(state);
            }
            if online.len() < 2 && self.dice.chance(50) {
                return (administrator, Command::Server(self.add(state)));
            }
            if !online.is_empty() && store_points < 2 {
                return (administrator, Command::StorePoint(self.create(state)));
            }
        }
        match self.dice.below(100) {
            0..=9 => (administrator, Command::Server(self.add(state))),
            10..=25 => self.join(state),
            26..=41 => self.detection(state),
            42..=48 => (administrator, Command::Server(self.server(state))),
            49..=53 => self.server_report(state),
            54..=65 => (administrator, Command::StorePoint(self.create(state))),
            66..=73 => (administrator, Command::StorePoint(self.store_point(state))),
            74..=91 => self.store_point_report(state),
            _ => (administrator, Command::Alert(self.acknowledge(state))),
        }
    }

    fn add(&mut self, state: &State) -> server::Command {
        let offline = self.servers(state, |server| server.condition == Condition::Offline);
        let introduction = self.introduction(state);
        if !offline.is_empty() && self.dice.chance(25) {
            // Sometimes the server is not offline.
            let server = if self.dice.chance(80) { self.dice.pick(&offline) } else { self.server_id(state) };
            return server::Command::Replace { server, introduction };
        }
        server::Command::Add { destination: self.destination_id(state), name: self.name(), introduction }
    }

    fn introduction(&mut self, state: &State) -> Introduction {
        let used: Vec<_> = state.servers().iter().map(|server| server.secret).collect();
        let known: Vec<_> = state.servers().iter().map(|server| server.facts.guid).collect();
        let number = u8::try_from(self.dice.below(250)).expect("in range");
        let joining = self.servers(state, |server| matches!(server.condition, Condition::Joining { .. }));
        // Sometimes the same machine is added again, also while it is joining, or a copy of its disk.
        let guid = match joining.first().and_then(|server| state.servers().get(*server)) {
            Some(joining) if self.dice.chance(10) => joining.facts.guid,
            _ if !known.is_empty() && self.dice.chance(5) => self.dice.pick(&known),
            _ => ServerGuid([number; 16]),
        };
        let license = if self.dice.chance(97) { state.cluster().map_or(1, |cluster| cluster.license_key[0]) } else { 2 };
        Introduction {
            secret: self.secret(&used),
            expires_at: if self.dice.chance(5) { self.now } else { self.now.plus_ms(self.dice.below(120) * MINUTE_MS) },
            license_key: vec![license; 32],
            facts: Facts {
                guid,
                primary_address: self.address(),
                secondary_address: self.dice.chance(50).then(|| self.address()),
                ports: Ports { peer: 4283, transfer: if self.dice.chance(97) { 4286 } else { 0 } },
                public_key: Hash::of(&guid.0),
                tls_fingerprint: Hash::of(&[guid.0[0], 1]),
                program: self.program(state),
            },
        }
    }

    /// A server's program, mostly in the version of the authority.
    fn program(&mut self, state: &State) -> ProgramFacts {
        let first = state.authority_nodes().first().map(|node| node.version.to_string());
        let version = first.filter(|_| self.dice.chance(90)).unwrap_or_else(|| format!("0.{}.0", self.dice.below(3)));
        ProgramFacts { version, platform: "x86_64-linux".into(), supported: Level(self.dice.pick(&[1, 2, 3, 5, 5, 5, 5, 9])) }
    }

    pub(super) fn address(&mut self) -> String {
        match self.dice.below(30) {
            0 => "nowhere".to_owned(),
            number => format!("ark-{number}.example:4288"),
        }
    }

    fn join(&mut self, state: &State) -> (Actor, Command) {
        let joining = self.servers(state, |server| matches!(server.condition, Condition::Joining { .. }));
        if joining.is_empty() && self.dice.chance(70) {
            return self.store_point_report(state);
        }
        let server = self.known_or_any(&joining, ServerId);
        let failures = [JoinFailure::Unreachable, JoinFailure::AnotherIdentity, JoinFailure::Superseded, JoinFailure::Expired];
        let command = if self.dice.chance(80) {
            server::Command::JoinSucceeded { server }
        } else {
            server::Command::JoinFailed { server, failure: self.dice.pick(&failures) }
        };
        (Actor::Duty(Duty::Join), Command::Server(command))
    }

    fn detection(&mut self, state: &State) -> (Actor, Command) {
        let server = self.server_id(state);
        // Before the second level, every such report is rejected.
        if self.dice.chance(if state.level() >= Level::SECOND { 20 } else { 2 }) {
            return (Actor::Duty(Duty::FailureDetection), Command::StorePoint(self.space(state)));
        }
        let condition = state.servers().get(server).map(|server| server.condition);
        let command = match condition {
            Some(Condition::Offline) if self.dice.chance(85) => server::Command::CameOnline { server },
            _ if self.dice.chance(30) => server::Command::EndMaintenance { server },
            _ => server::Command::WentOffline { server },
        };
        (Actor::Duty(Duty::FailureDetection), Command::Server(command))
    }

    /// The free space of a file system with one store point, or mostly with two of the same server.
    fn space(&mut self, state: &State) -> store_point::Command {
        let store_point = self.store_point_id(state);
        let server = state.store_points().get(store_point).map(|row| row.server);
        let later = state.store_points().iter().filter(|row| row.id > store_point && Some(row.server) == server);
        let others = later.map(|row| row.id).take(if self.dice.chance(70) { 1 } else { 0 }).collect();
        store_point::Command::ReportSpace { store_point, others, free_bytes: self.dice.below(120), total_bytes: 100 }
    }

    fn server(&mut self, state: &State) -> server::Command {
        let server = self.server_id(state);
        match self.dice.below(10) {
            0..=3 => server::Command::Edit {
                server,
                change: server::Change {
                    name: self.dice.chance(50).then(|| self.name()),
                    primary_address: self.dice.chance(40).then(|| self.address()),
                    secondary_address: self.dice.chance(40).then(|| {
                        let address = self.address();
                        self.dice.pick(&[String::new(), address])
                    }),
                },
            },
            4..=5 => {
                let span_ms = self.dice.below(20) * MINUTE_MS;
                let lasting = self.dice.pick(&[
                    server::MaintenancePeriod::For(span_ms),
                    server::MaintenancePeriod::Until(self.now.plus_ms(span_ms)),
                ]);
                server::Command::Maintain { server, lasting, reason: self.name() }
            }
            6 => server::Command::Drain { server },
            7..=8 => server::Command::Activate { server },
            _ => server::Command::Remove { server },
        }
    }

    fn server_report(&mut self, state: &State) -> (Actor, Command) {
        let server = self.server_id(state);
        let command = if self.dice.chance(40) {
            server::Command::Announce { server, program: self.program(state) }
        } else {
            let projection = self.dice.pick(&[ProjectionState::Matching, ProjectionState::Mismatched]);
            server::Command::ReportProjection { server, projection }
        };
        (Actor::Server(server), Command::Server(command))
    }

    fn create(&mut self, state: &State) -> store_point::Command {
        let online = self.servers(state, |server| server.condition == Condition::Online);
        let known: Vec<_> = state.store_points().iter().map(|row| row.id).collect();
        let path = match self.dice.below(20) {
            0 => "srv".to_owned(),
            number => format!("/srv/{number}"),
        };
        let canonical_path = if self.dice.chance(95) { path.clone() } else { "/mnt/elsewhere".into() };
        store_point::Command::Create {
            server: self.known_or_any(&online, ServerId),
            name: self.name(),
            path,
            notes: self.dice.perhaps(50, |_| "call the vendor".to_owned()).unwrap_or_default(),
            quota: self.quota(),
            findings: Findings {
                found: match self.dice.below(30) {
                    0 => Found::Nothing,
                    1 => Found::SomethingElse,
                    _ => Found::Directory,
                },
                canonical_path,
                writable: self.dice.chance(97),
                within: if known.is_empty() { None } else { self.dice.perhaps(3, |dice| dice.pick(&known)) },
                foreign_identity: self.dice.chance(3),
                free_bytes: self.dice.below(50),
            },
        }
    }

    fn quota(&mut self) -> Quota {
        if self.dice.chance(60) { Quota::Unlimited } else { Quota::Bytes(self.dice.below(20)) }
    }

    fn store_point(&mut self, state: &State) -> store_point::Command {
        let store_point = self.store_point_id(state);
        let flag = |dice: &mut Dice| dice.perhaps(30, |dice| dice.chance(50));
        match self.dice.below(10) {
            0..=5 => store_point::Command::Edit {
                store_point,
                change: store_point::Change {
                    name: self.dice.chance(30).then(|| self.name()),
                    notes: self.dice.chance(30).then(|| self.name()),
                    accepting_data: flag(&mut self.dice),
                    accepting_new_archives: flag(&mut self.dice),
                    balancing: flag(&mut self.dice),
                    quota: self.dice.chance(20).then(|| self.quota()),
                },
            },
            6 => store_point::Command::Drain { store_point },
            7 => store_point::Command::Activate { store_point },
            _ => store_point::Command::Remove { store_point },
        }
    }

    /// A server's report on a store point, mostly on its own.
    fn store_point_report(&mut self, state: &State) -> (Actor, Command) {
        let store_point = self.store_point_id(state);
        let server = match state.store_points().get(store_point) {
            Some(row) if self.dice.chance(96) => row.server,
            _ => self.server_id(state),
        };
        let report = match self.dice.below(10) {
            0..=4 => Report::Online,
            5..=6 => Report::Offline(OfflineReason::ReadOnly),
            7..=8 => {
                let reasons = [OfflineReason::Missing, OfflineReason::ForeignIdentity, OfflineReason::IoFailing];
                Report::Offline(self.dice.pick(&reasons))
            }
            _ => Report::Failed(CreationFailure::NotWritable),
        };
        (Actor::Server(server), Command::StorePoint(store_point::Command::Report { store_point, report }))
    }

    fn acknowledge(&mut self, state: &State) -> alert::Command {
        let is_repeated = self.dice.chance(25);
        let candidates = state.alerts().iter().filter(|alert| alert.acknowledgement.is_some() == is_repeated);
        let candidates: Vec<_> = candidates.map(|alert| alert.id).collect();
        let alerts: Vec<_> = (0..self.dice.below(4)).map(|_| self.known_or_any(&candidates, AlertId)).collect();
        let note = self.dice.pick(&["", "", "seen to", "a cable"]).to_owned();
        // Single alerts are selected by id, several by a filter.
        let unnoted_only = alerts.len() > 1;
        alert::Command::Acknowledge { alerts, note, unnoted_only }
    }

    fn servers(&self, state: &State, filter: fn(&Server) -> bool) -> Vec<ServerId> {
        state.servers().iter().filter(|server| filter(server)).map(|server| server.id).collect()
    }

    /// A server, sometimes a removed one.
    pub(super) fn server_id(&mut self, state: &State) -> ServerId {
        let filter = if self.dice.chance(95) { |server: &Server| server.intent != Intent::Removed } else { |_: &Server| true };
        let known = self.servers(state, filter);
        self.known_or_any(&known, ServerId)
    }

    /// A store point, sometimes a retired one.
    pub(super) fn store_point_id(&mut self, state: &State) -> StorePointId {
        let include_removed = self.dice.chance(5);
        let is_included = |row: &&std::sync::Arc<StorePoint>| include_removed || row.is_present();
        let known: Vec<_> = state.store_points().iter().filter(is_included).map(|row| row.id).collect();
        self.known_or_any(&known, StorePointId)
    }
}
