//! Surveys, adoption, and the return of abandoned disks.

use bursar_domain::{
    AbsolutePath, Actor, AlertId, ArchiveGuid, ArchiveId, AuthorityNodeId, Cursor, DeviceGroupId, DeviceId, DrainId, Effect,
    Epoch, FieldFault, Hash, Level, MoveId, Rejection, Revision, ServerId, StorePointId, UnknownCopyId, alert,
    archive::{self, AccessSummary, CopyId, DAY_MS, Damage, Location, ObjectSummary, Report, Size, Status},
    archive_move::{self, Progress, Route, Stage},
    authority_node,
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
    archives::{ARCHIVE, DEVICE, SOURCE, TARGET, advance, an_archive, restore, when, when_reported},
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

    fn unknown_copy_is_merged_once_its_archive_is_created() {
        let mut fleet = Fleet::new(1, 2);
        let device = fleet.add_device();
        fleet.place(device, SOURCE);
        restore(&mut fleet);
        let home = fleet.archive(ARCHIVE).home;
        let unfinished = CopyId { generation: generation(900), ..home.copy };
        fleet.survey(TARGET, [(unfinished, Contents { is_complete: false, ..Fleet::contents("1") })]);
        assert_eq!(unmerged(&fleet, ARCHIVE), []);
        fleet.report(home.server, Report::Created { copy: home.copy });
        assert_eq!(unmerged(&fleet, ARCHIVE), [TARGET]);
        assert!(firing(&fleet, alert::Kind::UnknownCopies).is_empty());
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
            let drain = fleet.state().drains().get(DrainId(1)).expect("the drain");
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
        assert_eq!(fleet.state().devices().get(adopted.device).expect("the device").revocation, Some(Revocation::UntilEnrollment));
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

    fn adoption_merges_all_other_copies_after_the_audit() {
        let mut fleet = Fleet::new(3, 1);
        fleet.add_archive(SOURCE, 100);
        let (first, third) = (fleet.archive(ARCHIVE).home, StorePointId(3));
        for to in [TARGET, third] {
            let id = fleet.start_move(ARCHIVE, to);
            fleet.advance_move(id, Stage::Switched);
        }
        let (destination, size, from) = (Fleet::DESTINATION, Size { bytes: 100, objects: 0 }, fleet.archive(ARCHIVE).home);
        let route = Route { from, to: first, bytes: 100, rate_bytes_per_second: None, reserve_percent: 5 };
        when(&fleet, ADMINISTRATOR, Fleet::adoption(SOURCE, first.copy)).then([
            archive_move::Event::Released { id: MoveId(1), server: first.server }.into(),
            archive::Event::Adopted { archive: ARCHIVE, device: DEVICE, destination, home: first, size }.into(),
            archive_move::Event::Recovered { id: MoveId(3), archive: ARCHIVE, destination, route }.into(),
        ]);
        fleet.run(ADMINISTRATOR, Fleet::adoption(SOURCE, first.copy));
        assert_eq!(unmerged(&fleet, ARCHIVE), [TARGET, third]);

        let (id, detail) = (MoveId(3), description("I/O error"));
        let clean = archive_move::Command::Clean { moves: vec![id] };
        when(&fleet, Fleet::LEADER, clean.clone()).then([]);
        let failed = |copy, of_move| Report::JobFailed { copy, of_move, detail: "I/O error".into() };
        when_reported(&fleet, first.server, [failed(first.copy, None), Report::Audited { copy: first.copy }]).then([
            archive::Event::JobFailed { archive: ARCHIVE, detail }.into(),
            archive::Event::Audited { archive: ARCHIVE, server: first.server }.into(),
        ]);
        fleet.report(first.server, Report::Audited { copy: first.copy });
        fleet.run(Fleet::LEADER, clean);
        fleet.report(from.server, failed(from.copy, Some(id)));
        assert_eq!(firing(&fleet, alert::Kind::MergeFailed).len(), 1);
        let merged = Report::Move { id, generation: first.copy.generation, progress: Progress::Merged };
        when_reported(&fleet, from.server, [merged]).then([archive_move::Event::Merged { id }.into()]);
    }

    fn unknown_copy_is_recorded_until_it_is_gone_or_adopted() {
        let (mut fleet, _) = restored();
        fleet.survey(TARGET, [(CopyId { guid: ArchiveGuid([8; 16]), ..STRANGER }, Fleet::contents("bob"))]);
        let (id, destination, contents) = (UnknownCopyId(2), Fleet::DESTINATION, Fleet::contents("ann"));
        let (location, size) = (Location { server: ServerId(2), store_point: TARGET, copy: STRANGER }, contents.size);
        let report = |fleet: &Fleet, found, gone| {
            let survey = Survey { store_point: TARGET, epoch: Epoch(2), found, gone, is_last: true };
            when(fleet, Actor::Server(location.server), unknown_copy::Command::Report(survey))
        };
        report(&fleet, vec![(STRANGER, Contents { size: Size::default(), ..contents.clone() })], vec![]).then([]);
        report(&fleet, vec![(STRANGER, contents.clone())], vec![])
            .then([unknown_copy::Event::Found { id, destination, location, contents: contents.clone() }.into()]);
        fleet.survey(TARGET, [(STRANGER, contents)]);
        report(&fleet, vec![], vec![STRANGER]).then([unknown_copy::Event::Resolved { id }.into()]);
        let (device, platform, group) = (DeviceId(2), name("x86_64-linux"), DeviceGroupId(1));
        when(&fleet, ADMINISTRATOR, Fleet::adoption(TARGET, STRANGER)).then([
            device::Event::Adopted { device, guid: name("ann"), name: name("ann"), platform, group }.into(),
            unknown_copy::Event::Resolved { id }.into(),
            archive::Event::Adopted { archive: ArchiveId(2), device, destination, home: location, size }.into(),
        ]);
    }

    fn errors_and_accesses_are_recorded_from_the_right_server() {
        let mut fleet = an_archive();
        let id = fleet.start_move(ARCHIVE, TARGET);
        let Route { from, to, .. } = fleet.archive_move(id).route;
        let failed = Report::JobFailed { copy: to.copy, of_move: Some(id), detail: "time\nout".into() };
        when_reported(&fleet, from.server, [failed.clone()]).then([]);
        when_reported(&fleet, to.server, [failed.clone(), failed])
            .then([archive_move::Event::JobFailed { id, detail: description("time out") }.into()]);
        let summary = AccessSummary { credential: None, by: None, read: None, deleted: Some(ObjectSummary { count: 2, first: "a".into() }) };
        let accessed = Report::Accessed { guid: from.copy.guid, summary: summary.clone() };
        when_reported(&fleet, from.server, [accessed.clone()]).then([archive::Event::Accessed { archive: ARCHIVE, summary }.into()]);
        let destination = fleet.add_destination();
        let elsewhere = fleet.add_server(destination);
        when_reported(&fleet, elsewhere, [accessed]).then([]);
    }

    fn full_disks_have_alerts_until_they_have_room() {
        let (mut fleet, node) = (an_archive(), AuthorityNodeId(1));
        let of_store_point = |obstacle| Report::WriteObstacle { store_point: SOURCE, obstacle };
        fleet.report(ServerId(1), of_store_point(Some(WriteObstacle::Quota)));
        fleet.run(Fleet::NODE, authority_node::Command::ReportDisk { node, shortage: Some(store_point::Shortage::Warning) });
        let resolved = |number| alert::Event::Resolved { alerts: vec![AlertId(number)] }.into();
        when_reported(&fleet, ServerId(1), [of_store_point(None)])
            .then([store_point::Event::WriteObstacleChanged { store_point: SOURCE, obstacle: None }.into(), resolved(1)]);
        when(&fleet, Fleet::NODE, authority_node::Command::ReportDisk { node, shortage: None })
            .then([authority_node::Event::DiskReported { node, shortage: None }.into(), resolved(2)]);
    }

    fn abandoning_an_unmerged_or_unsurveyed_disk_is_a_loss() {
        let (mut fleet, moved) = restored();
        fleet.survey(TARGET, [(moved, Fleet::contents("1"))]);
        abandon(&mut fleet, SOURCE);
        let [text] = firing(&fleet, alert::Kind::BackupsLost)[..] else { panic!("expected one alert") };
        assert!(text.ends_with("the backups of laptop-1, any device whose archive the ledger has lost"), "{text}");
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

    fn repository_comes_back_as_one_without_its_configuration() {
        let mut fleet = Fleet::new(2, 1);
        let lost = fleet.add_repository(SOURCE);
        let copy = fleet.archive(lost).home.copy;
        abandon(&mut fleet, SOURCE);
        let attached = attach(&mut fleet);
        fleet.survey(attached, [(copy, Contents { is_repository: false, ..Fleet::contents("1") })]);
        assert!(fleet.archive(ArchiveId(2)).repository.is_some());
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
        when(&fleet, ADMINISTRATOR, attachment(Some(StorePointId(9)))).then([store_point::Event::Attached {
            store_point: StorePointId(3),
            server: ServerId(1),
            name: name("returned"),
            path: AbsolutePath::parse("path", "/mnt").expect("a valid path"),
            directory: "CrashPlanArchive_m1x1".into(),
            flags: store_point::Flags::default(),
            quota: store_point::Quota::Unlimited,
        }
        .into()]);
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
