//! Finds the process that holds a lock of the demo, however it was started: a node restarted by hand, or one that an earlier demo
//! left running.
//!
//! A lock file has a pid, and pids are reused. So the process is first opened as a pidfd, which always refers to the same
//! process. Then it is checked that the process runs this program with the expected subcommand, and has the lock file open.
//!
//! After a machine has switched to another version, the former one supervises the process with the lock until its end, and would
//! replace it. So the supervisor counts as the holder.

use std::{
    ffi::{OsStr, OsString},
    fs,
    io::{self, ErrorKind},
    os::{
        fd::OwnedFd,
        unix::{ffi::OsStrExt, fs::MetadataExt},
    },
    path::{Path, PathBuf},
    time::Duration,
};

use bursar_installer::PROGRAM;
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
    process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal},
};
use tokio::time::{sleep, timeout};

use super::DemoError;

/// Suffix that the kernel adds to the path of an executable that was replaced since the process started.
const REPLACED: &str = " (deleted)";

/// Polling interval while waiting for the end of a process.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A process that holds a lock.
pub struct LockHolder {
    pid: u32,
    /// Readable when the process has exited.
    process: OwnedFd,
}

impl LockHolder {
    /// Finds the process of this program, started with these arguments, that holds a lock.
    ///
    /// # Errors
    /// The operating system does not give the information.
    pub fn of(lock: &Path, arguments: &[&str]) -> Result<Option<Self>, DemoError> {
        find(lock, arguments).map_err(|source| DemoError::System { action: "find the process that holds a lock", source })
    }

    /// Finds the process of this program that was started with these arguments, whether it holds its lock already or not.
    ///
    /// # Errors
    /// Same as [`Self::of`].
    pub fn started_with(arguments: &[&OsStr]) -> Result<Option<Self>, DemoError> {
        find_started(arguments).map_err(|source| DemoError::System { action: "find a started process", source })
    }

    pub const fn pid(&self) -> u32 {
        self.pid
    }

    /// Waits until the process has exited. It polls, because the process is not a child of this one.
    pub async fn wait_for_exit(&self) {
        while !self.has_exited() {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn has_exited(&self) -> bool {
        let mut process = [PollFd::new(&self.process, PollFlags::IN)];
        poll(&mut process, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
    }

    /// Sends SIGTERM, and SIGKILL if the process does not exit within `exit_timeout`.
    pub async fn stop(&self, exit_timeout: Duration) {
        for signal in [Signal::TERM, Signal::KILL] {
            // Fails if the process has just exited, which is fine.
            let _ = pidfd_send_signal(&self.process, signal);
            if timeout(exit_timeout, self.wait_for_exit()).await.is_ok() {
                return;
            }
        }
    }
}

fn find(lock: &Path, arguments: &[&str]) -> io::Result<Option<LockHolder>> {
    let Some(contents) = none_if_absent(fs::read_to_string(lock))? else { return Ok(None) };
    let Some(pid) = contents.trim().parse().ok().and_then(Pid::from_raw) else { return Ok(None) };
    let Some(holder) = open(pid)? else { return Ok(None) };
    let proc_directory = proc_directory(pid);
    // A process that disappears during the check has exited.
    let is_holder = none_if_absent(
        runs_this_program(&proc_directory, arguments).and_then(|runs| Ok(runs && has_open(&proc_directory, lock)?)),
    )?;
    if is_holder != Some(true) {
        return Ok(None);
    }
    let supervisor = none_if_absent(supervisor_of(&proc_directory, arguments))?.flatten();
    Ok(Some(supervisor.unwrap_or(holder)))
}

fn find_started(arguments: &[&OsStr]) -> io::Result<Option<LockHolder>> {
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(pid) = name.to_str().and_then(|name| name.parse().ok()).and_then(Pid::from_raw) else { continue };
        let Some(process) = open(pid)? else { continue };
        if none_if_absent(runs_this_program(&proc_directory(pid), arguments))? == Some(true) {
            return Ok(Some(process));
        }
    }
    Ok(None)
}

/// Opens a process. `None` if it has exited.
fn open(pid: Pid) -> io::Result<Option<LockHolder>> {
    match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(process) => Ok(Some(LockHolder { pid: pid.as_raw_nonzero().get().unsigned_abs(), process })),
        // The other two mean that the number now belongs to a thread.
        Err(Errno::SRCH | Errno::NOENT | Errno::INVAL) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn proc_directory(pid: Pid) -> PathBuf {
    PathBuf::from(format!("/proc/{}", pid.as_raw_nonzero()))
}

/// The parent of a process, if it runs this program with the same arguments.
fn supervisor_of(process: &Path, arguments: &[&str]) -> io::Result<Option<LockHolder>> {
    let stat = fs::read_to_string(process.join("stat"))?;
    // The state and the pid of the parent follow the name, which is in parentheses and may contain some.
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let parent = fields.split_whitespace().nth(1).and_then(|parent| parent.parse().ok()).and_then(Pid::from_raw);
    let Some(parent) = parent else { return Ok(None) };
    let Some(supervisor) = open(parent)? else { return Ok(None) };
    Ok(runs_this_program(&proc_directory(parent), arguments)?.then_some(supervisor))
}

fn runs_this_program(proc_directory: &Path, arguments: &[impl AsRef<OsStr>]) -> io::Result<bool> {
    let program = name_of(&fs::read_link(proc_directory.join("exe"))?);
    // A machine may have switched to another version.
    if program != name_of(&std::env::current_exe()?) && program != Some(PROGRAM.into()) {
        return Ok(false);
    }
    let line = fs::read(proc_directory.join("cmdline"))?;
    let mut given = line.split(|byte| *byte == 0).skip(1);
    Ok(arguments.iter().all(|argument| given.next() == Some(argument.as_ref().as_bytes())))
}

fn name_of(program: &Path) -> Option<OsString> {
    let name = program.file_name()?.to_string_lossy().into_owned();
    Some(name.strip_suffix(REPLACED).unwrap_or(&name).into())
}

fn has_open(proc_directory: &Path, lock: &Path) -> io::Result<bool> {
    let wanted = fs::metadata(lock)?;
    for descriptor in fs::read_dir(proc_directory.join("fd"))? {
        // Descriptors may be closed while they are listed.
        if let Some(open) = none_if_absent(fs::metadata(descriptor?.path()))?
            && (open.dev(), open.ino()) == (wanted.dev(), wanted.ino())
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Processes and files that are gone or belong to another user do not belong to the demo.
fn none_if_absent<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    let is_absent = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied)
            || error.raw_os_error() == Some(Errno::SRCH.raw_os_error())
    };
    match found {
        Ok(found) => Ok(Some(found)),
        Err(error) if is_absent(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn process_is_identified_by_lock_program_and_arguments() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let lock = folder.path().join("lock");
        let is_found = |arguments: &[&str]| LockHolder::of(&lock, arguments).expect("the system gives the information").is_some();
        assert!(!is_found(&[]), "there is no lock");
        fs::write(&lock, format!("{}\n", std::process::id())).expect("a file");
        assert!(!is_found(&[]), "this process does not have the lock open");
        let held = fs::File::open(&lock).expect("the lock");
        assert!(is_found(&[]), "this process has it open");
        assert!(!is_found(&["authority", "run"]), "this process has other arguments");
        fs::write(&lock, "1\n").expect("a file");
        assert!(!is_found(&[]), "the first process is another program");
        fs::write(&lock, "nobody\n").expect("a file");
        assert!(!is_found(&[]), "not a pid");
        drop(held);
        let own: Vec<_> = std::env::args_os().skip(1).collect();
        let own: Vec<_> = own.iter().map(OsString::as_os_str).chain(["--surplus".as_ref()]).collect();
        let is_started = |arguments| LockHolder::started_with(arguments).expect("the system gives the information").is_some();
        assert!(is_started(&own[..own.len() - 1]) && !is_started(&own));
    }
}
