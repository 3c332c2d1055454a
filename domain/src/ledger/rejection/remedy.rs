//! What to do after a rejection.

use super::{FieldFault, Rejection};
use crate::{nouns::ObjectRef, second_factor::CodeFault, upgrade::Check};

impl Rejection {
    /// What the caller should do next.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::InvalidField { fault: FieldFault::OutlivesIssuer { .. }, .. } => {
                "Request an earlier expiry time, or issue it with a token that expires later."
            }
            Self::InvalidField { fault: FieldFault::SetByProvider, .. } => {
                "Change the person at the identity provider, or the roles of a group with `bursar identity-provider map`."
            }
            Self::InvalidField { fault: FieldFault::IdentifiesUsers, .. } => "Add another identity provider for the new issuer.",
            Self::InvalidField { fault: FieldFault::TooManyGrants { .. }, .. } => {
                "Replace grants of the user's groups by wider ones, for a site or for the whole fleet."
            }
            Self::InvalidField { .. } => "Correct the field and send the request again.",
            Self::NameTaken { holder: ObjectRef::Release(_), .. } => {
                "Use that release. If it was withdrawn, add one with a newer version."
            }
            Self::NameTaken { .. } => "Choose another name, or rename the object that has it.",
            Self::NotFound { .. } => "List the objects of this kind; it may have been removed.",
            Self::InUse { object: ObjectRef::ReleaseKey(_), .. } => {
                "Withdraw the releases that it has signed, then remove it again."
            }
            Self::InUse { object: ObjectRef::Release(_), .. } => "Finalize or abort the upgrade first.",
            Self::InUse { object: ObjectRef::StorePoint(_), .. } => {
                "Move its archives away with `bursar store-point retire`. If its disk is lost, use `bursar store-point abandon`."
            }
            Self::InUse { object: ObjectRef::Device(_), .. } => {
                "Deactivate the device. Remove it after its archives have expired, or after `bursar archive purge`."
            }
            Self::InUse { .. } => "Move or remove everything that uses it, then remove it again.",
            Self::RevisionMismatch { .. } => "Read the object again, and repeat the request with its new ETag.",
            Self::RequestKeyReused { .. } => "Use a new Idempotency-Key for a new request.",
            Self::PlanStale { .. } => "Plan again from the current state.",
            Self::CredentialRevoked { .. } | Self::CredentialExpired { .. } => "Log in with a valid token.",
            Self::UserDisabled { .. } => "Ask an administrator to enable the user.",
            Self::NotPermitted { .. } => "Use an administrator's token.",
            Self::PermissionMissing { .. } => "Ask an administrator for a role that includes the permission.",
            Self::LevelRequired { .. } => "Install this release on all nodes, then run `bursar cluster raise-level --to newest`.",
            Self::SignInRefused => {
                "Check the name and the password. An administrator can set a new one with `bursar user edit NAME --password-file FILE`."
            }
            Self::SingleSignOnRefused { refusal } => refusal.cause.remedy(),
            Self::NotConfirmed { .. } => {
                "Sign in again, for example with `bursar login --sso`. The user's tokens then work again. If the provider is down, \
                 use a local user."
            }
            Self::CodeRequired => "Enter the code from the authenticator app, or a recovery code.",
            Self::CodeRefused { fault: CodeFault::Wrong } => {
                "Enter the current code, and check the clock of the device that shows it. A recovery code works only once."
            }
            Self::CodeRefused { fault: CodeFault::Reused } => "Wait for the next code.",
            Self::CodeRefused { fault: CodeFault::Locked } => {
                "Enter a recovery code. If the wrong codes were not yours, your password is compromised: change it."
            }
            Self::SecondFactorRequired => "Set one up in the console, or with `bursar login --user NAME --new-second-factor`.",
            Self::RoleLocked { .. } => "Create a copy of the role, and change the copy.",
            Self::LastAdministrator { .. } => {
                "Give another user the role “System administrator” for the whole fleet first, or issue a token that never expires."
            }
            Self::AlreadyFounded => "Join further nodes with a join token, or use an empty data directory.",
            Self::NotFounded => "The node is still creating or joining its cluster. Try again in a moment.",
            Self::SetupRefused => {
                "Use the setup secret that `bursar authority init` wrote. If it was used before, issue a token with an \
                 administrator's token, or get a new secret with `bursar authority new-setup-secret`. A new secret is valid a few \
                 seconds after its node has started."
            }
            Self::JoinTokenUnknown | Self::JoinTokenUsed { .. } | Self::JoinTokenExpired { .. } => {
                "Issue a new join token with `bursar cluster invite`, or for a storage server with `bursar server invite`."
            }
            Self::JoinTokenUsedByServer { .. } => "Issue a new join token with `bursar server invite`.",
            Self::JoinTokenForServer { .. } => {
                "Use it with `bursar storage-server join`, or issue a join token with `bursar cluster invite`."
            }
            Self::JoinTokenForNode { .. } => {
                "Use it with `bursar authority join`, or issue a join token with `bursar server invite`."
            }
            Self::StoreKnown { .. } => "Initialise the node in an empty data directory.",
            Self::LevelTooLow { .. } => "Install the release that the authority nodes run.",
            Self::LevelNotNext { .. } => "Raise the level one step at a time.",
            Self::LevelUnsupported { .. } => "Upgrade the authority nodes and servers that are listed, then raise the level.",
            Self::LastAuthorityNode { .. } => "Add another authority node first.",
            Self::LastCredential => "Issue a token that never expires first.",
            Self::AlreadyIssued { object: ObjectRef::ReleaseKey(_) } => "Use the existing key.",
            Self::AlreadyIssued { .. } => "Issue another one, and revoke this one if its secret was lost.",
            Self::OperationEnded { .. } => "Check the outcome of the operation.",
            Self::NotCancellable { .. } => {
                "Wait until it ends, then revert its effect. The removal of a node can be cancelled from feature level 2 on."
            }
            Self::LicenseForeign => "Initialise the server with the cluster's master license key.",
            Self::ConnectionStringUsed { .. } => {
                "Check the server that it added. To add another machine, use the connection string of that machine."
            }
            Self::ConnectionStringExpired => "Issue a new one with `bursar storage-server connection-string` on the server.",
            Self::ServerKnown { .. } => "Initialise the machine in an empty data directory.",
            Self::ServerJoining { .. } => {
                "Wait for the operation to end. If the machine has issued a newer connection string, it ends as soon as the \
                 machine answers. Then use the newest connection string."
            }
            Self::VersionDiffers { .. } => {
                "Install the version that the authority nodes run: see `bursar status`, and get it with `bursar release download`. \
                 Select it with `bursar select-version`. A storage server then needs a new connection string."
            }
            Self::ServerNotOnline { .. } => "Bring the server online first.",
            Self::ServerNotOffline { .. } => "Stop the failed machine, and wait until the server is offline.",
            Self::AlreadyAcknowledged { .. } => {
                "The first note is kept. Repeat the request without this alert, or without a note."
            }
            Self::ReleaseExpired { .. } => "Get a newer release from the publisher.",
            Self::ReleaseOutdated { .. } => "Add a release of at least the authority's version.",
            Self::ReleaseNotForDevices { obstacle, .. } => obstacle.remedy(),
            Self::EnrollmentRefused => "Get the current enrollment file of the group.",
            Self::UpgradeActive { .. } => "Finalize or abort that upgrade first.",
            Self::WrongPhase { .. } => "See the phase and the next steps with `bursar upgrade show`.",
            Self::UpgradeBlocked { findings } if findings.listed().iter().all(|finding| finding.check == Check::Backup) => {
                Check::Backup.remedy()
            }
            Self::UpgradeBlocked { .. } => "See the remedies with `bursar upgrade plan VERSION`.",
            Self::RotationActive => {
                "Wait until it has ended. `bursar cluster certificates` shows the machines that it waits for."
            }
            Self::CaInUse { .. } => {
                "Start these machines, and wait for their new certificates. Or remove the authority nodes among them, and name \
                 the storage servers with --leave-behind."
            }
            Self::DeviceDeactivated { .. } => "Reactivate it with `bursar device reactivate`.",
            Self::DestinationNotOffered { .. } => "Choose another destination, or offer this one with `bursar destination edit`.",
            Self::NoStorePoint { .. } => "Add a store point, or make one accept new archives.",
            Self::StorePointUnsuitable { .. } => "Choose another store point, or change this one.",
            Self::StorePointReadable { .. } => "Save its archives with `bursar store-point retire`.",
            Self::ArchiveInUse { .. } => "Deactivate the device first, with `bursar device deactivate`.",
            Self::ArchiveUnavailable { .. } => "Check the archive and its store point with `bursar archive show`.",
            Self::ArchiveMoving { .. } => "Wait for that move, or cancel it.",
            Self::ServerInMaintenance { .. } => {
                "If the disk is really lost, end the maintenance with `bursar server activate` first."
            }
            Self::StorePointUnsurveyed { .. } => {
                "Bring it online, and repeat the request. If its disk is lost, use `bursar store-point abandon`."
            }
            Self::CannotAdopt { obstacle, .. } => obstacle.remedy(),
            Self::DeviceSecretRevoked { .. } => {
                "Allow a new secret with `bursar device replace-secret`, and enroll the device with one."
            }
            Self::WrongFormat { .. } => {
                "Use credentials for the format `restic`, and tickets for `objects`. A device can have the other format in another destination."
            }
            Self::NoRepository { .. } => "Choose the destination of its archive, or the access `backup` for a new one.",
            Self::IsMirror { .. } => {
                "Use the archive that it mirrors, or promote the mirror if that is lost. `bursar destination edit --no-mirror` ends the mirroring."
            }
            Self::MirrorRemains { .. } => {
                "Rebuild the home with `bursar archive promote`. To give up the backups, purge the mirror first."
            }
            Self::CannotPromote { obstacle, .. } => obstacle.remedy(),
            Self::CannotFailBack { obstacle, .. } => obstacle.remedy(),
            Self::FailbackRunning { .. } => "Wait for the end with `bursar archive failback ARCHIVE --wait`, and try again.",
            Self::RollbackRunning { .. } => {
                "Wait until its server has finished the rollback. `bursar archive show` has the state."
            }
            Self::OutsideTrash { .. } => {
                "Choose a time in the past that the trash still covers, and check its time zone. For an earlier one, copy an exact \
                 time from `bursar archive restore-points`."
            }
            Self::ChangePending { .. } => {
                "Try again when `bursar archive show` has nothing pending. If that stays, check the server."
            }
            Self::TrashLocked { .. } => {
                "Look at the lock with `bursar destination restic`. Turning it off takes the delay of the trash. \
                 Under the lock, only a cold or expired archive can be purged, after its delay and its restore points."
            }
            Self::TrashDelay { .. } => {
                "Wait until then, or override the delay with `bursar archive purge --without-delay`. It never ends for a former \
                 home that has a successor, nor for a missing archive with a leftover copy, which you can adopt."
            }
            Self::RepairPossible { .. } => {
                "Bring the other copy back, and wait for the repair from it. To give the objects up now, also in a mirror, use \
                 `bursar archive accept-loss --without-other-copy`."
            }
            Self::MoveSwitched { .. } => "Move the archive back with a new move.",
            Self::DrainFinished { .. } => "Activate the store point or the server to use it again.",
            Self::ServerBusy { .. } => "Check that the server is online, and repeat the request later.",
            Self::CheckRequired { check } => check.remedy(),
            Self::UnexpectedReport { .. } => "Remove the store point and create another one.",
            Self::DecisionTooLarge { .. } => "Split the request into smaller ones.",
            Self::Internal => "Nothing was changed. Report this bug with a support bundle.",
        }
    }
}
