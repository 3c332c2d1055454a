//! This crate has no code.
//!
//! Cargo enables only the features that the selected packages need. `cargo test -p bursar-domain` and `cargo build -p bursar`
//! would therefore each compile their own variant of many libraries. With `-p bursar-test-features` beside them, both get the
//! features of the whole workspace, and reuse its build. Cargo still compiles only what the chosen targets need.
