//! The protocol between the machines of a cluster: identities, the handshake, frames and calls.

pub(crate) mod call;
#[cfg(test)]
mod corpus;
pub(crate) mod dial;
pub mod frame;
pub(crate) mod handshake;
pub(crate) mod identity;
pub(crate) mod instance;
pub(crate) mod peer_server;
