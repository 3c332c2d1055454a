//! The client of OpenID Connect providers.
//!
//! ```text
//! start ──> Pending, sealed, kept by the browser or the command line ──> finish at any node ──> Identity ──> ledger
//!                                                                        refresh at the leader ──┘
//! ```
//!
//! Nothing is cached. Each use reads the provider's discovery document and keys, so new keys work at once, and withdrawn ones stop
//! working at once.

mod flows;
mod id_token;
mod identity;
mod pending;
mod provider;
#[cfg(test)]
mod tests;

pub use flows::{Callback, Progress, Started};
pub use identity::Identity;
pub use pending::Pending;
#[doc(hidden)]
pub use provider::BACKGROUND_TIMEOUT;
pub use provider::{Parts, Provider};
