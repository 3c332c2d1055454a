//! Tests with real processes of the program. Each test has its own directory and ports, so that tests can run at the same time.
//!
//! The quick tier has a test of each kind, at a small size ([`bursar_testing::scaled`]). Tests that cannot end within about 20 s,
//! or that vary a quick one, are marked as slow and run in the full tier.

mod access;
mod alerting;
mod archiving;
mod authority;
mod consensus;
mod installation;
mod mirroring;
mod project;
mod repositories;
mod scale;
mod servers;
mod support;
mod upgrading;
