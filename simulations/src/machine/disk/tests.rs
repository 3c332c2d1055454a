use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use bursar_archives::ArchiveStore;
use bursar_domain::archive::CopyId;
use bursar_net::{DiskFiles, DiskVolumes, FileError, Files, Volumes};
use bursar_storage::engine::{Batch, Engine, Engines, Profile, Space};
use bursar_testing::TaskBlocking;

use super::*;
use crate::runtime::random::RandomStreams;

const GIGABYTE: u64 = 1 << 30;

/// A machine with the system disk at `/` and two others.
fn disks_of_seed(seed: u64) -> Disks {
    let disks = Disks::new("host", GIGABYTE, RandomStreams::of_seed(seed).stream("disk"), Trace::begin(None), || {});
    disks.mount(Path::new("/srv/a"), GIGABYTE);
    disks.mount(Path::new("/srv/b"), GIGABYTE);
    disks
}

fn disks() -> Disks {
    disks_of_seed(7)
}

fn files(disks: &Disks) -> HostFiles {
    disks.files(77)
}

fn kind<T>(result: io::Result<T>) -> io::ErrorKind {
    result.err().expect("it is refused").kind()
}

fn is_eio<T>(result: Result<T, FileError>) -> bool {
    matches!(result, Err(FileError::Io { source, .. }) if source.raw_os_error() == Some(libc::EIO))
}

/// The results of everything that a program can do with the files of its data directory, as text.
fn file_results(files: &dyn Files, root: &Path) -> Vec<String> {
    let at = |name: &str| root.join(name);
    let mut results = Vec::new();
    let mut record = |what: Result<String, FileError>| {
        results.push(match what {
            Ok(value) => value,
            Err(FileError::Io { source, .. }) => format!("{:?}", source.kind()),
            Err(FileError::NotFound { .. }) => "not found".to_owned(),
            Err(FileError::TooLarge { .. }) => "too large".to_owned(),
            Err(FileError::LooseMode { mode, .. }) => format!("mode {mode:o}"),
            Err(FileError::Locked { pid, .. }) => format!("locked, pid known: {}", pid.is_some()),
            Err(error @ (FileError::Denied { .. } | FileError::RootOwned { .. } | FileError::Text { .. })) => error.to_string(),
        });
    };
    let done = |()| "done".to_owned();
    record(files.create_directory(&at("a/b")).map(done));
    record(files.create_directory(&at("a/b")).map(done));
    record(files.require_private(&at("a/b")).map(done));
    record(files.write_atomic(&at("a/file"), b"contents").map(done));
    record(files.write_atomic(&at("a/file"), b"others").map(done));
    record(files.write_atomic(&at("a/b"), b"where a directory is").map(done));
    record(files.write_atomic(&at("none/file"), b"nowhere").map(done));
    record(files.write_atomic(&at("a/file/inner"), b"below a file").map(done));
    record(files.create_directory(&at("a/file")).map(done));
    record(files.read_private(&at("a/file"), 6).map(|bytes| String::from_utf8(bytes).unwrap()));
    record(files.read(&at("a/file"), 5).map(|_| "read".to_owned()));
    record(files.read(&at("a/none"), 5).map(|_| "read".to_owned()));
    record(files.read(&at("a"), 5).map(|_| "read".to_owned()));
    record(files.list(&at("a")).map(|names| format!("{names:?}")));
    record(files.list(&at("a/file")).map(|names| format!("{names:?}")));
    record(files.exists(&at("a/file")).map(|found| found.to_string()));
    record(files.exists(&at("a/none")).map(|found| found.to_string()));
    record(files.append(&at("a/parts"), 0, b"some").map(done));
    record(files.append(&at("a/parts"), 4, b" other parts").map(done));
    record(files.append(&at("a/parts"), 5, b"parts").map(done));
    record(files.append(&at("a/parts"), 11, b"beyond the end").map(done));
    record(files.append(&at("a/none"), 1, b"nowhere").map(done));
    record(files.read_at(&at("a/parts"), 3, 4).map(|bytes| String::from_utf8(bytes).unwrap()));
    record(files.read_at(&at("a/parts"), 8, 4).map(|bytes| String::from_utf8(bytes).unwrap()));
    record(files.read_at(&at("a/parts"), 11, 4).map(|bytes| String::from_utf8(bytes).unwrap()));
    record(files.read_at(&at("a/none"), 0, 4).map(|_| "read".to_owned()));
    record(files.rename(&at("a/parts"), "b").map(done));
    record(files.rename(&at("a/parts"), "file").map(done));
    record(files.rename(&at("a/parts"), "file").map(done));
    record(files.size(&at("a/file")).map(|size| format!("{size:?}")));
    record(files.size(&at("a/parts")).map(|size| format!("{size:?}")));
    let lock = files.lock(&at("a/lock"));
    record(files.lock(&at("a/lock")).map(|_| "locked twice".to_owned()));
    drop(lock);
    record(files.lock(&at("a/lock")).map(|_| "locked again".to_owned()));
    record(files.remove(&at("a/file")).map(done));
    record(files.remove(&at("a/file")).map(done));
    record(files.exists(&at("a")).map(|found| found.to_string()));
    results
}

/// The results of everything that a program can do with open directories, as text.
fn folder_results(volumes: &dyn Volumes, root: &Path) -> Vec<String> {
    let mut results = Vec::new();
    let mut record = |what: io::Result<String>| results.push(what.unwrap_or_else(|error| format!("{:?}", error.kind())));
    let done = |()| "done".to_owned();
    let folder = volumes.open(root).unwrap();
    record(folder.create("inner").map(done));
    record(folder.create("inner").map(done));
    record(folder.create("..").map(done));
    record(folder.write_new("file", b"contents").map(done));
    record(folder.write_new("file", b"others").map(done));
    record(folder.read("file", 8).map(|bytes| String::from_utf8(bytes).unwrap()));
    record(folder.read("file", 7).map(|_| "read".to_owned()));
    record(folder.read("none", 7).map(|_| "read".to_owned()));
    record(folder.open("file").map(|_| "opened".to_owned()));
    record(folder.open("inner/..").map(|_| "opened".to_owned()));
    record(volumes.open(&root.join("file")).map(|_| "opened".to_owned()));
    record(volumes.open(&root.join("none")).map(|_| "opened".to_owned()));
    record(volumes.canonical(&root.join("none")).map(|_| "found".to_owned()));
    let inner = folder.open("inner").unwrap();
    record(folder.rename_new("inner", "file").map(done));
    record(folder.rename_new("inner", "moved").map(done));
    record(inner.write_new("below", b"wherever it is").map(done));
    record(folder.remove_empty("moved").map(done));
    record(inner.remove("below").map(done));
    record(folder.remove_empty("moved").map(done));
    record(inner.create("after its end").map(done));
    record(folder.names("f").map(|names| format!("{names:?}")));
    record(folder.sync().map(done));
    record(folder.remove("file").map(done));
    record(folder.names("").map(|names| format!("{names:?}")));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    record(folder.open_file("none").map(|_| "opened".to_owned()));
    for (name, part) in [("old", "some"), ("old", " parts"), ("new", "others")] {
        record(folder.append_file(name).and_then(|mut file| file.append(part.as_bytes())).map(done));
    }
    let replaced = folder.open_file("old").unwrap();
    record(folder.rename("new", "old").map(done));
    record(folder.rename("new", "old").map(done));
    record(folder.sync_file_system().map(done));
    record(folder.read("old", 10).map(text));
    record(replaced.size().map(|size| size.to_string()));
    record(replaced.read_at(5, 5).map(text));
    record(replaced.read_at(5, 6).map(text));
    results
}

#[tokio::test]
async fn simulated_disk_behaves_like_a_real_one() {
    let [of_files, of_folders] = [(); 2].map(|()| tempfile::TempDir::new().unwrap());
    let disks = disks();
    assert_eq!(file_results(&files(&disks), Path::new("/")), file_results(&DiskFiles, of_files.path()));
    assert_eq!(folder_results(&disks.volumes(), Path::new("/srv/a")), folder_results(&DiskVolumes, of_folders.path()));
}

#[tokio::test]
async fn contents_and_names_need_their_own_syncs() {
    let (disks, root) = (disks(), Path::new("/srv/a"));
    let folder = disks.volumes().open(root).unwrap();
    let durable = |name: &str| disks.durable_entries(root).unwrap().remove(name).flatten().map(Vec::from);
    let mut file = folder.append_file("first").unwrap();
    file.append(b"synced").and_then(|()| file.sync()).and_then(|()| file.append(b", and more")).unwrap();
    assert_eq!(durable("first"), None);
    folder.sync().unwrap();
    folder.rename("first", "second").unwrap();
    assert_eq!((durable("first"), durable("second")), (Some(b"synced".to_vec()), None));
    folder.sync_file_system().unwrap();
    assert_eq!((durable("first"), durable("second")), (None, Some(b"synced, and more".to_vec())));

    file.append(b", and lost").unwrap();
    drop(file);
    let fault = disks.inject(root, DiskFault::Fails(DiskOperation::Sync));
    folder.sync_file_system().unwrap_err();
    disks.end_fault(&fault);
    folder.sync_file_system().unwrap();
    assert_eq!(durable("second"), Some(b"synced, and more".to_vec()));
}

#[tokio::test]
async fn atomic_write_survives_power_loss() {
    for seed in 0..50 {
        let disks = disks_of_seed(seed);
        for version in 0..3_u8 {
            files(&disks).write_atomic(Path::new("/file"), &[version; 100]).unwrap();
        }
        disks.power_off();
        disks.power_on();
        assert_eq!(files(&disks).read(Path::new("/file"), 100).unwrap(), [2; 100]);
        assert_eq!(files(&disks).list(Path::new("/")).unwrap(), ["file", "srv"]);
    }
}

#[tokio::test]
async fn power_loss_while_appending_keeps_the_bytes_before() {
    let mut lengths = BTreeSet::new();
    for seed in 0..200 {
        let disks = disks_of_seed(seed);
        files(&disks).append(Path::new("/file"), 0, b"before").unwrap();
        disks.power_off_at_sync(1);
        assert!(is_eio(files(&disks).append(Path::new("/file"), 6, b" and after")));
        disks.power_on();
        let left = files(&disks).read(Path::new("/file"), 100).unwrap();
        assert!(left.starts_with(b"before") && b"before and after".starts_with(&left), "{left:?}");
        lengths.insert(left.len());
    }
    assert!(lengths.contains(&6) && lengths.contains(&16) && lengths.len() > 5, "{lengths:?}");
}

#[tokio::test]
async fn failed_append_is_undone() {
    let (disks, path) = (disks(), Path::new("/file"));
    files(&disks).append(path, 0, b"before").unwrap();
    disks.inject(path, DiskFault::Fails(DiskOperation::Sync));
    assert!(is_eio(files(&disks).append(path, 6, b" lost")));
    disks.repair_all();
    assert_eq!(files(&disks).size(path).unwrap(), Some(6));
    files(&disks).append(path, 6, b" and after").unwrap();
    disks.power_off();
    disks.power_on();
    assert_eq!(files(&disks).read(path, 100).unwrap(), b"before and after");
}

#[tokio::test]
async fn power_loss_keeps_a_prefix_of_unsynced_changes() {
    let mut outcomes = BTreeMap::new();
    for seed in 0..200 {
        let disks = disks_of_seed(seed);
        let folder = disks.volumes().open(Path::new("/srv/a")).unwrap();
        folder.create("first").unwrap();
        folder.create("second").unwrap();
        folder.rename_new("first", "third").unwrap();
        disks.power_off();
        disks.power_on();
        let left = disks.volumes().open(Path::new("/srv/a")).unwrap().names("").unwrap();
        *outcomes.entry(left.join(" ")).or_insert(0) += 1;
    }
    assert_eq!(outcomes.keys().collect::<Vec<_>>(), ["", "first", "first second", "second third"]);
    assert!(outcomes.values().all(|times| *times > 20), "{outcomes:?}");
}

#[tokio::test]
async fn power_loss_reorders_the_changes_of_different_directories() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..100 {
        let disks = disks_of_seed(seed);
        let open = |path: &str| disks.volumes().open(Path::new(path)).unwrap();
        files(&disks).create_directory(Path::new("/srv/a/inner")).unwrap();
        open("/srv/a").create("first").unwrap();
        open("/srv/a/inner").create("second").unwrap();
        disks.power_off();
        disks.power_on();
        outcomes.insert([open("/srv/a").names("first").unwrap(), open("/srv/a/inner").names("").unwrap()].concat().join(" "));
    }
    assert_eq!(Vec::from_iter(outcomes), ["", "first", "first second", "second"]);
}

#[tokio::test]
async fn power_loss_at_a_sync_leaves_the_old_or_the_new_file() {
    let mut outcomes = BTreeMap::new();
    for seed in 0..100 {
        for nth in 1..=2 {
            let power_losses = Arc::new(AtomicU64::new(0));
            let counted = Arc::clone(&power_losses);
            let disks =
                Disks::new("host", GIGABYTE, RandomStreams::of_seed(seed).stream("disk"), Trace::begin(None), move || {
                    counted.fetch_add(1, Ordering::SeqCst);
                });
            files(&disks).write_atomic(Path::new("/file"), b"old").unwrap();
            disks.power_off_at_sync(nth);
            let held = files(&disks);
            assert!(is_eio(held.write_atomic(Path::new("/file"), b"new")));
            assert_eq!(power_losses.load(Ordering::SeqCst), 1);
            assert!(is_eio(held.read(Path::new("/file"), 3)), "handles from before the power loss return errors");
            disks.power_on();
            let left = String::from_utf8(files(&disks).read(Path::new("/file"), 3).unwrap()).unwrap();
            let torn = files(&disks).exists(Path::new("/.file.aside")).unwrap();
            *outcomes.entry((nth, left, torn)).or_insert(0) += 1;
        }
    }
    let observed: Vec<_> = outcomes.keys().map(|(nth, left, torn)| (*nth, left.as_str(), *torn)).collect();
    assert_eq!(observed, [(1, "old", false), (1, "old", true), (2, "new", false), (2, "old", false), (2, "old", true)]);
}

#[tokio::test]
async fn disk_fault_lasts_until_it_is_ended() {
    let disks = disks();
    let (files, path) = (files(&disks), Path::new("/file"));
    files.write_atomic(path, b"old").unwrap();
    for operation in [DiskOperation::Read, DiskOperation::Write, DiskOperation::Sync] {
        let fault = DiskFault::Fails(operation);
        let broken = disks.inject(path, fault);
        assert_eq!(is_eio(files.read(path, 3)), operation == DiskOperation::Read);
        assert!(is_eio(files.write_atomic(path, b"new")));
        assert!(files.lock(Path::new("/srv/a/lock")).is_ok(), "another disk");
        disks.end_fault(&broken);
        assert_eq!(files.read(path, 3).unwrap(), b"old");
    }
    for (fault, code) in [(DiskFault::ReadOnly, libc::EROFS), (DiskFault::Full, libc::ENOSPC)] {
        disks.inject(path, fault);
        let refused = files.write_atomic(path, b"new");
        assert!(matches!(refused, Err(FileError::Io { source, .. }) if source.raw_os_error() == Some(code)));
        assert_eq!(files.read(path, 3).unwrap(), b"old");
        disks.repair_all();
    }
    files.write_atomic(path, b"new").unwrap();
}

#[tokio::test]
async fn failed_sync_loses_changes_although_the_next_succeeds() {
    let disks = disks();
    let folder = disks.volumes().open(Path::new("/srv/a")).unwrap();
    folder.create("inner").unwrap();
    disks.inject(Path::new("/srv/a"), DiskFault::Fails(DiskOperation::Sync));
    folder.sync().unwrap_err();
    disks.repair_all();
    folder.sync().unwrap();
    assert_eq!(folder.names("").unwrap(), ["inner"], "the entry is still visible");
    disks.power_off();
    disks.power_on();
    assert!(disks.volumes().open(Path::new("/srv/a")).unwrap().names("").unwrap().is_empty());
}

#[tokio::test]
async fn only_the_removal_of_a_killed_process_counts_as_lost() {
    let disks = disks();
    let folder = disks.volumes().open(Path::new("/srv/a")).unwrap();
    folder.create("before-the-kill").unwrap();
    folder.create("after-the-kill").unwrap();
    folder.sync().unwrap();
    folder.rename("before-the-kill", "first").unwrap();
    disks.crash_stores();
    folder.rename("after-the-kill", "second").unwrap();
    let is_lost = |name| disks.has_lost_removal(&Path::new("/srv/a").join(name));
    assert!(!is_lost("before-the-kill"), "a sync would still make it durable");

    disks.inject(Path::new("/srv/a"), DiskFault::Fails(DiskOperation::Sync));
    folder.sync().unwrap_err();
    assert_eq!((is_lost("before-the-kill"), is_lost("after-the-kill")), (true, false));
}

#[tokio::test]
async fn directory_is_recreated_after_a_failed_sync() {
    let (disks, directory) = (disks(), Path::new("/data"));
    disks.inject(Path::new("/"), DiskFault::Fails(DiskOperation::Sync));
    files(&disks).create_directory(directory).unwrap_err();
    disks.repair_all();
    files(&disks).create_directory(directory).unwrap();
    disks.power_off();
    disks.power_on();
    files(&disks).list(directory).unwrap();
}

#[tokio::test]
async fn discarded_copy_stays_deleted_after_a_failed_sync() {
    let disks = disks();
    let path = Path::new("/srv/a");
    let volumes = disks.volumes();
    let root = volumes.open(path).unwrap();
    let store = ArchiveStore::new(Arc::new(TaskBlocking), move || volumes.open(path));
    let copy = CopyId::parse("ee3c44d7afc73f75bb6de66696fd1f6b.1-287").unwrap();
    root.create(&format!("{copy}.incoming")).unwrap();
    root.sync().unwrap();

    // A move discards its copy, and the sync of that rename fails.
    root.rename(&format!("{copy}.incoming"), &format!("{copy}.deleted")).unwrap();
    disks.inject(path, DiskFault::Fails(DiskOperation::Sync));
    store.delete(copy).await.unwrap_err();
    disks.repair_all();
    store.delete(copy).await.unwrap();

    assert_eq!(disks.durable_entries(path), Some(BTreeMap::new()));
}

#[tokio::test]
async fn removed_disk_shows_its_bare_mount_point() {
    let disks = disks();
    let (volumes, path) = (disks.volumes(), Path::new("/srv/a"));
    let folder = volumes.open(path).unwrap();
    folder.write_new("file", b"contents").unwrap();
    let pulled = disks.pull(path).unwrap();
    assert!(disks.pull(path).is_none() && !disks.is_mounted(path) && disks.is_mounted(Path::new("/")));
    assert!(folder.read("file", 8).is_err_and(|error| error.raw_os_error() == Some(libc::EIO)));
    let bare = volumes.open(path).unwrap();
    assert!(bare.names("").unwrap().is_empty());
    bare.create("on the system's disk").unwrap();
    disks.reinsert(&pulled);
    assert!(disks.is_mounted(path));
    assert_eq!(folder.read("file", 8).unwrap(), b"contents");
    assert_eq!(volumes.open(path).unwrap().names("").unwrap(), ["file"]);
}

#[tokio::test]
async fn files_under_mount_points_are_listed() {
    let disks = disks();
    files(&disks).write_atomic(Path::new("/srv/a/on-the-disk"), b"1").unwrap();
    files(&disks).write_atomic(Path::new("/srv/beside"), b"1").unwrap();
    assert!(disks.files_under_mount_points().is_empty());
    let pulled = disks.pull(Path::new("/srv/a")).unwrap();
    files(&disks).write_atomic(Path::new("/srv/a/below"), b"1").unwrap();
    disks.reinsert(&pulled);
    assert_eq!(disks.files_under_mount_points(), [Path::new("/srv/a/below")]);
}

#[tokio::test]
async fn open_handles_follow_swapped_disks() {
    let disks = disks();
    let (volumes, one, other) = (disks.volumes(), Path::new("/srv/a"), Path::new("/srv/b"));
    let folder = volumes.open(one).unwrap();
    folder.write_new("of-a", b"").unwrap();
    disks.swap(one, other).unwrap();
    assert!(volumes.open(one).unwrap().names("").unwrap().is_empty());
    assert_eq!(volumes.open(other).unwrap().names("").unwrap(), ["of-a"]);
    folder.write_new("later", b"").unwrap();
    assert_eq!(volumes.open(other).unwrap().names("").unwrap(), ["later", "of-a"]);
    disks.pull(one).unwrap();
    assert!(disks.swap(one, other).is_none(), "only one disk is left");
    disks.repair_all();
    assert_eq!(volumes.open(one).unwrap().names("").unwrap(), ["later", "of-a"]);
}

#[tokio::test]
async fn overlapping_swaps_and_removals_end_independently() {
    let disks = disks();
    let (volumes, paths) = (disks.volumes(), ["/srv/a", "/srv/b", "/srv/c"].map(Path::new));
    disks.mount(paths[2], 1 << 20);
    for (path, name) in paths.iter().zip(["of-a", "of-b", "of-c"]) {
        volumes.open(path).unwrap().write_new(name, b"").unwrap();
    }
    let shown = || paths.map(|path| volumes.open(path).unwrap().names("").unwrap().concat());
    let usual = ["of-a", "of-b", "of-c"];
    assert_eq!(shown(), usual);

    // One of the two disks is removed when the swap is reverted.
    let swapped = disks.swap(paths[0], paths[1]).unwrap();
    let pulled = disks.pull(paths[0]).unwrap();
    assert_eq!(shown(), ["", "of-a", "of-c"]);
    disks.revert_swap(&swapped);
    assert_eq!(shown(), ["of-a", "", "of-c"]);
    disks.reinsert(&pulled);
    assert_eq!(shown(), usual);

    // Two swaps share a disk, and the first one ends first.
    let (first, second) = (disks.swap(paths[0], paths[1]).unwrap(), disks.swap(paths[1], paths[2]).unwrap());
    assert_eq!(shown(), ["of-b", "of-c", "of-a"]);
    disks.revert_swap(&first);
    assert_eq!(shown(), ["of-a", "of-c", "of-b"]);
    disks.revert_swap(&second);
    assert_eq!(shown(), usual);
}

#[tokio::test]
async fn space_is_counted_in_blocks_and_runs_out() {
    let disks = Disks::new("host", 40_960, RandomStreams::of_seed(7).stream("disk"), Trace::begin(None), || {});
    let folder = disks.volumes().open(Path::new("/")).unwrap();
    let before = folder.space().unwrap();
    folder.write_new("file", &[1; 4_097]).unwrap();
    assert_eq!((folder.space().unwrap().free, folder.used_bytes().unwrap()), (before.free - 8_192, 8_192));
    assert_eq!(kind(folder.write_new("large", &[1; 40_000])), io::ErrorKind::StorageFull);
    folder.remove("file").unwrap();
    folder.remove("large").unwrap();
    assert_eq!(folder.space().unwrap(), before);
}

#[tokio::test]
async fn locks_end_with_their_holder_or_a_power_loss() {
    let disks = disks();
    let path = Path::new("/lock");
    let stale = files(&disks).lock(path).unwrap();
    assert!(matches!(files(&disks).lock(path), Err(FileError::Locked { pid: Some(77), .. })));
    disks.power_off();
    disks.power_on();
    let held = files(&disks).lock(path).unwrap();
    drop(stale);
    assert!(files(&disks).lock(path).is_err(), "a lock from before the power loss does not release the new one");
    drop(held);
    assert!(files(&disks).lock(path).is_ok());
}

#[tokio::test]
async fn mode_changes_and_bit_rot_are_visible() {
    let disks = disks();
    let (files, path) = (files(&disks), Path::new("/key"));
    files.write_atomic(path, b"secret").unwrap();
    disks.set_mode(path, 0o640).unwrap();
    assert!(matches!(files.read_private(path, 6), Err(FileError::LooseMode { mode: 0o640, .. })));
    disks.flip_bit(path, 8).unwrap();
    assert_eq!(files.read(path, 6).unwrap(), b"sdcret");
    disks.power_off();
    disks.power_on();
    assert_eq!(disks.files(1).read(path, 6).unwrap(), b"sdcret", "the stored file is changed too");
}

fn store(disks: &Disks) -> Arc<dyn Engine> {
    let (engines, path) = (disks.engines(), Path::new("/data/log"));
    if engines.exists(path) { engines.open(path, Profile::Log) } else { engines.create(path, Profile::Log) }.unwrap()
}

fn batch(number: u8) -> Batch {
    let mut batch = Batch::new();
    batch.put(Space::LogEntries, vec![number], vec![number]);
    batch
}

#[tokio::test]
async fn store_keeps_synced_data_and_a_prefix_of_later_batches() {
    let mut outcomes = BTreeMap::new();
    for seed in 0..100 {
        let disks = disks_of_seed(seed);
        let held = store(&disks);
        held.write(&batch(1)).unwrap();
        held.sync().unwrap();
        held.write(&batch(2)).unwrap();
        held.write(&batch(3)).unwrap();
        disks.power_off();
        held.write(&batch(4)).unwrap_err();
        disks.power_on();
        let opened = store(&disks);
        let left: Vec<u8> = (1..=4).filter(|key| opened.get(Space::LogEntries, &[*key]).unwrap().is_some()).collect();
        *outcomes.entry(left).or_insert(0) += 1;
    }
    assert_eq!(outcomes.keys().collect::<Vec<_>>(), [&vec![1], &vec![1, 2], &vec![1, 2, 3]]);
}

#[tokio::test]
async fn store_stays_failed_after_a_disk_fault() {
    let disks = disks();
    let held = store(&disks);
    let broken = disks.inject(Path::new("/data/log"), DiskFault::Fails(DiskOperation::Sync));
    held.write(&batch(1)).unwrap();
    held.sync().unwrap_err();
    disks.end_fault(&broken);
    held.sync().unwrap_err();
    drop(held);
    store(&disks).sync().unwrap();
}

#[tokio::test]
async fn power_loss_can_strike_at_the_sync_of_a_store() {
    let disks = disks();
    let held = store(&disks);
    held.write(&batch(1)).unwrap();
    disks.power_off_at_sync(2);
    held.sync().unwrap();
    held.write(&batch(2)).unwrap();
    held.sync().unwrap_err();
    held.get(Space::LogEntries, &[1]).unwrap_err();
    disks.power_on();
    assert!(store(&disks).get(Space::LogEntries, &[1]).unwrap().is_some());
}

#[tokio::test]
async fn erase_deletes_one_directory_for_good() {
    let disks = disks();
    let held = files(&disks);
    let (gone, kept) = (Path::new("/var/lib/gone"), Path::new("/var/lib/kept"));
    for directory in [gone, kept] {
        held.create_directory(directory).unwrap();
        held.write_atomic(&directory.join("file"), b"contents").unwrap();
        disks.engines().create(&directory.join("log"), Profile::Log).unwrap().sync().unwrap();
    }
    // Erasing ignores disk faults.
    let broken = disks.inject(Path::new("/"), DiskFault::Fails(DiskOperation::Read));
    disks.erase_stores(kept);
    disks.erase(gone);
    disks.erase(Path::new("/var/none/there"));
    disks.end_fault(&broken);
    for _ in 0..2 {
        let (files, engines) = (files(&disks), disks.engines());
        assert_eq!(files.list(Path::new("/var/lib")).unwrap(), ["kept"]);
        assert_eq!(files.read(&kept.join("file"), 100).unwrap(), b"contents");
        assert!(!engines.exists(&gone.join("log")) && !engines.exists(&kept.join("log")));
        disks.power_off();
        disks.power_on();
    }
    let files = files(&disks);
    files.create_directory(gone).unwrap();
    assert!(files.list(gone).unwrap().is_empty());
}

#[tokio::test]
async fn one_bit_of_one_stored_value_is_flipped() {
    let disks = disks();
    let (directory, path) = (Path::new("/var"), Path::new("/var/store"));
    assert_eq!(disks.flip_stored_bit(directory, 0, 0), None, "the store holds no values");
    let held = disks.engines().create(path, Profile::Log).unwrap();
    let mut batch = Batch::new();
    for key in 0..3 {
        batch.put(Space::LogEntries, vec![key], vec![0; 4]);
    }
    held.write(&batch).unwrap();
    held.sync().unwrap();
    drop(held);
    // Both numbers wrap around: the fifth of three values is the second, and the 33rd of 32 bits is the first.
    assert!(disks.flip_stored_bit(directory, 4, 32).unwrap().starts_with("/var/store LogEntries"));
    assert_eq!(disks.flip_stored_bit(Path::new("/srv"), 4, 32), None);
    disks.power_off();
    disks.power_on();
    let held = disks.engines().open(path, Profile::Log).unwrap();
    let values = [0, 1, 2].map(|key| held.get(Space::LogEntries, &[key]).unwrap().unwrap().to_vec());
    assert_eq!(values, [vec![0; 4], vec![1, 0, 0, 0], vec![0; 4]]);
}
