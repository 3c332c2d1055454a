//! Channels: mail servers and webhooks that receive notifications.

use bursar_domain::{
    RoleId, State,
    channel::{self, Endpoint, Medium, SealedSecret, SealedUrl, Security},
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
        Self {
            id: channel.id.0,
            name: channel.name.to_string(),
            enabled: channel.enabled,
            mail,
            webhook_origin,
            ca_certificate: ca_certificate.clone(),
            heartbeat_seconds: channel.heartbeat_seconds,
            pending: notification::pending(state, channel.id).count() as u64,
            failure: channel.failure.as_ref().map(|failure| ChannelFailure {
                attempts: failure.attempts,
                since: rfc3339(failure.since),
                answer: failure.answer.to_string(),
                retry_at: rfc3339(failure.retry_at),
            }),
            created: Stamp::of(state, channel.created),
            changed: Stamp::of(state, channel.changed),
            etag: etag(state, channel.changed),
        }
    }
}

/// Values of a channel. A new webhook needs `name`, `url` and `secret`. A new mail channel needs `name`, `host`, `from`, and
/// `addresses` or `roles`. In a change, fields that are absent or null keep their values.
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
    /// Password of the user. Required again when `host`, `port`, `security`, `user` or `ca_certificate` changes.
    pub password: Option<Password>,
    /// Address of the sender.
    pub from: Option<String>,
    /// IDs of at most 100 roles. Their users get the alerts at the places where they have the role and may read alerts.
    pub roles: Option<Vec<u64>>,
    /// At most 100 addresses that get all alerts.
    pub addresses: Option<Vec<String>>,
    /// URL of the webhook, `http` or `https`. Required again when `ca_certificate` changes.
    pub url: Option<Secret>,
    /// Key that signs the requests to the webhook. Required whenever `url` is given.
    pub secret: Option<Secret>,
    /// Certificates to trust besides those of the system, in PEM format. An empty string removes them.
    pub ca_certificate: Option<String>,
    /// Makes a new webhook a heartbeat channel: it gets no alerts, but the leader calls it at this interval, of 1 to 86,400
    /// seconds. With it, `secret` is optional.
    #[schema(maximum = 4_294_967_295_u32)]
    pub heartbeat_seconds: Option<u32>,
}

impl ChannelValues {
    /// The kind of a new channel with these values.
    pub const fn medium(&self) -> Medium {
        if self.url.is_some() { Medium::Webhook } else { Medium::Mail }
    }

    /// The change, with the sealed forms of the password, the URL and the secret.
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
        }
    }
}
