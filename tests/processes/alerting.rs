//! Alerts, remedies and notifications.

mod integrations;
mod notifications;
mod prometheus;
mod remedies;
