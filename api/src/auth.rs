//! Identifies the caller of a request, and determines what the caller may do and see.

pub(crate) mod authentication;
mod network_shares;
pub(crate) mod other_end;
pub(crate) mod passwords;
pub(crate) mod refusals;
pub(crate) mod route_permissions;
pub(crate) mod second_factor;
pub(crate) mod secrets;
pub(crate) mod session;
mod sign_in_delays;
pub(crate) mod single_sign_on;
pub(crate) mod visibility;
