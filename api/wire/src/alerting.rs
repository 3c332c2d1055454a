//! Alerts, and the notifications about them.

pub mod alert_settings;
pub mod alerts;
pub mod channels;
pub mod notifications;
pub mod test_messages;
