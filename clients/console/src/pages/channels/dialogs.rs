//! Adding, editing, testing and removing channels.

use bursar_wire::{
    channel_tests::ChannelTest,
    channels::{Channel, MailSecurity},
};
use hyper::Method;
use maud::Markup;
use serde_json::{Value, json};

use super::{fields, read};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    pages::notifications::PAGE,
    view::{Cell, Facts, Tone, count},
};

pub(super) async fn add_mail(context: &Context) -> Result<Dialog> {
    Ok(add("Add mail server", fields::mail(context, MailSecurity::Starttls).await?))
}

pub(super) async fn add_webhook(_: &Context) -> Result<Dialog> {
    let [url, secrets @ ..] = fields::webhook();
    Ok(add("Add webhook", [fields::format(), url.required()].into_iter().chain(secrets).chain([fields::heartbeat().advanced()])))
}

pub(super) async fn edit(context: &Context) -> Result<Dialog> {
    let channel = read(context).await?;
    let (own_fields, secrets) = match &channel.mail {
        Some(mail) => (
            fields::mail(context, mail.security).await?,
            "Enter the password again if you change the server, the user name or the certificate authority.",
        ),
        None => (
            [fields::format()].into_iter().chain(fields::webhook().map(|field| field.placeholder("Unchanged"))).collect(),
            "Enter the URL and all secrets again if you change the URL, the proxy or the certificate authority.",
        ),
    };
    Ok(dialog("Edit", Method::PATCH, &channel)
        .description(format!("{secrets} Pending messages are retried at once."))
        .field(Field::text("/name", "Name").required().option("--name"))
        .fields(own_fields)
        .fields(channel.heartbeat_seconds.map(|_| fields::heartbeat()))
        .fields(fields::common(channel.enabled))
        .edits(&current_values(&channel)))
}

pub(super) async fn test(context: &Context) -> Result<Dialog> {
    let channel = read(context).await?;
    let recipient = Field::text("/to", "Recipient").help("By default, the recipients that get the alerts of the whole fleet.");
    Ok(Dialog::new(format!("Test channel “{}”", channel.name), Method::POST, "notifications/test", page(&channel))
        .description("Sends a message at once, also if the channel is disabled. It is neither retried nor recorded.")
        .argument(channel.id)
        .body(json!({ "channel": channel.id }))
        .fields(channel.mail.map(|_| recipient.option("--to")))
        .without_preview()
        .then_show(test_result))
}

pub(super) async fn weekly_report(context: &Context) -> Result<Dialog> {
    let channel = read(context).await?;
    let path = format!("channels/{}/weekly-report", channel.id);
    let bursar_wire::report::WeeklyReport { enabled, .. } = context.read(path.clone()).await?;
    let verb = if enabled { "Stop" } else { "Send" };
    Ok(Dialog::new(format!("{verb} the weekly report of channel “{}”", channel.name), Method::PUT, path, page(&channel))
        .description("It goes to the recipients that get the alerts of the whole fleet: at once, and then each Monday.")
        .argument(channel.id)
        .argument(if enabled { "off" } else { "on" })
        .body(json!({ "enabled": !enabled })))
}

pub(super) async fn remove(context: &Context) -> Result<Dialog> {
    let channel = read(context).await?;
    let discarded = (channel.pending > 0).then(|| format!("This discards {}.", count(channel.pending, "pending message")));
    Ok(dialog("Remove", Method::DELETE, &channel).description(discarded).destructive().then_go(PAGE))
}

fn add(title: &str, own_fields: impl IntoIterator<Item = Field>) -> Dialog {
    Dialog::new(title, Method::POST, "channels", PAGE)
        .description("The channel also gets the unacknowledged alerts that are already firing.")
        .field(Field::text("/name", "Name").required().positional())
        .fields(own_fields)
        .fields(fields::common(true))
        .then_open("channel")
}

fn dialog(verb: &str, method: Method, channel: &Channel) -> Dialog {
    let id = channel.id;
    Dialog::new(format!("{verb} channel “{}”", channel.name), method, format!("channels/{id}"), page(channel)).argument(id)
}

fn page(channel: &Channel) -> String {
    format!("{PAGE}/channels/{}", channel.id)
}

/// The channel in the form of a request, which is flat and has roles by number.
fn current_values(channel: &Channel) -> Value {
    let mut values = json!(channel.mail);
    values["roles"] = channel.mail.iter().flat_map(|mail| &mail.roles).map(|role| role.id).collect();
    values["name"] = json!(channel.name);
    values["ca_certificate"] = json!(channel.ca_certificate);
    values["heartbeat_seconds"] = json!(channel.heartbeat_seconds);
    values["format"] = json!(channel.format);
    if let Some(client) = &channel.oauth {
        values["oauth_token_url"] = json!(client.token_url);
        values["oauth_client_id"] = json!(client.client_id);
        values["oauth_scope"] = json!(client.scope);
    }
    values["etag"] = json!(channel.etag);
    values
}

fn test_result(context: &Context, response: Value) -> Result<Markup> {
    let test: ChannelTest = serde_json::from_value(response)?;
    let result = if test.delivered { Cell::status(Tone::Good, "Delivered") } else { Cell::status(Tone::Bad, "Not delivered") };
    let facts = Facts::new()
        .fact("Result", result)
        .fact("Recipients", test.recipients.join(", "))
        .fact("Response", test.answer)
        .fact("Idempotency key", Cell::code(test.key));
    Ok(facts.render(context))
}
