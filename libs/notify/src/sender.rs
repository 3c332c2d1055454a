//! The interface to mail servers and webhook receivers.

use std::{fmt, time::Duration};

use async_trait::async_trait;
use bursar_domain::channel::Security;
use zeroize::Zeroizing;

/// Sends messages to servers outside the cluster.
#[async_trait]
pub trait Sender: Send + Sync + 'static {
    /// Makes one attempt, within a bounded time, and returns the server's answer in one short line. After an error, the message
    /// may still have arrived.
    async fn send(&self, message: &Message) -> Result<String, SendError>;
}

/// Why an attempt failed. The text is one short line with the server's answer and what to check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The channel does not work now. A later attempt can succeed, perhaps after its settings were corrected.
    #[error("{0}")]
    Retry(String),
    /// The server refuses this message, and would refuse it again.
    #[error("{0}")]
    Refused(String),
}

impl SendError {
    /// The error of an attempt that was given up after `waited`.
    pub fn timeout(waited: Duration) -> Self {
        let seconds = waited.as_millis().div_ceil(1_000);
        Self::Retry(format!("no answer within {seconds} s. Check the server, and the channel's port and protocol"))
    }
}

/// A rendered message with its destination.
#[derive(Clone, Debug)]
pub struct Message {
    /// The same in every attempt, so that receivers can detect duplicates.
    pub key: String,
    /// A certificate authority to trust besides those of the system, as PEM.
    pub ca_certificate: Option<String>,
    pub payload: Payload,
}

#[derive(Clone, Debug)]
pub enum Payload {
    Mail(Mail),
    Webhook(Webhook),
}

#[derive(Clone, Debug)]
pub struct Mail {
    pub host: String,
    pub port: u16,
    pub security: Security,
    /// User name and password.
    pub login: Option<(String, Secret)>,
    pub from: String,
    pub to: Vec<String>,
    pub subject: String,
    pub text: String,
    pub html: String,
}

#[derive(Clone, Debug)]
pub struct Webhook {
    pub url: Secret,
    /// The key of the signature.
    pub secret: Secret,
    /// A JSON document.
    pub body: String,
}

/// A password, a URL or a signing secret. `Debug` hides it, and it is wiped from memory when it is dropped.
#[derive(Clone)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(Zeroizing::new(text.into()))
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret(…)")
    }
}
