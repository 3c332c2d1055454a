//! Server processes: starts, adopts, measures and kills them, and leaves none behind.

use std::{
    fs::{self, File},
    io,
    net::TcpListener,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal},
};
use tempfile::TempDir;

/// A server process. Dropping it kills the process.
pub struct Server {
    pid: Pid,
    /// Refers to this process even after its pid has been reused.
    handle: OwnedFd,
    /// Set if this program started the process and must reap it.
    child: Option<Child>,
}

impl Server {
    /// Starts a process and appends its output to the file `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> Result<Self> {
        let program = command.get_program().to_owned();
        let log =
            File::options().create(true).append(true).open(log).with_context(|| format!("cannot write {}", log.display()))?;
        let child = command
            .stdin(Stdio::null())
            .stdout(log.try_clone().context("cannot share a log file")?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        let pid = Pid::from_child(&child);
        let handle = pidfd_open(pid, PidfdFlags::empty()).context("cannot open a pidfd")?;
        Ok(Self { pid, handle, child: Some(child) })
    }

    /// Takes over a process that another one started.
    pub fn adopt(pid: u32) -> Result<Self> {
        let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).with_context(|| format!("{pid} is not a valid pid"))?;
        let handle = pidfd_open(pid, PidfdFlags::empty()).with_context(|| format!("cannot open process {pid:?}"))?;
        Ok(Self { pid, handle, child: None })
    }

    /// Kills the process with SIGKILL and waits until it has ended. Does nothing if it has ended already.
    pub fn kill(&mut self) -> Result<()> {
        kill_process(&self.handle).with_context(|| format!("cannot kill process {}", self.pid.as_raw_pid()))?;
        if let Some(child) = &mut self.child {
            child.wait().context("cannot reap a process")?;
        }
        Ok(())
    }

    /// Stops the process with SIGSTOP. It can still be killed.
    pub fn freeze(&self) -> Result<()> {
        pidfd_send_signal(&self.handle, Signal::STOP).with_context(|| format!("cannot stop process {}", self.pid.as_raw_pid()))
    }

    /// Whether the process has exited successfully; an error if it failed. Only for processes that this program started.
    pub fn succeeded(&mut self) -> Result<bool> {
        let child = self.child.as_mut().context("the exit status is known only for child processes")?;
        let Some(status) = child.try_wait().context("cannot get the status of a process")? else { return Ok(false) };
        ensure!(status.success(), "the process ended with {status}");
        Ok(true)
    }

    /// The user and system time that the process has used since it started.
    pub fn cpu_time(&self) -> Result<Duration> {
        cpu_time(&self.pid.as_raw_pid().to_string())
    }

    /// The memory usage of the process.
    pub fn memory(&self) -> Result<Memory> {
        self.read_memory(Memory::parse)
    }

    /// The most resident memory that the process has had since it started, in bytes.
    pub fn peak_memory(&self) -> Result<u64> {
        self.read_memory(|status| parse_bytes(status, "VmHWM:"))
    }

    fn read_memory<T>(&self, parse: fn(&str) -> Option<T>) -> Result<T> {
        let path = format!("/proc/{}/status", self.pid.as_raw_pid());
        let status = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
        parse(&status).with_context(|| format!("{path} has no memory usage"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            eprintln!("bench: {error:#}");
        }
    }
}

/// Kills a process and waits until it has ended.
fn kill_process(handle: &OwnedFd) -> io::Result<()> {
    const TIMEOUT: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };
    match pidfd_send_signal(handle, Signal::KILL) {
        Err(error) if error != rustix::io::Errno::SRCH => return Err(error.into()),
        _ => {}
    }
    match poll(&mut [PollFd::new(handle, PollFlags::IN)], Some(&TIMEOUT))? {
        0 => Err(io::Error::new(io::ErrorKind::TimedOut, "the process did not end in time")),
        _ => Ok(()),
    }
}

/// The memory usage of a process, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// Resident pages, including those of mapped files.
    pub resident: u64,
    /// Resident pages without a file: heap and stacks.
    pub anonymous: u64,
}

impl Memory {
    /// Parses /proc/PID/status.
    fn parse(status: &str) -> Option<Self> {
        Some(Self { resident: parse_bytes(status, "VmRSS:")?, anonymous: parse_bytes(status, "RssAnon:")? })
    }
}

/// A size in /proc/PID/status.
fn parse_bytes(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib * 1024)
}

/// The processor time that this process has used.
pub fn own_cpu_time() -> Result<Duration> {
    cpu_time("self")
}

fn cpu_time(pid: &str) -> Result<Duration> {
    let path = format!("/proc/{pid}/stat");
    let stat = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    let ticks = parse_cpu_ticks(&stat).with_context(|| format!("{path} has no processor time"))?;
    Ok(Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64))
}

/// The sum of utime and stime in /proc/PID/stat, fields 14 and 15. The second field is the program's name, which may contain
/// spaces and parentheses.
fn parse_cpu_ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let kernel: u64 = fields.next()?.parse().ok()?;
    Some(user + kernel)
}

/// A directory for the data of one system. Dropping it kills all processes whose command line contains its path, and deletes it.
pub struct RunDirectory {
    directory: TempDir,
}

impl RunDirectory {
    /// Creates a directory in `parent`.
    pub fn new(parent: &Path, name: &str) -> Result<Self> {
        let parent = parent.canonicalize().with_context(|| format!("cannot use {}", parent.display()))?;
        let directory =
            tempfile::Builder::new().prefix(&format!("{name}-")).tempdir_in(parent).context("cannot create a directory")?;
        Ok(Self { directory })
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Kills the processes whose command line contains the path. A demo that failed early may leave some behind.
    fn kill_processes(&self) -> Result<()> {
        let numbers = fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        for pid in numbers.filter_map(Pid::from_raw) {
            // Open the pidfd first, so that it refers to the process whose command line is read next.
            let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else { continue };
            let Ok(command_line) = fs::read(format!("/proc/{}/cmdline", pid.as_raw_pid())) else { continue };
            let uses_directory = command_line
                .split(|byte| *byte == 0)
                .any(|argument| std::str::from_utf8(argument).is_ok_and(|argument| Path::new(argument).starts_with(self.path())));
            if uses_directory {
                kill_process(&handle).with_context(|| format!("cannot kill process {}", pid.as_raw_pid()))?;
            }
        }
        Ok(())
    }
}

impl Drop for RunDirectory {
    fn drop(&mut self) {
        if let Err(error) = self.kill_processes() {
            eprintln!("bench: {error:#}");
        }
    }
}

/// Free ports on the loopback interface. They are below the range for outgoing connections, so that no client takes the port of a
/// killed node before its restart.
pub fn free_ports(count: usize) -> Result<Vec<u16>> {
    const FIRST: u16 = 20_000;
    const END: u16 = 32_000;
    let start = FIRST + (std::process::id() % u32::from(END - FIRST)) as u16;
    // No port is given out twice: a follower of ZooKeeper listens on its quorum port only once it leads.
    static TRIED: AtomicUsize = AtomicUsize::new(0);
    let untried = (start..END).chain(FIRST..start).skip(TRIED.load(Relaxed)).inspect(|_| _ = TRIED.fetch_add(1, Relaxed));
    let ports: Vec<_> = untried.filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).take(count).collect();
    ensure!(ports.len() == count, "there are no {count} free ports from {FIRST} to {END}");
    Ok(ports)
}

/// The last lines of a log, for an error message.
pub fn log_tail(log: &PathBuf) -> String {
    const LINES: usize = 8;
    let text = fs::read(log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    format!("end of {}:\n{}", log.display(), lines[lines.len().saturating_sub(LINES)..].join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_running(pid: Pid) -> bool {
        // A zombie counts as ended. It may remain for a while if another process must reap it.
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_pid())).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with('Z'))
    }

    #[test]
    fn dropped_server_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        let server = Server::spawn(Command::new("sleep").arg("600"), &directory.path().join("log")).unwrap();
        let pid = server.pid;
        assert!(is_running(pid));
        assert!(server.memory().unwrap().resident >= server.memory().unwrap().anonymous);
        assert!(server.peak_memory().unwrap() > 0);
        drop(server);
        assert!(!is_running(pid));
    }

    #[test]
    fn adopted_process_can_be_killed_twice() {
        let mut child = Command::new("sleep").arg("600").spawn().unwrap();
        let mut server = Server::adopt(child.id()).unwrap();
        server.kill().unwrap();
        assert!(!child.wait().unwrap().success());
        server.kill().unwrap();
    }

    #[test]
    fn dropped_directory_kills_its_processes() {
        let parent = tempfile::tempdir().unwrap();
        let directory = RunDirectory::new(parent.path(), "test").unwrap();
        let file = directory.path().join("file");
        fs::write(&file, "").unwrap();
        let mut inside = Command::new("tail").arg("-f").arg(&file).stdout(Stdio::null()).spawn().unwrap();
        let mut outside = Command::new("sleep").arg("600").spawn().unwrap();
        let path = directory.path().to_owned();
        drop(directory);
        assert!(!inside.wait().unwrap().success());
        assert!(outside.try_wait().unwrap().is_none());
        assert!(!path.exists());
        outside.kill().unwrap();
        outside.wait().unwrap();
    }

    #[test]
    fn failed_process_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("log");
        let mut failing = Server::spawn(Command::new("sh").args(["-c", "echo failure; exit 3"]), &log).unwrap();
        failing.child.as_mut().unwrap().wait().unwrap();
        assert!(failing.succeeded().unwrap_err().to_string().contains('3'));
        assert!(log_tail(&log).ends_with("failure"));
    }

    #[test]
    fn proc_files_are_parsed() {
        let stat = "42 (a (bad) name) S 1 42 42 0 -1 4194560 1 2 3 4 150 25 9 9 20 0 1 0 100 200 300";
        assert_eq!(parse_cpu_ticks(stat), Some(175));
        let status = "Name:\tbursar\nVmRSS:\t    2048 kB\nRssAnon:\t     512 kB\n";
        assert_eq!(Memory::parse(status), Some(Memory { resident: 2 << 20, anonymous: 512 << 10 }));
        assert_eq!(Memory::parse("Name:\tkthreadd\n"), None);
        assert!(own_cpu_time().is_ok());
    }

    #[test]
    fn free_ports_differ() {
        let mut ports = free_ports(6).unwrap();
        ports.dedup();
        assert_eq!(ports.len(), 6);
    }
}
