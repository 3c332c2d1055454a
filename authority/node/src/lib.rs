//! An authority node, composed from consensus, storage, the API and the fleet of storage servers.
//!
//! Start with [`run()`]: it opens the data directory, starts Raft, serves the ports and runs the background tasks. Nothing here
//! prints: the commands are in the `bursar` program.
//!
//! | module | contents |
//! |---|---|
//! | `run` | composes and runs a node |
//! | `services` | what a running node serves to other machines, and provides to the API |
//! | `tasks` | the background tasks of a running node, including those of the leader |
//! | `setup` | prepares a data directory: for a new cluster, for a join, after nodes have moved |
//! | [`recovery`] | restores a backup, or continues a cluster that has lost its majority |
//! | `directory`, `config` | the data directory with its stores, and the settings in it |
//! | `issuer` | the issuer of certificates, and the names in those of nodes |
//! | `extensions` | what the program adds to a node: the web console, the doctor, its log |
//! | `advice` | the next step after each error |

mod advice;
mod config;
#[cfg(test)]
mod corpus;
mod directory;
mod extensions;
mod issuer;
pub mod recovery;
mod run;
mod services;
mod setup;
mod tasks;

pub use config::{Advertised, Checkpoints, Config, ConfigFault, FleetTiming, Listen, RaftTiming};
pub use directory::{
    CA_FILE, CERTIFICATE_FILE, DataDirectory, DirectoryError, Introduction, LOCK_FILE, NewNode,
    identity::Identity,
    members::Members,
    stores::{StoreError, Stores, check_stores_exist, compare_stores, open_ledger, open_log},
};
pub use extensions::Extensions;
pub use run::{CONTROL_CONNECTIONS_MAX, CONTROL_CONNECTIONS_PER_ADDRESS_MAX, RunError, run, run_extended, run_watched};
pub use setup::{
    init::{ClusterInitError, Founding, InitialisedCluster, found},
    join::{JoinError, Joining, join},
    set_peers::{NodeAddress, PeerAddress, SetPeersError, set_peers},
};

/// Validity period of a cluster's certificate authority.
const AUTHORITY_LIFETIME: std::time::Duration =
    std::time::Duration::from_millis(bursar_domain::cluster::certificates::CA_LIFETIME_MS);
/// Validity period of the certificate of a node or a storage server.
const NODE_LIFETIME: std::time::Duration = std::time::Duration::from_millis(bursar_domain::cluster::certificates::LIFETIME_MS);
/// The largest payload on a lane between nodes.
const FRAME_BYTES_MAX: usize = bursar_net::FRAME_BYTES_MAX;
