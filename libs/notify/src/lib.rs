//! Notifications by e-mail and to webhooks.
//!
//! [`render`] turns a row of the outbox into a [`Message`], without I/O. A [`Sender`] makes one attempt to deliver it:
//! [`NetworkSender`] in production, a lossy one in simulations. Order, retries and their records belong to the outbox in the ledger.

mod network_sender;
pub mod render;
mod sender;

pub use network_sender::{ATTEMPT_TIMEOUT, NetworkSender};
pub use sender::{Attempt, Mail, Message, Options, Payload, Secret, SendError, Sender, Webhook};
