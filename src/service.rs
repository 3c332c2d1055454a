//! Starts an authority node or a storage server: as a service of the package, in the background, or in place of this process.

use std::{
    env,
    fs::{self, OpenOptions},
    io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use bursar_net::{FileError, shell::quoted_path};

use crate::{World, authority::LOCK_FILE, directory_owner::Owner};

pub(crate) const AUTHORITY_DIRECTORY: &str = "/var/lib/bursar";
pub(crate) const STORAGE_DIRECTORY: &str = "/var/lib/bursar-storage";
/// The lowest of the default ports.
pub(crate) const FIRST_PORT: u16 = 4283;

/// It exists if systemd runs this machine.
const SYSTEMD_DIRECTORY: &str = "/run/systemd/system";
const UNIT_DIRECTORIES: [&str; 2] = ["/usr/lib/systemd/system", "/etc/systemd/system"];

/// The ports of a machine with both roles. The node and the transfers keep their usual ones.
#[derive(Clone, Copy)]
pub(crate) struct Ports {
    pub node_peer: u16,
    pub api: u16,
    pub node_control: u16,
    pub server_peer: u16,
    pub transfer: u16,
    pub server_control: u16,
}

impl Ports {
    pub const FIRST_MAX: u16 = u16::MAX - 6;

    pub const fn from_first(first: u16) -> Self {
        Self {
            node_peer: first,
            server_peer: first + 1,
            api: first + 2,
            transfer: first + 3,
            node_control: first + 5,
            server_control: first + 6,
        }
    }
}

/// Why a node or a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot start {program}: {source}")]
    Spawn { program: &'static str, source: io::Error },
    #[error("the service {unit} did not start: {message}")]
    Unit { unit: &'static str, message: String },
    #[error("the process of {} has ended, see {}", directory.display(), log.display())]
    Ended { directory: PathBuf, log: PathBuf },
}

impl StartError {
    /// The command that shows the cause.
    pub fn next_command(&self) -> String {
        match self {
            Self::Spawn { .. } => "systemctl --version".to_owned(),
            Self::Unit { unit, .. } => format!("journalctl -u {unit} -n 20"),
            Self::Ended { log, .. } => format!("tail {}", quoted_path(log)),
        }
    }
}

/// The process of a data directory.
pub(crate) struct Service {
    role: Owner,
    pub directory: PathBuf,
    process: Process,
}

/// What [`Service::start`] has found or done without systemd.
enum Process {
    Unknown,
    /// It held the lock of the directory. A killed process does that until the kernel has ended it.
    Found,
    Started(Child),
}

impl Service {
    pub fn new(role: Owner, directory: &Path) -> Self {
        Self { role, directory: directory.to_owned(), process: Process::Unknown }
    }

    /// The package's unit for this directory, if systemd can run it.
    pub fn unit(&self) -> Option<&'static str> {
        let (unit, directory) = match self.role {
            Owner::AuthorityNode => ("bursar-authority", AUTHORITY_DIRECTORY),
            Owner::StorageServer => ("bursar-storage-server", STORAGE_DIRECTORY),
        };
        let is_its_directory =
            fs::canonicalize(directory).is_ok_and(|own| fs::canonicalize(&self.directory).is_ok_and(|it| it == own));
        let is_installed = UNIT_DIRECTORIES.iter().any(|units| Path::new(units).join(format!("{unit}.service")).exists());
        (is_its_directory && is_installed && Path::new(SYSTEMD_DIRECTORY).exists()).then_some(unit)
    }

    /// The command with which an operator starts it.
    pub fn start_command(&self) -> String {
        match self.unit() {
            Some(unit) => format!("systemctl enable --now {unit}"),
            None => format!("bursar {} run --dir {}", self.role.command(), quoted_path(&self.directory)),
        }
    }

    /// Starts it unless it runs. A unit is also enabled, and ready when this returns.
    pub fn start(&mut self, world: &World) -> Result<(), StartError> {
        if let Some(unit) = self.unit() {
            return enable(unit);
        }
        self.process = if self.is_running(world) {
            Process::Found
        } else {
            Process::Started(self.spawn().map_err(|source| StartError::Spawn { program: "this program", source })?)
        };
        Ok(())
    }

    pub fn is_running(&self, world: &World) -> bool {
        matches!(world.files.lock_unchanged(&self.directory.join(LOCK_FILE)), Err(FileError::Locked { .. }))
    }

    /// Fails if the process that [`start`](Self::start) has started has ended. One that it has only found is replaced instead.
    pub fn keep_alive(&mut self, world: &World) -> Result<(), StartError> {
        match &mut self.process {
            Process::Unknown => Ok(()),
            Process::Found => self.start(world),
            Process::Started(child) => match child.try_wait() {
                Ok(Some(_)) => Err(StartError::Ended { directory: self.directory.clone(), log: self.log() }),
                Ok(None) | Err(_) => Ok(()),
            },
        }
    }

    /// Replaces this process with the `run` command. An upgrade repeats the arguments of the process with another version, so they
    /// must be those that every version knows.
    pub fn run_here(&self) -> StartError {
        let source = self.run_command().map_or_else(|error| error, |mut command| command.exec());
        StartError::Spawn { program: "this program", source }
    }

    fn spawn(&self) -> io::Result<Child> {
        let log = OpenOptions::new().create(true).append(true).open(self.log())?;
        self.run_command()?.arg("--own-session").stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
    }

    fn run_command(&self) -> io::Result<Command> {
        let mut command = Command::new(env::current_exe()?);
        command.args([self.role.command(), "run", "--dir"]).arg(&self.directory);
        Ok(command)
    }

    fn log(&self) -> PathBuf {
        self.directory.with_extension("log")
    }
}

fn enable(unit: &'static str) -> Result<(), StartError> {
    let output = Command::new("systemctl").args(["enable", "--now", "--quiet", unit]).stdin(Stdio::null()).output();
    let output = output.map_err(|source| StartError::Spawn { program: "systemctl", source })?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(StartError::Unit { unit, message: errors.lines().next().unwrap_or_default().to_owned() })
}

/// The name of this machine.
pub(crate) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
