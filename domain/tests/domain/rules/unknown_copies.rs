//! Surveys, adoption, and the return of abandoned disks.

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, Cursor, DeviceId, DrainId, Effect, Epoch, FieldFault, Hash, Level, Rejection, Revision,
    ServerId, StorePointId, alert,
    archive::{self, CopyId, DAY_MS, Damage, Location, Report, Status},
    archive_move::{self, Stage},
    device::{self, Revocation},
    drain::{self, Options, Storage},
    invariants,
    plan::drain::{WaitReason, progress},
    server,
    store_point::{self, Findings, OfflineReason, WriteObstacle},
    unknown_copy::{self, Adoption, Contents, Obstacle, Survey},
};
use bursar_testing::{Fleet, findings};

use super::{
    archives::{ARCHIVE, DEVICE, SOURCE, TARGET, advance, an_archive, restore, when},
    notation::*,
};

const fn generation(revision: u64) -> Cursor {
    Cursor { epoch: Epoch::FIRST, revision: Revision(revision) }
}

/// A copy of an archive that was placed after the backup.
const STRANGER: CopyId = CopyId { guid: ArchiveGuid([9; 16]), generation: generation(900) };

/// The ledger is restored, and the archive has moved since its backup.
fn restored() -> (Fleet, CopyId) {
    let mut fleet = an_archive();
    restore(&mut fleet);
    let moved = CopyId { generation: generation(900), ..fleet.archive(ARCHIVE).home.copy };
    (fleet, moved)
}

/// The store points of the copies that wait to be merged into an archive.
fn unmerged(fleet: &Fleet, archive: ArchiveId) -> Vec<StorePointId> {
    assert_eq!(invariants::violations(fleet.state()), []);
    archive_move::with_leftover(fleet.state(), archive)
        .filter(|row| row.awaits_merge)
        .map(|row| row.leftover().store_point)
        .collect()
}

fn firing(fleet: &Fleet, kind: alert::Kind) -> Vec<&str> {
    assert_eq!(invariants::violations(fleet.state()), []);
    fleet.state().alerts().iter().filter(|alert| alert.kind == kind && alert.is_firing()).map(|alert| &*alert.text).collect()
}

fn abandon(fleet: &mut Fleet, store_point: StorePointId) {
    fleet.set_condition(store_point, store_point::Report::Offline(OfflineReason::Missing));
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point });
    fleet.run(Fleet::LEADER, advance());
}

fn attachment(within: Option<StorePointId>) -> store_point::Command {
    let directory = "/mnt/CrashPlanArchive_m1x1".to_owned();
    let findings = Findings { within, ..findings(&directory) };
    store_point::Command::Attach { server: ServerId(1), name: "returned".into(), directory, findings }
}

fn attach(fleet: &mut Fleet) -> StorePointId {
    let attached = StorePointId(fleet.run(ADMINISTRATOR, attachment(Some(SOURCE))).object.number());
    fleet.set_condition(attached, store_point::Report::Online);
    attached
}

fn refuses_adoption(fleet: &Fleet, store_point: StorePointId, copy: CopyId, obstacle: Obstacle) {
    let refused = when(fleet, ADMINISTRATOR, Fleet::adoption(store_point, copy)).refused("cannot_adopt");
    refused.because(Rejection::CannotAdopt { store_point, copy, obstacle });
}

rules! {
    fn newer_copy_of_a_lost_history_becomes_the_home() {
        let (mut fleet, moved) = restored();
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        fleet.survey(TARGET, [(moved, Fleet::contents("1"))]);
        let archive = fleet.archive(ARCHIVE);
        assert_eq!((archive.home.copy, archive.awaits_audit, &archive.damage), (moved, true, &None));
        assert_eq!(unmerged(&fleet, ARCHIVE), [SOURCE]);
        assert!(firing(&fleet, alert::Kind::UnknownCopies).is_empty());
        when(&fleet, ADMINISTRATOR, archive_move::Command::Create { archive: ARCHIVE, to: SOURCE }).refused("archive_unavailable");
    }

    fn older_and_unfinished_copies_are_merged() {
        let (mut fleet, moved) = restored();
        let (home, older) = (fleet.archive(ARCHIVE).home, CopyId { generation: generation(2), ..moved });
        fleet.survey(TARGET, [(older, Fleet::contents("1")), (moved, Contents { is_complete: false, ..Fleet::contents("1") })]);
        assert_eq!((fleet.archive(ARCHIVE).home, unmerged(&fleet, ARCHIVE)), (home, vec![TARGET, TARGET]));
    }

    fn remainder_of_a_cancelled_move_does_not_become_the_home() {
        let mut fleet = an_archive();
        let home = fleet.archive(ARCHIVE).home;
        let remainder = CopyId { generation: fleet.state().cursor(), ..home.copy };
        fleet.survey(TARGET, [(remainder, Fleet::contents("1"))]);
        assert_eq!((fleet.archive(ARCHIVE).home, unmerged(&fleet, ARCHIVE)), (home, vec![TARGET]));
    }

    fn target_of_a_move_in_the_backup_becomes_the_home() {
        let mut fleet = an_archive();
        let id = fleet.start_move(ARCHIVE, TARGET);
        let target = fleet.archive_move(id).route.to;
        assert_eq!(fleet.survey(TARGET, [(target.copy, Fleet::contents("1"))]).effect, Effect::Unchanged);
        restore(&mut fleet);
        fleet.survey(TARGET, [(target.copy, Fleet::contents("1"))]);
        assert_eq!((fleet.archive(ARCHIVE).home, unmerged(&fleet, ARCHIVE)), (target, vec![SOURCE]));
    }

    fn store_point_is_not_empty_until_it_is_surveyed() {
        let (mut fleet, _) = restored();
        let remove = store_point::Command::Remove { store_point: TARGET };
        when(&fleet, ADMINISTRATOR, remove.clone()).refused("store_point_unsurveyed");
        let options = Options { successor: None, retire: true };
        fleet.run(ADMINISTRATOR, drain::Command::Start { source: Storage::Server(ServerId(2)), options });
        let waits = |fleet: &Fleet| {
            when(fleet, Fleet::LEADER, drain::Command::Finish { drain: DrainId(1) }).then([]);
            let drain = fleet.state().drains().get(DrainId(1)).unwrap();
            progress(fleet.state(), drain, fleet.now).waiting_on.iter().map(|wait| wait.reason).collect::<Vec<_>>()
        };
        assert_eq!(waits(&fleet), [WaitReason::Survey]);
        fleet.survey(TARGET, [(STRANGER, Fleet::contents("ann"))]);
        assert_eq!(waits(&fleet), [WaitReason::UnknownCopies]);
        when(&fleet, ADMINISTRATOR, remove).refused("in_use");
    }

    fn survey_counts_only_from_its_server_in_its_epoch() {
        let (fleet, _) = restored();
        let survey = |epoch| {
            unknown_copy::Command::Report(Survey { store_point: TARGET, epoch, found: Vec::new(), gone: Vec::new(), is_last: true })
        };
        when(&fleet, Actor::Server(ServerId(1)), survey(Epoch(2))).refused("not_permitted");
        when(&fleet, Actor::Server(ServerId(2)), survey(Epoch::FIRST)).then([]);
        when(&fleet, Actor::Server(ServerId(2)), survey(Epoch(2))).then([store_point::Event::Surveyed { store_point: TARGET }.into()]);
        a_cluster().at_level(Level::FIFTH).when(ADMINISTRATOR, Fleet::adoption(TARGET, STRANGER).into()).refused("level_required");
    }

    fn adoption_creates_the_device_and_takes_in_other_copies() {
        let (mut fleet, _) = restored();
        let newer = CopyId { generation: generation(901), ..STRANGER };
        fleet.survey(SOURCE, [(STRANGER, Fleet::contents("ann"))]);
        fleet.survey(TARGET, [(newer, Fleet::contents("ann"))]);
        assert_eq!(firing(&fleet, alert::Kind::UnknownCopies).len(), 2);
        fleet.run(ADMINISTRATOR, Fleet::adoption(SOURCE, STRANGER));
        let adopted = fleet.archive(ArchiveId(2));
        assert_eq!((adopted.home.copy, adopted.status, unmerged(&fleet, adopted.id)), (newer, Status::Active, vec![SOURCE]));
        assert_eq!(fleet.state().devices().get(adopted.device).unwrap().revocation, Some(Revocation::UntilEnrollment));
        assert!(firing(&fleet, alert::Kind::UnknownCopies).is_empty());
        when(&fleet, ADMINISTRATOR, Fleet::adoption(TARGET, newer)).then([]).returns(Effect::Unchanged, ArchiveId(2));
    }

    fn copy_is_merged_into_the_archive_that_its_device_has() {
        let (mut fleet, _) = restored();
        fleet.survey(TARGET, [(STRANGER, Fleet::contents("1"))]);
        fleet.run(ADMINISTRATOR, Fleet::adoption(TARGET, STRANGER));
        assert_eq!((fleet.state().archives().len(), unmerged(&fleet, ARCHIVE)), (1, vec![TARGET]));
    }

    fn adoption_names_its_obstacle() {
        let (mut fleet, _) = restored();
        let home = fleet.archive(ARCHIVE).home.copy;
        refuses_adoption(&fleet, TARGET, STRANGER, Obstacle::NoSuchCopy);
        let future = CopyId { generation: Cursor { epoch: Epoch(u64::MAX), revision: Revision(1) }, ..STRANGER };
        let found = [
            (STRANGER, Contents { is_complete: false, ..Fleet::contents("ann") }, Obstacle::Incomplete),
            (STRANGER, Fleet::contents("\u{7}"), Obstacle::NoLabel),
            (home, Fleet::contents("1"), Obstacle::Duplicate),
            (future, Fleet::contents("ann"), Obstacle::FromTheFuture),
        ];
        for (copy, contents, obstacle) in found {
            fleet.survey(TARGET, [(copy, contents)]);
            refuses_adoption(&fleet, TARGET, copy, obstacle);
        }
        let unknown_copy::Command::Adopt(adoption) = Fleet::adoption(SOURCE, home) else { panic!("expected an adoption") };
        let for_another = unknown_copy::Command::Adopt(Adoption { device: Some(DeviceId(2)), ..adoption });
        when(&fleet, ADMINISTRATOR, for_another).refused("cannot_adopt");
    }

    fn copy_of_a_longer_history_starts_an_epoch() {
        let mut fleet = an_archive();
        let seal = Some(generation(901));
        fleet.survey(TARGET, [(STRANGER, Contents { seal, ..Fleet::contents("ann") })]);
        fleet.run(ADMINISTRATOR, Fleet::adoption(TARGET, STRANGER));
        assert!(Some(fleet.archive(ArchiveId(2)).fence(fleet.state())) > seal);
    }

    fn leftover_can_be_adopted_and_is_merged_after_a_restore() {
        let mut fleet = an_archive();
        let Location { copy, .. } = fleet.archive(ARCHIVE).home;
        let id = fleet.start_move(ARCHIVE, TARGET);
        fleet.advance_move(id, Stage::Switched);
        assert_eq!(unmerged(&fleet, ARCHIVE), []);
        restore(&mut fleet);
        assert_eq!(unmerged(&fleet, ARCHIVE), [SOURCE]);
        fleet.run(ADMINISTRATOR, Fleet::adoption(SOURCE, copy));
        assert_eq!((fleet.archive(ARCHIVE).home.copy, unmerged(&fleet, ARCHIVE)), (copy, vec![TARGET]));
    }

    fn leftover_outlives_the_record_of_a_lost_archive() {
        let mut fleet = an_archive();
        let copy = fleet.archive(ARCHIVE).home.copy;
        let id = fleet.start_move(ARCHIVE, TARGET);
        fleet.advance_move(id, Stage::Switched);
        abandon(&mut fleet, TARGET);
        fleet.wait_ms(20 * DAY_MS);
        fleet.run(Fleet::LEADER, advance());
        when(&fleet, Fleet::LEADER, archive_move::Command::Clean { moves: vec![id] }).then([]);
        assert_eq!(firing(&fleet, alert::Kind::UnknownCopies).len(), 1);
        fleet.run(ADMINISTRATOR, Fleet::adoption(SOURCE, copy));
        assert_eq!(fleet.archive(ArchiveId(2)).device, DEVICE);
    }

    fn abandonment_is_refused_in_maintenance_and_names_the_devices() {
        let mut fleet = an_archive();
        fleet.run(ADMINISTRATOR, server::Command::Maintain { server: ServerId(1), reason: String::new(), lasting: server::MaintenancePeriod::For(DAY_MS) });
        fleet.set_condition(SOURCE, store_point::Report::Offline(OfflineReason::Missing));
        when(&fleet, ADMINISTRATOR, store_point::Command::Abandon { store_point: SOURCE }).refused("server_in_maintenance");
        fleet.run(ADMINISTRATOR, server::Command::Activate { server: ServerId(1) });
        abandon(&mut fleet, SOURCE);
        assert_eq!(firing(&fleet, alert::Kind::BackupsLost), ["Backups were lost with store point shelf 1: the backups of laptop-1"]);
    }

    fn archives_come_back_with_their_disk() {
        for has_new_archive in [false, true] {
            let mut fleet = an_archive();
            let copy = fleet.archive(ARCHIVE).home.copy;
            abandon(&mut fleet, SOURCE);
            if has_new_archive {
                let new = fleet.place(DEVICE, TARGET);
                fleet.report(ServerId(2), Report::Created { copy: fleet.archive(new).home.copy });
            }
            let attached = attach(&mut fleet);
            fleet.survey(attached, [(copy, Fleet::contents("1"))]);
            let (home, merged) = if has_new_archive { (TARGET, vec![attached]) } else { (attached, Vec::new()) };
            assert_eq!((fleet.archive(ArchiveId(2)).home.store_point, unmerged(&fleet, ArchiveId(2))), (home, merged));
            assert_eq!(fleet.state().archives().len(), 1);
        }
    }

    fn only_the_directory_of_a_former_store_point_is_attached() {
        let fleet = an_archive();
        let refused = |within| when(&fleet, ADMINISTRATOR, attachment(within)).refused("invalid_field");
        refused(Some(SOURCE)).for_field("directory", FieldFault::WithinStorePoint { store_point: SOURCE });
        refused(None).for_field("directory", FieldFault::NotAStorePoint);
    }

    fn archive_that_cannot_be_created_is_placed_elsewhere() {
        let mut fleet = Fleet::new(2, 1);
        let device = fleet.add_device();
        fleet.place(device, SOURCE);
        fleet.report(ServerId(1), Report::WriteObstacle { store_point: SOURCE, obstacle: Some(WriteObstacle::NoSpace) });
        assert_eq!(firing(&fleet, alert::Kind::StorePointUnwritable).len(), 1);
        when(&fleet, Fleet::NODE, fleet.placement(device, SOURCE)).refused("store_point_unsuitable");
        fleet.place(device, TARGET);
        assert_eq!(archive::holdings(fleet.state(), SOURCE).stored.archives, 0);
    }

    fn revoked_secret_is_never_accepted_again() {
        let mut fleet = an_archive();
        let enroll = |secret: &[u8]| device::Command::Enroll {
            key: Hash::of(b"key"),
            guid: "1".into(),
            name: "laptop-1".into(),
            platform: "x86_64-linux".into(),
            apps: Vec::new(),
            secret: Hash::of(secret),
        };
        fleet.run(ADMINISTRATOR, device::Command::RevokeSecret { device: DEVICE, revocation: Revocation::Final });
        when(&fleet, Fleet::NODE, enroll(b"new")).refused("device_secret_revoked");
        let replace = device::Command::RevokeSecret { device: DEVICE, revocation: Revocation::UntilEnrollment };
        when(&fleet, ADMINISTRATOR, replace.clone())
            .then([device::Event::SecretRevoked { device: DEVICE, revocation: Revocation::UntilEnrollment }.into()]);
        fleet.run(ADMINISTRATOR, replace);
        when(&fleet, Fleet::NODE, enroll(b"device")).refused("device_secret_revoked");
        fleet.run(Fleet::NODE, enroll(b"new"));
        when(&fleet, Fleet::NODE, enroll(b"device")).refused("name_taken");
    }
}
