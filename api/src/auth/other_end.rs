//! Keeps the name and the addresses of a server from callers who see only the other copy of an archive. The two copies are at different sites.

use std::collections::BTreeSet;

use bursar_domain::{Actor, ArchiveId, Event, ObjectRef, Record, State, archive, mirror, text::Address};
use bursar_wire::{events::EventLine, protection::Exposure};
use serde_json::Value;

/// An error of the copying can name the server of either copy, also by an address that it no longer has. So a caller who may not see
/// all servers gets only the addresses of the visible ones with a copy.
pub(crate) fn hide_in_error(error: &mut String, state: &State, archive: ArchiveId, is_visible: impl Fn(ObjectRef) -> bool) {
    if state.servers().iter().all(|server| is_visible(server.id.into())) {
        return;
    }
    let device = state.archives().get(archive).map(|row| row.device);
    let copies = device.into_iter().flat_map(|id| archive::of_device(state, id).chain(archive::mirrors_of_device(state, id)));
    let mut known_hosts = BTreeSet::new();
    for server in copies.filter_map(|copy| state.servers().get(copy.home.server)).filter(|row| is_visible(row.id.into())) {
        let addresses = &server.facts.addresses;
        known_hosts.extend([&addresses.primary].into_iter().chain(&addresses.secondary).map(Address::host));
    }
    let hide = |word: &str| {
        let text = word.trim_matches(['(', ')', ':', ',', ';', '.']);
        match Address::parse("address", text) {
            Ok(address) if !known_hosts.contains(address.host()) => word.replace(text, "another server"),
            _ => word.to_owned(),
        }
    };
    *error = error.split(' ').map(hide).collect::<Vec<_>>().join(" ");
}

pub(crate) fn hide_in_exposure(exposure: &mut Exposure, state: &State, is_visible: impl Fn(ObjectRef) -> bool) {
    for loss in &mut exposure.losses {
        hide_in_error(&mut loss.cause.detail, state, ArchiveId(loss.archive), &is_visible);
    }
}

pub(crate) fn hide_in_event(line: &mut EventLine, record: &Record, state: &State, is_visible: impl Fn(ObjectRef) -> bool) {
    // The server of a source reports the progress of its mirror.
    if let Actor::Server(server) = record.actor
        && !is_visible(server.into())
    {
        line.actor.name = None;
    }
    let Event::Archive(archive::Event::Mirror { archive, event }) = &record.event else { return };
    match event {
        mirror::Event::LinkIssued { link } => {
            if link.pairing.as_ref().is_some_and(|pairing| !is_visible(pairing.partner.server.into()))
                && let Some(addresses) = line.data.pointer_mut("/event/link_issued/link/pairing/addresses")
            {
                *addresses = Value::Null;
            }
        }
        mirror::Event::Progressed { error: Some(_), .. } => {
            hide_in_error(&mut line.summary, state, *archive, &is_visible);
            if let Some(Value::String(error)) = line.data.pointer_mut("/event/progressed/error") {
                hide_in_error(error, state, *archive, &is_visible);
            }
        }
        _ => {}
    }
}
