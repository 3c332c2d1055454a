//! The certificate authority (CA) that devices trust. From feature level 7 on.
//!
//! restic does not follow the cross certificate of a CA that allows no intermediates. So a rotation keeps the former CA for devices:
//! each storage server gets a second certificate from it, which no machine accepts. An operator ends that.
//!
//! ```text
//! rotate-ca          machines: CA 1 ──> CA 2      devices: CA 1; new files have both
//! retire-device-ca                                devices: CA 2
//! ```

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

use super::{Cluster, Event, change, existing_cluster};
use crate::{
    archive,
    cursor::Epoch,
    decision::{Outcome, Reply},
    draft::Draft,
    hash::Hash,
    level::Level,
    nouns::ObjectRef,
    rejection::Rejection,
    repository,
    state::{Stamp, State},
    time::Timestamp,
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceTrust {
    /// `None` if devices get the same certificate as machines.
    pub kept: Option<KeptCa>,
    /// The CA that has followed the last retired one. Files from before its time lack it.
    pub required: Option<RequiredCa>,
}

/// A former CA that still signs the certificates for devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeptCa {
    pub number: u32,
    /// PEM.
    pub certificate: String,
    #[serde(with = "serde_bytes")]
    pub sealed_key: Vec<u8>,
    pub expires_at: Timestamp,
    /// The epoch of the rotation.
    pub epoch: Epoch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequiredCa {
    pub number: u32,
    /// See [`fingerprint`].
    pub fingerprint: Hash,
    /// The fingerprint of a later CA that a restore of the authority has lost. Any device may have only that one.
    pub lost_successor: Option<Hash>,
}

impl DeviceTrust {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Cluster {
    /// The certificates of the CAs that a client needs to verify any port, newest first, PEM.
    pub fn cas_for_clients(&self) -> String {
        let mut certificates: Vec<_> = self.trusted_cas().collect();
        if let Some(kept) = self.certificates.devices.kept.as_ref().filter(|kept| !certificates.contains(&&*kept.certificate)) {
            certificates.push(&kept.certificate);
        }
        certificates.concat()
    }
}

/// The hash of a certificate's encoding in DER.
pub fn fingerprint(pem: &str) -> Hash {
    let encoded: String = pem.lines().filter(|line| !line.starts_with("-----")).collect();
    Hash::of(&BASE64.decode(encoded.as_bytes()).unwrap_or_else(|_| encoded.into_bytes()))
}

fn required(state: &State) -> Option<RequiredCa> {
    state.cluster()?.certificates.devices.required
}

/// Files whose newest CA has a lower number do not work.
pub(crate) fn oldest_accepted(state: &State) -> u32 {
    required(state).map_or(0, |required| required.number)
}

/// The number of the CA with this fingerprint, if it is the required one.
pub(crate) fn required_number(state: &State, fingerprint: Hash) -> Option<u32> {
    required(state).filter(|required| required.fingerprint == fingerprint).map(|required| required.number)
}

/// Whether the files on any device have the present CA.
fn has_devices(state: &State) -> bool {
    archive::repositories(state).flat_map(|archive| &archive.repository).any(|repository| !repository.credentials.is_empty())
}

/// Call it before the CA is replaced.
pub(super) fn keep(draft: &mut Draft<'_>) {
    let state = draft.state();
    let is_first = state.cluster().is_some_and(|cluster| cluster.certificates.devices.kept.is_none());
    if state.level() >= Level::SEVENTH && is_first && has_devices(state) {
        draft.emit(Event::DeviceCaKept.into());
    }
}

pub(super) fn retire(draft: &mut Draft<'_>) -> Outcome {
    let cluster = existing_cluster(draft.state())?;
    if cluster.certificates.devices.kept.is_none() {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    // Until the rotation has ended, a server can still have its only certificate from the former CA.
    if cluster.certificates.overlap_since.is_some() {
        return Err(Rejection::RotationActive);
    }
    let successor = present(cluster);
    require(draft, successor);
    Ok(Reply::changed(ObjectRef::Cluster))
}

/// Learns from the CA that has signed a server's certificate for devices what a restored ledger lacks.
pub(crate) fn compare(draft: &mut Draft<'_>, authority: Hash) {
    let state = draft.state();
    let Some(cluster) = state.cluster().filter(|_| state.epoch() > Epoch::FIRST) else { return };
    let DeviceTrust { kept, required } = &cluster.certificates.devices;
    if kept.as_ref().is_some_and(|kept| kept.epoch == state.epoch() || fingerprint(&kept.certificate) == authority) {
        return;
    }
    let present = present(cluster);
    let is_former = cluster.certificates.former.iter().any(|former| fingerprint(&former.certificate) == authority);
    if authority == present.fingerprint {
        // A kept CA signs all certificates for devices, so it was retired, and devices may have dropped it.
        if kept.is_some() {
            require(draft, present);
        }
    } else if !is_former && required.is_none_or(|required| required.lost_successor != Some(authority)) {
        require(draft, RequiredCa { lost_successor: Some(authority), ..present });
    }
}

fn present(cluster: &Cluster) -> RequiredCa {
    RequiredCa { number: cluster.certificates.ca(), fingerprint: fingerprint(&cluster.ca_certificate), lost_successor: None }
}

fn require(draft: &mut Draft<'_>, successor: RequiredCa) {
    draft.emit(Event::DeviceCaRetired { successor }.into());
    draft.emit(Event::CertificateRenewalRequested { machine: None }.into());
}

pub(super) fn kept(state: &mut State, stamp: Stamp) {
    let epoch = state.epoch();
    change(state, stamp, |cluster| {
        cluster.certificates.devices.kept = Some(KeptCa {
            number: cluster.certificates.ca(),
            certificate: cluster.ca_certificate.clone(),
            sealed_key: cluster.sealed_ca_key.clone(),
            expires_at: cluster.ca_expires_at(),
            epoch,
        });
    });
}

pub(super) fn retired(state: &mut State, successor: RequiredCa, stamp: Stamp) {
    change(state, stamp, |cluster| cluster.certificates.devices = DeviceTrust { kept: None, required: Some(successor) });
    if successor.lost_successor.is_some() {
        repository::forget_cas(state);
    }
}
