//! The operations of API clients.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// When to start, in milliseconds since the plan began. A client that still waits for a response starts later.
    pub at_ms: u64,
    pub client: u32,
    pub action: Action,
    /// The number of the object.
    pub subject: u32,
}

/// The action of an API client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Create the object.
    Create,
    /// Rename it.
    Change,
    /// Remove it.
    Remove,
    /// Read it (linearizable).
    Read,
    /// Read it from any node, possibly outdated.
    ReadStale,
    /// Put this storage server into maintenance.
    Maintain,
    /// End its maintenance.
    Activate,
    /// Stop accepting backups on this store point.
    CloseStorePoint,
    /// Accept backups again.
    OpenStorePoint,
    /// Acknowledge this alert, or all open alerts if the number is 0.
    AcknowledgeAlerts,
    /// Rename the object if it is unchanged since this client last read it (`If-Match`).
    ChangeIfMatch,
    /// Rename the object, and then send another change with the same idempotency key.
    ReuseKey,
    /// Acknowledge all unacknowledged alerts and one that does not exist, in one request.
    AcknowledgeUnknown,
    /// Rename this storage server.
    RenameServer,
    /// Remove this store point.
    RemoveStorePoint,
    /// Remove this storage server with its store points.
    RemoveServer,
    /// Issue a new token with a role to this service, and revoke its previous one.
    IssueServiceToken,
    /// Add the permissions to change things to the role of this service.
    ExtendRole,
    /// Take these permissions from the role again.
    ReduceRole,
    /// Remove the role of this service. If the service's token has the role, revoke the token first.
    RemoveRole,
    /// Move the destination that services change to this site.
    MoveDestination,
    /// Send a command with the service token that has the number of the client: rename the destination for 0, and the site for 1;
    /// for 2, remove the destination that this client has created at the site, or create one.
    UseServiceToken,
    /// Create this user with a password and a role.
    CreateUser,
    /// Give this user another role, and enable the user.
    ChangeGrants,
    /// Disable this user.
    DisableUser,
    /// Remove this user.
    RemoveUser,
    /// Set another password for this user, which ends the user's sessions.
    ChangePassword,
    /// Sign in as this user.
    SignIn,
    /// Send a command with the session of this client. The numbers are those of `UseServiceToken`.
    UseSession,
    /// Change the password of the user who is signed in.
    ChangeOwnPassword,
    /// Issue a token with the session of this client. The token sends a command, issues another token, and then revokes both. With
    /// a number other than 0, the token has grants of its own, so that it may only revoke itself.
    UseOwnToken,
    /// Trust the key of the publisher, add this release, and upload its file to one of the nodes.
    AddRelease,
    /// Plan an upgrade to this release, and start it. Accept all checks that fail.
    StartUpgrade,
    /// The same, but do not accept that the waiting period after the last upgrade has not ended.
    StartUpgradeEarly,
    /// Pause the last upgrade.
    PauseUpgrade,
    /// Abort the last upgrade.
    AbortUpgrade,
    /// Exclude this storage server from the last upgrade.
    ExcludeFromUpgrade,
    /// Accept that machines do not respond during the last upgrade: storage servers if the number is odd, or else authority nodes.
    AcceptUpgradeCheck,
    /// Do what the last upgrade waits for: resume it, or finalize it.
    FollowRemedies,
    /// This device enrolls if it has not, checks in, and installs the release that it is offered.
    CheckInDevice,
    /// Keep events for this many seconds, or all of them if the number is 0.
    SetRetention,
    /// Request a new certificate for this storage server, or for all machines if the number is 0.
    RenewCertificates,
    /// Replace the cluster key and the certificate authority.
    RotateCa,
    /// Add this channel: 0 sends mail, and 1 is a webhook.
    AddChannel,
    /// Disable this channel.
    DisableChannel,
    /// Enable this channel.
    EnableChannel,
    /// Remove this channel with its pending messages.
    RemoveChannel,
    /// Send notifications about the kinds of alerts that faults cause after this many seconds.
    SetAlertDelay,
    /// Report an authority node as down after this many seconds.
    SetNodeThreshold,
    /// Send the alerts about offline store points only to this channel, or to both if the number is higher.
    RouteAlerts,
    /// Mute this alert for a short time.
    MuteAlert,
    /// Unmute this alert.
    UnmuteAlert,
    /// List the channels and their messages.
    ReadOutbox,
    /// Put a new object with this many bytes into the archive of the device that has the number of the client.
    PutObject,
    /// The same, with the last ticket that the device has given up.
    PutWithOldTicket,
    /// Read one of the objects of the device. The number wraps around.
    GetObject,
    /// Delete one of them.
    DeleteObject,
    /// Move an archive to this store point. The archives take turns.
    MoveArchive,
    /// Cancel the newest active move.
    CancelMove,
    /// Drain this store point.
    DrainStorePoint,
    /// Drain this storage server.
    DrainServer,
    /// Cancel the newest drain that is not cancelled. If it has finished, activate its source.
    CancelDrain,
    /// Back up like restic. The number of the client selects the repository, and this number decides all that is random.
    BackUp,
    /// Forget old snapshots, and prune.
    Prune,
    /// Check the indexes, and restore a snapshot.
    CheckRepository,
    /// Roll a repository back by this many milliseconds, and issue a new credential. The number also selects the repository.
    RollBack,
    /// Accept the deletions in a repository, or empty its trash.
    ReleaseTrash,
    /// Deactivate the device of this client, which puts its archive into cold storage.
    DeactivateDevice,
    /// Reactivate it.
    ReactivateDevice,
    /// Delete its archive from cold storage.
    PurgeArchive,
    /// Rename the object at one node, and give up if that takes long.
    ChangeImpatiently,
    /// Download a backup of the authority with a pause of this many milliseconds after each part, and verify it.
    DownloadBackup,
    /// Change a setting that nothing else depends on. The number selects it, and wraps around.
    DoChore,
    /// Send a request that must be refused. The number selects it, and wraps around.
    SendInvalid,
    /// Withdraw this release.
    WithdrawRelease,
    /// Follow the events for a few seconds with the token of this service.
    FollowAsService,
    /// Issue a credential that may only append, or only restore if the number is odd. Try what it does not allow.
    DeleteWithoutAccess,
    /// Preview a dangerous change. The number selects it and its object, and wraps around.
    TryDryRun,
    /// Drain this store point to the next one. If it drains already, this changes its drain.
    NameSuccessor,
    /// Have all archives mirrored, with this many KiB per second, or without a limit if the number is 0.
    StartMirroring,
    /// End the mirroring.
    StopMirroring,
    /// Restore the state that a repository had this many milliseconds ago. The number also selects the repository.
    RestorePast,
    /// Send a request with a revoked token, session or credential of restic. The number selects it, and wraps around.
    UseRevoked,
}

impl Action {
    pub fn needs_archives(self) -> bool {
        (Self::PutObject..=Self::PurgeArchive).contains(&self)
            || (Self::NameSuccessor..=Self::StopMirroring).contains(&self)
            || self.needs_repositories()
    }

    /// Reports whether the client must be enrolled as a device.
    pub fn needs_device(self) -> bool {
        (Self::PutObject..=Self::DeleteObject).contains(&self) || (Self::DeactivateDevice..=Self::PurgeArchive).contains(&self)
    }

    /// Reports whether the effect would outlast the loss of its events, so that operators would have to repair the fleet by hand.
    /// Or whether it uses an ID that it has created, and that could then belong to another object.
    pub fn is_irreversible(self) -> bool {
        matches!(
            self,
            Self::RemoveStorePoint
                | Self::RemoveServer
                | Self::StartUpgrade
                | Self::RotateCa
                | Self::RollBack
                | Self::ReleaseTrash
                | Self::PurgeArchive
                | Self::DoChore
                | Self::DeleteWithoutAccess
                | Self::RestorePast
        )
    }

    pub fn needs_repositories(self) -> bool {
        (Self::BackUp..=Self::ReleaseTrash).contains(&self) || matches!(self, Self::DeleteWithoutAccess | Self::RestorePast)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
