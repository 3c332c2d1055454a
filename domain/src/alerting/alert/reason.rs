//! Why alerts fire.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::store_point::{OfflineReason, WriteObstacle};

use super::Severity;

/// Generates [`Reason`] from a table of codes and texts. The reasons of unusable store points are those of [`OfflineReason`].
macro_rules! reasons {
    ($($reason:ident = $code:literal => $text:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Reason {
            /// A store point cannot be used, for the reason that its server reported.
            Unusable(OfflineReason),
            $($reason,)*
        }

        impl Reason {
            /// The codes of all reasons.
            pub const CODES: &[&str] = &[
                OfflineReason::ReadOnly.code(),
                OfflineReason::Missing.code(),
                OfflineReason::SymbolicLink.code(),
                OfflineReason::NotADirectory.code(),
                OfflineReason::ForeignIdentity.code(),
                OfflineReason::IoFailing.code(),
                $($code,)*
            ];

            pub const fn code(self) -> &'static str {
                match self {
                    Self::Unusable(reason) => reason.code(),
                    $(Self::$reason => $code,)*
                }
            }
        }

        impl fmt::Display for Reason {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    Self::Unusable(reason) => fmt::Display::fmt(reason, f),
                    $(Self::$reason => f.write_str($text),)*
                }
            }
        }
    };
}

reasons! {
    ServerSilent = "server_silent" => "its server does not answer",
    Silent = "silent" => "the server does not answer",
    AllServersSilent = "all_servers_silent" => "none of its servers answers",
    VersionDiffers = "version_differs" => "the authority runs another version",
    DigestDiffers = "digest_differs" => "the projection digests of server and authority differ",
    SpaceLow = "space_low" => "free space is below the destination's warning threshold",
    SpaceCritical = "space_critical" => "free space is below the destination's critical threshold",
    MachineFailed = "machine_failed" => "a machine could not switch to the other version",
    NotFinalized = "not_finalized" => "all machines that take part run the release",
    DevicesFailed = "devices_failed" => "the release failed on the test device, or on too many devices",
    Overdue = "overdue" => "the last one is too old, or there is none",
    OlderCopy = "older_copy" => "the authority nodes were started from older copies of their data",
    ExpiresSoon = "expires_soon" => "it expires within 30 days",
    ExpiryImminent = "expiry_imminent" => "it expires within 7 days, or has expired",
    SecondProcess = "second_process" => "a second process ran with a copy of the data directory",
    NodeSilent = "node_silent" => "the node does not answer the leader",
    NoSpareVoter = "no_spare_voter" => "every voting node that answers is needed for the quorum",
    ClockDiffers = "clock_differs" => "its clock differs from the median of the authority nodes by more than the threshold",
    NoProgress = "no_progress" => "it has made no progress for longer than the threshold",
    DamagedData = "damaged_data" => "stored data failed an integrity check",
    DeliveryFailed = "delivery_failed" => "the last attempts to deliver a notification failed",
    ArchiveMissing = "archive_missing" => "its directory is missing",
    HashMismatch = "hash_mismatch" => "objects cannot be read, or do not match their hashes",
    NotInLedger = "not_in_ledger" => "they are on a disk, but not in the ledger",
    Abandoned = "abandoned" => "an operator has abandoned the store point",
    DiskLow = "disk_low" => "less than 10 % and less than 10 GB are free",
    DiskFull = "disk_full" => "less than 1 % and less than 10 GB are free",
    JobFailing = "job_failing" => "the work of a server keeps failing",
    NoSpace = "no_space" => "its file system has no free blocks or inodes",
    FileSystemQuota = "file_system_quota" => "the quota of its file system is used up",
    QuotaReached = "quota_reached" => "its quota has no room for an object that a device has sent",
    SyncHangs = "sync_hangs" => "its disk does not complete a sync",
    LogRepair = "log_repair" => "the end of its log was damaged, and is not restored yet",
    ReplicationStuck = "replication_stuck" => "new log entries are not stored or not applied",
    ClusterSplit = "cluster_split" => "other authority nodes went on after the restore or recovery",
    LeaderLost = "leader_lost" => "the voters have repeatedly lost contact with the leader",
    BackupLate = "backup_late" => "no snapshot has arrived within the warning period of the device's group",
    BackupLongOverdue = "backup_long_overdue" => "no snapshot has arrived within the critical period of the device's group",
    QuotaNear = "quota_near" => "it uses 80 % of its quota or more",
    ArchiveFull = "archive_full" => "its quota has no room for another backup",
    ObjectLimitNear = "object_limit_near" => "it has 80 % of the limit of objects, including its trash",
    ObjectLimit = "object_limit" => "it has reached the limit of objects, including its trash",
    TrashHeld = "trash_held" => "a key, or most of its data or history, was deleted within one day",
    NewSecret = "new_secret" => "its holder can become an administrator",
    NodesDiffer = "nodes_differ" => "no upgrade explains the difference",
    LagAboveLimit = "lag_above_limit" => "the mirror of an archive has lacked a change for longer than the lag limit",
    ConfirmationFailed = "confirmation_failed" => "the leader's requests to the provider keep failing",
    FilesInvalid = "files_invalid" => "they cannot back up with their files",
    NotHealed = "not_healed" => "objects are lost, and the device has not repaired the repository and backed up since",
    NotDeleted = "not_deleted" => "no deletion explains it",
    NoCompleteRound = "no_complete_round" => "the scrub has completed no round for two of its intervals",
    HomeReturned = "home_returned" => "homes have returned after their mirrors took over",
    Overridden = "overridden" => "a delay or a restore point was cut short",
    LockTurnedOff = "lock_turned_off" => "a user has turned the lock off",
    CopiesJoined = "copies_joined" => "a copy that had missed the rollback was joined with one that had it",
}

impl Reason {
    pub const fn of_write_obstacle(obstacle: WriteObstacle) -> Self {
        match obstacle {
            WriteObstacle::NoSpace => Self::NoSpace,
            WriteObstacle::FileSystemQuota => Self::FileSystemQuota,
            WriteObstacle::Quota => Self::QuotaReached,
        }
    }

    /// The severity, or `None` if it depends on the kind of the alert only.
    pub const fn severity(self) -> Option<Severity> {
        match self {
            Self::SpaceLow | Self::ExpiresSoon | Self::DiskLow => Some(Severity::Warning),
            Self::SpaceCritical | Self::ExpiryImminent | Self::DiskFull => Some(Severity::Critical),
            Self::BackupLate | Self::QuotaNear | Self::ObjectLimitNear => Some(Severity::Warning),
            Self::BackupLongOverdue | Self::ArchiveFull | Self::ObjectLimit => Some(Severity::Critical),
            _ => None,
        }
    }
}
