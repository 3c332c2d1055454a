//! The modules keep the paths that they had in version 0.1.0. This file compiles only if they do.

#[allow(unused_imports, reason = "the paths only have to exist")]
use bursar_simulations::{
    blocking, call_faults, clock, command, coverage, disk, emergencies, entropy, fault_log, fleet, followers, history, host,
    injected_bugs, injected_faults, invariant_violation, invariants, journal_tracer, nemesis, network, overview, panics,
    plaintext, plan, points, production, random, receivers, releases, report, runtime, secrets, shim, shrink, simulation,
    timeline, trace, variants, workload,
};
