//! Nodes that are paused with SIGSTOP.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rustix::process::Signal;

use super::{Fleet, SIGNAL_POLL_INTERVAL};

impl Fleet {
    /// Pauses a node and waits until all its threads have stopped. Until the kernel has delivered the signal, the node continues
    /// to answer.
    pub fn pause(&self, id: u64) {
        let node = self.node(id);
        node.signal(Signal::STOP);
        let threads = PathBuf::from(format!("/proc/{}/task", node.pid()));
        while !threads_of(&threads).iter().all(|thread| is_stopped(thread)) {
            std::thread::sleep(SIGNAL_POLL_INTERVAL);
        }
    }

    /// Resumes a paused node.
    pub fn resume(&self, id: u64) {
        self.node(id).signal(Signal::CONT);
    }
}

fn threads_of(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).expect("a running process").map(|entry| entry.expect("a thread").path()).collect()
}

/// Whether a thread is stopped or has ended.
fn is_stopped(thread: &Path) -> bool {
    let stat = fs::read_to_string(thread.join("stat")).unwrap_or_default();
    let state = stat.rsplit(')').next().and_then(|rest| rest.trim_start().chars().next());
    matches!(state, None | Some('T' | 'Z' | 'X'))
}
