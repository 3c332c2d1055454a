//! Moves, their fences and their leftover copies.

use bursar_domain::{
    Effect, Event, Hash, MoveId, Rejection, ServerId, State,
    archive::{self, Damage, Generation, Report, Size},
    archive_move::{Command, End, Event as MoveEvent, Failure, Progress, Proposed, Reason, Stage, digest_with_damage},
    device,
    encoding::{decode, encode},
    invariants::{self, Violation},
    store_point::{self, Quota, Unsuitable},
};
use bursar_testing::Fleet;

use super::{
    archives::{ARCHIVE, DEVICE, SOURCE, TARGET, an_archive, restore, when, when_reported},
    fleet::{DESTINATION, FIRST, MISSING, SECOND},
    notation::*,
};

const MOVE: MoveId = MoveId(1);
const VERIFIED: Stage = Stage::Verified { digest: Fleet::DIGEST };
const CONFIRMED: Progress = Progress::Confirmed { digest: Fleet::DIGEST };
const SIZE: Size = Size { bytes: 120, objects: 2 };
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// A move from the first server to the second.
fn a_move(stage: Stage) -> Fleet {
    let mut fleet = an_archive();
    fleet.start_move(ARCHIVE, TARGET);
    fleet.advance_move(MOVE, stage);
    fleet
}

fn report(fleet: &Fleet, progress: Progress) -> Report {
    Report::Move { id: MOVE, generation: fleet.archive_move(MOVE).generation(), progress }
}

fn when_progress(fleet: &Fleet, server: ServerId, progress: Progress) -> When {
    when_reported(fleet, server, [report(fleet, progress)])
}

fn when_cleaned(fleet: &Fleet) -> When {
    when(fleet, Fleet::LEADER, Command::Clean { moves: vec![MOVE] })
}

fn move_ended(end: End, keeps_copy: bool) -> Event {
    MoveEvent::Ended { id: MOVE, destination: DESTINATION, end, keeps_copy }.into()
}

fn switched(fleet: &Fleet) -> Event {
    let (home, cleanup_at) = (fleet.archive_move(MOVE).route.to, fleet.now.plus_ms(HOUR_MS));
    MoveEvent::Switched { id: MOVE, archive: ARCHIVE, destination: DESTINATION, home, cleanup_at }.into()
}

fn cleanup_requested(fleet: &Fleet) -> Event {
    let row = fleet.archive_move(MOVE);
    MoveEvent::CleanupRequested { id: MOVE, leftover: row.leftover(), generation: row.generation() }.into()
}

fn fence(fleet: &Fleet) -> Generation {
    fleet.archive(ARCHIVE).fence(fleet.state())
}

rules! {
    fn plan_skips_entries_that_do_not_fit() {
        let proposed = Proposed { archive: ARCHIVE, from: SOURCE, to: TARGET, reason: Reason::Balance };
        let moves = vec![Proposed { from: TARGET, reason: Reason::Drain, ..proposed }, proposed, proposed];
        let route = a_move(Stage::Planned).archive_move(MOVE).route;
        let planned = MoveEvent::Planned { id: MOVE, archive: ARCHIVE, destination: DESTINATION, route, reason: Reason::Balance };
        when(&an_archive(), Fleet::LEADER, Command::Plan { moves }).then([planned.into()]);
    }

    fn move_needs_a_readable_archive_at_rest() {
        let create = || Command::Create { archive: ARCHIVE, to: TARGET };
        when(&a_move(VERIFIED), ADMINISTRATOR, create()).refused("archive_moving");
        let mut fleet = an_archive();
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        when(&fleet, ADMINISTRATOR, create()).refused("archive_unavailable");
        fleet.set_damage(ARCHIVE, None);
        fleet.set_condition(SOURCE, MISSING);
        when(&fleet, ADMINISTRATOR, create()).refused("archive_unavailable");
        fleet.set_condition(SOURCE, store_point::Report::Offline(store_point::OfflineReason::ReadOnly));
        fleet.run(ADMINISTRATOR, create());
    }

    fn target_needs_room_after_the_active_moves() {
        let mut fleet = a_move(Stage::Planned);
        let archive = fleet.add_archive(SOURCE, 100);
        let is_refused = |fleet: &Fleet, to, reason| {
            let refused = when(fleet, ADMINISTRATOR, Command::Create { archive, to }).refused("store_point_unsuitable");
            refused.because(Rejection::StorePointUnsuitable { store_point: to, reason });
        };
        fleet.set_space(TARGET, 1_000, 200);
        is_refused(&fleet, TARGET, Unsuitable::FreeSpaceLimit);
        let change = store_point::Change { quota: Some(Quota::Bytes(199)), ..Default::default() };
        fleet.run(ADMINISTRATOR, store_point::Command::Edit { store_point: TARGET, change });
        is_refused(&fleet, TARGET, Unsuitable::QuotaReached);
        let destination = fleet.add_destination();
        let server = fleet.add_server(destination);
        let elsewhere = fleet.add_store_point(server);
        is_refused(&fleet, elsewhere, Unsuitable::OtherDestination);
    }

    fn each_step_counts_only_from_its_server() {
        let fleet = a_move(Stage::Planned);
        let (copied, verified) = (Progress::Copied { bytes: 0 }, Progress::Verified { digest: Fleet::DIGEST, size: SIZE });
        when_reported(&fleet, FIRST, [copied, verified, CONFIRMED].map(|progress| report(&fleet, progress))).then([]);
        let repeated = [copied, copied, verified, verified, copied, CONFIRMED, Progress::Cleaned];
        when_reported(&fleet, SECOND, repeated.map(|progress| report(&fleet, progress))).then([
            MoveEvent::Copying { id: MOVE, bytes: 0 }.into(),
            MoveEvent::Verified { id: MOVE, destination: DESTINATION, digest: Fleet::DIGEST, size: SIZE }.into(),
        ]);
        let mut fleet = a_move(VERIFIED);
        let third = fleet.add_server(DESTINATION);
        when_progress(&fleet, third, Progress::Failed(Failure::TargetFull)).then([]);
        when_reported(&fleet, FIRST, [Report::Move { id: MOVE, generation: fleet.state().cursor(), progress: CONFIRMED }]).then([]);
        when_progress(&fleet, FIRST, CONFIRMED).then([switched(&fleet)]);
    }

    fn size_of_the_former_home_is_dropped_with_the_switch() {
        let fleet = a_move(VERIFIED);
        let size = Report::Size { copy: fleet.archive(ARCHIVE).home.copy, size: SIZE };
        when_reported(&fleet, FIRST, [size, report(&fleet, CONFIRMED)]).then([switched(&fleet)]);
    }

    fn switch_and_end_exclude_each_other() {
        let differing = when_progress(&a_move(VERIFIED), FIRST, Progress::Confirmed { digest: Hash::ZERO });
        differing.then([move_ended(End::Failed(Failure::DigestMismatch), false)]);
        when_progress(&a_move(Stage::Ended(End::Cancelled)), FIRST, CONFIRMED).then([]);
        let fleet = a_move(Stage::Switched);
        when(&fleet, ADMINISTRATOR, Command::Cancel { id: MOVE }).refused("move_switched");
        when(&fleet, Fleet::LEADER, Command::End { moves: vec![(MOVE, End::Obsolete)] }).then([]);
        when_progress(&fleet, SECOND, Progress::Failed(Failure::TargetUnavailable)).then([]);
    }

    fn move_of_a_former_epoch_keeps_both_copies() {
        let mut fleet = a_move(VERIFIED);
        restore(&mut fleet);
        when_progress(&fleet, FIRST, CONFIRMED).then([]);
        when(&fleet, ADMINISTRATOR, Command::Cancel { id: MOVE }).then([move_ended(End::Cancelled, true)]);
        fleet.advance_move(MOVE, Stage::Ended(End::Failed(Failure::Restored)));
        when_cleaned(&fleet).then([]);
    }

    /// A server accepts a write if the seal of the copy is below the fence of the ticket.
    fn seal_stops_all_tickets_until_its_move_has_ended() {
        let mut fleet = an_archive();
        let before = fence(&fleet);
        fleet.start_move(ARCHIVE, TARGET);
        fleet.advance_move(MOVE, VERIFIED);
        let seal = fleet.archive_move(MOVE).generation();
        assert!(before <= seal && fence(&fleet) <= seal);
        fleet.run(ADMINISTRATOR, Command::Cancel { id: MOVE });
        let between = fence(&fleet);
        assert!(seal < between);
        let next = fleet.start_move(ARCHIVE, TARGET);
        assert!(seal < fence(&fleet), "the seal of the first move must not stop writes during the second");
        assert!(between <= fleet.archive_move(next).generation());
    }

    fn fence_after_a_restore_is_above_lost_seals() {
        let mut backup = an_archive();
        let mut lost = backup.clone();
        for _ in 0..20 {
            lost.add_device();
        }
        lost.start_move(ARCHIVE, TARGET);
        restore(&mut backup);
        assert!(backup.state().revision() < lost.state().revision());
        assert!(lost.archive_move(MOVE).generation() < fence(&backup));
    }

    fn cleanup_follows_the_delay_and_the_request() {
        let mut fleet = a_move(Stage::Switched);
        fleet.wait_ms(HOUR_MS - 1);
        when_cleaned(&fleet).then([]);
        when_progress(&fleet, FIRST, Progress::Cleaned).then([]);
        when(&fleet, Fleet::LEADER, Command::Forget { moves: vec![MOVE] }).then([]);
        fleet.wait_ms(1);
        when_cleaned(&fleet).then([cleanup_requested(&fleet)]);
        fleet.run(Fleet::LEADER, Command::Clean { moves: vec![MOVE] });
        when_progress(&fleet, SECOND, Progress::Cleaned).then([]);
        when_progress(&fleet, FIRST, Progress::Cleaned).then([MoveEvent::Cleaned { id: MOVE, server: FIRST }.into()]);
        let forget = when(&a_move(Stage::Cleaned), Fleet::LEADER, Command::Forget { moves: vec![MOVE, MoveId(9)] });
        forget.then([MoveEvent::Forgotten { moves: vec![MOVE] }.into()]);
    }

    fn verified_copy_outlives_a_source_in_doubt() {
        for progress in [Progress::Failed(Failure::SourceDamaged), Progress::Confirmed { digest: Hash::ZERO }] {
            let mut fleet = a_move(VERIFIED);
            fleet.report(FIRST, report(&fleet, progress));
            when_cleaned(&fleet).then([]);
            fleet.wait_ms(HOUR_MS);
            when_cleaned(&fleet).then([cleanup_requested(&fleet)]);
        }
    }

    fn only_a_drain_switches_to_a_copy_that_lacks_lost_objects() {
        let damage = Some(Damage::Objects { count: 1, first: "a".into() });
        for (reason, damage, switches) in [(Reason::Drain, &damage, true), (Reason::Drain, &None, false), (Reason::Balance, &damage, false)] {
            let mut fleet = an_archive();
            let moves = vec![Proposed { archive: ARCHIVE, from: SOURCE, to: TARGET, reason }];
            fleet.run(Fleet::LEADER, Command::Plan { moves });
            fleet.set_damage(ARCHIVE, damage.clone());
            fleet.report(SECOND, report(&fleet, Progress::Verified { digest: digest_with_damage(Fleet::DIGEST), size: SIZE }));
            fleet.report(FIRST, report(&fleet, CONFIRMED));
            let expected = if switches { Stage::Switched } else { Stage::Ended(End::Failed(Failure::SourceDamaged)) };
            assert_eq!(fleet.archive_move(MOVE).stage, expected);
            assert_eq!(fleet.state().archives().get(ARCHIVE).map(|row| &row.damage), Some(damage));
        }
    }

    fn failed_drains_of_a_damaged_archive_do_not_pile_up() {
        for (bytes, attempts) in [(0, 10), (SIZE.bytes, 2)] {
            let mut fleet = an_archive();
            fleet.set_size(ARCHIVE, SIZE.bytes);
            fleet.set_damage(ARCHIVE, Some(Damage::Objects { count: 1, first: "a".into() }));
            for id in (1..=11).map(MoveId) {
                let moves = vec![Proposed { archive: ARCHIVE, from: SOURCE, to: TARGET, reason: Reason::Drain }];
                fleet.run(Fleet::LEADER, Command::Plan { moves });
                let Some(generation) = fleet.state().moves().get(id).map(|row| row.generation()) else { break };
                for progress in [Progress::Copied { bytes }, Progress::Failed(Failure::TargetFull)] {
                    fleet.report(SECOND, Report::Move { id, generation, progress });
                }
            }
            assert_eq!(fleet.state().moves().iter().count(), attempts);
        }
    }

    fn shorter_cleanup_delay_applies_to_earlier_moves() {
        let mut fleet = a_move(Stage::Switched);
        let policy = archive::Policy { cleanup_delay_seconds: 0, ..Default::default() };
        fleet.run(ADMINISTRATOR, bursar_domain::destination::Command::SetArchivePolicy { destination: DESTINATION, policy });
        when_cleaned(&fleet).then([cleanup_requested(&fleet)]);
    }

    fn restore_restarts_the_cleanup_delay() {
        let mut fleet = a_move(Stage::Switched);
        fleet.wait_ms(HOUR_MS);
        restore(&mut fleet);
        when_cleaned(&fleet).then([]);
        fleet.wait_ms(HOUR_MS);
        when_cleaned(&fleet).then([cleanup_requested(&fleet)]);
    }

    fn leftover_is_kept_while_the_home_is_in_doubt() {
        let mut fleet = a_move(Stage::Switched);
        fleet.wait_ms(HOUR_MS);
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        when_cleaned(&fleet).then([]);
        fleet.set_damage(ARCHIVE, None);
        fleet.set_condition(TARGET, MISSING);
        when_cleaned(&fleet).then([]);
        fleet.set_condition(TARGET, store_point::Report::Online);
        when_cleaned(&fleet).then([cleanup_requested(&fleet)]);
    }

    fn leftover_on_an_abandoned_store_point_is_forgotten() {
        let mut fleet = a_move(Stage::Switched);
        fleet.set_condition(SOURCE, MISSING);
        fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: SOURCE });
        when_cleaned(&fleet).then([MoveEvent::Cleaned { id: MOVE, server: FIRST }.into()]);
    }

    fn deletion_ends_the_move() {
        let mut fleet = a_move(VERIFIED);
        fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: DEVICE });
        let requested = archive::Event::DeletionRequested { archive: ARCHIVE, home: fleet.archive(ARCHIVE).home };
        let purge = when(&fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE });
        purge.then([move_ended(End::Obsolete, false), requested.into()]).returns(Effect::Changed, ARCHIVE);
    }
}

#[test]
fn invariants_detect_a_home_that_would_be_deleted() {
    let fleet = a_move(Stage::Switched);
    let home = fleet.archive_move(MOVE).route.from;
    let items = fleet.state().export().map(|item| match decode::<archive::Archive>(&item) {
        Ok(archive) => encode(&archive::Archive { home, ..archive }),
        Err(_) => item,
    });
    let problem = "has the home of its archive as its leftover copy";
    let state = State::import(items).expect("valid export");
    assert_eq!(invariants::violations(&state), [Violation::Storage { object: MOVE.into(), problem }]);
}
