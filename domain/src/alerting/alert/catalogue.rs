//! The catalogue: one entry for each kind of alert. The API, the command line, notifications and the manual use it.
//!
//! A new kind needs an entry at the end of the table, and its condition in [`alert_status`](super::alert_status()).

mod placeholders;
mod situation;
mod step;

use serde::{Deserialize, Serialize};

use crate::{level::Level, nouns::ObjectRef, state::State};

use super::Severity;

pub(crate) use placeholders::parents;
pub(super) use placeholders::text;
pub use situation::Situation;
pub use step::{Check, Step};

/// The description of a kind of alert.
#[derive(Debug)]
pub struct Entry {
    /// The name in the settings.
    pub name: &'static str,
    /// The text of an alert, with placeholders in capitals. It is part of events, so changing it needs a new feature level.
    pub text: &'static str,
    /// The severity of alerts whose reason does not determine it.
    pub severity: Severity,
    /// Whether its alerts record something that happened, instead of following from the state. They fire until they are
    /// acknowledged.
    pub is_incident: bool,
    /// The default threshold in milliseconds, if the settings of the kind have one.
    pub threshold_ms: Option<u64>,
    pub cause: &'static str,
    pub effects: &'static str,
    pub remedy: &'static [Step],
}

const WARNING: Entry = Entry {
    name: "",
    text: "",
    severity: Severity::Warning,
    is_incident: false,
    threshold_ms: None,
    cause: "",
    effects: "",
    remedy: &[],
};
const CRITICAL: Entry = Entry { severity: Severity::Critical, ..WARNING };
const INCIDENT: Entry = Entry { is_incident: true, ..CRITICAL };

/// Generates [`Kind`] from the table. A code is the name of its variant in snake case, as in the encoding.
macro_rules! catalogue {
    ($($kind:ident = $code:literal => $entry:expr,)*) => {
        /// A kind of alert. Its [`Entry`] describes it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Kind {
            $($kind,)*
        }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$kind,)*];
            /// The codes of [`Self::ALL`].
            pub const CODES: &[&str] = &[$($code,)*];
        }

        const ENTRIES: &[Entry] = &[$($entry,)*];
    };
}

impl Kind {
    pub const fn code(self) -> &'static str {
        Self::CODES[self as usize]
    }

    pub fn from_code(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.code() == code)
    }

    pub const fn entry(self) -> &'static Entry {
        &ENTRIES[self as usize]
    }

    /// The steps of its remedy that can work for a subject.
    #[doc(hidden)]
    pub fn steps_for(self, state: &State, subject: ObjectRef) -> impl Iterator<Item = &'static Step> {
        self.entry().remedy.iter().filter(move |step| situation::all_hold(step.situations, state, subject))
    }

    /// The conditions of the other steps.
    pub(crate) fn unmet_conditions(self, state: &State, subject: ObjectRef) -> Vec<Vec<Situation>> {
        let mut unmet = Vec::new();
        for step in self.entry().remedy {
            if !situation::all_hold(step.situations, state, subject) {
                unmet.push(step.situations.to_vec());
            }
        }
        unmet.dedup();
        unmet
    }

    /// The lowest feature level at which commands and events can name the kind.
    pub const fn level(self) -> Level {
        if self as usize > Self::IdentityProviderFailing as usize {
            Level::SEVENTH
        } else if self as usize > Self::ArchiveDamaged as usize {
            Level::SIXTH
        } else {
            Level::FIRST
        }
    }

    /// See [`Entry::is_incident`].
    pub const fn is_incident(self) -> bool {
        self.entry().is_incident
    }

    /// See [`Entry::severity`].
    pub const fn severity(self) -> Severity {
        self.entry().severity
    }
}

const DOCTOR: &str = "bursar doctor --dir DIRECTORY";

const WITH_RESTIC_DEVICE: &[Situation] = &[Situation::Restic, Situation::Source, Situation::DirectoryPresent];

const SERVER_ONLINE: Step = Step::checked(Check::ServerOnline, "Check that the server is online. If not, bring it back first.")
    .with("bursar server show SERVER");
const VOTERS_RESPOND: Step =
    Step::checked(Check::VotersRespond, "Check that all voting authority nodes respond. Start those that do not.")
        .with("bursar status");

catalogue! {
    StorePointOffline = "store_point_offline" => Entry {
        name: "Store point offline",
        text: "Store point is unavailable: NAME",
        cause: "A storage server cannot use the directory of a store point, or the server is offline.",
        effects: "Devices whose archives are on the store point cannot back up. They cannot restore either, unless it is only \
                  read-only.",
        remedy: &[
            Step::checked(Check::InboundBackup, "Check that inbound backup is enabled. If not, enable it.")
                .with("bursar store-point edit STORE_POINT --accepting-data on"),
            SERVER_ONLINE,
            Step::checked(Check::DirectoryPresent, "Check that the directory is present. If not, mount its disk at the path.")
                .with("bursar store-point show STORE_POINT"),
            Step::checked(
                Check::DirectoryOwn,
                "Check that the directory belongs to this store point. If not, mount the right disk.",
            )
            .with("bursar store-point show STORE_POINT"),
            Step::checked(
                Check::DirectoryWritable,
                "Check that the directory is writable. If not, correct its owner and mode, or mount the disk read-write.",
            )
            .with(DOCTOR),
            Step::checked(
                Check::VolumeResponds,
                "Check that the volume responds. If not, repair the drive, RAID array or volume.",
            )
            .with(DOCTOR),
            Step::manual("If the disk is lost and its archives have mirrors, promote these.")
                .with("bursar store-point promote STORE_POINT")
                .only_if(&[Situation::HasMirror]),
            Step::checked(Check::Ended, "Confirm that the store point is online again.")
                .with("bursar store-point show STORE_POINT"),
        ],
        ..CRITICAL
    },
    ServerOffline = "server_offline" => Entry {
        name: "Server offline",
        text: "Server is offline: NAME",
        cause: "The leader receives no heartbeats from a storage server.",
        effects: "Its store points are unavailable: devices whose archives are there cannot back up, and can restore only from a mirror.",
        remedy: &[
            Step::checked(
                Check::ServerOnline,
                "Check that the server sends heartbeats. If not, start its machine and its service, and check it there.",
            )
            .with(DOCTOR),
            Step::checked(Check::PortsOpen, "Check that its ports are reachable. If not, check the network and the firewalls.")
                .with("bursar server reachability SERVER"),
            Step::checked(Check::CertificateValid, "Check that its certificate is valid. If not, renew it.")
                .with("bursar cluster certificates renew --server SERVER"),
            Step::manual("If the machine is lost, replace it with a new one.").with("bursar server replace SERVER --file FILE"),
        ],
        ..CRITICAL
    },
    DestinationOffline = "destination_offline" => Entry {
        name: "Destination offline",
        text: "Destination is offline: NAME",
        cause: "All storage servers of a destination are offline.",
        effects: "No device can back up to the destination or restore from it.",
        remedy: &[
            Step::checked(
                Check::Ended,
                "Check that a server of the destination is online. If not, check the power and the network of its site.",
            )
            .with("bursar destination show DESTINATION"),
            Step::checked(Check::ServersOnline, "Check that all its servers are online. Each one that is not has its own alert.")
                .with("bursar alert list --filter kind=server_offline"),
        ],
        ..CRITICAL
    },
    VersionConflict = "version_conflict" => Entry {
        name: "Server version conflict",
        text: "Server version is not the same as the master: NAME, version = VERSION",
        cause: "A storage server runs another version than the authority nodes.",
        effects: "The server may lack features of the authority's version, and may keep the feature level from being raised. If it has \
                  missed a finalized upgrade, it receives no changes of the fleet, such as revoked credentials.",
        remedy: &[
            SERVER_ONLINE,
            Step::checked(
                Check::Ended,
                "Check that the server runs the authority's version. If not, download that, and select it there with `bursar select-version`.",
            )
            .with("bursar release download"),
        ],
        ..WARNING
    },
    ProjectionMismatch = "projection_mismatch" => Entry {
        name: "Projection mismatch",
        text: "Server holds another state than the authority: NAME",
        cause: "The digest of the state that a storage server stores differs from the authority's.",
        effects: "The server may act on wrong settings until it has fetched a full copy, which it does by itself.",
        remedy: &[
            SERVER_ONLINE,
            Step::checked(Check::Ended, "Check that the digests match again. If not, check the server on its machine.")
                .with(DOCTOR),
            Step::manual("Report the mismatch to support: its cause is a bug or faulty hardware.")
                .with("bursar support-bundle --out FILE"),
        ],
        ..CRITICAL
    },
    FreeSpaceLow = "free_space_low" => Entry {
        name: "Free space warning and critical",
        text: "Store point is running out of space: NAME",
        cause: "The free space of a store point's file system is below the warning threshold of its destination. Below the \
                critical threshold, the alert is critical.",
        effects: "Below the critical threshold, backups to the store point fail. Restores and prunes still work.",
        remedy: &[
            Step::checked(
                Check::FreeSpace,
                "Check that the file system has enough free space. If not, delete data or enlarge it.",
            )
            .with("bursar store-point show STORE_POINT"),
            Step::manual("If a device has grown too much, limit it.")
                .with("bursar archive quota ARCHIVE SIZE")
                .only_if(WITH_RESTIC_DEVICE),
            Step::manual("A prune frees space only when the trash expires. If you cannot wait, empty it.")
                .with("bursar archive empty-trash ARCHIVE")
                .only_if(&[Situation::Restic]),
            Step::checked(
                Check::SpaceElsewhere,
                "Check that the destination has room for new archives. If not, add a store point on another file system.",
            )
            .with("bursar store-point add --server SERVER --path PATH NAME"),
            Step::checked(Check::NoNewArchives, "Stop new archives on this store point while it lacks space.")
                .with("bursar store-point edit STORE_POINT --accepting-new-archives off"),
            Step::manual("If the thresholds do not suit the size of the disks, change them.")
                .with("bursar destination edit DESTINATION --free-space-warning PERCENT --free-space-critical PERCENT"),
        ],
        ..WARNING
    },
    UpgradeFailed = "upgrade_failed" => Entry {
        name: "Upgrade failed",
        text: "Switch to version NAME failed on MACHINE: FAILURE",
        cause: "A machine could not switch to another version.",
        effects: "The upgrade has stopped. The machines run different versions until it is resumed or aborted.",
        remedy: &[
            Step::manual("Read why the machine failed, and remove the cause.").with("bursar upgrade show UPGRADE"),
            Step::checked(Check::ReleaseWorks, "Check that the release works. If not, abort the upgrade and get another release.")
                .with("bursar upgrade abort UPGRADE"),
            Step::manual("If only one storage server is affected, you can exclude it instead.")
                .with("bursar upgrade exclude SERVER --reason TEXT"),
            Step::checked(Check::Ended, "Resume the upgrade, so that the machine tries again.")
                .with("bursar upgrade resume UPGRADE"),
        ],
        ..CRITICAL
    },
    UpgradeInstalled = "upgrade_installed" => Entry {
        name: "Upgrade not finalized",
        text: "Upgrade waits to be finalized: version NAME",
        cause: "All machines run the new release, and the upgrade is not finalized.",
        effects: "Features that need the new feature level are unavailable, and no other upgrade can start.",
        remedy: &[
            Step::manual("Check that the fleet works with the new version.").with("bursar status"),
            Step::checked(Check::Ended, "Finalize the upgrade. After that, the former version cannot be restored.")
                .with("bursar upgrade finalize UPGRADE"),
        ],
        ..WARNING
    },
    DeviceUpgradePaused = "device_upgrade_paused" => Entry {
        name: "Device upgrade paused",
        text: "Upgrade of devices is paused: NAME",
        cause: "A release failed on the test device of a group, or on too many of its devices.",
        effects: "No further device of the group is upgraded.",
        remedy: &[
            Step::manual("Read why the devices failed, and remove the cause.").with("bursar device list --filter upgrade=failed"),
            Step::checked(Check::Ended, "Resume the upgrade, so that the devices try again.")
                .with("bursar device-group resume DEVICE_GROUP"),
        ],
        ..WARNING
    },
    BackupOverdue = "backup_overdue" => Entry {
        name: "Backup overdue",
        text: "Backup of the authority is overdue",
        cause: "No backup of the authority was stored for two backup intervals.",
        effects: "If all authority nodes are lost, the changes since the last backup are lost too.",
        remedy: &[
            Step::checked(Check::BackupsScheduled, "Check that backups are scheduled. If not, set a directory for them.")
                .with("bursar cluster backup configure --directory DIRECTORY"),
            Step::checked(Check::BackupSucceeded, "Check that the last scheduled backup succeeded. If not, remove the cause.")
                .with("bursar cluster backup status"),
            Step::checked(Check::Ended, "Check that a recent backup exists. If not, take one.")
                .with("bursar cluster backup --out FILE"),
        ],
        ..CRITICAL
    },
    BackupUnverified = "backup_unverified" => Entry {
        name: "Backup not verified",
        text: "Verification of a backup of the authority is overdue",
        cause: "No backup of the authority was verified within the verification interval.",
        effects: "A damaged backup or a lost key would be noticed only during a restore.",
        remedy: &[
            Step::checked(Check::Ended, "Verify a recent backup.").with("bursar cluster backup verify FILE --key-file KEY"),
        ],
        ..WARNING
    },
    HistoryLost = "history_lost" => Entry {
        name: "History lost",
        text: "Changes were lost",
        cause: "The authority nodes were started from older copies of their data, or recovered while others went on.",
        effects: "The later changes are undone: revoked tokens and removed users may be valid again.",
        remedy: &[
            Step::manual("Revoke again the tokens that were revoked since.").with("bursar token list"),
            Step::manual("Remove or disable again the users that were removed or disabled since.").with("bursar user list"),
            Step::manual("Repeat the other lost changes."),
        ],
        ..INCIDENT
    },
    CertificateExpiring = "certificate_expiring" => Entry {
        name: "Certificate expiring",
        text: "Certificate of a machine is expiring",
        cause: "The certificate of a machine expires within 30 days and was not renewed. Within 7 days, the alert is critical.",
        effects: "A machine whose certificate has expired cannot connect to the others.",
        remedy: &[
            VOTERS_RESPOND,
            Step::checked(Check::ServersOnline, "Check that all storage servers are online. Start those that are not.")
                .with("bursar server list"),
            Step::checked(Check::Ended, "Check that all certificates were renewed. If not, read the logs of those machines.")
                .with("bursar cluster certificates"),
            Step::manual("Renew the certificate of a storage server if it has expired.")
                .with("bursar cluster certificates renew --server SERVER"),
        ],
        ..WARNING
    },
    CaExpiring = "ca_expiring" => Entry {
        name: "Certificate authority expiring",
        text: "Certificate authority is expiring",
        cause: "The certificate authority of the cluster, or the former one that is kept for devices, expires within 30 days. \
                Within 7 days, the alert is critical.",
        effects: "After it has expired, machines and clients cannot verify each other.",
        remedy: &[
            Step::checked(Check::Ended, "Replace the certificate authority.").with("bursar cluster certificates rotate-ca"),
            Step::manual("Give the new certificate to the clients.").with("bursar cluster certificates ca"),
            Step::manual("When the devices have it too, retire the former one for them. That also happens when it expires.")
                .with("bursar cluster certificates retire-device-ca"),
        ],
        ..WARNING
    },
    ClonedDirectory = "cloned_directory" => Entry {
        name: "Cloned directory",
        text: "Data directory of NAME runs twice",
        cause: "A second process ran with a copy of a machine's data directory, and was refused.",
        effects: "The refused process has stopped. Its directory contains the private key of the machine.",
        remedy: &[Step::manual("On the refused machine, disable the service and delete the data directory.")],
        ..INCIDENT
    },
    AuthorityNodeDown = "authority_node_down" => Entry {
        name: "Authority node down",
        text: "Authority node is down: NAME",
        threshold_ms: Some(30_000),
        cause: "An authority node has not answered the leader for longer than the threshold.",
        effects: "The authority tolerates one failure less. Without a quorum, it accepts no changes and sends no notifications.",
        remedy: &[
            Step::checked(
                Check::NodeResponds,
                "Check that the node responds. If not, start its machine and its service, and check it there.",
            )
            .with(DOCTOR),
            Step::manual("If the machine is lost, remove the node.").with("bursar cluster remove AUTHORITY_NODE"),
            Step::manual("After a removal, invite a new node.").with("bursar cluster invite --out FILE"),
        ],
        ..WARNING
    },
    NoFailureTolerance = "no_failure_tolerance" => Entry {
        name: "Failure tolerance zero",
        text: "Authority cannot tolerate the failure of a node",
        cause: "Of three or more voting nodes, so many are down that all the others are needed for the quorum.",
        effects: "If one more node fails, the authority accepts no changes and sends no notifications.",
        remedy: &[
            VOTERS_RESPOND,
            Step::manual("If the machine of a node is lost, remove the node.").with("bursar cluster remove AUTHORITY_NODE"),
            Step::manual("After a removal, invite a new node.").with("bursar cluster invite --out FILE"),
        ],
        ..CRITICAL
    },
    ClockSkew = "clock_skew" => Entry {
        name: "Clock skew",
        text: "Clock is wrong: NAME",
        threshold_ms: Some(2_000),
        cause: "The clock of a machine differs from the median of the authority nodes by more than the threshold.",
        effects: "Times in logs and events are wrong, and tokens or certificates may expire too early or too late.",
        remedy: &[
            Step::checked(Check::Ended, "Check that the clocks agree. If not, repair the time synchronisation of the machine."),
            Step::manual("If the clock of the machine is correct, check the clocks of the authority nodes.").with("bursar status"),
        ],
        ..WARNING
    },
    UpgradeStalled = "upgrade_stalled" => Entry {
        name: "Upgrade stalled",
        text: "Upgrade makes no progress: version NAME",
        threshold_ms: Some(30 * 60_000),
        cause: "A running upgrade has made no progress for longer than the threshold.",
        effects: "The machines may run different versions, and no other upgrade can start.",
        remedy: &[
            VOTERS_RESPOND,
            Step::checked(Check::ServersOnline, "Check that all storage servers are online. Start or exclude those that are not.")
                .with("bursar server list"),
            Step::checked(Check::Ended, "Check that the upgrade continues. If not, read what it waits for.")
                .with("bursar upgrade show UPGRADE"),
            Step::manual("If it cannot continue, abort it.").with("bursar upgrade abort UPGRADE"),
        ],
        ..WARNING
    },
    CorruptionFound = "corruption_found" => Entry {
        name: "Corruption found",
        text: "Corruption found by NAME",
        cause: "Stored data failed an integrity check.",
        effects: "The damaged data cannot be used. The disk or the memory of the machine may be failing.",
        remedy: &[
            Step::manual("Check the data directory, the disk and the memory on the machine.").with(DOCTOR),
            Step::manual("Take a backup of the authority.").with("bursar cluster backup --out FILE"),
            Step::manual("Verify the backup.").with("bursar cluster backup verify FILE --key-file KEY"),
            Step::manual("If the hardware is healthy, report the damage to support.").with("bursar support-bundle --out FILE"),
        ],
        ..INCIDENT
    },
    ChannelFailing = "channel_failing" => Entry {
        name: "Notification channel failing",
        text: "Notifications cannot be delivered: NAME",
        cause: "The mail server or the webhook of a channel does not accept notifications.",
        effects: "The recipients of the channel are not notified. Pending notifications are sent when the channel recovers.",
        remedy: &[
            Step::manual("Send a test message, and read the answer of the server.").with("bursar channel test CHANNEL"),
            Step::manual("Compare the address and the credentials with those of the server.").with("bursar channel show CHANNEL"),
            Step::checked(Check::Ended, "Confirm that notifications are delivered again.").with("bursar notification list"),
        ],
        ..WARNING
    },
    ArchiveDamaged = "archive_damaged" => Entry {
        name: "Archive damaged",
        text: "Archive is damaged: NAME",
        cause: "Its server found objects that do not match their hashes, or did not find its directory.",
        effects: "The damaged objects cannot be restored, and only a drain moves the archive. New backups with restic can refer to \
                  the lost data, so they do not count until the repository is repaired.",
        remedy: &[
            Step::manual("Bring the other copy online. The server then repairs the objects from it.")
                .with("bursar store-point list")
                .only_if(&[Situation::PartnerOffline]),
            Step::manual("List the damaged objects, and follow the advice in the output.")
                .with("bursar archive verify ARCHIVE")
                .only_if(&[Situation::DirectoryPresent]),
            Step::manual("Check the disk of the store point for errors.").with("bursar store-point show STORE_POINT"),
            Step::manual("If the directory cannot be brought back, promote the mirror.")
                .with("bursar archive promote ARCHIVE")
                .only_if(&[Situation::DirectoryMissing, Situation::HasMirror]),
            Step::manual("Look for another copy of a missing directory, and adopt it. Purge the archive only if it has none.")
                .with("bursar archive copies ARCHIVE")
                .only_if(&[Situation::DirectoryMissing]),
            Step::manual("If the source of this mirror has an alert too, deal with that first.").only_if(&[Situation::Mirror]),
            Step::manual("Without restic, upload the damaged objects again, or delete them.")
                .only_if(&[Situation::Objects, Situation::Source, Situation::DirectoryPresent]),
            Step::manual("The next step needs feature level 7, so finalize the upgrade first.")
                .only_if(&[Situation::Restic, Situation::DirectoryPresent, Situation::BelowSeventhLevel]),
            Step::checked(Check::NoDamagedObjects, "If the files of restic cannot be brought back, accept their loss.")
                .with("bursar archive accept-loss ARCHIVE")
                .only_if(&[Situation::Restic, Situation::DirectoryPresent]),
            Step::checked(Check::IndexRepaired, "On the device, replace the whole index with a credential that can delete. Before restic 0.16, the command is `rebuild-index`.")
                .with("restic repair index --read-all-packs")
                .only_if(WITH_RESTIC_DEVICE),
            Step::checked(Check::Ended, "Back up each path of the device again, although the first backup ends the alert. That stores the lost data, as far as the device still has it.")
                .with("restic backup --force PATH")
                .only_if(WITH_RESTIC_DEVICE),
            Step::manual("Only then run `restic check`. If it finds errors, repeat the repair of the index, which skips packs that it fails to read. If the errors remain, remove the lost files from the older snapshots.")
                .with("restic repair snapshots --forget")
                .only_if(WITH_RESTIC_DEVICE),
            Step::checked(Check::Ended, "Confirm that the archive is intact.").with("bursar archive show ARCHIVE"),
        ],
        ..CRITICAL
    },
    UnknownCopies = "unknown_copies" => Entry {
        name: "Unknown copies",
        text: "Store point holds unknown copies of archives: NAME",
        cause: "A store point holds archives that the ledger does not have, as after a restore of the authority or the \
                attachment of a disk.",
        effects: "Their objects cannot be restored, and the store point cannot be removed. Nothing deletes them.",
        remedy: &[
            Step::manual("List the copies and their devices.").with("bursar archive copies"),
            Step::checked(Check::Ended, "Adopt them. Move the directory of a copy that is not needed off the store point.")
                .with("bursar archive adopt --all"),
        ],
        ..CRITICAL
    },
    UnknownStorePoints = "unknown_store_points" => Entry {
        name: "Unknown store points",
        text: "Server NAME has store points that the ledger has lost",
        cause: "The store points were added after the backup or the copy from which the authority was restored.",
        effects: "The archives in their directories cannot be restored. Nothing deletes them.",
        remedy: &[
            Step::manual("Attach each of the directories that the alert names.")
                .with("bursar store-point attach --server SERVER --directory DIRECTORY NAME"),
            Step::manual("Adopt the archives that remain unknown.").with("bursar archive adopt --all"),
        ],
        ..INCIDENT
    },
    BackupsLost = "backups_lost" => Entry {
        name: "Backups lost",
        text: "Backups were lost with store point NAME",
        cause: "An operator has abandoned a store point that held archives.",
        effects: "The devices have no backups in this destination until they have uploaded their files again.",
        remedy: &[
            Step::manual("List the lost archives.").with("bursar archive list --filter state=lost"),
            Step::manual("If a move has left a copy of an archive behind, adopt that copy.").with("bursar archive copies ARCHIVE"),
            Step::manual("If the disk returns, make it writable and attach it. Its archives come back.")
                .with("bursar store-point attach --server SERVER --directory DIRECTORY NAME"),
            Step::manual("Otherwise, have the devices back up again."),
        ],
        ..INCIDENT
    },
    MergeFailed = "merge_failed" => Entry {
        name: "Merge failed",
        text: "Another copy cannot be merged into archive NAME",
        cause: "The home of an archive has repeatedly failed to take over the objects of another copy.",
        effects: "Objects that only the other copy has cannot be restored until the merge succeeds. The copy is kept.",
        remedy: &[
            Step::manual("Remove the cause that the alert names. The server retries by itself."),
            Step::manual("Confirm that no leftover copy remains.").with("bursar archive copies ARCHIVE"),
        ],
        ..INCIDENT
    },
    StorePointUnwritable = "store_point_unwritable" => Entry {
        name: "Store point refuses backups",
        text: "Store point refuses backups: NAME",
        cause: "The file system of a store point has no free blocks or inodes, or a quota is used up.",
        effects: "Backups to the store point fail. Restores still work, and its archives can be moved.",
        remedy: &[
            Step::manual("Free blocks or inodes on the file system, or raise the quota.").with("bursar store-point show STORE_POINT"),
            Step::manual("Or move archives to other store points.").with("bursar store-point drain STORE_POINT"),
            Step::checked(Check::Ended, "Confirm that the store point takes backups again.").with("bursar store-point show STORE_POINT"),
        ],
        ..CRITICAL
    },
    AuthorityDiskLow = "authority_disk_low" => Entry {
        name: "Authority node low on space",
        text: "Authority node is running out of space: NAME",
        cause: "The disk with the data directory of an authority node is nearly full. Below 1 %, the alert is critical.",
        effects: "A node that cannot write stops.",
        remedy: &[
            Step::checked(Check::Ended, "Free space on the disk, or enlarge it.").with(DOCTOR),
            Step::manual("If the history fills the disk, set a retention policy."),
        ],
        ..WARNING
    },
    AuthorityNodeStalled = "authority_node_stalled" => Entry {
        name: "Authority node stalled",
        text: "Authority node makes no progress: NAME",
        cause: "An authority node runs, but has not stored new changes for longer than the threshold of `authority_node_down`.",
        effects: "The node does not count for the quorum, so the authority tolerates one failure less.",
        remedy: &[
            Step::checked(Check::Ended, "Read the cause in the status. If a sync hangs, repair the disk of the node.")
                .with("bursar status"),
            Step::manual("If the disk is lost, remove the node.").with("bursar cluster remove AUTHORITY_NODE"),
            Step::manual("After a removal, invite a new node.").with("bursar cluster invite --out FILE"),
        ],
        ..WARNING
    },
    FrequentElections = "frequent_elections" => Entry {
        name: "Frequent elections",
        text: "The leader changes frequently",
        is_incident: true,
        cause: "There were four or more elections within 15 minutes. Leadership transfers do not count.",
        effects: "Changes wait during each election.",
        remedy: &[
            Step::manual("Check the round trips between the nodes, and the logs of former leaders for restarts.")
                .with("bursar status"),
            Step::manual("If bursar.toml sets other Raft timeouts than the defaults, raise or remove them."),
        ],
        ..WARNING
    },
    DeviceBackupOverdue = "device_backup_overdue" => Entry {
        name: "Device backup overdue",
        text: "Backup is overdue: OWNER",
        cause: "A device has stored no snapshot with restic for 3 days, or for the period of its group. After 7 days, the alert is critical.",
        effects: "What has changed on the device since its last backup is not protected.",
        remedy: &[
            Step::checked(Check::Ended, "Run a backup on the device, and read its output.").with("bursar archive show ARCHIVE"),
            Step::manual("If the device is no longer in use, deactivate it.").with("bursar device deactivate DEVICE"),
        ],
        ..WARNING
    },
    ArchiveQuota = "archive_quota" => Entry {
        name: "Archive near its quota",
        text: "Archive is running out of room: OWNER",
        cause: "A restic repository has reached 80 % of its quota, or of the limit of objects. At the limit, the alert is critical.",
        effects: "At the limit, backups fail. The repository can still be restored and pruned. From 80 % of the limit of objects on, it gets no new restore points.",
        remedy: &[
            Step::checked(Check::Ended, "Run `restic forget --prune` on the device, or raise the quota.")
                .with("bursar archive quota ARCHIVE SIZE"),
            Step::manual("If the trash takes the room, wait until it expires. Empty it only if no backup in it is needed: after a mass deletion, it can have the only good ones.")
                .with("bursar archive empty-trash ARCHIVE"),
        ],
        ..WARNING
    },
    MassDeletion = "mass_deletion" => Entry {
        name: "Mass deletion",
        text: "A deletion endangers the backups in an archive: OWNER",
        cause: "Within one day, a device or a rollback has deleted the snapshots of most days, nearly all data, or the last key.",
        effects: "The deleted objects are in the trash, and neither that nor a restore point expires until an operator decides.",
        remedy: &[
            Step::manual("If the device may be compromised, run `bursar device revoke-secret`. Then return the repository to the time \
                          after which the deletions began, or to a restore point. Until the next step, issue only credentials that restore.")
                .with("bursar archive rollback ARCHIVE --to TIME"),
            Step::checked(Check::Ended, "If `restic check` passes and no wanted snapshot is missing, accept the deletions.").with("bursar archive accept-deletions ARCHIVE"),
        ],
        ..CRITICAL
    },
    SetupSecretIssued = "setup_secret_issued" => Entry {
        name: "Setup secret issued",
        text: "A new setup secret was issued",
        cause: "A command on the data directory of an authority node has written a new setup secret.",
        effects: "The holder of the secret can create a token with all permissions.",
        remedy: &[
            Step::manual("Check that an administrator has issued it, and which tokens were created since.").with("bursar token list"),
            Step::manual("If not, revoke these tokens, and remove the node.").with("bursar cluster members"),
            Step::manual("After a removal, replace the cluster key.").with("bursar cluster certificates rotate-key"),
        ],
        ..INCIDENT
    },
    MixedVersions = "mixed_versions" => Entry {
        name: "Mixed versions",
        text: "The authority nodes run different versions",
        cause: "The authority nodes run different versions, and no upgrade is in progress.",
        effects: "No storage server can be added, no upgrade can start, and the behaviour depends on the leader.",
        remedy: &[
            Step::checked(Check::Ended, "Check that all nodes run one version.").with("bursar status"),
            Step::manual("If not, stop one node at a time, and select the right version with its program.")
                .with("bursar select-version --dir DIRECTORY"),
        ],
        ..WARNING
    },
    MirrorBehind = "mirror_behind" => Entry {
        name: "Mirror behind",
        text: "Mirrors are behind: NAME",
        cause: "The mirror of an archive has lacked a change for longer than the destination's lag limit, or could not be placed.",
        effects: "The newest backups have only one copy.",
        remedy: &[
            Step::manual("Find the archives, and the cause for each.").with("bursar protection --destination DESTINATION"),
            Step::manual("Check that the target has room, and that the servers of both destinations reach each other's transfer ports."),
            Step::manual("If the window is closed for longer than the lag limit, widen it.")
                .with("bursar destination edit DESTINATION --mirror-window always"),
            Step::checked(Check::Ended, "If the link is too slow, raise the rate.")
                .with("bursar destination edit DESTINATION --mirror-rate RATE"),
        ],
        ..WARNING
    },
    PromotionNeeded = "promotion_needed" => Entry {
        name: "Promotion needed",
        text: "Archives exist only in their mirrors: NAME",
        cause: "A store point was abandoned, and the mirrors of its archives have not been promoted.",
        effects: "The devices cannot back up, and their backups have only one copy.",
        remedy: &[Step::checked(Check::Ended, "Rebuild the archives from their mirrors.").with("bursar destination promote DESTINATION")],
        ..CRITICAL
    },
    IdentityProviderFailing = "identity_provider_failing" => Entry {
        name: "Identity provider failing",
        text: "Users cannot be confirmed: NAME",
        cause: "An identity provider is unreachable, does not accept the settings of the client, or fails for some users.",
        effects: "These users cannot sign in, and their sessions and tokens stop after the confirmation time. Local users, services \
                  and backups are not affected.",
        remedy: &[
            Step::manual("Read the cause, and compare the settings with those at the provider.")
                .with("bursar identity-provider show IDENTITY_PROVIDER"),
            Step::manual("Sign in as a test.").with("bursar identity-provider test IDENTITY_PROVIDER"),
            Step::manual("If the provider is no longer in use, disable it.")
                .with("bursar identity-provider edit IDENTITY_PROVIDER --enabled off"),
        ],
        ..WARNING
    },
    DevicesLockedOut = "devices_locked_out" => Entry {
        name: "Devices locked out",
        text: "Devices are locked out: DEVICES",
        cause: "An operation could not keep the restic files of these devices valid.",
        effects: "The devices cannot back up. With a credential that a promotion has suspended, they can restore with --no-lock.",
        remedy: &[
            Step::manual("List the devices. `bursar credential list` shows the cause for each.")
                .with("bursar archive list --filter locked_out=on"),
            Step::manual("A device that is not in that list has a credential for its mirror that does not work.")
                .with("bursar archive list --mirrors --filter locked_out=on"),
            Step::checked(
                Check::NoRepositoryLost,
                "Check that no repository is lost. If one is, promote its mirror, or attach its disk. If neither is possible, issue \
                 a new credential, and run `restic init` with it.",
            ),
            Step::checked(
                Check::NoCredentialSuspended,
                "Check that no credential is suspended. If one is, resume it once no earlier backup of its device is running. \
                 After a restore of the authority, first repeat the revocations that were lost.",
            )
            .with("bursar credential resume --all"),
            Step::checked(
                Check::NoAddressLost,
                "Check that all URLs lead to a server. If not, let the former address lead to any server of the destination. One \
                 request under it brings all its devices back.",
            ),
            Step::checked(
                Check::DevicesTrustServers,
                "Check that all devices trust their servers. If not, replace their ca.crt. Append the authority of your own \
                 certificate, if you use one.",
            )
            .with("bursar cluster certificates ca"),
            Step::checked(Check::DevicesUseFormerFiles, "After a failback, back up with the files from before the promotion."),
            Step::checked(
                Check::DevicesHaveCredentials,
                "Check that all devices have a credential. If not, issue one, and back up with it. That also helps in the other cases.",
            )
            .with("bursar credential add DEVICE --out DIRECTORY"),
            Step::manual("If a device is no longer in use, deactivate it.").with("bursar device deactivate DEVICE"),
        ],
        ..CRITICAL
    },
    OwnCertificateExpiring = "own_certificate_expiring" => Entry {
        name: "Own certificate expiring",
        text: "Own certificate is expiring: MACHINES",
        cause: "A certificate in `[api_certificate]` or `[device_certificate]` expires within 21 days. Within 7 days, the alert is \
                critical.",
        effects: "After it has expired, browsers and devices that use one of its names cannot connect.",
        remedy: &[
            Step::checked(Check::Ended, "Renew the files. The machine reads them within 10 seconds. If it does not, check it there.")
                .with(DOCTOR),
        ],
        ..WARNING
    },
    ScrubOverdue = "scrub_overdue" => Entry {
        name: "Scrub overdue",
        text: "Archives are not checked in time: NAME",
        cause: "The scrub of a store point has completed no round for two of its intervals.",
        effects: "Damage can stay unnoticed until a restore needs the data, or until the other copy is lost too.",
        remedy: &[
            SERVER_ONLINE,
            Step::manual("Search the log of the server for `cannot scrub`, and remove the cause."),
            Step::checked(
                Check::Ended,
                "If `scrub.rate_bytes_per_second` in its bursar.toml is too low for the disk, remove it, and restart the server.",
            ),
        ],
        ..WARNING
    },
    SnapshotsVanished = "snapshots_vanished" => Entry {
        name: "Snapshots vanished",
        text: "Backup data of OWNER has vanished",
        cause: "A repository lacks changes that its server has reported, as when the machine returns to an older state as a whole.",
        effects: "The newest snapshots can be gone or incomplete, and a rollback can be undone. Other archives of the server may have \
                  lost their newest objects too. No trash and no former mirror of the archive expires until the alert is acknowledged.",
        remedy: &[
            Step::manual("If a newer state of the machine exists, return to it. A mirror brings back the snapshots that it has.")
                .with("bursar archive show ARCHIVE"),
            Step::manual("On the device, repair the index. A backup that was running can refer to lost packs.")
                .with("restic repair index"),
            Step::manual("Back up again.").with("restic backup --force PATH"),
        ],
        ..INCIDENT
    },
    FailbackNeeded = "failback_needed" => Entry {
        name: "Failback needed",
        text: "Former homes lack the backups made since the promotion: NAME",
        cause: "Mirrors have taken over in place, and the former homes are readable again.",
        effects: "The backups of each device are split between two archives, and the newest ones may have only one copy.",
        remedy: &[Step::checked(Check::Ended, "Join the two archives of each device. The alert ends when the homes have all backups.")
            .with("bursar destination failback DESTINATION --wait")],
        ..CRITICAL
    },
    EarlyDeletion = "early_deletion" => Entry {
        name: "Early deletion",
        text: "Backups are deleted early in NAME",
        cause: "A user has emptied a trash, has purged a repository before its time, or has shortened the trash or the restore points.",
        effects: "Backups cannot be restored from this destination for as long as it has promised. Their other copy may still have them.",
        remedy: &[
            Step::manual("Check in the events who did it, and whether there were further deletions.").with("bursar event list"),
            Step::manual("If it was not intended, revoke the tokens of that account. Then lock the trash, also in the destination of the mirrors.")
                .with("bursar destination restic DESTINATION --trash-lock on"),
        ],
        is_incident: true,
        ..WARNING
    },
    TrashUnlocking = "trash_unlocking" => Entry {
        name: "Trash lock ending",
        text: "The lock of the trash is ending: NAME",
        cause: "A user has turned the lock of a destination off. It holds until the delay of the trash has passed.",
        effects: "Afterwards, one account can delete the backups of the destination at once.",
        remedy: &[
            Step::manual("Check in the events who did it.").with("bursar event list --kind destination.trash_lock_set"),
            Step::checked(Check::Ended, "If it was not intended, revoke the tokens of that account, and turn the lock on again.")
                .with("bursar destination restic DESTINATION --trash-lock on"),
        ],
        ..CRITICAL
    },
    RollbackUndone = "rollback_undone" => Entry {
        name: "Rollback undone",
        text: "A rollback of OWNER is undone",
        cause: "Two copies of a repository were joined, and one of them had missed a rollback. It could not be rolled back as well, \
                usually because it has taken new backups.",
        effects: "Indexes, snapshots or keys that the rollback had removed are back. If a hijacked device has stored them, restores can \
                  fail. The trash does not expire until the alert is acknowledged.",
        remedy: &[
            Step::manual("On the device, check the repository. If that passes, and you trust all its snapshots, acknowledge the alert.")
                .with("restic check"),
            Step::manual("Otherwise, first repeat the rollback to the time in the alert. That also moves all later backups to the trash.")
                .with("bursar archive rollback ARCHIVE --to TIME"),
        ],
        ..INCIDENT
    },
}
