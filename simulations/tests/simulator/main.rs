//! The tests of the simulator. They are one program, because each program has to link the whole fleet.
//!
//! Tests of the production fleet start `bursar-simulate`, because a run is reproducible only in a process of its own. Two kinds of
//! modules have ignored tests:
//!
//! - `child_process`: another test starts them. They fail if they are run directly.
//! - `patched_program`: they build the program with the injected bugs.
#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

mod artifacts;
mod certificates;
mod composition;
mod coverage;
mod data_path;
mod determinism;
mod devices;
mod emergencies;
mod former_paths;
mod hooks;
mod hosts;
mod injected_bugs;
mod mirrors;
mod notifications;
mod plans;
mod points;
mod production;
mod regressions;
mod released_programs;
mod sequels;
mod support;
mod timeline;
mod tool;
