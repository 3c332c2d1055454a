//! Selects the version that runs a machine, and replaces this process with it.

use std::{
    env, io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{self, ExitCode, ExitStatus, Stdio},
    sync::{Arc, LazyLock},
    time::Duration,
};

use bursar_domain::{Version, text::escape_control_in_lines};
use bursar_host::real_installer;
use bursar_installer::{InstallError, ProgramDirectory};
use bursar_net::FileError;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};
use tokio::{process::Command, time::timeout};
use tracing::{error, info};

use super::{
    INSTALLED_PROGRAM, SUPERVISOR, installed_variables,
    owner::Owner,
    predecessor::{is_run_elsewhere, wait_for_lock},
    trial::{RESTART, TrialEnd, TrialSupervisor},
    version_number, was_started_by_another,
};
use crate::{World, arguments::Run, signals::Signals};

/// How long a program may take to print its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);
/// Exit code if no program can run the machine.
const FAILED: u8 = 1;

/// How a machine is started.
pub enum Start {
    /// This process runs it.
    Here,
    /// Another process has run it, and has ended with this code.
    Elsewhere(ExitCode),
}

/// Why this process could not be replaced with another version.
#[derive(Debug, thiserror::Error)]
enum ReplaceError {
    #[error(transparent)]
    Programs(#[from] InstallError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("version {0} is not in the data directory")]
    Missing(Version),
    #[error("cannot run {}: {source}. The file system must allow the execution of programs", program.display())]
    Start { program: PathBuf, source: io::Error },
    #[error("{} does not work, it ended with {status}: {errors}", program.display())]
    Broken { program: PathBuf, status: ExitStatus, errors: String },
}

/// Begins to run the machine of a data directory: in this process, or with the version that the machine has switched to.
pub async fn start(world: &World, run: &Run, signals: &mut Signals) -> Start {
    LazyLock::force(&INSTALLED_PROGRAM);
    if let Some(supervisor) = env::var_os(SUPERVISOR) {
        return start_supervised(&supervisor.to_string_lossy());
    }
    tokio::select! {
        () = wait_for_lock(world, &run.dir) => {}
        _ = signals.next() => return Start::Elsewhere(ExitCode::SUCCESS),
    }
    super::select::keep_version_if_asked(world, &run.dir).await;
    let programs = program_directory(world, &run.dir);
    if matches!(programs.selection(), Ok(None)) {
        return Start::Here;
    }
    if is_run_elsewhere(world, &run.dir) {
        // The record belongs to the other process. Opening the data directory reports it.
        return Start::Here;
    }
    // Only now, because the other process may have changed it.
    let selection = programs.require_trusted().map_err(InstallError::from).and_then(|()| programs.selection());
    let selection = match selection {
        Ok(Some(selection)) => selection,
        Ok(None) => return Start::Here,
        Err(error) => {
            error!(%error, "cannot use the record of the selected version, continuing with the installed one");
            return Start::Here;
        }
    };
    let running = version_number();
    if !was_started_by_another() {
        if selection.is_superseded_by(&running) {
            info!(version = %running, former = %selection.selected, "an administrator has installed a newer version");
            if let Err(error) = real_installer().select_running(&run.dir) {
                error!(%error, "cannot record that the installed version runs");
            }
            return Start::Here;
        }
        if selection.selected != running {
            info!(selected = %selection.selected, installed = %running, "starting the selected version, not the installed one");
            match replace_service(&programs, &selection.selected, signals).await {
                Ok(code) => return Start::Elsewhere(code),
                Err(error) => {
                    let selected = &selection.selected;
                    error!(%selected, %error, "cannot run the selected version, continuing with the installed one");
                }
            }
        }
    }
    // A version that has just been started cannot handle signals yet.
    if signals.has_received().await {
        return Start::Elsewhere(ExitCode::SUCCESS);
    }
    let supervisor = TrialSupervisor { world, programs: &programs, run, signals };
    match supervisor.run(selection).await {
        TrialEnd::Failed => Start::Here,
        TrialEnd::Exited(code) => Start::Elsewhere(ExitCode::from(code)),
        TrialEnd::Switched => Start::Elsewhere(continue_with(&programs, signals).await),
    }
}

/// Continues after the machine was ordered to switch. Returns only if another process must start the next version, or if a signal
/// has requested the end.
pub async fn continue_with_selected(world: &World, directory: &Path, signals: &mut Signals) -> ExitCode {
    if env::var_os(SUPERVISOR).is_none() {
        return continue_with(&program_directory(world, directory), signals).await;
    }
    if signals.has_received().await { ExitCode::SUCCESS } else { ExitCode::from(RESTART) }
}

/// Continues a command such as `bursar doctor` with the version that runs the machine: after an upgrade, the installed one may
/// not be able to read the data. Returns if this version is the right one, or must be used instead.
pub async fn continue_offline_command(world: &World, directory: &Path) {
    let (programs, running) = (program_directory(world, directory), version_number());
    // The machine also runs the installed version if the record cannot be read.
    let Ok(Some(selection)) = programs.selection() else { return };
    if was_started_by_another() || selection.selected == running || selection.is_superseded_by(&running) {
        return;
    }
    let owner = Owner::in_place_of_root(directory);
    let error = match program_to_run(&programs, &selection.selected, owner).await {
        Ok(program) => replace_with(program, owner),
        Err(error) => error,
    };
    let warning = format!("warning: version {running} opens the data of version {}: {error}", selection.selected);
    eprintln!("{}", escape_control_in_lines(&warning));
}

pub(super) fn program_directory(world: &World, directory: &Path) -> ProgramDirectory {
    ProgramDirectory::new(directory.to_owned(), Arc::clone(&world.files), Arc::clone(&world.volumes))
}

async fn continue_with(programs: &ProgramDirectory, signals: &mut Signals) -> ExitCode {
    replace_with_selected(programs, signals).await.unwrap_or_else(|error| {
        error!(%error, "cannot continue with the selected version, start the service again");
        ExitCode::from(FAILED)
    })
}

async fn replace_with_selected(programs: &ProgramDirectory, signals: &mut Signals) -> Result<ExitCode, ReplaceError> {
    let selected = programs.selection()?.map_or_else(version_number, |selection| selection.selected);
    replace_service(programs, &selected, signals).await
}

/// Replaces this service with an installed version. Returns the exit code if a signal has requested the end.
async fn replace_service(
    programs: &ProgramDirectory,
    version: &Version,
    signals: &mut Signals,
) -> Result<ExitCode, ReplaceError> {
    let program = program_to_run(programs, version, None).await?;
    // The other version would not receive the signal.
    if signals.has_received().await {
        return Ok(ExitCode::SUCCESS);
    }
    Err(replace_with(program, None))
}

/// The program of an installed version, if this process can and may run it.
async fn program_to_run(programs: &ProgramDirectory, version: &Version, owner: Option<Owner>) -> Result<PathBuf, ReplaceError> {
    if owner.is_none() {
        programs.require_trusted()?;
    }
    let program = programs.find(version)?.ok_or_else(|| ReplaceError::Missing(version.clone()))?;
    check_starts(&program, owner).await?;
    Ok(program)
}

/// Replaces this process with another program, which gets the same arguments. Its pid stays the same, so the service manager
/// notices nothing. Returns only if that fails.
fn replace_with(program: PathBuf, owner: Option<Owner>) -> ReplaceError {
    let mut command = command(&program, owner);
    // With these variables, the other version does not select a program again.
    command.args(env::args_os().skip(1)).envs(installed_variables());
    ReplaceError::Start { source: command.exec(), program }
}

fn command(program: &Path, owner: Option<Owner>) -> process::Command {
    let mut command = process::Command::new(program);
    if let Some(Owner { user, group }) = owner {
        command.uid(user).gid(group);
    }
    command
}

/// Checks that a program can be run at all: there would be no rollback from one that lacks a library.
async fn check_starts(program: &Path, owner: Option<Owner>) -> Result<(), ReplaceError> {
    let mut command = Command::from(command(program, owner));
    command.arg("--version").stdin(Stdio::null()).kill_on_drop(true);
    match timeout(VERSION_TIMEOUT, command.output()).await {
        Ok(Err(source)) => Err(ReplaceError::Start { program: program.to_owned(), source }),
        Ok(Ok(output)) if !output.status.success() => {
            let errors = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            Err(ReplaceError::Broken { program: program.to_owned(), status: output.status, errors })
        }
        // A machine that is overloaded says nothing about the program.
        Ok(Ok(_)) | Err(_) => Ok(()),
    }
}

/// Starts a machine under the supervision of another version. The kernel ends this process together with that one, so that no
/// process stays behind and holds the lock of the data directory.
fn start_supervised(supervisor: &str) -> Start {
    let ends_with_supervisor = set_parent_process_death_signal(Some(Signal::KILL));
    // The supervisor may have ended before the call.
    if ends_with_supervisor.is_ok() && getppid().is_some_and(|parent| parent.as_raw_nonzero().to_string() == supervisor) {
        return Start::Here;
    }
    error!(supervisor, "the process that supervises this version has ended, start the service again");
    Start::Elsewhere(ExitCode::from(FAILED))
}
