//! The types of the HTTP API, and a client.
//!
//! Each object kind has its own module. Response types are created from the state by `of`; request types are converted into
//! commands of the domain by `command`. The doc comments of the types and fields are the descriptions in the OpenAPI document.
//!
//! Conventions: times are RFC 3339 strings in UTC with milliseconds; positions in the history are cursors, `<epoch>-<revision>`;
//! secrets are of type [`Secret`], which logs never show.

use std::{fmt, marker::PhantomData};

use serde::de::{MapAccess, Visitor, value::MapAccessDeserializer};

pub mod access;
pub mod alert_settings;
pub mod alerts;
pub mod archives;
pub mod backups;
pub mod balance;
pub mod capacity;
pub mod certificates;
pub mod channel_tests;
pub mod channels;
pub mod client;
pub mod cluster;
pub mod connection_string;
pub mod cookie;
pub mod credentials;
pub mod csv;
pub mod destinations;
pub mod device_groups;
pub mod devices;
pub mod drains;
pub mod durations;
pub mod events;
pub mod export;
pub mod history;
pub mod invitation;
pub mod license;
pub mod limits;
pub mod moves;
pub mod notifications;
pub mod numbers;
pub mod objects;
pub mod operations;
pub mod page;
pub mod password;
pub mod problem;
pub mod query;
pub mod release_keys;
pub mod releases;
pub mod retention;
pub mod roles;
pub mod secret;
pub mod servers;
pub mod session;
pub mod sites;
pub mod sizes;
pub mod status;
pub mod store_points;
pub mod support_bundle;
pub mod times;
pub mod tokens;
pub mod upgrades;
pub mod users;

pub use bursar_net::text;
pub use client::{Client, ClientError};
pub use connection_string::{ConnectionString, ConnectionStringError};
pub use credentials::Credentials;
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
    /// The number of the leader, as known by the responding node.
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

/// Deserializes an optional field, but rejects `null` unless the inner type accepts it. This distinguishes an absent field from
/// `null` in JSON merge patches (RFC 7396).
pub(crate) fn given<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    T::deserialize(deserializer).map(Some)
}

/// Deserializes a nested object, and rejects a list of its field values, which serde accepts for structs by default.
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
