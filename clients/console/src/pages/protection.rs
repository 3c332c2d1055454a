//! How well mirrors protect the archives, and what devices would lose with a disk, a server, a destination or a site.

use bursar_domain::Permission;
use bursar_wire::{
    durations,
    protection::{Exposure, LossExtent, LossTotals, MirrorCounts, PlaceAtRisk, Protection, ProtectionDetails},
};

use super::archives;
use crate::{
    context::Context,
    error::Result,
    url::Url,
    view::{Cell, Facts, Section, Table, Tone, count, with_capital},
};

/// The most places or devices that a section shows.
const ROWS: usize = 10;

pub(super) async fn of_fleet(context: &Context) -> Result<Option<ProtectionDetails>> {
    read(context, Url::new("protection")).await
}

/// The summary of the fleet, for the map.
pub(super) async fn summary(context: &Context) -> Result<Option<Section>> {
    let Some(ProtectionDetails { protection, unreachable_mirrors }) = of_fleet(context).await? else { return Ok(None) };
    let Protection { archives, mut places, unlisted_places, .. } = protection;
    let omitted = truncate(context, &mut places, unlisted_places, "more place");
    let table = Table::of(&places, |PlaceAtRisk { place, .. }| format!("{}-{}", place.kind, place.id))
        .column("If lost", |row| Cell::from(&row.place).and(Cell::muted(&row.place.kind)))
        .column("Devices that lose data", |row| Cell::number(row.totals.devices))
        .numeric()
        .column("Devices that lose all", |row| Cell::number(row.totals.devices_losing_all))
        .numeric()
        .minor()
        .column("Size", |row| Cell::size(row.totals.bytes))
        .numeric()
        .when_empty("No archive is stored yet.");
    Ok(Some(
        Section::new("protection", "Protection").facts(facts(archives, unreachable_mirrors, true)).table(table).text(omitted),
    ))
}

/// What would be lost with an object, for its page. `kind` is a parameter of the API.
pub(super) async fn of_object(context: &Context, kind: &str, id: u64) -> Result<Option<Section>> {
    let details = read(context, Url::new("protection").with(kind, id)).await?;
    let Some(ProtectionDetails { protection, unreachable_mirrors }) = details else { return Ok(None) };
    let Protection { archives, mirrors, exposure: Some(exposure), .. } = protection else { return Ok(None) };
    let Exposure { totals, mut losses, unlisted_losses } = exposure;
    let held = (mirrors.archives > 0).then(|| match kind {
        "site" => Cell::text(archives::amount(mirrors)),
        _ => Cell::link(archives::mirrors_url(&format!("{kind}={id}")), archives::amount(mirrors)),
    });
    let facts = facts(archives, unreachable_mirrors, false)
        .fact("Mirrors stored here", held)
        .fact("If it were lost now", verdict(totals));
    let section = Section::new("protection", "Protection").facts(facts);
    if losses.is_empty() {
        return Ok(Some(section));
    }
    let omitted = truncate(context, &mut losses, unlisted_losses, "more archive");
    let table = Table::of(&losses, |row| row.archive)
        .column("Device", |row| archives::named("device", row.device, row.device_name.as_ref()))
        .column("Archive", |row| Cell::object("archive", row.archive, archives::title(row.archive)))
        .minor()
        .column("Would lose", |row| match (&row.loss.since, row.loss.extent) {
            (Some(since), _) => Cell::text("Changes since").and(Cell::time(since)),
            (None, LossExtent::Objects) => Cell::text(count(row.loss.objects.unwrap_or_default(), "damaged object")),
            (None, _) => Cell::text("All backups"),
        })
        .column("Size", |row| Cell::size(row.loss.bytes))
        .numeric()
        .column("Cause", |row| with_capital(&row.cause.detail))
        .wraps()
        .minor();
    Ok(Some(section.table(table).text(omitted)))
}

/// `None` if the user can see no archive and no mirror there.
async fn read(context: &Context, url: Url) -> Result<Option<ProtectionDetails>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    match context.read::<ProtectionDetails>(url).await {
        // The user may have the permission only at another place.
        Err(error) if error.status == 404 => Ok(None),
        read => Ok(Some(read?).filter(|it| it.protection.archives.total() + it.protection.mirrors.archives > 0)),
    }
}

/// Returns a note on the rows that are not shown. An export has all that the API lists.
fn truncate<T>(context: &Context, rows: &mut Vec<T>, unlisted: u64, noun: &str) -> Option<Cell> {
    let omitted = if context.exported_section().is_none() { rows.drain(ROWS.min(rows.len())..).count() as u64 } else { 0 };
    (omitted + unlisted > 0)
        .then(|| Cell::muted(format!("And {}: see", count(omitted + unlisted, noun))).and(Cell::code("bursar protection")))
}

/// The lists of archives take one condition, so only the numbers of the whole fleet have links.
fn facts(counts: MirrorCounts, unreachable: u64, has_links: bool) -> Facts {
    let rows = [
        ("In sync", counts.in_sync, Tone::Good, "mirror=in_sync"),
        ("Copying", counts.copying, Tone::Busy, "mirror=copying"),
        ("Behind", counts.behind.saturating_sub(unreachable), Tone::Warning, "mirror=behind"),
        ("Mirror unreachable", unreachable, Tone::Warning, "mirror=behind"),
        ("Mirror damaged", counts.damaged, Tone::Bad, "mirror=damaged"),
        ("Not mirrored", counts.not_mirrored, Tone::Neutral, "mirror=none"),
        ("Home unreadable", counts.home_unreadable, Tone::Bad, "home_unreadable=true"),
    ];
    let facts =
        rows.into_iter().filter(|(_, number, ..)| *number > 0).fold(Facts::new(), |facts, (label, number, tone, filter)| {
            let link = has_links.then(|| Cell::link(Url::new(archives::LIST).with("filter", filter), "Show"));
            facts.fact(label, Cell::status(tone, count(number, "archive")).and(link))
        });
    facts.fact("Greatest lag", (counts.greatest_lag_seconds > 0).then(|| durations::estimate(counts.greatest_lag_seconds)))
}

/// The tone of the worst mirror.
pub(super) const fn tone(counts: MirrorCounts) -> Tone {
    match counts {
        MirrorCounts { damaged: 1.., .. } => Tone::Bad,
        MirrorCounts { behind: 1.., .. } => Tone::Warning,
        MirrorCounts { copying: 1.., .. } => Tone::Busy,
        MirrorCounts { in_sync: 1.., not_mirrored: 0, home_unreadable: 0, .. } => Tone::Good,
        _ => Tone::Neutral,
    }
}

/// For example `7 in sync, 1 behind`.
pub(super) fn summary_of_mirrors(counts: MirrorCounts, unreachable: u64) -> Cell {
    Cell::status(
        tone(counts),
        with_capital(&MirrorCounts { home_unreadable: 0, greatest_lag_seconds: 0, ..counts }.described(unreachable)),
    )
}

fn verdict(totals: LossTotals) -> Cell {
    Cell::text(with_capital(&totals.to_string()))
}
