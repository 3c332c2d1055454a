//! The types of the API, their stored examples, and the client.

#![allow(clippy::unwrap_used, reason = "a test fails on unexpected values")]

mod client;
mod corpus;
mod export;
mod macros;
mod objects;
