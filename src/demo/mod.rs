//! The demo: a complete fleet on one machine. Three authority nodes and two storage servers with a store point each run as
//! separate processes with their own data directories, and communicate over mutual TLS on loopback. Another start continues with
//! the existing data, and completes an interrupted one.
//!
//! | module | purpose |
//! |---|---|
//! | `instances` | the data directories of the processes |
//! | `survey` | checks all of them before anything is created |
//! | `fleet` | creates, starts, monitors and stops the processes, authority nodes first, then storage servers |
//! | `console_user` | the user who signs in to the console |
//! | `sample` | the devices of `bursar demo --sample` |
//! | `process` | a child process |
//! | `holder` | a process that was started outside this demo run |
//! | `stop` | `bursar demo --stop` |
//! | `rehearsal` | `bursar demo --rehearse-upgrade` |

mod console_user;
mod credentials;
mod error;
mod fleet;
mod holder;
mod instances;
mod pending_join;
pub mod ports;
mod process;
mod ready;
mod rehearsal;
mod role;
mod sample;
mod stop;
mod survey;

use std::{path::Path, time::Duration};

use bursar_macros::boxed;
use bursar_net::shell::quoted_path;
use bursar_net::{DiskFiles, FileError, FileLock, Files};

use crate::{
    arguments::{self, Ports},
    signals::Signals,
};
pub use error::DemoError;
use fleet::Fleet;
use survey::{Survey, survey};

const LOCK_FILE: &str = "demo.lock";
/// How long a process may take to exit after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(15);

/// `bursar demo`
#[boxed(local)]
pub async fn run(options: arguments::Demo) -> Result<(), DemoError> {
    let folder =
        std::path::absolute(&options.dir).map_err(|source| DemoError::System { action: "find the demo's folder", source })?;
    if options.stop {
        stop::stop(&folder).await
    } else if options.rehearse_upgrade {
        rehearsal::rehearse_upgrade(&folder).await
    } else {
        start(&folder, options).await
    }
}

async fn start(folder: &Path, options: arguments::Demo) -> Result<(), DemoError> {
    let verbose = !options.json;
    let (_lock, survey) = match lock_and_check(folder, &options) {
        Err(DemoError::AlreadyRunning { folder, pids, stopped, .. }) => {
            let (removed, stopped) = fleet::separate_removed(&folder, stopped).await;
            return Err(DemoError::AlreadyRunning { folder, pids, stopped, removed });
        }
        locked => locked?,
    };
    if verbose && options.ports == Ports::Auto && survey.is_initialised() {
        eprintln!("this demo keeps its existing ports");
    }
    let mut signals = Signals::new().map_err(|source| DemoError::System { action: "listen for signals", source })?;
    let mut fleet = Fleet::new(folder.to_owned(), survey, verbose);
    let started = tokio::select! {
        started = fleet.start(options.sample) => Some(started),
        _ = signals.received() => None,
    };
    let watched = match started {
        Some(Ok(credentials)) => {
            if options.json {
                ready::print_json(folder, &credentials, fleet.console_user(), fleet.processes());
            } else {
                ready::print_welcome(folder, &credentials, &fleet);
            }
            if options.json && !options.supervise {
                return Ok(());
            }
            fleet.watch(signals.received()).await
        }
        Some(Err(error)) => Err(error),
        None => Ok(()),
    };
    if verbose && watched.is_ok() {
        eprintln!("stopping …; the data stays in {}", options.dir.display());
    }
    fleet.stop().await;
    watched
}

/// Locks the demo's directory and checks its contents. If ports are in use, nothing is created, started or sent.
fn lock_and_check(folder: &Path, options: &arguments::Demo) -> Result<(FileLock, Survey), DemoError> {
    let with_offsite = options.sample && options.storage_servers > 0;
    let (lock, check) = (folder.join(LOCK_FILE), || survey(folder, options.ports, options.storage_servers, with_offsite));
    // Blocks of free ports are registered for an existing directory, so they cannot be checked before there is one.
    if options.ports == Ports::Customary && !DiskFiles.exists(&lock)? {
        check()?.require_free_ports()?;
    }
    DiskFiles.create_directory(folder)?;
    // Held while processes are started, and as long as this process monitors them.
    let lock = match DiskFiles.lock(&lock) {
        Ok(lock) => lock,
        Err(FileError::Locked { pid, .. }) => {
            let (pids, stopped, removed) = (pid.into_iter().collect(), instances::stopped(folder)?, Vec::new());
            return Err(DemoError::AlreadyRunning { folder: folder.to_owned(), pids, stopped, removed });
        }
        Err(other) => return Err(other.into()),
    };
    let survey = check()?;
    survey.require_free_ports()?;
    Ok((lock, survey))
}

/// The path of this program as it was invoked, for commands that can be copied.
fn program() -> String {
    std::env::args_os().next().map_or_else(|| "bursar".to_owned(), |program| quoted_path(program.as_ref()))
}
