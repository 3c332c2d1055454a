//! The subjects, permissions, names and readers of the commands and events of archives.

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    audience::Audience,
    level::Level,
    mirror::{self, Event as MirrorEvent},
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::ObjectRef,
    permission::Permission,
    repository::{self, Event as RepositoryEvent},
    state::State,
};

use super::{Archive, Command, Event, Report};

impl Noun for Archive {
    fn display_name(&self) -> Option<String> {
        Some(self.guid.to_string())
    }

    fn place(&self, state: &State) -> Place {
        Place::of_destination(state, self.destination)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Purge { archive }
            | Self::Repository { archive, .. }
            | Self::Mirror(mirror::Command::Promote { archive, .. } | mirror::Command::FailBack { archive }) => {
                Some((*archive).into())
            }
            Self::IssueCredential(_) | Self::Review { .. } | Self::Mirror(_) => None,
            Self::Place { .. } | Self::Advance { .. } | Self::Report { .. } => None,
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        match self {
            // The node has checked the secret of the device.
            Self::Place { .. } if matches!(actor, Actor::AuthorityNode(_)) => Required::Actor(true),
            Self::Place { destination, .. } => Required::All(
                vec![Permission::DeviceLogin, Permission::StorePointRead],
                Place::of_destination(state, *destination),
            ),
            // restic reads the repository for each backup.
            Self::IssueCredential(issuance) => Required::All(
                vec![Permission::DeviceRestore, Permission::StorePointRead],
                Place::of_destination(state, issuance.destination),
            ),
            Self::Repository { archive, command: repository::Command::RevokeCredential { credential } } => {
                repository::required_to_revoke(state, *archive, *credential)
            }
            Self::Repository {
                command: repository::Command::SetQuota { .. } | repository::Command::ResumeCredentials, ..
            } => Required::permission(Permission::DeviceEdit, Place::FLEET),
            Self::Purge { archive }
            | Self::Repository { archive, .. }
            | Self::Mirror(mirror::Command::Promote { archive, .. } | mirror::Command::FailBack { archive }) => {
                Required::permission(Permission::ArchivePurge, state.place_of((*archive).into()))
            }
            Self::Advance { .. } | Self::Review { .. } | Self::Mirror(_) => Required::Actor(actor == Actor::Duty(Duty::Archives)),
            Self::Report { server, .. } => Required::Actor(actor == Actor::Server(*server)),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Place { .. } | Self::Purge { .. } | Self::Advance { .. } => Level::FIFTH,
            Self::Report { reports, .. } => reports.iter().map(Report::level).fold(Level::FIFTH, Level::max),
            Self::Repository {
                command: repository::Command::ResumeCredentials | repository::Command::AcceptLoss { .. }, ..
            } => Level::SEVENTH,
            Self::Mirror(mirror::Command::FailBack { .. }) => Level::SEVENTH,
            Self::Mirror(mirror::Command::Record { findings, .. }) if findings.awaits_failback => Level::SEVENTH,
            Self::IssueCredential(_) | Self::Repository { .. } | Self::Review { .. } | Self::Mirror(_) => Level::SIXTH,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        TicketKeySet => "cluster.ticket_key_set",
        Placed => "archive.placed",
        Created => "archive.created",
        StatusChanged => "archive.status_changed",
        DeletionRequested => "archive.deletion_requested",
        Removed => "archive.removed",
        Measured => "archive.measured",
        Checked => "archive.checked",
        Adopted => "archive.adopted",
        Audited => "archive.audited",
        JobFailed => "archive.job_failed",
        Accessed => "archive.accessed",
        Verified => "archive.verified",
        Repository(RepositoryEvent::Opened) => "archive.repository_opened",
        Repository(RepositoryEvent::CredentialIssued) => "archive.credential_issued",
        Repository(RepositoryEvent::CredentialsRevoked) => "archive.credentials_revoked",
        Repository(RepositoryEvent::QuotaSet) => "archive.quota_set",
        Repository(RepositoryEvent::TermsIssued) => "archive.terms_issued",
        Repository(RepositoryEvent::TermsStored) => "archive.terms_stored",
        Repository(RepositoryEvent::Measured) => "archive.usage_measured",
        Repository(RepositoryEvent::OverdueChanged) => "archive.overdue_changed",
        Repository(RepositoryEvent::TrashHeld) => "archive.trash_held",
        Repository(RepositoryEvent::DeletionsAccepted) => "archive.deletions_accepted",
        Repository(RepositoryEvent::TrashExpired) => "archive.trash_expired",
        Repository(RepositoryEvent::TrashEmptied) => "archive.trash_emptied",
        Repository(RepositoryEvent::DelayOverridden) => "archive.delay_overridden",
        Repository(RepositoryEvent::RollbackRequested) => "archive.rollback_requested",
        Repository(RepositoryEvent::RolledBack) => "archive.rolled_back",
        Repository(RepositoryEvent::FilesRecorded) => "archive.files_recorded",
        Repository(RepositoryEvent::CredentialNeeded) => "archive.credential_needed",
        Repository(RepositoryEvent::CredentialsRestricted) => "archive.credentials_restricted",
        Repository(RepositoryEvent::CredentialsResumed) => "archive.credentials_resumed",
        Repository(RepositoryEvent::LocksReported) => "archive.locks_reported",
        Repository(RepositoryEvent::LossAccepted) => "archive.loss_accepted",
        Repository(RepositoryEvent::LossRecorded) => "archive.loss_recorded",
        Repository(RepositoryEvent::CredentialsSetAside) => "archive.credentials_set_aside",
        Repository(RepositoryEvent::CredentialsReinstated) => "archive.credentials_reinstated",
        Repository(RepositoryEvent::RestorePointsReported) => "archive.restore_points_reported",
        Repository(RepositoryEvent::RestorePointsDue) => "archive.restore_points_due",
        Repository(RepositoryEvent::ExpiryDeferred) => "archive.expiry_deferred",
        Mirror(MirrorEvent::Placed) => "archive.mirror_placed",
        Mirror(MirrorEvent::LinkIssued) => "archive.link_issued",
        Mirror(MirrorEvent::LinkStored) => "archive.link_stored",
        Mirror(MirrorEvent::Progressed) => "archive.mirror_progressed",
        Mirror(MirrorEvent::RepairAwaited) => "archive.repair_awaited",
        Mirror(MirrorEvent::Repaired) => "archive.repaired",
        Mirror(MirrorEvent::RepairFailed) => "archive.repair_failed",
        Mirror(MirrorEvent::Promoted) => "archive.promoted",
        Mirror(MirrorEvent::Rebuilt) => "archive.rebuilt",
        Mirror(MirrorEvent::TookOver) => "archive.took_over",
        Mirror(MirrorEvent::Superseded) => "archive.superseded",
        Mirror(MirrorEvent::Returned) => "archive.returned",
        Mirror(MirrorEvent::FailbackStarted) => "archive.failback_started",
        Mirror(MirrorEvent::FailedBack) => "archive.failed_back",
        Mirror(MirrorEvent::SourceDeleted) => "archive.source_deleted",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::TicketKeySet { .. } => ObjectRef::Cluster,
            Self::Placed { archive, .. }
            | Self::Created { archive, .. }
            | Self::StatusChanged { archive, .. }
            | Self::DeletionRequested { archive, .. }
            | Self::Removed { archive, .. }
            | Self::Adopted { archive, .. }
            | Self::Audited { archive, .. }
            | Self::JobFailed { archive, .. }
            | Self::Accessed { archive, .. }
            | Self::Verified { archive }
            | Self::Repository { archive, .. }
            | Self::Mirror { archive, .. }
            | Self::Checked { archive, .. } => (*archive).into(),
            Self::Measured { sizes } => sizes.first().map_or(ObjectRef::Cluster, |(archive, _)| (*archive).into()),
        }
    }

    fn audience(&self) -> Audience {
        match self {
            Self::TicketKeySet { .. } => Audience::Servers,
            Self::Placed { home, .. } | Self::DeletionRequested { home, .. } => Audience::Server(home.server),
            Self::Created { server, .. } | Self::Removed { server, .. } | Self::Audited { server, .. } => {
                Audience::Server(*server)
            }
            // The server of the former home can have a task for it.
            Self::Adopted { destination, .. } | Self::Mirror { event: MirrorEvent::Promoted { destination, .. }, .. } => {
                Audience::Destination(*destination)
            }
            Self::Mirror { event: MirrorEvent::Placed { home, .. } | MirrorEvent::Rebuilt { home }, .. } => {
                Audience::Server(home.server)
            }
            Self::Mirror { event: MirrorEvent::LinkIssued { link }, .. } => Audience::Server(link.own.server),
            Self::Mirror { event: MirrorEvent::LinkStored { server }, .. } => Audience::Server(*server),
            Self::Repository { event: RepositoryEvent::TermsIssued { terms }, .. } => Audience::Server(terms.home.server),
            Self::Repository { event: RepositoryEvent::TermsStored { server, .. }, .. } => Audience::Server(*server),
            Self::JobFailed { .. } | Self::Accessed { .. } | Self::Repository { .. } | Self::Mirror { .. } => {
                Audience::Administrators
            }
            Self::StatusChanged { .. } | Self::Measured { .. } | Self::Checked { .. } | Self::Verified { .. } => {
                Audience::Administrators
            }
        }
    }
}
