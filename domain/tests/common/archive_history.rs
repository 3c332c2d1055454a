//! A history of archives, moves and drains, in a cluster at the fifth level.

use bursar_domain::{
    Actor, Command, DrainId, ServerId, StorePointId,
    archive::{self, Damage, Policy, Report},
    archive_move::{self, Stage},
    destination, device,
    drain::{self, Options, Storage},
    store_point,
};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors. No period lasts, so they work at any pace.
pub fn commands() -> Vec<(Actor, Command)> {
    let (first, second) = (StorePointId(1), StorePointId(2));
    let mut fleet = Fleet::new(2, 1);
    let policy = Policy { cold_days: 0, expired_days: 0, cleanup_delay_seconds: 0, ..Policy::default() };
    fleet.run(ADMINISTRATOR, destination::Command::SetArchivePolicy { destination: Fleet::DESTINATION, policy });
    let archive = fleet.add_archive(first, 300);
    fleet.report(ServerId(1), Report::DeviceAddress(Some("ark-1.example:4287".into())));
    fleet.set_space(first, 1_000, 700);
    fleet.run(Fleet::LEADER, store_point::Command::Sample { store_points: vec![first] });
    fleet.set_damage(archive, Some(Damage::Objects { count: 1, first: "block-7".into() }));
    fleet.set_damage(archive, None);

    let start =
        |retire| drain::Command::Start { source: Storage::Server(ServerId(1)), options: Options { successor: None, retire } };
    fleet.run(ADMINISTRATOR, start(false));
    let cancelled = fleet.start_move(archive, second);
    fleet.run(ADMINISTRATOR, archive_move::Command::Cancel { id: cancelled });
    fleet.run(ADMINISTRATOR, drain::Command::Cancel { drain: DrainId(1) });
    fleet.run(ADMINISTRATOR, start(false));
    fleet.run(ADMINISTRATOR, start(true));
    let switched = fleet.start_move(archive, second);
    fleet.advance_move(switched, Stage::Cleaned);
    fleet.run(Fleet::LEADER, archive_move::Command::Forget { moves: vec![switched] });
    fleet.run(Fleet::LEADER, drain::Command::Finish { drain: DrainId(2) });

    let (device, home) = (fleet.archive(archive).device, fleet.archive(archive).home);
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device });
    fleet.run(ADMINISTRATOR, device::Command::Reactivate { device });
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device });
    fleet.run(Fleet::LEADER, archive::Command::Advance { archives: vec![archive] });
    fleet.run(Fleet::LEADER, archive::Command::Advance { archives: vec![archive] });
    fleet.report(home.server, Report::Deleted { copy: home.copy });
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
