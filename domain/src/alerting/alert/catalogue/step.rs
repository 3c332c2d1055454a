//! The steps of remedies.

use crate::{nouns::ObjectRef, repository::lockout::Remedy, state::State};

use super::placeholders;

/// A step of a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// What to check or do.
    pub text: &'static str,
    /// The command that fixes the problem or shows its details, with placeholders in capitals.
    pub command: Option<&'static str>,
    /// `None` if only an operator can tell whether the step is necessary.
    pub check: Option<Check>,
}

/// What the authority can check about the subject of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// The condition of the alert no longer holds. Suits every kind except incidents.
    Ended,
    /// The store point accepts data.
    InboundBackup,
    DirectoryPresent,
    /// The directory has the identity of the store point.
    DirectoryOwn,
    DirectoryWritable,
    VolumeResponds,
    /// The file system of the store point is above the thresholds of the destination.
    FreeSpace,
    /// A store point of the destination accepts new archives and has enough space.
    SpaceElsewhere,
    /// The store point has enough space, or accepts no new archives.
    NoNewArchives,
    /// The server, or that of the store point, is online.
    ServerOnline,
    /// The neighbours of the server reach its ports.
    PortsOpen,
    /// The certificate of the server is accepted.
    CertificateValid,
    /// All servers of the destination are online; for other subjects, those of the fleet.
    ServersOnline,
    /// The authority node responds to the leader.
    NodeResponds,
    /// All voting nodes respond to the leader.
    VotersRespond,
    /// No machine of the upgrade has refused its release.
    ReleaseWorks,
    BackupsScheduled,
    /// The last scheduled backup succeeded.
    BackupSucceeded,
    /// No device is locked out for a cause that has this remedy.
    NoLockouts(Remedy),
}

impl Step {
    pub(super) const fn manual(text: &'static str) -> Self {
        Self { text, command: None, check: None }
    }

    pub(super) const fn checked(check: Check, text: &'static str) -> Self {
        Self { text, command: None, check: Some(check) }
    }

    pub(super) const fn with(self, command: &'static str) -> Self {
        Self { command: Some(command), ..self }
    }

    /// The command, with the ids of the subject, its server and its destination. Placeholders such as `FILE` stay. Names are
    /// never inserted, so the result is safe to paste into a shell.
    pub fn command_for(&self, state: &State, subject: ObjectRef) -> Option<String> {
        self.command_with(subject, &placeholders::parents(state, subject))
    }

    /// Like [`Self::command_for`], with parents that were looked up earlier.
    pub fn command_with(&self, subject: ObjectRef, parents: &[ObjectRef]) -> Option<String> {
        self.command.map(|command| placeholders::command(command, subject, parents))
    }
}
