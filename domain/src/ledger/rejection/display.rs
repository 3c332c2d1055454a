//! The texts of rejections.

use std::fmt;

use super::{Blocker, FieldFault, RejectedStorePoint, Rejection};
use crate::access::GRANTS_MAX;
use crate::nouns::ObjectRef;
use crate::wording::{self, Numbered};

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidField { field, fault } => write!(f, "{field} {fault}"),
            Self::NameTaken { name, holder: ObjectRef::Release(release) } => {
                write!(f, "version {name} exists already, as {}", Numbered((*release).into()))
            }
            Self::NameTaken { name, holder } if wording::is_for_people() => {
                write!(f, "the name “{name}” is in use by another {}", holder.noun())
            }
            Self::NameTaken { name, holder } => write!(f, "the name “{name}” is in use by {holder}"),
            Self::NotFound { object } => write!(f, "{} does not exist", Numbered(*object)),
            Self::InUse { object, blockers } => write!(f, "{object:#} is in use by {blockers}"),
            Self::RevisionMismatch { object, expected, actual } => {
                write!(f, "{object:#} has changed: expected revision {expected}, found {actual}")
            }
            Self::RequestKeyReused { revision } => {
                write!(f, "this request key was used for another request, carried out at revision {revision}")
            }
            Self::PlanStale { object, planned_on } => write!(f, "{object:#} has changed since revision {planned_on}"),
            Self::CredentialRevoked { actor } => write!(f, "the credential of {actor} was revoked"),
            Self::CredentialExpired { actor } => write!(f, "the credential of {actor} has expired"),
            Self::UserDisabled { user } => write!(f, "{user} is disabled"),
            Self::NotPermitted { actor } => write!(f, "{actor} is not permitted to do this"),
            Self::PermissionMissing { actor, permission, place } => {
                write!(f, "{actor} lacks the permission {permission} for {place}")
            }
            Self::LevelRequired { needed, current } => write!(f, "this needs feature {needed}, but the cluster is at {current}"),
            Self::SignInRefused => f.write_str("the user name or the password is wrong, or the user is disabled"),
            Self::SingleSignOnRefused { refusal } => write!(f, "cannot sign in: {refusal}"),
            Self::NotConfirmed { user } => {
                write!(f, "the identity provider no longer confirms {user}, is unreachable, or is disabled")
            }
            Self::CodeRequired => f.write_str("the user has a second factor, so a code is required"),
            Self::CodeRefused { fault } => fault.fmt(f),
            Self::SecondFactorRequired => f.write_str("this cluster requires a second factor, and the user has none yet"),
            Self::RoleLocked { role } => write!(f, "{role} is built in and cannot be changed"),
            Self::LastAdministrator { user } => write!(f, "{user} is the last administrator of the cluster"),
            Self::AlreadyFounded => f.write_str("the cluster exists already"),
            Self::NotFounded => f.write_str("the cluster does not exist yet"),
            Self::SetupRefused => f.write_str("the setup secret is wrong or was used before"),
            Self::JoinTokenUnknown => f.write_str("no join token has this secret"),
            Self::JoinTokenUsed { token, by } => write!(f, "{token} was used by {by}"),
            Self::JoinTokenExpired { token } => write!(f, "{token} has expired"),
            Self::JoinTokenUsedByServer { token } => write!(f, "{token} was used by another machine"),
            Self::JoinTokenForServer { token } => write!(f, "{token} is for a storage server, not for an authority node"),
            Self::JoinTokenForNode { token } => write!(f, "{token} is for an authority node, not for a storage server"),
            Self::StoreKnown { store, node } => write!(f, "the data directory {store} belongs to {node}"),
            Self::LevelTooLow { needed, supported } => {
                write!(f, "the cluster is at {needed}, but the machine supports only {supported}")
            }
            Self::LevelNotNext { asked, current } => write!(f, "cannot raise the cluster from {current} to {asked} in one step"),
            Self::LevelUnsupported { asked, by } => write!(f, "{asked} is not supported by {by}"),
            Self::LastAuthorityNode { node } => write!(f, "{node} is the last authority node"),
            Self::LastCredential => f.write_str("this is the last token that never expires"),
            Self::AlreadyIssued { object: ObjectRef::ReleaseKey(key) } => write!(f, "this public key exists already, as {key}"),
            Self::AlreadyIssued { object } => write!(f, "this secret exists already, as {object}"),
            Self::OperationEnded { operation } => write!(f, "{operation} has ended"),
            Self::NotCancellable { operation } => write!(f, "{operation} can no longer be cancelled"),
            Self::LicenseForeign => f.write_str("the connection string proves another master license key than the cluster's"),
            Self::ConnectionStringUsed { server } => write!(f, "the connection string was used before, for {server}"),
            Self::ConnectionStringExpired => f.write_str("the connection string has expired"),
            Self::ServerKnown { guid, server } => write!(f, "the identity {guid} belongs, or belonged, to {server}"),
            Self::ServerJoining { server, operation } => write!(f, "the machine is joining already, as {server} in {operation}"),
            Self::VersionDiffers { version, node, node_version } => {
                write!(f, "the machine runs version {version}, but {node} runs {node_version}")
            }
            Self::ServerNotOnline { server } => write!(f, "{server} is not online"),
            Self::ServerNotOffline { server } => write!(f, "{server} is not offline"),
            Self::AlreadyAcknowledged { alert, by, at } => {
                write!(f, "{alert} was acknowledged at {at} by {by}, with another note")
            }
            Self::ReleaseExpired { version, at } => write!(f, "release {version} expired at {at}"),
            Self::ReleaseOutdated { version, current } => {
                write!(f, "release {version} is older than version {current}, which the authority runs")
            }
            Self::ReleaseNotForDevices { version, obstacle } => {
                write!(f, "devices cannot be upgraded to release {version}: {obstacle}")
            }
            Self::EnrollmentRefused => f.write_str("no device group has this enrollment key"),
            Self::UpgradeActive { upgrade } => write!(f, "{upgrade} is not finished"),
            Self::WrongPhase { upgrade, phase } => write!(f, "{upgrade} is {phase}, which does not allow this"),
            Self::UpgradeBlocked { findings } => write!(f, "checks fail: {findings}"),
            Self::RotationActive => f.write_str("a rotation of the certificate authority is in progress"),
            Self::CaInUse { by } => write!(f, "the former certificate authority is still needed by {by}"),
            Self::NoStorePoint { destination, rejected } if rejected.is_empty() => write!(f, "{destination} has no store point"),
            Self::DeviceDeactivated { device } => write!(f, "{device} is deactivated"),
            Self::DestinationNotOffered { destination } => write!(f, "{destination} is not offered for new archives"),
            Self::NoStorePoint { destination, rejected } => {
                write!(f, "no store point of {destination} can take a new archive: {rejected}")
            }
            Self::StorePointUnsuitable { store_point, reason } => write!(f, "{store_point:#} cannot take the archive: {reason}"),
            Self::StorePointReadable { store_point } => write!(f, "{store_point:#} can still be read"),
            Self::ArchiveInUse { archive } => write!(f, "{archive} belongs to an active device"),
            Self::ArchiveUnavailable { archive } => {
                write!(
                    f,
                    "{archive} is not available: it is being created, deleted or checked after an adoption, is damaged or lost, \
                     or its store point is offline"
                )
            }
            Self::ArchiveMoving { archive, by } => write!(f, "{archive} is being moved by {by}"),
            Self::ServerInMaintenance { server } => {
                write!(f, "{server} is in maintenance, so its store points are expected to return")
            }
            Self::StorePointUnsurveyed { store_point } => {
                write!(f, "{store_point:#} may hold archives that the ledger has lost: its server has not surveyed it yet")
            }
            Self::CannotAdopt { store_point, copy, obstacle } => write!(f, "cannot adopt {copy} on {store_point}: {obstacle}"),
            Self::DeviceSecretRevoked { device } => write!(f, "the secret of {device} is revoked"),
            Self::WrongFormat { archive } => write!(f, "the format of {archive} does not allow this request"),
            Self::NoRepository { device, destination } => write!(f, "{device} has no repository to restore in {destination}"),
            Self::RollbackRunning { archive } => write!(f, "{archive} is being rolled back"),
            Self::IsMirror { archive } => write!(f, "{archive} is a mirror, which can only be restored"),
            Self::MirrorRemains { archive } => write!(f, "the home of {archive} is lost, but its mirror still has the backups"),
            Self::CannotPromote { archive, obstacle } => write!(f, "cannot promote {archive}: {obstacle}"),
            Self::CannotFailBack { archive, obstacle } => write!(f, "cannot fail back {archive}: {obstacle}"),
            Self::FailbackRunning { archive } => write!(f, "{archive} is still taking the backups of its successor"),
            Self::OutsideTrash { archive, time, latest, .. } if time > latest => {
                write!(f, "{archive} has no state at {time:#}: it is only {latest:#}")
            }
            Self::OutsideTrash { archive, time, earliest, .. } => {
                write!(
                    f,
                    "{archive} has no state at {time:#}: that is no restore point, and its trash reaches back to {earliest:#}"
                )
            }
            Self::TrashDelay { archive, until } => write!(f, "the delay of the trash protects {archive} until {until}"),
            Self::ChangePending { archive } => {
                write!(f, "the server of {archive} has not confirmed its last change, so its restore points are not certain")
            }
            Self::TrashLocked { destination, until } => {
                write!(f, "the trash and the restore points of {destination} are locked, at least until {until}")
            }
            Self::RepairPossible { archive } => {
                write!(f, "the other copy of {archive} may have the damaged objects intact, and has not been read yet")
            }
            Self::MoveSwitched { id } => write!(f, "{id} has switched the archive to its target already"),
            Self::DrainFinished { drain } => write!(f, "{drain} has finished"),
            Self::ServerBusy { server } => write!(f, "{server} has too many archives to create or delete"),
            Self::CheckRequired { check } => write!(f, "the check {} cannot be accepted", check.code()),
            Self::UnexpectedReport { store_point } => write!(f, "the report contradicts the recorded condition of {store_point}"),
            Self::DecisionTooLarge { events, bytes } => {
                write!(f, "the change is too large: {events} events, {}", wording::bytes(*bytes))
            }
            Self::Internal => f.write_str("internal error: the decision panicked"),
        }
    }
}

impl fmt::Display for FieldFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("must not be empty"),
            Self::TooLong { characters_max } => write!(f, "must have at most {characters_max} characters"),
            Self::TooMany { entries_max } => write!(f, "must have at most {entries_max} entries"),
            Self::NotInGroup { device } => write!(f, "names {device}, which is not in this group"),
            Self::WavesNotRising => f.write_str("must be percentages that rise from at least 1 to 100, for example 10, 50, 100"),
            Self::ControlCharacter => f.write_str("must not contain control characters"),
            Self::SurroundingBlank => f.write_str("must not start or end with whitespace"),
            Self::InvalidAddress => f.write_str("must have the form host:port"),
            Self::OutOfRange { min, max } => write!(f, "must be from {min} to {max}"),
            Self::ThresholdsCrossed => f.write_str("must be below the warning threshold"),
            Self::InThePast => f.write_str("must be in the future"),
            Self::Unknown { object } => write!(f, "names {}, which does not exist", Numbered(*object)),
            Self::InvalidPath => f.write_str("must be an absolute path, without `.`, `..` or a trailing slash"),
            Self::PathMissing => f.write_str("does not exist on the server"),
            Self::NotADirectory => f.write_str("is not a directory"),
            Self::SymbolicLink { leads_to } => write!(f, "is a symbolic link to {leads_to}: use that path"),
            Self::WithinStorePoint { store_point } => write!(f, "belongs to {store_point}"),
            Self::ForeignIdentity => f.write_str("holds data of an unknown store point"),
            Self::NotWritable => f.write_str("is not writable for the server"),
            Self::NoSpace => f.write_str("is on a full disk"),
            Self::NotChosen { among } => write!(f, "is required: choose one of {among}"),
            Self::OutlivesIssuer { asked, issuer_expires_at } => {
                write!(f, "must not be later than {issuer_expires_at:#}, when the issuing token expires (requested: {asked:#})")
            }
            Self::InvisibleCharacter { code_point } => write!(f, "must not contain U+{code_point:04X}, which is invisible"),
            Self::DirectionCharacter { code_point } => {
                write!(f, "must not contain U+{code_point:04X}, which changes the direction of text")
            }
            Self::UnassignedCharacter { code_point } => {
                write!(f, "must not contain U+{code_point:04X}, which Unicode 18.0 does not define")
            }
            Self::InvalidEmail => f.write_str("must be an e-mail address"),
            Self::UnknownPermission { name } => write!(f, "contains “{name}”, which is neither a permission nor a group"),
            Self::InvalidPasswordHash => f.write_str("must be an Argon2id hash"),
            Self::InvalidPublicKey => f.write_str("must be a minisign public key, which starts with RW and has 56 characters"),
            Self::InvalidUrl => f.write_str("must be an http or https URL, without spaces, user name and fragment"),
            Self::InvalidHost => f.write_str("must be a host name or an IP address, without a port"),
            Self::InvalidMailbox => f.write_str("must have the form name@example.com, in ASCII and without a display name"),
            Self::NotApplicable => f.write_str("does not apply to this kind"),
            Self::SecretRequired => {
                f.write_str("must be given again when the server, the proxy, the user or the encryption changes")
            }
            Self::ClientSecretRequired => {
                f.write_str("must be given again when the issuer, the client ID, the proxy or the CA certificate changes")
            }
            Self::Unencrypted => f.write_str("must be starttls or tls when a password is sent to another host"),
            Self::UnknownMigration { name } => {
                write!(f, "of the release include “{name}”, which does not exist. Abort the upgrade, and correct the manifest")
            }
            Self::SetByProvider => f.write_str("cannot be set for a user of an identity provider"),
            Self::IdentifiesUsers => f.write_str("cannot change while the provider has users, because it identifies them"),
            Self::TooManyGrants { user } => write!(f, "would give {user} more than {GRANTS_MAX} grants"),
            Self::UsedBy { object } => write!(f, "is in use by {object}"),
            Self::Reserved { name } => write!(f, "must not contain “{name}”, which Bursar sets itself"),
            Self::NotHttps => f.write_str("must be an https URL, because a secret is sent to it"),
            Self::OtherDestination => f.write_str("must belong to the same destination"),
            Self::SameDestination => f.write_str("must be another destination"),
            Self::NotAStorePoint => {
                f.write_str("must be the directory of a former store point, whose name begins with CrashPlanArchive_")
            }
            Self::NoOtherStorePoint => f.write_str("must have a store point that is not drained"),
            Self::NoRecipient => f.write_str("must not be empty unless a role is given"),
        }
    }
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.is_empty() { self.object.fmt(f) } else { wording::named(self.object, &self.name).fmt(f) }
    }
}

impl fmt::Display for RejectedStorePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.store_point, self.reason)
    }
}
