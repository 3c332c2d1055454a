//! Deterministic simulation of a whole fleet: the production code runs on simulated machines, and every run of a seed is
//! identical.
//!
//! The production code gets its network, clock, disks, randomness and blocking work through interfaces (see [`bursar_net`]). This
//! crate implements them as functions of a seed, on one thread whose virtual time advances only while all tasks wait.
//!
//! | module | contents |
//! |---|---|
//! | [`simulation`] | runs a plan on a system under test: the entry point |
//! | [`plan`] | what happens in a simulation: expanded from a seed, and can be saved, shrunk and replayed |
//! | [`runtime`] | the thread of a simulation, with its virtual time and its randomness |
//! | [`machine`] | a machine with its processes, network, disks and clock |
//! | [`faults`] | injects the faults of the plan |
//! | [`system`] | the system under test: the production programs on these machines |
//! | [`workload`] | API clients, and what they observe |
//! | [`checks`] | invariants, the check of the clients' history, and coverage |
//! | [`trace`] | all events, as a hash, as text and as a table |
//! | [`tool`] | the `bursar-simulate` command |
//! | [`injected_bugs`] | bugs that the invariants must detect |
//! | `former_names` | names from version 0.1.0 that plans and commands may still use |

pub mod checks;
pub mod faults;
mod former_names;
pub mod injected_bugs;
pub mod machine;
pub mod plan;
pub mod runtime;
pub mod simulation;
pub mod system;
pub mod tool;
pub mod trace;
pub mod workload;

// The paths of version 0.1.0.
pub use checks::{coverage, history, invariant_violation, invariants, panics, secrets, variants};
pub use faults::{call_faults, fault_log, injected_faults, nemesis, points};
pub use machine::{blocking, clock, disk, entropy, host, network, plaintext};
pub use runtime::{random, shim};
pub use system::{emergencies, fleet, production, receivers, releases};
pub use tool::{command, report, shrink};
pub use trace::{journal_tracer, timeline};
pub use workload::{followers, overview};
