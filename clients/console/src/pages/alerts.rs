//! Alerts.

mod dialogs;
mod remedy;

use bursar_domain::Permission;
use bursar_wire::{
    API,
    alerts::{Alert, AlertCondition, AlertExtent, AlertRemedy, AlertSeverity},
    device_protection::ProtectionSummary,
    durations, sizes,
};
use maud::html;

use self::dialogs::{ACKNOWLEDGE, ACKNOWLEDGE_MATCHING, MUTE, UNMUTE};
use super::{alert_settings, device_protection::with_devices, notifications::outbox};
use crate::{
    context::Context,
    error::Result,
    list::{Controls, List},
    routes::{Area, Route},
    url::Url,
    view::{Cell, Facts, Page, Section, Table, Tone, capitalized, count, parse_time},
};

const LIST: &str = "/alerts";

/// Selects the alerts that are firing, unacknowledged and not suppressed.
pub(super) const NEEDS_ATTENTION: &str = "needs_attention=true";

const VIEWS: &[(&str, &str)] = &[
    ("Active", ""),
    ("Need attention", NEEDS_ATTENTION),
    ("Unacknowledged", "acknowledged=false"),
    ("Acknowledged", "acknowledged=true"),
    ("Muted", "muted=true"),
    // Closed alerts are listed only with a condition. This one matches every alert.
    ("All", "text~"),
];

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::AlertRead)
            .with_past()
            .covers(&[("list_alerts", "alert list"), ("export_alerts", "alert export")]),
        Route::new("/alerts/{id}", |context| Box::pin(show(context)))
            .needs(Permission::AlertRead)
            .with_past()
            .shows("alert")
            .covers(&[("read_alert", "alert show"), ("read_alert_remedy", "alert show"), ("read_alert_devices", "alert show")]),
    ],
    actions: &[&ACKNOWLEDGE, &ACKNOWLEDGE_MATCHING, &MUTE, &UNMUTE],
};

async fn list(context: &Context) -> Result<Page> {
    let list = List::of("alerts").search("text").views(VIEWS).sorted_by("-id");
    let filter = context.condition(&list);
    let (mut alerts, controls) = context.list::<Alert>(list).await?;
    let is_default_view = filter.is_none() && context.exported_section().is_none();
    let suppressed = if is_default_view { take_suppressed(&mut alerts) } else { Vec::new() };
    let controls = if alerts.is_empty() { controls } else { with_full_export(context, controls, filter.as_deref()) };
    let table = Table::of(&alerts, |alert| alert.id)
        .column("Alert", |alert| {
            Cell::object("alert", alert.id, &alert.text).line(Cell::muted(reason(alert))).line(consequences(alert, &suppressed))
        })
        .sorts("id")
        .wraps()
        .column("Severity", severity)
        .column("Condition", |alert| condition(context, alert));
    let table = match context.as_of() {
        Some(_) => table.column("Since", |alert| Cell::time(since(alert))),
        None => table.column("Age", |alert| age(context, alert)).numeric(),
    };
    let mut table = table
        .column("Acknowledged", acknowledged)
        .controls(controls)
        .bulk_action(ACKNOWLEDGE.button())
        .bulk_action(MUTE.button())
        .when_empty("No active alerts.");
    if alerts.iter().any(|alert| muted_until(context, alert).is_some()) {
        table = table.bulk_action(UNMUTE.button());
    }
    let acknowledge_all = ACKNOWLEDGE_MATCHING.button().with("filter", filter.unwrap_or_default());
    Ok(Page::new("Alerts")
        .button_if(alerts.iter().any(|alert| alert.acknowledgement.is_none()), acknowledge_all)
        .section(Section::untitled("alerts").table(table)))
}

/// Takes out the alerts that another one on the page suppresses, so that an incident has one row.
fn take_suppressed(alerts: &mut Vec<Alert>) -> Vec<Alert> {
    let causes: Vec<_> = alerts.iter().filter(|alert| alert.inhibited_by.is_none()).map(|alert| alert.id).collect();
    alerts.extract_if(.., |alert| suppressing_alert(alert).is_some_and(|cause| causes.contains(&cause))).collect()
}

fn suppressing_alert(alert: &Alert) -> Option<u64> {
    alert.inhibited_by.as_ref().filter(|by| by.kind == "alert").map(|by| by.id)
}

fn consequences(cause: &Alert, suppressed: &[Alert]) -> Option<Cell> {
    let number = suppressed.iter().filter(|alert| suppressing_alert(alert) == Some(cause.id)).count() as u64;
    (number > 0)
        .then(|| Cell::muted("Suppresses").and(Cell::link(Url::new(LIST).with("filter", "open=true"), count(number, "alert"))))
}

async fn affected_devices(context: &Context, alert: u64) -> Result<Option<Section>> {
    let devices: ProtectionSummary = context.read(format!("alerts/{alert}/devices")).await?;
    let unlisted = devices.total() - devices.worst.len() as u64;
    let section = Section::new("devices", "Affected devices");
    let can_read_devices = context.can(Permission::DeviceRead);
    Ok((devices.total() > 0).then(|| with_devices(section, &devices, &devices.worst, unlisted, can_read_devices)))
}

async fn show(context: &Context) -> Result<Page> {
    let id = context.id()?;
    let alert: Alert = context.read(format!("alerts/{id}")).await?;
    let remedy: AlertRemedy = context.read(format!("alerts/{id}/remedy")).await?;
    let lacks_note = alert.acknowledgement.as_ref().is_some_and(|acknowledgement| acknowledgement.note.is_empty());
    let is_muted = muted_until(context, &alert).is_some();
    Ok(Page::new(&alert.text)
        .state(severity(&alert))
        .button_if(alert.acknowledgement.is_none(), ACKNOWLEDGE.on(id).primary())
        .button_if(lacks_note, ACKNOWLEDGE.on(id).labelled("Add note"))
        .button_if(alert.open && !is_muted, MUTE.on(id))
        .button_if(is_muted, UNMUTE.on(id))
        .section(Section::untitled("alert").facts(facts(context, &alert)))
        .optional_section(affected_devices(context, id).await?)
        .section(remedy::section(&remedy))
        .optional_section(outbox::section(context, &format!("alert={id}")).await?))
}

pub(crate) fn needing_attention() -> Url {
    Url::new(LIST).with("filter", NEEDS_ATTENTION)
}

/// The severity, which stands out only while the alert is firing.
pub(super) fn severity(alert: &Alert) -> Cell {
    let tone = match (&alert.condition, alert.severity) {
        (AlertCondition::Resolved { .. }, _) => Tone::Neutral,
        (_, AlertSeverity::Critical) => Tone::Bad,
        (_, AlertSeverity::Warning) => Tone::Warning,
    };
    Cell::status(tone, capitalized(alert.severity.as_str()))
}

/// Adds a link to the export of the API, which has more columns than the table.
fn with_full_export(context: &Context, controls: Controls, filter: Option<&str>) -> Controls {
    let url = Url::new(format!("{API}/alerts/export"))
        .with_optional("filter", filter)
        .with_optional("as_of", context.as_of())
        .with_optional("consistency", (!context.has_quorum && context.as_of().is_none()).then_some("stale"));
    Controls { pager: html! { (controls.pager) a.export href=(url) download { "Export all fields" } }, ..controls }
}

fn facts(context: &Context, alert: &Alert) -> Facts {
    let condition = match &alert.condition {
        AlertCondition::Firing { since } => Cell::text("Firing since").and(Cell::time(since)),
        AlertCondition::Resolved { since, at } => {
            Cell::text("Resolved at").and(Cell::time(at)).line(Cell::muted("Fired at").and(Cell::time(since)))
        }
    };
    let acknowledgement = alert.acknowledgement.as_ref();
    let stamp = acknowledgement.map(|given| Cell::time(&given.at).and(Cell::muted("by")).and(&given.by));
    Facts::new()
        .id(alert.id)
        .fact("Condition", condition)
        .fact("Reason", reason(alert))
        .fact(&capitalized(&alert.subject.kind), &alert.subject)
        .fact("Server", alert.server.as_ref().filter(|server| **server != alert.subject))
        .fact("Path", alert.path.as_ref().map(Cell::code))
        .fact("Impact", if alert.extent == AlertExtent::Whole { "Fully affected" } else { "Partly affected" })
        .fact("Occurrences", (alert.occurrences > 1).then(|| Cell::number(alert.occurrences.into())))
        .fact("Suppressed by", alert.inhibited_by.as_ref())
        .fact("Muted until", muted_until(context, alert).map(Cell::time))
        .fact("Acknowledged", stamp.unwrap_or_else(|| Cell::yes_or_no(false)))
        .fact("Note", acknowledgement.map(|given| &given.note))
        .fact("Kind", alert_settings::link(&alert.kind, capitalized(&alert.kind)))
        .fact("First fired", &alert.created)
}

fn reason(alert: &Alert) -> String {
    match alert.free_bytes.zip(alert.total_bytes) {
        Some((free, total)) => format!("{}: {} of {}", alert.detail, sizes::display(free), sizes::display(total)),
        None => alert.detail.clone(),
    }
}

fn condition(context: &Context, alert: &Alert) -> Cell {
    Cell::text(capitalized(alert.condition.as_str()))
        .line(alert.inhibited_by.as_ref().map(|_| Cell::muted("Suppressed")))
        .line(muted_until(context, alert).map(|_| Cell::muted("Muted")))
}

fn acknowledged(alert: &Alert) -> Cell {
    alert.acknowledgement.as_ref().map_or_else(|| Cell::yes_or_no(false), |given| Cell::text("By").and(&given.by))
}

pub(super) fn since(alert: &Alert) -> &str {
    let (AlertCondition::Firing { since } | AlertCondition::Resolved { since, .. }) = &alert.condition;
    since
}

fn age(context: &Context, alert: &Alert) -> Option<String> {
    parse_time(since(alert)).map(|since| durations::estimate(context.now.since_ms(since) / 1_000))
}

/// The API reports a mute that has ended until the next change of the ledger.
fn muted_until<'a>(context: &Context, alert: &'a Alert) -> Option<&'a str> {
    let lasts = |until: &&str| context.as_of().is_some() || parse_time(until).is_some_and(|until| until > context.now);
    alert.muted_until.as_deref().filter(lasts)
}
