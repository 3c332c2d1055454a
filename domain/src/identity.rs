//! Actors, their credentials and their permissions.

pub mod access;
pub mod actor;
pub mod permission;
pub mod role;
pub mod token;
pub mod user;
