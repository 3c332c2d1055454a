//! The balance plan of a destination. It has its own page, because each load runs the planner.

use bursar_wire::balance::{BalancePlan, PlannedUsage};

use super::{balancing, read};
use crate::{
    context::Context,
    error::Result,
    list::ROWS,
    pages::{archives, moves, storage::with_reason},
    view::{Bar, Cell, Facts, Page, Section, Table, Tone, capitalized, count, with_capital},
};

pub(super) async fn show(context: &Context) -> Result<Page> {
    let destination = read(context).await?;
    let mut plan: BalancePlan = context.read(format!("destinations/{}/balance", destination.id)).await?;
    plan.store_points.sort_by(|a, b| share(b).total_cmp(&share(a)));
    let spread = format!("{} % now, {} % after the planned moves", plan.spread_percent_before, plan.spread_percent_after);
    let facts = Facts::new()
        .fact("Destination", Cell::object("destination", destination.id, &destination.name))
        .fact("Balancing", balancing(&destination.balancing))
        .fact("Difference in usage", spread);
    let idle = plan.idle.as_ref().map(|idle| with_reason("No move starts now", &idle.detail));
    Ok(Page::new("Balance plan")
        .section(Section::untitled("plan").notice(Tone::Neutral, idle).facts(facts).text(moves::of_destination(destination.id)))
        .section(usage(context, &plan))
        .section(planned_moves(context, &plan))
        .section(rejected(context, &plan)))
}

fn usage(context: &Context, plan: &BalancePlan) -> Section {
    let (rows, more) = first_rows(context, &plan.store_points, 0, "store point");
    let bar = |row: &PlannedUsage| Bar::of_total(row.capacity_bytes.unwrap_or(u64::MAX)).part(Tone::Busy, row.bytes_before);
    let table = Table::of(rows, |row| row.store_point.id)
        .column("Store point", |row| Cell::from(&row.store_point).and(Cell::muted("on")).and(&row.server))
        .column("Usage", |row| Cell::bar(bar(row)))
        .minor()
        .column("Before", |row| Cell::size(row.bytes_before))
        .numeric()
        .column("After", |row| Cell::size(row.bytes_after))
        .numeric()
        .column("Capacity", |row| row.capacity_bytes.map(Cell::size))
        .numeric();
    Section::new("usage", "Store points, fullest first").table(table).text(more)
}

fn planned_moves(context: &Context, plan: &BalancePlan) -> Section {
    let (rows, more) = first_rows(context, &plan.moves, 0, "move");
    let table = Table::of(rows, |row| format!("{}-{}", row.archive.id, row.to.id))
        .column("Archive", |row| Cell::object("archive", row.archive.id, archives::title(row.archive.id)))
        .column("From", |row| &row.from)
        .column("To", |row| &row.to)
        .column("Size", |row| Cell::size(row.bytes))
        .numeric()
        .column("Reason", |row| capitalized(row.reason.as_str()))
        .column("Starts now", |row| Cell::yes_or_no(row.starts_now));
    let truncated = plan.truncated.then(|| Cell::muted("The plan has reached its maximum length. More moves may follow."));
    Section::new("planned-moves", "Planned moves").table(table).text(more).text(truncated)
}

fn rejected(context: &Context, plan: &BalancePlan) -> Section {
    let (rows, more) = first_rows(context, &plan.rejected, plan.unlisted_rejected, "candidate");
    // The same candidate can be rejected for several moves.
    let rows: Vec<_> = rows.iter().enumerate().collect();
    let table = Table::of(&rows, |(position, _)| *position)
        .column("Candidate", |(_, row)| &row.object)
        .column("Reason", |(_, row)| with_capital(&row.detail))
        .wraps();
    Section::new("rejected", "Rejected candidates").table(table).text(more)
}

/// The rows that fit on the page, and a note about the others. An export has all that the API lists.
fn first_rows<'r, T>(context: &Context, all: &'r [T], unlisted: u64, noun: &str) -> (&'r [T], Option<Cell>) {
    let shown = if context.exported_section().is_some() { all.len() } else { all.len().min(ROWS as usize) };
    let omitted = (all.len() - shown) as u64 + unlisted;
    (&all[..shown], (omitted > 0).then(|| Cell::muted(format!("And {}.", count(omitted, &format!("more {noun}"))))))
}

fn share(usage: &PlannedUsage) -> f64 {
    usage.capacity_bytes.map_or(0.0, |capacity| usage.bytes_before as f64 / capacity.max(1) as f64)
}
