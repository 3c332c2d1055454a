//! A history of a restic repository, from its first credential to its purge.

use bursar_domain::{
    Actor, Command, DeviceGroupId, StorePointId, Timestamp, destination, device, device_group,
    repository::{self, BackupPolicy, DestinationSettings, Usage},
    store_point::Quota,
};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors. They work one second apart, or slower.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(1, 1);
    let set_trash = |trash_seconds| destination::Command::SetResticSettings {
        destination: Fleet::DESTINATION,
        settings: DestinationSettings { trash_seconds, ..DestinationSettings::default() },
    };
    let deleted = |time, is_mass: bool| {
        let last_deletion = Some(Timestamp(time));
        Usage { last_deletion, mass_deletion: last_deletion.filter(|_| is_mass), ..Usage::EMPTY }
    };
    let policy = BackupPolicy { quota: Quota::Bytes(1 << 40), warning_seconds: 1, critical_seconds: 0 };
    fleet.run(ADMINISTRATOR, device_group::Command::SetBackupPolicy { group: DeviceGroupId(1), policy });
    fleet.run(ADMINISTRATOR, set_trash(0));
    let archive = fleet.add_repository(StorePointId(1));
    fleet.report_usage(archive, deleted(1_000, false));
    fleet.wait_ms(1_000);
    fleet.run(Fleet::LEADER, bursar_domain::archive::Command::Review { archives: vec![archive], at: Timestamp(u64::MAX) });
    fleet.run(ADMINISTRATOR, set_trash(70_000));
    fleet.report_usage(archive, deleted(2_000, true));
    for command in [
        repository::Command::AcceptDeletions,
        repository::Command::SetQuota { quota: Some(Quota::Unlimited) },
        repository::Command::RollBack { to: Timestamp(1_500) },
    ] {
        fleet.run(ADMINISTRATOR, Fleet::on_repository(archive, command));
    }
    fleet.store_terms(archive);
    fleet.run(ADMINISTRATOR, Fleet::on_repository(archive, repository::Command::EmptyTrash));
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(archive).device });
    fleet.run(ADMINISTRATOR, Fleet::on_repository(archive, repository::Command::PurgeWithoutDelay));
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
