//! The credentials of repositories. The first one of a device in a destination places its archive.

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    archive::{self, PlacementReason, TicketKey},
    cursor::Cursor,
    decision::{Outcome, Reply},
    device,
    draft::Draft,
    hash::Hash,
    ids::ArchiveGuid,
    level::Level,
    nouns::{ArchiveId, DestinationId, DeviceGroupId, DeviceId, StorePointId},
    permission::Permission,
    rejection::{Rejection, check_count},
    state::State,
    time::Timestamp,
};

use super::{Event, Restriction, emit, existing, files, find, next_cursor, open, refresh_terms, trash};

/// The maximum number of valid credentials of a repository.
pub const CREDENTIALS_MAX: u32 = 16;

/// What a credential allows. Each allows reads and locks, which restic needs for every command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Access {
    /// Add objects, and move objects to the trash.
    Backup,
    /// Add objects.
    Append,
    Restore,
    /// Like `Restore`, for the repository as it was at this time.
    RestoreAt(Timestamp),
}

impl Access {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Append => "append",
            Self::Restore | Self::RestoreAt(_) => "restore",
        }
    }

    pub const fn can_add(self) -> bool {
        matches!(self, Self::Backup | Self::Append)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credential {
    /// Counts from 1 in each repository.
    pub id: u32,
    pub access: Access,
    /// The hash of a secret that has 256 random bits.
    pub secret: Hash,
    /// The position of its event. Unlike the ID, it is not reused after a restore of the authority.
    pub issued: Cursor,
    pub issued_at: Timestamp,
    /// From feature level 7 on, like the field below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restriction: Option<Restriction>,
    /// The position at which it was last resumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed: Option<Cursor>,
}

/// The request for a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issuance {
    pub holder: Holder,
    pub destination: DestinationId,
    /// Used unless the device has an archive in the destination.
    pub archive: NewArchive,
    pub access: Access,
    /// See [`Credential::secret`].
    pub secret: Hash,
}

/// The device that gets a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Holder {
    Device(DeviceId),
    /// The texts are not validated yet. Without a group, the device joins the group `Default`, which is created if necessary.
    NewDevice {
        guid: String,
        name: String,
        group: Option<DeviceGroupId>,
    },
    /// The device of this mirror, which must be in the destination. The credential can only restore.
    Mirror(ArchiveId),
}

/// See [`archive::Command::Place`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewArchive {
    pub guid: ArchiveGuid,
    pub store_point: StorePointId,
    pub reasons: Vec<PlacementReason>,
    pub ticket_key: TicketKey,
}

pub(crate) fn issue(draft: &mut Draft<'_>, issuance: &Issuance) -> Outcome {
    let Issuance { ref holder, destination, archive: ref new_archive, access, secret } = *issuance;
    let (actor, now) = (draft.actor(), draft.now());
    // A credential does not expire, so the right to restore is not enough.
    check_required(draft.state(), actor, &Required::permission(Permission::DeviceEdit, Place::FLEET))?;
    let device = match holder {
        Holder::Device(device) => *device,
        Holder::NewDevice { guid, name, group } => device::add(draft, guid, name, *group)?,
        Holder::Mirror(mirror) => {
            let found =
                archive::existing(draft.state(), *mirror).ok().filter(|row| row.is_mirror() && row.destination == destination);
            let found = found.ok_or(Rejection::NotFound { object: (*mirror).into() })?;
            if access.can_add() {
                return Err(Rejection::IsMirror { archive: *mirror });
            }
            if !found.status.is_stored() {
                return Err(Rejection::ArchiveUnavailable { archive: *mirror });
            }
            found.device
        }
    };
    if device::existing(draft.state(), device)?.deactivated && access.can_add() {
        return Err(Rejection::DeviceDeactivated { device });
    }
    let placed = match holder {
        Holder::Mirror(mirror) => Some(*mirror),
        _ => archive::placed(draft.state(), device, destination).map(|archive| archive.id),
    };
    let id = match (placed, new_archive) {
        (Some(id), _) => id,
        // An empty repository must not be taken for the backups of the device.
        (None, _) if !access.can_add() => return Err(Rejection::NoRepository { device, destination }),
        (None, NewArchive { guid, store_point, reasons, ticket_key }) => {
            let id = ArchiveId(draft.state().next().archive);
            archive::place(draft, (device, destination), *guid, *store_point, reasons, *ticket_key)?;
            open(draft, id);
            id
        }
    };
    let state = draft.state();
    let (_, repository) = existing(state, id)?;
    if repository.credentials.iter().any(|credential| credential.secret == secret) {
        return Err(Rejection::AlreadyIssued { object: id.into() });
    }
    // A repeated rollback would take the backups of this credential away.
    if repository.rollback.is_some() && access.can_add() {
        return Err(Rejection::RollbackRunning { archive: id });
    }
    if let Access::RestoreAt(time) = access {
        trash::check_time(id, repository, time, now)?;
    }
    check_count("credentials", repository.credentials.len() + 1, CREDENTIALS_MAX)?;
    let credential = Credential {
        id: repository.last_credential.saturating_add(1),
        access,
        secret,
        issued: next_cursor(state),
        issued_at: now,
        restriction: None,
        resumed: None,
    };
    emit(draft, id, Event::CredentialIssued { credential });
    files::record_issued(draft, id, &credential);
    refresh_terms(draft, id);
    Ok(if placed.is_some() { Reply::changed(id) } else { Reply::created(id) })
}

/// The IDs of some valid credentials.
pub(super) fn ids(state: &State, id: ArchiveId, selects: impl Fn(&Credential) -> bool) -> Vec<u32> {
    let valid = find(state, id).into_iter().flat_map(|(_, repository)| &repository.credentials);
    valid.filter(|credential| selects(credential)).map(|credential| credential.id).collect()
}

pub(super) fn revoke(draft: &mut Draft<'_>, id: ArchiveId, is_revoked: impl Fn(&Credential) -> bool) {
    let credentials = ids(draft.state(), id, is_revoked);
    if !credentials.is_empty() {
        emit(draft, id, Event::CredentialsRevoked { credentials });
    }
}

/// Revokes the credentials that can add objects, before a repository returns to an earlier state. A backup that continued would
/// store an index for packs that are gone.
pub(crate) fn end_backups(draft: &mut Draft<'_>, id: ArchiveId) {
    revoke(draft, id, |credential| credential.access.can_add());
}

/// Counts the device as locked out if an operation has left it without a credential that can write.
pub(crate) fn await_credential(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some((archive, repository)) = find(state, id).filter(|_| state.level() >= Level::SEVENTH) else { return };
    let can_write = repository.credentials.iter().any(|credential| credential.access.can_add());
    if !can_write && !repository.awaits_credential && !archive.is_mirror() {
        emit(draft, id, Event::CredentialNeeded);
    }
}

/// Takes over a credential that was issued in records which the ledger has lost. Its revocation may be lost too. A later revocation
/// in the ledger has either named it, or would have done so in a rollback or after a hijack.
pub(super) fn recover(draft: &mut Draft<'_>, id: ArchiveId, lost: &Credential) {
    let state = draft.state();
    let Some((_, repository)) = find(state, id) else { return };
    let is_unknown =
        repository.last_revocation < Some(lost.issued) && repository.credentials.iter().all(|it| it.secret != lost.secret);
    if is_unknown && repository.credentials.len() < CREDENTIALS_MAX as usize {
        let credential = Credential {
            id: lost.id.max(repository.last_credential.saturating_add(1)),
            issued: next_cursor(state),
            restriction: Some(Restriction::Unconfirmed),
            resumed: None,
            ..*lost
        };
        emit(draft, id, Event::CredentialIssued { credential });
    }
}

pub(crate) fn revoke_credentials(draft: &mut Draft<'_>, id: ArchiveId) {
    revoke(draft, id, |_| true);
}

/// Revokes the credentials of a device in all destinations.
pub(crate) fn revoke_all(draft: &mut Draft<'_>, device: DeviceId) {
    let state = draft.state();
    let archives = archive::of_device(state, device).chain(archive::mirrors_of_device(state, device));
    for id in archives.map(|archive| archive.id).collect::<Vec<_>>() {
        revoke_credentials(draft, id);
        refresh_terms(draft, id);
    }
}
