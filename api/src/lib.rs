//! The HTTP API: REST and the event stream. The only crate that depends on axum.
//!
//! ```text
//! listener ──> router ──> authentication ──> handler ──┬─ read of the state that the caller may see ──┬──> response or problem
//!                                                      └─ submission to the ledger ───────────────────┘
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `http` | the [listener](serve) and the [`router`]; parameters, bodies, responses; `failure` turns every error into a problem |
//! | `auth` | tokens, sessions and passwords; the permission of each route; which objects a caller may see |
//! | `routes` | the handlers. Each object kind has one file, with an implementation of the `Resource` trait |
//! | `read` | the `Resource` trait; lists; past versions of the state |
//! | `write` | change requests: idempotency, preconditions, dry runs, submission |
//! | `events` | the event stream and the history |
//! | `limits` | limits on memory, transfers and objects |
//! | `backends` | the traits [`Authority`] (the cluster), [`Fleet`] (storage servers) and [`ReleaseFiles`] |
//! | `api`, `config` | the dependencies and the state that all handlers share; settings |
//! | `metrics`, `openapi` | the Prometheus metrics; the OpenAPI document |

mod api;
mod auth;
mod backends;
mod config;
mod events;
mod http;
mod limits;
mod metrics;
mod openapi;
mod read;
mod routes;
mod write;

pub use api::Api;
pub use backends::{
    authority::{
        Applied, Authority, BelowFloor, Consistency, JournalError, JournalIndex, LeaderStatus, Minute, NodeStatus, PeerStatus,
        RaftRole, ReadError, RequestOutcome, StateAtError, SubmitError, TransferError, Unavailability,
    },
    fleet::Fleet,
    release_files::{ReleaseFileError, ReleaseFiles},
};
pub use config::{Config, PASSWORD_HASHES_MAX, PROVIDER_REQUESTS_MAX, ServeLimits};
#[doc(hidden)]
pub use config::{SIGN_IN_FINISHES_BURST, SIGN_IN_FINISHES_PER_SECOND, SIGN_IN_STARTS_BURST, SIGN_IN_STARTS_PER_SECOND};
pub use http::{
    console::with_console,
    router::{Routers, router, routers},
    serve::serve,
};
pub use openapi::openapi;
pub use routes::{health::RemoteAddress, support_bundle::Diagnostics, test_messages::CHANNEL_TESTS_MAX};
