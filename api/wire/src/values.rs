//! Values that logs never show.

pub mod password;
