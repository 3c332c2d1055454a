//! What the ledger knows about certificates: their expiry, requests to renew them, and the rotation of the certificate authority
//! (CA). The certificates of machines are only on the machines.
//!
//! A machine reports its certificate only if that differs from [`Certificate::of`], so one that has just joined writes nothing.

use std::{collections::BTreeSet, fmt, iter, mem};

use serde::{Deserialize, Serialize};

use super::{
    Cluster, Command, Event, change,
    device_ca::{self, DeviceTrust},
    existing_cluster,
    own_certificates::{self, OwnCertificate},
};
use crate::{
    alert,
    decision::{Outcome, Reply},
    draft::Draft,
    excerpt::Excerpt,
    nouns::{ObjectRef, ServerId},
    rejection::Rejection,
    state::{Stamp, State},
    time::Timestamp,
    upgrade::Machine,
};

/// The validity period of a machine's certificate, in milliseconds.
pub const LIFETIME_MS: u64 = 2 * 365 * DAY_MS;
/// The validity period of a CA, in milliseconds.
pub const CA_LIFETIME_MS: u64 = 10 * 365 * DAY_MS;
/// The number of former CAs by which clients can still verify the machines.
pub const FORMER_CAS_MAX: usize = 3;

const DAY_MS: u64 = 24 * 3_600_000;
/// A smaller difference from the expiry in the ledger is not worth a record.
const TOLERANCE_MS: u64 = 3_600_000;

/// The status of the CA, and of all certificates together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Certificates {
    /// How often the CA was replaced.
    pub rotations: u32,
    /// `None` if it follows from the creation of the cluster.
    pub ca_expires_at: Option<Timestamp>,
    /// Newest first, at most [`FORMER_CAS_MAX`].
    pub former: Vec<FormerCa>,
    /// The start of the rotation, while machines still trust the first of the former CAs.
    pub overlap_since: Option<Timestamp>,
    /// The result of the last check.
    pub expiring: Expiring,
    /// From feature level 7 on, like the field below.
    #[serde(default, skip_serializing_if = "DeviceTrust::is_default")]
    pub devices: DeviceTrust,
    /// Read them with [`own_certificates::all`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own: Vec<(Machine, OwnCertificate)>,
}

/// A CA that was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FormerCa {
    /// PEM.
    pub certificate: String,
    /// Its signature on the key of its successor, PEM.
    pub cross_certificate: String,
}

/// The certificate of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Certificate {
    /// The number of the CA that signed it, see [`Certificates::ca`].
    pub ca: u32,
    pub expires_at: Timestamp,
    /// Whether an administrator has requested a new one. A storage server then gets it even if its certificate is refused.
    pub renewal_requested: bool,
}

/// What expires soon.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expiring {
    /// The certificate of a machine that expires first.
    pub machines: Option<Urgency>,
    /// The CA, or the one that is kept for devices.
    pub ca: Option<Urgency>,
    /// The operator's own certificate that expires first. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<Urgency>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Urgency {
    /// It expires within 30 days.
    Soon,
    /// It expires within 7 days, or has expired.
    Imminent,
}

impl Urgency {
    /// `None` if more than 30 days are left.
    pub const fn of(expires_at: Timestamp, now: Timestamp) -> Option<Self> {
        match expires_at.since_ms(now).div_ceil(DAY_MS) {
            0..=7 => Some(Self::Imminent),
            8..=30 => Some(Self::Soon),
            _ => None,
        }
    }
}

impl Certificates {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The number of the CA that signs. The first one is 1.
    pub const fn ca(&self) -> u32 {
        self.rotations + 1
    }
}

impl Cluster {
    pub fn ca_expires_at(&self) -> Timestamp {
        self.certificates.ca_expires_at.unwrap_or(self.created.at.plus_ms(CA_LIFETIME_MS))
    }

    /// The certificates of the CA and the former ones, newest first, PEM.
    pub fn known_cas(&self) -> impl Iterator<Item = &str> {
        let former = self.certificates.former.iter().map(|former| former.certificate.as_str());
        iter::once(self.ca_certificate.as_str()).chain(former)
    }

    /// The certificates of the CAs that machines trust, newest first, PEM.
    pub fn trusted_cas(&self) -> impl Iterator<Item = &str> {
        self.known_cas().take(if self.certificates.overlap_since.is_some() { 2 } else { 1 })
    }

    /// The contents of a machine's certificate file: its new certificate and, after a rotation, the issuers. The cross certificates
    /// come first and in order, because verifiers try the issuers in turn and limit their attempts.
    pub fn certificate_chain(&self, mut certificate: String) -> String {
        let former = &self.certificates.former;
        if !former.is_empty() {
            certificate.extend(former.iter().map(|former| former.cross_certificate.as_str()).chain(self.known_cas()));
        }
        certificate
    }
}

impl Certificate {
    /// The certificate of a machine. `None` if the machine is unknown or was removed.
    pub fn of(state: &State, machine: Machine) -> Option<Self> {
        match machine {
            Machine::AuthorityNode(id) => {
                let node = state.authority_nodes().get(id).filter(|node| node.intent.is_present())?;
                Some(Self::recorded_or_first(node.certificate, node.created))
            }
            Machine::Server(id) => {
                let server = state.servers().get(id).filter(|server| server.is_present())?;
                Some(Self::recorded_or_first(server.certificate, server.created))
            }
        }
    }

    /// The certificates of all machines that were not removed, authority nodes first.
    pub fn all(state: &State) -> impl Iterator<Item = (Machine, Self)> {
        let nodes = state.authority_nodes().iter().map(|node| Machine::AuthorityNode(node.id));
        let servers = state.servers().iter().map(|server| Machine::Server(server.id));
        nodes.chain(servers).filter_map(move |machine| Some((machine, Self::of(state, machine)?)))
    }

    /// Whether it describes a certificate from the CA with this number and with this expiry, and none is requested.
    pub const fn matches(self, ca: u32, expires_at: Timestamp) -> bool {
        self.ca == ca && is_close(self.expires_at, expires_at) && !self.renewal_requested
    }

    /// The entry for a machine that is added now. `None` before the first rotation, because nothing else is assumed then.
    pub(crate) fn of_new_machine(state: &State, added: Stamp) -> Option<Self> {
        let ca = state.cluster()?.certificates.ca();
        (ca > 1).then(|| Self { ca, ..Self::recorded_or_first(None, added) })
    }

    /// Until a machine reports, it is assumed to have got a certificate from the first CA when it was added.
    fn recorded_or_first(recorded: Option<Self>, created: Stamp) -> Self {
        recorded.unwrap_or(Self { ca: 1, expires_at: created.at.plus_ms(LIFETIME_MS), renewal_requested: false })
    }
}

const fn is_close(one: Timestamp, other: Timestamp) -> bool {
    one.0.abs_diff(other.0) <= TOLERANCE_MS
}

/// The machines whose certificates are from a former CA.
pub fn with_former_ca(state: &State) -> impl Iterator<Item = Machine> {
    let current = state.cluster().map_or(1, |cluster| cluster.certificates.ca());
    Certificate::all(state).filter(move |(_, certificate)| certificate.ca != current).map(|(machine, _)| machine)
}

pub(super) fn request_renewal(draft: &mut Draft<'_>, machine: Option<Machine>) -> Outcome {
    let state = draft.state();
    let is_requested = match machine {
        Some(machine) => existing(state, machine)?.renewal_requested,
        None => Certificate::all(state).all(|(_, certificate)| certificate.renewal_requested),
    };
    if !is_requested {
        draft.emit(Event::CertificateRenewalRequested { machine }.into());
    }
    Ok(reply(draft))
}

pub(super) fn report(draft: &mut Draft<'_>, machine: Machine, ca: u32, expires_at: Timestamp) -> Outcome {
    if !existing(draft.state(), machine)?.matches(ca, expires_at) {
        draft.emit(Event::CertificateReported { machine, ca, expires_at }.into());
    }
    Ok(reply(draft))
}

/// The CA with the number `replaces` has signed the cross certificate.
pub(super) fn rotate(
    draft: &mut Draft<'_>,
    replaces: u32,
    ca_certificate: &str,
    cross_certificate: &str,
    sealed_ca_key: &[u8],
    expires_at: Timestamp,
) -> Outcome {
    let certificates = &existing_cluster(draft.state())?.certificates;
    if certificates.overlap_since.is_some() || certificates.ca() != replaces {
        return Err(Rejection::RotationActive);
    }
    device_ca::keep(draft);
    let event = Event::CaRotated {
        ca_certificate: ca_certificate.to_owned(),
        cross_certificate: cross_certificate.to_owned(),
        sealed_ca_key: sealed_ca_key.to_vec(),
        expires_at,
    };
    draft.emit(event.into());
    Ok(reply(draft))
}

/// An authority node cannot be left behind: it could not catch up with the ledger any more.
pub(super) fn retire(draft: &mut Draft<'_>, leave_behind: &BTreeSet<ServerId>) -> Outcome {
    let state = draft.state();
    if existing_cluster(state)?.certificates.overlap_since.is_some() {
        let is_named = |machine: &Machine| machine.server().is_some_and(|server| leave_behind.contains(&server));
        let by: Excerpt<_> = with_former_ca(state).filter(|machine| !is_named(machine)).map(ObjectRef::from).collect();
        if !by.is_empty() {
            return Err(Rejection::CaInUse { by });
        }
        let left_behind = with_former_ca(state).filter_map(Machine::server).collect();
        draft.emit(Event::CaRetired { left_behind }.into());
    }
    Ok(reply(draft))
}

/// Retires the former CA once no machine needs it, records what expires soon, and updates the alerts.
pub(super) fn check(draft: &mut Draft<'_>, ca_expires_at: Timestamp) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let cluster = existing_cluster(state)?;
    let is_complete = cluster.certificates.overlap_since.is_some() && with_former_ca(state).next().is_none();
    let first_expiry = Certificate::all(state).map(|(_, certificate)| certificate.expires_at).min();
    let first_ca_expiry =
        cluster.certificates.devices.kept.as_ref().map_or(ca_expires_at, |kept| kept.expires_at.min(ca_expires_at));
    let expiring = Expiring {
        machines: first_expiry.and_then(|at| Urgency::of(at, now)),
        ca: Urgency::of(first_ca_expiry, now),
        own: own_certificates::highest_urgency(state, now),
    };
    let has_changed = expiring != cluster.certificates.expiring || !is_close(cluster.ca_expires_at(), ca_expires_at);
    if is_complete {
        draft.emit(Event::CaRetired { left_behind: Vec::new() }.into());
    }
    if has_changed {
        draft.emit(Event::CertificatesChecked { ca_expires_at, expiring }.into());
        alert::certificates_changed(draft);
    }
    Ok(reply(draft))
}

fn existing(state: &State, machine: Machine) -> Result<Certificate, Rejection> {
    Certificate::of(state, machine).ok_or(Rejection::NotFound { object: machine.into() })
}

fn reply(draft: &Draft<'_>) -> Reply {
    if draft.is_empty() { Reply::unchanged(ObjectRef::Cluster) } else { Reply::changed(ObjectRef::Cluster) }
}

/// Marks the certificate of a machine for renewal, or those of all machines.
pub(super) fn renewal_requested(state: &mut State, only: Option<Machine>) {
    let marked: Vec<_> = Certificate::all(state).filter(|(machine, _)| only.is_none_or(|only| only == *machine)).collect();
    for (machine, certificate) in marked {
        record(state, machine, Certificate { renewal_requested: true, ..certificate });
    }
}

pub(super) fn reported(state: &mut State, machine: Machine, ca: u32, expires_at: Timestamp) {
    record(state, machine, Certificate { ca, expires_at, renewal_requested: false });
}

/// That is no change of the machine's settings, so it does not affect `If-Match`.
fn record(state: &mut State, machine: Machine, certificate: Certificate) {
    match machine {
        Machine::AuthorityNode(id) => state.tables.authority_nodes.change(id, |node| node.certificate = Some(certificate)),
        Machine::Server(id) => state.tables.change_server(id, |server| server.certificate = Some(certificate)),
    }
}

/// Makes the current CA a former one.
pub(super) fn rotated(
    state: &mut State,
    ca_certificate: &str,
    cross_certificate: &str,
    sealed_ca_key: &[u8],
    expires_at: Timestamp,
    stamp: Stamp,
) {
    change(state, stamp, |cluster| {
        let certificate = mem::replace(&mut cluster.ca_certificate, ca_certificate.to_owned());
        cluster.sealed_ca_key = sealed_ca_key.to_vec();
        let certificates = &mut cluster.certificates;
        certificates.former.insert(0, FormerCa { certificate, cross_certificate: cross_certificate.to_owned() });
        certificates.former.truncate(FORMER_CAS_MAX);
        certificates.rotations += 1;
        certificates.overlap_since = Some(stamp.at);
        certificates.ca_expires_at = Some(expires_at);
    });
}

pub(super) fn retired(state: &mut State, stamp: Stamp) {
    change(state, stamp, |cluster| cluster.certificates.overlap_since = None);
}

pub(super) fn checked(state: &mut State, ca_expires_at: Timestamp, expiring: Expiring, stamp: Stamp) {
    change(state, stamp, |cluster| {
        (cluster.certificates.ca_expires_at, cluster.certificates.expiring) = (Some(ca_expires_at), expiring);
    });
}

impl fmt::Display for Expiring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match (self.machines, self.ca) {
            (Some(_), Some(_)) => "certificates of machines and the certificate authority expire soon",
            (Some(_), None) => "certificates of machines expire soon",
            (None, Some(_)) => "the certificate authority expires soon",
            (None, None) if self.own.is_some() => "an own certificate expires soon",
            (None, None) => "no certificate expires soon",
        })
    }
}

pub(super) fn describe_command(command: &Command, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match command {
        Command::RenewCertificates { machine: Some(machine) } => write!(f, "renew the certificate of {machine}"),
        Command::RenewCertificates { machine: None } => f.write_str("renew all certificates"),
        Command::ReportCertificate { machine, .. } => write!(f, "report the certificate of {machine}"),
        Command::RotateCa { .. } => f.write_str("rotate the certificate authority"),
        Command::RetireCa { .. } => f.write_str("retire the former certificate authority"),
        Command::RetireDeviceCa => f.write_str("retire the certificate authority that is kept for devices"),
        Command::ReportOwnCertificate { node, .. } => write!(f, "report the own certificate of {node}"),
        Command::CheckCertificates { .. } => f.write_str("check the certificates"),
        _ => unreachable!("only commands about certificates are dispatched here"),
    }
}

pub(super) fn describe_event(event: &Event, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match event {
        Event::CertificateRenewalRequested { machine: Some(machine) } => write!(f, "new certificate requested for {machine}"),
        Event::CertificateRenewalRequested { machine: None } => f.write_str("new certificates requested for all machines"),
        Event::CertificateReported { machine, ca, expires_at } => {
            write!(f, "{machine} has a certificate from certificate authority {ca} until {expires_at}")
        }
        Event::CaRotated { expires_at, .. } => write!(f, "new certificate authority, valid until {expires_at}"),
        Event::CaRetired { left_behind } if left_behind.is_empty() => f.write_str("former certificate authority retired"),
        Event::CaRetired { left_behind } => {
            write!(f, "former certificate authority retired, left behind: {}", left_behind.iter().collect::<Excerpt<_>>())
        }
        Event::DeviceCaKept => f.write_str("certificate authority kept for devices"),
        Event::DeviceCaRetired { successor } => write!(f, "devices must trust certificate authority {}", successor.number),
        Event::OwnCertificateReported { machine, certificate: None } => write!(f, "{machine} has no own certificate"),
        Event::OwnCertificateReported { machine, certificate: Some(certificate) } => {
            write!(f, "{machine} has an own certificate until {}", certificate.expires_at)
        }
        Event::CertificatesChecked { expiring, .. } => write!(f, "{expiring}"),
        _ => unreachable!("only events about certificates are dispatched here"),
    }
}
