//! Large fleets and long runs.

mod large_state;
mod many_servers;
mod soak;
