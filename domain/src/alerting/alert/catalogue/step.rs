//! The steps of remedies.

use crate::{nouns::ObjectRef, state::State};

use super::{Situation, placeholders};

/// A step of a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// What to check or do.
    pub text: &'static str,
    /// The command that fixes the problem or shows its details, with placeholders in capitals.
    pub command: Option<&'static str>,
    /// `None` if only an operator can tell whether the step is necessary.
    pub check: Option<Check>,
    /// The step is offered only if all of these hold.
    pub situations: &'static [Situation],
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
    /// No device is locked out by the loss of its repository. The four checks below are for the other causes.
    NoRepositoryLost,
    NoCredentialSuspended,
    NoAddressLost,
    DevicesTrustServers,
    DevicesHaveCredentials,
    DevicesUseFormerFiles,
    /// The archive has no damaged objects, or their loss is accepted.
    NoDamagedObjects,
    /// The index of the repository names no lost pack.
    IndexRepaired,
}

impl Step {
    pub(super) const fn manual(text: &'static str) -> Self {
        Self { text, command: None, check: None, situations: &[] }
    }

    pub(super) const fn checked(check: Check, text: &'static str) -> Self {
        Self { text, command: None, check: Some(check), situations: &[] }
    }

    pub(super) const fn with(self, command: &'static str) -> Self {
        Self { command: Some(command), ..self }
    }

    pub(super) const fn only_if(self, situations: &'static [Situation]) -> Self {
        Self { situations, ..self }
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
