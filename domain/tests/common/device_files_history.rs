//! A history in which operations lock two devices out, and these come back.

use bursar_domain::{
    Actor, Command, Hash, ServerId, StorePointId, Timestamp,
    archive::Report,
    cluster::own_certificates::OwnCertificate,
    mirror::Target,
    repository::{self, ClientReport, Presented},
    server,
    store_point::{self, OfflineReason},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors. They work one second apart.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(2, 1);
    fleet.add_offsite(1);
    let promoted = fleet.add_repository(StorePointId(1));
    let rolled_back = fleet.add_repository(StorePointId(2));
    fleet.set_size(promoted, 70_000);
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();
    fleet.catch_up(promoted, None);
    let copy = fleet.archive(promoted).home.copy;
    fleet.report(ServerId(1), Report::Client(ClientReport::Locks { copy, locks: vec![Hash([6; 32])] }));
    fleet.report(ServerId(1), Report::Client(ClientReport::LocksKnown { store_point: StorePointId(1), are_known: false }));
    fleet.set_condition(StorePointId(1), store_point::Report::Offline(OfflineReason::Missing));
    fleet.run(ADMINISTRATOR, Fleet::promotion(promoted, Target::StorePoint(StorePointId(2))));
    fleet.run(ADMINISTRATOR, Fleet::on_repository(rolled_back, repository::Command::RollBack { to: Timestamp(1_500) }));
    fleet.run(ADMINISTRATOR, Fleet::on_repository(promoted, repository::Command::ResumeCredentials));

    let change = server::Change { primary_address: Some("moved.example:4288".into()), ..server::Change::default() };
    fleet.run(ADMINISTRATOR, server::Command::Edit { server: ServerId(1), change });
    fleet.use_credential(promoted, 1, Presented::Unknown);
    let own = OwnCertificate::new(&["backup.example".into()], Hash([7; 32]), Timestamp(4_000_000_000_000));
    fleet.report(ServerId(2), Report::OwnCertificate(Some(own)));
    fleet.rotate_ca();
    fleet.retire_device_ca();
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
