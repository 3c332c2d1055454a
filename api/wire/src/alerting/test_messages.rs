//! Test messages for notification channels.

use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Request to send a test message.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TestChannel {
    /// ID of the channel.
    pub channel: u64,
    /// Recipient of a mail. By default, those recipients of the channel that get the alerts of the whole fleet.
    pub to: Option<String>,
}

/// Result of a test message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChannelTest {
    /// Whether the server has accepted the message.
    pub delivered: bool,
    /// Response of the server in one line, or the error and what to check.
    pub answer: String,
    /// Idempotency key of the message: its `webhook-id`, or the start of its `Message-ID`.
    pub key: String,
    /// Addresses that the mail was sent to; empty for a webhook.
    pub recipients: Vec<String>,
}
