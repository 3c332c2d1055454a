//! Rejections as data: a stable code, the object, the reason and the remedy.

mod class;
mod display;
mod remedy;

use serde::{Deserialize, Serialize};

use crate::{
    access::Place,
    actor::Actor,
    cursor::{Cursor, Revision},
    device_group::ReleaseObstacle,
    excerpt::Excerpt,
    ids::{ServerGuid, StoreId},
    level::Level,
    nouns::{
        AlertId, ArchiveId, AuthorityNodeId, DestinationId, DeviceId, DrainId, JoinTokenId, MoveId, ObjectRef, OperationId,
        RoleId, ServerId, StorePointId, UpgradeId, UserId,
    },
    path::AbsolutePath,
    permission::Permission,
    store_point::Unsuitable,
    text::Name,
    time::Timestamp,
    upgrade::{Check, Finding, Phase},
    version::Version,
};

pub use class::Class;

/// Why a proposal was rejected. Its text gives the reason in one line, [`Rejection::remedy`] says what to do next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Rejection {
    InvalidField {
        /// The path of the field within the request, for instance `balancing/allowed_variance_percent`.
        field: String,
        fault: FieldFault,
    },
    /// Another object of the same kind has the name.
    NameTaken {
        /// As the caller spelled it.
        name: String,
        holder: ObjectRef,
    },
    NotFound {
        object: ObjectRef,
    },
    /// Other objects still use the object.
    InUse {
        object: ObjectRef,
        /// The objects that use it, by kind, then by id.
        blockers: Excerpt<Blocker>,
    },
    /// The object has changed since the caller read it (`If-Match`).
    RevisionMismatch {
        object: ObjectRef,
        /// The revision that the caller read.
        expected: Cursor,
        /// The current revision.
        actual: Cursor,
    },
    /// The request key was used before, for another request.
    RequestKeyReused {
        /// The revision of the first request.
        revision: Revision,
    },
    /// An object has changed since a background task planned its command.
    PlanStale {
        object: ObjectRef,
        /// The revision that the plan is based on.
        planned_on: Revision,
    },
    /// The credential was revoked before the request was decided.
    CredentialRevoked {
        actor: Actor,
    },
    CredentialExpired {
        actor: Actor,
    },
    /// The token belongs to a disabled user. Written from feature level 3 on, which introduced users.
    UserDisabled {
        user: UserId,
    },
    NotPermitted {
        actor: Actor,
    },
    /// The actor's roles do not include a permission, or not there. Written from feature level 3 on, like [`Self::RoleLocked`]
    /// and [`Self::LastAdministrator`].
    PermissionMissing {
        actor: Actor,
        permission: Permission,
        place: Place,
    },
    /// The command needs a higher feature level.
    LevelRequired {
        needed: Level,
        current: Level,
    },
    /// The user name or password is wrong, or the user is disabled.
    SignInRefused,
    /// Built-in roles cannot be changed.
    RoleLocked {
        role: RoleId,
    },
    /// The cluster would have no administrator without this user.
    LastAdministrator {
        user: UserId,
    },
    /// The cluster exists already.
    AlreadyFounded,
    /// The cluster does not exist yet.
    NotFounded,
    /// The setup secret is wrong or was used before.
    SetupRefused,
    /// No join token has this secret.
    JoinTokenUnknown,
    /// Another machine has used the join token.
    JoinTokenUsed {
        token: JoinTokenId,
        /// The node that used it.
        by: AuthorityNodeId,
    },
    JoinTokenExpired {
        token: JoinTokenId,
    },
    /// The data directory belongs, or belonged, to an authority node.
    StoreKnown {
        store: StoreId,
        /// The node that it belongs to.
        node: AuthorityNodeId,
    },
    /// The machine does not support the cluster's feature level.
    LevelTooLow {
        /// The cluster's feature level.
        needed: Level,
        /// The highest level that the machine supports.
        supported: Level,
    },
    /// The feature level can be raised by one step at a time only.
    LevelNotNext {
        asked: Level,
        /// The cluster's feature level.
        current: Level,
    },
    /// Some authority nodes or servers do not support the feature level.
    LevelUnsupported {
        asked: Level,
        /// The nodes and servers that do not support it, by kind, then by id.
        by: Excerpt<ObjectRef>,
    },
    LastAuthorityNode {
        node: AuthorityNodeId,
    },
    /// The last token that never expires cannot be revoked: administrators would lose access.
    LastCredential,
    /// A token with this secret, or a release key with this public key, exists. A secret is shown once, when its token is issued.
    AlreadyIssued {
        object: ObjectRef,
    },
    OperationEnded {
        operation: OperationId,
    },
    /// The operation has gone too far to be cancelled.
    NotCancellable {
        operation: OperationId,
    },
    /// The connection string proves another master license key than the cluster's.
    LicenseForeign,
    ConnectionStringUsed {
        server: ServerId,
    },
    ConnectionStringExpired,
    /// The identity belongs, or belonged, to a server.
    ServerKnown {
        guid: ServerGuid,
        /// The server that it belongs to.
        server: ServerId,
    },
    /// The machine is joining already, by an earlier connection string.
    ServerJoining {
        /// The server that the machine joins as.
        server: ServerId,
        /// The operation that tracks the join.
        operation: OperationId,
    },
    /// A machine that joins runs another version than the authority.
    VersionDiffers {
        /// The machine's version.
        version: Name,
        /// A node that runs another version.
        node: AuthorityNodeId,
        node_version: Name,
    },
    /// The server is offline or still joining.
    ServerNotOnline {
        server: ServerId,
    },
    /// Only a server that is offline can be replaced.
    ServerNotOffline {
        server: ServerId,
    },
    /// Another actor has acknowledged the alert, with another note.
    AlreadyAcknowledged {
        alert: AlertId,
        by: Actor,
        at: Timestamp,
    },
    /// The release must no longer be installed. Written from feature level 3 on, like [`Self::ReleaseOutdated`].
    ReleaseExpired {
        version: Version,
        at: Timestamp,
    },
    /// The release is older than the version that the authority runs.
    ReleaseOutdated {
        version: Version,
        /// The authority's version.
        current: Version,
    },
    /// Devices cannot be upgraded to the release. Written from feature level 4 on, like the variant below.
    ReleaseNotForDevices {
        version: Version,
        obstacle: ReleaseObstacle,
    },
    /// No device group has this enrollment key.
    EnrollmentRefused,
    /// Another upgrade is not finished. Written from feature level 3 on, like the variants about upgrades below.
    UpgradeActive {
        upgrade: UpgradeId,
    },
    /// The upgrade cannot do this in its phase.
    WrongPhase {
        upgrade: UpgradeId,
        phase: Phase,
    },
    /// A check has failed, and no operator has accepted that.
    UpgradeBlocked {
        findings: Excerpt<Finding>,
    },
    /// An upgrade cannot succeed while the check fails, so it cannot be accepted.
    CheckRequired {
        check: Check,
    },
    /// The report contradicts the condition of the store point.
    UnexpectedReport {
        /// The store point.
        store_point: StorePointId,
    },
    /// The decision would exceed the limits on events.
    DecisionTooLarge {
        events: u64,
        /// Their encoded size.
        bytes: u64,
    },
    /// A bug: the decision panicked. Its events were dropped, and the state is unchanged.
    Internal,
    /// The last rotation of the certificate authority is not finished. Written from feature level 5 on, like the variant below.
    RotationActive,
    /// Machines still have certificates from the former certificate authority.
    CaInUse {
        by: Excerpt<ObjectRef>,
    },
    /// Written from feature level 5 on, like the variants about archives below.
    DeviceDeactivated {
        device: DeviceId,
    },
    /// The destination takes no new archives.
    DestinationNotOffered {
        destination: DestinationId,
    },
    /// No store point of the destination can take a new archive.
    NoStorePoint {
        destination: DestinationId,
        rejected: Excerpt<RejectedStorePoint>,
    },
    StorePointUnsuitable {
        store_point: StorePointId,
        reason: Unsuitable,
    },
    /// Only a store point that cannot be read can be abandoned.
    StorePointReadable {
        store_point: StorePointId,
    },
    /// The device of the archive is not deactivated.
    ArchiveInUse {
        archive: ArchiveId,
    },
    /// The archive is being created, deleted or checked after an adoption, is damaged or lost, or its store point is offline.
    ArchiveUnavailable {
        archive: ArchiveId,
    },
    ArchiveMoving {
        archive: ArchiveId,
        by: MoveId,
    },
    /// The move has switched the home, so it cannot be cancelled.
    MoveSwitched {
        id: MoveId,
    },
    DrainFinished {
        drain: DrainId,
    },
    /// The server has too many archives to create or delete.
    ServerBusy {
        server: ServerId,
    },
    /// Its store points are expected to return. Written from feature level 6 on, like the variants below.
    ServerInMaintenance {
        server: ServerId,
    },
    /// It may hold archives that the ledger does not know yet.
    StorePointUnsurveyed {
        store_point: StorePointId,
    },
    CannotAdopt {
        store_point: StorePointId,
        copy: crate::archive::CopyId,
        obstacle: crate::unknown_copy::Obstacle,
    },
    DeviceSecretRevoked {
        device: DeviceId,
    },
    /// The request needs a repository, and the archive is none, or the other way round.
    WrongFormat {
        archive: ArchiveId,
    },
    NoRepository {
        device: DeviceId,
        destination: DestinationId,
    },
    RollbackRunning {
        archive: ArchiveId,
    },
    /// Only its source changes a mirror.
    IsMirror {
        archive: ArchiveId,
    },
    /// The home of the archive is lost or missing, and its mirror is the copy that remains.
    MirrorRemains {
        archive: ArchiveId,
    },
    CannotPromote {
        archive: ArchiveId,
        obstacle: crate::mirror::Obstacle,
    },
    /// The state of the repository at `time` is not known.
    OutsideTrash {
        archive: ArchiveId,
        time: Timestamp,
        earliest: Timestamp,
        latest: Timestamp,
    },
    /// The device was deactivated within the delay of the trash.
    TrashDelay {
        archive: ArchiveId,
        until: Timestamp,
    },
    SingleSignOnRefused {
        refusal: crate::identity_provider::Refusal,
    },
    /// The token belongs to a user whose identity provider has not confirmed the user in time, or is disabled.
    NotConfirmed {
        user: UserId,
    },
    /// The user has a second factor, and the request has no code.
    CodeRequired,
    CodeRefused {
        fault: crate::second_factor::CodeFault,
    },
    /// The cluster requires a second factor, and the user has none.
    SecondFactorRequired,
    /// The other copy of a damaged archive is offline, or is repairing it.
    RepairPossible {
        archive: ArchiveId,
    },
    CannotFailBack {
        archive: ArchiveId,
        obstacle: crate::mirror::failback::Obstacle,
    },
    FailbackRunning {
        archive: ArchiveId,
    },
    /// The home has not confirmed the latest terms of the repository.
    ChangePending {
        archive: ArchiveId,
    },
    /// `until` is the earliest end of the lock.
    TrashLocked {
        destination: DestinationId,
        until: Timestamp,
    },
    /// Another machine has used the join token of a storage server. From feature level 7 on.
    JoinTokenUsedByServer {
        token: JoinTokenId,
    },
    /// An authority node has presented the join token of a storage server. From feature level 7 on.
    JoinTokenForServer {
        token: JoinTokenId,
    },
    /// A storage server has presented the join token of an authority node. From feature level 7 on.
    JoinTokenForNode {
        token: JoinTokenId,
    },
}

/// A store point that cannot take an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RejectedStorePoint {
    pub store_point: StorePointId,
    pub reason: Unsuitable,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FieldFault {
    Empty,
    TooLong {
        characters_max: u32,
    },
    TooMany {
        entries_max: u32,
    },
    ControlCharacter,
    /// Whitespace at the start or the end.
    SurroundingBlank,
    /// Not `host:port`.
    #[serde(rename = "no_address")]
    InvalidAddress,
    OutOfRange {
        min: u64,
        max: u64,
    },
    /// The critical threshold is not below the warning threshold.
    ThresholdsCrossed,
    InThePast,
    /// It refers to an object that does not exist.
    Unknown {
        object: ObjectRef,
    },
    /// Not a normalized absolute path.
    #[serde(rename = "no_path")]
    InvalidPath,
    /// Nothing exists at the path.
    PathMissing,
    NotADirectory,
    /// The path contains a symbolic link.
    SymbolicLink {
        /// The resolved path.
        leads_to: AbsolutePath,
    },
    /// The path belongs to another store point.
    WithinStorePoint {
        store_point: StorePointId,
    },
    /// The path holds data with the identity of another store point.
    ForeignIdentity,
    /// The server cannot write to the path.
    NotWritable,
    /// The disk is full.
    NoSpace,
    /// The field is missing, and there are several objects to choose from. Written from feature level 2 on, like the variants
    /// below.
    NotChosen {
        /// The objects to choose from.
        among: Excerpt<Blocker>,
    },
    /// The credential would expire later than the token that issues it.
    OutlivesIssuer {
        /// The requested expiry time.
        asked: Timestamp,
        issuer_expires_at: Timestamp,
    },
    /// An invisible character.
    InvisibleCharacter {
        code_point: u32,
    },
    /// A character that changes the direction of the surrounding text.
    DirectionCharacter {
        code_point: u32,
    },
    /// A character that the feature level's version of Unicode does not define.
    UnassignedCharacter {
        code_point: u32,
    },
    /// Not an e-mail address. Written from feature level 3 on, like the variants below.
    #[serde(rename = "no_email")]
    InvalidEmail,
    /// Neither a permission nor a group of permissions.
    UnknownPermission {
        name: String,
    },
    /// The percentages of the waves do not rise from at least 1 to 100.
    WavesNotRising,
    /// The device does not exist, or belongs to another group.
    NotInGroup {
        device: DeviceId,
    },
    /// Not an Argon2id hash.
    #[serde(rename = "no_password_hash")]
    InvalidPasswordHash,
    /// Not a minisign public key.
    #[serde(rename = "no_public_key")]
    InvalidPublicKey,
    /// Not an `http` or `https` URL. Written from feature level 5 on, like the variants below.
    InvalidUrl,
    /// Neither a host name nor an IP address.
    InvalidHost,
    /// Not an e-mail address that can be sent to without quoting.
    InvalidMailbox,
    /// The kind of the channel or alert has no such setting.
    NotApplicable,
    /// The receiver of a secret changes, and the secret is not given again.
    SecretRequired,
    /// The same for the secret of an identity provider's client.
    ClientSecretRequired,
    /// A password would cross the network without encryption.
    Unencrypted,
    /// A mail channel has neither an address nor a role.
    NoRecipient,
    OtherDestination,
    SameDestination,
    /// The successor of a drain has no store point besides those of the source.
    NoOtherStorePoint,
    /// The directory has no identity of a store point. Written from feature level 6 on.
    NotAStorePoint,
    /// A secret would be sent to an `http` URL on another host.
    NotHttps,
    /// The release names a migration that its program does not have.
    UnknownMigration {
        name: String,
    },
    /// The identity provider of the user decides it.
    SetByProvider,
    /// The issuer of an identity provider that has users.
    IdentifiesUsers,
    /// Another object has the value, which must be unique.
    UsedBy {
        object: ObjectRef,
    },
    /// A parameter that Bursar sets itself.
    Reserved {
        name: String,
    },
    /// The groups of a user would add up to more grants than a user can have. From feature level 7 on.
    TooManyGrants {
        user: UserId,
    },
}

/// An object that blocks a removal, or that the caller can choose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Blocker {
    pub object: ObjectRef,
    /// Empty if the caller may not see the object.
    pub name: String,
}

impl Rejection {
    /// Removes the names of the listed objects that are not visible.
    #[must_use]
    pub fn with_names_of(self, is_visible: impl Fn(ObjectRef) -> bool) -> Self {
        let hide = |listed: Blocker| if is_visible(listed.object) { listed } else { Blocker { name: String::new(), ..listed } };
        match self {
            Self::InUse { object, blockers } => Self::InUse { object, blockers: blockers.map(hide) },
            Self::InvalidField { field, fault: FieldFault::NotChosen { among } } => {
                Self::InvalidField { field, fault: FieldFault::NotChosen { among: among.map(hide) } }
            }
            other => other,
        }
    }

    /// The object that the rejection is about, if any.
    pub fn object(&self) -> Option<ObjectRef> {
        match self {
            Self::NameTaken { holder, .. } => Some(*holder),
            Self::NotFound { object }
            | Self::InUse { object, .. }
            | Self::AlreadyIssued { object }
            | Self::RevisionMismatch { object, .. }
            | Self::PlanStale { object, .. } => Some(*object),
            Self::CredentialRevoked { actor } | Self::CredentialExpired { actor } => actor.token().map(ObjectRef::from),
            Self::RoleLocked { role } => Some((*role).into()),
            Self::UserDisabled { user } | Self::LastAdministrator { user } | Self::NotConfirmed { user } => Some((*user).into()),
            Self::JoinTokenUsed { token, .. }
            | Self::JoinTokenExpired { token }
            | Self::JoinTokenUsedByServer { token }
            | Self::JoinTokenForServer { token }
            | Self::JoinTokenForNode { token } => Some((*token).into()),
            Self::StoreKnown { node, .. } | Self::LastAuthorityNode { node } => Some((*node).into()),
            Self::OperationEnded { operation } | Self::NotCancellable { operation } => Some((*operation).into()),
            Self::ConnectionStringUsed { server }
            | Self::ServerKnown { server, .. }
            | Self::ServerJoining { server, .. }
            | Self::ServerBusy { server }
            | Self::ServerInMaintenance { server }
            | Self::ServerNotOnline { server }
            | Self::ServerNotOffline { server } => Some((*server).into()),
            Self::VersionDiffers { node, .. } => Some((*node).into()),
            Self::AlreadyAcknowledged { alert, .. } => Some((*alert).into()),
            Self::UpgradeActive { upgrade } | Self::WrongPhase { upgrade, .. } => Some((*upgrade).into()),
            Self::UnexpectedReport { store_point }
            | Self::StorePointUnsurveyed { store_point }
            | Self::CannotAdopt { store_point, .. } => Some((*store_point).into()),
            Self::DeviceDeactivated { device } | Self::DeviceSecretRevoked { device } => Some((*device).into()),
            Self::DestinationNotOffered { destination } | Self::NoStorePoint { destination, .. } => Some((*destination).into()),
            Self::StorePointUnsuitable { store_point, .. } | Self::StorePointReadable { store_point } => {
                Some((*store_point).into())
            }
            Self::ArchiveInUse { archive } | Self::ArchiveUnavailable { archive } | Self::ArchiveMoving { archive, .. } => {
                Some((*archive).into())
            }
            Self::NoRepository { device, .. } => Some((*device).into()),
            Self::WrongFormat { archive } | Self::RollbackRunning { archive } | Self::RepairPossible { archive } => {
                Some((*archive).into())
            }
            Self::OutsideTrash { archive, .. } | Self::TrashDelay { archive, .. } => Some((*archive).into()),
            Self::IsMirror { archive }
            | Self::MirrorRemains { archive }
            | Self::CannotPromote { archive, .. }
            | Self::FailbackRunning { archive }
            | Self::ChangePending { archive }
            | Self::CannotFailBack { archive, .. } => Some((*archive).into()),
            Self::TrashLocked { destination, .. } => Some((*destination).into()),
            Self::MoveSwitched { id } => Some((*id).into()),
            Self::DrainFinished { drain } => Some((*drain).into()),
            Self::AlreadyFounded | Self::LevelNotNext { .. } | Self::LevelUnsupported { .. } => Some(ObjectRef::Cluster),
            Self::RotationActive | Self::CaInUse { .. } => Some(ObjectRef::Cluster),
            Self::InvalidField { .. }
            | Self::RequestKeyReused { .. }
            | Self::NotPermitted { .. }
            | Self::PermissionMissing { .. }
            | Self::LevelRequired { .. }
            | Self::SignInRefused
            | Self::SingleSignOnRefused { .. }
            | Self::CodeRequired
            | Self::CodeRefused { .. }
            | Self::SecondFactorRequired
            | Self::NotFounded
            | Self::SetupRefused
            | Self::JoinTokenUnknown
            | Self::LevelTooLow { .. }
            | Self::LastCredential
            | Self::LicenseForeign
            | Self::ConnectionStringExpired
            | Self::ReleaseExpired { .. }
            | Self::ReleaseOutdated { .. }
            | Self::ReleaseNotForDevices { .. }
            | Self::EnrollmentRefused
            | Self::UpgradeBlocked { .. }
            | Self::CheckRequired { .. }
            | Self::DecisionTooLarge { .. }
            | Self::Internal => None,
        }
    }

    /// The objects that prevent a removal.
    pub const fn blockers(&self) -> Option<&Excerpt<Blocker>> {
        match self {
            Self::InUse { blockers, .. } => Some(blockers),
            _ => None,
        }
    }
}

pub(crate) fn check_count(field: &str, count: usize, entries_max: u32) -> Result<(), Rejection> {
    if count <= entries_max as usize {
        return Ok(());
    }
    Err(Rejection::InvalidField { field: field.into(), fault: FieldFault::TooMany { entries_max } })
}

pub(crate) fn check_range(field: &str, value: u64, min: u64, max: u64) -> Result<(), Rejection> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(Rejection::InvalidField { field: field.into(), fault: FieldFault::OutOfRange { min, max } })
}
