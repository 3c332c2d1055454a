//! Tests of raising the floor of the journal.

use std::sync::Arc;

use bursar_domain::{Hash, Revision, State};
use bursar_storage::engine::{Engine, MemoryEngine, Space};
use bursar_storage::ledger::{Applied, BelowFloor, Checkpoint, InstallError, Installer, Ledger, StateAtError};
use bytes::Bytes;

use crate::common::history_builder::{Decided, history, last};
use crate::common::test_entries::{bulk, edits};
use crate::common::{FailingEngine, Replica, contents, generations, journal_of, on_every_engine};
use crate::support::{Fixture, HookedEngine};

on_every_engine! {
    only_records_below_the_floor_are_deleted
    floor_is_never_lowered
}

/// The revisions of the stored records.
fn stored_revisions(engine: &dyn Engine) -> Vec<u64> {
    let number = |key: Bytes| u64::from_be_bytes(key.as_ref().try_into().expect("a revision"));
    contents(engine, Space::Journal).into_iter().map(|(key, _)| number(key)).collect()
}

/// Commits a history, writes a checkpoint at its end, and raises the floor to the end of its first `count` decisions.
fn with_raised_floor(replica: &mut Replica, history: &[Decided], count: usize) -> Revision {
    replica.commit(history);
    replica.checkpoint();
    let floor = history[count - 1].applied.revision;
    replica.ledger.raise_floor(floor).expect("raise floor");
    floor
}

/// Checks a ledger without the first `count` decisions of its history.
fn assert_begins_after(ledger: &Ledger, history: &[Decided], count: usize) {
    let (deleted, kept) = history.split_at(count);
    let floor = last(deleted).applied.revision;
    assert_eq!(ledger.floor(), floor);
    for below in [Revision::ZERO, Revision(floor.0 - 1)] {
        assert_eq!(ledger.records(below, Revision(u64::MAX), 100_000), Ok(Vec::new()));
        assert_eq!(ledger.hash_at(below), Ok(None));
        assert_eq!(ledger.state_at(below).err(), Some(StateAtError::BelowFloor(BelowFloor { asked: below, floor })));
    }
    let records = ledger.records(floor, Revision(u64::MAX), usize::MAX).expect("valid journal");
    assert_eq!(records.into_iter().map(|record| record.bytes).collect::<Vec<_>>(), journal_of(kept));
    for decided in &history[count - 1..] {
        let revision = decided.applied.revision;
        let state = ledger.state_at(revision).expect("the revision exists");
        assert_eq!((state.head(), state.digest()), (decided.state.head(), decided.state.digest()), "{revision}");
        assert_eq!(ledger.hash_at(revision), Ok(Some(decided.state.head())));
    }
    let verified = ledger.verify(&mut |_| {}).expect("valid ledger");
    assert_eq!((verified.revision, verified.records), (last(history).applied.revision, journal_of(kept).len() as u64));
}

fn only_records_below_the_floor_are_deleted<F: Fixture>() {
    let fixture = F::create();
    let history = history(&edits(20));
    let mut replica = Replica::make(fixture.engine());
    let floor = with_raised_floor(&mut replica, &history, 10);
    assert_begins_after(&replica.ledger, &history, 10);
    assert_eq!(
        stored_revisions(&*fixture.engine()).first(),
        Some(&floor.next().0),
        "the records below the floor must be deleted"
    );
    assert_eq!(generations(&*fixture.engine()), 2, "the current checkpoint and the base");
    drop(replica);

    let fixture = fixture.reopen();
    let replica = Replica::open(fixture.engine()).expect("valid ledger");
    replica.assert_state_at(last(&history));
    assert_begins_after(&replica.ledger, &history, 10);
}

fn floor_is_never_lowered<F: Fixture>() {
    let fixture = F::create();
    let history = history(&edits(20));
    let mut replica = Replica::make(fixture.engine());
    let older = with_raised_floor(&mut replica, &history, 5);
    replica.ledger.raise_floor(replica.ledger.head()).expect("raise floor");
    replica.ledger.raise_floor(older).expect("raise floor");
    assert_begins_after(&replica.ledger, &history, history.len());
    assert_eq!((stored_revisions(&*fixture.engine()), generations(&*fixture.engine())), (Vec::new(), 2));
    drop(replica);

    let fixture = fixture.reopen();
    let replica = Replica::open(fixture.engine()).expect("valid ledger");
    replica.assert_state_at(last(&history));
    assert_begins_after(&replica.ledger, &history, history.len());
}

#[test]
fn interrupted_raise_of_the_floor_is_recovered() {
    let history = history(&bulk(20));
    let (mut replica, engine) = Replica::in_memory();
    replica.commit(&history[..10]);
    replica.checkpoint();
    replica.commit(&history[10..]);
    replica.ledger.sync().expect("sync");
    let counted = FailingEngine::over(engine.crash());
    let opened = Replica::open(counted.clone()).expect("valid ledger");
    let (opening, checkpoint) = (counted.operations(), opened.ledger.latest_checkpoint());
    assert_eq!(checkpoint.map(|checkpoint| checkpoint.manifest().floor), Some(Revision::ZERO));
    let mut floors = Vec::new();
    for nth in 1.. {
        let disk = engine.crash();
        let opened = Replica::open(FailingEngine::failing_at(opening + nth, disk.clone())).expect("opening succeeds");
        let outcome = opened.ledger.raise_floor(history[9].applied.revision);
        for left in [disk.crash(), disk.crash_keeping(usize::MAX)] {
            let recovered = Replica::open(Arc::new(left.clone())).expect("recovery succeeds");
            recovered.assert_state_at(last(&history));
            let floor = recovered.ledger.floor();
            assert_eq!(stored_revisions(&left).first(), Some(&floor.next().0), "the journal must start directly after the floor");
            assert!(outcome.is_err() || floor > Revision::ZERO, "a reported change must be durable");
            floors.push(floor);
        }
        if outcome.is_ok() {
            break;
        }
    }
    floors.dedup();
    assert_eq!(floors.first(), Some(&Revision::ZERO));
    assert_eq!(floors.last(), Some(&history[9].applied.revision));
}

#[test]
fn older_checkpoint_handle_keeps_its_records() {
    let history = history(&edits(10));
    let (mut sender, engine) = Replica::in_memory();
    sender.commit(&history[..8]);
    let before = sender.checkpoint();
    sender.ledger.raise_floor(sender.ledger.head()).expect("raise floor");
    assert_eq!(sender.ledger.floor(), history[7].applied.revision);
    assert_eq!(stored_revisions(&engine).first(), Some(&1), "the records are in use");

    let (receiver, _) = Replica::in_memory();
    install(&before, &receiver.ledger).expect("install");
    assert_eq!(receiver.journal_after(Revision::ZERO), journal_of(&history[..8]));

    drop(before);
    sender.commit(&history[8..]);
    sender.checkpoint();
    assert_eq!(stored_revisions(&engine).first(), Some(&history[7].applied.revision.next().0));
}

fn fill(installer: &mut Installer, checkpoint: &Checkpoint) -> Result<(), InstallError> {
    let (head, _) = installer.missing_records();
    for (number, chunk) in (0..).zip(checkpoint.chunks(head)) {
        installer.put_chunk(number, chunk.expect("valid sender"))?;
    }
    let records = checkpoint.records(head, usize::MAX).expect("valid sender");
    installer.put_records(&records.into_iter().map(|record| record.bytes).collect::<Vec<_>>())
}

fn install(checkpoint: &Checkpoint, ledger: &Ledger) -> Result<(), InstallError> {
    let mut installer = ledger.installer(checkpoint.manifest().clone())?;
    fill(&mut installer, checkpoint)?;
    installer.finish().map(drop)
}

/// The snapshot of a ledger without the first `count` decisions of its history.
fn snapshot_after(history: &[Decided], count: usize) -> Checkpoint {
    let (mut sender, _) = Replica::in_memory();
    with_raised_floor(&mut sender, history, count);
    sender.ledger.latest_checkpoint().expect("a checkpoint exists")
}

#[test]
fn only_nodes_below_the_floor_receive_the_base() {
    let history = history(&edits(10));
    let checkpoint = snapshot_after(&history, 6);
    for own in [0, 5, 6] {
        let (mut receiver, engine) = Replica::in_memory();
        receiver.commit(&history[..own]);
        install(&checkpoint, &receiver.ledger).expect("install");
        let reopened = Replica::open(Arc::new(engine.crash())).expect("valid ledger");
        reopened.assert_state_at(last(&history));
        if own == 6 {
            assert_eq!(receiver.journal_after(Revision::ZERO), journal_of(&history));
            continue;
        }
        assert_eq!(stored_revisions(&engine).first(), Some(&checkpoint.manifest().floor.next().0));
        for ledger in [&receiver.ledger, &reopened.ledger] {
            assert_begins_after(ledger, &history, 6);
            assert_eq!(ledger.latest_checkpoint().expect("a checkpoint exists").manifest(), checkpoint.manifest());
        }
    }
}

#[test]
fn commits_can_pass_the_floor_during_an_install() {
    let history = history(&edits(10));
    let checkpoint = snapshot_after(&history, 6);
    for committed in [4, 8] {
        let (mut receiver, engine) = Replica::in_memory();
        let mut installer = receiver.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
        receiver.commit(&history[..committed]);
        fill(&mut installer, &checkpoint).expect("valid snapshot");
        installer.finish().expect("install");
        assert_begins_after(&Replica::open(Arc::new(engine)).expect("valid ledger").ledger, &history, 6);
    }
}

#[test]
fn invalid_base_is_rejected_without_effect() {
    let history = history(&edits(10));
    let checkpoint = snapshot_after(&history, 6);
    let mut manifest = checkpoint.manifest().clone();
    manifest.base.as_mut().expect("the floor was raised").digest = manifest.digest;
    let (receiver, _) = Replica::in_memory();
    let mut installer = receiver.ledger.installer(manifest).expect("the snapshot is needed");
    fill(&mut installer, &checkpoint).expect("valid chunks and records");
    let error = installer.finish().expect_err("the digest differs");
    assert!(error.to_string().starts_with("the snapshot's base was rejected") && !error.stops_the_node(), "{error}");
    assert_eq!((receiver.ledger.floor(), receiver.ledger.head()), (Revision::ZERO, Revision::ZERO));
}

#[test]
fn interrupted_install_of_a_base_is_atomic() {
    let history = history(&edits(10));
    let checkpoint = snapshot_after(&history, 6);
    let (mut receiver, engine) = Replica::in_memory();
    receiver.commit(&history[..3]);
    receiver.checkpoint();
    let counted = FailingEngine::over(engine.crash());
    Replica::open(counted.clone()).expect("valid ledger");
    for nth in 1.. {
        let disk = engine.crash();
        let opened =
            Replica::open(FailingEngine::failing_at(counted.operations() + nth, disk.clone())).expect("opening succeeds");
        let outcome = install(&checkpoint, &opened.ledger);
        for left in [disk.crash(), disk.crash_keeping(usize::MAX)] {
            let recovered = Replica::open(Arc::new(left)).expect("recovery succeeds");
            let is_old = outcome.is_err() && recovered.ledger.floor() == Revision::ZERO;
            recovered.assert_state_at(if is_old { &history[2] } else { last(&history) });
        }
        if outcome.is_ok() {
            break;
        }
    }
}

#[test]
fn history_outlasts_a_raise_and_starts_another_ledger() {
    let history = history(&edits(10));
    let (mut replica, _) = Replica::in_memory();
    let floor = with_raised_floor(&mut replica, &history, 6);
    let held = replica.ledger.history();
    replica.ledger.raise_floor(replica.ledger.head()).expect("raise floor");
    let records = held.records(floor, replica.ledger.head(), usize::MAX).expect("valid journal");
    assert_eq!(records.into_iter().map(|record| record.bytes).collect::<Vec<_>>(), journal_of(&history[6..]));
    assert_eq!(held.base_items(1), Ok(Vec::new()));
    let base = State::import(held.base_items(0).expect("valid base")).expect("a state in one chunk");

    let (restored, engine) = Replica::in_memory();
    restored.ledger.start_at(&base).expect("write the base");
    for decided in &history[6..] {
        restored.ledger.commit(&decided.records, &Applied { position: None, ..decided.applied.clone() }).expect("commit");
    }
    assert_begins_after(&restored.ledger, &history, 6);
    assert_begins_after(&Replica::open(Arc::new(engine)).expect("valid ledger").ledger, &history, 6);
}

#[cfg(feature = "rocksdb")]
#[test]
fn rocksdb_frees_the_space_of_deleted_records() {
    use bursar_storage::engine::{Profile, RocksEngine};

    let folder = tempfile::tempdir().expect("a temporary directory");
    let path = folder.path().join("ledger");
    let size = || -> u64 {
        let files = std::fs::read_dir(&path).expect("the database").flatten();
        files.filter(|file| file.path().extension().is_some()).filter_map(|file| Some(file.metadata().ok()?.len())).sum()
    };
    let mut replica = Replica::make(Arc::new(RocksEngine::create(&path, Profile::Ledger).expect("create database")));
    replica.commit(&history(&bulk(100)));
    replica.checkpoint();
    let before = size();
    replica.ledger.raise_floor(replica.ledger.head()).expect("raise floor");
    drop(replica);
    assert!(size() < before / 4, "{before} bytes before, {} after", size());
}

#[test]
fn raising_the_floor_during_a_read_is_not_damage() {
    type Read = fn(&Ledger) -> bool;
    let reads: [Read; 3] = [
        |ledger| ledger.records(Revision::ZERO, Revision(9), 100).expect("no damage").is_empty(),
        |ledger| ledger.hash_at(Revision(1)).expect("no damage").is_none(),
        // The data is kept until the read is complete.
        |ledger| ledger.state_at(Revision(1)).expect("no damage").revision() == Revision(1),
    ];
    for read in reads {
        let history = history(&edits(10));
        let disk = MemoryEngine::new();
        let mut replica = Replica::make(Arc::new(disk.clone()));
        replica.commit(&history);
        replica.checkpoint();
        drop(replica);
        let engine = HookedEngine::over(disk);
        let ledger = Replica::open(Arc::<HookedEngine>::clone(&engine)).expect("valid ledger").ledger;
        let raising = ledger.clone();
        engine.before_scan.once(move || raising.raise_floor(raising.head()).expect("raise floor"));
        assert!(read(&ledger));
        assert_ne!(ledger.hash_at(ledger.floor()), Ok(Some(Hash::ZERO)));
    }
}

#[test]
fn missing_base_or_first_record_is_reported() {
    let history = history(&edits(10));
    let (mut replica, engine) = Replica::in_memory();
    with_raised_floor(&mut replica, &history, 6);
    let base = contents(&engine, Space::Checkpoints).pop().expect("the base is the last generation").0.slice(..8);
    let lost = engine.crash_keeping(usize::MAX);
    let mut batch = bursar_storage::engine::Batch::new();
    batch.delete_range(Space::Checkpoints, base.clone(), [&base[..7], &[base[7] + 1]].concat());
    lost.write(&batch).expect("write");
    let error = Replica::open(Arc::new(lost)).err().expect("the base is missing").to_string();
    assert!(error.contains("manifest of checkpoint") && error.contains("missing"), "{error}");

    let first = engine.crash_keeping(usize::MAX);
    let key = stored_revisions(&first)[0].to_be_bytes().to_vec();
    let mut batch = bursar_storage::engine::Batch::new();
    batch.delete_range(Space::Journal, key.clone(), [key, vec![0]].concat());
    first.write(&batch).expect("write");
    let error = Replica::open(Arc::new(first)).err().expect("the first record is missing").to_string();
    assert!(error.contains("the record is missing"), "{error}");
}
