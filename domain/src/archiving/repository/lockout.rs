//! The devices whose files do not work.
//!
//! An operation keeps the files on devices valid. If it cannot, its preview names the devices, and one critical alert lists them
//! until they are back. Both follow from [`all`], before and after the decision. Only a lockout that begins later, as at the end of a
//! drain, needs a preview of its own.

use std::{collections::BTreeSet, fmt};

use crate::{
    alert::{Alert, AlertStatus, Extent, Kind, Reason},
    archive::{self, Archive, Status},
    cluster::{
        device_ca,
        own_certificates::{self, OwnCertificate},
    },
    destination::{self, Destination},
    excerpt::Excerpt,
    nouns::{DeviceId, ObjectRef},
    server::Server,
    state::State,
    store_point,
    text::Address,
    upgrade::Machine,
};

use super::{Credential, DeviceFiles, Repository, Restriction, Usage, addresses};

/// Files that do not work, or that a device lacks.
#[derive(Clone, Copy, Debug)]
pub struct Lockout<'s> {
    pub archive: &'s Archive,
    /// `None` if the cause concerns the whole repository.
    pub credential: Option<&'s Credential>,
    pub cause: Cause<'s>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'s> {
    /// Its store point was abandoned, and the device has no other archive in the destination.
    ArchiveLost,
    /// An operation has revoked the credentials that can write, and the device has not used a new one.
    NeedsCredential,
    /// A failback has made the files from before the promotion valid again, and the device has not used them since.
    NeedsFormerFiles,
    /// It follows the two causes above. An operator or a failed installation can have used the files, so only a backup ends it.
    NeedsBackup,
    Suspended(Restriction),
    /// The URL names this address, whose server is gone.
    AddressLost(&'s Address),
    /// The URL is not known, and may name this address.
    AddressMaybeLost(&'s Address),
    /// `ca.crt` lacks the certificate authority that signs the certificates for devices.
    CaRetired,
    /// `ca.crt` may lack the authority of the operator's own certificate, which a server presents for the host of the URL.
    OwnCertificate,
}

/// What ends a lockout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    ReplaceArchive,
    Resume,
    RedirectAddress,
    ReplaceCaFile,
    NewCredential,
    UseFormerFiles,
}

impl Cause<'_> {
    pub const fn code(self) -> &'static str {
        match self {
            Self::ArchiveLost => "archive_lost",
            Self::NeedsCredential => "needs_credential",
            Self::NeedsFormerFiles => "needs_former_files",
            Self::NeedsBackup => "needs_backup",
            Self::Suspended(_) => "suspended",
            Self::AddressLost(_) | Self::AddressMaybeLost(_) => "address_lost",
            Self::CaRetired => "ca_retired",
            Self::OwnCertificate => "own_certificate",
        }
    }

    pub const fn remedy(self) -> Remedy {
        match self {
            Self::ArchiveLost => Remedy::ReplaceArchive,
            Self::NeedsCredential | Self::NeedsBackup => Remedy::NewCredential,
            Self::NeedsFormerFiles => Remedy::UseFormerFiles,
            Self::Suspended(_) => Remedy::Resume,
            Self::AddressLost(_) | Self::AddressMaybeLost(_) => Remedy::RedirectAddress,
            Self::CaRetired | Self::OwnCertificate => Remedy::ReplaceCaFile,
        }
    }
}

/// All lockouts. It visits all repositories.
pub fn all(state: &State) -> impl Iterator<Item = Lockout<'_>> {
    archive::repositories(state).flat_map(|archive| of_archive(state, archive))
}

/// A credential no longer counts when the device has taken over its replacement. For the credential of the last backup, only another
/// backup shows that: an operator can have used the replacement to read.
pub fn of_archive<'s>(state: &'s State, archive: &'s Archive) -> Vec<Lockout<'s>> {
    let mut lockouts = Vec::new();
    if is_lost(state, archive) {
        return vec![Lockout { archive, credential: None, cause: Cause::ArchiveLost }];
    }
    let Some(repository) = archive.repository.as_deref().filter(|_| is_in_use(archive)) else { return lockouts };
    if repository.awaits_credential {
        lockouts.push(Lockout { archive, credential: None, cause: Cause::NeedsCredential });
    } else if repository.awaits_former_files {
        lockouts.push(Lockout { archive, credential: None, cause: Cause::NeedsFormerFiles });
    }
    for credential in &repository.credentials {
        // A credential that only restores may lie in a safe for years.
        let is_taken_over = |successor: &Credential| {
            !successor.access.can_add() || repository.files_of(successor).is_some_and(|it| it.last_used_at.is_some())
        };
        let causes = causes_of(state, archive, credential);
        let has_backed_up_last = repository.usage.backup_credential == Some(credential.id);
        if !causes.is_empty() && (has_backed_up_last || !replacements(repository, credential).any(is_taken_over)) {
            lockouts.extend(causes.into_iter().map(|cause| Lockout { archive, credential: Some(credential), cause }));
        }
    }
    let stops_backups = |lockout: &Lockout<'_>| lockout.credential.is_none_or(|credential| credential.access.can_add());
    if repository.awaits_backup && !lockouts.iter().any(stops_backups) {
        lockouts.push(Lockout { archive, credential: None, cause: Cause::NeedsBackup });
    }
    lockouts
}

/// A rollback and a failback change the last backup too, but to one that an earlier credential has made. A home that has restarted
/// does not know the credential. The first report of an adopted copy has an old backup. The home's clock sets the time of a backup,
/// so that time does not show whether the backup has followed the lockout.
pub(super) fn is_backup_of_valid_credential(repository: &Repository, usage: &Usage) -> bool {
    let has_used_its_files = !repository.awaits_credential && !repository.awaits_former_files;
    repository.writers().any(|writer| match usage.backup_credential {
        Some(id) => id == writer.id && (has_used_its_files || repository.usage != Usage::EMPTY),
        None => Some(writer.issued_at) < repository.last_backup_at && has_used_its_files,
    })
}

/// See [`Cause::ArchiveLost`].
pub fn is_lost(state: &State, archive: &Archive) -> bool {
    let Archive { id, device, destination, .. } = *archive;
    store_point::is_retired(state, archive.home.store_point)
        && archive.repository.as_ref().is_some_and(|repository| repository.has_writer())
        && archive.status != Status::Deleting
        && state.devices().get(device).is_some_and(|device| !device.deactivated)
        && state.archives().find(&(device, destination)).is_none_or(|other| other.id == id)
}

/// Why the files of a credential do not work. Each cause needs its own remedy.
pub fn causes_of<'s>(state: &'s State, archive: &Archive, credential: &Credential) -> Vec<Cause<'s>> {
    let mut causes = Vec::from_iter(credential.restriction.filter(|restriction| restriction.suspends()).map(Cause::Suspended));
    let files = archive.repository.as_ref().and_then(|repository| repository.files_of(credential));
    let former = addresses::former(state, archive.destination);
    if let Some(lost) = former.iter().find(|former| former.is_lost && former.may_be_in(credential, files)) {
        causes.push(if files.is_some() { Cause::AddressLost(&lost.address) } else { Cause::AddressMaybeLost(&lost.address) });
    }
    causes.extend(lack_of_trust(state, archive, credential, files));
    causes
}

fn lack_of_trust(
    state: &State,
    archive: &Archive,
    credential: &Credential,
    files: Option<&DeviceFiles>,
) -> Option<Cause<'static>> {
    let destination = state.destinations().get(archive.destination)?;
    let is_trusted = |certificate: &OwnCertificate| match files.map(|files| &files.own_issuers) {
        Some(issuers) if !issuers.is_empty() => issuers.contains(&certificate.issuer),
        _ => has_own_ca(destination, credential),
    };
    let may_get = |server: &Server, certificate: &OwnCertificate| match files {
        Some(files) => certificate.covers(&files.address) && addresses::leads_to(state, &files.address, server),
        None => addresses::of_time(destination, server, credential.issued_at).any(|address| certificate.covers(&address)),
    };
    let mut own = own_certificates::in_destination(state, destination.id);
    if own.any(|(server, certificate)| !is_trusted(certificate) && may_get(server, certificate)) {
        return Some(Cause::OwnCertificate);
    }
    let lacks_ca = files.map_or(0, |files| files.ca) < device_ca::oldest_accepted(state);
    (lacks_ca && files.is_none_or(|files| !gets_only_own_certificates(state, destination, &files.address)))
        .then_some(Cause::CaRetired)
}

fn gets_only_own_certificates(state: &State, destination: &Destination, address: &Address) -> bool {
    if own_certificates::in_destination(state, destination.id).next().is_none() {
        return false;
    }
    let has_own =
        |server: &Server| own_certificates::of(state, Machine::Server(server.id)).is_some_and(|own| own.covers(address));
    destination::servers(state, destination.id).filter(|server| addresses::leads_to(state, address, server)).all(has_own)
}

/// Whether the files of a credential have the present [`ca_certificate`](super::DestinationSettings::ca_certificate).
fn has_own_ca(destination: &Destination, credential: &Credential) -> bool {
    destination.restic.ca_certificate.is_some() && destination.restic_changes.ca_certificate <= Some(credential.issued_at)
}

/// Whether a device is expected to use the archive. A mirror that has taken over replaces its source.
pub fn is_in_use(archive: &Archive) -> bool {
    matches!(archive.status, Status::Creating | Status::Active) && !archive.was_replaced(archive.home.copy)
}

fn replacements<'r>(repository: &'r Repository, credential: &Credential) -> impl Iterator<Item = &'r Credential> {
    let id = Some(credential.id);
    repository.credentials.iter().filter(move |other| repository.files_of(other).is_some_and(|files| files.replaces == id))
}

/// The credential that a new one replaces: one of its kind that is locked out, and preferably has no replacement yet.
pub(super) fn replaced_by(state: &State, archive: &Archive, new: &Credential) -> Option<u32> {
    let repository = archive.repository.as_deref()?;
    let locked_out = of_archive(state, archive).into_iter().filter_map(|lockout| lockout.credential);
    let candidates = locked_out.filter(|old| old.id != new.id && old.access.can_add() == new.access.can_add());
    candidates.min_by_key(|old| replacements(repository, old).count()).map(|old| old.id)
}

/// The names of devices, sorted, and each once.
pub fn device_names(state: &State, devices: impl IntoIterator<Item = DeviceId>) -> Excerpt<String> {
    let name = |device: DeviceId| state.name_of(device.into()).unwrap_or_else(|| device.to_string());
    let names: BTreeSet<_> = devices.into_iter().map(name).collect();
    names.into_iter().collect()
}

/// The devices that have a credential which is expected to work.
pub fn with_credentials(state: &State) -> impl Iterator<Item = DeviceId> {
    let has_credential = |archive: &Archive| archive.repository.as_ref().is_some_and(|it| !it.credentials.is_empty());
    archive::repositories(state)
        .filter(move |archive| is_in_use(archive) && has_credential(archive))
        .map(|archive| archive.device)
}

/// The alert that lists the devices, if any is locked out.
pub fn firing_alert(state: &State) -> Option<&Alert> {
    state.alerts().find(&(Kind::DevicesLockedOut, ObjectRef::Cluster)).map(|alert| &**alert).filter(|alert| alert.is_firing())
}

pub(crate) fn alert_status(state: &State) -> AlertStatus {
    match all(state).next() {
        Some(_) => AlertStatus::Fires { reason: Reason::FilesInvalid, extent: Extent::Whole, inhibited_by: None },
        None => AlertStatus::Inactive,
    }
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ArchiveLost => f.write_str("the repository is lost"),
            Self::NeedsCredential => f.write_str("a new credential is needed"),
            Self::NeedsFormerFiles => f.write_str("the files from before the promotion are needed again"),
            Self::NeedsBackup => f.write_str("it has not backed up since it was locked out"),
            Self::Suspended(restriction) => write!(f, "the credential is {restriction}"),
            Self::AddressLost(address) => write!(f, "the URL names {address}, whose server is gone"),
            Self::AddressMaybeLost(address) => write!(f, "the URL may name {address}, whose server is gone"),
            Self::CaRetired => f.write_str("ca.crt lacks the present certificate authority"),
            Self::OwnCertificate => f.write_str("ca.crt may lack the authority of the certificate in [device_certificate]"),
        }
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ReplaceArchive => {
                "Promote its mirror, or attach its disk. Otherwise run `bursar credential add`, and `restic init`."
            }
            Self::Resume => "Check that no earlier backup is running, and run `bursar credential resume DEVICE`.",
            Self::RedirectAddress => "Let the address lead to another server of the destination, or issue new credentials.",
            Self::ReplaceCaFile => "Replace ca.crt on the devices, or issue new credentials.",
            Self::NewCredential => "Issue it with `bursar credential add`.",
            Self::UseFormerFiles => "Back up with those files, or issue new ones with `bursar credential add`.",
        })
    }
}
