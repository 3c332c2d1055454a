//! A process of the demo.

use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::Stdio,
};

use bursar_net::{Address, DiskFiles, Files};
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use super::{
    DemoError, EXIT_TIMEOUT,
    holder::LockHolder,
    instances::Instance,
    role::Role,
    survey::{Node, Server},
};

/// Bytes of the log shown when a process exits before it is ready.
const TAIL_BYTES: usize = 2_000;
/// Bytes that are searched for them: a backtrace is long.
const READ_BYTES: u64 = 64 * 1024;
/// The first line of a backtrace.
const BACKTRACE: &str = "stack backtrace:\n";

/// Exit code of a storage server that was removed from the fleet.
const REMOVED: i32 = 4;

/// A process of the demo. It runs in its own session and logs to a file.
pub struct Process {
    instance: Instance,
    /// Id of the node or server in the cluster.
    id: u64,
    pid: u32,
    state: ProcessState,
    /// Size of the log file when the process was started.
    log_start: u64,
    addresses: Addresses,
}

/// The state of a process.
enum ProcessState {
    /// Running as a child of the demo.
    Child(Child),
    /// Exited, and restarted outside the demo.
    Restarted(LockHolder),
    Exited,
}

/// Addresses of a process.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum Addresses {
    /// An authority node: the API URL, and the ports for other nodes and storage servers.
    Authority { api: String, peer: Address, control: Address },
    /// A storage server: the ports for reachability probes, archive transfers and the authority.
    StorageServer { peer: Address, transfer: Address, control: Address },
}

/// The end of a process.
pub struct Exit {
    /// The exit status in parentheses, or empty if it is unknown.
    pub status: String,
    /// Whether it was a storage server that was removed from the fleet, and would exit again after a restart.
    pub was_removed: bool,
}

/// The description of a process in the JSON output.
#[derive(Serialize)]
pub struct Description<'d> {
    role: Role,
    id: u64,
    pid: u32,
    dir: &'d Path,
    log: PathBuf,
    #[serde(flatten)]
    addresses: &'d Addresses,
}

impl Process {
    pub fn start_node(node: &Node) -> Result<Self, DemoError> {
        let Node { instance, config, .. } = node;
        let (peer, control) = (config.advertised.peer.clone(), config.advertised.control.clone());
        Self::start(instance, instance.number, Addresses::Authority { api: node.api(), peer, control })
    }

    /// Starts a storage server. Its id is that of its directory until the authority has assigned one.
    pub fn start_server(server: &Server) -> Result<Self, DemoError> {
        let Server { instance, settings, .. } = server;
        let bursar_agent::Listen { peer, transfer, control, .. } = settings.listen.clone();
        Self::start(instance, instance.number, Addresses::StorageServer { peer, transfer, control })
    }

    fn start(instance: &Instance, id: u64, addresses: Addresses) -> Result<Self, DemoError> {
        let log = instance.log();
        let system = |action| move |source| DemoError::System { action, source };
        let output: File = OpenOptions::new().create(true).append(true).open(&log).map_err(system("open a log file"))?;
        DiskFiles.inherit_owner(&log);
        let log_start = output.metadata().map_err(system("examine a log file"))?.len();
        let errors = output.try_clone().map_err(system("open a log file"))?;
        let program = std::env::current_exe().map_err(system("find this program"))?;
        let child = Command::new(program)
            .args(instance.arguments())
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(errors)
            .spawn()
            .map_err(system("start a process"))?;
        let pid = child.id().expect("a process that was not waited for has a pid");
        Ok(Self { instance: instance.clone(), id, pid, state: ProcessState::Child(child), log_start, addresses })
    }

    /// The description for the JSON output.
    pub fn describe(&self) -> Description<'_> {
        let Self { instance, id, pid, addresses, .. } = self;
        Description { role: instance.role, id: *id, pid: *pid, dir: &instance.directory, log: instance.log(), addresses }
    }

    pub const fn instance(&self) -> &Instance {
        &self.instance
    }

    /// Id of the node or server in the cluster.
    pub const fn id(&self) -> u64 {
        self.id
    }

    /// Sets the id that the authority has assigned.
    pub const fn set_id(&mut self, id: u64) {
        self.id = id;
    }

    /// The pid of the running process, or of the last one.
    pub const fn pid(&self) -> u32 {
        self.pid
    }

    pub const fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// The API URL of an authority node.
    pub fn api(&self) -> Option<&str> {
        match &self.addresses {
            Addresses::Authority { api, .. } => Some(api),
            Addresses::StorageServer { .. } => None,
        }
    }

    /// Waits until the process has exited. Never returns if it had exited before the call.
    pub async fn wait_for_exit(&mut self) -> Exit {
        let (status, code) = match &mut self.state {
            ProcessState::Child(child) => match child.wait().await {
                Ok(status) => (format!(" ({status})"), status.code()),
                Err(error) => (format!(" ({error})"), None),
            },
            ProcessState::Restarted(holder) => {
                holder.wait_for_exit().await;
                (String::new(), None)
            }
            ProcessState::Exited => std::future::pending().await,
        };
        self.state = ProcessState::Exited;
        Exit { status, was_removed: self.instance.role == Role::StorageServer && code == Some(REMOVED) }
    }

    /// Whether it had exited, and was restarted since.
    pub fn detect_restart(&mut self) -> Result<bool, DemoError> {
        if !matches!(self.state, ProcessState::Exited) {
            return Ok(false);
        }
        let Some(holder) = self.instance.holder()? else { return Ok(false) };
        (self.pid, self.state) = (holder.pid(), ProcessState::Restarted(holder));
        Ok(true)
    }

    /// Fails if the child process has exited.
    pub fn ensure_running(&mut self) -> Result<(), DemoError> {
        let ProcessState::Child(child) = &mut self.state else { return Ok(()) };
        match child.try_wait() {
            Ok(Some(status)) => Err(DemoError::Exited {
                process: self.instance.to_string(),
                status: status.to_string(),
                log: self.instance.log(),
                tail: last_lines(&self.instance.log(), self.log_start).unwrap_or_else(|error| error.to_string()),
            }),
            _ => Ok(()),
        }
    }

    /// Sends SIGTERM, and SIGKILL if the process does not exit in time.
    pub async fn stop(&mut self) {
        // It may have been restarted since the last check. On an error there is no known process to stop.
        let _ = self.detect_restart();
        match &mut self.state {
            ProcessState::Child(child) => stop_child(child, self.pid).await,
            ProcessState::Restarted(holder) => holder.stop(EXIT_TIMEOUT).await,
            ProcessState::Exited => {}
        }
        self.state = ProcessState::Exited;
    }
}

/// The last complete lines of a log after the offset `start`, at most [`TAIL_BYTES`]. Without the backtrace of a panic, which would
/// hide the message.
fn last_lines(log: &Path, start: u64) -> io::Result<String> {
    let mut log = File::open(log)?;
    let read_from = log.metadata()?.len().saturating_sub(READ_BYTES).max(start);
    log.seek(SeekFrom::Start(read_from))?;
    let mut bytes = Vec::new();
    log.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let whole = if read_from > start { text.split_once('\n').map_or("", |(_cut, whole)| whole) } else { &text };
    let messages = whole.split(BACKTRACE).next().unwrap_or_default();
    let mut shown_from = messages.len();
    for line in messages.split_inclusive('\n').rev() {
        if messages.len() - shown_from + line.len() > TAIL_BYTES {
            break;
        }
        shown_from -= line.len();
    }
    Ok(messages[shown_from..].to_owned())
}

async fn stop_child(child: &mut Child, pid: u32) {
    if matches!(child.try_wait(), Ok(None))
        && let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw)
    {
        // Fails if the process has just exited, which is fine.
        let _ = kill_process(pid, Signal::TERM);
        if timeout(EXIT_TIMEOUT, child.wait()).await.is_err() {
            let _ = child.kill().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_tail_has_complete_lines_of_the_last_start() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let log = folder.path().join("node.log");
        let (before, line) = ("of an earlier start\n", "a line of this start\n");
        std::fs::write(&log, format!("{before}{line}")).expect("a file");
        let start = before.len() as u64;
        assert_eq!(last_lines(&log, start).expect("the log"), line);
        std::fs::write(&log, format!("{before}{}", line.repeat(200))).expect("a file");
        let shown = last_lines(&log, start).expect("the log");
        assert_eq!(shown, line.repeat(shown.len() / line.len()), "no line is cut");
        assert!(shown.len() <= TAIL_BYTES && shown.len() + line.len() > TAIL_BYTES, "{} bytes", shown.len());
        let panic = format!("{line}thread 'main' panicked at src/main.rs:1:1:\nout of luck\n");
        std::fs::write(&log, format!("{before}{panic}{BACKTRACE}{}", "   0: a_function\n".repeat(1_000))).expect("a file");
        assert_eq!(last_lines(&log, start).expect("the log"), panic);
    }
}
