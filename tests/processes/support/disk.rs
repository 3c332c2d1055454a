//! Disk faults for tests: records, delays, fails or skips disk operations with the library `tests/shim/disk.c`.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use super::{Fleet, shim};

/// The error number of a call in which the process was killed.
const KILLED: i32 = -1;

/// The compiled shim.
pub struct Shim {
    library: PathBuf,
}

/// The shim's configuration for one process, and its records.
pub struct Watched {
    environment: Vec<(&'static str, String)>,
    events: PathBuf,
    armed: PathBuf,
}

/// A write or a sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub kind: EventKind,
    /// In nanoseconds, on the clock that all processes of the machine share.
    pub begin: u64,
    pub end: u64,
    /// The offset in the file at which a write began.
    pub offset: i64,
    /// The number of bytes written; for a sync, the size of the file.
    pub bytes: i64,
    /// 0 after success, −1 if the process was killed in the call.
    pub errno: i32,
    pub path: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    Write,
    Sync,
}

impl Shim {
    /// Compiles the shim. `None` if there is no C compiler and skipping is allowed.
    pub fn build() -> Option<&'static Self> {
        static SHIM: OnceLock<Option<Shim>> = OnceLock::new();
        SHIM.get_or_init(|| Some(Shim { library: shim::compile("disk")? })).as_ref()
    }

    /// Watches a node's data directory. The records are stored beside it.
    pub fn watch(&self, fleet: &Fleet, id: u64) -> Watched {
        self.watch_folder(&fleet.node(id).dir, &fleet.folder().join(format!("disk-{id}")))
    }

    /// Watches a directory. The records are stored in files that begin with `records`.
    pub fn watch_folder(&self, folder: &Path, records: &Path) -> Watched {
        let dir = fs::canonicalize(folder).expect("a directory");
        let (events, armed) = (records.with_extension("events"), records.with_extension("armed"));
        let environment = vec![
            ("LD_PRELOAD", self.library.display().to_string()),
            ("DISK_FOLDER", format!("{}/", dir.display())),
            ("DISK_EVENTS", events.display().to_string()),
            ("DISK_HUNG", armed.with_extension("hung").display().to_string()),
            ("DISK_ARMED", armed.display().to_string()),
        ];
        Watched { environment, events, armed }
    }
}

/// The kind of failure.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// One sync fails with EIO. A retry would succeed, which proves nothing about the data.
    SyncFails,
    /// One write fails with ENOSPC after half of its data.
    DiskFull,
}

impl Fault {
    /// The operating system's error message.
    pub const fn message(self) -> &'static str {
        match self {
            Self::SyncFails => "Input/output error",
            Self::DiskFull => "No space left on device",
        }
    }
}

impl Watched {
    /// Makes syncs do nothing and report success.
    pub fn without_syncs(self) -> Self {
        self.with("DISK_NO_SYNC", "1".into())
    }

    /// Adds a delay to each sync.
    pub fn delayed_us(self, delay_us: u64) -> Self {
        self.with("DISK_DELAY_US", delay_us.to_string())
    }

    /// Adds a fault for files whose path contains `path_part`. It happens once it is [armed](Self::arm).
    pub fn failing(self, fault: Fault, path_part: &str) -> Self {
        let rule = match fault {
            Fault::SyncFails => format!("sync:5:{path_part}"),
            Fault::DiskFull => format!("write:28:{path_part}"),
        };
        self.with("DISK_FAULT", rule)
    }

    /// Kills the process in a call of this kind on a file whose path contains `path_part`, once [armed](Self::arm): before a
    /// sync, or after half of a write.
    pub fn killed_in(self, kind: EventKind, path_part: &str) -> Self {
        let call = match kind {
            EventKind::Sync => "sync",
            EventKind::Write => "write",
        };
        self.with("DISK_FAULT", format!("{call}:0:{path_part}"))
    }

    /// Kills the process in any call, once that is [armed](Self::arm): before a sync, or after half of a write. Calls count from
    /// the first write that contains `from`.
    pub fn killed_after(self, from: &str) -> Self {
        self.with("DISK_FAULT", "call:0:".into()).with("DISK_FROM", from.into())
    }

    fn with(mut self, name: &'static str, value: String) -> Self {
        self.environment.push((name, value));
        self
    }

    /// Blocks all syncs, or lets them continue.
    pub fn hang(&self, is_hung: bool) {
        let file = self.armed.with_extension("hung");
        if is_hung { fs::write(file, "") } else { fs::remove_file(file) }.expect("the test's own file");
    }

    /// Enables the fault; this many calls still succeed before it.
    pub fn arm(&self, successful_calls: u64) {
        let temporary = self.armed.with_extension("aside");
        fs::write(&temporary, successful_calls.to_string()).and_then(|()| fs::rename(&temporary, &self.armed)).expect("a file");
    }

    /// Disables the fault. Returns whether it had not happened yet.
    pub fn disarm(&self) -> bool {
        fs::remove_file(&self.armed).is_ok()
    }

    /// The environment variables for [`Fleet::restart_with`].
    pub fn environment(&self) -> Vec<(&str, &str)> {
        self.environment.iter().map(|(name, value)| (*name, value.as_str())).collect()
    }

    /// The last call in which a process was killed.
    pub fn killed_call(&self) -> Option<Event> {
        self.events().into_iter().rev().find(|event| event.errno == KILLED)
    }

    /// Deletes all records so far.
    pub fn clear_events(&self) {
        fs::write(&self.events, "").expect("a file");
    }

    /// All records so far, in the order in which the calls ended.
    pub fn events(&self) -> Vec<Event> {
        let text = fs::read_to_string(&self.events).unwrap_or_default();
        text.lines().map(Event::parse).collect()
    }
}

impl Event {
    fn parse(line: &str) -> Self {
        let mut fields = line.splitn(7, ' ');
        let mut field = || fields.next().unwrap_or_else(|| panic!("a line of seven fields: {line}"));
        let kind = if field() == "sync" { EventKind::Sync } else { EventKind::Write };
        let mut number = || field().parse::<i64>().unwrap_or_else(|error| panic!("{error}: {line}"));
        let (begin, end, offset, bytes, errno) = (number(), number(), number(), number(), number());
        Event {
            kind,
            begin: begin.try_into().expect("a time since the start"),
            end: end.try_into().expect("a time since the start"),
            offset,
            bytes,
            errno: errno.try_into().expect("an error number"),
            path: PathBuf::from(field()),
        }
    }

    /// Whether it is a successful sync.
    pub fn is_sync(&self) -> bool {
        self.kind == EventKind::Sync && self.errno == 0
    }

    /// Whether the file is a write-ahead log of the store with this name.
    pub fn is_in_log_of(&self, store: &str) -> bool {
        let named = |path: Option<&Path>| path.and_then(Path::file_name).is_some_and(|name| name == store);
        named(self.path.parent()) && self.path.extension().is_some_and(|extension| extension == "log")
    }
}

/// The current time on the clock of the events.
pub fn now_ns() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    u64::try_from(now.tv_sec * 1_000_000_000 + now.tv_nsec).expect("a time since the start")
}

/// Copies a directory recursively, with all modes.
pub fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a new directory");
    fs::set_permissions(to, fs::metadata(from).expect("a directory").permissions()).expect("its mode");
    for entry in fs::read_dir(from).expect("a directory") {
        let path = entry.expect("an entry").path();
        let target = to.join(path.file_name().expect("a name"));
        if path.is_dir() {
            copy_folder(&path, &target);
        } else {
            fs::copy(&path, &target).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }
    }
}

/// Deletes a directory while a server may still create files in it.
pub fn delete_directory(directory: &Path) {
    while let Err(error) = fs::remove_dir_all(directory) {
        assert_eq!(error.kind(), std::io::ErrorKind::DirectoryNotEmpty, "cannot delete {}: {error}", directory.display());
    }
}
