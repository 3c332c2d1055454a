//! Deterministic simulation of a whole fleet: the production code runs on simulated machines, and every run of a seed is
//! identical.
//!
//! The production code gets its network, clock, disks, randomness and blocking work through interfaces (see [`bursar_net`]). This
//! crate implements them as functions of a seed, on one thread whose virtual time advances only while all tasks wait.
//!
//! | module | contents |
//! |---|---|
//! | [`plan`] | what happens in a simulation: expanded from a seed, and can be saved, shrunk and replayed |
//! | [`simulation`] | a simulation with its machines: the entry point |
//! | [`nemesis`] | injects the faults of the plan |
//! | [`host`] | a machine: power, processes and their environment |
//! | [`network`], [`plaintext`], [`disk`], [`clock`], [`entropy`], [`blocking`] | the simulated environment |
//! | [`call_faults`], [`points`] | faults within processes: of single calls, and at named code points |
//! | [`fault_log`], [`panics`] | the faults so far, and unexpected panics |
//! | [`trace`] | all events, as a hash and as text |
//! | [`coverage`], [`variants`] | what runs have exercised, and what can be exercised |
//! | [`timeline`] | formats a trace as a table with one column for each machine |
//! | [`random`] | randomness: an independent stream for each name |
//! | [`runtime`], [`shim`] | the thread of a simulation, and its replacements for system calls |
//! | [`command`], [`report`] | the `bursar-simulate` command and its reports |
//! | [`shrink`] | reduces a failing plan |
//! | [`injected_bugs`] | bugs that the invariants must detect |
//! | `former_names` | names from version 0.1.0 that plans and commands may still use |
//!
//! [`simulation::SystemUnderTest`] is the system under test: the programs, the operations of the clients, and the invariants. The
//! production fleet implements it:
//!
//! | module | contents |
//! |---|---|
//! | [`production`] | combines the modules below: read it first |
//! | [`emergencies`] | another scenario with the same fleet: backups, restores, recoveries and cloned directories |
//! | [`fleet`] | authority nodes and storage servers, set up with the production code |
//! | [`releases`] | signed releases, to which the fleet is upgraded |
//! | [`receivers`] | the mail server and the webhook that get notifications |
//! | [`workload`], [`followers`], [`overview`] | API clients, and what they observe |
//! | [`secrets`] | finds leaked secrets |
//! | [`journal_tracer`] | copies the journal of the fleet to the trace |
//! | [`invariants`], [`invariant_violation`], [`injected_faults`] | invariants, violations, and the faults that explain observations |
//! | [`history`] | checks the history of the clients |

pub mod blocking;
pub mod call_faults;
pub mod clock;
pub mod command;
pub mod coverage;
pub mod disk;
pub mod emergencies;
pub mod entropy;
pub mod fault_log;
pub mod fleet;
pub mod followers;
mod former_names;
pub mod history;
pub mod host;
pub mod injected_bugs;
pub mod injected_faults;
pub mod invariant_violation;
pub mod invariants;
pub mod journal_tracer;
pub mod nemesis;
pub mod network;
pub mod overview;
pub mod panics;
pub mod plaintext;
pub mod plan;
pub mod points;
pub mod production;
pub mod random;
pub mod receivers;
pub mod releases;
pub mod report;
pub mod runtime;
pub mod secrets;
pub mod shim;
pub mod shrink;
pub mod simulation;
pub mod timeline;
pub mod trace;
pub mod variants;
pub mod workload;
