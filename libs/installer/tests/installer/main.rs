//! Installing and switching programs on a real disk.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod crashes;
mod programs;
mod support;
mod upgrades;
