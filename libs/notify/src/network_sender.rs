//! The sender that connects to real servers.

mod connect;
mod line_stream;
mod smtp;
mod webhook;

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_net::{Blocking, Network, WallClock};
use futures_util::FutureExt;
use tokio::time::timeout;

use crate::{Message, Payload, SendError, Sender, line::one_line};

/// Timeout of an attempt, from resolving the host name to the server's last answer.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for what follows the server's decision: the answer to `QUIT`, or the body of a response.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);
/// The characters of a server's text that are kept.
const QUOTE_CHARS_MAX: usize = 200;

/// Sends mail with SMTP and webhooks with HTTP/1.1, each message on a connection of its own.
pub struct NetworkSender {
    pub network: Arc<dyn Network>,
    pub clock: Arc<dyn WallClock>,
    /// Reads the certificate authorities of the system.
    pub blocking: Arc<dyn Blocking>,
}

#[async_trait]
impl Sender for NetworkSender {
    async fn send(&self, message: &Message) -> Result<String, SendError> {
        let attempt = async {
            match &message.payload {
                Payload::Mail(mail) => smtp::send(self, message, mail).await,
                Payload::Webhook(webhook) => webhook::send(self, message, webhook).await,
            }
        };
        // lettre panics on some malformed answers, and a server must not be able to stop the node.
        match timeout(ATTEMPT_TIMEOUT, AssertUnwindSafe(attempt).catch_unwind()).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_panic)) => {
                Err(SendError::Retry("cannot parse the server's answer. Check the channel's host and port".into()))
            }
            Err(_elapsed) => Err(SendError::timeout(ATTEMPT_TIMEOUT)),
        }
    }
}

/// The text of a server or a library, made safe for logs, terminals and the ledger.
fn quote(text: &str) -> String {
    one_line(text, QUOTE_CHARS_MAX).trim_end_matches('.').to_owned()
}
