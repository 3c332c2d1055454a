//! What the files on a device contain. They cannot be changed, because the device may be away for months.
//!
//! The ledger records them when it issues a credential, and corrects the record from the requests that servers report. For a
//! credential from before feature level 7, the first request is the first record.

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive},
    cluster::device_ca,
    draft::Draft,
    hash::Hash,
    ids::RepositoryName,
    level::Level,
    nouns::{ArchiveId, ServerId},
    state::State,
    text::Address,
    time::Timestamp,
};

use super::{Credential, Event, Repository, addresses, emit, find, lockout};

/// A later use of unchanged files is not worth a record within this time.
const USE_PRECISION_MS: u64 = 3_600_000;
const OWN_ISSUERS_MAX: usize = 4;

/// The files of one credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceFiles {
    /// The host and the port in the URL.
    pub address: Address,
    /// The number of the newest certificate authority of the cluster that the device trusts. 0 if it is not known.
    pub ca: u32,
    /// The [issuers](crate::cluster::own_certificates::OwnCertificate::issuer) of the operator's own certificates that the device
    /// has accepted, oldest first.
    pub own_issuers: Vec<Hash>,
    /// The credential that was locked out when this one was issued.
    pub replaces: Option<u32>,
    pub last_used_at: Option<Timestamp>,
}

/// A request that a server has received from a device, and that the home has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Use {
    pub repository: RepositoryName,
    /// See [`Credential::secret`].
    pub secret: Hash,
    pub address: Address,
    /// Whether the server knew at that time that no server has this address any more.
    pub address_was_lost: bool,
    pub certificate: Presented,
}

/// The certificate that a device has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Presented {
    /// The one for devices, with the [fingerprint](device_ca::fingerprint) of the certificate authority that has signed it.
    Cluster(Hash),
    /// With its issuer.
    Own(Hash),
    /// The one that machines get, or one that the server has replaced during the handshake.
    Unknown,
}

impl Repository {
    /// `None` for a credential from before feature level 7 that has not been used since.
    pub fn files_of(&self, credential: &Credential) -> Option<&DeviceFiles> {
        self.files.get(&credential.id)
    }
}

/// Records the files of a credential that has just been issued.
pub(super) fn record_issued(draft: &mut Draft<'_>, id: ArchiveId, credential: &Credential) {
    let state = draft.state();
    let Some((archive, _)) = find(state, id).filter(|_| state.level() >= Level::SEVENTH) else { return };
    let Some(address) = addresses::for_new_files(state, archive).as_deref().and_then(Address::of_url) else { return };
    let files = DeviceFiles {
        ca: state.cluster().map_or(0, |cluster| cluster.certificates.ca()),
        own_issuers: Vec::new(),
        replaces: lockout::replaced_by(state, archive, credential),
        last_used_at: None,
        address,
    };
    emit(draft, id, Event::FilesRecorded { credential: credential.id, files });
}

pub(super) fn record_use(draft: &mut Draft<'_>, server: ServerId, used: &Use) {
    let now = draft.now();
    let state = draft.state();
    let Some(destination) = state.servers().get(server).map(|server| server.destination) else { return };
    // The address comes from a device, so it can be any text.
    let Some(address) = Address::of_url(used.address.as_str()) else { return };
    let found = archive::with_repository_name(state, used.repository)
        .filter(|archive| archive.destination == destination)
        .find_map(|archive| Some((archive, with_secret(archive, used.secret)?)));
    let Some((archive, credential)) = found else { return };
    let Some(repository) = archive.repository.as_deref() else { return };
    let known = repository.files_of(credential);
    let mut files = known.cloned().unwrap_or(DeviceFiles {
        address: address.clone(),
        ca: 0,
        own_issuers: Vec::new(),
        replaces: None,
        last_used_at: None,
    });
    files.address = address.clone();
    match used.certificate {
        Presented::Cluster(signer) => files.ca = files.ca.max(device_ca::required_number(state, signer).unwrap_or(0)),
        Presented::Own(issuer) if !files.own_issuers.contains(&issuer) => files.own_issuers.push(issuer),
        Presented::Own(_) | Presented::Unknown => {}
    }
    if files.own_issuers.len() > OWN_ISSUERS_MAX {
        files.own_issuers.remove(0);
    }
    let is_recent = files.last_used_at.is_some_and(|at| now.since_ms(at) < USE_PRECISION_MS);
    let is_awaited = (repository.awaits_credential || repository.awaits_former_files) && credential.access.can_add();
    if known != Some(&files) || !is_recent || is_awaited {
        let id = archive.id;
        let event = Event::FilesRecorded { credential: credential.id, files: DeviceFiles { last_used_at: Some(now), ..files } };
        emit(draft, id, event);
    }
    if used.address_was_lost {
        addresses::confirm(draft, destination, &address);
    }
}

fn with_secret(archive: &Archive, secret: Hash) -> Option<&Credential> {
    archive.repository.as_ref()?.credentials.iter().find(|credential| credential.secret == secret)
}

/// Forgets which certificate authority each device has.
pub(crate) fn forget_cas(state: &mut State) {
    for id in archive::repositories(state).map(|archive| archive.id).collect::<Vec<_>>() {
        state.tables.change_archive(id, |archive| {
            let Some(repository) = &mut archive.repository else { return };
            let set_aside = repository.set_aside.iter_mut().filter_map(|kept| kept.files.as_mut());
            for files in repository.files.values_mut().chain(set_aside) {
                files.ca = 0;
            }
        });
    }
}

/// The valid credentials of all repositories, with their files.
pub(super) fn all(state: &State) -> impl Iterator<Item = (&Archive, &Credential, Option<&DeviceFiles>)> {
    archive::repositories(state).flat_map(|archive| {
        let repository = archive.repository.as_deref();
        let credentials = repository.into_iter().flat_map(|repository| &repository.credentials);
        credentials.map(move |credential| (archive, credential, repository.and_then(|it| it.files_of(credential))))
    })
}
