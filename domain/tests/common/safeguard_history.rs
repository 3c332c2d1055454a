//! A history with a restore point, a deferred expiry, a mirror that outlives its source, and a lock that is ending.

use bursar_domain::{
    Actor, Command, StorePointId, Timestamp,
    archive::{self, Report},
    destination, device,
    repository::{self, DestinationSettings, KeptPoint, KeptPoints, Receipt, RestorePoint, RestorePolicy, Usage},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors. They work one second apart.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(1, 1);
    fleet.add_offsite(1);
    let settings = DestinationSettings { trash_seconds: 0, ..DestinationSettings::default() };
    fleet.run(ADMINISTRATOR, destination::Command::SetResticSettings { destination: Fleet::DESTINATION, settings });
    let policy = RestorePolicy { weeks: 4, months: 0 };
    fleet.run(ADMINISTRATOR, destination::Command::SetRestorePolicy { destination: Fleet::DESTINATION, policy });
    let id = fleet.add_repository(StorePointId(1));
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();

    let home = fleet.archive(id).home;
    let terms_of = |fleet: &Fleet| fleet.repository(id).terms.clone().expect("terms");
    let point = RestorePoint { at: Timestamp(1_000), is_weekly: true, is_monthly: true, clock: None };
    let kept = KeptPoints { points: vec![KeptPoint { point, snapshots: 3, reported_late: None }], bytes: 70_000 };
    fleet.report(home.server, Report::RestorePoints { copy: home.copy, terms: terms_of(&fleet).issued, kept: kept.clone() });
    // The report is late, and its time is ahead of this one.
    fleet.run(Fleet::LEADER, archive::Command::Review { archives: vec![id], at: Timestamp(2_000) });
    let usage = Usage { last_deletion: Some(Timestamp(2_000)), trash_snapshots: Some(1), ..Usage::EMPTY };
    fleet.report_usage(id, Usage { gap_until: Some(Timestamp(1_000)), ..usage });
    fleet.run(Fleet::LEADER, archive::Command::Review { archives: vec![id], at: Timestamp::LAST_WRITABLE });
    let terms = terms_of(&fleet);
    let receipt = Receipt {
        copy: home.copy,
        issued: terms.issued,
        credentials: vec![1],
        trash_horizon: Timestamp(0),
        last_deletion: terms.last_deletion,
        restrictions: Vec::new(),
        lost: Vec::new(),
        loss: None,
        restore_points: kept,
    };
    fleet.report(home.server, Report::TermsStored(receipt));

    for is_on in [true, false] {
        fleet.run(ADMINISTRATOR, destination::Command::SetTrashLock { destination: Fleet::OFFSITE, is_on });
    }
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(id).device });
    fleet.run(ADMINISTRATOR, Fleet::on_repository(id, repository::Command::PurgeWithoutDelay));
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
