//! The addresses in the URLs of devices.
//!
//! A destination remembers an address that it has given up, for as long as the files of a device may name it. Its servers keep the
//! host in their certificates, so the URL works again as soon as the name leads to any of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive},
    destination::{self, Destination},
    draft::Draft,
    drain::{self, Storage},
    nouns::{DestinationId, ServerId},
    server::{Condition, Server},
    state::State,
    text::Address,
    time::Timestamp,
};

use super::{Credential, DestinationSettings, DeviceFiles, files, lockout};

/// An address that a destination or one of its servers has had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FormerAddress {
    pub address: Address,
    /// No credential that was issued earlier can name it.
    pub since: Timestamp,
    /// Whether its server is gone, and no request has arrived under it since.
    pub is_lost: bool,
}

impl FormerAddress {
    /// Files that are not known may name any address of their time.
    pub(super) fn may_be_in(&self, credential: &Credential, files: Option<&DeviceFiles>) -> bool {
        files.map_or(credential.issued_at >= self.since, |files| files.address == self.address)
    }
}

/// The address in the URL of a new credential: that of the destination, or else that of the home.
pub fn for_new_files(state: &State, archive: &Archive) -> Option<String> {
    if let Some(address) = &DestinationSettings::of(state, archive.destination).address {
        return Some(address.to_string());
    }
    as_written(state.servers().get(archive.home.server)?).into_iter().next()
}

/// The addresses under which devices reach a server, the preferred one first. All have a host that is in its certificate.
fn as_written(server: &Server) -> Vec<String> {
    let own = &server.facts.addresses;
    let hosts: Vec<_> = [&own.primary].into_iter().chain(&own.secondary).map(Address::host).collect();
    let device_port = server.device_address.iter().filter(|address| hosts.contains(&address.host())).map(Address::to_string);
    device_port.chain(hosts.iter().map(|host| format!("{host}:{}", own.ports.transfer))).collect()
}

pub(crate) fn of_server(server: &Server) -> impl Iterator<Item = Address> + use<> {
    as_written(server).into_iter().filter_map(|address| Address::of_url(&address))
}

pub(crate) fn former(state: &State, destination: DestinationId) -> &[FormerAddress] {
    state.destinations().get(destination).map_or(&[], |row| &row.former_addresses)
}

/// The addresses whose hosts each server of a destination needs in its certificate, beside its own. Those of a server that is being
/// retired are among them, so that its name can move before the server ends.
pub fn shared(state: &State, destination: DestinationId) -> Vec<Address> {
    let mut addresses = Vec::from_iter(DestinationSettings::of(state, destination).address.clone());
    addresses.extend(former(state, destination).iter().map(|former| former.address.clone()));
    for drain in drain::running(state).filter(|drain| drain.destination == destination && drain.options.retire) {
        if let Storage::Server(id) = drain.source {
            addresses.extend(state.servers().get(id).into_iter().flat_map(|server| of_server(server)));
        }
    }
    addresses
}

/// The repositories with a credential whose URL may name this server.
pub fn naming_server<'s>(state: &'s State, server: &Server) -> Vec<&'s Archive> {
    archive::repositories(state).filter(|archive| names_server(archive, server)).collect()
}

fn names_server(archive: &Archive, server: &Server) -> bool {
    let is_affected = archive.destination == server.destination && lockout::is_in_use(archive);
    let Some(repository) = archive.repository.as_deref().filter(|_| is_affected) else { return false };
    of_server(server).any(|address| {
        let own = FormerAddress { address, since: server.created.at, is_lost: false };
        repository.credentials.iter().any(|credential| own.may_be_in(credential, repository.files_of(credential)))
    })
}

pub(super) fn belongs_to(address: &Address, server: &Server) -> bool {
    of_server(server).any(|own| own == *address)
}

/// A name that no server of the destination has can lead to any of them.
pub(crate) fn leads_to(state: &State, address: &Address, server: &Server) -> bool {
    belongs_to(address, server) || !destination::servers(state, server.destination).any(|other| belongs_to(address, other))
}

/// The addresses under which a credential from this time may reach a server.
pub(super) fn of_time(destination: &Destination, server: &Server, issued_at: Timestamp) -> impl Iterator<Item = Address> {
    let present = destination.restic.address.iter().filter(move |_| destination.restic_changes.address <= Some(issued_at));
    let shared = destination.former_addresses.iter().map(|former| &former.address).chain(present).cloned();
    shared.chain(of_server(server).filter(move |_| server.created.at <= issued_at))
}

/// The addresses of some servers of a destination, with the time from which each can be in a URL.
fn of_servers(state: &State, destination: DestinationId, selects: impl Fn(&Server) -> bool) -> BTreeMap<Address, Timestamp> {
    let servers = destination::servers(state, destination).filter(|server| selects(server));
    servers.flat_map(|server| of_server(server).map(|address| (address, server.created.at))).collect()
}

/// Records the addresses that the decision has taken from a destination or from its servers. `given_up` are offline servers whose
/// archives were promoted: their addresses count as lost until they return.
pub(super) fn record_changes(draft: &mut Draft<'_>, destination: DestinationId, given_up: &BTreeSet<ServerId>) {
    let before = draft.base();
    let state = draft.state();
    let Some(row) = state.destinations().get(destination) else { return };
    let kept = of_servers(state, destination, |server| !given_up.contains(&server.id));
    let mut addresses = row.former_addresses.clone();
    for (address, since) in of_servers(before, destination, |_| true) {
        if !kept.contains_key(&address) && addresses.iter().all(|former| former.address != address) {
            addresses.push(FormerAddress { address, since, is_lost: true });
        }
    }
    // A name of the destination belongs to no machine, so it still leads to the servers.
    let replaced =
        DestinationSettings::of(before, destination).address.as_ref().filter(|old| Some(*old) != row.restic.address.as_ref());
    if let Some(address) = replaced.and_then(|address| Address::of_url(address.as_str()))
        && addresses.iter().all(|former| former.address != address)
    {
        addresses.push(FormerAddress { address, since: row.created.at, is_lost: false });
    }
    let reachable = of_servers(state, destination, |server| server.condition != Condition::Offline);
    addresses.retain(|former| !reachable.contains_key(&former.address) && is_named(state, destination, former));
    set(draft, destination, addresses);
}

fn is_named(state: &State, destination: DestinationId, former: &FormerAddress) -> bool {
    files::all(state)
        .any(|(archive, credential, files)| archive.destination == destination && former.may_be_in(credential, files))
}

/// A request has arrived under an address that was lost, so the other devices can reach it too.
pub(super) fn confirm(draft: &mut Draft<'_>, destination: DestinationId, address: &Address) {
    let mut addresses = former(draft.state(), destination).to_vec();
    for former in addresses.iter_mut().filter(|former| former.address == *address) {
        former.is_lost = false;
    }
    set(draft, destination, addresses);
}

fn set(draft: &mut Draft<'_>, destination: DestinationId, addresses: Vec<FormerAddress>) {
    if addresses != former(draft.state(), destination) {
        draft.emit(destination::Event::FormerAddressesSet { destination, addresses }.into());
    }
}

/// What servers need to know of the former addresses.
pub(crate) fn lost(addresses: &[FormerAddress]) -> Vec<Address> {
    addresses.iter().filter(|former| former.is_lost).map(|former| former.address.clone()).collect()
}
