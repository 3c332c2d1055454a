//! Faults and operations for written plans, with times in seconds.

use bursar_simulations::plan::{Action, Fault, FaultKind, Operation};

pub fn fault(from_s: u64, until_s: u64, kind: FaultKind) -> Fault {
    Fault { at_ms: from_s * 1_000, for_ms: (until_s - from_s) * 1_000, kind }
}

pub fn kill(process: &str) -> FaultKind {
    FaultKind::Kill { process: process.to_owned() }
}

/// An operation of the first client.
pub fn operation(at_s: u64, action: Action, subject: u32) -> Operation {
    Operation { at_ms: at_s * 1_000, client: 0, action, subject }
}
