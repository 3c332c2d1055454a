//! Runs the program in the foreground or in the background, and reads the findings of the doctor.

use std::{
    fs::{self, OpenOptions},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::mpsc,
};

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;

use super::{BURSAR, Fleet, TIMEOUT, until};

/// A process in the background with its log file. Dropping it kills the process.
pub struct Background {
    child: Child,
    log: PathBuf,
}

/// How a process has ended, with its log output.
#[derive(Debug)]
pub struct Exit {
    pub success: bool,
    pub messages: String,
}

/// The output of `bursar doctor --json`.
#[derive(Clone, Debug, Deserialize)]
pub struct Diagnosis {
    pub healthy: bool,
    pub findings: Vec<Finding>,
}

/// One finding of the doctor.
#[derive(Clone, Debug, Deserialize)]
pub struct Finding {
    pub what: String,
    #[serde(rename = "sound")]
    pub passed: bool,
    pub warning: bool,
    pub detail: String,
}

impl Fleet {
    /// Starts a node like [`Fleet::restart_with`], after truncating its log file.
    pub fn restart_with_empty_log(&mut self, id: u64, environment: &[(&str, &str)]) {
        fs::write(&self.node(id).log, "").expect("the log file");
        self.restart_with(id, environment);
    }

    /// Whether a node that this test started has ended by itself.
    pub fn has_ended(&mut self, id: u64) -> bool {
        self.node_mut(id).process.as_mut().expect("a process that this test started").exit_status().is_some()
    }

    /// Waits until a node that this test started ends by itself.
    pub async fn ended(&mut self, id: u64) -> Exit {
        until("the node ends", async || self.has_ended(id).then_some(())).await;
        let node = self.node_mut(id);
        let success = node.wait_for_end();
        Exit { success, messages: fs::read_to_string(&node.log).expect("the log file") }
    }
}

/// Runs the doctor on a data directory.
pub fn doctor(dir: &Path) -> Diagnosis {
    let output = bursar(&["doctor", "--json", "--dir"], dir);
    let (line, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let diagnosis: Diagnosis = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}{errors}"));
    let code = if diagnosis.healthy { 0 } else { 10 };
    assert_eq!(output.status.code(), Some(code), "{line}{errors}");
    diagnosis
}

/// Runs the program until it ends. Kills it and panics after the timeout.
pub fn bursar(arguments: &[&str], dir: &Path) -> Output {
    let mut command = Command::new(BURSAR);
    command.args(arguments).arg(dir).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().expect("the program starts");
    let pid = Pid::from_raw(child.id().try_into().expect("a pid")).expect("a running process has a pid");
    let (done, ended) = mpsc::channel();
    let waiting = std::thread::spawn(move || {
        let output = child.wait_with_output().expect("a child can be waited for");
        // The receiver is gone if the process ended after the timeout.
        let _ = done.send(());
        output
    });
    let in_time = ended.recv_timeout(TIMEOUT).is_ok();
    if !in_time {
        kill_process(pid, Signal::KILL).expect("a child that was not waited for is there");
    }
    let output = waiting.join().expect("waiting does not panic");
    assert!(in_time, "the program did not end in time: {}", String::from_utf8_lossy(&output.stderr));
    output
}

impl Diagnosis {
    /// The finding about `what`.
    pub fn of(&self, what: &str) -> &Finding {
        self.findings.iter().find(|finding| finding.what == what).unwrap_or_else(|| panic!("no finding about {what}: {self:?}"))
    }

    /// All findings with a problem.
    pub fn problems(&self) -> Vec<&Finding> {
        self.findings.iter().filter(|finding| !finding.passed).collect()
    }
}

impl Background {
    /// Starts a command. Its output is appended to the log file.
    pub fn start(command: &mut Command, log: &Path) -> Self {
        let file = OpenOptions::new().append(true).create(true).open(log).expect("the log file");
        command.stdin(Stdio::null()).stdout(file.try_clone().expect("the log file")).stderr(file);
        Self { child: command.spawn().expect("the program starts"), log: log.to_owned() }
    }

    /// Like `start`, with an empty log file.
    pub fn start_with_empty_log(command: &mut Command, log: &Path) -> Self {
        fs::write(log, "").expect("the log file");
        Self::start(command, log)
    }

    /// Starts an authority node on a data directory.
    pub fn authority_node(dir: &Path) -> Self {
        Self::start_with_empty_log(Command::new(BURSAR).args(["authority", "run", "--dir"]).arg(dir), &dir.with_extension("log"))
    }

    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("a pid")
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.pid()).expect("a running process has a pid"), signal).expect("the process is there");
    }

    /// The output so far.
    pub fn messages(&self) -> String {
        fs::read_to_string(&self.log).expect("the log file")
    }

    /// The exit status, once the process has ended.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the status of a child")
    }

    /// Waits until the process ends by itself.
    pub async fn ended(&mut self) -> ExitStatus {
        until("the process ends", async || self.exit_status()).await
    }

    /// Panics if the process has ended.
    pub fn expect_running(&mut self) {
        assert!(self.exit_status().is_none(), "the process ended: {}", self.messages());
    }

    /// Whether the authority node has started; `None` while it is starting. A node that has ended has not started.
    pub fn start_result(&mut self) -> Option<bool> {
        if self.exit_status().is_some() {
            return Some(false);
        }
        self.messages().contains("authority node started").then_some(true)
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // The process may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
