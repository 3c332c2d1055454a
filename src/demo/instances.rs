//! The data directories of the demo's processes.

use std::{
    ffi::OsStr,
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_agent as agent;
use bursar_installer::UpgradeSettings;
use bursar_net::shell::quoted_path;
use bursar_net::{DiskFiles, Files, SETTINGS_FILE};

use super::{DemoError, holder::LockHolder, program, role::Role};
use crate::{World, arguments::STORAGE_SERVERS_MAX, authority};

/// Number of authority nodes.
pub const NODES: u64 = 3;

/// The storage server at the second site of the sample. No count of servers reaches its number.
const OFFSITE_NUMBER: u64 = STORAGE_SERVERS_MAX + 1;
const OFFSITE_LABEL: &str = "offsite";

/// The probation period of a new version in seconds. The default would only delay a rehearsal.
const PROBATION_SECONDS: u64 = 3;
const SETTINGS_BYTES_MAX: usize = 64 * 1024;

/// A process of the demo: its role, number and data directory, which may not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub role: Role,
    /// Its number among the processes of this role, from 1.
    pub number: u64,
    pub directory: PathBuf,
}

/// All data directories of a demo: those of its authority nodes and of at least `storage_servers` storage servers. Existing
/// servers are always included.
pub fn all(folder: &Path, storage_servers: u64) -> Result<Vec<Instance>, DemoError> {
    let nodes = (1..=NODES).map(|number| Instance::of(folder, Role::Authority, number));
    let mut servers: Vec<_> = (1..=storage_servers).map(|number| Instance::of(folder, Role::StorageServer, number)).collect();
    for instance in storage_servers_in(folder)? {
        if !servers.contains(&instance) && instance.is_initialised()? {
            servers.push(instance);
        }
    }
    servers.sort_by_key(|instance| instance.number);
    Ok(nodes.chain(servers).collect())
}

/// The data directories that are initialised.
pub fn initialised(folder: &Path) -> Result<Vec<Instance>, DemoError> {
    let mut initialised = Vec::new();
    for instance in all(folder, 0)? {
        if instance.is_initialised()? {
            initialised.push(instance);
        }
    }
    Ok(initialised)
}

/// The initialised data directories whose process is not running.
pub fn stopped(folder: &Path) -> Result<Vec<Instance>, DemoError> {
    let mut stopped = Vec::new();
    for instance in initialised(folder)? {
        if instance.holder()?.is_none() {
            stopped.push(instance);
        }
    }
    Ok(stopped)
}

/// The directories of storage servers, initialised or not, in no order.
fn storage_servers_in(folder: &Path) -> Result<Vec<Instance>, DemoError> {
    let names = if DiskFiles.exists(folder)? { DiskFiles.list(folder)? } else { Vec::new() };
    let number = |name: &str| match name.strip_prefix(Role::StorageServer.directory_prefix())? {
        OFFSITE_LABEL => Some(OFFSITE_NUMBER),
        label => label.parse().ok(),
    };
    let numbers = names.iter().filter_map(|name| number(name.to_str()?));
    Ok(numbers.map(|number| Instance::of(folder, Role::StorageServer, number)).collect())
}

fn label(number: u64) -> String {
    if number == OFFSITE_NUMBER { OFFSITE_LABEL.to_owned() } else { number.to_string() }
}

impl Instance {
    fn of(folder: &Path, role: Role, number: u64) -> Self {
        Self { role, number, directory: folder.join(format!("{}{}", role.directory_prefix(), label(number))) }
    }

    /// The storage server that holds the mirrors of the sample.
    pub fn offsite(folder: &Path) -> Self {
        Self::of(folder, Role::StorageServer, OFFSITE_NUMBER)
    }

    pub const fn is_offsite(&self) -> bool {
        self.number == OFFSITE_NUMBER
    }

    /// The last part of its name, and of the name of its disk.
    pub fn label(&self) -> String {
        label(self.number)
    }

    /// Whether it is initialised.
    pub fn is_initialised(&self) -> Result<bool, DemoError> {
        match self.role {
            Role::Authority => Ok(authority::DataDirectory::exists(&World::real(), &self.directory)?),
            Role::StorageServer => {
                let opened = agent::DataDirectory::open(Arc::new(DiskFiles), &self.directory);
                // Any other error means that there are files of a server.
                Ok(!matches!(opened, Err(agent::DirectoryError::NotInitialised(_))))
            }
        }
    }

    /// Adds the settings of upgrades to a new data directory.
    pub fn add_upgrade_settings(&self) -> Result<(), DemoError> {
        let path = self.directory.join(SETTINGS_FILE);
        let others = DiskFiles.read_text(&path, SETTINGS_BYTES_MAX)?;
        let settings = format!("{others}\n[{}]\nprobation_seconds = {PROBATION_SECONDS}\n", UpgradeSettings::TABLE);
        Ok(DiskFiles.write_atomic(&path, settings.as_bytes())?)
    }

    /// The lock file, which has the pid of the running process.
    pub fn lock(&self) -> PathBuf {
        self.directory.join(match self.role {
            Role::Authority => authority::LOCK_FILE,
            Role::StorageServer => agent::LOCK_FILE,
        })
    }

    pub fn log(&self) -> PathBuf {
        self.directory.join(self.role.log_file())
    }

    /// The running process, however it was started. A process that the demo has started is found even before it locks its directory.
    pub fn holder(&self) -> Result<Option<LockHolder>, DemoError> {
        match LockHolder::of(&self.lock(), &self.role.subcommand())? {
            None => LockHolder::started_with(&self.arguments()),
            holder => Ok(holder),
        }
    }

    /// The arguments with which the demo starts its process.
    pub fn arguments(&self) -> [&OsStr; 5] {
        let [noun, run] = self.role.subcommand();
        [noun.as_ref(), run.as_ref(), "--own-session".as_ref(), "--dir".as_ref(), self.directory.as_os_str()]
    }

    /// The command that starts its process.
    pub fn command(&self) -> String {
        format!("{} {} --dir {}", program(), self.role.subcommand().join(" "), quoted_path(&self.directory))
    }

    /// The name of a storage server in the fleet, which is also its directory name.
    pub fn server_name(&self) -> String {
        format!("{}{}", Role::StorageServer.directory_prefix(), self.label())
    }
}

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.role {
            Role::Authority => write!(f, "authority node {}", self.number),
            Role::StorageServer => write!(f, "storage server {}", self.server_name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_storage_servers_are_always_included() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let names = |storage_servers| {
            let instances = all(folder.path(), storage_servers).expect("the instances");
            instances.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        let nodes = "authority node 1, authority node 2, authority node 3";
        assert_eq!(names(0), nodes);
        assert_eq!(names(2), format!("{nodes}, storage server store-1, storage server store-2"));
        for directory in ["store-3", "store-begun", "disk-1"] {
            std::fs::create_dir(folder.path().join(directory)).expect("a directory");
        }
        assert_eq!(names(1), format!("{nodes}, storage server store-1"), "a directory without an identity does not count");
        std::fs::write(folder.path().join("store-3/identity.toml"), "").expect("a file");
        std::fs::set_permissions(folder.path().join("store-3"), std::os::unix::fs::PermissionsExt::from_mode(0o700))
            .expect("a directory of its owner");
        assert_eq!(names(1), format!("{nodes}, storage server store-1, storage server store-3"));
        assert_eq!(initialised(folder.path()).expect("the instances").len(), 1);
        assert_eq!(all(&folder.path().join("nowhere"), 1).expect("the instances of a new demo").len(), 4);
    }
}
