//! The repositories that a release has written keep their past if their conversion is killed at any step.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
};

use bursar_archives::Entry;
use tempfile::TempDir;

use super::{journals::*, *};
use crate::{faults::Work, support::copy_contents};

const FLEET: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/713f71b/fleet.tar.xz");
/// The first was pruned and moved, the second pruned and rolled back. The third is a mirror.
const COPIES: [&str; 3] = [
    "disk-1/CrashPlanArchive_m1x1/919f0c92faba56261bad5e5a0d51c6f7.1-286",
    "disk-2/CrashPlanArchive_m2x2/858c3740f06e32a83a1ae4b1b5b0b3e2.1-235",
    "disk-offsite/CrashPlanArchive_m3x3/58e623eb8f335c12de09fd84fddf0fbe.1-184",
];

/// The packs, indexes and snapshots at each time at which they have changed.
type Past = BTreeMap<u64, BTreeSet<ObjectKey>>;

/// In the released format, the name of a file has its arrival and its deletion.
fn past_of_files(server: &Server) -> Past {
    let mut periods = Vec::new();
    for name in objects(server) {
        let parts: Vec<_> = name.split('.').collect();
        if let Some(key) = ObjectKey::parse(parts[0], parts[1]).filter(|key| [Data, Index, Snapshots].contains(&key.kind)) {
            periods.push((key, parts[2].parse().unwrap()..parts.get(3).map_or(u64::MAX, |time| time.parse().unwrap())));
        }
    }
    let times = periods.iter().flat_map(|(_, period)| [period.start, period.end]).filter(|time| *time != u64::MAX);
    let visible_at = |time| periods.iter().filter(|(_, period)| period.contains(&time)).map(|(key, _)| *key).collect();
    times.map(|time| (time, visible_at(time))).collect()
}

async fn assert_shows(server: &Server, past: &Past, context: &str) {
    for (number, (time, expected)) in (0..).zip(past) {
        let mut keys = BTreeSet::new();
        let secret = secret_number(number);
        for kind in [Data, Index, Snapshots] {
            let request =
                RepositoryRequest { repository: NAME, secret: secret.clone(), operation: RepositoryOperation::List(kind) };
            let mut listing = server.repositories.execute(&request, &mut Body(None)).await.unwrap();
            let entries = listing.chunks.next().await.unwrap().unwrap_or_default();
            keys.extend(Entry::all_in(&entries).unwrap().map(|entry| ObjectKey { kind, id: entry.id }));
        }
        assert_eq!(keys, *expected, "at {time}, {context}");
    }
}

fn secret_number(number: u8) -> RepositorySecret {
    RepositorySecret::issue(&signer(1), NAME, DestinationId(1), [number; 32])
}

/// With a credential for each time.
fn terms_for(past: &Past) -> Terms {
    let terms = terms(HOME, Access::Restore);
    let credential = |(number, time): (u8, &u64)| Credential {
        id: number.into(),
        access: Access::RestoreAt(Timestamp(*time)),
        secret: secret_number(number).hash(),
        ..terms.credentials[0]
    };
    Terms { credentials: (0..).zip(past.keys()).map(credential).collect(), ..terms.clone() }
}

fn inodes(server: &Server) -> BTreeMap<String, u64> {
    let inode = |name: &String| fs::metadata(server.disk.path(&file(name))).unwrap().ino();
    objects(server).iter().map(|name| (name.clone(), inode(name))).collect()
}

fn install(server: &mut Server, released: &Path) {
    let directory = server.disk.path(&HOME.copy.to_string());
    fs::remove_dir_all(&directory).unwrap();
    copy_contents(released, &directory);
    fs::copy(released.join("inventory"), server.disk.mirrors.path().join(HOME.copy.to_string())).unwrap();
    server.restart();
}

#[tokio::test(start_paused = true)]
async fn conversion_keeps_files_and_past_with_a_kill_at_each_step() {
    let fleet = TempDir::new().unwrap();
    assert!(Command::new("tar").args(["xJf", FLEET, "-C"]).arg(fleet.path()).status().unwrap().success());
    for copy in &COPIES[..bursar_testing::scaled(1, COPIES.len())] {
        let released = fleet.path().join("fleet").join(copy);
        let mut server = Server::start().await;
        install(&mut server, &released);
        let past = past_of_files(&server);
        assert!(past.values().flatten().collect::<BTreeSet<_>>().len() > past.values().last().unwrap().len(), "it has trash");
        let terms = server.terms.store(terms_for(&past)).await.unwrap();
        let before = Work::so_far();
        convert(&server).await;

        for step in 0..Work::since(before).operations {
            install(&mut server, &released);
            let files = inodes(&server);
            server.disk.set_fault(Fault::KilledAt(Work::so_far().operations + step));
            let _killed = server.disk.store.convert_to_journal(&terms).await;
            server.disk.set_fault(Fault::None);
            server.restart();

            let context = format!("{copy} with a kill at step {step}");
            assert_shows(&server, &past, &context).await;
            convert(&server).await;
            lose_duplicate_inventories(&mut server);
            assert_shows(&server, &past, &context).await;
            assert!(server.disk.path(&journal(&server)).exists(), "{context}");
            assert_eq!((inodes(&server), server.damage().await), (files, None), "{context}");
        }
    }
}
