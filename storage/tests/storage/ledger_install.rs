//! Tests of installing snapshots: only missing records are sent, and an install is atomic.

use std::sync::Arc;

use bursar_domain::{Digest, Revision};
use bursar_storage::engine::{Engine, MemoryEngine, Space};
use bursar_storage::envelope::{self, HEADER_BYTES, Kind};
use bursar_storage::ledger::{Applied, Checkpoint, InstallError, Installer, Ledger, Manifest};
use bytes::Bytes;

use crate::common::history_builder::{Decided, HistoryBuilder, continued, history, last};
use crate::common::test_entries::{TestCommand, TestEntry, bulk, edits};
use crate::common::{FailingEngine, Replica, contents, generations, journal_of};

/// The size of the records in one message.
const MESSAGE_BYTES: usize = 40_000;

/// The transferred data.
#[derive(Debug, Default, PartialEq, Eq)]
struct Sent {
    chunks: u32,
    records: u64,
}

/// Sends a checkpoint, and the journal records that the receiver lacks.
fn send(checkpoint: &Checkpoint, installer: &mut Installer) -> Result<Sent, InstallError> {
    let mut sent = Sent::default();
    for chunk in checkpoint.chunks(Revision::ZERO) {
        installer.put_chunk(sent.chunks, chunk.expect("valid sender"))?;
        sent.chunks += 1;
    }
    let (mut reached, upto) = installer.missing_records();
    while reached < upto {
        let records = checkpoint.records(reached, MESSAGE_BYTES).expect("valid sender");
        reached = records.last().expect("the journal continues").revision;
        sent.records += records.len() as u64;
        installer.put_records(&records.into_iter().map(|record| record.bytes).collect::<Vec<_>>())?;
    }
    Ok(sent)
}

/// Runs a complete install.
fn install(checkpoint: &Checkpoint, ledger: &Ledger) -> Result<Sent, InstallError> {
    let mut installer = ledger.installer(checkpoint.manifest().clone())?;
    let sent = send(checkpoint, &mut installer)?;
    let (state, applied) = installer.finish()?;
    assert_eq!(applied, checkpoint.manifest().applied);
    assert_eq!((state.revision(), state.digest()), (applied.revision, checkpoint.manifest().digest));
    assert_eq!(ledger.applied(), applied);
    Ok(sent)
}

/// A sender with a whole history and a checkpoint at its end.
fn sender_of(history: &[Decided]) -> (Replica, Checkpoint) {
    let (mut sender, _) = Replica::in_memory();
    sender.commit(history);
    let checkpoint = sender.checkpoint();
    (sender, checkpoint)
}

fn replica_of(history: &[Decided]) -> (Replica, MemoryEngine) {
    let (mut replica, engine) = Replica::in_memory();
    replica.commit(history);
    replica.ledger.sync().expect("sync");
    (replica, engine)
}

#[test]
fn install_sends_only_missing_records() {
    let history = history(&bulk(40));
    let (_, checkpoint) = sender_of(&history);
    for known in [0, 1, 20, 40] {
        let (follower, engine) = replica_of(&history[..known]);
        let missing = checkpoint.manifest().applied.revision.0 - follower.ledger.head().0;
        let sent = install(&checkpoint, &follower.ledger).expect("install");
        assert_eq!(sent, Sent { chunks: checkpoint.manifest().chunks, records: missing });
        assert_eq!(follower.journal_after(Revision::ZERO), journal_of(&history), "the journal must be complete");
        Replica::open(Arc::new(engine.crash())).expect("valid ledger").assert_state_at(last(&history));
    }
}

#[test]
fn commits_continue_after_an_install() {
    let history = history(&edits(10));
    let (_, checkpoint) = sender_of(&history[..8]);
    let (follower, engine) = replica_of(&history[..3]);
    follower.checkpoint();
    install(&checkpoint, &follower.ledger).expect("install");
    assert_eq!(generations(&engine), 1, "the former generation must be deleted");
    let mut follower = Replica::open(Arc::new(engine)).expect("valid ledger");
    follower.commit(&history[8..]);
    follower.assert_state_at(last(&history));
}

#[test]
fn entries_without_records_need_only_the_state() {
    let mut test_entries = edits(5);
    test_entries.push(TestEntry::ChangeMembers { members: 3 });
    let history = history(&test_entries);
    let (_, checkpoint) = sender_of(&history);
    let (follower, engine) = replica_of(&history[..history.len() - 1]);
    let sent = install(&checkpoint, &follower.ledger).expect("install");
    assert_eq!(sent.records, 0);
    Replica::open(Arc::new(engine)).expect("valid ledger").assert_state_at(last(&history));
}

#[test]
fn interrupted_install_is_atomic_and_repeatable() {
    let history = history(&bulk(36));
    let (old, new) = (&history[9], last(&history));
    let (_, checkpoint) = sender_of(&history);
    let (follower, engine) = replica_of(&history[..10]);
    follower.checkpoint();

    // Subtract the operations for opening the ledger.
    let opening = {
        let counted = FailingEngine::over(engine.crash());
        Replica::open(counted.clone()).expect("valid ledger");
        counted.operations()
    };
    let total = {
        let counted = FailingEngine::over(engine.crash());
        let replica = Replica::open(counted.clone()).expect("valid ledger");
        install(&checkpoint, &replica.ledger).expect("install");
        counted.operations() - opening
    };
    assert!(total > 20, "{total} operations");

    let mut left_old = 0;
    let mut left_new = 0;
    for nth in 1..=total {
        let disk = engine.crash();
        let replica = Replica::open(FailingEngine::failing_at(opening + nth, disk.clone())).expect("opening succeeds");
        let error = install(&checkpoint, &replica.ledger).expect_err("injected failure");
        assert!(error.stops_the_node(), "{error}");
        // A power failure may keep everything that was written, or only what was synced.
        for left in [disk.crash(), disk.crash_keeping(usize::MAX)] {
            let recovered = Replica::open(Arc::new(left.clone())).expect("recovery succeeds");
            assert_eq!(generations(&left), 1, "unused data is deleted");
            assert_eq!(contents(&left, Space::Journal).len() as u64, recovered.applied.revision.0, "unused data is deleted");
            if recovered.applied == old.applied {
                left_old += 1;
                recovered.assert_state_at(old);
                let sent = install(&checkpoint, &recovered.ledger).expect("repeated install");
                assert_eq!(sent.records, new.applied.revision.0 - old.applied.revision.0);
            } else {
                left_new += 1;
                recovered.assert_state_at(new);
            }
            assert_eq!(recovered.journal_after(Revision::ZERO), journal_of(&history), "operation {nth} of {total}");
            Replica::open(Arc::new(left)).expect("valid ledger").assert_state_at(new);
        }
    }
    assert!(left_old > 2 && left_new > 0, "{left_old} times the old state, {left_new} times the new one");
}

#[test]
fn commits_continue_during_an_install() {
    let history = history(&edits(20));
    let (_, checkpoint) = sender_of(&history);
    let (mut follower, engine) = replica_of(&history[..5]);
    let mut installer = follower.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
    follower.commit(&history[5..7]);
    send(&checkpoint, &mut installer).expect("transfer");
    follower.commit(&history[7..12]);
    assert_eq!(follower.journal_after(Revision::ZERO), journal_of(&history[..12]), "received records must not be visible yet");
    installer.finish().expect("install");
    assert_eq!(follower.journal_after(Revision::ZERO), journal_of(&history));
    Replica::open(Arc::new(engine)).expect("valid ledger").assert_state_at(last(&history));
}

#[test]
fn install_is_outdated_if_the_node_catches_up() {
    let history = history(&edits(20));
    let (_, checkpoint) = sender_of(&history[..15]);
    let (mut follower, engine) = replica_of(&history[..5]);
    let mut installer = follower.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
    send(&checkpoint, &mut installer).expect("transfer");
    follower.commit(&history[5..]);
    let error = installer.finish().map(drop).expect_err("the follower has caught up");
    assert!(matches!(error, InstallError::Outdated { .. }), "{error}");
    assert!(!error.stops_the_node());
    let error = follower.ledger.installer(checkpoint.manifest().clone()).map(drop).expect_err("the follower has caught up");
    assert!(matches!(error, InstallError::Outdated { .. }), "{error}");
    Replica::open(Arc::new(engine)).expect("valid ledger").assert_state_at(last(&history));
}

#[test]
fn abandoned_install_has_no_effect() {
    let common = history(&edits(5));
    let longer = continued(&common, &edits(30)[1..]);
    let (_, theirs) = sender_of(&[common.clone(), longer].concat());
    let (mut follower, engine) = replica_of(&common);
    let mut installer = follower.ledger.installer(theirs.manifest().clone()).expect("the snapshot is needed");
    send(&theirs, &mut installer).expect("transfer");
    drop(installer);
    follower.assert_state_at(last(&common));

    let own = continued(&common, &bulk(3)[1..]);
    follower.commit(&own);
    follower.assert_state_at(last(&own));
    let reopened = Replica::open(Arc::new(engine.clone())).expect("valid ledger");
    reopened.assert_state_at(last(&own));
    assert_eq!(reopened.journal_after(Revision::ZERO), journal_of(&[common, own].concat()));
    assert_eq!(generations(&engine), 0, "unused data is deleted");
}

#[test]
fn newer_install_invalidates_an_older_one() {
    let history = history(&edits(10));
    let (_, checkpoint) = sender_of(&history);
    let (follower, _) = replica_of(&history[..5]);
    let mut older = follower.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
    let mut newer = follower.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
    assert_eq!(send(&checkpoint, &mut older), Err(InstallError::Superseded));
    send(&checkpoint, &mut newer).expect("transfer");
    newer.finish().expect("install");
}

/// Two histories with a common beginning, the second longer than the first.
fn diverged_histories() -> (Vec<Decided>, Vec<Decided>) {
    let common = history(&edits(5));
    let own = continued(
        &common,
        &[
            TestEntry::TestCommand(TestCommand::CreateSite { name: 2 }),
            TestEntry::TestCommand(TestCommand::CreateSite { name: 3 }),
        ],
    );
    let theirs = continued(&common, &bulk(5)[1..]);
    ([common.clone(), own].concat(), [common, theirs].concat())
}

#[test]
fn receiver_with_another_history_must_stop() {
    let (own, theirs) = diverged_histories();
    let (_, checkpoint) = sender_of(&theirs);
    let (receiver, engine) = replica_of(&own);
    let error = install(&checkpoint, &receiver.ledger).expect_err("the histories differ");
    let revision = last(&own).applied.revision;
    assert!(matches!(error, InstallError::Diverged { revision: at, .. } if at == revision), "{error}");
    assert!(error.stops_the_node());
    Replica::open(Arc::new(engine)).expect("valid ledger").assert_state_at(last(&own));
}

#[test]
fn receiver_that_diverges_during_an_install_must_stop() {
    let (own, theirs) = diverged_histories();
    let (_, checkpoint) = sender_of(&theirs);
    let common = 6;
    // The receiver commits records that differ from the received ones, before or after the transfer.
    for sends_first in [true, false] {
        let (mut receiver, engine) = replica_of(&own[..common]);
        let mut installer = receiver.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
        let error = if sends_first {
            send(&checkpoint, &mut installer).expect("transfer");
            receiver.commit(&own[common..]);
            installer.finish().map(drop).expect_err("the histories differ")
        } else {
            receiver.commit(&own[common..]);
            send(&checkpoint, &mut installer).expect_err("the histories differ")
        };
        assert!(matches!(error, InstallError::Diverged { .. }), "{error}");
        assert!(error.stops_the_node());
        Replica::open(Arc::new(engine)).expect("valid ledger").assert_state_at(last(&own));
    }
}

#[test]
fn receiver_with_a_longer_journal_must_stop() {
    let history = history(&edits(10));
    let (_, checkpoint) = sender_of(&history[..6]);
    let (receiver, _) = replica_of(&history);
    // The sender has more log entries but fewer records.
    let mut manifest = checkpoint.manifest().clone();
    manifest.applied.position = last(&continued(&history, &edits(3))).applied.position;
    let error = receiver.ledger.installer(manifest).map(drop).expect_err("the journal is longer");
    assert!(matches!(error, InstallError::Ahead { .. }), "{error}");
    assert!(error.stops_the_node());
}

/// Attempts an install with data that `corrupt` has changed. It must fail without effect.
fn refused(corrupt: impl FnOnce(&mut Manifest, &mut Vec<Bytes>, &mut Vec<Bytes>)) -> String {
    let history = history(&bulk(20));
    let (_, checkpoint) = sender_of(&history);
    let (receiver, engine) = replica_of(&history[..5]);
    let mut manifest = checkpoint.manifest().clone();
    let mut chunks: Vec<Bytes> = checkpoint.chunks(Revision::ZERO).map(|chunk| chunk.expect("valid sender")).collect();
    let mut records = journal_of(&history[5..]);
    corrupt(&mut manifest, &mut chunks, &mut records);
    let attempt = || {
        let mut installer = receiver.ledger.installer(manifest)?;
        for (number, chunk) in chunks.into_iter().enumerate() {
            installer.put_chunk(number as u32, chunk)?;
        }
        installer.put_records(&records)?;
        installer.finish().map(drop)
    };
    let error = attempt().expect_err("the snapshot is invalid");
    assert!(!error.stops_the_node(), "{error}");
    receiver.assert_state_at(&history[4]);
    Replica::open(Arc::new(engine.crash_keeping(usize::MAX))).expect("valid ledger").assert_state_at(&history[4]);
    // A valid transfer must still succeed.
    install(&checkpoint, &receiver.ledger).expect("install");
    error.to_string()
}

#[test]
fn invalid_snapshot_data_is_rejected_without_effect() {
    let flip = |bytes: &mut Bytes| {
        let mut flipped = bytes.to_vec();
        let middle = flipped.len() / 2;
        flipped[middle] ^= 1;
        *bytes = flipped.into();
    };
    let cases: [(&str, String); 13] = [
        ("chunk 1 was rejected: the checksum is", refused(|_, chunks, _| flip(&mut chunks[1]))),
        ("chunk 0 was rejected: the payload cannot be decoded: it has the number 1", refused(|_, chunks, _| chunks.swap(0, 1))),
        ("state was rejected: chunk 1 of 2 is missing", refused(|_, chunks, _| drop(chunks.pop()))),
        ("chunk 2 was rejected: expected chunk 2 of 2", refused(|_, chunks, _| chunks.push(chunks[1].clone()))),
        ("record 8 was rejected: malformed Record", refused(|_, _, records| records[0] = records[0].slice(..40))),
        ("record 9 was rejected: its previous hash is", refused(|_, _, records| flip(&mut records[0]))),
        ("record 10 was rejected: received revision 11 instead", refused(|_, _, records| drop(records.remove(2)))),
        ("journal was rejected: record 25 is missing", refused(|_, _, records| drop(records.pop()))),
        (
            "record 26 was rejected: it is after the end of the snapshot",
            refused(|_, _, records| records.push(records[0].clone())),
        ),
        ("journal was rejected: it ends with the hash", refused(|manifest, _, _| manifest.applied.head.0[0] ^= 1)),
        ("state was rejected: the digest of the state is", refused(|manifest, _, _| manifest.digest = Digest::EMPTY)),
        ("manifest was rejected: the floor 99 is above", refused(|manifest, _, _| manifest.floor = Revision(99))),
        ("state was rejected: ", refused(|manifest, _, _| manifest.items += 1)),
    ];
    for (expected, error) in cases {
        assert!(error.starts_with(&format!("the snapshot's {expected}")), "{expected}: {error}");
    }
    let hole = refused(|manifest, _, _| manifest.floor = Revision(8));
    assert!(hole.starts_with("the sender of the snapshot has deleted records that this node needs: revision 7 is no"), "{hole}");
}

#[test]
fn manifest_has_the_same_encoding_on_disk_and_in_messages() {
    let (_, checkpoint) = sender_of(&history(&edits(3)));
    let manifest = checkpoint.manifest();
    let frame = manifest.encode();
    assert_eq!(Manifest::decode(&frame).as_ref(), Ok(manifest));
    let newer = envelope::seal(Kind::CheckpointManifest, 2, &frame[HEADER_BYTES..]);
    assert!(matches!(Manifest::decode(&newer), Err(envelope::OpenError::Newer { found: 2, supported: 1 })));
    let floor = manifest.applied.revision;
    assert!(Manifest::decode(&Manifest { floor, ..manifest.clone() }.encode()).is_ok());
    assert!(Manifest::decode(&Manifest { floor: floor.next(), ..manifest.clone() }.encode()).is_err());
    let applied = Applied::decode(&manifest.applied.encode());
    assert_eq!(applied.as_ref(), Ok(&manifest.applied));
}

#[test]
fn checkpoint_does_not_replace_a_newer_install() {
    let history = history(&edits(10));
    let (_, checkpoint) = sender_of(&history);
    let (follower, engine) = replica_of(&history[..5]);
    let (state, applied) = (follower.state.clone(), follower.applied.clone());
    install(&checkpoint, &follower.ledger).expect("install");
    let late = follower.ledger.write_checkpoint(&state, &applied).expect("write checkpoint");
    assert_eq!(late.manifest(), checkpoint.manifest());
    let engine: Arc<dyn Engine> = Arc::new(engine);
    Replica::open(engine).expect("valid ledger").assert_state_at(last(&history));
}

#[test]
fn snapshot_of_a_later_leader_is_installed() {
    let common = history(&edits(5));
    let mut history_builder = HistoryBuilder::after(last(&common));
    let later: Vec<_> = edits(3)[1..].iter().map(|test_entry| history_builder.decide_entry(test_entry)).collect();
    let all = [common.clone(), later].concat();
    let (_, checkpoint) = sender_of(&all);
    let (follower, _) = replica_of(&common);
    install(&checkpoint, &follower.ledger).expect("install");
}
