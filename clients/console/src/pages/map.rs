//! Map: the sites with their authority nodes and destinations, and the mirrors between these.

mod authority;
mod storage;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use bursar_domain::Permission;
use bursar_wire::fleet_map::{FleetMap, FleetMapDetails, MapDestination};

use super::{moves, protection};
use crate::{
    context::Context,
    error::Result,
    routes::{Area, Route},
    view::{
        Cell, Page, Section, Tone, count,
        map::{Arrow, Map, Row},
    },
};
use storage::Painter;

pub(super) const PAGE: &str = "/map";
/// With more, those with faults are shown.
const DESTINATIONS_MAX: usize = 16;

pub(super) const AREA: Area = Area {
    routes: &[Route::new(PAGE, |context| Box::pin(show(context)))
        .needs(Permission::StorePointRead)
        .covers(&[("read_fleet_map", ""), ("read_protection", "protection")])],
    actions: &[],
};

async fn show(context: &Context) -> Result<Page> {
    let FleetMapDetails { map, unreachable_mirrors } = context.read_current("fleet-map").await?;
    let FleetMap { mut destinations, observed_absent } = map;
    destinations.sort_by_key(|row| Reverse((row.destination.state, !row.servers.is_empty())));
    let omitted = destinations.split_off(DESTINATIONS_MAX.min(destinations.len()));
    let faults = omitted.iter().filter(|row| row.destination.state.is_fault()).count();
    let more = Cell::link("/storage/destinations", count(omitted.len() as u64, "more destination"))
        .and((faults > 0).then(|| Cell::status(Tone::Warning, format!("{faults} with faults"))));
    destinations.sort_by_key(|row| row.destination.id);
    let moves = moves::active(context).await?;
    let map = self::map(context, &destinations, Painter::new(&moves, &unreachable_mirrors));

    let section = Section::untitled("map")
        .text(observed_absent.map(|reason| Cell::muted(format!("The free space is not available: {reason}"))))
        .markup(map.render(context))
        .text(map.rows.is_empty().then(|| Cell::muted("No destinations yet.")))
        .text((!omitted.is_empty()).then_some(more));
    Ok(Page::new("Map").section(section).optional_section(protection::summary(context).await?))
}

fn map(context: &Context, destinations: &[MapDestination], mut painter: Painter<'_>) -> Map {
    let with_nodes = context.status.iter().flat_map(|status| &status.members).map(|member| member.site);
    let sites: BTreeSet<_> = destinations.iter().map(|row| Some(row.site.id)).chain(with_nodes).collect();
    let (mut map, mut rows) = (Map::default(), BTreeMap::new());
    for site in sites {
        let at_site = || destinations.iter().filter(|row| Some(row.site.id) == site);
        map.rows.push(authority::site(context, site, at_site().next().map(|row| &row.site)));
        for row in at_site() {
            rows.insert(row.destination.id, map.rows.len());
            map.rows.push(Row::Destination(painter.destination(row)));
        }
    }
    let arrow = |row: &MapDestination| {
        let mirror = row.mirror.as_ref()?;
        Some(Arrow {
            from: rows[&row.destination.id],
            to: *rows.get(&mirror.target.id)?,
            tone: protection::tone(mirror.archives),
        })
    };
    map.arrows = destinations.iter().filter_map(arrow).collect();
    map
}
