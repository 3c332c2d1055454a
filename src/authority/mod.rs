//! The authority node: initialise, join or restore a cluster, and run.

mod admission;
mod advice;
mod backup_verifier;
mod certificates;
mod cluster_init;
mod commands;
mod config;
#[cfg(test)]
mod corpus;
mod diagnostics;
mod directory;
mod first_start;
mod identity;
mod join;
mod joiner;
mod members;
mod notifications;
pub mod recovery;
mod releases;
mod retention;
mod run;
mod scheduled_backups;
mod set_peers;
mod storage_servers;
mod stores;
mod upgrades;

pub use cluster_init::{ClusterInitError, Founding, InitialisedCluster, found};
pub use commands::{CommandError, init_command, join_command};
pub use config::{Advertised, Checkpoints, Config, ConfigFault, FleetTiming, Listen, RaftTiming};
pub use directory::{CA_FILE, CERTIFICATE_FILE, DataDirectory, DirectoryError, LOCK_FILE, NewNode};
pub use identity::Identity;
pub use join::{JoinError, Joining, join};
pub use members::Members;
pub use run::{CONTROL_CONNECTIONS_MAX, CONTROL_CONNECTIONS_PER_ADDRESS_MAX, RunError, run, run_watched};
pub use set_peers::{PeerAddress, SetPeers, SetPeersError, set_peers_command};
pub use stores::{StoreError, Stores, check_stores_exist, compare_stores, open_ledger, open_log};

/// Validity period of a cluster's certificate authority.
const AUTHORITY_LIFETIME: std::time::Duration =
    std::time::Duration::from_millis(bursar_domain::cluster::certificates::CA_LIFETIME_MS);
/// Validity period of the certificate of a node or a storage server.
const NODE_LIFETIME: std::time::Duration = std::time::Duration::from_millis(bursar_domain::cluster::certificates::LIFETIME_MS);
/// The largest payload on a lane between nodes.
const FRAME_BYTES_MAX: usize = bursar_net::FRAME_BYTES_MAX;
