//! The messages in the outbox.

use bursar_domain::{self as domain, NotificationId, Permission, notification::Notification, table::Table};
use bursar_wire::{
    notifications::{self, NotificationStatus},
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
};

impl Resource for Notification {
    type Representation = notifications::Notification;

    const COLLECTION: &'static str = "notifications/messages";

    const READ: Permission = Permission::AlertRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |row| row.id.0.to_string()),
        Field::number("channel", |row| row.channel.0.to_string()),
        Field::number("alert", |row| row.content.cause.id.0.to_string()),
        Field::one_of("status", &["pending", "delivered", "refused"], |row| {
            NotificationStatus::from(row.status).as_str().to_owned()
        }),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list)).routes(routes!(read))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.notifications()
    }

    fn show(&self, view: &View) -> Self::Representation {
        let mut shown = notifications::Notification::of(view, self);
        // The other addresses are those of users.
        if !view.visible().has_fleet_wide(&[Permission::UserRead]) {
            let own = view.channels().get(self.channel).map_or(&[][..], |channel| &channel.recipients.addresses);
            shown.recipients.retain(|recipient| own.iter().any(|address| address.as_str() == recipient));
        }
        shown
    }
}

/// List the pending messages, and the last 100 finished ones of each channel.
///
/// The addresses of users are shown only with `user.read` for the whole fleet.
///
/// Supported `filter` fields: `id`, `channel`, `alert`, `status` (`pending`, `delivered` or `refused`). Supported `sort` field:
/// `id`.
#[utoipa::path(get, path = "/api/v1/notifications/messages", tag = "notifications", operation_id = "list_notifications",
    params(ListQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "A page of messages.", body = Page<notifications::Notification>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Notification>().await
}

/// Get a message.
#[utoipa::path(get, path = "/api/v1/notifications/messages/{id}", tag = "notifications", operation_id = "read_notification",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The message.", body = notifications::Notification)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(NotificationId(id)).await
}
