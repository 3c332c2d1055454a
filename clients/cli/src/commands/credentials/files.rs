//! The directory that an operator copies to a device: the files of a credential, and a kit if there is a schedule.

use std::{
    fs::{self, DirBuilder, Permissions},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
};

use bursar_device::kit::{self, ENVIRONMENT_FILE, Kit, Retention, Schedule};
use bursar_net::shell::{quoted, quoted_path};
use bursar_wire::{
    durations,
    repositories::{CredentialAccess, IssuedCredential},
};
use clap::Args;

use crate::{
    failure::{Exit, Failure, Next},
    new_file::NewFile,
};

const SHELL_ENVIRONMENT_FILE: &str = "restic.env";

#[derive(Args, Clone, Debug)]
pub struct KitOptions {
    /// Schedule of the backups; adds scripts that install it on the device. With `manual`, the scripts come without a timer
    #[arg(long, value_name = "hourly|daily|weekly|manual")]
    schedule: Option<Schedule>,
    /// Directory or file to back up, as an absolute path on the device; repeatable
    #[arg(long = "path", value_name = "PATH", requires = "schedule", value_parser = kit::parse_path)]
    paths: Vec<String>,
    /// Days, weeks, months and years for which the device keeps one backup each, or `all` [default: 14d,8w,12m]
    #[arg(long, value_name = "PERIODS", requires = "schedule")]
    keep: Option<Retention>,
    /// Time after which a backup is stopped; the next one continues it [default: 23h]
    #[arg(long, value_name = "SPAN", requires = "schedule", value_parser = parse_time_limit)]
    time_limit: Option<u32>,
}

fn parse_time_limit(text: &str) -> Result<u32, String> {
    let seconds = u32::try_from(durations::parse_with_unit(text)?).ok().filter(|seconds| (1..=30 * 86_400).contains(seconds));
    seconds.ok_or_else(|| "must be from 1s to 30d".to_owned())
}

impl KitOptions {
    pub(super) fn kit(self, access: CredentialAccess) -> Result<Option<Kit>, Failure> {
        let Some(schedule) = self.schedule else { return Ok(None) };
        let kit = Kit::new(schedule, self.paths, self.keep, self.time_limit.unwrap_or(kit::TIME_LIMIT_SECONDS), access);
        kit.map(Some).map_err(|fault| Failure::usage(fault, Next::Help))
    }
}

/// A directory that is ready for the files of one credential.
pub(super) struct Files {
    /// Written last, so that a directory with this file is complete.
    environment: NewFile,
    kit: Option<Kit>,
    /// Dropped after the file.
    directory: Directory,
}

/// Removed again if it is new and stays empty.
struct Directory {
    path: PathBuf,
    is_new: bool,
}

impl Drop for Directory {
    fn drop(&mut self) {
        if self.is_new {
            let _kept_unless_empty = fs::remove_dir(&self.path);
        }
    }
}

impl Files {
    pub fn create(path: &Path, kit: Option<Kit>) -> Result<Self, Failure> {
        let is_new = !path.exists();
        let created = DirBuilder::new().recursive(true).mode(0o700).create(path).and_then(|()| fs::canonicalize(path));
        let directory = Directory { path: created.map_err(|error| Failure::file("create", path, &error))?, is_new };
        if directory.path.to_str().is_none() {
            let message = format!("The path of {} is not valid UTF-8.", path.display());
            return Err(Failure::new(Exit::Usage, message, format!("ls -ld {}", quoted(&path.to_string_lossy()))));
        }
        let choose = |failure: Failure| failure.with_hint("Choose another directory: the file may have another credential.");
        let environment = NewFile::create_new(&directory.path.join(SHELL_ENVIRONMENT_FILE)).map_err(choose)?;
        NewFile::create_new(&directory.path.join("ca.crt")).map_err(choose)?;
        let has_other_files = || fs::read_dir(&directory.path).is_ok_and(|entries| entries.count() > 1);
        if kit.is_some() && has_other_files() {
            let failure = Failure::usage(format!("{} is not empty.", path.display()), format!("ls -l {}", quoted_path(path)));
            return Err(failure.with_hint("With --schedule, choose a new directory."));
        }
        Ok(Self { environment, kit, directory })
    }

    /// Returns the path of `restic.env`.
    pub fn write(mut self, issued: &IssuedCredential) -> Result<PathBuf, Failure> {
        let directory = &self.directory.path;
        let of_kit = self.kit.iter().flat_map(|kit| kit.files(issued));
        for file in kit::credential_files(issued).into_iter().chain(of_kit) {
            let path = directory.join(&file.name);
            // A script that renews a credential may remove only the two files that earlier releases wrote.
            let mut new = NewFile::create(&path, file.name == ENVIRONMENT_FILE)?;
            new.write(file.contents.as_bytes())?;
            new.finish()?;
            if file.is_executable {
                fs::set_permissions(&path, Permissions::from_mode(0o700))
                    .map_err(|error| Failure::file("write", &path, &error))?;
            }
        }
        self.environment.write(issued.environment(&directory.join("ca.crt").to_string_lossy()).as_bytes())?;
        self.environment.finish()?;
        Ok(directory.join(SHELL_ENVIRONMENT_FILE))
    }

    pub fn next_steps(&self, IssuedCredential { credential, archive, .. }: &IssuedCredential) -> String {
        let is_new = archive.objects == 0 && credential.access != CredentialAccess::Restore;
        let mut lines = Vec::new();
        if let Some(kit) = &self.kit {
            let name = self.directory.path.file_name().unwrap_or_default().to_string_lossy();
            lines.push("Copy the directory to the device, which needs restic, and run there:".to_owned());
            lines.extend(kit.commands(&quoted(&name)).iter().map(|command| format!("  {command}")));
            lines.push(match is_new {
                true => {
                    "The device makes the password. Bursar never learns it: keep a recovery key away from the device.".to_owned()
                }
                false => "Unless the device has its password already, set RESTIC_PASSWORD_FILE to the file of the recovery key."
                    .to_owned(),
            });
            lines.extend(kit.note().map(str::to_owned));
            return lines.join("\n");
        }
        let commands: &[_] = if is_new { &["init", "backup ~/Documents"] } else { &["snapshots"] };
        lines.push("Run this on the device:".to_owned());
        lines.push(format!("  . {}", quoted_path(&self.directory.path.join(SHELL_ENVIRONMENT_FILE))));
        lines.extend(commands.iter().map(|command| format!("  restic --cacert \"$RESTIC_CACERT\" {command}")));
        if is_new {
            lines.push("restic asks for a new password. Bursar never learns it: keep a copy away from the device.".to_owned());
        }
        lines.join("\n")
    }
}
