//! Channels: mail servers and webhooks that receive notifications.

use bursar_domain::{
    RoleId, State,
    channel::{self, Endpoint, Format, IntegrationChange, Medium, SealedSecret, SealedUrl, Security},
    notification,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    Password, Secret,
    objects::{NamedObject, Stamp, etag},
    times::rfc3339,
};

/// A mail server or a webhook that receives notifications. Its password or secret is never shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Channel {
    /// ID of the channel.
    pub id: u64,
    /// Name of the channel, unique among the channels.
    pub name: String,
    /// Whether the channel gets messages. A disabled channel keeps its pending ones.
    pub enabled: bool,
    /// Mail server and recipients; null for a webhook.
    pub mail: Option<MailChannel>,
    /// Scheme, host and port of the webhook; null for a mail server. The rest of the URL is not shown: it can contain a secret.
    pub webhook_origin: Option<String>,
    /// Certificates that are trusted besides those of the system, in PEM format; null if there are none.
    pub ca_certificate: Option<String>,
    /// Interval at which the leader calls the webhook, in seconds; null for a channel that gets alerts.
    #[serde(default)]
    pub heartbeat_seconds: Option<u32>,
    /// Format of the webhook's requests; null for a mail server.
    #[serde(default)]
    pub format: Option<WebhookFormat>,
    /// Whether the webhook's requests have an `Authorization` header.
    #[serde(default)]
    pub has_authorization: bool,
    /// Scheme, host and port of the HTTP proxy; null without one.
    #[serde(default)]
    pub proxy_origin: Option<String>,
    /// Client that gets access tokens for the mail server; null if a password is used.
    #[serde(default)]
    pub oauth: Option<OAuthClient>,
    /// Recipients for which the mail server does not accept mail at present. Their messages wait, and those of others are sent.
    #[serde(default)]
    pub deferred: Vec<DeferredRecipient>,
    /// Number of pending messages.
    pub pending: u64,
    /// Consecutive failed attempts; null if the last attempt succeeded.
    pub failure: Option<ChannelFailure>,
    /// When and by whom the channel was created.
    pub created: Stamp,
    /// When and by whom the channel was last edited.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the channel only if it has not been edited since.
    pub etag: String,
}

/// A mail server or a webhook that receives notifications. Its password or secret is never shown.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelDetails {
    #[serde(flatten)]
    pub channel: Channel,
    /// Number of users who have one of its roles, but no usable e-mail address.
    #[serde(default)]
    pub users_without_address: u64,
}

impl ChannelDetails {
    pub fn of(state: &State, channel: &channel::Channel) -> Self {
        let missed = state.users().iter().filter(|user| channel.recipients.cannot_reach(state, user));
        Self { channel: Channel::of(state, channel), users_without_address: missed.count() as u64 }
    }

    pub fn warning(&self) -> Option<String> {
        let missed = missed_users(self.users_without_address)?;
        Some(format!("{missed} Give local users an address. For the others, test their identity provider."))
    }
}

/// The sentence about users who get no mails. `None` if there are none.
pub(crate) fn missed_users(count: u64) -> Option<String> {
    match count {
        0 => None,
        1 => Some("1 user has no usable e-mail address, and gets no alert mails.".to_owned()),
        _ => Some(format!("{count} users have no usable e-mail address, and get no alert mails.")),
    }
}

/// A mail server and the recipients of its messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MailChannel {
    /// Host name or IP address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// Encryption of the connection.
    pub security: MailSecurity,
    /// User name; null without authentication.
    pub user: Option<String>,
    /// Address of the sender.
    pub from: String,
    /// Roles whose users get the alerts at the places where they have the role and may read alerts.
    pub roles: Vec<NamedObject>,
    /// Addresses that get all alerts.
    pub addresses: Vec<String>,
}

/// Encryption of the connection to a mail server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MailSecurity {
    /// The connection is upgraded with `STARTTLS`, or fails.
    Starttls,
    /// TLS from the start.
    Tls,
    /// No encryption.
    None,
}

/// Format of the requests to a webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum WebhookFormat {
    /// Bursar's own JSON, signed as Standard Webhooks specifies.
    Standard,
    /// An incoming webhook of Slack.
    Slack,
    /// A workflow of Microsoft Teams.
    Teams,
    /// The Events API v2 of PagerDuty.
    Pagerduty,
    /// The API v2 of Prometheus Alertmanager.
    Alertmanager,
    /// A topic of ntfy.
    Ntfy,
}

impl WebhookFormat {
    pub const ALL: [Self; 6] = [Self::Standard, Self::Slack, Self::Teams, Self::Pagerduty, Self::Alertmanager, Self::Ntfy];

    fn of(format: Format) -> Self {
        Self::ALL.into_iter().find(|candidate| candidate.stored() == format).expect("all formats are listed")
    }

    const fn stored(self) -> Format {
        match self {
            Self::Standard => Format::Standard,
            Self::Slack => Format::Slack,
            Self::Teams => Format::Teams,
            Self::Pagerduty => Format::Pagerduty,
            Self::Alertmanager => Format::Alertmanager,
            Self::Ntfy => Format::Ntfy,
        }
    }
}

/// A client of OAuth 2.0 that gets access tokens with its own credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OAuthClient {
    /// URL that issues the tokens.
    pub token_url: String,
    /// ID of the client.
    pub client_id: String,
    /// Scope of the tokens.
    pub scope: String,
}

/// A recipient for which the mail server does not accept mail at present.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeferredRecipient {
    /// Address of the recipient.
    pub address: String,
    /// Consecutive failed attempts for this recipient.
    pub failure: ChannelFailure,
}

/// Consecutive failed attempts of a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelFailure {
    /// Number of attempts.
    pub attempts: u32,
    /// Time of the first one, RFC 3339 in UTC.
    pub since: String,
    /// Response of the server to the last one, or the error.
    pub answer: String,
    /// Earliest time of the next attempt, RFC 3339 in UTC.
    pub retry_at: String,
}

impl ChannelFailure {
    fn of(failure: &channel::Failure) -> Self {
        let (since, retry_at) = (rfc3339(failure.since), rfc3339(failure.retry_at));
        Self { attempts: failure.attempts, since, answer: failure.answer.to_string(), retry_at }
    }
}

impl Channel {
    pub fn of(state: &State, channel: &channel::Channel) -> Self {
        let (mail, webhook_origin, ca_certificate) = match &channel.endpoint {
            Endpoint::Mail { host, port, security, user, from, ca_certificate, .. } => {
                let mail = MailChannel {
                    host: host.clone(),
                    port: *port,
                    security: match security {
                        Security::StartTls => MailSecurity::Starttls,
                        Security::Tls => MailSecurity::Tls,
                        Security::None => MailSecurity::None,
                    },
                    user: user.clone(),
                    from: from.as_str().into(),
                    roles: channel.recipients.roles.iter().map(|role| NamedObject::of(state, (*role).into())).collect(),
                    addresses: channel.recipients.addresses.iter().map(|address| address.as_str().into()).collect(),
                };
                (Some(mail), None, ca_certificate)
            }
            Endpoint::Webhook { url, ca_certificate, .. } => (None, Some(url.origin.clone()), ca_certificate),
        };
        let integration = &channel.integration;
        let deferred = channel.deferred.iter().map(|(address, failure)| DeferredRecipient {
            address: address.as_str().into(),
            failure: ChannelFailure::of(failure),
        });
        Self {
            id: channel.id.0,
            name: channel.name.to_string(),
            enabled: channel.enabled,
            format: mail.is_none().then(|| WebhookFormat::of(integration.format)),
            has_authorization: integration.sealed_authorization.is_some(),
            proxy_origin: integration.proxy.as_ref().map(|proxy| proxy.origin.clone()),
            oauth: integration.oauth.clone().map(|client| OAuthClient {
                token_url: client.token_url,
                client_id: client.client_id,
                scope: client.scope,
            }),
            deferred: deferred.collect(),
            mail,
            webhook_origin,
            ca_certificate: ca_certificate.clone(),
            heartbeat_seconds: channel.heartbeat_seconds,
            pending: notification::pending(state, channel.id).count() as u64,
            failure: channel.failure.as_ref().map(ChannelFailure::of),
            created: Stamp::of(state, channel.created),
            changed: Stamp::of(state, channel.changed),
            etag: etag(state, channel.changed),
        }
    }
}

/// Values of a channel. A new webhook needs `name` and `url`, and in the standard format `secret`. A new mail channel needs
/// `name`, `host`, `from`, and `addresses` or `roles`. In a change, fields that are absent or null keep their values. All stored
/// secrets are required again when `url`, `proxy` or `ca_certificate` is changed.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChannelValues {
    /// Name of the channel: 1 to 128 characters. Must be unique among the channels, ignoring case.
    pub name: Option<String>,
    /// Whether the channel gets messages; by default true.
    pub enabled: Option<bool>,
    /// Host name or IP address of the mail server.
    pub host: Option<String>,
    /// Port of the mail server; by default 587 for `starttls`, 465 for `tls` and 25 for `none`.
    #[schema(maximum = 65535)]
    pub port: Option<u16>,
    /// Encryption of the connection to the mail server; by default `starttls`. With `none`, only a loopback host gets a password.
    pub security: Option<MailSecurity>,
    /// User name at the mail server. An empty string removes it, and the password.
    pub user: Option<String>,
    /// Password of the user, or with `oauth_token_url` the client secret. Required again when `host`, `port`, `security`, `user`
    /// or the OAuth client changes.
    pub password: Option<Password>,
    /// Address of the sender.
    pub from: Option<String>,
    /// IDs of at most 100 roles. Their users get the alerts at the places where they have the role and may read alerts.
    pub roles: Option<Vec<u64>>,
    /// At most 100 addresses that get all alerts.
    pub addresses: Option<Vec<String>>,
    /// URL of the webhook, `http` or `https`.
    pub url: Option<Secret>,
    /// Key that signs the requests to the webhook.
    pub secret: Option<Secret>,
    /// Certificates to trust besides those of the system, in PEM format. An empty string removes them.
    pub ca_certificate: Option<String>,
    /// Makes a new webhook a heartbeat channel: it gets no alerts, but the leader calls it at this interval, of 1 to 86,400
    /// seconds. With it, `secret` is optional.
    #[schema(maximum = 4_294_967_295_u32)]
    pub heartbeat_seconds: Option<u32>,
    /// Format of the webhook's requests; by default `standard`. Needs feature level 6, like the fields below.
    pub format: Option<WebhookFormat>,
    /// Integration key of the service in PagerDuty. Required for the format `pagerduty`.
    pub routing_key: Option<Secret>,
    /// Value of the webhook's `Authorization` header, for instance `Bearer TOKEN`. An empty string removes it.
    pub authorization: Option<Password>,
    /// URL of an HTTP proxy for the webhook or for `oauth_token_url`. It can contain a user and a password. An empty string
    /// removes it.
    pub proxy: Option<Secret>,
    /// URL that issues access tokens for the mail server, which are sent with `XOAUTH2`. An empty string removes the client.
    pub oauth_token_url: Option<String>,
    /// ID of the OAuth client.
    pub oauth_client_id: Option<String>,
    /// Scope of the access tokens; by default that of Microsoft 365.
    pub oauth_scope: Option<String>,
}

impl ChannelValues {
    /// The kind of a new channel with these values.
    pub const fn medium(&self) -> Medium {
        if self.url.is_some() { Medium::Webhook } else { Medium::Mail }
    }

    /// The change, with the sealed forms of the password, the URL and the secret. The caller adds the other sealed values.
    pub fn change(
        self,
        sealed_password: Option<SealedSecret>,
        url: Option<SealedUrl>,
        sealed_secret: Option<SealedSecret>,
    ) -> channel::Change {
        channel::Change {
            name: self.name,
            enabled: self.enabled,
            host: self.host,
            port: self.port,
            security: self.security.map(|security| match security {
                MailSecurity::Starttls => Security::StartTls,
                MailSecurity::Tls => Security::Tls,
                MailSecurity::None => Security::None,
            }),
            user: self.user,
            sealed_password,
            from: self.from,
            roles: self.roles.map(|roles| roles.into_iter().map(RoleId).collect()),
            addresses: self.addresses,
            url,
            sealed_secret,
            ca_certificate: self.ca_certificate,
            heartbeat_seconds: self.heartbeat_seconds,
            integration: IntegrationChange {
                format: self.format.map(WebhookFormat::stored),
                oauth_token_url: self.oauth_token_url,
                oauth_client_id: self.oauth_client_id,
                oauth_scope: self.oauth_scope,
                ..IntegrationChange::default()
            },
        }
    }
}
