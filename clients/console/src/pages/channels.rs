//! Channels: mail servers and webhooks that receive notifications.

mod dialogs;
pub(super) mod fields;

use bursar_domain::Permission;
use bursar_wire::{
    channels::{Channel, ChannelDetails, ChannelFailure, MailChannel, MailSecurity, WebhookFormat},
    report::WeeklyReport,
};

use super::notifications::outbox;
use crate::{
    context::Context,
    error::Result,
    list::List,
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, count},
};

pub(super) const AREA: Area = Area {
    routes: &[Route::new("/settings/notifications/channels/{id}", |context| Box::pin(show(context)))
        .needs(Permission::AlertRead)
        .with_past()
        .shows("channel")
        .covers(&[("read_channel", "channel show"), ("read_weekly_report", "channel weekly-report")])],
    actions: &[&ADD_MAIL, &ADD_WEBHOOK, &EDIT, &TEST, &WEEKLY_REPORT, &REMOVE],
};

pub(super) const ADD_MAIL: Action =
    Action::new("add-mail-channel", "Add mail server", |context| Box::pin(dialogs::add_mail(context)))
        .needs(Permission::ClusterNotificationEdit)
        .covers(&[("create_channel", "channel add")]);
const ADD_WEBHOOK: Action = Action::new("add-webhook-channel", "Add webhook", |context| Box::pin(dialogs::add_webhook(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("create_channel", "channel add")]);
const EDIT: Action = Action::new("edit-channel", "Edit", |context| Box::pin(dialogs::edit(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("edit_channel", "channel edit")]);
const TEST: Action = Action::new("test-channel", "Send test message", |context| Box::pin(dialogs::test(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("test_channel", "channel test")]);
const WEEKLY_REPORT: Action =
    Action::new("set-weekly-report", "Weekly report", |context| Box::pin(dialogs::weekly_report(context)))
        .needs(Permission::ClusterNotificationEdit)
        .covers(&[("set_weekly_report", "channel weekly-report")]);
const REMOVE: Action = Action::new("remove-channel", "Remove", |context| Box::pin(dialogs::remove(context)))
    .needs(Permission::ClusterNotificationEdit)
    .covers(&[("remove_channel", "channel remove")]);

/// The list of channels.
pub(super) async fn section(context: &Context) -> Result<Section> {
    let (channels, controls) = context.list::<Channel>(List::of("channels").sorted_by("name")).await?;
    let table = Table::of(&channels, |channel| channel.id)
        .column("Name", |channel| Cell::object("channel", channel.id, &channel.name))
        .sorts("name")
        .column("Status", status)
        .column("Server", server)
        .minor()
        .column("Recipients", |channel| channel.mail.as_ref().map(recipients))
        .column("Pending", |channel| Cell::number(channel.pending))
        .numeric()
        .minor()
        .buttons(|channel| vec![EDIT.on(channel.id)])
        .controls(controls)
        .when_empty("No channels yet.")
        .suggests(&ADD_MAIL, "Add a mail server or a webhook to be notified of alerts.");
    Ok(Section::new("channels", "Channels").button(ADD_MAIL.button().primary()).button(ADD_WEBHOOK.button()).table(table))
}

async fn show(context: &Context) -> Result<Page> {
    let details: ChannelDetails = context.read(format!("channels/{}", context.id()?)).await?;
    let warning = details.warning();
    let channel = details.channel;
    let id = channel.id;
    Ok(Page::new(&channel.name)
        .state(status(&channel))
        .button(TEST.on(id))
        .button(EDIT.on(id))
        .button(REMOVE.on(id))
        .section(
            Section::untitled("channel")
                .notice(Tone::Bad, channel.failure.as_ref().map(failure))
                .notice(Tone::Warning, warning)
                .facts(facts(&channel)),
        )
        .optional_section(weekly_report(context, &channel).await?)
        .optional_section(outbox::section(context, &format!("channel={id}")).await?))
}

async fn weekly_report(context: &Context, channel: &Channel) -> Result<Option<Section>> {
    if channel.mail.is_none() {
        return Ok(None);
    }
    let report: WeeklyReport = context.read(format!("channels/{}/weekly-report", channel.id)).await?;
    let facts = Facts::new()
        .fact("Sent", if report.enabled { "On Mondays at 06:00 UTC" } else { "No" })
        .fact("Last sent", report.sent_at.as_deref().map(Cell::time));
    let section = Section::new("weekly-report", "Weekly report")
        .button(WEEKLY_REPORT.on(channel.id).labelled(if report.enabled { "Stop" } else { "Send" }));
    Ok(Some(section.notice(Tone::Bad, report.error).facts(facts)))
}

async fn read(context: &Context) -> Result<Channel> {
    context.read(format!("channels/{}", context.id()?)).await
}

fn facts(channel: &Channel) -> Facts {
    let mail = channel.mail.as_ref();
    Facts::new()
        .id(channel.id)
        .fact(if mail.is_some() { "Mail server" } else { "Webhook" }, server(channel))
        .fact("Encryption", mail.map(|mail| encryption(mail.security)))
        .fact("User name", mail.and_then(|mail| mail.user.as_ref()))
        .fact("Sender", mail.map(|mail| &mail.from))
        .fact("Recipients", mail.map(recipients))
        .fact("Deferred recipients", (!channel.deferred.is_empty()).then(|| deferred(channel)))
        .fact("OAuth client", channel.oauth.as_ref().map(|client| Cell::code(&client.client_id)))
        .fact("Format", channel.format.map(format_name))
        .fact("Authorization header", channel.has_authorization.then_some("Set"))
        .fact("Proxy", channel.proxy_origin.as_ref().map(Cell::code))
        .fact("Certificate authority", channel.ca_certificate.as_ref().map(|_| "Its own, and those of the system"))
        .fact("Pending messages", Cell::number(channel.pending))
        .fact("Created", &channel.created)
}

fn status(channel: &Channel) -> Cell {
    match (channel.enabled, &channel.failure) {
        (false, _) => Cell::status(Tone::Neutral, "Disabled"),
        (true, Some(_)) => Cell::status(Tone::Bad, "Failing"),
        (true, None) if !channel.deferred.is_empty() => Cell::status(Tone::Warning, "Recipients deferred"),
        (true, None) => Cell::status(Tone::Good, "Enabled"),
    }
}

fn failure(failure: &ChannelFailure) -> Cell {
    Cell::text(format!("{} since", count(failure.attempts.into(), "failed attempt")))
        .and(Cell::time(&failure.since))
        .line(&failure.answer)
        .line(Cell::muted("Next attempt at").and(Cell::time(&failure.retry_at)))
}

fn server(channel: &Channel) -> Option<Cell> {
    match &channel.mail {
        Some(MailChannel { host, port, .. }) if host.contains(':') => Some(Cell::code(format!("[{host}]:{port}"))),
        Some(MailChannel { host, port, .. }) => Some(Cell::code(format!("{host}:{port}"))),
        None => channel.webhook_origin.as_ref().map(Cell::code),
    }
}

fn recipients(mail: &MailChannel) -> Cell {
    let roles = mail.roles.iter().map(|role| Cell::muted("Role").and(role));
    Cell::lines(mail.addresses.iter().map(Cell::text).chain(roles))
}

fn deferred(channel: &Channel) -> Cell {
    Cell::lines(channel.deferred.iter().map(|deferred| Cell::text(&deferred.address).and(Cell::muted(&deferred.failure.answer))))
}

const fn format_name(format: WebhookFormat) -> &'static str {
    match format {
        WebhookFormat::Standard => "Standard",
        WebhookFormat::Slack => "Slack",
        WebhookFormat::Teams => "Microsoft Teams",
        WebhookFormat::Pagerduty => "PagerDuty",
        WebhookFormat::Alertmanager => "Alertmanager",
        WebhookFormat::Ntfy => "ntfy",
    }
}

const fn encryption(security: MailSecurity) -> &'static str {
    match security {
        MailSecurity::Starttls => "STARTTLS",
        MailSecurity::Tls => "TLS",
        MailSecurity::None => "None",
    }
}
