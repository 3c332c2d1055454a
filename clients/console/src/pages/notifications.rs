//! Settings > Notifications.

pub(super) mod outbox;

use bursar_domain::Permission;
use bursar_wire::notifications::NotificationSettings;
use hyper::Method;

use super::{alert_settings, channels};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Tone},
};

pub(super) const PAGE: &str = "/settings/notifications";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(PAGE, |context| Box::pin(show(context))).needs(Permission::AlertRead).with_past().covers(&[
            ("read_notification_settings", "notification settings"),
            ("list_channels", "channel list"),
            ("list_alert_settings", "alert settings"),
        ]),
        Route::new(outbox::LIST, |context| Box::pin(outbox::list(context)))
            .needs(Permission::AlertRead)
            .with_past()
            .covers(&[("list_notifications", "notification list")]),
        Route::new("/settings/notifications/messages/{id}", |context| Box::pin(outbox::show(context)))
            .needs(Permission::AlertRead)
            .with_past()
            .shows("notification")
            .covers(&[("read_notification", "notification show")]),
    ],
    actions: &[&EDIT],
};

const EDIT: Action = Action::new("edit-notification-settings", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("configure_notifications", "notification configure")]);

async fn show(context: &Context) -> Result<Page> {
    let settings = read(context).await?;
    let sending = if settings.enabled {
        Cell::status(Tone::Good, "On")
    } else {
        Cell::status(Tone::Warning, "Off").and(Cell::muted("Alerts are recorded, but no message is sent."))
    };
    let facts = Facts::new()
        .fact("Sending", sending)
        .fact("Base URL for links", settings.base_url.map_or_else(|| Cell::muted("Not set"), Cell::code))
        .fact("Outbox", Cell::link(outbox::LIST, "Pending and recent messages"));
    Ok(Page::new("Notifications")
        .button(EDIT.button())
        .section(Section::untitled("general").facts(facts))
        .section(channels::section(context).await?)
        .section(alert_settings::section(context).await?))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let base_url = Field::text("/base_url", "Base URL for links")
        .when_empty("", "Not set")
        .help("The address at which recipients reach the API, for example `https://bursar.example:4285`.")
        .option("--base-url");
    Ok(Dialog::new("Edit notification settings", Method::PUT, "notifications", PAGE)
        .field(Field::switch("/enabled", "Send notifications").help("Alerts are recorded in any case.").option("--enabled"))
        .field(base_url)
        .edits(&read(context).await?))
}

async fn read(context: &Context) -> Result<NotificationSettings> {
    context.read("notifications").await
}
