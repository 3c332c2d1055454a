//! Connections to servers outside the cluster: mail servers, receivers of webhooks, and identity providers.
//!
//! Operators type the addresses of these servers, and their responses are logged and stored. So this crate refuses link-local
//! addresses, follows no redirect and limits what it reads. [`quote`] makes the text of a server safe to show.

mod connect;
pub mod http;
mod line;

use std::{sync::Arc, time::Duration};

use bursar_net::{Blocking, Network, WallClock};

pub use connect::{connect, secure};
pub use line::quote;

/// Timeout for what follows the server's decision: the response to `QUIT`, or the body of an HTTP response.
pub const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);

/// How a server is reached.
#[derive(Clone, Copy)]
pub struct Route<'r> {
    pub network: &'r dyn Network,
    pub clock: &'r Arc<dyn WallClock>,
    /// Reads the certificate authorities of the system.
    pub blocking: &'r Arc<dyn Blocking>,
    /// The certificates to trust besides those of the system, in PEM format.
    pub ca_certificate: Option<&'r str>,
    /// The URL of an HTTP proxy, which can contain a user and a password.
    pub proxy: Option<&'r str>,
    /// The kind of object that has these settings, for errors.
    pub owner: &'static str,
}

/// Why a server gave no response: one line that says what failed and what to check.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct OutboundError(String);
