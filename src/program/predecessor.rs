//! Waits for the lock and the ports of the process that ran the machine before.
//!
//! `kill -9` returns before the process has ended. The kernel first completes its writes and frees its memory, then releases the
//! lock and the ports in any order. After a timeout, the start continues and reports what is still in use.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_net::{Address, BoxedStream, FileError, Listener, Network};
use rustix::process::Signal;
use tokio::time::{Instant, sleep};
use tracing::info;

// Storage servers use the same name for the lock file.
use crate::{World, authority::LOCK_FILE};

/// How long to wait for a predecessor that was killed.
const KILLED_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for any other process. It may be ending, too: the child of a killed supervisor gets its signal later, and a
/// process in another container is not visible. Each start in a directory that is really in use takes this long to fail.
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
const LOCK_FILE_BYTES_MAX: usize = 64;

/// The last process that has locked a data directory.
#[derive(Clone, Copy)]
struct Predecessor {
    pid: Option<u32>,
}

impl Predecessor {
    fn of(world: &World, directory: &Path) -> Self {
        let contents = world.files.read(&directory.join(LOCK_FILE), LOCK_FILE_BYTES_MAX).unwrap_or_default();
        Self { pid: String::from_utf8_lossy(&contents).trim().parse().ok() }
    }

    /// Whether a wait that began at this time must end.
    fn has_timed_out(self, began: Instant) -> bool {
        began.elapsed() >= if self.is_killed() { KILLED_TIMEOUT } else { TIMEOUT }
    }

    /// Whether the process still exists, and was sent SIGKILL.
    fn is_killed(self) -> bool {
        let status = self.pid.and_then(|pid| fs::read_to_string(format!("/proc/{pid}/status")).ok()).unwrap_or_default();
        // The signals that are pending for the whole process. SIGKILL stays among them until the process is gone.
        let pending = status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("ShdPnd:")?.trim(), 16).ok());
        pending.is_some_and(|signals| signals & (1 << (Signal::KILL.as_raw() - 1)) != 0)
    }
}

/// Whether another process runs the machine.
pub(super) fn is_run_elsewhere(world: &World, directory: &Path) -> bool {
    matches!(world.files.lock_unchanged(&directory.join(LOCK_FILE)), Err(FileError::Locked { .. }))
}

/// Waits until no process holds the lock of the data directory, or until the timeout.
pub(super) async fn wait_for_lock(world: &World, directory: &Path) {
    if !is_run_elsewhere(world, directory) {
        return;
    }
    let (predecessor, began) = (Predecessor::of(world, directory), Instant::now());
    info!(directory = %directory.display(), pid = predecessor.pid, "data directory is locked, waiting");
    while is_run_elsewhere(world, directory) && !predecessor.has_timed_out(began) {
        sleep(RETRY_INTERVAL).await;
    }
}

/// Makes the machine of a data directory wait for ports that are in use. Call it before this process locks the directory, which
/// overwrites the pid of the predecessor.
pub fn with_bind_retries(world: World, directory: &Path) -> World {
    let predecessor = Predecessor::of(&world, directory);
    World { network: Arc::new(BindRetries { network: world.network, predecessor }), ..world }
}

/// A network that retries to listen on an address that is in use.
struct BindRetries {
    network: Arc<dyn Network>,
    predecessor: Predecessor,
}

#[async_trait]
impl Network for BindRetries {
    async fn connect(&self, address: &Address) -> io::Result<BoxedStream> {
        self.network.connect(address).await
    }

    async fn bind(&self, address: &Address) -> io::Result<Box<dyn Listener>> {
        let (began, mut is_logged) = (Instant::now(), false);
        loop {
            // Decide first: the predecessor may end between a failed attempt and the decision.
            let is_last = self.predecessor.has_timed_out(began);
            match self.network.bind(address).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && !is_last => {}
                result => return result,
            }
            if !is_logged {
                info!(%address, "address is in use, waiting");
                is_logged = true;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn connections_max(&self) -> usize {
        self.network.connections_max()
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn killed_predecessor_gets_the_longer_timeout() {
        let mut process = Command::new("cat").stdin(Stdio::piped()).spawn().expect("cat starts");
        let (predecessor, began) = (Predecessor { pid: Some(process.id()) }, Instant::now());
        assert!(!predecessor.has_timed_out(began));
        tokio::time::advance(TIMEOUT).await;
        assert!(predecessor.has_timed_out(began), "a running process keeps its directory");

        // The process exists until this test waits for it.
        process.kill().expect("the process runs");
        assert!(!predecessor.has_timed_out(began));
        tokio::time::advance(KILLED_TIMEOUT - TIMEOUT).await;
        assert!(predecessor.has_timed_out(began));
        process.wait().expect("the process ends");
        assert!(!predecessor.is_killed());
    }
}
