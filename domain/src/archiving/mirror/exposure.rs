//! What devices would lose if a disk, a server, a destination or a site were lost now.
//!
//! It goes by the last reports of the servers. A copy that is not readable now counts as lost.

use crate::{
    archive::{self, Archive, Damage, Location},
    nouns::{DestinationId, ServerId, SiteId, StorePointId},
    plan::capacity,
    state::State,
    store_point,
    time::Timestamp,
};

use super::{is_being_filled, promotable, source_of};

/// What is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    StorePoint(StorePointId),
    Server(ServerId),
    Destination(DestinationId),
    Site(SiteId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loss<'s> {
    /// A mirror only if the record of its source is gone.
    pub archive: &'s Archive,
    pub extent: Extent,
    /// An estimate from the sizes of the two copies.
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// No complete copy remains.
    All,
    /// The mirror lacks what has arrived since this time.
    Since(Timestamp),
    /// This many objects are damaged in the copy that remains.
    Objects(u64),
}

impl Scope {
    pub fn store_points(self, state: &State) -> Vec<StorePointId> {
        let of_destination = |id| capacity::store_points(state, id).map(|row| row.id);
        match self {
            Self::StorePoint(id) => vec![id],
            Self::Server(id) => store_point::of_server(state, id).map(|row| row.id).collect(),
            Self::Destination(id) => of_destination(id).collect(),
            Self::Site(id) => {
                state.destinations().iter().filter(|row| row.site == id).flat_map(|row| of_destination(row.id)).collect()
            }
        }
    }

    pub fn contains(self, state: &State, location: Location) -> bool {
        let destination = || state.destinations().get(state.servers().get(location.server)?.destination);
        match self {
            Self::StorePoint(id) => location.store_point == id,
            Self::Server(id) => location.server == id,
            Self::Destination(id) => destination().is_some_and(|row| row.id == id),
            Self::Site(id) => destination().is_some_and(|row| row.site == id),
        }
    }
}

/// Each archive appears once at most. It visits all archives in the scope.
pub fn losses(state: &State, scope: Scope) -> impl Iterator<Item = Loss<'_>> {
    let held = scope.store_points(state).into_iter().flat_map(|id| archive::on_store_point(state, id));
    held.filter(|archive| archive.status.is_stored()).filter_map(move |archive| {
        if archive.is_mirror() { loss_of_mirror(state, archive, scope) } else { loss_of_source(state, archive, scope) }
    })
}

/// What a device loses if the home of its archive is lost, and the mirror is promoted.
pub fn loss_of_home<'s>(state: &'s State, archive: &'s Archive) -> Option<Loss<'s>> {
    loss_of_source(state, archive, Scope::StorePoint(archive.home.store_point))
}

fn survives(state: &State, archive: &Archive, scope: Scope) -> bool {
    archive.is_available(state) && !is_being_filled(state, archive) && !scope.contains(state, archive.home)
}

fn loss_of_source<'s>(state: &'s State, source: &'s Archive, scope: Scope) -> Option<Loss<'s>> {
    if source.was_replaced(source.home.copy) {
        return None;
    }
    let remaining = promotable(state, source).filter(|row| survives(state, row, scope));
    let Some((row, mirror)) = remaining.and_then(|row| Some((row, row.as_mirror.as_deref().filter(|it| it.is_complete)?))) else {
        return Some(all_of(source));
    };
    match mirror.behind_since {
        Some(since) => Some(Loss {
            archive: source,
            extent: Extent::Since(since),
            bytes: live_bytes(source).saturating_sub(live_bytes(row)),
        }),
        None => damage_of(source, row),
    }
}

fn loss_of_mirror<'s>(state: &'s State, mirror: &'s Archive, scope: Scope) -> Option<Loss<'s>> {
    let Some(source) = source_of(state, mirror) else { return Some(all_of(mirror)) };
    let is_counted_with_source = source.status.is_stored() && scope.contains(state, source.home);
    if is_counted_with_source || promotable(state, source).is_none_or(|best| best.id != mirror.id) {
        None
    } else if survives(state, source, scope) {
        damage_of(source, source)
    } else {
        Some(all_of(source))
    }
}

fn all_of(archive: &Archive) -> Loss<'_> {
    Loss { archive, extent: Extent::All, bytes: live_bytes(archive) }
}

fn damage_of<'s>(archive: &'s Archive, remaining: &Archive) -> Option<Loss<'s>> {
    let Some(Damage::Objects { count, .. }) = remaining.damage else { return None };
    let bytes = (remaining.size.bytes / remaining.size.objects.max(1)).saturating_mul(count);
    Some(Loss { archive, extent: Extent::Objects(count), bytes })
}

/// Without the trash and the restore points, whose periods differ between the two copies.
fn live_bytes(archive: &Archive) -> u64 {
    let past = archive.repository.as_ref().map_or(0, |it| it.usage.trash_bytes.saturating_add(it.restore_points.kept.bytes));
    archive.size.bytes.saturating_sub(past)
}
