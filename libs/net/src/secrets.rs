//! What people and new machines prove themselves with: passwords, one-time codes and the master license key.

pub(crate) mod license;
pub(crate) mod password;
pub(crate) mod totp;
