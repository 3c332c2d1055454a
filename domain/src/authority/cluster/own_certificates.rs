//! The operator's own certificates, which machines read from files: `[api_certificate]` and `[device_certificate]`. Bursar cannot
//! renew them, but it knows when they expire, and which devices get them. From feature level 7 on.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    Event,
    certificates::{Certificate, Urgency},
};
use crate::{
    archive::DAY_MS,
    draft::Draft,
    hash::Hash,
    nouns::DestinationId,
    server::Server,
    state::State,
    text::{Address, Text},
    time::Timestamp,
    upgrade::Machine,
};

/// Clients of ACME renew 30 days before the expiry, which must raise no alert.
const WARNING_DAYS: u64 = 21;
const HOSTS_MAX: usize = 100;
const HOST_CHARACTERS_MAX: usize = 253;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnCertificate {
    /// Its DNS names. One can begin with `*.`.
    pub hosts: Vec<String>,
    /// Identifies the authority at the end of its chain, which clients must trust.
    pub issuer: Hash,
    pub expires_at: Timestamp,
}

impl OwnCertificate {
    /// The names come from a file, so they can be any text.
    pub fn new(hosts: &[String], issuer: Hash, expires_at: Timestamp) -> Self {
        let sanitize = |host: &String| Text::of_output(host, HOST_CHARACTERS_MAX).as_str().to_ascii_lowercase();
        Self { hosts: hosts.iter().take(HOSTS_MAX).map(sanitize).collect(), issuer, expires_at }
    }

    /// Whether a client that asks for the host of this address gets it.
    pub fn covers(&self, address: &Address) -> bool {
        let host = address.host().trim_end_matches('.').to_ascii_lowercase();
        let parent = host.split_once('.').map(|(_, parent)| parent);
        self.hosts.iter().any(|name| name.strip_prefix("*.").map_or(*name == host, |domain| Some(domain) == parent))
    }

    pub const fn urgency(&self, now: Timestamp) -> Option<Urgency> {
        if self.expires_at.since_ms(now) > WARNING_DAYS * DAY_MS { None } else { Urgency::of(self.expires_at, now) }
    }
}

/// Those of the machines that were not removed.
pub fn all(state: &State) -> impl Iterator<Item = (Machine, &OwnCertificate)> {
    let recorded = state.cluster().into_iter().flat_map(|cluster| &cluster.certificates.own);
    recorded
        .filter(|(machine, _)| Certificate::of(state, *machine).is_some())
        .map(|(machine, certificate)| (*machine, certificate))
}

pub fn of(state: &State, machine: Machine) -> Option<&OwnCertificate> {
    all(state).find(|(other, _)| *other == machine).map(|(_, certificate)| certificate)
}

pub(crate) fn in_destination(state: &State, destination: DestinationId) -> impl Iterator<Item = (&Server, &OwnCertificate)> {
    all(state).filter_map(move |(machine, certificate)| {
        let server = state.servers().get(machine.server()?).filter(|server| server.destination == destination)?;
        Some((&**server, certificate))
    })
}

pub(super) fn highest_urgency(state: &State, now: Timestamp) -> Option<Urgency> {
    all(state).map(|(_, certificate)| certificate).min_by_key(|certificate| certificate.expires_at)?.urgency(now)
}

pub(crate) fn record(draft: &mut Draft<'_>, machine: Machine, certificate: Option<&OwnCertificate>) {
    let certificate = certificate.map(|reported| OwnCertificate::new(&reported.hosts, reported.issuer, reported.expires_at));
    if of(draft.state(), machine) != certificate.as_ref() {
        draft.emit(Event::OwnCertificateReported { machine, certificate }.into());
    }
}

/// That is no change of the cluster's settings, so it does not affect `If-Match`.
pub(super) fn reported(state: &mut State, machine: Machine, certificate: Option<&OwnCertificate>) {
    let others = all(state).filter(|(other, _)| *other != machine);
    let own = others.chain(certificate.map(|it| (machine, it))).map(|(machine, it)| (machine, it.clone())).collect();
    if let Some(cluster) = state.cluster.as_mut().map(Arc::make_mut) {
        cluster.certificates.own = own;
    }
}
