//! The free space of the fullest destinations.

use bursar_domain::Permission;
use bursar_wire::capacity::{Capacity, DestinationCapacity, DiskSpace};

use super::ROWS;
use crate::{
    context::Context,
    error::Result,
    pages::storage::Space,
    view::{Bar, Cell, Section, Table, count},
};

pub(super) async fn section(context: &Context) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) || !context.has_quorum {
        return Ok(None);
    }
    let Capacity { total, mut destinations, observed_absent } = context.read_current("capacity").await?;
    if destinations.is_empty() {
        return Ok(None);
    }
    let section = Section::new("capacity", "Free space");
    if let Some(reason) = observed_absent {
        return Ok(Some(section.text(Cell::muted(format!("Not available: {reason}")))));
    }
    let all = destinations.len();
    destinations.sort_by(|a, b| free_share(a.space).total_cmp(&free_share(b.space)));
    if context.exported_section().is_none() {
        destinations.truncate(ROWS);
    }
    let sum = (all > 1).then(|| Cell::text(format!("{}:", count(all as u64, "destination"))).and(free(total)));
    let selection = (all > ROWS).then(|| Cell::muted(format!("The chart shows the {ROWS} fullest.")));
    let bars = destinations.iter().map(|destination| (name(destination), bar(destination.space), free(destination.space)));
    Ok(Some(section.text(Cell::from(sum).line(selection)).chart(bars.collect(), table(&destinations))))
}

fn table(destinations: &[DestinationCapacity]) -> Table {
    Table::of(destinations, |destination| destination.id)
        .column("Destination", name)
        .column("Free", |destination| Cell::size(destination.space.free_bytes))
        .numeric()
        .column("Size", |destination| Cell::size(destination.space.total_bytes))
        .numeric()
        .column("Archives", |destination| Cell::size(destination.space.used_bytes))
        .numeric()
        .column("Store points", |destination| Cell::number(destination.space.store_points))
        .numeric()
        .column("Not counted", |destination| Cell::number(destination.space.store_points_omitted))
        .numeric()
        .into()
}

fn name(destination: &DestinationCapacity) -> Cell {
    Cell::object("destination", destination.id, &destination.name)
}

fn free_share(space: DiskSpace) -> f64 {
    space.free_bytes as f64 / space.total_bytes.max(1) as f64
}

fn bar(sum: DiskSpace) -> Bar {
    Space::of_sum(sum).map_or(Bar::of_total(0), Space::bar)
}

fn free(sum: DiskSpace) -> Cell {
    Space::of_sum(sum).map_or_else(|| Cell::muted("Unknown"), Space::summary)
}
