//! Builds messages for a channel. All functions are pure.

mod chat;
mod document;
mod incidents;
mod json;
mod mail;
mod report;
mod text;

use bursar_domain::{
    AlertId, AuthorityNodeId, State,
    channel::{Channel, Endpoint, Format, SEALED_SECRET, SealedSecret},
    device_protection::Report,
    notification::{AlertSnapshot, Content, Notification},
    text::Email,
};
use bursar_net::{Address, ClusterKey};
use serde_json::Value;

use self::document::Document;
use crate::{Mail, Message, Options, Payload, Secret, SendError, Webhook};

/// Builds the messages of one channel.
pub struct Renderer<'r> {
    pub state: &'r State,
    pub channel: &'r Channel,
    /// Opens the channel's password, or its URL and secret.
    pub cluster_key: &'r ClusterKey,
}

impl Renderer<'_> {
    /// The message of a row of the outbox.
    pub fn notification(&self, notification: &Notification) -> Result<Message, SendError> {
        self.message(&notification.key, &notification.recipients, Some(&notification.content))
    }

    /// The message of a row of the outbox, for some of its recipients.
    pub fn notification_to(&self, notification: &Notification, recipients: &[Email]) -> Result<Message, SendError> {
        self.message(&notification.key, recipients, Some(&notification.content))
    }

    /// How `node` sends the messages.
    pub fn options(&self, node: AuthorityNodeId) -> Result<Options, SendError> {
        let integration = &self.channel.integration;
        let address = self.state.authority_nodes().get(node).and_then(|node| node.api_address.as_str().parse::<Address>().ok());
        let url = match &self.channel.endpoint {
            Endpoint::Webhook { url, .. } if integration.format == Format::Ntfy => Some(&url.sealed),
            _ => None,
        };
        Ok(Options {
            node_host: address.map(|address| address.host().to_owned()),
            format: integration.format,
            authorization: integration.sealed_authorization.as_ref().map(|sealed| self.open(sealed)).transpose()?,
            proxy: integration.proxy.as_ref().map(|proxy| self.open(&proxy.sealed)).transpose()?,
            oauth: integration.oauth.clone(),
            hidden: url
                .into_iter()
                .chain(&integration.sealed_routing_key)
                .map(|sealed| self.open(sealed))
                .collect::<Result<_, _>>()?,
        })
    }

    /// A message that tests the channel. A webhook ignores `recipients`.
    pub fn test(&self, key: &str, recipients: &[Email]) -> Result<Message, SendError> {
        self.message(key, recipients, None)
    }

    /// The regular call of a heartbeat channel.
    pub fn heartbeat(&self, key: &str) -> Result<Message, SendError> {
        self.webhook_with(key, &json::without_data("heartbeat", self.state, key))
    }

    /// Repeats firing alerts to Alertmanager.
    #[doc(hidden)]
    pub fn repetition(&self, key: &str, alerts: &[AlertSnapshot]) -> Result<Message, SendError> {
        self.webhook_with(key, &incidents::repetition(self.state, alerts))
    }

    fn webhook_with(&self, key: &str, body: &Value) -> Result<Message, SendError> {
        let mut message = self.message(key, &[], None)?;
        if let Payload::Webhook(webhook) = &mut message.payload {
            webhook.body = body.to_string();
        }
        Ok(message)
    }

    /// The weekly report of a mail channel.
    #[doc(hidden)]
    pub fn report(&self, key: &str, recipients: &[Email], report: &Report<'_>) -> Result<Message, SendError> {
        self.compose(key, recipients, || report::document(self.state, report), None)
    }

    /// Without `content`, it is a test message.
    fn message(&self, key: &str, recipients: &[Email], content: Option<&Content>) -> Result<Message, SendError> {
        let document = || match content {
            Some(content) => mail::notification(self.state, content),
            None => mail::test(self.state, self.channel),
        };
        self.compose(key, recipients, document, content)
    }

    /// A mail server gets `document`, and a webhook `content`.
    fn compose(
        &self,
        key: &str,
        recipients: &[Email],
        document: impl FnOnce() -> Document,
        content: Option<&Content>,
    ) -> Result<Message, SendError> {
        let (payload, ca_certificate) = match &self.channel.endpoint {
            Endpoint::Mail { host, port, security, user, sealed_password, from, ca_certificate } => {
                let password = sealed_password.as_ref().map(|sealed| self.open(sealed)).transpose()?;
                let document = document();
                let mail = Mail {
                    host: host.clone(),
                    port: *port,
                    security: *security,
                    login: user.clone().zip(password),
                    from: from.as_str().to_owned(),
                    to: recipients.iter().map(|address| address.as_str().to_owned()).collect(),
                    text: document.text(),
                    html: document.html(),
                    subject: document.subject,
                };
                (Payload::Mail(mail), ca_certificate)
            }
            Endpoint::Webhook { url, sealed_secret, ca_certificate } => {
                let (url, body) = self.request(self.open(&url.sealed)?, key, content)?;
                (Payload::Webhook(Webhook { url, secret: self.open(sealed_secret)?, body }), ca_certificate)
            }
        };
        Ok(Message { key: key.to_owned(), ca_certificate: ca_certificate.clone(), payload })
    }

    /// The URL and the body of a webhook. Without `content`, it is a test message.
    fn request(&self, url: Secret, key: &str, content: Option<&Content>) -> Result<(Secret, String), SendError> {
        let Self { state, channel, .. } = *self;
        let brief = || content.map_or_else(|| text::Brief::test(channel), text::Brief::of);
        let body = match channel.integration.format {
            Format::Standard => json::body(state, key, content),
            Format::Slack => chat::slack(&brief()),
            Format::Teams => chat::teams(&brief()),
            Format::Ntfy => return chat::ntfy(&url, &brief()).map(|(url, body)| (url, body.to_string())),
            Format::Pagerduty => {
                let routing_key = self.open(&channel.integration.sealed_routing_key.clone().unwrap_or_default())?;
                incidents::pagerduty(state, &routing_key, key, content)
            }
            Format::Alertmanager => incidents::alertmanager(state, key, content),
        };
        Ok((url, body.to_string()))
    }

    fn open(&self, sealed: &SealedSecret) -> Result<Secret, SendError> {
        if sealed.is_empty() {
            return Ok(Secret::new(""));
        }
        let opened = self.cluster_key.open(SEALED_SECRET, &sealed.0);
        let bytes = opened
            .map_err(|error| SendError::Retry(format!("{error}, or set the channel's password, or its URL and secret, again")))?;
        Ok(Secret::new(String::from_utf8_lossy(&bytes)))
    }
}

/// The page of an alert in the console, if the settings have a base URL.
fn link(content: &Content, alert: AlertId) -> Option<String> {
    content.base_url.as_ref().map(|base_url| page_of(base_url, alert))
}

fn page_of(base_url: &str, alert: AlertId) -> String {
    format!("{base_url}/console/alerts/{}", alert.0)
}

fn cluster_id(state: &State) -> String {
    state.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default()
}
