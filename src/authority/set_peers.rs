//! `bursar authority set-peers`

use std::{path::PathBuf, str::FromStr};

use bursar_net::shell::quoted_path;
use bursar_node::{NodeAddress, PeerAddress, SetPeersError, set_peers};
use clap::Args;

use crate::World;

/// `bursar authority set-peers`
#[derive(Args, Debug)]
pub struct SetPeers {
    /// Data directory of the node
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Number and new peer address of each moved node, for instance 2=auth-2.example:4283; replaces an earlier list
    #[arg(value_name = "NODE=ADDRESS", required = true, value_delimiter = ',', value_parser = PeerAddress::from_str)]
    pub peers: Vec<PeerAddress>,
}

/// `bursar authority set-peers`
pub fn set_peers_command(world: &World, arguments: &SetPeers) -> Result<(), SetPeersError> {
    for (node, address) in set_peers(world, &arguments.dir, &arguments.peers)? {
        match address {
            NodeAddress::Moved { address, recorded } => println!("{node}  {address}  (in the ledger: {recorded})"),
            NodeAddress::Own(address) => println!("{node}  {address}  (this node)"),
            NodeAddress::Unchanged(address) => println!("{node}  {address}  (unchanged)"),
        }
    }
    println!("Next, do the same on the other nodes, and start them. The ledger records the addresses once a majority runs:");
    println!("  bursar authority run --dir {}", quoted_path(&arguments.dir));
    Ok(())
}
