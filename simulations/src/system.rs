//! The system under test: the production programs on simulated machines, in two scenarios. Each scenario implements
//! [`SystemUnderTest`](crate::simulation::SystemUnderTest).
//!
//! | module | contents |
//! |---|---|
//! | [`production`] | the usual scenario, which combines the fleet, the workload and the checks. Read it first |
//! | [`emergencies`] | the scenario with backups, restores, recoveries and cloned directories |
//! | [`fleet`] | authority nodes and storage servers, set up with the production code |
//! | [`releases`] | signed releases, to which the fleet is upgraded |
//! | [`receivers`] | the mail server and the webhook that get notifications |

pub mod emergencies;
pub mod fleet;
pub mod production;
pub mod receivers;
pub mod releases;
