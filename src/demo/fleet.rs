//! Starts, monitors and stops the demo's processes.

mod authority;
mod removed;
mod storage;

use std::{future::Future, path::PathBuf, time::Duration};

use bursar_wire::{
    Credentials, Secret,
    client::{Client, ClientConfig, ClientError, ClientParts},
};
use tokio::time::{Instant, interval, sleep};

use super::{
    DemoError,
    console_user::{self, ConsoleUser},
    credentials,
    process::Process,
    sample::Sample,
    survey::Survey,
};
pub use removed::separate_removed;

/// Timeout for a process to answer, and for the fleet to be complete.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval while waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often to check whether a stopped process was restarted.
const RESTART_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The demo's processes.
pub struct Fleet {
    folder: PathBuf,
    survey: Survey,
    verbose: bool,
    /// In the order of their start, authority nodes first.
    processes: Vec<Process>,
    /// Number of store points of the demo's storage servers.
    store_points: usize,
    console_user: Option<ConsoleUser>,
    sample: Option<Sample>,
}

impl Fleet {
    /// Creates the handle of a demo that is not started yet.
    pub fn new(folder: PathBuf, survey: Survey, verbose: bool) -> Self {
        Self { folder, survey, verbose, processes: Vec::new(), store_points: 0, console_user: None, sample: None }
    }

    /// The processes, running or stopped.
    pub fn processes(&self) -> &[Process] {
        &self.processes
    }

    /// Number of store points of the demo's storage servers.
    pub const fn store_points(&self) -> usize {
        self.store_points
    }

    /// The user who signs in to the console, if there is one.
    pub const fn console_user(&self) -> Option<&ConsoleUser> {
        self.console_user.as_ref()
    }

    pub const fn sample(&self) -> Option<&Sample> {
        self.sample.as_ref()
    }

    /// Starts everything, and creates what is missing: the cluster, a user, a destination, and storage servers with a store point
    /// each. Returns when all of it works. Existing objects are reused, whatever their names.
    pub async fn start(&mut self, with_sample: bool) -> Result<Credentials, DemoError> {
        let mut credentials = self.start_authority().await?;
        credentials.urls = self.apis().map(str::to_owned).collect();
        credentials::write(&self.folder, &credentials)?;
        let client = self.client(Some(&credentials.token))?;
        self.console_user = console_user::ensure(&self.folder, &client).await?;
        self.start_storage(&client).await?;
        if with_sample {
            storage::place_nodes(&client).await?;
            self.sample = Sample::ensure(&self.folder, &client, self.verbose).await?;
        }
        Ok(credentials)
    }

    /// Monitors the processes until `end` completes. Reports when a process exits, and when an operator restarts it.
    pub async fn watch(&mut self, end: impl Future) -> Result<(), DemoError> {
        tokio::pin!(end);
        let mut restart_check = interval(RESTART_CHECK_INTERVAL);
        loop {
            let mut exits: Vec<_> = self
                .processes
                .iter_mut()
                .enumerate()
                .map(|(at, process)| Box::pin(async move { (at, process.wait_for_exit().await) }))
                .collect();
            let exited = tokio::select! {
                _ = &mut end => return Ok(()),
                exited = first_of(&mut exits) => Some(exited),
                _ = restart_check.tick() => None,
            };
            drop(exits);
            if let Some((at, exit)) = exited {
                let instance = self.processes[at].instance();
                if exit.was_removed {
                    eprintln!("{instance} stopped: it was removed from the fleet");
                } else {
                    eprintln!("{instance} stopped{}. Restart it with: {}", exit.status, instance.command());
                }
            }
            for process in &mut self.processes {
                if process.detect_restart()? {
                    eprintln!("{} was restarted (pid {}). Ctrl-C stops it too", process.instance(), process.pid());
                }
            }
        }
    }

    /// Stops all processes. Authority nodes come first, so that none of them raises an alert for a stopped storage server.
    pub async fn stop(&mut self) {
        for process in &mut self.processes {
            process.stop().await;
        }
    }

    /// Polls a condition until it holds. Fails at the timeout, or if a process exits.
    async fn wait_for(&mut self, what: &str, mut reached: impl AsyncFnMut() -> Result<bool, DemoError>) -> Result<(), DemoError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            for process in &mut self.processes {
                process.ensure_running()?;
            }
            if reached().await? {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(DemoError::NotReady { what: what.to_owned(), waited: READY_TIMEOUT, folder: self.folder.clone() });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The API URLs of the started nodes.
    fn apis(&self) -> impl Iterator<Item = &str> {
        self.processes.iter().filter_map(Process::api)
    }

    /// A client of all started nodes.
    fn client(&self, token: Option<&Secret>) -> Result<Client, ClientError> {
        client_of(self.apis(), token)
    }

    fn report_progress(&self, what: &str) {
        if self.verbose {
            eprintln!("{what} …");
        }
    }
}

/// A client of the nodes at these URLs.
pub(super) fn client_of<'a>(apis: impl IntoIterator<Item = &'a str>, token: Option<&Secret>) -> Result<Client, ClientError> {
    let nodes = apis.into_iter().map(|api| api.parse().expect("the demo's URLs are well-formed")).collect();
    Client::new(ClientConfig::new(nodes, token.cloned()), ClientParts::real(None))
}

/// Waits for the first of several futures.
async fn first_of<T, F: Future<Output = T> + Unpin>(futures: &mut [F]) -> T {
    std::future::poll_fn(|context| {
        let ready = futures.iter_mut().find_map(|future| match std::pin::Pin::new(future).poll(context) {
            std::task::Poll::Ready(value) => Some(value),
            std::task::Poll::Pending => None,
        });
        ready.map_or(std::task::Poll::Pending, std::task::Poll::Ready)
    })
    .await
}
