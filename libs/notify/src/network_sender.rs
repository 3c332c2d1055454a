//! The sender that connects to real servers.

mod mime;
mod oauth;
mod smtp;
mod webhook;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_net::{Blocking, HttpClient, HttpRequest, HttpResponse, Network, WallClock};
use bursar_outbound::{OutboundError, Route, http};
use tokio::time::timeout;

use crate::{Attempt, Message, Options, Payload, Secret, SendError, Sender};

/// Timeout of an attempt, from resolving the host name to the server's last answer.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends mail with SMTP and webhooks with HTTP/1.1, each message on a connection of its own.
pub struct NetworkSender {
    pub network: Arc<dyn Network>,
    pub clock: Arc<dyn WallClock>,
    /// Reads the certificate authorities of the system.
    pub blocking: Arc<dyn Blocking>,
}

/// What all steps of one attempt use.
#[derive(Clone, Copy)]
struct Sending<'s> {
    sender: &'s NetworkSender,
    message: &'s Message,
    options: &'s Options,
}

impl NetworkSender {
    /// Without a proxy, and with the certificate authorities of the system.
    fn route(&self, owner: &'static str) -> Route<'_> {
        Route { network: &*self.network, clock: &self.clock, blocking: &self.blocking, ca_certificate: None, proxy: None, owner }
    }
}

impl<'s> Sending<'s> {
    fn route(self) -> Route<'s> {
        let proxy = self.options.proxy.as_ref().map(Secret::expose);
        Route { ca_certificate: self.message.ca_certificate.as_deref(), proxy, ..self.sender.route("channel") }
    }
}

impl From<OutboundError> for SendError {
    fn from(error: OutboundError) -> Self {
        Self::Retry(error.to_string())
    }
}

#[async_trait]
impl Sender for NetworkSender {
    async fn send(&self, message: &Message) -> Result<String, SendError> {
        self.attempt(message, &Options::default()).await.outcome
    }

    async fn attempt(&self, message: &Message, options: &Options) -> Attempt {
        let sending = Sending { sender: self, message, options };
        let attempt = async {
            match &message.payload {
                Payload::Mail(mail) => smtp::send(sending, mail).await,
                Payload::Webhook(webhook) => webhook::send(sending, webhook).await,
            }
        };
        let finished = timeout(ATTEMPT_TIMEOUT, attempt).await.unwrap_or_else(|_| Err(SendError::timeout(ATTEMPT_TIMEOUT)));
        finished.unwrap_or_else(Attempt::from)
    }

    fn http_client(&self) -> Option<&dyn HttpClient> {
        Some(self)
    }
}

#[async_trait]
impl HttpClient for NetworkSender {
    async fn request(&self, request: HttpRequest<'_>) -> Result<HttpResponse, String> {
        let route = Route { ca_certificate: request.ca_certificate, proxy: request.proxy, ..self.route("provider") };
        http::fetch(route, request).await.map_err(|error| error.to_string())
    }
}
