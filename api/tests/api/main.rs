//! The API with an in-memory authority.

#![allow(clippy::unwrap_used, reason = "test code")]

mod access;
mod alert_exports;
mod alert_remedies;
mod alerts;
mod archives;
mod backups;
mod capacity;
mod changes;
mod channel_tests;
mod device_protection;
mod devices;
mod document;
mod entity_tags;
mod export;
mod history;
mod ledger_time;
mod limits;
mod listener;
mod mirrors;
mod moves;
mod notifications;
mod observed_status;
mod past;
mod permissions;
mod promotion;
mod protection;
mod reads;
mod released_operations;
mod releases;
mod servers;
mod store_points;
mod streams;
mod summaries;
mod support;
mod tickets;
mod timeline;
mod upgrades;
mod users;
