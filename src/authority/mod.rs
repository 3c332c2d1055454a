//! The commands of authority nodes, and their output. The node itself is in [`bursar_node`].

mod advice;
mod commands;
pub mod recovery;
mod run;
mod set_peers;

pub use bursar_node::{
    Advertised, CA_FILE, CERTIFICATE_FILE, CONTROL_CONNECTIONS_MAX, CONTROL_CONNECTIONS_PER_ADDRESS_MAX, Checkpoints,
    ClusterInitError, Config, ConfigFault, DataDirectory, DirectoryError, FleetTiming, Founding, Identity, InitialisedCluster,
    JoinError, Joining, LOCK_FILE, Listen, Members, NewNode, PeerAddress, RaftTiming, RunError, SetPeersError, StoreError,
    Stores, check_stores_exist, compare_stores, found, join, open_ledger, open_log,
};
pub use commands::{CommandError, init_command, join_command};
pub(crate) use commands::{config, join_cluster, read_invitation};
pub use run::{run, run_watched};
pub use set_peers::{SetPeers, set_peers_command};
