//! The HTTP API: REST and the event stream. The only crate that depends on axum.
//!
//! A request passes through: the [listener](serve) → [`router`] → authentication and authorization → the handler → the
//! `mutation_handler` module, which submits changes to the ledger, or a read of the part of the state that the caller may see →
//! the response. All errors are converted into problem documents by the `failure` module.
//!
//! Each object kind has one file in `nouns/`: an implementation of the `Resource` trait and handlers of a line or two.
//!
//! The API accesses the cluster through the trait [`Authority`], storage servers through the trait [`Fleet`], and the files of
//! releases through the trait [`ReleaseFiles`].

mod api;
mod authentication;
mod authority;
mod buffers;
mod channel_tests;
mod config;
mod console;
mod etag;
mod events;
mod failure;
mod fleet;
mod health;
mod listing;
mod metrics;
mod mutation;
mod mutation_handler;
mod node;
mod nouns;
mod object_limit;
mod openapi;
mod parameters;
mod parsing;
mod passwords;
mod past_versions;
mod quota;
mod refusals;
mod release_files;
mod request_ids;
mod resource;
mod response;
mod route_permissions;
mod router;
mod secrets;
mod serve;
mod session;
mod sign_in_delays;
mod support_bundle;
mod transfers;
mod visibility;

pub use api::Api;
pub use authority::{
    Applied, Authority, BelowFloor, Consistency, JournalError, LeaderStatus, NodeStatus, PeerStatus, RaftRole, ReadError,
    RequestOutcome, StateAtError, SubmitError, TransferError, Unavailability,
};
pub use channel_tests::CHANNEL_TESTS_MAX;
pub use config::{Config, PASSWORD_HASHES_MAX, ServeLimits};
pub use console::with_console;
pub use fleet::Fleet;
pub use health::RemoteAddress;
pub use openapi::openapi;
pub use release_files::{ReleaseFileError, ReleaseFiles};
pub use router::{Routers, router, routers};
pub use serve::serve;
pub use support_bundle::Diagnostics;
