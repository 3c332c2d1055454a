//! The weekly report as a mail.

use bursar_domain::{
    SiteId, State, Wording,
    alert::{Alert, Condition},
    alert_settings,
    device_protection::{Grade, Protection, Report, SiteReport},
    wording::{size, without_names},
};

use super::{
    document::{Block, Document},
    mail::footer,
};

/// The devices and the incidents that the mail names.
const LISTED_MAX: usize = 25;

pub(super) fn document(state: &State, report: &Report<'_>) -> Document {
    let tally = report.devices.tally;
    let mut blocks = vec![
        Block::Paragraph(without_names(format_args!("The week from {} to {}.", report.since, report.until))),
        Block::Paragraph(format!("Devices: {tally}.")),
    ];
    let base_url = alert_settings::general(state).base_url;
    blocks.extend(base_url.map(|base_url| Block::Link(format!("{base_url}/console/devices/report"))));

    let exposed = report.devices.worst.iter().filter(|device| device.cause.is_some()).map(|it| device(state, it));
    let lists = [
        ("Devices that are not protected", first(exposed, tally.active() - tally.of(Grade::Protected))),
        ("Sites", report.sites.iter().map(|(id, report)| site(state, *id, report)).collect()),
        ("Incidents", first(report.incidents.listed().iter().map(|alert| incident(alert)), report.incidents.total())),
    ];
    for (heading, items) in lists {
        blocks.push(Block::Heading(heading));
        blocks.push(if items.is_empty() { Block::Paragraph("None.".into()) } else { Block::List(items) });
    }
    blocks.push(footer(state));
    let subject = format!("[Bursar] Weekly report: {} of {} devices protected", tally.of(Grade::Protected), tally.active());
    Document { subject, blocks }
}

fn first(items: impl Iterator<Item = String>, total: u64) -> Vec<String> {
    let mut items: Vec<_> = items.take(LISTED_MAX).collect();
    let unlisted = total.saturating_sub(items.len() as u64);
    items.extend((unlisted > 0).then(|| format!("and {unlisted} more: bursar report")));
    items
}

fn device(state: &State, protection: &Protection<'_>) -> String {
    let cause = protection.cause.map(|cause| Wording::of(state).describe(cause)).unwrap_or_default();
    let last_backup = protection.last_backup_at.map(|at| without_names(format_args!("; last backup {at}"))).unwrap_or_default();
    format!("{}: {}, because {cause}{last_backup}", protection.device.name, protection.grade())
}

fn site(state: &State, id: SiteId, SiteReport { devices, space }: &SiteReport) -> String {
    format!(
        "{}: {devices}. {} stored, {} a week ago; {} of {} free",
        state.name_of(id.into()).unwrap_or_default(),
        size(space.stored_bytes),
        size(space.stored_bytes_before),
        size(space.free_bytes),
        size(space.total_bytes),
    )
}

fn incident(alert: &Alert) -> String {
    let period = match alert.condition {
        Condition::Firing { since } => without_names(format_args!("firing since {since}")),
        Condition::Resolved { since, at } => without_names(format_args!("from {since} to {at}")),
    };
    format!("{} ({}, {period})", alert.text, alert.severity)
}
