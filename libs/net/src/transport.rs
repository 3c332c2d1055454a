//! Connections of every port: addresses, TCP, TLS, and the limits of a listener.

pub(crate) mod address;
pub(crate) mod connections;
pub(crate) mod descriptors;
pub(crate) mod http_client;
pub(crate) mod network;
pub(crate) mod server;
pub mod tls;
