//! Invariants of archives, moves and drains.

use std::collections::BTreeSet;

use crate::{
    archive::{self, Archive, Location, Status},
    archive_move::{Move, Reason, Stage},
    drain::{self, Storage},
    mirror,
    nouns::{DestinationId, ObjectRef},
    server,
    state::State,
    store_point, unknown_copy,
};

use super::Violation;

/// Pairs of a condition that must hold, and the problem if it does not.
type Checks<const N: usize> = [(bool, &'static str); N];

pub(super) fn check(state: &State, found: &mut Vec<Violation>) {
    let mut report = |object: ObjectRef, checks: &[(bool, &'static str)]| {
        found.extend(checks.iter().filter(|(holds, _)| !holds).map(|(_, problem)| Violation::Storage { object, problem }));
    };
    for archive in state.archives().iter() {
        report(archive.id.into(), &of_archive(state, archive));
    }
    let mut leftovers = BTreeSet::new();
    for row in state.moves().iter() {
        let Location { store_point, copy, .. } = row.leftover();
        let is_unique = row.cleanup.is_none() || store_point::is_retired(state, store_point) || leftovers.insert(copy);
        report(row.id.into(), &of_move(state, row));
        report(row.id.into(), &[(is_unique, "has the same leftover copy as another move")]);
    }
    for row in state.unknown_copies().iter() {
        let Location { store_point, copy, .. } = row.location;
        let checks = [
            (is_in(state, row.location, row.destination), "is outside its destination"),
            (!store_point::is_retired(state, store_point), "is on a retired store point"),
            (!unknown_copy::is_known(state, store_point, copy), "is known"),
        ];
        report(row.id.into(), &checks);
    }
    for drain in drain::running(state) {
        let is_draining = match drain.source {
            Storage::Server(id) => state.servers().get(id).is_some_and(|row| row.intent == server::Intent::Draining),
            Storage::StorePoint(id) => {
                state.store_points().get(id).is_some_and(|row| row.intent == store_point::Intent::Draining)
            }
        };
        report(drain.id.into(), &[(is_draining, "is running, but its source is not draining")]);
    }
}

/// The destination itself can have been removed after its store points were abandoned.
fn of_archive(state: &State, archive: &Archive) -> Checks<13> {
    let is_deactivated = state.devices().get(archive.device).map(|device| device.deactivated);
    let fits_device = match archive.status {
        Status::Creating => is_deactivated.is_some(),
        // The status of a mirror says whether it is wanted.
        Status::Active | Status::Expired { .. } if archive.is_mirror() => is_deactivated.is_some(),
        Status::Active => is_deactivated == Some(false),
        Status::Cold { .. } | Status::Expired { .. } => is_deactivated == Some(true),
        Status::Deleting | Status::Lost { .. } => true,
    };
    let is_own_move = |id| state.moves().get(id).is_some_and(|row| row.archive == archive.id && row.stage.is_active());
    let is_lost = matches!(archive.status, Status::Lost { .. });
    let source = archive.as_mirror.as_ref().and_then(|mirror| archive::with_guid(state, mirror.source));
    let has_mirror_as_source = source.is_some_and(|source| source.is_mirror() && source.hands_back().is_none());
    let failbacks = mirror::all_of(state, archive).filter(|row| row.hands_back().is_some()).count();
    let is_behind = archive.as_mirror.as_ref().is_some_and(|mirror| mirror.behind_since.is_some());
    [
        (is_in(state, archive.home, archive.destination), "has its home outside its destination"),
        (archive.home.copy.guid == archive.guid, "has a copy of another archive as its home"),
        (archive::with_guid(state, archive.guid).is_some_and(|found| found.id == archive.id), "shares its guid"),
        (fits_device, "has a status that contradicts its device"),
        (archive.moving.is_none_or(is_own_move), "refers to a move that does not move it"),
        (!is_lost || store_point::is_retired(state, archive.home.store_point), "is lost, but its store point exists"),
        (state.cluster().is_some_and(|cluster| cluster.ticket_key.is_some()), "has no key for its tickets"),
        (!has_mirror_as_source || archive.status == Status::Deleting, "is the mirror of a mirror"),
        (failbacks <= 1, "fails back from two mirrors"),
        (archive.hands_back().is_none() || is_behind, "counts as in sync during its failback"),
        (archive.hands_back() < Some(archive.fence(state)), "has a fence that its seal refuses"),
        (archive.link.as_ref().is_none_or(|issued| issued.link.own == archive.home), "has the link of another copy"),
        (archive.repair_until.is_none() || archive.damage.is_some(), "awaits a repair without damage"),
    ]
}

fn of_move(state: &State, row: &Move) -> Checks<5> {
    let (from, to) = (row.route.from, row.route.to);
    let archive = state.archives().get(row.archive);
    let is_moving =
        archive.is_some_and(|archive| archive.moving == Some(row.id) && archive.home == from && archive.status.is_stored());
    let is_new_copy =
        from.store_point != to.store_point && from.copy.guid == to.copy.guid && from.copy.generation < to.copy.generation;
    let is_finished =
        (!row.stage.is_active() && row.cleanup.is_none()) || store_point::is_retired(state, row.leftover().store_point);
    let is_cleanup_valid = match row.stage {
        Stage::Switched => row.cleanup.is_some(),
        Stage::Ended(_) => true,
        Stage::Planned | Stage::Copying | Stage::Verified { .. } | Stage::Cleaned => row.cleanup.is_none(),
    };
    [
        (is_in(state, from, row.destination) && is_in(state, to, row.destination), "leaves its destination"),
        (is_new_copy || row.reason == Reason::Recovery, "does not create a newer copy on another store point"),
        (row.stage.is_active() == is_moving, "contradicts its archive"),
        (is_cleanup_valid, "has a cleanup that contradicts its stage"),
        (
            is_finished || archive.is_none_or(|archive| archive.home.copy != row.leftover().copy),
            "has the home of its archive as its leftover copy",
        ),
    ]
}

/// Removed servers and store points keep their rows.
fn is_in(state: &State, location: Location, destination: DestinationId) -> bool {
    state.store_points().get(location.store_point).is_some_and(|row| row.server == location.server)
        && state.servers().get(location.server).is_some_and(|server| server.destination == destination)
}
