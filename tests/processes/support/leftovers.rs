//! Removes what a killed test leaves behind.
//!
//! A test that exceeds its time limit is killed with its process group, and runs no destructors. Its nodes have their own
//! sessions, so they would keep running and slow down the tests after it. Therefore each test process starts `leftovers.sh`
//! outside of its process group, and tells it what the test creates. The script removes what still exists when the test process
//! has ended.

use std::{
    env,
    io::Write,
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, Stdio},
    sync::{LazyLock, Mutex, PoisonError},
};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/support/leftovers.sh");

/// The script waits for the end of its input, which the kernel closes when this process ends.
static CLEANER: LazyLock<Mutex<Child>> = LazyLock::new(|| {
    let mut command = Command::new("sh");
    command.arg(SCRIPT).process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    Mutex::new(command.spawn().expect("a shell starts"))
});

/// Registers a temporary directory of the test, with the processes that run in it.
pub fn register_folder(folder: &Path) {
    let temporary = env::temp_dir();
    assert!(folder.starts_with(&temporary) && folder != temporary, "{} is not a temporary directory", folder.display());
    register("folder", &folder.display().to_string());
}

/// Registers a mount point.
pub fn register_mount(at: &Path) {
    register("mount", &at.display().to_string());
}

/// Registers a network namespace.
pub fn register_namespace(name: &str) {
    register("namespace", name);
}

fn register(kind: &str, name: &str) {
    let mut cleaner = CLEANER.lock().unwrap_or_else(PoisonError::into_inner);
    let input = cleaner.stdin.as_mut().expect("it is piped");
    // In one write, so that a kill cannot truncate the name.
    input.write_all(format!("{kind} {name}\n").as_bytes()).expect("the script reads its input");
}
