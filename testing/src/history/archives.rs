//! Commands for archives, moves and drains.

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, AuthorityNodeId, Command, DeviceId, DrainId, Hash, MoveId, ServerId, State, StorePointId,
    archive::{self, Damage, Policy, Report, Size, Status},
    archive_move::{self, Cleanup, End, Failure, Progress, Proposed, Reason, Stage},
    destination, device,
    drain::{self, Options, Storage},
    store_point::{self, OfflineReason, Space},
};

use super::{Fleet, History};

impl History {
    /// An actor and its command. Most commands take an archive or a move to its next state.
    pub(super) fn archives(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let archives: Vec<_> = state.archives().iter().map(|row| row.id).collect();
        let archive = self.known_or_any(&archives, ArchiveId);
        let devices: Vec<_> = state.devices().iter().map(|row| row.id).collect();
        let device = self.known_or_any(&devices, DeviceId);
        let store_point = self.store_point_id(state);
        let server = state.store_points().get(store_point).map_or(ServerId(1), |row| row.server);
        let command = match self.dice.below(100) {
            0..=11 => return self.place(state, administrator, device, store_point),
            12..=31 => return self.archive_report(state, archive),
            32..=63 => return self.archive_move(state, administrator),
            64..=68 => archive_move::Command::Create { archive, to: store_point }.into(),
            69..=72 => {
                let from = state.archives().get(archive).map_or(store_point, |row| row.home.store_point);
                let moves = vec![Proposed { archive, from, to: store_point, reason: Reason::Balance }; 2];
                return (Fleet::LEADER, archive_move::Command::Plan { moves }.into());
            }
            73..=77 => return (Fleet::LEADER, archive::Command::Advance { archives }.into()),
            78..=79 => archive::Command::Purge { archive }.into(),
            80..=81 => device::Command::Deactivate { device }.into(),
            82..=83 => device::Command::Reactivate { device }.into(),
            84..=85 => {
                destination::Command::SetArchivePolicy { destination: self.destination_id(state), policy: self.policy() }.into()
            }
            86..=87 => store_point::Command::Abandon { store_point }.into(),
            88..=89 => {
                let report =
                    self.dice.pick(&[store_point::Report::Online, store_point::Report::Offline(OfflineReason::IoFailing)]);
                return (Actor::Server(server), store_point::Command::Report { store_point, report }.into());
            }
            90..=92 => {
                let space = Space { total_bytes: 1_000, free_bytes: self.dice.below(1_000), file_system: self.dice.below(2) };
                let address = self.dice.chance(70).then(|| self.address());
                return reports(server, vec![Report::Space { store_point, space }, Report::DeviceAddress(address)]);
            }
            93 => return (Fleet::LEADER, store_point::Command::Sample { store_points: vec![store_point] }.into()),
            _ => return self.drain(state, administrator),
        };
        (administrator, command)
    }

    fn place(&mut self, state: &State, administrator: Actor, device: DeviceId, store_point: StorePointId) -> (Actor, Command) {
        let server = state.store_points().get(store_point).and_then(|row| state.servers().get(row.server));
        let destination = match server.filter(|_| self.dice.chance(85)) {
            Some(server) => server.destination,
            None => self.destination_id(state),
        };
        let node =
            state.authority_nodes().iter().find(|node| node.intent.is_present()).map_or(AuthorityNodeId(1), |node| node.id);
        let guid = ArchiveGuid(u128::from(self.dice.below(200)).to_be_bytes());
        let place = archive::Command::Place {
            device,
            destination,
            guid,
            store_point,
            reasons: Vec::new(),
            ticket_key: Fleet::TICKET_KEY,
        };
        (self.dice.pick(&[administrator, Actor::AuthorityNode(node)]), place.into())
    }

    fn archive_report(&mut self, state: &State, archive: ArchiveId) -> (Actor, Command) {
        let pending = state.archives().iter().find(|row| matches!(row.status, Status::Creating | Status::Deleting));
        let Some(row) = pending.filter(|_| self.dice.chance(70)).or_else(|| state.archives().get(archive)) else {
            return reports(self.server_id(state), Vec::new());
        };
        let copy = row.home.copy;
        let damages = [Damage::Missing, Damage::Objects { count: 2, first: "block-7".into() }];
        let damage = self.dice.perhaps(20, |dice| dice.pick(&damages));
        let size = Size { bytes: self.dice.below(100), objects: 3 };
        let mut all = vec![
            Report::Created { copy },
            Report::Size { copy, size },
            Report::Integrity { copy, damage },
            Report::Deleted { copy },
        ];
        all.retain(|_| self.dice.chance(75));
        reports(if self.dice.chance(95) { row.home.server } else { self.server_id(state) }, all)
    }

    fn archive_move(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let all: Vec<_> = state.moves().iter().map(|row| row.id).collect();
        let id = self.known_or_any(&all, MoveId);
        let Some(row) = state.moves().get(id).filter(|_| self.dice.chance(92)) else {
            return (administrator, archive_move::Command::Cancel { id }.into());
        };
        let (from, to) = (row.route.from.server, row.route.to.server);
        let (server, progress) = match (row.stage, row.cleanup) {
            _ if self.dice.chance(3) => {
                return (Fleet::LEADER, archive_move::Command::End { moves: vec![(id, End::Obsolete)] }.into());
            }
            _ if self.dice.chance(8) => {
                let early_or_late =
                    [Progress::Failed(Failure::TargetFull), Progress::Confirmed { digest: Hash::ZERO }, Progress::Cleaned];
                (self.dice.pick(&[from, to]), self.dice.pick(&early_or_late))
            }
            (Stage::Planned, _) => (to, Progress::Copied { bytes: 1 }),
            (Stage::Copying, _) => (to, Progress::Verified { digest: Fleet::DIGEST, size: Size { bytes: 7, objects: 1 } }),
            (Stage::Verified { digest }, _) => (from, Progress::Confirmed { digest }),
            (_, Some(Cleanup::Requested)) => (row.leftover().server, Progress::Cleaned),
            (_, Some(Cleanup::Scheduled { .. })) => return (Fleet::LEADER, archive_move::Command::Clean { moves: all }.into()),
            (_, None) => return (Fleet::LEADER, archive_move::Command::Forget { moves: all }.into()),
        };
        reports(server, vec![Report::Move { id, generation: row.generation(), progress }])
    }

    fn drain(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let all: Vec<_> = state.drains().iter().map(|row| row.id).collect();
        let drain = self.known_or_any(&all, DrainId);
        match self.dice.below(10) {
            0..=3 => {
                let options =
                    Options { successor: self.dice.chance(30).then(|| self.storage(state)), retire: self.dice.chance(30) };
                (administrator, drain::Command::Start { source: self.storage(state), options }.into())
            }
            4..=7 => (administrator, drain::Command::Cancel { drain }.into()),
            _ => (Fleet::LEADER, drain::Command::Finish { drain }.into()),
        }
    }

    fn storage(&mut self, state: &State) -> Storage {
        if self.dice.chance(70) {
            Storage::StorePoint(self.store_point_id(state))
        } else {
            Storage::Server(self.server_id(state))
        }
    }

    /// Mostly without periods, because a history lasts only hours.
    fn policy(&mut self) -> Policy {
        Policy {
            cold_days: self.dice.pick(&[0, 0, 0, 1]),
            expired_days: self.dice.pick(&[0, 0, 0, 1]),
            cleanup_delay_seconds: self.dice.pick(&[0, 1, 60]),
            move_timeout_seconds: self.dice.pick(&[0, 60, 60, 900]),
        }
    }
}

fn reports(server: ServerId, reports: Vec<Report>) -> (Actor, Command) {
    (Actor::Server(server), archive::Command::Report { server, reports }.into())
}
