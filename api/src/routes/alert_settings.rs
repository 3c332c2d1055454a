//! The settings of the kinds of alerts, the general settings of notifications, and mutes.

use std::collections::BTreeSet;

use axum::{
    extract::{FromRequestParts, Path, State},
    http::request::Parts,
};
use bursar_domain::{self as domain, AlertId, Command, Cursor, Revision, alert::Kind};
use bursar_wire::{
    alert_settings::{AlertSettings, AlertSettingsList, ConfigureAlerts, MuteAlerts, MutedAlerts, UnmuteAlerts},
    alerts::Alert,
    notifications::{ConfigureNotifications, NotificationSettings},
    query::ReadQuery,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{
        failure::Failure,
        parsing::abridged,
        response::{self, HandlerResult, Representation},
    },
    read::resource::ReadRequest,
    write::mutation::{Call, Mutation},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(read, configure))
        .routes(routes!(read_general, configure_general))
        .routes(routes!(mute))
        .routes(routes!(unmute))
}

/// List the settings of all kinds of alerts.
#[utoipa::path(get, path = "/api/v1/alert-settings", tag = "alerts", operation_id = "list_alert_settings", params(ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The settings.", body = AlertSettingsList)))]
async fn list(read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    let items =
        Kind::ALL.iter().filter(|kind| kind.level() <= view.level()).map(|kind| AlertSettings::of(&view, *kind)).collect();
    Ok(response::json(&view, &AlertSettingsList { items }))
}

/// Get the settings of a kind of alert.
#[utoipa::path(get, path = "/api/v1/alert-settings/{kind}", tag = "alerts", operation_id = "read_alert_settings",
    params(("kind" = String, Path, example = "store_point_offline"), ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The settings.", body = AlertSettings)))]
async fn read(KindInPath(kind): KindInPath, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| Ok(show(view, Some(kind)))).await
}

/// Change the settings of a kind of alert.
#[utoipa::path(put, path = "/api/v1/alert-settings/{kind}", tag = "alerts", operation_id = "configure_alerts",
    params(("kind" = String, Path, example = "store_point_offline")), request_body = ConfigureAlerts,
    security(("token" = ["cluster.notification.edit"])),
    responses((status = 200, description = "The new settings.", body = AlertSettings)))]
async fn configure(
    State(service): State<Service>,
    KindInPath(kind): KindInPath,
    mutation: Mutation<ConfigureAlerts>,
) -> HandlerResult {
    service.change_settings(mutation.call, mutation.body.command(kind), |state| Ok(show(state, Some(kind)))).await
}

/// Get the settings of all notifications.
#[utoipa::path(get, path = "/api/v1/notifications", tag = "notifications", operation_id = "read_notification_settings",
    params(ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The settings.", body = NotificationSettings)))]
async fn read_general(read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| Ok(show(view, None))).await
}

/// Change the settings of all notifications.
#[utoipa::path(put, path = "/api/v1/notifications", tag = "notifications", operation_id = "configure_notifications",
    request_body = ConfigureNotifications,
    security(("token" = ["cluster.notification.edit"])),
    responses((status = 200, description = "The new settings.", body = NotificationSettings)))]
async fn configure_general(State(service): State<Service>, mutation: Mutation<ConfigureNotifications>) -> HandlerResult {
    service.change_settings(mutation.call, mutation.body.command(), |state| Ok(show(state, None))).await
}

/// Mute alerts.
///
/// A muted alert sends no notifications until the time has passed or the alert gets worse. If it was notified before, its
/// resolution is still notified.
#[utoipa::path(post, path = "/api/v1/alerts/mute", tag = "alerts", operation_id = "mute_alerts", request_body = MuteAlerts,
    security(("token" = ["alert.acknowledge"])),
    responses((status = 200, description = "The updated alerts.", body = MutedAlerts)))]
async fn mute(State(service): State<Service>, mutation: Mutation<MuteAlerts>) -> HandlerResult {
    change_alerts(&service, mutation.call, mutation.body.command(), &mutation.body.ids).await
}

/// Unmute alerts.
#[utoipa::path(post, path = "/api/v1/alerts/unmute", tag = "alerts", operation_id = "unmute_alerts", request_body = UnmuteAlerts,
    security(("token" = ["alert.acknowledge"])),
    responses((status = 200, description = "The updated alerts.", body = MutedAlerts)))]
async fn unmute(State(service): State<Service>, mutation: Mutation<UnmuteAlerts>) -> HandlerResult {
    change_alerts(&service, mutation.call, mutation.body.command(), &mutation.body.ids).await
}

async fn change_alerts(service: &Service, call: Call, command: Command, ids: &[u64]) -> HandlerResult {
    let ids: BTreeSet<_> = ids.iter().copied().map(AlertId).collect();
    service
        .change_with_response(call, command, |state| {
            let alerts = ids.into_iter().filter_map(|id| state.alerts().get(id)).map(|alert| Alert::of(state, alert)).collect();
            Ok(response::json(state, &MutedAlerts { alerts }))
        })
        .await
}

/// The kind of alert in a path.
struct KindInPath(Kind);

impl<S: Send + Sync> FromRequestParts<S> for KindInPath {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Failure> {
        let code = Path::<String>::from_request_parts(parts, state).await.ok();
        let unknown =
            || Failure::no_such_path(&abridged(parts.uri.path())).hint("See /api/v1/alert-settings for all kinds of alerts.");
        code.and_then(|Path(code)| Kind::from_code(&code)).map(Self).ok_or_else(unknown)
    }
}

/// The settings of a kind, or the general ones.
fn show(state: &domain::State, kind: Option<Kind>) -> Representation {
    let body = match kind {
        Some(kind) => response::encode(&AlertSettings::of(state, kind)),
        None => response::encode(&NotificationSettings::of(state)),
    };
    let revision = state.alert_settings().find(&kind).map_or(Revision::ZERO, |row| row.changed.revision);
    Representation { body, changed: Cursor { epoch: state.epoch(), revision } }
}
