//! A history in which a repository loses objects and heals, and later loses snapshots without a trace.

use bursar_domain::{
    Actor, Command, ServerId, StorePointId, Timestamp,
    archive::{Damage, Report},
    repository::{self, ClientReport, Loss, Usage},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

const SERVER: ServerId = ServerId(1);

const fn usage(snapshots: u64, last_snapshot: u64) -> Usage {
    Usage { snapshots, last_snapshot: Some(Timestamp(last_snapshot)), initialized: Some(Timestamp(1)), ..Usage::EMPTY }
}

/// The commands of the history, with their actors. They work one second apart.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(1, 1);
    let archive = fleet.add_repository(StorePointId(1));
    let copy = fleet.archive(archive).home.copy;
    fleet.report_usage(archive, usage(1, 1_000));
    fleet.report(SERVER, Report::ScrubOverdue { store_point: StorePointId(1), is_overdue: true });
    fleet.set_damage(archive, Some(Damage::Objects { count: 2, first: "data".into() }));
    fleet.report(SERVER, Report::Verified { copy });
    fleet.run(ADMINISTRATOR, Fleet::on_repository(archive, repository::Command::AcceptLoss { without_other_copy: false }));
    fleet.drop_lost_objects(archive, Some(Loss { until: Timestamp(1_000), needs_index_repair: true }));
    fleet.report(SERVER, Report::Client(ClientReport::IndexRepaired { copy, at: Timestamp(2_000) }));
    fleet.report_usage(archive, usage(3, 4_000));
    fleet.report_usage(archive, usage(2, 3_000));
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
