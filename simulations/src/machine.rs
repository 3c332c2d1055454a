//! A simulated machine, and the environment that it gives to its processes.
//!
//! | module | contents |
//! |---|---|
//! | [`host`] | a machine: power, processes and their environment. Read it first |
//! | [`network`], [`plaintext`] | the network between machines, and a transport without TLS |
//! | [`disk`], [`blocking`] | disks, and the time that work on them takes |
//! | [`clock`], [`entropy`] | wall clocks and randomness |

pub mod blocking;
pub mod clock;
pub mod disk;
pub mod entropy;
pub mod host;
pub mod network;
pub mod plaintext;
