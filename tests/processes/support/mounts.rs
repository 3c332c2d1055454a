//! File systems that tests mount and unmount.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command},
};

use rustix::process::geteuid;

use super::{leftovers, skip, stderr_of, until};

/// The size of a test disk, in bytes.
pub const DISK_BYTES: u64 = 1 << 20;

/// The size of a disk in a loop device. XFS needs 300 MB.
pub const IMAGE_BYTES: u64 = 320 << 20;

/// A mounted file system. Dropping it unmounts it; anything mounted on top must be gone before.
pub struct Mount {
    at: PathBuf,
    /// The program that serves a FUSE file system.
    daemon: Option<Child>,
}

/// Whether this test may mount file systems. If not, skipping must be allowed.
pub fn are_possible() -> bool {
    let is_root = geteuid().is_root();
    if !is_root {
        skip("only root may mount file systems");
    }
    is_root
}

impl Mount {
    /// Mounts a small empty disk.
    pub fn disk(at: &Path) -> Self {
        fs::create_dir_all(at).expect("a mount point");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={DISK_BYTES},mode=700"), "bursar-test"]).arg(at));
        leftovers::register_mount(at);
        Self { at: at.to_owned(), daemon: None }
    }

    /// Mounts a new file system of this type, from an image beside the mount point.
    pub fn formatted(kind: &str, at: &Path) -> Self {
        let image = at.with_extension("img");
        fs::create_dir_all(at).expect("a mount point");
        fs::File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES)).expect("an image");
        run(Command::new(format!("mkfs.{kind}")).arg(&image));
        run(Command::new("mount").args(["-o", "loop"]).args([&image, at]));
        leftovers::register_mount(at);
        Self { at: at.to_owned(), daemon: None }
    }

    /// Bind-mounts a directory at another path.
    pub fn bound(folder: &Path, at: &Path) -> Self {
        run(Command::new("mount").arg("--bind").args([folder, at]));
        leftovers::register_mount(at);
        Self { at: at.to_owned(), daemon: None }
    }

    /// Mounts a directory through FUSE. `log` receives a line for each request of the kernel.
    pub async fn fuse(at: &Path, log: &Path) -> Self {
        let contents = at.with_extension("contents");
        fs::create_dir_all(at).and_then(|()| fs::create_dir_all(&contents)).expect("two directories");
        let log = fs::File::create(log).expect("a log");
        let daemon = Command::new("bindfs").arg("-d").args([&contents, at]).stderr(log).spawn().expect("bindfs starts");
        let is_mounted = || Command::new("mountpoint").arg("--quiet").arg(at).status().expect("mountpoint starts").success();
        until("bindfs has mounted the directory", async || is_mounted().then_some(())).await;
        leftovers::register_mount(at);
        Self { at: at.to_owned(), daemon: Some(daemon) }
    }

    /// Remounts it read-only.
    pub fn make_read_only(&self) {
        run(Command::new("mount").args(["-o", "remount,ro"]).arg(&self.at));
    }

    /// Leaves its blocks free.
    pub fn use_up_inodes(&self) {
        run(Command::new("mount").args(["-o", "remount,nr_inodes=64"]).arg(&self.at));
        assert!((0..64).any(|number| fs::write(self.at.join(format!("empty-{number}")), "").is_err()), "inodes remain");
    }

    /// Remounts it writable.
    pub fn make_writable(&self) {
        run(Command::new("mount").args(["-o", "remount,rw"]).arg(&self.at));
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Lazy, because the server may have files open on it.
        run(Command::new("umount").arg("--lazy").arg(&self.at));
        if let Some(daemon) = &mut self.daemon {
            let _already_ended = daemon.kill().and_then(|()| daemon.wait());
        }
    }
}

fn run(command: &mut Command) {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}: {}", stderr_of(&output));
}
