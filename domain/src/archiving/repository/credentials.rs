//! The credentials of repositories. The first one of a device in a destination places its archive.

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    actor::Actor,
    archive::{self, Archive, CopyId, PlacementReason, TicketKey},
    cursor::{Cursor, Epoch},
    decision::{Outcome, Reply},
    device,
    device_protection::archives_of,
    draft::Draft,
    hash::Hash,
    ids::ArchiveGuid,
    level::Level,
    nouns::{ArchiveId, DestinationId, DeviceGroupId, DeviceId, ServerId, StorePointId},
    permission::Permission,
    rejection::{Rejection, check_count},
    state::State,
    time::Timestamp,
};

use super::{
    Event, Repository, Restriction, emit, existing, files, find, loss, next_cursor, open, refresh_terms, restriction, set_aside,
    trash,
};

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
    let place = Place::of_destination(draft.state(), destination);
    let can_add = access.can_add() || matches!(holder, Holder::NewDevice { .. });
    let required = required_for(draft.state(), can_add, place);
    check_required(draft.state(), actor, &required)?;
    if let Holder::Device(device) = *holder
        && can_add
        && archive::placed(draft.state(), device, destination).is_none()
    {
        check_is_own_device(draft.state(), actor, device)?;
    }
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
        trash::check_time(state, id, time, now)?;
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

/// What it takes to issue or revoke a credential.
fn required_for(state: &State, can_add: bool, place: Place) -> Required {
    if state.level() < Level::SEVENTH {
        return Required::permission(Permission::DeviceEdit, Place::FLEET);
    }
    Required::permission(if can_add { Permission::CredentialBackup } else { Permission::CredentialRestore }, place)
}

/// A further archive changes the state of a device, and keeps a mirror in that destination from taking over. So a site that holds only
/// a mirror of the device, or nothing, may not give it one.
fn check_is_own_device(state: &State, actor: Actor, device: DeviceId) -> Result<(), Rejection> {
    let check_at = |place| check_required(state, actor, &required_for(state, true, place));
    if archives_of(state, device).any(|own| check_at(Place::of_destination(state, own.destination)).is_ok()) {
        return Ok(());
    }
    check_at(Place::FLEET)
}

pub(crate) fn required_to_revoke(state: &State, id: ArchiveId, credential: u32) -> Required {
    let can_add = find(state, id).is_some_and(|(_, repository)| {
        let mut known = repository.credentials.iter().chain(repository.set_aside.iter().map(|kept| &kept.credential));
        known.any(|known| known.id == credential && known.access.can_add())
    });
    required_for(state, can_add, state.place_of(id.into()))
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
pub(super) fn end_backups(draft: &mut Draft<'_>, id: ArchiveId) {
    revoke(draft, id, |credential| credential.access.can_add());
}

/// Counts the device as locked out if an operation has left it without a credential that can write.
pub(crate) fn await_credential(draft: &mut Draft<'_>, id: ArchiveId) {
    let Some((_, repository)) = find(draft.state(), id) else { return };
    if !repository.credentials.iter().any(|credential| credential.access.can_add()) {
        await_use(draft, id);
    }
}

/// Counts the device as locked out until it backs up.
pub(crate) fn await_use(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some((archive, repository)) = find(state, id).filter(|_| state.level() >= Level::SEVENTH) else { return };
    if !repository.awaits_credential && !archive.is_mirror() {
        emit(draft, id, Event::CredentialNeeded);
    }
}

/// Gives the credentials and the losses of a lost repository to the archive that continues it, with the same copy or with an older one. The
/// leader issues the terms later, when the other copies are known.
pub(crate) fn continue_from(draft: &mut Draft<'_>, id: ArchiveId, lost: &Archive, copy: CopyId) {
    let Some(repository) = lost.repository.as_deref() else { return await_credential(draft, id) };
    if draft.state().level() < Level::SEVENTH {
        return;
    }
    inherit_credentials(draft, id, repository, lost.home.copy != copy);
    if let Some(loss) = repository.loss {
        loss::record(draft, id, loss);
    }
    // After a promotion in place, the device backs up to the mirror.
    if (repository.awaits_credential || repository.awaits_backup) && !lost.was_replaced(lost.home.copy) {
        emit(draft, id, Event::CredentialNeeded);
    }
}

fn inherit_credentials(draft: &mut Draft<'_>, id: ArchiveId, lost: &Repository, is_older_copy: bool) {
    // A server can still have terms with these, which must not bring them back.
    let is_revoked = |id: &u32| lost.credentials.iter().all(|valid| valid.id != *id);
    let revoked: Vec<_> = (1..=lost.last_credential).rev().filter(is_revoked).take(CREDENTIALS_MAX as usize).collect();
    if !revoked.is_empty() {
        emit(draft, id, Event::CredentialsRevoked { credentials: revoked });
    }
    for credential in &lost.credentials {
        emit(draft, id, Event::CredentialIssued { credential: *credential });
        if let Some(files) = lost.files_of(credential) {
            emit(draft, id, Event::FilesRecorded { credential: credential.id, files: files.clone() });
        }
    }
    if is_older_copy {
        restriction::restrict(draft, id, Restriction::UnknownRuns, |credential| credential.access.can_add());
    }
    suspend_if_missed_by_revocation(draft, id);
}

/// Below feature level 7, the revocation of a device's secret has left the credentials of its lost archives alone.
pub(super) fn suspend_if_missed_by_revocation(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some((archive, repository)) = find(state, id) else { return };
    if state.devices().get(archive.device).is_some_and(|device| device.revocation.is_some()) {
        let unused_since = ids(state, id, |credential| repository.files_of(credential).is_none());
        restriction::restrict(draft, id, Restriction::Unconfirmed, |credential| unused_since.contains(&credential.id));
    }
}

/// Takes over a credential that was issued in records which the ledger has lost. Its revocation may be lost too.
///
/// A later revocation in the ledger has either named it, or would have done so in a rollback or after a hijack.
pub(super) fn recover(draft: &mut Draft<'_>, id: ArchiveId, lost: &Credential) {
    let state = draft.state();
    let Some((archive, repository)) = find(state, id) else { return };
    let is_known = repository.credentials.iter().any(|known| known.secret == lost.secret);
    // Below feature level 7, a revocation has left only a gap in the IDs.
    let is_in_gap = lost.id <= repository.last_credential && repository.credentials.iter().all(|known| known.id != lost.id);
    if is_known || (is_in_gap && repository.last_revocation.is_none()) {
        return;
    }
    if repository.last_revocation < Some(lost.issued) && repository.credentials.len() < CREDENTIALS_MAX as usize {
        let credential = Credential {
            id: lost.id.max(repository.last_credential.saturating_add(1)),
            issued: next_cursor(state),
            restriction: Some(Restriction::Unconfirmed),
            resumed: None,
            ..*lost
        };
        emit(draft, id, Event::CredentialIssued { credential });
    } else if lost.access.can_add() && !archive.is_mirror() && may_depend_on_lost_credential(repository, state.epoch()) {
        emit(draft, id, Event::CredentialNeeded);
    }
}

/// Whether a revocation has followed the restore, and nothing shows that the device has other files. An epoch is named after its
/// start.
fn may_depend_on_lost_credential(repository: &Repository, epoch: Epoch) -> bool {
    let Some(revocation) = repository.last_revocation.filter(|revocation| revocation.epoch == epoch) else { return false };
    let is_on_device = |credential: &Credential| {
        let last_used_at = repository.files_of(credential).and_then(|files| files.last_used_at);
        credential.access.can_add() && (credential.issued > revocation || last_used_at >= Some(Timestamp(epoch.0)))
    };
    !repository.awaits_credential && !repository.credentials.iter().any(is_on_device)
}

/// The lost records can have moved an archive, and only the home of that time has its later credentials.
pub(super) fn recover_from_former_home(draft: &mut Draft<'_>, server: ServerId, guid: ArchiveGuid, former: &[Credential]) {
    let state = draft.state();
    let destination = state.servers().get(server).map(|server| server.destination);
    let archive = archive::with_guid(state, guid).filter(|archive| Some(archive.destination) == destination);
    let Some(id) = archive.filter(|archive| archive.status.is_stored()).map(|archive| archive.id) else { return };
    let epoch = state.epoch();
    let revision = state.revision();
    for credential in former.iter().filter(|credential| credential.issued.epoch < epoch).take(CREDENTIALS_MAX as usize) {
        recover(draft, id, credential);
    }
    if draft.state().revision() != revision {
        refresh_terms(draft, id);
    }
}

pub(crate) fn revoke_credentials(draft: &mut Draft<'_>, id: ArchiveId) {
    revoke(draft, id, |_| true);
    set_aside::discard(draft, id, |_| true);
}

/// Revokes the credentials with a higher ID.
pub(crate) fn revoke_after(draft: &mut Draft<'_>, id: ArchiveId, last_kept: u32) {
    revoke(draft, id, |credential| credential.id > last_kept);
    set_aside::discard(draft, id, |kept| kept > last_kept);
}

/// Revokes the credentials of a device in all destinations.
pub(crate) fn revoke_all(draft: &mut Draft<'_>, device: DeviceId) {
    let state = draft.state();
    let archives = archive::of_device(state, device).chain(archive::mirrors_of_device(state, device));
    // A promotion or a returning disk brings a lost archive back with its credentials.
    let lost = archive::repositories(state).filter(|archive| {
        archive.device == device && matches!(archive.status, archive::Status::Lost { .. }) && state.level() >= Level::SEVENTH
    });
    for id in archives.chain(lost).map(|archive| archive.id).collect::<Vec<_>>() {
        revoke_credentials(draft, id);
        refresh_terms(draft, id);
    }
}
