//! What a process runs on: time, randomness, tasks and threads, and the hooks through which a simulation controls them.

pub(crate) mod blocking;
pub(crate) mod clock;
pub(crate) mod entropy;
#[cfg(feature = "simulation")]
pub mod fault_injector;
mod point;
pub(crate) mod shutdown;
pub mod tasks;
