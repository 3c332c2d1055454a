//! A destination on the map, with as much detail as there is room for.
//!
//! A few servers or store points are boxes with names. Many are tiles, and only those with faults are named.

use std::cmp::Reverse;

use bursar_wire::{
    archives::ArchiveLocation,
    fleet_map::{DETAILED_SERVERS_MAX, MapDestination, MapItem, MapServer, MapState, UnreachableMirrors},
    moves::Move,
    sizes,
};

use crate::{
    pages::{moves, protection, storage::Space},
    view::{
        Cell, Tone, capitalized, count,
        map::{self, Place, Tile},
    },
};

/// The store points of a server that are shown with their names.
const NAMED_STORE_POINTS_MAX: u64 = 4;
/// The faults and the moves that a destination or a server lists.
const NOTES_MAX: usize = 3;
/// The room on a map, in tiles. It keeps the first load below 100 kB.
const ROOM: usize = 1_200;
/// The HTML of a server's box, and that of a move, is about as long as that of so many tiles.
const BOX_ROOM: usize = 70;
const MOVE_ROOM: usize = 25;

pub(super) struct Painter<'m> {
    moves: &'m [Move],
    unreachable: &'m [UnreachableMirrors],
    room: usize,
}

impl<'m> Painter<'m> {
    pub(super) const fn new(moves: &'m [Move], unreachable: &'m [UnreachableMirrors]) -> Self {
        Self { moves, unreachable, room: ROOM }
    }

    pub(super) fn destination(&mut self, MapDestination { destination, mirror, servers, .. }: &MapDestination) -> Place {
        let mut place = place("destination", destination);
        place.summary = Space::of_sum(destination.space).map(Space::summary).unwrap_or_default();
        let unreachable = self.unreachable.iter().find(|row| row.destination == destination.id).map_or(0, |row| row.archives);
        place.notes.extend(mirror.as_ref().map(|mirror| {
            Cell::text("Mirrored to").and(&mirror.target).and(protection::summary_of_mirrors(mirror.archives, unreachable))
        }));
        if servers.is_empty() {
            place.summary = Cell::muted("No servers");
        } else if servers.len() <= DETAILED_SERVERS_MAX && self.take(servers.len() * BOX_ROOM) {
            place.parts = servers.iter().map(server).collect();
        } else {
            if self.take(servers.len()) {
                place.tiles = servers.iter().map(|row| tile(&row.server)).collect();
            }
            place.notes.push(Cell::muted(count(servers.len() as u64, "server")));
            place.notes.extend(faults(servers));
        }
        place.notes.extend(self.moves(destination.id));
        place
    }

    fn moves(&mut self, destination: u64) -> Vec<Cell> {
        let all: Vec<_> = self.moves.iter().filter(|row| row.destination == destination).collect();
        let arrow = |row: &&Move| {
            moves::link(row)
                .and(Cell::muted(disk(&row.from)))
                .and(map::transfer(row.copied_bytes, row.bytes))
                .and(Cell::muted(disk(&row.to)))
        };
        let mut notes: Vec<_> = all.iter().take(NOTES_MAX).take_while(|_| self.take(MOVE_ROOM)).map(arrow).collect();
        notes.extend((all.len() > notes.len()).then(|| Cell::link(moves::active_url(), "More moves")));
        notes
    }

    fn take(&mut self, room: usize) -> bool {
        self.room.checked_sub(room).map(|left| self.room = left).is_some()
    }
}

fn disk(location: &ArchiveLocation) -> String {
    [&location.server_name, &location.store_point_name].map(|name| name.as_deref().unwrap_or("removed")).join(" / ")
}

fn server(MapServer { server, store_points }: &MapServer) -> Place {
    let mut place = place("server", server);
    let all = server.space.store_points;
    // The state of a server explains that of its store points.
    let has_own_faults = server.state == MapState::Degraded;
    if all == 0 {
        place.summary = Cell::muted("No store points");
    } else if server.state == MapState::Offline {
        place.summary = Cell::muted(count(all, "store point"));
    } else if all <= NAMED_STORE_POINTS_MAX {
        place.fill = None;
        place.parts = store_points.iter().map(store_point).collect();
    } else {
        place.tiles = store_points.iter().map(tile).collect();
        let shown = if all > store_points.len() as u64 { format!("{} of ", store_points.len()) } else { String::new() };
        place.notes.push(Cell::muted(format!("{shown}{}", count(all, "store point"))));
        let faulty = store_points.iter().filter(|item| has_own_faults && item.state.is_fault());
        place.notes.extend(faulty.take(NOTES_MAX).map(|item| title("store_point", item)));
    }
    place
}

fn store_point(item: &MapItem) -> Place {
    let free = Space::of_sum(item.space).map(|space| Cell::muted(format!("{} free", sizes::display(space.free_bytes))));
    Place { summary: free.unwrap_or_default(), ..place("store_point", item) }
}

/// The worst servers, each with its worst store point.
fn faults(servers: &[MapServer]) -> Vec<Cell> {
    let mut faulty: Vec<_> = servers.iter().filter(|row| row.server.state.is_fault()).collect();
    faulty.sort_by_key(|row| Reverse(row.server.state));
    let note = |MapServer { server, store_points }: &MapServer| match store_points.first() {
        Some(item) if server.state == MapState::Degraded => {
            Cell::object("server", server.id, &server.name).and("/").and(title("store_point", item))
        }
        _ => title("server", server),
    };
    let omitted = faulty.len().saturating_sub(NOTES_MAX) as u64;
    let more = (omitted > 0).then(|| Cell::link("/storage/servers", format!("{} with faults", count(omitted, "more server"))));
    faulty.into_iter().take(NOTES_MAX).map(note).chain(more).collect()
}

fn place(kind: &str, item: &MapItem) -> Place {
    Place {
        title: title(kind, item),
        fault: item.state.is_fault().then(|| tone(item.state)),
        fill: Space::of_sum(item.space).map(Space::bar),
        ..Place::default()
    }
}

/// What works has no mark, so that the faults stand out.
fn title(kind: &str, item: &MapItem) -> Cell {
    let mark = (item.state != MapState::Online).then(|| Cell::status(tone(item.state), capitalized(item.state.as_str())));
    Cell::object(kind, item.id, &item.name).and(mark)
}

fn tile(MapItem { state, space, .. }: &MapItem) -> Tile {
    let used = u128::from(space.total_bytes.saturating_sub(space.free_bytes)) * 100 / u128::from(space.total_bytes.max(1));
    if state.is_fault() { (tone(*state), 100) } else { (tone(*state), used as u64) }
}

const fn tone(state: MapState) -> Tone {
    match state {
        MapState::Online | MapState::Starting | MapState::Draining => Tone::Busy,
        MapState::Maintenance => Tone::Neutral,
        MapState::LowSpace | MapState::Degraded => Tone::Warning,
        MapState::Full => Tone::Bad,
        MapState::Offline => Tone::Offline,
    }
}

#[cfg(test)]
mod tests {
    use bursar_wire::{capacity::DiskSpace, objects::NamedObject};

    use super::*;

    fn destination(servers: u64, offline: u64) -> MapDestination {
        let item = |id, state| MapItem { id, name: format!("store-{id}"), state, space: DiskSpace::default() };
        let state = |id| if id < offline { MapState::Offline } else { MapState::Online };
        MapDestination {
            destination: item(1, MapState::Online),
            site: NamedObject { kind: "site".into(), id: 1, name: None },
            mirror: None,
            servers: (0..servers).map(|id| MapServer { server: item(id, state(id)), store_points: Vec::new() }).collect(),
        }
    }

    #[test]
    fn detail_shrinks_with_the_number_of_servers_but_faults_stay() {
        let detail = |servers, offline| {
            let place = Painter::new(&[], &[]).destination(&destination(servers, offline));
            (place.parts.len(), place.tiles.len(), place.notes.len())
        };
        assert_eq!([detail(8, 1), detail(500, 2), detail(5_000, 100)], [(8, 0, 0), (0, 500, 3), (0, 0, 5)]);
    }
}
