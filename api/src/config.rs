//! Limits and timeouts of the API.

use std::time::Duration;

use bursar_net::ConnectionLimits;

/// A session expires after this time even if it is used, in milliseconds.
pub(crate) const SESSION_MS: u64 = 12 * 60 * 60 * 1_000;
/// A session expires after this time without use, in milliseconds.
pub(crate) const SESSION_IDLE_MS: u64 = 30 * 60 * 1_000;
/// Password hashes that are running or waiting.
pub const PASSWORD_HASHES_MAX: usize = 32;
/// Password hashes that run at the same time.
pub(crate) const PASSWORD_HASHES_RUNNING_MAX: usize = 2;
/// Requests that wait for an identity provider. They are fewer than the requests without a token, so that a provider that hangs
/// leaves room for local users.
pub const PROVIDER_REQUESTS_MAX: usize = 16;
/// The sign-ins through a provider that one network can start without a pause, and per second after that. A provider that
/// throttles the client also refuses confirmations.
#[doc(hidden)]
pub const SIGN_IN_STARTS_BURST: u32 = 60;
#[doc(hidden)]
pub const SIGN_IN_STARTS_PER_SECOND: u32 = 1;
/// The same for attempts to finish one. Each waiting command line polls every few seconds.
#[doc(hidden)]
pub const SIGN_IN_FINISHES_BURST: u32 = 120;
#[doc(hidden)]
pub const SIGN_IN_FINISHES_PER_SECOND: u32 = 4;

#[derive(Clone, Debug)]
pub struct Config {
    /// Timeout of a request.
    pub deadline: Duration,
    /// Concurrent requests with a valid token, not counting event streams.
    pub requests_max: usize,
    /// Concurrent requests without a valid token. Their limit is separate, so that a flood of them does not affect authenticated
    /// clients.
    pub unauthenticated_requests_max: usize,
    /// Concurrent requests of devices. Their limit is separate, so that many devices cannot prevent users from signing in.
    pub device_requests_max: usize,
    /// Maximum size of a request body.
    pub body_bytes_max: usize,
    /// Maximum size of the body of a request without a token.
    pub unauthenticated_body_bytes_max: usize,
    /// Timeout for receiving a request body.
    pub body_timeout: Duration,
    /// Memory for the request bodies and unread responses of all authenticated callers.
    pub buffer_bytes_max: usize,
    /// The part of it that one user, or one token without a user, can use.
    pub buffer_bytes_per_caller_max: usize,
    /// What each caller can use even if the others use all of it, so that an administrator can still revoke their tokens.
    pub buffer_bytes_guaranteed: usize,
    /// Objects of each kind that the API creates. Devices have their own limit.
    pub objects_per_kind_max: usize,
    /// Past versions of the state that are being built or cached. Each needs as much memory as the current state, and building it
    /// takes CPU time.
    pub past_versions_max: usize,
    /// Events that a request for a page of the history searches.
    pub history_records_max: u64,
    /// Concurrent event streams.
    pub streams_max: usize,
    /// Concurrent event streams of one user, or of one token without a user.
    pub streams_per_caller_max: usize,
    /// Approximate size of the journal page that an event stream keeps in memory.
    pub stream_page_bytes: usize,
    /// Write timeout of an event stream.
    pub stream_write_timeout: Duration,
    /// Concurrent uploads and downloads of release files.
    pub transfers_max: usize,
    /// Timeout for receiving or sending a part of a release file. A part has at most 1 MiB.
    pub transfer_part_timeout: Duration,
    /// Interval between bookmarks on an event stream without events.
    pub bookmark_interval: Duration,
    /// The time between two check-ins of a device.
    pub check_in_interval: Duration,
    /// Minimum interval between the linearizable reads that requests with unknown or refused tokens cause.
    pub token_refresh_interval: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(10),
            requests_max: 4_096,
            unauthenticated_requests_max: 64,
            device_requests_max: 512,
            body_bytes_max: 1 << 20,
            unauthenticated_body_bytes_max: 8 << 10,
            body_timeout: Duration::from_secs(10),
            buffer_bytes_max: 256 << 20,
            buffer_bytes_per_caller_max: 64 << 20,
            buffer_bytes_guaranteed: 256 << 10,
            objects_per_kind_max: 100_000,
            past_versions_max: 2,
            history_records_max: 50_000,
            streams_max: 1_024,
            streams_per_caller_max: 256,
            stream_page_bytes: 64 << 10,
            stream_write_timeout: Duration::from_secs(30),
            transfers_max: 32,
            transfer_part_timeout: Duration::from_secs(60),
            bookmark_interval: bursar_wire::events::BOOKMARK_INTERVAL,
            check_in_interval: Duration::from_secs(60 * 60),
            token_refresh_interval: Duration::from_millis(50),
        }
    }
}

/// Limits and timeouts of the HTTP listener.
#[derive(Clone, Copy, Debug)]
pub struct ServeLimits {
    pub connections: ConnectionLimits,
    /// Timeout for receiving a request head, and for idle connections.
    pub head_timeout: Duration,
    /// Maximum size of a request head.
    pub head_bytes_max: usize,
    /// Write timeout of a connection.
    pub write_timeout: Duration,
    /// Concurrent HTTP/2 requests per connection.
    pub requests_per_connection: u32,
}

impl Default for ServeLimits {
    fn default() -> Self {
        Self {
            connections: ConnectionLimits { max_connections: 8_192, max_per_address: 4_096, ..ConnectionLimits::default() },
            head_timeout: Duration::from_secs(30),
            head_bytes_max: 64 << 10,
            write_timeout: Duration::from_secs(30),
            requests_per_connection: 128,
        }
    }
}
