//! A task of the leader: takes the scheduled backups, and reports when backups become overdue.

mod verifier;
mod watchdog;

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bursar_api::Authority;
use bursar_backup::{BackupWriter, Header, KeyError, ReadError, Recipient, WriteError};
use bursar_domain::{
    Actor, Duty, ObjectRef, State,
    cluster::{Command, backups::Settings},
    upgrade::awaits_backup,
};
use bursar_fleet::report_corruption;
use bursar_host::World;
use bursar_macros::boxed;
use bursar_net::{ClusterKey, FileError, Files, JobLost, find_unmounted};
use bursar_protocol::{MissingKey, all_cluster_keys_at};
use bursar_raft::{Node, Proposed, internal_submission};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::directory::DataDirectory;
use verifier::BackupVerifier;
use watchdog::Watchdog;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failure, unless the settings change.
const RETRY_DELAY: Duration = Duration::from_secs(60);
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for one file operation.
const FILE_TIMEOUT: Duration = Duration::from_secs(120);
/// The time limit for reading a whole backup and rebuilding its ledger.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3_600);

pub(crate) struct ScheduledBackups<'w> {
    world: &'w World,
    node: &'w Node,
    cluster_key: &'w ClusterKey,
    /// The directories whose files the node itself creates and deletes.
    reserved: [PathBuf; 3],
    watchdog: Watchdog,
}

/// Why a scheduled backup failed.
#[derive(Debug, thiserror::Error)]
enum BackupError {
    #[error(transparent)]
    File(FileError),
    #[error(
        "{0} is read-only for this node: under systemd, add `ReadWritePaths=-{0}` with `systemctl edit bursar-authority`, and \
         restart it; otherwise mount it for writing"
    )]
    ReadOnly(String),
    #[error("{} does not exist on this node: create it on every node", .0.display())]
    NoDirectory(PathBuf),
    #[error("{0} is in /etc/fstab, but is not mounted on this node: mount it")]
    Unmounted(String),
    #[error("{} holds the node's own data: choose another directory with `bursar cluster backup configure --directory`", .0.display())]
    Reserved(PathBuf),
    #[error("{} does not respond: check its disk or share, or choose another directory", .0.display())]
    Hangs(PathBuf),
    #[error("a recipient is invalid: {0}")]
    Recipient(#[from] KeyError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("the new file failed its verification: {0}")]
    Verification(#[from] ReadError),
    #[error(transparent)]
    Lost(#[from] JobLost),
    #[error(transparent)]
    Key(#[from] MissingKey),
}

impl From<FileError> for BackupError {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Io { path, source, .. } if source.kind() == io::ErrorKind::ReadOnlyFilesystem => {
                Self::ReadOnly(path.parent().unwrap_or(&path).display().to_string())
            }
            error => Self::File(error),
        }
    }
}

impl<'w> ScheduledBackups<'w> {
    pub(crate) fn new(world: &'w World, node: &'w Node, cluster_key: &'w ClusterKey, data: &DataDirectory) -> Self {
        let (reserved, watchdog) = ([data.log(), data.ledger(), data.releases()], Watchdog::new(Arc::clone(&world.detached)));
        Self { world, node, cluster_key, reserved, watchdog }
    }

    #[boxed]
    pub(crate) async fn run(&self) -> ! {
        self.node.while_leading(|| self.lead()).await
    }

    async fn lead(&self) -> ! {
        // Independent of each other, so that a backup on a hanging disk becomes overdue.
        tokio::select! {
            never = self.take_backups() => never,
            never = self.check_age() => never,
        }
    }

    async fn check_age(&self) -> ! {
        loop {
            sleep(CHECK_INTERVAL).await;
            let (state, now) = (self.node.latest(), self.node.time().ledger);
            if state.cluster().is_some_and(|cluster| cluster.backups.overdue_at(now) != cluster.backups.overdue) {
                self.submit(ObjectRef::Cluster, Command::CheckBackups).await;
            }
        }
    }

    async fn take_backups(&self) -> ! {
        // The settings of the last attempt that was not recorded as a success, and the time of the next one.
        let mut retry: Option<(Settings, Instant)> = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            let state = self.node.latest();
            let Some(backups) = state.cluster().map(|cluster| &cluster.backups) else { continue };
            let verified = awaits_backup(&state);
            let for_upgrade = backups.settings.directory.as_ref().filter(|_| verified);
            let Some(directory) = for_upgrade.or(backups.due_directory(self.node.time().ledger)) else { continue };
            if retry.as_ref().is_some_and(|(settings, at)| *settings == backups.settings && Instant::now() < *at) {
                continue;
            }
            let node = self.node.id();
            let is_recorded = match self.take(&state, &backups.settings, directory.as_str().into()).await {
                Ok(file) => {
                    info!(file = %file.display(), cursor = %state.cursor(), "backup stored");
                    let location = format!("{} on {node}", file.display());
                    // With other settings, such as new recipients, another backup is due.
                    self.node.latest().cluster().is_some_and(|cluster| cluster.backups.settings == backups.settings)
                        && self.submit(node.into(), Command::RecordBackup { cursor: state.cursor(), location, verified }).await
                }
                Err(error) => {
                    warn!(%directory, %error, "scheduled backup failed");
                    self.submit(node.into(), Command::ReportBackupFailure { detail: format!("{node}: {error}") }).await;
                    if matches!(error, BackupError::Verification(ReadError::Damaged { .. } | ReadError::NotABackup)) {
                        report_corruption(self.node, format!("a new backup in {directory} failed its verification")).await;
                    }
                    false
                }
            };
            retry = (!is_recorded).then(|| (backups.settings.clone(), Instant::now() + RETRY_DELAY));
        }
    }

    /// Writes a backup of `state` into a directory, deletes the oldest ones there, and returns its path. Verifies it if
    /// an upgrade waits for that.
    async fn take(&self, state: &State, settings: &Settings, directory: PathBuf) -> Result<PathBuf, BackupError> {
        let mut recipients: Vec<Recipient> =
            settings.recipients.iter().map(|key| key.as_str().parse()).collect::<Result<_, _>>()?;
        let verifier = awaits_backup(state).then(|| BackupVerifier::add_to(&mut recipients, self.world.program.supported));
        let header = Header::of(state, &self.world.program.version, self.node.time().ledger).expect("a cluster has the settings");
        // Before anything can wait, so that the floor does not pass `state`.
        let source = self.node.backup_source();
        self.check_directory(&directory).await?;
        // Nodes may share the directory, and a write of an earlier attempt may still hang.
        let partial_prefix = format!(".bursar-{}-{}-", header.cluster, self.node.id().0);
        let partial = directory.join(format!("{partial_prefix}{}.partial", header.taken_at.0));
        let writer = BackupWriter::new(&header, source, &all_cluster_keys_at(self.cluster_key, state)?, &recipients);
        if let Err(error) = self.write(writer, &directory, partial.clone(), verifier).await {
            // It only takes up space, which may be the cause.
            let _ = self.on_disk(&directory, move |files| files.remove(&partial)).await;
            return Err(error);
        }
        let (name, keep) = (header.file_name(), settings.keep as usize);
        self.on_disk(&directory.clone(), move |files| {
            files.rename(&partial, &name)?;
            // The backup is complete, and must not be taken again because of old files.
            let names = files.list(&directory).unwrap_or_default();
            let newest_first = || names.iter().rev().filter_map(|name| name.to_str());
            // The new backup is kept even if the clock was ahead for older ones.
            let outdated = newest_first().filter(|other| *other != name && header.is_name_of_same_epoch(other)).skip(keep - 1);
            for unused in outdated.chain(newest_first().filter(|other| other.starts_with(&partial_prefix))) {
                if let Err(error) = files.remove(&directory.join(unused)) {
                    warn!(%error, "cannot delete an old backup");
                }
            }
            Ok(directory.join(name))
        })
        .await
    }

    /// Refuses a directory in which a backup would not be where the operator expects it.
    async fn check_directory(&self, directory: &Path) -> Result<(), BackupError> {
        let (files, volumes) = (Arc::clone(&self.world.files), Arc::clone(&self.world.volumes));
        let (path, reserved) = (directory.to_owned(), self.reserved.clone());
        let check = move || {
            let resolve = |path: &Path| volumes.canonical(path).unwrap_or_else(|_| path.to_owned());
            let resolved = resolve(&path);
            if let Some(mount_point) = find_unmounted(&*volumes, &resolved) {
                return Err(BackupError::Unmounted(mount_point));
            }
            if let Some(reserved) = reserved.into_iter().find(|reserved| resolved.starts_with(resolve(reserved))) {
                return Err(BackupError::Reserved(reserved));
            }
            if files.exists(&path)? { Ok(()) } else { Err(BackupError::NoDirectory(path)) }
        };
        self.watchdog.run(directory, FILE_TIMEOUT, check).await?
    }

    async fn write(
        &self,
        mut writer: BackupWriter,
        directory: &Path,
        path: PathBuf,
        verifier: Option<BackupVerifier>,
    ) -> Result<(), BackupError> {
        let mut offset = 0;
        while let Some((part, rest)) = writer.next_part(&*self.world.blocking).await? {
            writer = rest;
            let path = path.clone();
            offset = self
                .on_disk(directory, move |files| files.append(&path, offset, &part).map(|()| offset + part.len() as u64))
                .await?;
        }
        let Some(verifier) = verifier else { return Ok(()) };
        let files = Arc::clone(&self.world.files);
        Ok(self.watchdog.run(directory, VERIFY_TIMEOUT, move || verifier.verify(&*files, &path)).await??)
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        directory: &Path,
        work: impl FnOnce(&dyn Files) -> Result<T, FileError> + Send + 'static,
    ) -> Result<T, BackupError> {
        let files = Arc::clone(&self.world.files);
        Ok(self.watchdog.run(directory, FILE_TIMEOUT, move || work(&*files)).await??)
    }

    /// Returns whether the command was applied. Each task names another object, which keeps their request ids apart.
    async fn submit(&self, object: ObjectRef, command: Command) -> bool {
        let planned_on = self.node.latest().revision();
        let submission = internal_submission(Actor::Duty(Duty::Backup), planned_on, object, command.into());
        self.node.propose(&submission, SUBMIT_TIMEOUT).await == Proposed::Applied
    }
}
