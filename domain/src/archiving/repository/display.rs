//! The texts of the commands and events of repositories.

use std::fmt;

use crate::{alert::Severity, nouns::ArchiveId, store_point::Quota, wording};

use super::{Access, Command, Event, Restriction};

impl fmt::Display for Restriction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NeedsLock => "fenced against backups that began before the promotion",
            Self::ClientWithoutLocks => "suspended after a promotion, because the client takes no locks",
            Self::EarlierRuns => "suspended until the backup that began before the promotion has ended",
            Self::UnknownRuns => "suspended, because an earlier backup may still be running",
            Self::Unconfirmed => "suspended, because the ledger may lack its revocation",
        })
    }
}

/// For instance `credentials 1, 3`.
fn listed(credentials: &[u32]) -> String {
    let ids: Vec<_> = credentials.iter().map(u32::to_string).collect();
    format!("credential{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RestoreAt(time) => write!(f, "restore as of {time}"),
            _ => f.write_str(self.code()),
        }
    }
}

impl Command {
    pub(crate) fn describe(self, archive: ArchiveId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RevokeCredential { credential } => write!(f, "revoke credential {credential} of {archive}"),
            Self::SetQuota { .. } => write!(f, "set the quota of {archive}"),
            Self::RollBack { to } => write!(f, "roll {archive} back to {to}"),
            Self::AcceptDeletions => write!(f, "accept the deletions in {archive}"),
            Self::EmptyTrash => write!(f, "empty the trash of {archive}"),
            Self::PurgeWithoutDelay => write!(f, "purge {archive} without the delay of its trash"),
            Self::ResumeCredentials => write!(f, "resume the credentials of {archive}"),
            Self::AcceptLoss { .. } => write!(f, "accept the loss of the damaged objects of {archive}"),
        }
    }
}

impl Event {
    pub(crate) fn describe(&self, archive: ArchiveId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Opened { .. } => write!(f, "{archive} is a restic repository"),
            Self::CredentialIssued { credential } => {
                write!(f, "credential {} of {archive} issued for {}", credential.id, credential.access)
            }
            Self::CredentialsRevoked { credentials } => write!(f, "{} of {archive} revoked", listed(credentials)),
            Self::CredentialsRestricted { credentials, restriction } => {
                write!(f, "{} of {archive} {restriction}", listed(credentials))
            }
            Self::CredentialsResumed { credentials, .. } => write!(f, "{} of {archive} resumed", listed(credentials)),
            Self::CredentialNeeded => write!(f, "the device of {archive} needs a new credential"),
            Self::CredentialsSetAside { credentials } => {
                let ids = Vec::from_iter(credentials.iter().map(|kept| kept.credential.id));
                write!(f, "{} of {archive} set aside for a failback", listed(&ids))
            }
            Self::CredentialsReinstated { credentials } => {
                let ids = Vec::from_iter(credentials.iter().map(|credential| credential.id));
                write!(f, "{} of {archive} reinstated", listed(&ids))
            }
            Self::FilesRecorded { credential, files } => {
                let verb = if files.last_used_at.is_some() { "was used at" } else { "names" };
                write!(f, "credential {credential} of {archive} {verb} {}", files.address)
            }
            Self::LocksReported { locks } => {
                write!(f, "{archive} has {} lock{}", locks.len(), if locks.len() == 1 { "" } else { "s" })
            }
            Self::LossAccepted { acceptance } => {
                let plural = if acceptance.objects == 1 { "" } else { "s" };
                write!(f, "loss of {} damaged object{plural} of {archive} accepted", acceptance.objects)
            }
            Self::LossRecorded { loss } => {
                let step = if loss.needs_index_repair { "a repair of its index" } else { "a backup" };
                write!(f, "{archive} has lost objects, and needs {step}")
            }
            Self::QuotaSet { quota: None } => write!(f, "{archive} has the quota of its device group"),
            Self::QuotaSet { quota: Some(Quota::Unlimited) } => write!(f, "{archive} has no quota"),
            Self::QuotaSet { quota: Some(Quota::Bytes(bytes)) } => {
                write!(f, "quota of {archive} set to {}", wording::bytes(*bytes))
            }
            Self::TermsIssued { terms } => write!(f, "credentials and limits of {archive} sent to {}", terms.home.server),
            Self::TermsStored { server, .. } => write!(f, "credentials and limits of {archive} are in force on {server}"),
            Self::Measured { usage, .. } => {
                let (snapshots, bytes, trash) = (usage.snapshots, wording::bytes(usage.bytes), wording::bytes(usage.trash_bytes));
                let plural = if snapshots == 1 { "" } else { "s" };
                write!(f, "{archive} has {snapshots} snapshot{plural} in {bytes}, and {trash} in its trash")
            }
            Self::OverdueChanged { overdue: None } => write!(f, "backup to {archive} is no longer overdue"),
            Self::OverdueChanged { overdue: Some(Severity::Critical) } => write!(f, "backup to {archive} is long overdue"),
            Self::OverdueChanged { overdue: Some(_) } => write!(f, "backup to {archive} is overdue"),
            Self::TrashHeld => write!(f, "trash of {archive} held after a mass deletion"),
            Self::DeletionsAccepted => write!(f, "deletions in {archive} accepted"),
            Self::TrashExpired { horizon } => write!(f, "trash of {archive} expired up to {horizon}"),
            Self::ExpiryDeferred { horizon, .. } => {
                write!(f, "trash of {archive} kept from {horizon} on, because its delay has not ended by the clock of its server")
            }
            Self::RestorePointsReported { kept } => {
                let plural = if kept.points.len() == 1 { "" } else { "s" };
                write!(f, "{archive} has {} restore point{plural} in {}", kept.points.len(), wording::bytes(kept.bytes))
            }
            Self::RestorePointsDue { at } => write!(f, "restore points of {archive} end if their period was over at {at}"),
            Self::TrashEmptied => write!(f, "trash of {archive} emptied before the end of its delay"),
            Self::DelayOverridden => write!(f, "{archive} is purged before the end of the delay of its trash"),
            Self::RollbackRequested { rollback } => write!(f, "{archive} is being rolled back to {:#}", rollback.to),
            Self::RolledBack { to, .. } => write!(f, "{archive} rolled back to {to:#}"),
        }
    }
}
