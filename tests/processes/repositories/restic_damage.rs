//! Damage in the files of a repository is repaired from the mirror, or ended by the steps that its alert prints.
//!
//! The quick tier has Debian's restic, which retries even a permanent error for a minute, and lacks the `repair` commands.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use bursar_testing::scaled;
use bursar_wire::{alerts::Alert, archives::Archive, mirrors::MirrorState, repositories::Repository};

use crate::support::{
    archives::read,
    disk::delete_directory,
    mirrors::{have_same_objects, object_files},
    restic::{Laptop, restic},
    shim, stderr_of,
    storage::alerts,
    until,
};

/// restic retries for 15 minutes.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(30);
const HEADER_BYTES: usize = 56;
/// The mark of a file for `tests/shim/bad_sector.c`.
const STICKY_BIT: u32 = 0o1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum File {
    Config,
    Key,
    Index,
    Snapshot,
    /// The largest one, which has the contents of files.
    Pack,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    Missing,
    Truncated,
    Flipped,
    CannotBeOpened,
    /// It needs [`Laptop::allow_bad_sectors`].
    BadSector,
}

const HARMS: [Harm; 5] = [Harm::Missing, Harm::Truncated, Harm::Flipped, Harm::CannotBeOpened, Harm::BadSector];

impl File {
    /// The oldest snapshot, or else the largest file of its kind.
    fn in_directory(self, directory: &Path) -> PathBuf {
        let prefix = match self {
            Self::Config => "object.config.",
            Self::Key => "object.keys.",
            Self::Index => "object.index.",
            Self::Snapshot => "object.snapshots.",
            Self::Pack => "object.data.",
        };
        let names = object_files(directory).into_iter().filter(|name| name.starts_with(prefix));
        let name = match self {
            Self::Snapshot => names.min_by_key(|name| name.rsplit('.').next().map(str::to_owned)),
            _ => names.max_by_key(|name| fs::metadata(directory.join(name)).expect("a file").len()),
        };
        directory.join(name.expect("the repository has such a file"))
    }
}

impl Harm {
    /// Returns the former contents.
    fn strike(self, path: &Path) -> Vec<u8> {
        let intact = fs::read(path).expect("the file");
        let middle = (HEADER_BYTES + intact.len()) / 2;
        let mut flipped = intact.clone();
        flipped[middle] ^= 1;
        match self {
            Self::Missing => fs::remove_file(path),
            Self::Truncated => fs::write(path, &intact[..middle]),
            Self::Flipped => fs::write(path, flipped),
            // Permissions would not stop a server that runs as root.
            Self::CannotBeOpened => fs::remove_file(path).and_then(|()| symlink("nowhere", path)),
            Self::BadSector => fs::set_permissions(path, Permissions::from_mode(0o600 | STICKY_BIT)),
        }
        .expect("the file is damaged");
        intact
    }
}

fn has_bad_sector(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|file| file.permissions().mode() & STICKY_BIT != 0)
}

/// The output of a command, and whether it has succeeded.
struct Outcome {
    is_success: bool,
    text: String,
}

impl Laptop {
    async fn archive(&self) -> Archive {
        read(&self.vault.client, "archives/1").await
    }

    async fn home_directory(&self) -> PathBuf {
        self.vault.directory_of(&self.archive().await)
    }

    async fn allow_bad_sectors(&mut self) {
        let library = shim::compile("bad_sector").expect("a C compiler");
        let home = self.archive().await.home.server as usize - 1;
        self.vault.servers[home].kill();
        self.vault.servers[home].start_with(&[("LD_PRELOAD", &library.display().to_string())]);
        self.until_served().await;
    }

    /// The ledger may not have noticed a restart, and restic 0.14 does not repeat its first request.
    pub async fn until_served(&self) {
        until("the home serves again", async || self.run_at_once("restic cat config").is_success.then_some(())).await;
    }

    /// With several files in one pack, so that a part of it can be saved.
    fn back_up_new_files(&self) {
        self.shell.output_of("for number in 1 2 3 4; do head -c 200000 /dev/urandom >files/$number; done");
        self.restic("laptop", "backup files");
    }

    /// Runs a command of the operator or of the device, which must not wait for retries.
    fn run_at_once(&self, command: &str) -> Outcome {
        let line = command.strip_prefix("restic ").map_or_else(|| command.to_owned(), |arguments| restic("laptop", arguments));
        let began = Instant::now();
        let output = self.shell.run(&line);
        let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), stderr_of(&output));
        assert!(began.elapsed() < COMMAND_TIME_MAX, "`{command}` took {:?}: {text}", began.elapsed());
        println!("$ {command}\n{text}");
        Outcome { is_success: output.status.success(), text }
    }

    fn succeed_at_once(&self, command: &str) {
        assert!(self.run_at_once(command).is_success, "`{command}` has failed");
    }

    async fn firing_alert(&self, kind: &str) -> Option<Alert> {
        alerts(&self.vault.fleet, Some("condition=firing")).await.into_iter().find(|alert| alert.kind == kind)
    }

    /// The commands that `bursar alert show` prints for an alert of this kind.
    async fn printed_steps(&self, kind: &str) -> Vec<String> {
        let alert = until("the alert fires", async || self.firing_alert(kind).await).await;
        let shown = self.shell.output_of(&format!("bursar alert show {}", alert.id));
        shown.lines().filter_map(|line| line.trim().strip_prefix("run: ")).map(str::to_owned).collect()
    }

    async fn follow_the_alert(&self, kind: &str) {
        let has_repair_commands = scaled(false, true);
        for step in self.printed_steps(kind).await {
            if step.starts_with("bursar archive verify") {
                let advice = self.run_at_once(&step).text;
                let salvage = advice.split('`').find(|part| part.starts_with("restic repair packs"));
                salvage.filter(|_| has_repair_commands).into_iter().for_each(|command| self.succeed_at_once(command));
            } else if step.starts_with("bursar archive accept-loss") {
                self.succeed_at_once(&format!("{step} --yes"));
                assert_eq!(self.archive().await.last_backup_at, None, "the device counts as backed up");
            } else if has_repair_commands || !step.starts_with("restic repair snapshots") {
                let step = if has_repair_commands { step } else { step.replace("repair index", "rebuild-index") };
                self.succeed_at_once(&step.replace("PATH", "files"));
            }
        }
    }

    async fn give_up_largest_pack(&self) {
        Harm::Missing.strike(&File::Pack.in_directory(&self.home_directory().await));
        self.run_at_once("bursar archive verify laptop");
        self.succeed_at_once("bursar archive accept-loss laptop --yes");
    }

    /// The code of the damage, once the ledger has this number of snapshots.
    async fn next_step_with(&self, snapshots: u64) -> String {
        let is_reported = |repository: &Repository| repository.snapshots == snapshots && !repository.pending;
        self.until_repository("the ledger has the snapshots", is_reported).await.damage.expect("a loss").code
    }

    async fn until_healed(&self) {
        until("the alert has ended", async || {
            let archive = self.archive().await;
            let is_quiet = self.firing_alert("archive_damaged").await.is_none();
            (is_quiet && archive.damage.is_none() && archive.last_backup_at.is_some()).then_some(())
        })
        .await;
        self.assert_restores("laptop");
    }
}

async fn end_damage_without_a_mirror(file: File) {
    let mut laptop = Laptop::with_backup().await;
    laptop.allow_bad_sectors().await;
    for harm in HARMS {
        println!("{file:?}, {harm:?}");
        laptop.back_up_new_files();
        harm.strike(&file.in_directory(&laptop.home_directory().await));
        assert!(!laptop.run_at_once("restic check --read-data").is_success);
        laptop.follow_the_alert("archive_damaged").await;
        laptop.until_healed().await;
    }
}

/// Nothing can replace these files, except a copy of them.
async fn state_the_loss_without_a_mirror(file: File, statement: &str) {
    let mut laptop = Laptop::with_backup().await;
    laptop.allow_bad_sectors().await;
    let path = file.in_directory(&laptop.home_directory().await);
    for harm in HARMS {
        println!("{file:?}, {harm:?}");
        let intact = harm.strike(&path);
        assert!(!laptop.run_at_once("restic snapshots").is_success);
        let steps = laptop.printed_steps("archive_damaged").await;
        let verify = steps.first().expect("a first step");
        let advice = laptop.run_at_once(verify).text;
        assert!(advice.contains(statement) && advice.contains("all snapshots are lost"), "{advice}");
        let accept = steps.iter().find(|step| step.contains("accept-loss")).expect("a step that accepts the loss");
        assert!(!laptop.run_at_once(&format!("{accept} --yes")).is_success);

        let _missing_already = fs::remove_file(&path);
        fs::write(&path, intact).expect("the file is back");
        laptop.succeed_at_once(verify);
        laptop.until_healed().await;
    }
}

/// No scrub and no operator helps.
async fn restore_with_a_mirror(files: &[File], harms: &[Harm]) {
    let (mut laptop, copies) = Laptop::mirrored(1).await;
    if harms.contains(&Harm::BadSector) {
        laptop.allow_bad_sectors().await;
    }
    for (file, harm) in files.iter().flat_map(|file| harms.iter().map(move |harm| (file, harm))) {
        println!("{file:?}, {harm:?}");
        let path = file.in_directory(&copies[0]);
        harm.strike(&path);
        laptop.succeed_at_once("restic restore latest --target restored");
        laptop.shell.output_of("diff -r files restored/files && rm -r restored");
        until("the file is repaired", async || (have_same_objects(&copies) && !has_bad_sector(&path)).then_some(())).await;
        laptop.until_healed().await;
    }
    assert_eq!(alerts(&laptop.vault.fleet, Some("kind=archive_damaged")).await, []);
}

/// `restic check` reads no pack, and a backup stores nothing that the index has. The number of files stays the same.
#[tokio::test(flavor = "multi_thread")]
async fn backup_that_refers_to_a_lost_pack_does_not_count() {
    let laptop = Laptop::with_backup().await;
    let pack = File::Pack.in_directory(&laptop.home_directory().await);
    fs::rename(&pack, format!("{}.bak", pack.display())).expect("the pack is renamed");

    laptop.succeed_at_once("restic backup --force files");

    laptop.until_alert("archive_damaged").await;
    assert_eq!(laptop.archive().await.last_backup_at, None);
    laptop.follow_the_alert("archive_damaged").await;
    laptop.until_healed().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_check_finds_a_lost_pack() {
    let laptop = Laptop::with_backup().await;
    let pack = File::Pack.in_directory(&laptop.home_directory().await);
    let intact = Harm::Missing.strike(&pack);

    let check = laptop.run_at_once("restic check");
    assert!(!check.is_success && check.text.contains("unexpected file size: got 0"), "{}", check.text);

    fs::write(&pack, intact).expect("the file is back");
    laptop.succeed_at_once("restic check");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_repair_of_the_index_and_then_a_backup_end_a_loss() {
    let laptop = Laptop::with_backup().await;
    laptop.give_up_largest_pack().await;

    assert!(!laptop.run_at_once("restic check").is_success);
    laptop.succeed_at_once("restic backup --force files");
    assert_eq!(laptop.next_step_with(2).await, "needs_index_repair");
    assert!(laptop.run_at_once("bursar archive verify laptop").text.contains("next, on the device: restic repair index"));

    laptop.succeed_at_once("restic rebuild-index");
    // Like `repair snapshots --forget`, it replaces snapshots.
    laptop.succeed_at_once("restic tag --add rewritten");
    laptop.succeed_at_once("restic forget --keep-last 1");
    assert_eq!(laptop.next_step_with(1).await, "needs_backup");

    laptop.succeed_at_once("restic backup --force files");
    laptop.until_healed().await;
}

/// Without `--read-all-packs`, restic keeps an index that has 50,000 blobs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn steps_of_the_alert_replace_a_full_index() {
    let laptop = Laptop::with_backup().await;
    laptop.shell.output_of("mkdir many && seq 51000 | split --lines 1 --suffix-length 4 - many/");
    laptop.restic("laptop", "backup many");
    laptop.shell.output_of("head -c 12000000 /dev/urandom >files/large");
    laptop.restic("laptop", "backup files");
    laptop.give_up_largest_pack().await;

    laptop.succeed_at_once("restic repair index");
    laptop.succeed_at_once("restic backup --force files");
    assert_eq!(laptop.next_step_with(4).await, "needs_index_repair");

    laptop.follow_the_alert("archive_damaged").await;
    laptop.until_healed().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn damaged_pack_is_ended() {
    end_damage_without_a_mirror(File::Pack).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn damaged_index_is_ended() {
    end_damage_without_a_mirror(File::Index).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn damaged_snapshot_is_ended() {
    end_damage_without_a_mirror(File::Snapshot).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn loss_of_the_configuration_is_stated() {
    state_the_loss_without_a_mirror(File::Config, "without its configuration").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn loss_of_the_only_key_is_stated() {
    state_the_loss_without_a_mirror(File::Key, "without a key").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_restore_uses_the_mirror() {
    restore_with_a_mirror(&[File::Index, File::Pack], &[Harm::Truncated]).await;
}

/// restic 0.14 does not ask again for bytes that are wrong.
#[tokio::test(flavor = "multi_thread")]
async fn flipped_bit_fails_at_most_one_restore() {
    let (laptop, copies) = Laptop::mirrored(1).await;
    Harm::Flipped.strike(&File::Pack.in_directory(&copies[0]));

    laptop.run_at_once("restic restore latest --target first");

    until("the pack is repaired", async || have_same_objects(&copies).then_some(())).await;
    laptop.until_healed().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn first_restore_uses_the_mirror_for_each_kind_of_damage() {
    restore_with_a_mirror(&[File::Config, File::Key, File::Index, File::Snapshot, File::Pack], &HARMS).await;
}

/// The journal of the home tells the mirror that the loss was accepted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a current restic"]
async fn damage_in_both_copies_is_ended() {
    let (laptop, copies) = Laptop::mirrored(1).await;
    for copy in &copies {
        Harm::Missing.strike(&File::Pack.in_directory(copy));
    }
    assert!(!laptop.run_at_once("restic restore latest --target partly").is_success);

    laptop.until_alert("archive_damaged").await;
    for command in
        ["bursar archive accept-loss laptop --yes", "restic repair index --read-all-packs", "restic backup --force files"]
    {
        laptop.succeed_at_once(command);
    }
    laptop.vault.until_mirrored(1).await;
    laptop.until_healed().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn loss_is_not_accepted_while_the_mirror_is_offline() {
    let (mut laptop, copies) = Laptop::mirrored(1).await;
    laptop.vault.offsite_server().kill();
    Harm::Missing.strike(&File::Pack.in_directory(&copies[0]));
    laptop.run_at_once("bursar archive verify laptop");

    let refused = laptop.run_at_once("bursar archive accept-loss laptop --yes");
    assert!(!refused.is_success && refused.text.contains("accept-loss --without-other-copy"), "{}", refused.text);

    laptop.vault.offsite_server().start();
    until("the pack is repaired", async || have_same_objects(&copies).then_some(())).await;
    laptop.until_healed().await;
}

/// The ledger takes the mirror for readable when it accepts the loss.
#[tokio::test(flavor = "multi_thread")]
async fn home_drops_nothing_if_it_cannot_reach_the_mirror() {
    let (mut laptop, copies) = Laptop::mirrored(1).await;
    let home = laptop.archive().await.home.server as usize - 1;
    laptop.vault.offsite_server().kill();
    Harm::Missing.strike(&File::Pack.in_directory(&copies[0]));
    laptop.run_at_once("bursar archive verify laptop");
    laptop.until_alert("archive_damaged").await;
    laptop.vault.servers[home].kill();
    laptop.vault.offsite_server().start();
    let mirror = async || read::<Archive>(&laptop.vault.client, "archives/2").await;
    until("the mirror can be read", async || (!mirror().await.home_unreadable).then_some(())).await;
    laptop.succeed_at_once("bursar archive accept-loss laptop --yes");

    laptop.vault.offsite_server().kill();
    laptop.vault.servers[home].start();

    assert_eq!(laptop.until_in_force().await.damage.and_then(|damage| damage.objects), Some(1));
    laptop.vault.offsite_server().start();
    until("the pack is repaired", async || have_same_objects(&copies).then_some(())).await;
    laptop.until_healed().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stray_file_and_flipped_header_lose_nothing() {
    let laptop = Laptop::with_backup().await;
    let directory = laptop.home_directory().await;
    let pack = File::Pack.in_directory(&directory);
    let intact = fs::read(&pack).expect("the pack");
    let mut flipped = intact.clone();
    flipped[20] ^= 1;
    fs::write(&pack, flipped).expect("the header is damaged");

    laptop.succeed_at_once(&format!("bursar archive export {} --out exported", directory.display()));
    laptop.shell.output_of("restic --no-cache --repo exported check --read-data");
    laptop.assert_restores("laptop");
    assert!(fs::read(&pack).expect("the pack") == intact, "the header is not repaired");

    let stray = PathBuf::from(format!("{}.bak", pack.display()));
    fs::copy(&pack, &stray).expect("a copy");
    laptop.succeed_at_once("bursar archive verify laptop");
    fs::remove_file(&stray).expect("the copy is removed");
    laptop.succeed_at_once("bursar archive verify laptop");
    assert_eq!(laptop.archive().await.damage, None);
}

/// The machine of the home returns to the state that it had before `change`.
async fn revert_machine(laptop: &mut Laptop, change: impl AsyncFnOnce(&Laptop)) {
    let (home, _) = laptop.servers().await;
    let directories = format!("{} {}", laptop.vault.servers[home].dir.display(), laptop.home_directory().await.display());
    laptop.vault.servers[home].kill();
    laptop.shell.output_of(&format!("tar --create --absolute-names --file machine.tar {directories}"));
    laptop.vault.servers[home].start();
    laptop.until_served().await;
    change(laptop).await;

    laptop.vault.servers[home].kill();
    laptop.shell.output_of(&format!("rm -r {directories} && tar --extract --absolute-names --file machine.tar"));
    laptop.vault.servers[home].start();
}

#[tokio::test(flavor = "multi_thread")]
async fn reverted_machine_raises_an_alert() {
    let mut laptop = Laptop::with_backup().await;

    revert_machine(&mut laptop, async |laptop| {
        laptop.back_up_new_files();
        laptop.until_repository("the ledger has both snapshots", |repository| repository.snapshots == 2).await;
    })
    .await;

    laptop.follow_the_alert("snapshots_vanished").await;
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_pack_of_a_running_backup_raises_an_alert() {
    let mut laptop = Laptop::with_backup().await;
    let before = laptop.until_repository("the ledger has the backup", |repository| repository.snapshots == 1).await;
    let bytes = before.repository.expect("a repository").used_bytes;

    revert_machine(&mut laptop, async |laptop| {
        for kind in ["data", "locks"] {
            assert_eq!(laptop.raw("laptop").put(kind, "of a long backup").await.1, 200);
        }
        laptop.until_repository("the ledger has the pack", |repository| repository.used_bytes > bytes).await;
    })
    .await;

    let alert = until("the alert fires", async || laptop.firing_alert("snapshots_vanished").await).await;
    assert!(alert.text.ends_with("its server has returned to an older state"), "{}", alert.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_mirror_whose_directory_is_gone_is_filled_again() {
    let (laptop, copies) = Laptop::mirrored(1).await;
    delete_directory(&copies[1]);

    until("the mirror has its objects again", async || have_same_objects(&copies).then_some(())).await;

    let events = laptop.vault.run("event list --subject archive:2");
    assert!(events.contains("missing"), "{events}");
    until("it is in sync", async || (laptop.vault.mirror_status(1).await.state == MirrorState::InSync).then_some(())).await;
}
