//! The authority's side of the communication with storage servers.
//!
//! ```text
//! storage server ── Follow ───> any node: the records that concern it, from that node's own journal
//!                ── Control ──> any node ── heartbeats ─────> the leader, which keeps them in memory only
//!                                        ── status updates ─> the ledger
//!
//! every node probes the servers' ports and reports the results to the leader
//! tasks of the leader: admit joining servers, detect failed servers, run upgrades, move archives
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | [`Fleet`] | the handle: requests to storage servers, and background tasks |
//! | `control_port`, `feed` | the control port: admission of storage servers, and the record feed |
//! | `requests`, `status_updates` | requests of storage servers, and their reports for the ledger |
//! | `report_budget` | the limit on what each storage server writes to the log |
//! | `heartbeats` | heartbeats of storage servers: forwarding to the leader, its observations, counters |
//! | `probes` | port probes by every node, the leader's reachability matrix, latency |
//! | `failure_detection` | detection of failed machines, wrong clocks and stalled upgrades; free disk space of the authority nodes |
//! | `clones` | detection of data directories that run twice |
//! | `incidents` | reports that raise the alerts for clones, damaged data, frequent elections and lost history |
//! | `join` | inspection of a machine, its admission, its certificate |
//! | `renewal` | renewal of the certificates of storage servers |
//! | `upgrades` | upgrades: the leader's task, and what each machine is assigned |
//! | `archives` | archives: the reports and lists of storage servers, and the leader's task |
//! | `duties` | background tasks of the leader, dropped when it loses leadership |
//! | `leader_rpc`, `leader_queries` | messages between authority nodes and the leader |
//! | `member_client` | requests to storage servers that are members |
//!
//! Observations in memory are lost with the leadership, and the next leader collects them again. Durable facts are in the ledger.

mod archives;
mod clones;
mod config;
mod control_port;
#[cfg(test)]
mod corpus;
mod duties;
mod failure_detection;
mod feed;
mod fleet;
mod heartbeats;
mod incidents;
mod join;
mod leader_queries;
mod leader_rpc;
mod lost_history;
mod member_client;
mod probes;
mod renewal;
mod report_budget;
mod requests;
mod status_updates;
mod upgrades;

pub use clones::check_for_clone;
pub use config::{FleetConfig, FleetParts};
pub use failure_detection::DataDisk;
pub use fleet::Fleet;
pub use heartbeats::Observations;
pub use incidents::{report_corruption, report_disk, report_left_behind};
pub use join::{CertificateStep, IssueError, Issuer};
pub use lost_history::{ServerPosition, server_positions};
pub use renewal::submit_certificate_command;
pub use report_budget::{ARCHIVE_REPORT_BURST, ARCHIVE_REPORTS_PER_SECOND, REPORT_BURST, REPORT_UNIT_BYTES, REPORTS_PER_SECOND};
pub use upgrades::{assignment, is_needed, missing_release, server_assignment, signed_release};
