//! Channels for notifications.

use axum::extract::State;
use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{
    self as domain, ChannelId, FieldFault, Permission,
    channel::{self, Channel, IntegrationChange, SEALED_SECRET, SealedSecret, SealedUrl, Url},
    table::Table,
};
use bursar_wire::{
    FieldError,
    channels::{self, ChannelValues, WebhookFormat},
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{failure::Failure, parameters::Id, response::HandlerResult},
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::{
        mutation::{Bodiless, Mutation},
        sealing::{self, check_ca_certificate, seal_proxy},
    },
};

impl Resource for Channel {
    type Representation = channels::ChannelDetails;

    const COLLECTION: &'static str = "channels";

    const READ: Permission = Permission::AlertRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |channel| channel.id.0.to_string()),
        Field::text("name", |channel| channel.name.to_string()),
        Field::flag("enabled", |channel| channel.enabled.to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|channel| &channel.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(read, edit, remove))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.channels()
    }

    fn show(&self, view: &View) -> Self::Representation {
        channels::ChannelDetails::of(view, self)
    }
}

/// List the channels for notifications.
///
/// Supported `filter` fields: `id`, `name`, `enabled` (`true` or `false`). Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/channels", tag = "notifications", operation_id = "list_channels", params(ListQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "A page of channels.", body = Page<channels::ChannelDetails>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Channel>().await
}

/// Create a channel.
///
/// The channel is a webhook if the request has a `url`, and a mail server otherwise. It is notified of the unacknowledged alerts
/// that are firing already.
#[utoipa::path(post, path = "/api/v1/channels", tag = "notifications", operation_id = "create_channel",
    request_body = ChannelValues,
    security(("token" = ["cluster.notification.edit"])),
    responses((status = 201, description = "The new channel.", body = channels::ChannelDetails)))]
async fn create(State(service): State<Service>, mutation: Mutation<ChannelValues>) -> HandlerResult {
    let Mutation { call, mut body } = mutation;
    // The defaults need no feature level 6.
    body.format.take_if(|format| *format == WebhookFormat::Standard);
    body.oauth_token_url.take_if(|url| url.is_empty());
    let medium = body.medium();
    let command = channel::Command::Create { medium, values: sealed_change(&service, body)? };
    service.change(service.passwords.protect(call), command.into()).await
}

/// Get a channel.
#[utoipa::path(get, path = "/api/v1/channels/{id}", tag = "notifications", operation_id = "read_channel",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The channel.", body = channels::ChannelDetails)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(ChannelId(id)).await
}

/// Change a channel.
///
/// Its pending messages are sent again at once. A mail channel cannot become a webhook, or the reverse.
#[utoipa::path(patch, path = "/api/v1/channels/{id}", tag = "notifications", operation_id = "edit_channel",
    params(("id" = u64, Path)), request_body = ChannelValues,
    security(("token" = ["cluster.notification.edit"])),
    responses((status = 200, description = "The updated channel.", body = channels::ChannelDetails)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<ChannelValues>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let command = channel::Command::Edit { channel: ChannelId(id), change: sealed_change(&service, body)? };
    service.change(service.passwords.protect(call), command.into()).await
}

/// Remove a channel with its messages, also the pending ones.
///
/// From feature level 7 on, its incidents in PagerDuty are still resolved when their alerts end.
#[utoipa::path(delete, path = "/api/v1/channels/{id}", tag = "notifications", operation_id = "remove_channel",
    params(("id" = u64, Path)),
    security(("token" = ["cluster.notification.edit"])),
    responses((status = 204, description = "The channel was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, channel::Command::Remove { channel: ChannelId(id) }.into()).await
}

/// Checks what the ledger cannot check, and seals the secrets.
fn sealed_change(service: &Service, values: ChannelValues) -> Result<Box<channel::Change>, Failure> {
    check_ca_certificate(service, values.ca_certificate.as_deref())?;
    let password = values.password.as_ref().map(|password| seal(service, "/password", password.expose())).transpose()?;
    let secret = values.secret.as_ref().map(|secret| seal(service, "/secret", signing_secret(secret.expose())?)).transpose()?;
    let url = values.url.as_ref().map(|url| seal_url(service, url.expose())).transpose()?;
    let routing_key = values.routing_key.as_ref().map(|key| seal(service, "/routing_key", key.expose())).transpose()?;
    let authorization = values.authorization.as_ref().map(|value| seal_authorization(service, value.expose())).transpose()?;
    let proxy = values.proxy.as_ref().map(|url| seal_proxy(service, url.expose())).transpose()?;
    let mut change = values.change(password, url, secret);
    change.integration =
        IntegrationChange { sealed_routing_key: routing_key, sealed_authorization: authorization, proxy, ..change.integration };
    Ok(Box::new(change))
}

fn seal_authorization(service: &Service, text: &str) -> Result<SealedSecret, FieldError> {
    if text.is_empty() { Ok(SealedSecret::default()) } else { seal(service, "/authorization", &authorization(text)?) }
}

/// Accepts the value with or without the name of the header, and a token that was pasted with white space.
fn authorization(text: &str) -> Result<String, FieldError> {
    let words: Vec<_> = text.split_whitespace().skip_while(|word| word.eq_ignore_ascii_case("authorization:")).collect();
    match words.as_slice() {
        [scheme, credentials @ ..] if !credentials.is_empty() && words.concat().bytes().all(|byte| byte.is_ascii_graphic()) => {
            let is_token = ["bearer", "basic"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
            Ok(format!("{scheme} {}", credentials.join(if is_token { "" } else { " " })))
        }
        _ => Err(FieldError::new("/authorization", "must be a scheme and its credentials in ASCII, as in “Bearer TOKEN”")),
    }
}

/// Any text can be a key, so a damaged secret in the standard's form would silently become another one.
fn signing_secret(text: &str) -> Result<&str, FieldError> {
    let is_valid = text.strip_prefix("whsec_").is_some_and(|key| STANDARD.decode(key).is_ok_and(|key| !key.is_empty()));
    if is_valid || !text.to_ascii_lowercase().contains("whsec_") {
        return Ok(text);
    }
    Err(FieldError::new("/secret", "must be whsec_ followed by complete base64, without quotes"))
}

fn seal_url(service: &Service, text: &str) -> Result<SealedUrl, FieldError> {
    let url = Url::parse("url", text).map_err(|_| FieldError::new("/url", FieldFault::InvalidUrl.to_string()))?;
    Ok(SealedUrl { origin: url.origin().to_owned(), sealed: seal(service, "/url", url.as_str())? })
}

fn seal(service: &Service, pointer: &str, secret: &str) -> Result<SealedSecret, FieldError> {
    sealing::seal(service, SEALED_SECRET, pointer, secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_is_accepted_as_pasted() {
        for pasted in ["Bearer abc", "authorization: Bearer abc\r\n", "Bearer\n  ab\r\n  c"] {
            assert_eq!(authorization(pasted).unwrap(), "Bearer abc", "{pasted}");
        }
        assert!(authorization("abc").is_err());
    }

    #[test]
    fn damaged_standard_secret_is_refused() {
        assert!(["whsec_a2V5cw==", "any-text"].iter().all(|text| signing_secret(text).is_ok()));
        for damaged in ["whsec_a2V5cw=", "WHSEC_a2V5cw==", "\"whsec_a2V5cw==\"", "whsec_"] {
            assert!(signing_secret(damaged).is_err(), "{damaged}");
        }
    }
}
