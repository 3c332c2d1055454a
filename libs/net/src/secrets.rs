//! Passwords, one-time codes and the master license key.

pub(crate) mod license;
pub(crate) mod password;
pub(crate) mod totp;
