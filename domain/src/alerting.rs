//! Alerts, and the notifications about them.

pub mod alert;
pub mod alert_settings;
pub mod channel;
pub mod notification;
