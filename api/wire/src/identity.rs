//! Users, roles and tokens.

pub mod access;
pub mod credentials;
pub mod roles;
pub mod session;
pub mod tokens;
pub mod users;
