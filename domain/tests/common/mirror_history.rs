//! A history of a mirrored repository, with a repair, a rebuild, and a promotion in place.

use bursar_domain::{
    Actor, Command, StorePointId,
    archive::{self, Damage, ObjectSummary},
    mirror::{self, Findings, Report, Target},
    store_point::{self, OfflineReason},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors. They work one second apart.
pub fn commands() -> Vec<(Actor, Command)> {
    let (first, second, offline) = (StorePointId(1), StorePointId(2), store_point::Report::Offline(OfflineReason::Missing));
    let mut fleet = Fleet::new(2, 1);
    fleet.add_offsite(1);
    let archive = fleet.add_repository(first);
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();
    let findings = Findings { is_late: true, awaits_promotion: false, awaits_failback: false };
    fleet.run(Fleet::LEADER, archive::Command::Mirror(mirror::Command::Record { destination: Fleet::DESTINATION, findings }));
    fleet.catch_up(archive, None);
    fleet.set_damage(archive, Some(Damage::Objects { count: 2, first: "block-7".into() }));
    let repaired = Some(ObjectSummary { count: 1, first: "block-7".into() });
    fleet.report_on_mirror(archive, Report::Repair { repaired, is_stuck: true });

    fleet.set_condition(first, offline);
    fleet.run(ADMINISTRATOR, Fleet::promotion(archive, Target::StorePoint(second)));
    fleet.settle();
    fleet.report_on_mirror(archive, Report::Rebuilt);
    fleet.settle();

    fleet.set_condition(second, offline);
    fleet.run(ADMINISTRATOR, Fleet::promotion(archive, Target::InPlace));
    fleet.set_condition(second, store_point::Report::Online);
    fleet.settle();
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
