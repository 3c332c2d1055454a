//! A sender without a network.

use async_trait::async_trait;
use bursar_notify::{Message, Payload, SendError, Sender};

/// Accepts each mail, and never answers a webhook.
pub struct FixedSender;

#[async_trait]
impl Sender for FixedSender {
    async fn send(&self, message: &Message) -> Result<String, SendError> {
        match &message.payload {
            Payload::Mail(mail) => Ok(format!("250 sent to {}", mail.to.join(", "))),
            Payload::Webhook(_) => std::future::pending().await,
        }
    }
}
