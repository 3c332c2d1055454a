//! Fault injection: makes the faults of a plan happen, and records when they were in effect.
//!
//! | module | contents |
//! |---|---|
//! | [`nemesis`] | injects the faults of the plan. Read it first |
//! | [`call_faults`], [`points`] | faults within processes: of single calls, and at named code points |
//! | [`fault_log`] | the faults so far |
//! | [`injected_faults`], `wrong_clocks` | decide which observations these faults explain |

pub mod call_faults;
pub mod fault_log;
pub mod injected_faults;
pub mod nemesis;
pub mod points;
pub(crate) mod wrong_clocks;
