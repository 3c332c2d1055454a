//! The kinds of alerts, and the settings of each.

use bursar_domain::Permission;
use bursar_wire::{
    alert_settings::{AlertSettings, AlertSettingsList},
    alerts::{AlertKind, AlertKinds, AlertSeverity, RemedyStep},
    durations,
};
use hyper::Method;
use serde_json::json;

use super::notifications;
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::{Error, Result},
    routes::{Action, Area, Route},
    url::{Url, segment},
    view::{Cell, Facts, Page, Section, Table, capitalized, copyable, with_capital},
};

/// The page of the kind in the parameter `kind`.
const KIND: &str = "/settings/notifications/alert-kind";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(KIND, |context| Box::pin(show(context)))
            .needs(Permission::AlertRead)
            .with_past()
            .covers(&[("read_alert_settings", "alert settings"), ("list_alert_kinds", "alert kinds")]),
        Route::new("/settings/notifications/changes/{id}", |context| Box::pin(changes(context)))
            .needs(Permission::AlertRead)
            .with_past()
            .shows("alert_settings"),
    ],
    actions: &[&EDIT, &RESET],
};

const EDIT: Action = Action::new("edit-alert-settings", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("configure_alerts", "alert configure")]);
const RESET: Action = Action::new("reset-alert-settings", "Reset to defaults", |context| Box::pin(reset(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("configure_alerts", "alert configure")]);

/// The settings of all kinds.
pub(super) async fn section(context: &Context) -> Result<Section> {
    let AlertSettingsList { items } = context.read("alert-settings").await?;
    let table = Table::of(&items, |settings| settings.kind.clone())
        .column("Kind", |settings| link(&settings.kind, &settings.name))
        .column("Severity", |settings| capitalized(settings.severity.as_str()))
        .column("Overview", |settings| Cell::yes_or_no(settings.overview))
        .column("E-mail", |settings| Cell::yes_or_no(settings.email))
        .column("Webhook", |settings| Cell::yes_or_no(settings.webhook))
        .column("Delay", |settings| duration(settings.delay_ms))
        .numeric()
        .minor()
        .column("Reminder", reminder)
        .numeric()
        .minor()
        .column("Threshold", |settings| settings.threshold_ms.map(duration))
        .numeric()
        .minor()
        .buttons(|settings| vec![EDIT.button().with("kind", &settings.kind)]);
    Ok(Section::new("alert-kinds", "Kinds of alerts").table(table))
}

/// A link to the page of a kind.
pub(super) fn link(kind: &str, text: impl Into<String>) -> Cell {
    Cell::link(page_url(kind), text)
}

/// The command of a step of a remedy.
pub(super) fn command(text: &str) -> Cell {
    Cell::markup(copyable("command", text), text)
}

async fn show(context: &Context) -> Result<Page> {
    let settings = read(context).await?;
    let AlertKinds { items } = context.read("alert-kinds").await?;
    let kind = items.iter().find(|kind| kind.kind == settings.kind).ok_or_else(Error::not_found)?;
    Ok(Page::new(&kind.name)
        .button(EDIT.button().with("kind", &kind.kind))
        .button(RESET.button().with("kind", &kind.kind))
        .section(Section::untitled("kind").facts(description(kind)))
        .section(Section::new("settings", "Settings").facts(facts(&settings)))
        .section(Section::new("remedy", "Remedy").steps(kind.remedy.iter().map(step).collect())))
}

/// Events refer to settings by a number that the API cannot look up, so this page has only their history.
async fn changes(_: &Context) -> Result<Page> {
    let current = Cell::link(notifications::PAGE, "Show the settings");
    Ok(Page::new("Changes to notification settings").section(Section::untitled("settings").text(current)))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let settings = read(context).await?;
    let severities = [AlertSeverity::Warning, AlertSeverity::Critical]
        .map(|severity| Choice::new(severity.as_str(), capitalized(severity.as_str())));
    let threshold = Field::milliseconds("/threshold_ms", "Threshold").help("The alert fires above it. 1s to 30d.");
    // The API takes a partial change with `PUT`. Sending unchanged fields would store the defaults as settings.
    Ok(dialog("Edit", Method::PATCH, &settings)
        .adjust(|change| {
            change.method = Method::PUT;
            Ok(())
        })
        .field(Field::switch("/overview", "Show among the active alerts").option("--overview"))
        .field(Field::switch("/email", "Send by e-mail").option("--email"))
        .field(Field::switch("/webhook", "Send to webhooks").option("--webhook"))
        .field(
            Field::choice("/severity", "Severity", severities.into())
                .help("Of new alerts. A critical reason, such as a full disk, makes an alert critical in any case.")
                .option("--severity"),
        )
        .field(
            Field::milliseconds("/delay_ms", "Delay")
                .help("How long an alert fires before the first notification. At most 30d.")
                .option("--delay"),
        )
        .field(
            Field::milliseconds("/reminder_ms", "Reminder")
                .help("Time between reminders of an unacknowledged critical alert. 1m to 30d, or 0 for never.")
                .option("--reminder"),
        )
        .fields(settings.threshold_ms.map(|_| threshold.option("--threshold")))
        .edits(&settings))
}

async fn reset(context: &Context) -> Result<Dialog> {
    Ok(dialog("Reset", Method::PUT, &read(context).await?).body(json!({ "reset": true })).options(&["--reset"]))
}

async fn read(context: &Context) -> Result<AlertSettings> {
    let kind = context.parameter("kind").ok_or_else(Error::not_found)?;
    context.read(format!("alert-settings/{}", segment(kind))).await
}

fn dialog(verb: &str, method: Method, settings: &AlertSettings) -> Dialog {
    let AlertSettings { kind, name, .. } = settings;
    Dialog::new(format!("{verb} settings of “{name}”"), method, format!("alert-settings/{kind}"), page_url(kind)).argument(kind)
}

fn page_url(kind: &str) -> Url {
    Url::new(KIND).with("kind", kind)
}

fn description(kind: &AlertKind) -> Facts {
    Facts::new()
        .fact("Code", Cell::code(&kind.kind))
        .fact("Text", &kind.text)
        .fact("Cause", Cell::prose(&kind.cause))
        .fact("Effects", Cell::prose(&kind.effects))
        .fact("Ends", with_capital(kind.ending()))
        .fact("Alerts", Cell::link(Url::new("/alerts").with("filter", format!("kind={}", kind.kind)), "All alerts of this kind"))
}

fn facts(settings: &AlertSettings) -> Facts {
    Facts::new()
        .fact("Severity", capitalized(settings.severity.as_str()))
        .fact("Overview", Cell::yes_or_no(settings.overview))
        .fact("E-mail", Cell::yes_or_no(settings.email))
        .fact("Webhook", Cell::yes_or_no(settings.webhook))
        .fact("Delay", duration(settings.delay_ms))
        .fact("Reminder", reminder(settings))
        .fact("Threshold", settings.threshold_ms.map(duration))
}

fn step(step: &RemedyStep) -> (Cell, Cell) {
    let check = Cell::muted(if step.checked { "Checked automatically" } else { "Manual" });
    (check, Cell::prose(&step.text).line(step.command.as_deref().map(command)))
}

fn reminder(settings: &AlertSettings) -> String {
    if settings.reminder_ms == 0 { "Never".to_owned() } else { duration(settings.reminder_ms) }
}

fn duration(ms: u64) -> String {
    if ms.is_multiple_of(1_000) { durations::display(ms / 1_000) } else { format!("{ms} ms") }
}
