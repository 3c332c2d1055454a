//! Devices > Report: the last week.

use bursar_domain::Permission;
use bursar_wire::report::{Report, ReportedDevice};

use super::device_protection::{legend, status, with_devices};
use crate::{
    context::Context,
    error::Result,
    list::List,
    routes::{Area, Route},
    view::{Cell, Page, Section, Table, Tone, capitalized, count},
};

/// The devices that need attention, above the list of all.
const EXPOSED_MAX: usize = 10;

pub(super) const AREA: Area = Area {
    routes: &[Route::new("/devices/report", |context| Box::pin(show(context)))
        .needs(Permission::StorePointRead)
        .covers(&[("read_report", "report"), ("list_reported_devices", "report")])],
    actions: &[],
};

async fn show(context: &Context) -> Result<Page> {
    let report: Report = context.read("report").await?;
    let period = Cell::muted("From").and(Cell::time(&report.since)).and(Cell::muted("to")).and(Cell::time(&report.until));
    let mut exposed: Vec<_> = report.summary.exposed().cloned().collect();
    let unlisted = report.summary.unlisted_exposed() + exposed.drain(EXPOSED_MAX.min(exposed.len())..).count() as u64;
    let summary = Section::untitled("exposed").text(period);
    Ok(Page::new("Report")
        .section(with_devices(summary, &report.summary, &exposed, unlisted, context.can(Permission::DeviceRead)))
        .section(sites(&report))
        .optional_section(context.can(Permission::AlertRead).then(|| incidents(&report)))
        .section(devices(context).await?))
}

fn sites(report: &Report) -> Section {
    let table = Table::of(&report.sites, |site| site.id)
        .column("Site", |site| Cell::object("site", site.id, &site.name))
        .column("Devices", |site| legend(&site.states))
        .wraps()
        .column("Stored", |site| Cell::size(site.stored_bytes))
        .numeric()
        .column("A week ago", |site| Cell::size(site.stored_bytes_before))
        .numeric()
        .column("Free", |site| Cell::size(site.free_bytes))
        .numeric()
        .when_empty("No site has storage yet.");
    Section::new("sites", "Sites").table(table)
}

fn incidents(report: &Report) -> Section {
    let table = Table::of(&report.incidents, |incident| incident.alert)
        .column("Alert", |incident| Cell::object("alert", incident.alert, &incident.text))
        .wraps()
        .column("Severity", |incident| {
            let tone = match (&incident.until, incident.severity.as_str()) {
                (Some(_), _) => Tone::Neutral,
                (None, "critical") => Tone::Bad,
                (None, _) => Tone::Warning,
            };
            Cell::status(tone, capitalized(&incident.severity))
        })
        .column("From", |incident| Cell::time(&incident.since))
        .minor()
        .column("Until", |incident| incident.until.as_deref().map(Cell::time))
        .minor();
    let more = (report.unlisted_incidents > 0).then(|| Cell::link("/alerts", count(report.unlisted_incidents, "more incident")));
    Section::new("incidents", "Incidents").table(table).text(more)
}

async fn devices(context: &Context) -> Result<Section> {
    let (devices, controls) = context.list::<ReportedDevice>(List::of("report/devices").search("name").sorted_by("name")).await?;
    let table = Table::of(&devices, |device| device.id)
        .column("Device", |device| Cell::object("device", device.id, &device.name))
        .sorts("name")
        .column("Site", |device| device.site.as_ref())
        .minor()
        .column("State", |device| status(device.state))
        .sorts("state")
        .column("Last backup", |device| device.last_backup_at.as_deref().map(Cell::time))
        .minor()
        .column("Days with a backup", |device| device.backup_days.map(Cell::number))
        .numeric()
        .column("Stored", |device| Cell::size(device.stored_bytes))
        .numeric()
        .minor()
        .controls(controls)
        .when_empty("No devices yet.");
    Ok(Section::new("devices", "All devices").table(table))
}
