//! Builds messages for a channel. All functions are pure.

mod document;
mod json;
mod mail;

use bursar_domain::{
    AlertId, State,
    channel::{Channel, Endpoint, SEALED_SECRET, SealedSecret},
    notification::{Content, Notification},
    text::Email,
};
use bursar_net::ClusterKey;

use crate::{Mail, Message, Payload, Secret, SendError, Webhook};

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

    /// A message that tests the channel. A webhook ignores `recipients`.
    pub fn test(&self, key: &str, recipients: &[Email]) -> Result<Message, SendError> {
        self.message(key, recipients, None)
    }

    /// The regular call of a heartbeat channel.
    pub fn heartbeat(&self, key: &str) -> Result<Message, SendError> {
        let mut message = self.message(key, &[], None)?;
        if let Payload::Webhook(webhook) = &mut message.payload {
            webhook.body = json::without_data("heartbeat", self.state, key).to_string();
        }
        Ok(message)
    }

    fn message(&self, key: &str, recipients: &[Email], content: Option<&Content>) -> Result<Message, SendError> {
        let (payload, ca_certificate) = match &self.channel.endpoint {
            Endpoint::Mail { host, port, security, user, sealed_password, from, ca_certificate } => {
                let password = sealed_password.as_ref().map(|sealed| self.open(sealed)).transpose()?;
                let document = match content {
                    Some(content) => mail::notification(self.state, content),
                    None => mail::test(self.state, self.channel),
                };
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
                let body = json::body(self.state, key, content).to_string();
                let webhook = Webhook { url: self.open(&url.sealed)?, secret: self.open(sealed_secret)?, body };
                (Payload::Webhook(webhook), ca_certificate)
            }
        };
        Ok(Message { key: key.to_owned(), ca_certificate: ca_certificate.clone(), payload })
    }

    fn open(&self, sealed: &SealedSecret) -> Result<Secret, SendError> {
        let opened = self.cluster_key.open(SEALED_SECRET, &sealed.0);
        let bytes = opened
            .map_err(|error| SendError::Retry(format!("{error}, or set the channel's password, or its URL and secret, again")))?;
        Ok(Secret::new(String::from_utf8_lossy(&bytes)))
    }
}

/// The URL of an alert, if the settings have a base URL.
fn link(content: &Content, alert: AlertId) -> Option<String> {
    content.base_url.as_ref().map(|base_url| format!("{base_url}/api/v1/alerts/{}", alert.0))
}

fn cluster_id(state: &State) -> String {
    state.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default()
}
