//! Why the other copy of an archive does not prevent a loss.

use bursar_domain::{
    State, Timestamp,
    archive::Archive,
    destination,
    mirror::{self, Health, Phase, Scope, Settings},
    store_point,
};

use crate::{archives::CodedReason, destinations::Window, mirrors::copy_error};

pub(super) fn cause(state: &State, archive: &Archive, scope: Scope, now: Timestamp) -> CodedReason {
    let is_home_lost = archive.status.is_stored() && scope.contains(state, archive.home);
    match mirror::health(state, archive) {
        _ if archive.is_mirror() => CodedReason::new("home_unreadable", "only the mirror remains"),
        _ if !is_home_lost && archive.is_home_readable(state) && archive.damage.is_some() => {
            CodedReason::new("home_damaged", "the home is damaged")
        }
        _ if !is_home_lost => CodedReason::new("home_unreadable", "the home cannot be read, or is being rebuilt"),
        None => CodedReason::new("not_mirrored", "the archive is not mirrored"),
        Some(Health { mirror: Some(row), .. }) if scope.contains(state, row.home) => {
            CodedReason::new("same_place", "the mirror would be lost too")
        }
        Some(health) => obstacle(state, archive, health, now),
    }
}

/// What keeps a mirror from being in sync.
fn obstacle(state: &State, source: &Archive, health: Health<'_>, now: Timestamp) -> CodedReason {
    let settings = Settings::of(state, source.destination);
    let Some(row) = health.mirror else {
        let has_room = settings.is_some_and(|Settings { target, .. }| {
            let mut candidates = destination::servers(state, target).flat_map(|server| store_point::of_server(state, server.id));
            candidates.any(|candidate| store_point::check_target(state, candidate, target, source.size.bytes).is_ok())
        });
        return match (has_room, source.is_home_readable(state)) {
            (_, false) => CodedReason::new("home_unreadable", "the home cannot be read"),
            (false, true) => CodedReason::new("no_room", "no store point of the target is online and has room for the mirror"),
            (true, true) => CodedReason::new("copying", "the mirror is being placed"),
        };
    };
    let closed = settings.and_then(|settings| settings.schedule.window).filter(|window| !window.includes(now));
    if !store_point::is_readable(state, row.home.store_point) {
        CodedReason::new("mirror_offline", "the store point of the mirror is offline")
    } else if let Some(damage) = &row.damage {
        CodedReason::new("mirror_damaged", format!("the mirror is damaged: {damage}"))
    } else if let Some(error) = copy_error(row) {
        CodedReason::new("copy_failing", format!("the copying keeps failing: {error}"))
    } else if state.store_points().get(row.home.store_point).is_some_and(|holder| holder.is_full()) {
        CodedReason::new("no_room", "the store point of the mirror is full, or cannot be written")
    } else if !source.is_home_readable(state) {
        CodedReason::new("home_unreadable", "the home cannot be read")
    } else if let Some(window) = closed {
        CodedReason::new("outside_window", format!("the copying waits for the window {} UTC", Window::from(window)))
    } else if health.phase == Phase::Copying {
        CodedReason::new("copying", "the first copy has not finished")
    } else {
        CodedReason::new("behind", "the mirror is catching up")
    }
}
