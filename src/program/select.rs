//! `bursar select-version`

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use bursar_domain::Version;
use bursar_host::real_installer;
use bursar_installer::{InstallError, stated_version};
use bursar_net::SETTINGS_FILE;

use super::{owner::Owner, predecessor::is_run_elsewhere, start::program_directory};
use crate::{World, arguments::SelectVersion};

#[derive(Debug, thiserror::Error)]
pub enum SelectError {
    #[error("{} is not the data directory of a node or a server. Check --dir, or initialise it first", .0.display())]
    NoMachine(PathBuf),
    #[error("a process runs in {}. Stop it, then run the command again", .0.display())]
    Runs(PathBuf),
    #[error("cannot read {}: {}", .0.display(), .1)]
    Read(PathBuf, io::Error),
    #[error("{} does not print a version of bursar. Unpack the release for this platform, and check that its program is executable", .0.display())]
    NoProgram(PathBuf),
    #[error("cannot act as the owner of the directory: {0}. Run the command as that user")]
    Owner(io::Error),
    #[error("cannot select version {0}: {1}")]
    Install(Version, Box<InstallError>),
}

/// With this variable, a start does what the package's units do with `--unless-selected`. A container has no unit.
const KEEP_VERSION: &str = "BURSAR_KEEP_VERSION";

/// A failure does not prevent the start, as with the units.
pub(super) async fn keep_version_if_asked(world: &World, directory: &Path) {
    if std::env::var_os(KEEP_VERSION).is_none_or(|value| value.is_empty()) {
        return;
    }
    match select_command(world, &SelectVersion { dir: directory.to_owned(), program: None, unless_selected: true }).await {
        // The start reports these.
        Ok(()) | Err(SelectError::NoMachine(_) | SelectError::Runs(_)) => {}
        Err(error) => tracing::warn!(%error, "cannot keep this version in the data directory"),
    }
}

/// Makes a program the one that runs a machine.
pub async fn select_command(world: &World, options: &SelectVersion) -> Result<(), SelectError> {
    let SelectVersion { dir, program, unless_selected } = options;
    if !world.files.exists(&dir.join(SETTINGS_FILE)).unwrap_or(false) {
        return Err(SelectError::NoMachine(dir.clone()));
    }
    // A record that cannot be read is reported by the start, and replaced only on request.
    if *unless_selected && !matches!(program_directory(world, dir).selection(), Ok(None)) {
        return Ok(());
    }
    if is_run_elsewhere(world, dir) {
        return Err(SelectError::Runs(dir.clone()));
    }
    let installer = real_installer();
    let path = program.as_ref().unwrap_or(&installer.program);
    let file = File::open(path).map_err(|error| SelectError::Read(path.clone(), error))?;
    let version = match program {
        // A bare name is a file here, and not a command on the PATH.
        Some(path) => stated_version(&PathBuf::from(".").join(path)).await.ok_or_else(|| SelectError::NoProgram(path.clone()))?,
        None => installer.running.clone(),
    };
    let select = || installer.select(dir, &version, file);
    let selected = match Owner::in_place_of_root(dir) {
        Some(owner) => owner.act(select).map_err(SelectError::Owner)?,
        None => select(),
    };
    selected.map_err(|error| SelectError::Install(version.clone(), Box::new(error)))?;
    // Not on standard output, so that it can follow a command that prints a connection string.
    eprintln!("Version {version} runs {} from now on, whichever program is installed.", dir.display());
    Ok(())
}
