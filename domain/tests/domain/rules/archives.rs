//! Placement, reports, cold storage and capacity samples.

use bursar_domain::{
    Actor, ArchiveId, Command, DeviceId, Effect, Epoch, Event, FieldFault, Level, ObjectRef, ServerId, StorePointId,
    archive::{self, ADVANCED_MAX, CopyId, DAY_MS, Damage, Policy, REPORTS_MAX, Report, Size, Status, TASKS_MAX},
    archive_move::Stage,
    cluster, destination, device, invariants, server,
    store_point::{self, SAMPLE_INTERVAL_MS, Sample, Space},
};
use bursar_testing::{Fleet, node_facts};

use super::{
    fleet::{FIRST, MISSING, SECOND, address},
    notation::*,
};

pub const ARCHIVE: ArchiveId = ArchiveId(1);
pub const DEVICE: DeviceId = DeviceId(1);
pub const SOURCE: StorePointId = StorePointId(1);
pub const TARGET: StorePointId = StorePointId(2);

/// Two servers with a store point each. The first has an archive of 100 bytes.
pub fn an_archive() -> Fleet {
    let mut fleet = Fleet::new(2, 1);
    fleet.add_archive(SOURCE, 100);
    fleet
}

pub fn when(fleet: &Fleet, actor: Actor, command: impl Into<Command>) -> When {
    Given::of(fleet).when(actor, command.into())
}

pub fn when_reported(fleet: &Fleet, server: ServerId, reports: impl IntoIterator<Item = Report>) -> When {
    when(fleet, Actor::Server(server), archive::Command::Report { server, reports: reports.into_iter().collect() })
}

pub fn restore(fleet: &mut Fleet) {
    fleet.run(Actor::Founder, cluster::Command::Restore { epoch: Epoch(2), node: node_facts(2), setup_secret: None });
}

pub fn advance() -> archive::Command {
    archive::Command::Advance { archives: vec![ARCHIVE] }
}

fn status_changed(status: Status) -> Event {
    archive::Event::StatusChanged { archive: ARCHIVE, status }.into()
}

fn an_overdue_archive() -> Fleet {
    let mut fleet = an_archive();
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: DEVICE });
    fleet.wait_ms(365 * DAY_MS);
    fleet.run(Fleet::LEADER, advance());
    fleet.wait_ms(20 * DAY_MS);
    fleet
}

rules! {
    fn first_archive_sets_the_ticket_key() {
        let mut fleet = Fleet::new(1, 1);
        fleet.add_device();
        let given = when(&fleet, Fleet::NODE, fleet.placement(DEVICE, SOURCE));
        fleet.place(DEVICE, SOURCE);
        let (home, reasons) = (fleet.archive(ARCHIVE).home, fleet.archive(ARCHIVE).placement.clone());
        let placed = archive::Event::Placed { archive: ARCHIVE, device: DEVICE, destination: Fleet::DESTINATION, home, reasons };
        given.then([archive::Event::TicketKeySet { key: Fleet::TICKET_KEY, former: Vec::new() }.into(), placed.into()]);
        when(&fleet, Fleet::NODE, fleet.placement(DEVICE, SOURCE)).then([]).returns(Effect::Unchanged, ARCHIVE);
    }

    fn placement_needs_an_offer_and_an_active_device() {
        let mut fleet = Fleet::new(1, 1);
        let device = fleet.add_device();
        let change = destination::Change { offered: Some(false), ..Default::default() };
        fleet.run(ADMINISTRATOR, destination::Command::Edit { destination: Fleet::DESTINATION, change });
        when(&fleet, Fleet::NODE, fleet.placement(device, SOURCE)).refused("destination_not_offered");
        fleet.run(ADMINISTRATOR, device::Command::Deactivate { device });
        when(&fleet, Fleet::NODE, fleet.placement(device, SOURCE)).refused("device_deactivated");
    }

    fn commands_need_their_level_and_actor() {
        a_cluster().at_level(Level::FOURTH).when(Fleet::LEADER, advance().into()).refused("level_required");
        let fleet = an_archive();
        when(&fleet, ADMINISTRATOR, advance()).refused("not_permitted");
        when(&fleet, Actor::Server(FIRST), fleet.placement(DEVICE, SOURCE)).refused("not_permitted");
        when(&fleet, Fleet::LEADER, archive::Command::Purge { archive: ARCHIVE }).refused("not_permitted");
        let report = archive::Command::Report { server: FIRST, reports: Vec::new() };
        when(&fleet, Actor::Server(SECOND), report).refused("not_permitted");
    }

    fn archive_of_a_deactivated_device_is_created_cold() {
        let mut fleet = Fleet::new(1, 1);
        let device = fleet.add_device();
        fleet.place(device, SOURCE);
        fleet.run(ADMINISTRATOR, device::Command::Deactivate { device });
        when(&fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("archive_unavailable");
        when_reported(&fleet, FIRST, [Report::Created { copy: fleet.archive(ARCHIVE).home.copy }]).then([
            archive::Event::Created { archive: ARCHIVE, server: FIRST }.into(),
            status_changed(Status::Cold { until: fleet.now.plus_ms(365 * DAY_MS) }),
        ]);
    }

    fn reports_count_only_from_the_home() {
        let mut fleet = an_archive();
        let size = Size { bytes: 7, objects: 1 };
        let findings = |copy: CopyId| [Report::Size { copy, size }, Report::Integrity { copy, damage: Some(Damage::Missing) }];
        let copy = fleet.archive(ARCHIVE).home.copy;
        when_reported(&fleet, SECOND, findings(copy)).then([]);
        when_reported(&fleet, FIRST, [Report::Created { copy }, Report::Deleted { copy }, Report::Size { copy, size }])
            .then([archive::Event::Measured { sizes: vec![(ARCHIVE, size)] }.into()]);
        // The archive returns to the same store point as a new copy.
        for to in [TARGET, SOURCE] {
            let id = fleet.start_move(ARCHIVE, to);
            fleet.advance_move(id, Stage::Switched);
            when_reported(&fleet, FIRST, findings(copy)).then([]);
        }
    }

    fn name_of_a_damaged_object_is_truncated() {
        let mut fleet = an_archive();
        let damage = |count, first: &str| Some(Damage::Objects { count, first: first.into() });
        fleet.set_damage(ARCHIVE, damage(1, &"x".repeat(10_000)));
        let Some(Damage::Objects { first, .. }) = &fleet.archive(ARCHIVE).damage else { panic!("expected damage") };
        assert!(first.chars().count() <= 201, "{first}");
        when_reported(&fleet, FIRST, [Report::Integrity { copy: fleet.archive(ARCHIVE).home.copy, damage: damage(2, "a") }])
            .then([archive::Event::Checked { archive: ARCHIVE, damage: damage(2, "a") }.into()]);
    }

    fn server_reports_its_own_space_and_a_valid_address() {
        let space = Space { total_bytes: 1_000, free_bytes: 700, file_system: 1 };
        let spaces = [SOURCE, SOURCE, TARGET].map(|store_point| Report::Space { store_point, space });
        let addresses = ["ark.example:4287", "nowhere"].map(|text| Report::DeviceAddress(Some(text.into())));
        when_reported(&an_archive(), FIRST, spaces.into_iter().chain(addresses)).then([
            store_point::Event::SpaceMeasured { store_point: SOURCE, space }.into(),
            server::Event::DeviceAddressReported { server: FIRST, address: Some(address("ark.example:4287")) }.into(),
        ]);
    }

    fn samples_are_hourly_and_later_daily() {
        let mut fleet = an_archive();
        fleet.set_space(SOURCE, 1_000, 700);
        let command = || store_point::Command::Sample { store_points: vec![SOURCE, TARGET, SOURCE] };
        let sample = Sample { at: fleet.now, archives: 1, archive_bytes: 100, free_bytes: 700, total_bytes: 1_000 };
        when(&fleet, Fleet::LEADER, command()).then([store_point::Event::Sampled { samples: vec![(SOURCE, sample)] }.into()]);
        for _ in 0..100 * 4 {
            fleet.wait_ms(6 * SAMPLE_INTERVAL_MS);
            fleet.run(Fleet::LEADER, command());
        }
        when(&fleet, Fleet::LEADER, command()).then([]);
        let samples = &fleet.state().store_points().get(SOURCE).expect("a store point").inventory.samples;
        assert!((88 + 8..=90 + 9).contains(&samples.len()), "{} samples", samples.len());
    }

    fn policy_has_limits() {
        let (fleet, destination) = (an_archive(), Fleet::DESTINATION);
        let set = |policy| when(&fleet, ADMINISTRATOR, destination::Command::SetArchivePolicy { destination, policy });
        let policy = Policy { cold_days: 0, ..Policy::default() };
        set(policy).then([destination::Event::ArchivePolicySet { destination, policy }.into()]);
        set(Policy::default()).then([]);
        set(Policy { cold_days: u32::MAX, ..policy }).refused("invalid_field");
        set(Policy { move_timeout_seconds: 0, ..policy }).refused("invalid_field");
    }

    fn deactivation_can_be_undone_until_the_deletion() {
        let fleet = an_archive();
        when(&fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("archive_in_use");
        when(&fleet, ADMINISTRATOR, device::Command::Deactivate { device: DEVICE }).then([
            device::Event::Deactivated { device: DEVICE }.into(),
            status_changed(Status::Cold { until: fleet.now.plus_ms(365 * DAY_MS) }),
        ]);
        when(&an_overdue_archive(), ADMINISTRATOR, device::Command::Reactivate { device: DEVICE })
            .then([device::Event::Reactivated { device: DEVICE }.into(), status_changed(Status::Active)]);
    }

    fn deletion_waits_for_the_store_point() {
        let mut fleet = an_overdue_archive();
        let home = fleet.archive(ARCHIVE).home;
        when(&fleet, Fleet::LEADER, advance()).then([archive::Event::DeletionRequested { archive: ARCHIVE, home }.into()]);
        fleet.set_condition(SOURCE, MISSING);
        when(&fleet, Fleet::LEADER, advance()).then([]).returns(Effect::Unchanged, ObjectRef::Cluster);
        fleet.run(ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE });
        when_reported(&fleet, FIRST, [Report::Deleted { copy: home.copy }])
            .then([archive::Event::Removed { archive: ARCHIVE, server: FIRST }.into()]);
    }

    /// The device may have been reactivated in the lost history.
    fn new_epoch_restarts_the_last_period() {
        let mut fleet = an_overdue_archive();
        restore(&mut fleet);
        when(&fleet, Fleet::LEADER, advance()).then([]);
        assert_eq!(fleet.archive(ARCHIVE).status, Status::Expired { until: fleet.now.plus_ms(20 * DAY_MS) });
    }

    fn deletions_wait_for_a_busy_server() {
        let mut fleet = an_overdue_archive();
        for _ in 0..TASKS_MAX {
            let device = fleet.add_device();
            fleet.place(device, SOURCE);
        }
        when(&fleet, Fleet::LEADER, advance()).then([]);
        when(&fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("server_busy");
    }

    fn only_an_unreadable_store_point_is_abandoned() {
        when(&an_archive(), ADMINISTRATOR, store_point::Command::Abandon { store_point: SOURCE }).refused("store_point_readable");
    }

    fn lost_archive_outlives_its_destination() {
        let mut fleet = Fleet::new(1, 1);
        fleet.add_archive(SOURCE, 100);
        fleet.set_condition(SOURCE, MISSING);
        fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: SOURCE });
        fleet.run(ADMINISTRATOR, server::Command::Remove { server: FIRST });
        fleet.run(ADMINISTRATOR, destination::Command::Remove { destination: Fleet::DESTINATION });
        when(&fleet, Fleet::LEADER, advance()).then([status_changed(Status::Lost { until: fleet.now.plus_ms(20 * DAY_MS) })]);
    }

    fn largest_batches_fit_into_a_decision() {
        let mut fleet = Fleet::new(2, 1);
        let archives: Vec<_> = (0..REPORTS_MAX).map(|_| fleet.add_archive(SOURCE, 100)).collect();
        let advanced = archives[..ADVANCED_MAX as usize].to_vec();
        for archive in &advanced {
            fleet.start_move(*archive, TARGET);
        }
        // The longest event, and then the most events: the alert gets worse, and has another reason.
        for damage in [Damage::Objects { count: u64::MAX, first: "🗄".repeat(1_000) }, Damage::Missing] {
            let report = |id: &ArchiveId| Report::Integrity { copy: fleet.archive(*id).home.copy, damage: Some(damage.clone()) };
            let reports = archives.iter().map(report).collect();
            fleet.run(Actor::Server(FIRST), archive::Command::Report { server: FIRST, reports });
        }
        fleet.set_condition(SOURCE, MISSING);
        fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: SOURCE });
        let decision = fleet.submit(Fleet::LEADER, archive::Command::Advance { archives: advanced });
        assert_eq!(decision.events.len(), 3 * ADVANCED_MAX as usize);
        assert_eq!(invariants::violations(fleet.state()), []);
        let too_many = when_reported(&fleet, FIRST, vec![Report::DeviceAddress(None); REPORTS_MAX as usize + 1]);
        too_many.refused("invalid_field").for_field("reports", FieldFault::TooMany { entries_max: REPORTS_MAX });
    }
}
