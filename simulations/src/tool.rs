//! The `bursar-simulate` program.
//!
//! | module | contents |
//! |---|---|
//! | [`command`] | the command line and its commands |
//! | [`report`] | the reports of runs |
//! | [`shrink`] | reduces a failing plan |

pub mod command;
pub mod report;
pub mod shrink;
