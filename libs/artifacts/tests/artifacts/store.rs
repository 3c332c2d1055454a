//! Storing artifacts in parts.

use std::{collections::BTreeSet, fs, io::Read, os::unix::fs::PermissionsExt};

use bursar_artifacts::StoreError;
use bytes::Bytes;

use crate::support::{Machine, artifact, contents};

#[tokio::test]
async fn artifact_is_complete_after_its_last_part() {
    let (machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    let store = &machine.store;
    assert_eq!(store.stored_bytes(&artifact).await.unwrap(), 0);
    assert_eq!(store.write(&artifact, 0, contents.slice(..150)).await.unwrap(), 150);
    assert_eq!(store.stored_bytes(&artifact).await.unwrap(), 150);
    assert!(store.read(&artifact, 0, 10).await.unwrap().is_empty(), "its contents are not verified yet");
    assert_eq!(store.write(&artifact, 150, contents.slice(150..)).await.unwrap(), 400);
    assert_eq!(store.stored_bytes(&artifact).await.unwrap(), 400);
    assert_eq!(store.read(&artifact, 390, 100).await.unwrap(), contents[390..]);
    assert_eq!(store.read(&artifact, 7, 3).await.unwrap(), contents[7..10]);
    assert!(store.read(&artifact, 400, 1).await.unwrap().is_empty());
    let stored = machine.directory().join(artifact.sha256.to_string());
    assert_eq!(fs::metadata(&stored).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(fs::read_dir(machine.directory()).unwrap().count(), 1);
}

#[tokio::test]
async fn interrupted_write_continues_after_a_restart() {
    let (mut machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    machine.store.write(&artifact, 0, contents.slice(..150)).await.unwrap();
    machine.restart();
    assert_eq!(machine.store.stored_bytes(&artifact).await.unwrap(), 150);
    machine.store.write(&artifact, 150, contents.slice(150..)).await.unwrap();
    assert_eq!(machine.store.read(&artifact, 0, 400).await.unwrap(), contents);
}

/// A crash after the last part was stored leaves all bytes under the name of an incomplete artifact.
#[tokio::test]
async fn artifact_is_verified_after_an_interrupted_last_write() {
    let (machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    let incomplete = machine.directory().join(format!("{}.part", artifact.sha256));
    fs::create_dir(machine.directory()).unwrap();
    fs::write(&incomplete, &contents).unwrap();
    assert!(machine.store.read(&artifact, 0, 1).await.unwrap().is_empty());
    assert_eq!(machine.store.stored_bytes(&artifact).await.unwrap(), 400);
    assert_eq!(machine.store.read(&artifact, 0, 400).await.unwrap(), contents);

    let damaged = Bytes::from(vec![7; 400]);
    machine.store.retain(&BTreeSet::new()).await.unwrap();
    fs::write(&incomplete, &damaged).unwrap();
    assert_eq!(machine.store.stored_bytes(&artifact).await.unwrap(), 0);
    assert!(!incomplete.exists());
}

#[tokio::test]
async fn artifact_that_the_disk_has_damaged_is_deleted() {
    let (machine, contents) = (Machine::new(), contents(500_000));
    let artifact = machine.put(&contents).await;
    machine.store.verify(&artifact).await.unwrap();
    let mut read = Vec::new();
    machine.store.reader(&artifact).read_to_end(&mut read).unwrap();
    assert_eq!(read, contents);

    let stored = machine.directory().join(artifact.sha256.to_string());
    read[7] ^= 1;
    fs::write(&stored, read).unwrap();
    let damaged = machine.store.verify(&artifact).await.unwrap_err();
    assert!(matches!(damaged, StoreError::WrongContents(sha256) if sha256 == artifact.sha256) && !stored.exists(), "{damaged}");
    assert_eq!(machine.store.reader(&artifact).read(&mut [0]).unwrap(), 0);
}

#[tokio::test]
async fn part_at_another_offset_is_refused() {
    let (machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    machine.store.write(&artifact, 0, contents.slice(..150)).await.unwrap();
    for offset in [0, 149, 151, 400] {
        let refused = machine.store.write(&artifact, offset, contents.slice(..1)).await;
        assert!(matches!(refused, Err(StoreError::WrongOffset { stored_bytes: 150, .. })), "{refused:?}");
    }
    machine.store.write(&artifact, 150, contents.slice(150..)).await.unwrap();
    // A client repeats the last part if it did not receive the response.
    let refused = machine.store.write(&artifact, 150, contents.slice(150..)).await;
    assert!(matches!(refused, Err(StoreError::WrongOffset { stored_bytes: 400, .. })), "{refused:?}");
    assert_eq!(machine.store.read(&artifact, 0, 400).await.unwrap(), contents);
}

#[tokio::test]
async fn wrong_contents_are_deleted() {
    let (machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    let wrong = Bytes::from(vec![7; 250]);
    let too_long = contents.slice(100..);
    for last_part in [wrong, too_long] {
        machine.store.write(&artifact, 0, contents.slice(..150)).await.unwrap();
        let refused = machine.store.write(&artifact, 150, last_part).await;
        assert!(matches!(refused, Err(StoreError::WrongContents(sha256)) if sha256 == artifact.sha256), "{refused:?}");
        assert_eq!(machine.store.stored_bytes(&artifact).await.unwrap(), 0);
        assert_eq!(fs::read_dir(machine.directory()).unwrap().count(), 0);
    }
    machine.put(&contents).await;
}

#[tokio::test]
async fn only_one_of_two_concurrent_writers_succeeds() {
    let (machine, contents) = (Machine::new(), contents(100));
    let (artifact, other) = (artifact(&contents), artifact(&contents[..200]));
    let store = &machine.store;
    let (first, second, beside) = tokio::join!(
        store.write(&artifact, 0, contents.clone()),
        store.write(&artifact, 0, contents.clone()),
        store.write(&other, 0, contents.slice(..200)),
    );
    assert_eq!(beside.unwrap(), 200, "another artifact is not affected");
    let results = [first, second];
    assert_eq!(results.iter().filter(|result| matches!(result, Ok(400))).count(), 1, "{results:?}");
    assert_eq!(results.iter().filter(|result| matches!(result, Err(StoreError::Busy(_)))).count(), 1, "{results:?}");
    assert_eq!(store.read(&artifact, 0, 400).await.unwrap(), contents);
}

#[tokio::test]
async fn write_continues_if_its_caller_stops_waiting() {
    let (machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    let written = tokio::select! {
        biased;
        _ = machine.store.write(&artifact, 0, contents.clone()) => true,
        () = std::future::ready(()) => false,
    };
    assert!(!written);
    assert_eq!(machine.store.wait_for(&artifact, 400).await.unwrap(), 400);
}

#[tokio::test]
async fn waiting_ends_when_enough_bytes_are_stored() {
    let (machine, contents) = (Machine::new(), contents(100));
    let artifact = artifact(&contents);
    let store = &machine.store;
    let writing = async {
        for (start, end) in [(0, 100), (100, 200), (200, 300)] {
            store.write(&artifact, start, contents.slice(start as usize..end)).await.unwrap();
        }
    };
    let (stored_bytes, ()) = tokio::join!(store.wait_for(&artifact, 150), writing);
    assert!(stored_bytes.unwrap() >= 150);
}

#[tokio::test]
async fn other_artifacts_are_deleted_and_other_files_stay() {
    let machine = Machine::new();
    machine.store.retain(&BTreeSet::new()).await.unwrap();
    let (retained, deleted) = (machine.put(&contents(10)).await, machine.put(&contents(20)).await);
    let (started, whole) = (artifact(&contents(30)), contents(30));
    machine.store.write(&started, 0, whole.slice(..50)).await.unwrap();
    fs::write(machine.directory().join("notes"), "of an operator").unwrap();
    machine.store.retain(&BTreeSet::from([retained.sha256])).await.unwrap();
    for (artifact, bytes) in [(retained, 40), (deleted, 0), (started, 0)] {
        assert_eq!(machine.store.stored_bytes(&artifact).await.unwrap(), bytes);
    }
    assert_eq!(fs::read_dir(machine.directory()).unwrap().count(), 2);
}
