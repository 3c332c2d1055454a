//! Runs a version on trial as a child process of the former one.
//!
//! The former version is a good supervisor: it has proved to work, and the machine can continue with it at once. It stays until
//! the child process ends, because the service manager watches its pid.

use std::{
    fs::File,
    os::unix::process::ExitStatusExt,
    path::PathBuf,
    pin::pin,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use bursar_domain::{Version, upgrade::Failure};
use bursar_installer::{FailedSwitch, ProgramDirectory, Selection};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};
use tracing::{error, info, warn};

use super::{SUPERVISOR, installed_variables, output::Output, predecessor::is_run_elsewhere};
use crate::{World, arguments::Run, signals::Signals};

/// The exit code of a supervised version that was ordered to switch. All versions must use the same one.
pub(super) const RESTART: u8 = 86;
/// How long a program may take to exit after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the last output of an ended program may take to arrive. Processes that it started may keep it open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// The supervision of a version on trial.
pub(super) struct TrialSupervisor<'t> {
    pub(super) world: &'t World,
    pub(super) programs: &'t ProgramDirectory,
    pub(super) run: &'t Run,
    pub(super) signals: &'t mut Signals,
}

/// How a trial has ended.
pub(super) enum TrialEnd {
    /// There was none, or the version has failed: the machine continues with this one.
    Failed,
    /// The version has ended, with this exit code, after it was confirmed or because of a signal.
    Exited(u8),
    /// The machine must continue with the version that is selected now.
    Switched,
}

/// How a program has ended.
struct ProgramEnd {
    status: ExitStatus,
    /// Whether this process has stopped it because it was not confirmed in time.
    is_late: bool,
    /// Whether a signal to this process has stopped it.
    is_requested: bool,
}

/// Why a program could not be run.
#[derive(Debug, thiserror::Error)]
enum ProgramError {
    #[error("it is not in the data directory")]
    Missing,
    #[error("it cannot be run: {0}")]
    Run(#[from] std::io::Error),
}

impl TrialSupervisor<'_> {
    /// Runs the version on trial, if there is one, until it ends.
    pub(super) async fn run(mut self, mut selection: Selection) -> TrialEnd {
        if selection.trial.is_none() {
            return TrialEnd::Failed;
        }
        let begun = selection.begin_trial();
        if let Err(error) = self.programs.select(&selection) {
            error!(%error, "cannot record the start of another version, continuing with this one");
            return TrialEnd::Failed;
        }
        let Some(version) = begun else {
            if let Some(FailedSwitch { version, detail, .. }) = &selection.failed {
                warn!(%version, detail, "the version on trial has failed, continuing with the former one");
            }
            return TrialEnd::Failed;
        };
        let (failure, detail) = match self.run_program(&version).await {
            Ok((end, output)) => match self.trial_end(&version, &end) {
                Ok(end) => return end,
                Err((failure, reason)) => (failure, format!("{reason}\n{}", output.last_lines()).trim_end().to_owned()),
            },
            Err(error) => (Failure::Start, error.to_string()),
        };
        // If another process runs the machine, the version could not, and the record belongs to that process.
        if !is_run_elsewhere(self.world, &self.run.dir) {
            self.record_failure(&version, failure, detail);
        }
        TrialEnd::Failed
    }

    /// What the end of a program means for the trial. An error is a failure with its reason.
    fn trial_end(&self, version: &Version, end: &ProgramEnd) -> Result<TrialEnd, (Failure, String)> {
        let ProgramEnd { status, is_late, is_requested } = *end;
        let is_switching = status.code() == Some(i32::from(RESTART));
        if is_requested {
            return Ok(TrialEnd::Exited(if is_switching { 0 } else { exit_code(status) }));
        }
        if self.is_on_trial(version) {
            let limit = self.run.trial_timeout_s;
            return Err(if is_late {
                (Failure::Health, format!("it was not a working member after {limit} s"))
            } else {
                (Failure::Start, format!("it ended with {status}"))
            });
        }
        // A late version may have been confirmed while it was being stopped.
        Ok(if is_late || is_switching { TrialEnd::Switched } else { TrialEnd::Exited(exit_code(status)) })
    }

    async fn run_program(&mut self, version: &Version) -> Result<(ProgramEnd, Output), ProgramError> {
        let program: Option<PathBuf> = self.programs.find(version).ok().flatten();
        let mut command = Command::new(program.ok_or(ProgramError::Missing)?);
        command
            .args(std::env::args_os().skip(1))
            .env(SUPERVISOR, std::process::id().to_string())
            .envs(installed_variables())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        // Not in a task: the kernel ends the child process together with the thread that has started it.
        let mut child = command.spawn()?;
        let stderr = child.stderr.take().expect("it is piped").into_owned_fd()?;
        let mut output = Output::pass_on(File::from(stderr), &*self.world.detached);
        info!(%version, pid = child.id(), "running another version on trial");
        let end = self.supervise(&mut child, version).await?;
        let _ = timeout(OUTPUT_TIMEOUT, output.closed()).await;
        Ok((end, output))
    }

    /// Waits until the program ends, and passes on signals. Stops the program if it is not confirmed in time.
    async fn supervise(&mut self, child: &mut Child, version: &Version) -> Result<ProgramEnd, std::io::Error> {
        let pid = child.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
        let mut trial_end = pin!(sleep(Duration::from_secs(self.run.trial_timeout_s)));
        let (mut is_on_trial, mut is_requested) = (true, false);
        loop {
            tokio::select! {
                // The program may have received the same signal, and may end at once.
                biased;
                signal = self.signals.next() => {
                    is_requested = true;
                    send(pid, signal);
                }
                status = child.wait() => return Ok(ProgramEnd { status: status?, is_late: false, is_requested }),
                () = &mut trial_end, if is_on_trial && !is_requested => {
                    is_on_trial = false;
                    if self.is_on_trial(version) {
                        warn!(%version, "the version on trial was not confirmed in time, stopping it");
                        return Ok(ProgramEnd { status: stop(child, pid).await?, is_late: true, is_requested });
                    }
                }
            }
        }
    }

    /// Whether a version is not confirmed yet. If that cannot be read, a working version must not be stopped.
    fn is_on_trial(&self, version: &Version) -> bool {
        let selection = self.programs.selection().inspect_err(|error| error!(%error, "cannot read which version runs"));
        selection.ok().flatten().is_some_and(|selection| selection.is_on_trial(version))
    }

    fn record_failure(&self, version: &Version, failure: Failure, detail: String) {
        warn!(%version, %failure, detail, "the version on trial has failed, continuing with the former one");
        let recorded = self.programs.selection().and_then(|selection| {
            let Some(mut selection) = selection else { return Ok(()) };
            selection.fail(failure, detail);
            Ok(self.programs.select(&selection)?)
        });
        if let Err(error) = recorded {
            error!(%error, "cannot record that the version has failed, the next start may try it again");
        }
    }
}

fn send(pid: Option<Pid>, signal: Signal) {
    // Fails if the process has just exited, which is fine.
    let _ = pid.map(|pid| kill_process(pid, signal));
}

/// Sends SIGTERM, and SIGKILL if the process does not exit in time.
async fn stop(child: &mut Child, pid: Option<Pid>) -> Result<ExitStatus, std::io::Error> {
    send(pid, Signal::TERM);
    match timeout(EXIT_TIMEOUT, child.wait()).await {
        Ok(status) => status,
        Err(_elapsed) => {
            child.start_kill()?;
            child.wait().await
        }
    }
}

/// The exit code of this process for that of a program. A signal is reported like by a shell.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}
