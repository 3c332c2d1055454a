//! Acknowledging and muting alerts.

use bursar_domain::Permission;
use hyper::Method;
use serde_json::json;

use super::LIST;
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::{Error, Result},
    routes::Action,
    view::count,
};

const DEFAULT_MUTE_SECONDS: u64 = 3_600;

pub(super) const ACKNOWLEDGE: Action = Action::new("acknowledge-alerts", "Acknowledge", |context| Box::pin(acknowledge(context)))
    .needs(Permission::AlertAcknowledge)
    .covers(&[("acknowledge_alerts", "alert acknowledge")]);
pub(super) const ACKNOWLEDGE_MATCHING: Action =
    Action::new("acknowledge-matching-alerts", "Acknowledge all", |context| Box::pin(acknowledge_matching(context)))
        .needs(Permission::AlertAcknowledge)
        .covers(&[("acknowledge_alerts", "alert acknowledge")]);
pub(super) const MUTE: Action = Action::new("mute-alerts", "Mute", |context| Box::pin(mute(context)))
    .needs(Permission::AlertAcknowledge)
    .covers(&[("mute_alerts", "alert mute")]);
pub(super) const UNMUTE: Action = Action::new("unmute-alerts", "Unmute", |context| Box::pin(unmute(context)))
    .needs(Permission::AlertAcknowledge)
    .covers(&[("unmute_alerts", "alert unmute")]);

async fn acknowledge(context: &Context) -> Result<Dialog> {
    Ok(for_selection(context, "Acknowledge", "alerts/acknowledge")?
        .description("A resolved alert closes. A firing alert stays active until its cause is gone.")
        .field(note_field()))
}

async fn acknowledge_matching(context: &Context) -> Result<Dialog> {
    let filter = Field::text("/filter", "Filter")
        .initial(context.parameter("filter").unwrap_or("open=true"))
        .required()
        .help("One condition, such as `condition=resolved`, `severity=warning` or `subject=server:3`.")
        .option("--filter");
    Ok(Dialog::new("Acknowledge all matching alerts", Method::POST, "alerts/acknowledge", LIST)
        .description("This includes matching alerts that the page does not show.")
        .field(filter)
        .field(note_field()))
}

async fn mute(context: &Context) -> Result<Dialog> {
    let duration = Field::seconds("/for_seconds", "Duration").initial(DEFAULT_MUTE_SECONDS).required();
    Ok(for_selection(context, "Mute", "alerts/mute")?
        .description("A muted alert sends no notifications until the time has passed or the alert gets worse.")
        .field(duration.help("For example 30m or 2h. At most 30d.").option("--for")))
}

async fn unmute(context: &Context) -> Result<Dialog> {
    for_selection(context, "Unmute", "alerts/unmute")
}

/// A dialog for the alerts in the parameters `id`.
fn for_selection(context: &Context, verb: &str, path: &str) -> Result<Dialog> {
    let ids: Vec<u64> =
        context.url.query.all("id").map(|id| id.parse().map_err(|_| Error::not_found())).collect::<Result<_>>()?;
    let (alerts, back) = match ids[..] {
        [] => return Err(Error::not_possible("No alert is selected. Select alerts with their checkboxes first.")),
        [id] => (format!("alert {id}"), format!("{LIST}/{id}")),
        _ => (count(ids.len() as u64, "alert"), LIST.to_owned()),
    };
    let dialog = Dialog::new(format!("{verb} {alerts}"), Method::POST, path, back).body(json!({ "ids": ids }));
    Ok(ids.iter().fold(dialog, Dialog::argument))
}

fn note_field() -> Field {
    Field::notes("/note", "Note")
        .help("Optional. It cannot be changed later.")
        .refused_as(&["already_acknowledged"])
        .option("--note")
}
