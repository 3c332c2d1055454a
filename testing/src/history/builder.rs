//! A fleet with devices, archives and moves, built with commands.

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, AuthorityNodeId, Command, Decision, DestinationId, DeviceGroupId, DeviceId, Duty, Hash,
    MoveId, Proposal, Reply, RequestId, ServerGuid, ServerId, SiteId, State, StorePointId, Submission, Timestamp,
    archive::{self, Archive, PlacementReason, Report, Size, TicketKey},
    archive_move::{self, Move, Progress, Stage},
    destination::{self, Balancing, FreeSpaceThresholds},
    device, device_group,
    server::{self, Introduction, Ports},
    store_point::{self, Quota, Space},
};

use super::{BEGINNING, MINUTE_MS};
use crate::{ADMINISTRATOR, Founding, LICENSE_KEY, Ledger, create_site, findings, first_token, node_facts, server_program};

/// A cluster at the highest feature level. The methods panic if a command is rejected, except [`Self::submit`].
#[derive(Clone)]
pub struct Fleet {
    pub ledger: Ledger,
    /// All proposals so far.
    pub proposals: Vec<Proposal>,
    /// The time of the next proposal.
    pub now: Timestamp,
}

impl Fleet {
    pub const DESTINATION: DestinationId = DestinationId(1);
    pub const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
    pub const LEADER: Actor = Actor::Duty(Duty::Archives);
    pub const TICKET_KEY: TicketKey = TicketKey([7; 32]);
    /// The digest of every copy.
    pub const DIGEST: Hash = Hash([9; 32]);

    /// One destination with online servers and store points. Ids start at 1, and server 1 has the first store points.
    pub fn new(servers: u64, store_points_each: u64) -> Self {
        let mut fleet = Self { ledger: Ledger::default(), proposals: Vec::new(), now: BEGINNING };
        fleet.run(Actor::Founder, Founding::by(node_facts(1)).command());
        fleet.run(Actor::Founder, first_token());
        fleet.run(ADMINISTRATOR, create_site("Dublin"));
        fleet.run(ADMINISTRATOR, device_group::Command::Create { name: "Laptops".into(), settings: Default::default() });
        fleet.run(ADMINISTRATOR, device_group::Command::ChangeKey { group: DeviceGroupId(1), key: Some(Hash::of(b"key")) });
        fleet.add_destination();
        for _ in 0..servers {
            let server = fleet.add_server(Self::DESTINATION);
            for _ in 0..store_points_each {
                fleet.add_store_point(server);
            }
        }
        fleet
    }

    pub const fn state(&self) -> &State {
        &self.ledger.state
    }

    pub const fn wait_ms(&mut self, milliseconds: u64) {
        self.now = self.now.plus_ms(milliseconds);
    }

    /// Decides and applies a command.
    pub fn submit(&mut self, actor: Actor, command: impl Into<Command>) -> Decision {
        let command = command.into();
        let submission = Submission {
            actor,
            request: RequestId::minted(&format!("request-{}", self.proposals.len() + 1)).expect("visible ASCII"),
            fingerprint: Hash::of(command.to_string().as_bytes()),
            expected: None,
            planned_on: matches!(actor, Actor::Duty(_)).then(|| self.state().revision()),
            command,
        };
        let proposal = Proposal { time: self.now, submission };
        let decision = self.ledger.put(&proposal);
        self.proposals.push(proposal);
        decision
    }

    /// Like [`Self::submit`], for a command that must succeed.
    pub fn run(&mut self, actor: Actor, command: impl Into<Command>) -> Reply {
        let command = command.into();
        let text = command.to_string();
        self.submit(actor, command).outcome.unwrap_or_else(|rejection| panic!("{text}: {rejection}"))
    }

    pub fn add_destination(&mut self) -> DestinationId {
        let id = DestinationId(self.state().next().destination);
        let create = destination::Command::Create {
            name: format!("vault-{}", id.0),
            description: String::new(),
            site: Some(SiteId(1)),
            offered: true,
            balancing: Balancing::default(),
            free_space: FreeSpaceThresholds::default(),
        };
        self.run(ADMINISTRATOR, create);
        id
    }

    /// Adds an online server.
    pub fn add_server(&mut self, destination: DestinationId) -> ServerId {
        let server = ServerId(self.state().next().server);
        let (name, guid) = (format!("ark-{}", server.0), ServerGuid(u128::from(server.0).to_be_bytes()));
        let identity = Hash::of(&guid.0);
        let facts = server::Facts {
            guid,
            primary_address: format!("{name}.example:4288"),
            secondary_address: None,
            ports: Ports { peer: 4283, transfer: 4286 },
            public_key: identity,
            tls_fingerprint: identity,
            program: server_program(),
        };
        let expires_at = self.now.plus_ms(MINUTE_MS);
        let introduction = Introduction { facts, secret: identity, expires_at, license_key: LICENSE_KEY.into() };
        self.run(ADMINISTRATOR, server::Command::Add { destination, name, introduction });
        self.run(Actor::Duty(Duty::Join), server::Command::JoinSucceeded { server });
        server
    }

    /// Adds an online store point without a quota, whose space is not known.
    pub fn add_store_point(&mut self, server: ServerId) -> StorePointId {
        let id = StorePointId(self.state().next().store_point);
        let (name, path, notes) = (format!("shelf {}", id.0), format!("/srv/{}", id.0), String::new());
        let findings = findings(&path);
        self.run(ADMINISTRATOR, store_point::Command::Create { server, name, path, notes, quota: Quota::Unlimited, findings });
        self.set_condition(id, store_point::Report::Online);
        id
    }

    pub fn set_condition(&mut self, store_point: StorePointId, report: store_point::Report) {
        self.run(Actor::Server(self.server_of(store_point)), store_point::Command::Report { store_point, report });
    }

    /// Gives a store point a file system of its own.
    pub fn set_space(&mut self, store_point: StorePointId, total_bytes: u64, free_bytes: u64) {
        let space = Space { total_bytes, free_bytes, file_system: store_point.0 };
        self.report(self.server_of(store_point), Report::Space { store_point, space });
    }

    pub fn add_device(&mut self) -> DeviceId {
        let id = DeviceId(self.state().next().device);
        let enroll = device::Command::Enroll {
            key: Hash::of(b"key"),
            guid: id.0.to_string(),
            name: format!("laptop-{}", id.0),
            platform: "x86_64-linux".into(),
            apps: vec![super::devices::app("0.1.0")],
            secret: Hash::of(b"device"),
        };
        self.run(Self::NODE, enroll);
        id
    }

    /// The command that places the next archive.
    pub fn placement(&self, device: DeviceId, store_point: StorePointId) -> archive::Command {
        archive::Command::Place {
            device,
            destination: self.state().servers().get(self.server_of(store_point)).expect("a server").destination,
            guid: ArchiveGuid(u128::from(self.state().next().archive).to_be_bytes()),
            store_point,
            reasons: vec![PlacementReason::Candidates(1)],
            ticket_key: Self::TICKET_KEY,
        }
    }

    /// Places an archive that its server has yet to create.
    pub fn place(&mut self, device: DeviceId, store_point: StorePointId) -> ArchiveId {
        let id = ArchiveId(self.state().next().archive);
        assert_eq!(self.run(Self::NODE, self.placement(device, store_point)), Reply::created(id));
        id
    }

    /// Adds a device with an active archive.
    pub fn add_archive(&mut self, store_point: StorePointId, bytes: u64) -> ArchiveId {
        let device = self.add_device();
        let id = self.place(device, store_point);
        let home = self.archive(id).home;
        self.report(home.server, Report::Created { copy: home.copy });
        self.set_size(id, bytes);
        id
    }

    pub fn set_size(&mut self, archive: ArchiveId, bytes: u64) {
        let home = self.archive(archive).home;
        self.report(home.server, Report::Size { copy: home.copy, size: Size { bytes, objects: bytes.min(1) } });
    }

    pub fn set_damage(&mut self, archive: ArchiveId, damage: Option<archive::Damage>) {
        let home = self.archive(archive).home;
        self.report(home.server, Report::Integrity { copy: home.copy, damage });
    }

    /// An operator starts a move.
    pub fn start_move(&mut self, archive: ArchiveId, to: StorePointId) -> MoveId {
        let id = MoveId(self.state().next().archive_move);
        self.run(ADMINISTRATOR, archive_move::Command::Create { archive, to });
        id
    }

    /// Takes a move forward to a stage. The clock advances to the time of the cleanup if that is [`Stage::Cleaned`].
    pub fn advance_move(&mut self, id: MoveId, stage: Stage) {
        while self.archive_move(id).stage != stage {
            let Move { route, archive, stage: current, cleanup, .. } = *self.archive_move(id);
            let (from, to) = (route.from.server, route.to.server);
            let (server, progress) = match (current, stage) {
                (Stage::Planned | Stage::Copying | Stage::Verified { .. }, Stage::Ended(end)) => {
                    self.run(Self::LEADER, archive_move::Command::End { moves: vec![(id, end)] });
                    continue;
                }
                (Stage::Planned, _) => (to, Progress::Copied { bytes: route.bytes / 2 }),
                (Stage::Copying, _) => (to, Progress::Verified { digest: Self::DIGEST, size: self.archive(archive).size }),
                (Stage::Verified { digest }, _) => (from, Progress::Confirmed { digest }),
                (Stage::Switched, _) => {
                    if let Some(archive_move::Cleanup::Scheduled { at }) = cleanup {
                        self.now = self.now.max(at);
                    }
                    self.run(Self::LEADER, archive_move::Command::Clean { moves: vec![id] });
                    (from, Progress::Cleaned)
                }
                (Stage::Cleaned | Stage::Ended(_), _) => panic!("{id} is {current:?}, and cannot become {stage:?}"),
            };
            self.report(server, Report::Move { id, generation: route.to.copy.generation, progress });
            assert_ne!(self.archive_move(id).stage, current, "{id} makes no progress");
        }
    }

    pub fn report(&mut self, server: ServerId, report: Report) -> Reply {
        self.run(Actor::Server(server), archive::Command::Report { server, reports: vec![report] })
    }

    pub fn archive(&self, id: ArchiveId) -> &Archive {
        self.state().archives().get(id).expect("an archive")
    }

    pub fn archive_move(&self, id: MoveId) -> &Move {
        self.state().moves().get(id).expect("a move")
    }

    pub fn server_of(&self, store_point: StorePointId) -> ServerId {
        self.state().store_points().get(store_point).expect("a store point").server
    }
}
