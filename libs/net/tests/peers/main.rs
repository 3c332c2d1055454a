//! Connections between nodes, with real sockets and certificates where they matter and paused time where a test waits.

#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

mod calls;
mod certificates;
mod instances;
mod joining;
mod limits;
mod rotation;
mod self_signed;
mod support;
