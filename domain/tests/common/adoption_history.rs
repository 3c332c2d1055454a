//! A history of unknown copies, their adoption, and the other events of the sixth level.

use bursar_domain::{
    Actor, ArchiveGuid, AuthorityNodeId, Command, Cursor, Epoch, MoveId, Revision, ServerId, StorePointId,
    archive::{AccessSummary, CopyId, ObjectSummary, Report},
    archive_move::{self, Progress, Stage},
    authority_node,
    device::{self, Revocation},
    store_point::{self, Findings, OfflineReason, Shortage, WriteObstacle},
};
use bursar_testing::{ADMINISTRATOR, Fleet, findings};

/// The commands of the history, with their actors. No period lasts, so they work at any pace.
pub fn commands() -> Vec<(Actor, Command)> {
    let (first, second, server) = (StorePointId(1), StorePointId(2), ServerId(2));
    let mut fleet = Fleet::new(2, 1);
    let archive = fleet.add_archive(first, 300);
    let former = fleet.archive(archive).home;
    let switched = fleet.start_move(archive, second);
    fleet.advance_move(switched, Stage::Switched);
    let moved = fleet.archive(archive).home;
    fleet.run(ADMINISTRATOR, Fleet::adoption(first, former.copy));
    fleet.report(former.server, Report::JobFailed { copy: former.copy, of_move: None, detail: "I/O error".into() });
    fleet.report(former.server, Report::Audited { copy: former.copy });
    let id = MoveId(2);
    fleet.run(Fleet::LEADER, archive_move::Command::Clean { moves: vec![id] });
    fleet.report(server, Report::JobFailed { copy: moved.copy, of_move: Some(id), detail: "timeout".into() });
    for progress in [Progress::Merged, Progress::Cleaned] {
        fleet.report(server, Report::Move { id, generation: former.copy.generation, progress });
    }
    let read = Some(ObjectSummary { count: 2, first: "block-7".into() });
    let summary = AccessSummary { by: Some(ADMINISTRATOR), credential: None, read, deleted: None };
    fleet.report(server, Report::Accessed { guid: former.copy.guid, summary });
    fleet.report(server, Report::WriteObstacle { store_point: second, obstacle: Some(WriteObstacle::NoSpace) });
    fleet.run(Fleet::NODE, authority_node::Command::ReportDisk { node: AuthorityNodeId(1), shortage: Some(Shortage::Warning) });
    let device = fleet.archive(archive).device;
    fleet.run(ADMINISTRATOR, device::Command::RevokeSecret { device, revocation: Revocation::Final });

    fleet.set_condition(first, store_point::Report::Offline(OfflineReason::Missing));
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: first });
    let directory = "/srv/1/CrashPlanArchive_m1x1".to_owned();
    let findings = Findings { within: Some(first), ..findings(&directory) };
    fleet.run(ADMINISTRATOR, store_point::Command::Attach { server, name: "returned".into(), directory, findings });
    let attached = StorePointId(3);
    fleet.set_condition(attached, store_point::Report::Online);
    let foreign = CopyId { guid: ArchiveGuid([9; 16]), generation: Cursor { epoch: Epoch(1), revision: Revision(70_000) } };
    fleet.survey(attached, [(former.copy, Fleet::contents("1")), (foreign, Fleet::contents("ann"))]);
    fleet.run(ADMINISTRATOR, Fleet::adoption(attached, foreign));
    fleet.report(server, Report::DroppedStorePoints(vec![(StorePointId(9), "/srv/9/CrashPlanArchive_m2x9".into())]));
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
