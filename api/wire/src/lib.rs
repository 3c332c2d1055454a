//! The types of the HTTP API, and a client.
//!
//! Each object kind has its own module. Response types are created from the state by `of`; request types are converted into
//! commands of the domain by `command`. The doc comments of the types and fields are the descriptions in the OpenAPI document.
//! The files are grouped by subject, like those of the domain, but every module is exported at the root of the crate.
//! What machines also exchange with each other is defined in `bursar-protocol`, and exported again here.
//!
//! Conventions: times are RFC 3339 strings in UTC with milliseconds; positions in the history are cursors, `<epoch>-<revision>`;
//! secrets are of type [`Secret`], which logs never show.

use std::{fmt, marker::PhantomData};

use serde::de::{MapAccess, Visitor, value::MapAccessDeserializer};

mod alerting;
mod archiving;
mod authority;
pub mod client;
mod format;
mod http;
mod identity;
mod ledger;
mod topology;
mod upgrading;
mod values;

pub use alerting::{alert_settings, alerts, channels, notifications, test_messages};
pub use archiving::{
    archives, backup_days, balance, drains, last_backups, mirrors, moves, protection, repositories, unknown_copies,
};
#[doc(hidden)]
pub use archiving::{device_protection, report};
pub use authority::{activity, backups, certificates, cluster, license, operations, retention, status, support_bundle};
pub use format::{csv, durations, numbers, sizes, times, wording};
pub use http::{cookie, limits, page, problem, query};
pub use identity::{access, credentials, identity_providers, roles, session, single_sign_on, tokens, users};
pub use ledger::{events, export, history, objects, timeline};
pub use topology::{capacity, destinations, fleet_map, forecast, servers, sites, store_points};
pub use upgrading::{device_groups, devices, release_keys, releases, upgrades};
pub use values::password;

/// The former name of [`test_messages`].
pub use alerting::test_messages as channel_tests;

pub use bursar_net::text;
pub use bursar_protocol::{connection_string, invitation, secret};
pub use client::{Client, ClientError};
pub use connection_string::{ConnectionString, ConnectionStringError};
pub use credentials::Credentials;
#[doc(hidden)]
pub use http::decoders::SHARED_DECODERS;
pub use password::Password;
pub use problem::{Fate, FieldError, Problem};
pub use secret::Secret;

/// The base path of the API.
pub const API: &str = "/api/v1";

/// HTTP headers with a meaning specific to this API.
pub mod header {
    /// The cursor of the state that a response shows. Sent as `min_revision` to another node, it ensures that a client reads its
    /// own writes.
    pub const REVISION: &str = "x-bursar-revision";
    /// The ID of the leader, as known by the responding node.
    pub const LEADER: &str = "x-bursar-leader";
    /// The timeout of the request, in milliseconds. The node returns an error before it expires.
    pub const TIMEOUT_MS: &str = "x-bursar-timeout-ms";
    /// The name of [`TIMEOUT_MS`] in the first release. Nodes accept both, and the client sends both.
    pub const TIMEOUT_MS_FORMER: &str = "x-bursar-patience-ms";
    /// Identifies a request, so that a retry is not carried out again: 1 to 128 visible ASCII characters.
    pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
}

/// The media types of the API other than `application/json`.
pub mod media {
    /// Problem documents, see [`crate::Problem`].
    pub const PROBLEM: &str = "application/problem+json";
    /// An event stream with one JSON document per line.
    pub const NDJSON: &str = "application/x-ndjson";
    /// An event stream for browsers.
    pub const SERVER_SENT_EVENTS: &str = "text/event-stream";
}

/// Deserializes an optional field, but refuses `null` unless the inner type accepts it. This distinguishes an absent field from
/// `null` in JSON merge patches (RFC 7396).
pub(crate) fn given<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    T::deserialize(deserializer).map(Some)
}

/// Deserializes a nested object, and refuses a list of its field values, which serde accepts for structs by default.
pub(crate) fn object<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    struct Object<T>(PhantomData<T>);

    impl<'de, T: serde::Deserialize<'de>> Visitor<'de> for Object<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
            T::deserialize(MapAccessDeserializer::new(fields))
        }
    }

    deserializer.deserialize_map(Object(PhantomData))
}
