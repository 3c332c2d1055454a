//! The events of the ledger, and the objects and actors that they refer to.

pub mod events;
pub mod export;
pub mod history;
pub mod objects;
pub mod timeline;
