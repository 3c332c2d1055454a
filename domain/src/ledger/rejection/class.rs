//! The stable codes and the classes of rejections.

use super::Rejection;

/// How a caller should treat a rejection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Invalid,
    /// The credential is not valid.
    Unauthenticated,
    /// The actor lacks the permission.
    Forbidden,
    NotFound,
    /// The request conflicts with the current state.
    Conflict,
    /// The revision that the caller read is out of date.
    PreconditionFailed,
    /// A bug in the program.
    Internal,
}

impl Rejection {
    pub const CODES: &'static [&'static str] = &[
        "invalid_field",
        "name_taken",
        "not_found",
        "in_use",
        "revision_mismatch",
        "request_key_reused",
        "plan_stale",
        "credential_revoked",
        "credential_expired",
        "user_disabled",
        "not_permitted",
        "permission_missing",
        "level_required",
        "sign_in_refused",
        "role_locked",
        "last_administrator",
        "already_acknowledged",
        "already_founded",
        "not_founded",
        "setup_refused",
        "join_token_unknown",
        "join_token_used",
        "join_token_expired",
        "store_known",
        "level_too_low",
        "level_not_next",
        "level_unsupported",
        "last_authority_node",
        "last_credential",
        "already_issued",
        "operation_ended",
        "not_cancellable",
        "license_foreign",
        "connection_string_used",
        "connection_string_expired",
        "server_known",
        "server_joining",
        "version_differs",
        "server_not_online",
        "server_not_offline",
        "release_expired",
        "release_outdated",
        "release_not_for_devices",
        "enrollment_refused",
        "upgrade_active",
        "wrong_phase",
        "upgrade_blocked",
        "check_required",
        "unexpected_report",
        "decision_too_large",
        "internal_error",
        "rotation_active",
        "ca_in_use",
        "device_deactivated",
        "destination_not_offered",
        "no_store_point",
        "store_point_unsuitable",
        "store_point_readable",
        "archive_in_use",
        "archive_unavailable",
        "archive_moving",
        "server_in_maintenance",
        "store_point_unsurveyed",
        "cannot_adopt",
        "device_secret_revoked",
        "wrong_format",
        "no_repository",
        "rollback_running",
        "is_mirror",
        "mirror_remains",
        "cannot_promote",
        "outside_trash",
        "trash_delay",
        "move_switched",
        "drain_finished",
        "server_busy",
        "single_sign_on_refused",
        "not_confirmed",
        "code_required",
        "code_refused",
        "second_factor_required",
        "repair_possible",
        "cannot_fail_back",
        "failback_running",
        "trash_locked",
        "change_pending",
        "join_token_used_by_server",
        "join_token_for_server",
        "join_token_for_node",
    ];

    pub const fn code(&self) -> &'static str {
        match self {
            Self::InvalidField { .. } => "invalid_field",
            Self::NameTaken { .. } => "name_taken",
            Self::NotFound { .. } => "not_found",
            Self::InUse { .. } => "in_use",
            Self::RevisionMismatch { .. } => "revision_mismatch",
            Self::RequestKeyReused { .. } => "request_key_reused",
            Self::PlanStale { .. } => "plan_stale",
            Self::CredentialRevoked { .. } => "credential_revoked",
            Self::CredentialExpired { .. } => "credential_expired",
            Self::UserDisabled { .. } => "user_disabled",
            Self::NotPermitted { .. } => "not_permitted",
            Self::PermissionMissing { .. } => "permission_missing",
            Self::LevelRequired { .. } => "level_required",
            Self::SignInRefused => "sign_in_refused",
            Self::RoleLocked { .. } => "role_locked",
            Self::LastAdministrator { .. } => "last_administrator",
            Self::AlreadyFounded => "already_founded",
            Self::NotFounded => "not_founded",
            Self::SetupRefused => "setup_refused",
            Self::JoinTokenUnknown => "join_token_unknown",
            Self::JoinTokenUsed { .. } => "join_token_used",
            Self::JoinTokenExpired { .. } => "join_token_expired",
            Self::JoinTokenUsedByServer { .. } => "join_token_used_by_server",
            Self::JoinTokenForServer { .. } => "join_token_for_server",
            Self::JoinTokenForNode { .. } => "join_token_for_node",
            Self::StoreKnown { .. } => "store_known",
            Self::LevelTooLow { .. } => "level_too_low",
            Self::LevelNotNext { .. } => "level_not_next",
            Self::LevelUnsupported { .. } => "level_unsupported",
            Self::LastAuthorityNode { .. } => "last_authority_node",
            Self::LastCredential => "last_credential",
            Self::AlreadyIssued { .. } => "already_issued",
            Self::OperationEnded { .. } => "operation_ended",
            Self::NotCancellable { .. } => "not_cancellable",
            Self::LicenseForeign => "license_foreign",
            Self::ConnectionStringUsed { .. } => "connection_string_used",
            Self::ConnectionStringExpired => "connection_string_expired",
            Self::ServerKnown { .. } => "server_known",
            Self::ServerJoining { .. } => "server_joining",
            Self::VersionDiffers { .. } => "version_differs",
            Self::ServerNotOnline { .. } => "server_not_online",
            Self::ServerNotOffline { .. } => "server_not_offline",
            Self::AlreadyAcknowledged { .. } => "already_acknowledged",
            Self::ReleaseExpired { .. } => "release_expired",
            Self::ReleaseOutdated { .. } => "release_outdated",
            Self::ReleaseNotForDevices { .. } => "release_not_for_devices",
            Self::EnrollmentRefused => "enrollment_refused",
            Self::UpgradeActive { .. } => "upgrade_active",
            Self::WrongPhase { .. } => "wrong_phase",
            Self::UpgradeBlocked { .. } => "upgrade_blocked",
            Self::CheckRequired { .. } => "check_required",
            Self::UnexpectedReport { .. } => "unexpected_report",
            Self::DecisionTooLarge { .. } => "decision_too_large",
            Self::Internal => "internal_error",
            Self::RotationActive => "rotation_active",
            Self::CaInUse { .. } => "ca_in_use",
            Self::DeviceDeactivated { .. } => "device_deactivated",
            Self::DestinationNotOffered { .. } => "destination_not_offered",
            Self::NoStorePoint { .. } => "no_store_point",
            Self::StorePointUnsuitable { .. } => "store_point_unsuitable",
            Self::StorePointReadable { .. } => "store_point_readable",
            Self::ArchiveInUse { .. } => "archive_in_use",
            Self::ArchiveUnavailable { .. } => "archive_unavailable",
            Self::ArchiveMoving { .. } => "archive_moving",
            Self::ServerInMaintenance { .. } => "server_in_maintenance",
            Self::StorePointUnsurveyed { .. } => "store_point_unsurveyed",
            Self::CannotAdopt { .. } => "cannot_adopt",
            Self::DeviceSecretRevoked { .. } => "device_secret_revoked",
            Self::WrongFormat { .. } => "wrong_format",
            Self::NoRepository { .. } => "no_repository",
            Self::RollbackRunning { .. } => "rollback_running",
            Self::IsMirror { .. } => "is_mirror",
            Self::MirrorRemains { .. } => "mirror_remains",
            Self::CannotPromote { .. } => "cannot_promote",
            Self::OutsideTrash { .. } => "outside_trash",
            Self::TrashDelay { .. } => "trash_delay",
            Self::MoveSwitched { .. } => "move_switched",
            Self::DrainFinished { .. } => "drain_finished",
            Self::ServerBusy { .. } => "server_busy",
            Self::SingleSignOnRefused { .. } => "single_sign_on_refused",
            Self::NotConfirmed { .. } => "not_confirmed",
            Self::CodeRequired => "code_required",
            Self::CodeRefused { .. } => "code_refused",
            Self::SecondFactorRequired => "second_factor_required",
            Self::RepairPossible { .. } => "repair_possible",
            Self::CannotFailBack { .. } => "cannot_fail_back",
            Self::FailbackRunning { .. } => "failback_running",
            Self::TrashLocked { .. } => "trash_locked",
            Self::ChangePending { .. } => "change_pending",
        }
    }

    pub const fn class(&self) -> Class {
        match self {
            Self::InvalidField { .. } | Self::DecisionTooLarge { .. } => Class::Invalid,
            Self::CredentialRevoked { .. }
            | Self::CredentialExpired { .. }
            | Self::UserDisabled { .. }
            | Self::SetupRefused
            | Self::SignInRefused
            | Self::SingleSignOnRefused { .. }
            | Self::NotConfirmed { .. }
            | Self::CodeRequired
            | Self::CodeRefused { .. }
            | Self::SecondFactorRequired
            | Self::EnrollmentRefused => Class::Unauthenticated,
            Self::NotPermitted { .. }
            | Self::PermissionMissing { .. }
            | Self::JoinTokenUnknown
            | Self::JoinTokenUsed { .. }
            | Self::JoinTokenUsedByServer { .. }
            | Self::JoinTokenForServer { .. }
            | Self::JoinTokenForNode { .. }
            | Self::JoinTokenExpired { .. } => Class::Forbidden,
            Self::NotFound { .. } => Class::NotFound,
            Self::RevisionMismatch { .. } => Class::PreconditionFailed,
            Self::NameTaken { .. }
            | Self::InUse { .. }
            | Self::RequestKeyReused { .. }
            | Self::PlanStale { .. }
            | Self::AlreadyFounded
            | Self::NotFounded
            | Self::StoreKnown { .. }
            | Self::LevelTooLow { .. }
            | Self::LevelNotNext { .. }
            | Self::LevelUnsupported { .. }
            | Self::LastAuthorityNode { .. }
            | Self::LastCredential
            | Self::LastAdministrator { .. }
            | Self::RoleLocked { .. }
            | Self::LevelRequired { .. }
            | Self::AlreadyIssued { .. }
            | Self::OperationEnded { .. }
            | Self::NotCancellable { .. }
            | Self::LicenseForeign
            | Self::ConnectionStringUsed { .. }
            | Self::ConnectionStringExpired
            | Self::ServerKnown { .. }
            | Self::ServerJoining { .. }
            | Self::VersionDiffers { .. }
            | Self::ServerNotOnline { .. }
            | Self::ServerNotOffline { .. }
            | Self::AlreadyAcknowledged { .. }
            | Self::ReleaseExpired { .. }
            | Self::ReleaseOutdated { .. }
            | Self::ReleaseNotForDevices { .. }
            | Self::UpgradeActive { .. }
            | Self::WrongPhase { .. }
            | Self::UpgradeBlocked { .. }
            | Self::CheckRequired { .. }
            | Self::RotationActive
            | Self::CaInUse { .. }
            | Self::DeviceDeactivated { .. }
            | Self::DestinationNotOffered { .. }
            | Self::NoStorePoint { .. }
            | Self::StorePointUnsuitable { .. }
            | Self::StorePointReadable { .. }
            | Self::ArchiveInUse { .. }
            | Self::ArchiveUnavailable { .. }
            | Self::ArchiveMoving { .. }
            | Self::ServerInMaintenance { .. }
            | Self::StorePointUnsurveyed { .. }
            | Self::CannotAdopt { .. }
            | Self::DeviceSecretRevoked { .. }
            | Self::WrongFormat { .. }
            | Self::NoRepository { .. }
            | Self::RollbackRunning { .. }
            | Self::IsMirror { .. }
            | Self::MirrorRemains { .. }
            | Self::CannotPromote { .. }
            | Self::CannotFailBack { .. }
            | Self::FailbackRunning { .. }
            | Self::OutsideTrash { .. }
            | Self::TrashDelay { .. }
            | Self::TrashLocked { .. }
            | Self::ChangePending { .. }
            | Self::RepairPossible { .. }
            | Self::MoveSwitched { .. }
            | Self::DrainFinished { .. }
            | Self::ServerBusy { .. }
            | Self::UnexpectedReport { .. } => Class::Conflict,
            Self::Internal => Class::Internal,
        }
    }
}
