//! Artifacts on simulated disks: power losses and disk faults while they are written.

use std::path::Path;
use std::sync::Arc;

use bursar_artifacts::{Artifact, ArtifactStore, StoreError};
use bursar_net::FileError;
use bursar_simulations::machine::disk::{DiskFault, DiskOperation, Disks};
use bursar_simulations::runtime::random::RandomStreams;
use bursar_simulations::trace::Trace;
use bursar_testing::TaskBlocking;
use bytes::Bytes;

/// The SHA-256 of [`contents`].
const SHA256: &str = "572716ec94c826dcc4479aef9a322c2189eda52ccd1a0e76e01d71917f1631bc";
const PART_BYTES: usize = 100;
/// One for the new directory, one for each of the three parts, and one for the name of the first part and the final name each.
const SYNCS: u64 = 6;

fn contents() -> Bytes {
    (0..75).flat_map(u32::to_be_bytes).collect()
}

fn artifact() -> Artifact {
    Artifact { sha256: SHA256.parse().unwrap(), bytes: contents().len() as u64 }
}

fn disks_of_seed(seed: u64) -> Disks {
    Disks::new("host", 64 << 30, RandomStreams::of_seed(seed).stream("disk"), Trace::begin(None), || {})
}

/// The store of a process that starts now.
fn store(disks: &Disks) -> ArtifactStore {
    ArtifactStore::new("/releases".into(), Arc::new(disks.files(1)), Arc::new(disks.volumes()), Arc::new(TaskBlocking))
}

/// Writes what is missing of the artifact.
async fn write_rest(store: &ArtifactStore) -> Result<(), StoreError> {
    let (artifact, contents) = (artifact(), contents());
    let mut stored_bytes = store.stored_bytes(&artifact).await?;
    while stored_bytes < artifact.bytes {
        let start = usize::try_from(stored_bytes).unwrap();
        let part = contents.slice(start..contents.len().min(start + PART_BYTES));
        stored_bytes = store.write(&artifact, stored_bytes, part).await?;
    }
    Ok(())
}

async fn read(store: &ArtifactStore) -> Bytes {
    store.read(&artifact(), 0, usize::MAX).await.unwrap()
}

#[tokio::test]
async fn artifact_is_completed_after_a_power_loss_at_any_sync() {
    for seed in 0..20 {
        for nth in 1..=SYNCS {
            let disks = disks_of_seed(seed);
            let power_loss = disks.power_off_at_sync(nth);
            write_rest(&store(&disks)).await.unwrap_err();
            power_loss.await.unwrap();
            disks.power_on();
            let store = store(&disks);
            let before = read(&store).await;
            assert!(before.is_empty() || before == contents(), "an incomplete artifact was read");
            write_rest(&store).await.unwrap();
            assert_eq!(read(&store).await, contents());
        }
        let disks = disks_of_seed(seed);
        disks.power_off_at_sync(SYNCS + 1);
        write_rest(&store(&disks)).await.expect("there are no further syncs");
        disks.power_off();
        disks.power_on();
        assert_eq!(read(&store(&disks)).await, contents());
    }
}

#[tokio::test]
async fn disk_fault_loses_no_stored_part() {
    let path = Path::new("/");
    for fault in [DiskFault::Fails(DiskOperation::Sync), DiskFault::Fails(DiskOperation::Write), DiskFault::ReadOnly] {
        let (disks, artifact) = (disks_of_seed(7), artifact());
        store(&disks).write(&artifact, 0, contents().slice(..PART_BYTES)).await.unwrap();
        let injected = disks.inject(path, fault);
        let failed = write_rest(&store(&disks)).await;
        assert!(matches!(failed, Err(StoreError::File(FileError::Io { .. }))), "{fault:?}: {failed:?}");
        disks.end_fault(&injected);
        assert_eq!(store(&disks).stored_bytes(&artifact).await.unwrap(), PART_BYTES as u64, "{fault:?}");
        write_rest(&store(&disks)).await.unwrap();
        disks.power_off();
        disks.power_on();
        assert_eq!(read(&store(&disks)).await, contents(), "{fault:?}");
    }
}

#[tokio::test]
async fn full_disk_is_reported_before_it_is_written_to() {
    let (disks, artifact) = (disks_of_seed(7), artifact());
    store(&disks).write(&artifact, 0, contents().slice(..PART_BYTES)).await.unwrap();
    let injected = disks.inject(Path::new("/"), DiskFault::Full);
    let refused = write_rest(&store(&disks)).await.unwrap_err().to_string();
    assert!(refused.starts_with("/releases needs ") && refused.contains("for a file, but only 0 B are free"), "{refused}");
    disks.end_fault(&injected);
    assert_eq!(store(&disks).stored_bytes(&artifact).await.unwrap(), PART_BYTES as u64);
    write_rest(&store(&disks)).await.unwrap();
    assert_eq!(read(&store(&disks)).await, contents());
}
