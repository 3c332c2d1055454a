//! The model test of the data path: three real servers on simulated disks, without Raft or TLS, beside a reference model.
//!
//! ```text
//! history ──> run ──┬── fleet ──> machines ──> trap ──> simulated disks
//!                   └── model
//! ```
//!
//! A history has only what a device, an operator or a disk can do, and the judge sees only what a device reads and which bytes
//! are on the disks. So the test does not depend on how a copy keeps its books.

mod device;
mod fleet;
mod history;
mod machine;
mod model;
mod run;
mod trap;

use std::{env, ops::Range, time::Instant};

use bursar_testing::scaled;

use history::{Harm, History, Side, Step};
use model::{Client, Object};
use run::run;
use trap::{Effect, Fault};

const PUT: Step = Step::Put(Object::Index, Client::Backup);
const DELETE: Step = Step::Delete(Object::Index, Client::Backup);

/// `BURSAR_TEST_SEEDS=FIRST..END` selects others.
fn seeds(count: u64) -> Range<u64> {
    let Ok(seeds) = env::var("BURSAR_TEST_SEEDS") else { return 0..count };
    let (first, end) = seeds.split_once("..").expect("BURSAR_TEST_SEEDS is FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

/// The shortest history that still fails, with its finding.
fn explain(history: History) -> String {
    let shrunk = history.shrink(|smaller| run(smaller).is_err());
    format!("{shrunk}{}", run(&shrunk).unwrap_err())
}

/// Returns the number of file operations of each step.
fn check(name: &str, history: History) -> Vec<u64> {
    run(&history).unwrap_or_else(|_| panic!("{name}:\n{}", explain(history)))
}

/// Repeats a history with each fault at each file operation of these steps.
fn check_each_fault(name: &str, history: &History, steps: Range<usize>) {
    let operations = check(name, history.clone());
    for index in steps {
        for operation in 0..operations[index] {
            for effect in Effect::ALL {
                check(name, history.with_fault(index, Fault { operation, effect }));
            }
        }
    }
    println!("{name}: {operations:?} file operations");
}

#[test]
fn copies_behave_like_the_model() {
    let seeds = seeds(scaled(300, 10_000));
    let began = Instant::now();
    for seed in seeds.clone() {
        check(&format!("seed {seed}"), History::random(seed, 20).with_random_faults(seed));
    }
    println!("{:.0} histories per second", (seeds.end - seeds.start) as f64 / began.elapsed().as_secs_f64());
}

#[test]
fn restore_points_behave_like_the_model() {
    for seed in seeds(scaled(150, 5_000)) {
        check(&format!("seed {seed}"), History::random(seed, 20).over_weeks(seed).with_random_faults(seed));
    }
}

#[test]
fn restore_point_survives_a_fault_at_each_step() {
    let backup = [PUT, Step::Put(Object::Snapshot, Client::Backup), DELETE, Step::WeekPasses];
    let history = History::of(backup.into_iter().chain([Step::ExpireTrash { until: 4 }, Step::Sync, Step::Move]));
    check_each_fault("mark", &history, 1..2);
    check_each_fault("expiry and pass", &history, 4..6);
}

#[test]
fn model_holds_with_a_fault_at_each_file_operation() {
    for seed in seeds(scaled(2, 25)) {
        check_each_fault(&format!("seed {seed}"), &History::random(seed, 5), 0..5);
    }
}

/// Compares a small backup with its pass after few and after twice as many earlier uploads. Both copies have shards by then.
fn check_work() -> Result<(), String> {
    let operations_after = |uploads: usize| {
        let earlier = [[PUT, DELETE].repeat(uploads), vec![Step::Sync]].concat();
        let backup = [Step::Put(Object::Snapshot, Client::Backup), Step::Sync];
        let operations = check("work", History::of([&earlier[..], &backup].concat()));
        operations[earlier.len()..][..backup.len()].iter().sum::<u64>()
    };
    let few = operations_after(4);
    let many = operations_after(8);
    if many <= few { Ok(()) } else { Err(format!("{many} file operations after eight uploads, but {few} after four")) }
}

#[test]
fn work_follows_the_size_of_the_change() {
    check_work().unwrap();
}

#[test]
fn mirror_gets_a_backup_that_was_rolled_back_before_its_pass() {
    check("rollback", History::of([PUT, Step::RollBack { to: 0 }]));
}

#[test]
fn trash_keeps_a_file_that_a_visible_object_lacks() {
    let until_the_rollback = [PUT, DELETE, Step::SaveDisk(Side::Home), Step::RollBack { to: 1 }];
    let afterwards = [Step::Put(Object::Snapshot, Client::Backup), Step::Sync, Step::RevertDisk, Step::ExpireTrash { until: 5 }];
    check("with a mirror", History::of(until_the_rollback.into_iter().chain(afterwards)));
    let without_a_pass = afterwards.into_iter().filter(|step| !matches!(step, Step::Sync));
    check("without a mirror", History::of(until_the_rollback.into_iter().chain(without_a_pass)));
}

#[test]
fn trash_repairs_unnoticed_damage_before_it_expires() {
    let damage = Step::Damage(Side::Home, Object::Index, Harm::FlipContents);
    check("expiry", History::of([PUT, damage, DELETE, PUT, DELETE, Step::RollBack { to: 2 }, Step::ExpireTrash { until: 5 }]));
}

#[test]
fn expired_file_with_a_damaged_header_repairs_a_later_upload() {
    let until_the_revert = [PUT, Step::SaveDisk(Side::Home), DELETE, PUT, Step::ExpireTrash { until: 3 }, Step::RevertDisk];
    let afterwards = [Step::Damage(Side::Home, Object::Index, Harm::FlipHeader), Step::Verify(Side::Home)];
    check("spare", History::of(until_the_revert.into_iter().chain(afterwards)));
}

#[test]
fn damage_in_the_trash_of_a_former_home_can_be_accepted() {
    let only_in_the_mirror = [PUT, DELETE, Step::Sync, Step::ExpireTrash { until: 3 }, Step::Promote];
    let damage = Step::Damage(Side::Home, Object::Index, Harm::Truncate);
    let afterwards = [damage, Step::Promote, Step::MergeFormerHome, Step::Verify(Side::Home)];
    check("merged trash", History::of(only_in_the_mirror.into_iter().chain(afterwards)));
}

#[test]
fn expired_file_on_an_older_disk_of_the_mirror_protects_no_later_upload() {
    let until_the_expiry = [PUT, DELETE, Step::Sync, Step::ExpireTrash { until: 2 }, Step::SaveDisk(Side::Mirror), Step::Sync];
    let afterwards = [PUT, Step::RevertDisk, Step::Damage(Side::Home, Object::Index, Harm::FlipContents), Step::Move];
    check("expired file", History::of(until_the_expiry.into_iter().chain(afterwards)));
}

#[test]
fn read_error_does_not_hide_an_older_disk() {
    check_each_fault("older disk", &History::of([Step::SaveDisk(Side::Home), PUT, Step::RevertDisk]), 2..3);
}

#[test]
fn error_during_a_start_does_not_hide_an_older_disk() {
    check_each_fault("duplicate", &History::of([Step::SaveDisk(Side::Home), PUT, Step::PowerLoss, Step::RevertDisk]), 2..3);
}

#[test]
fn damaged_header_is_repaired_after_a_power_loss() {
    check("header", History::of([PUT, Step::Damage(Side::Home, Object::Index, Harm::FlipHeader)]));
}

#[test]
fn failed_sync_of_a_new_copy_does_not_undo_a_later_deletion() {
    check_each_fault("deletion", &History::of([Step::Promote, DELETE, PUT, DELETE]), 1..2);
}

#[test]
fn failed_sync_of_an_incoming_copy_loses_no_object() {
    check_each_fault("move", &History::of([PUT, Step::Move, Step::PowerLoss]), 1..2);
}

#[test]
fn leftover_repairs_what_a_merge_could_not_read() {
    check_each_fault("merge", &History::of([PUT, Step::Promote, Step::MergeFormerHome]), 2..3);
}

#[test]
fn mirror_without_a_journal_knows_its_objects_after_a_power_loss() {
    let loss = Step::Damage(Side::Mirror, Object::Index, Harm::Remove);
    check("new", History::of([Step::BeforeUpgrade, PUT, Step::Sync, loss, Step::PowerLoss, Step::Promote]));
    let deletion = [Step::BeforeUpgrade, PUT, Step::Sync, DELETE, Step::Sync];
    check("in the trash", History::of(deletion.into_iter().chain([loss, Step::PowerLoss, Step::Promote])));
}

#[test]
fn merge_of_an_empty_home_is_no_change() {
    let first_merge = [Step::Promote, PUT, Step::Sync, Step::MergeFormerHome];
    check("ancestor", History::of(first_merge.into_iter().chain([Step::Promote, DELETE, Step::MergeFormerHome])));
}

#[test]
fn mirror_learns_of_a_lost_object_whose_hash_is_unknown() {
    let damage = Step::Damage(Side::Home, Object::Index, Harm::FlipHeader);
    check("lost", History::of([PUT, damage, Step::Promote, Step::MergeFormerHome, Step::Sync]));
}

#[test]
fn renamed_object_with_a_damaged_header_keeps_its_hash() {
    let until_the_rollback = [PUT, DELETE, Step::Sync, Step::RollBack { to: 1 }];
    let in_the_mirror = [Harm::FlipHeader, Harm::FlipContents].map(|harm| Step::Damage(Side::Mirror, Object::Index, harm));
    let loss = Step::Damage(Side::Home, Object::Index, Harm::Remove);
    let afterwards = [loss, Step::Sync, Step::PowerLoss, Step::Verify(Side::Home), Step::Sync];
    check("rollback", History::of(until_the_rollback.into_iter().chain(in_the_mirror).chain(afterwards)));
}

#[test]
fn mirror_resumes_no_file_whose_name_a_failed_sync_has_lost() {
    check_each_fault("pass", &History::of([PUT, Step::Sync, Step::Promote, Step::PowerLoss]), 1..2);
}

#[test]
fn mirror_has_a_backup_that_followed_a_rollback_and_a_prune() {
    let offline = [Step::RollBack { to: 1 }, Step::Put(Object::Snapshot, Client::Backup), DELETE];
    let afterwards = [Step::Sync, Step::Promote, Step::RollBack { to: 5 }];
    check("promotion", History::of([PUT, DELETE, Step::Sync].into_iter().chain(offline).chain(afterwards)));
}

#[test]
fn returning_disk_does_not_undo_a_rollback() {
    let rollback = Step::RollBack { to: 0 };
    let unmirrored = Step::Put(Object::Snapshot, Client::Backup);
    check("ancestor", History::of([PUT, Step::Sync, Step::Promote, rollback, Step::MergeFormerHome]));
    check("fork", History::of([PUT, Step::Sync, unmirrored, Step::Promote, rollback, Step::MergeFormerHome]));
    let expiry = Step::ExpireTrash { until: 4 };
    check(
        "older disk",
        History::of([PUT, Step::Sync, Step::SaveDisk(Side::Mirror), rollback, expiry, Step::Sync, Step::RevertDisk]),
    );
}

#[test]
fn clock_that_was_ahead_spoils_no_rollback() {
    check_each_fault(
        "clock",
        &History::of([Step::PutWithClockAhead(Object::Snapshot), PUT, DELETE, Step::RollBack { to: 2 }]),
        0..1,
    );
}

#[test]
fn conversion_keeps_the_past_with_a_fault_at_each_step() {
    let mirrored = [Step::BeforeUpgrade, PUT, Step::Put(Object::Snapshot, Client::Backup), DELETE, PUT, Step::Sync];
    let history = History::of(mirrored.into_iter().chain([DELETE, Step::Upgrade, Step::Sync]));
    check_each_fault("conversion", &history, 7..9);
}

#[test]
fn expired_file_with_a_time_in_the_future_stays_deleted() {
    let deleted = [Step::PutWithClockAhead(Object::Index), DELETE, Step::SaveDisk(Side::Home)];
    check("older disk", History::of(deleted.into_iter().chain([Step::ExpireTrash { until: 2 }, Step::RevertDisk])));
}

#[test]
fn merge_takes_the_trash_of_a_copy_without_a_history() {
    let mirrored = [Step::BeforeUpgrade, PUT, DELETE, Step::Sync];
    check("merge", History::of(mirrored.into_iter().chain([Step::Promote, Step::Promote, Step::MergeFormerHome])));
}

#[test]
fn merge_hides_objects_if_the_home_can_repair_what_is_lost() {
    let uploaded_again = [PUT, Step::SaveDisk(Side::Home), Step::Sync, DELETE, PUT];
    check("merge", History::of(uploaded_again.into_iter().chain([Step::RevertDisk, Step::Promote, Step::MergeFormerHome])));
}
