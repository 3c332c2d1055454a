//! Alerts, their remedies, and their way to people.

mod integrations;
mod notifications;
mod prometheus;
mod remedies;
