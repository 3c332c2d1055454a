//! What keeps a device from being protected, and what to do about it.

use std::fmt;

use crate::{
    archive::{Archive, Damage},
    nouns::{DeviceId, ServerId, StorePointId},
    repository::{Healing, lockout},
};

use super::Grade;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'s> {
    ArchiveLost {
        has_mirror: bool,
    },
    Damage(&'s Damage),
    Healing(Healing),
    MassDeletion,
    DataVanished,
    RollbackUndone,

    ServerOffline(ServerId, Standby),
    StorePointOffline(StorePointId, Standby),
    StorePointFull(StorePointId),
    InboundBackupOff(StorePointId),
    Rebuilding,
    RollingBack,
    /// The URL on the device names this server. The home is another one.
    AddressOffline(ServerId),
    /// The operator's own certificate for the host in its URL.
    CertificateExpired(ServerId),

    Files(lockout::Cause<'s>),
    NoCredential,
    /// Only the operator may have its files. The credential of the last backup is revoked.
    CredentialUnused,
    SecretRevoked,
    ArchiveFull,

    NoArchive,
    NotInitialized,
    NoBackup,

    BackupTooOld,
    NoContact,

    NotMirrored,
    MirrorIncomplete,
    MirrorUnreachable(StorePointId),
    MirrorDamaged,
    /// The lag has reached its limit, or the copying keeps failing.
    MirrorBehind,
    /// The archive is a former home that has returned. The device uses its successor.
    AwaitsFailback,
    FailingBack,

    /// It replaces a cause of this grade for a reader who may not see the archive.
    NotVisible(Grade),
}

/// Whether a mirror can stand in for a home that is offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standby {
    NoMirror,
    Unreachable,
    Ready,
}

impl Standby {
    const fn clause(self) -> &'static str {
        if matches!(self, Self::Unreachable) { ", and its mirror is unreachable too" } else { "" }
    }
}

impl Cause<'_> {
    pub const fn grade(self) -> Grade {
        match self {
            Self::ArchiveLost { .. }
            | Self::Damage(_)
            | Self::Healing(_)
            | Self::MassDeletion
            | Self::DataVanished
            | Self::RollbackUndone => Grade::Damaged,
            Self::ServerOffline(..)
            | Self::StorePointOffline(..)
            | Self::StorePointFull(_)
            | Self::InboundBackupOff(_)
            | Self::Rebuilding
            | Self::RollingBack
            | Self::AddressOffline(_)
            | Self::CertificateExpired(_) => Grade::Unreachable,
            Self::Files(_) | Self::NoCredential | Self::CredentialUnused | Self::SecretRevoked | Self::ArchiveFull => {
                Grade::LockedOut
            }
            Self::NoArchive | Self::NotInitialized | Self::NoBackup => Grade::NeverBackedUp,
            Self::BackupTooOld | Self::NoContact => Grade::Overdue,
            Self::NotMirrored
            | Self::MirrorIncomplete
            | Self::MirrorUnreachable(_)
            | Self::MirrorDamaged
            | Self::MirrorBehind
            | Self::AwaitsFailback
            | Self::FailingBack => Grade::SingleCopy,
            Self::NotVisible(grade) => grade,
        }
    }

    pub const fn code(self) -> &'static str {
        match self {
            Self::ArchiveLost { .. } => "archive_lost",
            Self::Damage(_) => "archive_damaged",
            Self::Healing(_) => "objects_lost",
            Self::MassDeletion => "mass_deletion",
            Self::DataVanished => "snapshots_vanished",
            Self::RollbackUndone => "rollback_undone",
            Self::ServerOffline(..) => "server_offline",
            Self::StorePointOffline(..) => "store_point_offline",
            Self::StorePointFull(_) => "store_point_full",
            Self::InboundBackupOff(_) => "inbound_backup_off",
            Self::Rebuilding => "rebuilding",
            Self::RollingBack => "rolling_back",
            Self::AddressOffline(_) => "address_offline",
            Self::CertificateExpired(_) => "certificate_expired",
            Self::Files(cause) => cause.code(),
            Self::NoCredential => "no_credential",
            Self::CredentialUnused => "credential_unused",
            Self::SecretRevoked => "secret_revoked",
            Self::ArchiveFull => "archive_full",
            Self::NoArchive => "no_archive",
            Self::NotInitialized => "not_initialized",
            Self::NoBackup => "no_backup",
            Self::BackupTooOld => "backup_too_old",
            Self::NoContact => "no_contact",
            Self::NotMirrored => "not_mirrored",
            Self::MirrorIncomplete => "mirror_incomplete",
            Self::MirrorUnreachable(_) => "mirror_unreachable",
            Self::MirrorDamaged => "mirror_damaged",
            Self::MirrorBehind => "mirror_behind",
            Self::AwaitsFailback => "awaits_failback",
            Self::FailingBack => "failing_back",
            Self::NotVisible(_) => "not_visible",
        }
    }

    pub(super) fn remedy(self, device: DeviceId, archive: Option<&Archive>) -> String {
        let device = device.0;
        let destination = archive.map_or(0, |archive| archive.destination.0);
        let archive = archive.map_or(0, |archive| archive.id.0);
        let alert = format!("Follow the remedy of its alert: `bursar alert list --filter subject=archive:{archive}`.");
        let credential = format!(
            "`bursar credential add id:{device} --destination id:{destination} --out DIRECTORY`. For a kit, add --schedule and --path."
        );
        let mirror = format!("`bursar protection --destination id:{destination}`");
        let meanwhile = |standby| match standby {
            Standby::Ready => format!(
                " Meanwhile, restore from the mirror: `bursar credential add id:{device} --mirror --out DIRECTORY`. If the home is \
                 lost for good: `bursar archive promote {archive}`."
            ),
            Standby::NoMirror | Standby::Unreachable => String::new(),
        };
        match self {
            Self::ArchiveLost { has_mirror: true } => format!("Promote its mirror: `bursar archive promote {archive}`."),
            Self::ArchiveLost { has_mirror: false } => {
                format!(
                    "Attach its disk again with `bursar store-point attach`. If the disk is gone, back up to a new archive, and give \
                     this one up: `bursar archive purge {archive}`."
                )
            }
            Self::Damage(_) => format!("A mirror repairs damaged objects by itself. If the damage stays: {alert}"),
            Self::Healing(_) | Self::MassDeletion | Self::DataVanished | Self::RollbackUndone => alert,
            Self::ServerOffline(_, standby) => {
                format!(
                    "Start the server: `bursar doctor --dir DIRECTORY` on its machine shows what it lacks.{}",
                    meanwhile(standby)
                )
            }
            Self::StorePointOffline(id, standby) => {
                format!("Bring the disk back: `bursar store-point show id:{}` has the reason.{}", id.0, meanwhile(standby))
            }
            Self::StorePointFull(id) => {
                format!("Make room, or move the archive: `bursar store-point show id:{}`. Restores still work.", id.0)
            }
            Self::InboundBackupOff(id) => format!("Enable it: `bursar store-point edit id:{} --accepting-data on`.", id.0),
            Self::Rebuilding | Self::RollingBack | Self::FailingBack => {
                format!("Wait until it has ended: `bursar archive show {archive}`.")
            }
            Self::AddressOffline(server) => {
                format!("Bring the server back: `bursar server show id:{}`. Or give the device new files: {credential}", server.0)
            }
            Self::CertificateExpired(_) => {
                "Renew the files of [device_certificate] on that server. It reads them within 10 seconds.".to_owned()
            }
            Self::Files(cause) => cause.remedy().to_string().replace("DEVICE", &archive.to_string()),
            Self::NoCredential => {
                format!("Give the device new files: {credential} If the device is no longer in use, deactivate it.")
            }
            Self::CredentialUnused => {
                "Install the new kit on the device, or replace the files of its credential there. Then run a backup.".to_owned()
            }
            Self::SecretRevoked => format!("Run `bursar device replace-secret id:{device}`, and enroll the device again."),
            Self::ArchiveFull => {
                format!("Run `restic forget --prune` on the device, or raise the quota: `bursar archive quota {archive} SIZE`.")
            }
            Self::NoArchive => format!("Give it one: `bursar credential add id:{device} --destination NAME --out DIRECTORY`."),
            Self::NotInitialized => {
                "Install its kit on the device, or run `restic init` and `restic backup` there with its files.".to_owned()
            }
            Self::NotVisible(_) => "Ask an operator of that site.".to_owned(),
            Self::NoBackup => "Run a backup on the device, and read its output.".to_owned(),
            Self::BackupTooOld | Self::NoContact => {
                "Run a backup on the device, and read its output. If it is no longer in use, deactivate it.".to_owned()
            }
            Self::NotMirrored => {
                format!("Mirror its destination to another one: `bursar destination edit id:{destination} --mirror-to NAME`.")
            }
            Self::MirrorUnreachable(id) => {
                format!("Bring its server or its disk back: `bursar store-point show id:{}` has the reason.", id.0)
            }
            Self::AwaitsFailback => format!("Join the backups of both sites: `bursar archive failback {archive} --wait`."),
            Self::MirrorDamaged => format!("The home repairs the mirror by itself. If the damage stays, see {mirror}."),
            Self::MirrorIncomplete | Self::MirrorBehind => format!("See what the copying waits for: {mirror}."),
        }
    }
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ArchiveLost { has_mirror: true } => f.write_str("its archive is lost, and only the mirror has the backups"),
            Self::ArchiveLost { has_mirror: false } => f.write_str("its archive is lost"),
            Self::Damage(damage) => write!(f, "its archive is damaged: {damage}"),
            Self::Healing(healing) => healing.fmt(f),
            Self::MassDeletion => f.write_str("most of its backups, or the last key, were deleted"),
            Self::DataVanished => f.write_str("backup data has vanished from its server"),
            Self::RollbackUndone => f.write_str("a join of two copies has undone a rollback"),
            Self::ServerOffline(server, standby) => write!(f, "{server} is offline{}", standby.clause()),
            Self::StorePointOffline(store_point, standby) => write!(f, "{store_point:#} is offline{}", standby.clause()),
            Self::StorePointFull(store_point) => write!(f, "{store_point:#} is full"),
            Self::InboundBackupOff(store_point) => write!(f, "inbound backup is off on {store_point}"),
            Self::Rebuilding => f.write_str("its archive is being rebuilt from the mirror"),
            Self::RollingBack => f.write_str("its repository is being rolled back"),
            Self::AddressOffline(server) => write!(f, "its URL names {server}, which is offline"),
            Self::CertificateExpired(server) => write!(f, "the certificate for its URL has expired on {server}"),
            Self::Files(cause) => cause.fmt(f),
            Self::NoCredential => f.write_str("it has no credential that can back up"),
            Self::CredentialUnused => f.write_str("it has not backed up with its present credential yet"),
            Self::SecretRevoked => f.write_str("its secret is revoked"),
            Self::ArchiveFull => f.write_str("its archive has reached its quota, or the limit of objects"),
            Self::NoArchive => f.write_str("it has no archive"),
            Self::NotInitialized => f.write_str("its repository is not initialised"),
            Self::NoBackup => f.write_str("its archive has no complete backup"),
            Self::NotVisible(_) => f.write_str("an archive that you may not see has a fault"),
            Self::BackupTooOld => f.write_str("its last backup is older than its group allows"),
            Self::NoContact => f.write_str("its last check-in is older than its group allows for a backup"),
            Self::NotMirrored => f.write_str("its destination has no mirror"),
            Self::MirrorIncomplete => f.write_str("the first copy to its mirror has not finished"),
            Self::MirrorUnreachable(store_point) => write!(f, "its mirror on {store_point} is unreachable"),
            Self::MirrorDamaged => f.write_str("its mirror is damaged"),
            Self::MirrorBehind => f.write_str("its mirror is behind"),
            Self::AwaitsFailback => f.write_str("its former home has returned, and lacks the backups since the promotion"),
            Self::FailingBack => f.write_str("its home is taking back the backups from its mirror"),
        }
    }
}
