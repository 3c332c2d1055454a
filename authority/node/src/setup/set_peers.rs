//! Gives a stopped node the new addresses of moved nodes: `bursar authority set-peers`

use std::{collections::BTreeMap, path::Path, str::FromStr};

use bursar_domain::AuthorityNodeId;
use bursar_host::{World, advice::Advice};
use bursar_net::{Address, AddressError};
use bursar_raft::AddressOverride;

use crate::{
    directory::{DataDirectory, DirectoryError},
    recovery::{RecoveryError, open_member},
};

const HELP: &str = "bursar authority set-peers --help";

/// A node with its new peer address.
#[derive(Clone, Debug)]
pub struct PeerAddress {
    node: AuthorityNodeId,
    address: Address,
}

/// Parses `NODE=ADDRESS`.
impl FromStr for PeerAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = || "expected the number of a node and its peer address, for instance 2=auth-2.example:4283".to_owned();
        let (node, address) = text.split_once('=').ok_or_else(expected)?;
        let node = AuthorityNodeId(node.trim().parse().map_err(|_| expected())?);
        let address: Address = address.trim().parse().map_err(|error: AddressError| error.to_string())?;
        if address.port() == 0 || address.is_unspecified() {
            return Err(format!("cannot connect to {address}: use advertised.peer from the settings of {node}"));
        }
        Ok(Self { node, address })
    }
}

/// The peer address at which this node looks for a member after [`set_peers`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeAddress {
    /// The member was listed with a new address.
    Moved { address: Address, recorded: String },
    /// The member is this node, with the address in its settings.
    Own(Address),
    /// The address in the ledger applies.
    Unchanged(String),
}

/// Why `set-peers` failed. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum SetPeersError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The ledger of the node cannot be opened.
    #[error(transparent)]
    Ledger(Box<RecoveryError>),
    #[error(
        "{0} was removed from its cluster, or has not received the ledger yet. Let this machine join with a new data directory"
    )]
    NoMember(AuthorityNodeId),
    #[error("{node} is not a member, as far as this node knows. Use the numbers of these nodes: {members}")]
    UnknownNode { node: AuthorityNodeId, members: String },
    #[error("{0} is listed twice. List each node once")]
    RepeatedNode(AuthorityNodeId),
    #[error(
        "{address} would be the address of both {one} and {other}. Check the numbers: `bursar doctor` shows that of each node"
    )]
    SharedAddress { address: Address, one: AuthorityNodeId, other: AuthorityNodeId },
    #[error(
        "this is {node}, and its setting advertised.peer is {advertised}, not {listed}. Change bursar.toml first, or correct the list"
    )]
    OwnAddress { node: AuthorityNodeId, advertised: Address, listed: Address },
}

impl From<RecoveryError> for SetPeersError {
    fn from(error: RecoveryError) -> Self {
        match error {
            // The usual remedy, to restore a backup, is only for emergencies.
            RecoveryError::NoMember(node) => Self::NoMember(node),
            error => Self::Ledger(Box::new(error)),
        }
    }
}

impl SetPeersError {
    /// The exit code: 2 for an invalid list, 5 if the node is not a member, else 1.
    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::UnknownNode { .. } | Self::RepeatedNode(_) | Self::SharedAddress { .. } | Self::OwnAddress { .. } => 2,
            Self::NoMember(_) => 5,
            Self::Directory(_) | Self::Ledger(_) => 1,
        }
    }

    /// What to do next for the node of this data directory.
    pub fn advice(&self, directory: &Path) -> Advice {
        match self {
            Self::Directory(_) | Self::Ledger(_) => Advice::run_doctor(directory),
            Self::NoMember(_) => Advice::next("bursar authority join --help"),
            Self::UnknownNode { .. } | Self::RepeatedNode(_) | Self::SharedAddress { .. } | Self::OwnAddress { .. } => {
                Advice::next(HELP)
            }
        }
    }
}

/// Stores the addresses of moved nodes in the data directory, where they replace an earlier list. Returns the addresses of all
/// members.
pub fn set_peers(
    world: &World,
    root: &Path,
    listed: &[PeerAddress],
) -> Result<BTreeMap<AuthorityNodeId, NodeAddress>, SetPeersError> {
    let directory = DataDirectory::open(world, root)?;
    let identity = directory.identity()?;
    let own = PeerAddress { node: identity.node, address: directory.config()?.advertised.peer };
    let stopped = open_member(world, &directory, &identity)?;
    let state = stopped.state();
    let members = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    let recorded: BTreeMap<_, _> = members.map(|node| (node.id, node.peer_address.to_string())).collect();
    let moved = moved_peers(listed, &own, &recorded)?;
    let to_override = |(node, address): (&AuthorityNodeId, &Address)| AddressOverride {
        node: *node,
        address: address.clone(),
        set_at: state.revision(),
    };
    directory.write_address_overrides(&moved.iter().map(to_override).collect::<Vec<_>>())?;

    let address_of = |node, recorded| match moved.get(&node) {
        Some(address) => NodeAddress::Moved { address: address.clone(), recorded },
        None if node == own.node => NodeAddress::Own(own.address.clone()),
        None => NodeAddress::Unchanged(recorded),
    };
    Ok(recorded.into_iter().map(|(node, recorded)| (node, address_of(node, recorded))).collect())
}

/// Checks the list against this node's settings and the members in its ledger, and returns the addresses of the other nodes in
/// it. The list may contain this node, so that the same one works on all nodes.
fn moved_peers(
    listed: &[PeerAddress],
    own: &PeerAddress,
    recorded: &BTreeMap<AuthorityNodeId, String>,
) -> Result<BTreeMap<AuthorityNodeId, Address>, SetPeersError> {
    let mut moved = BTreeMap::new();
    for PeerAddress { node, address } in listed.iter().cloned() {
        if !recorded.contains_key(&node) {
            let members: Vec<_> = recorded.iter().map(|(member, address)| format!("{} at {address}", member.0)).collect();
            return Err(SetPeersError::UnknownNode { node, members: members.join(", ") });
        }
        if node == own.node && !is_same(&address, &own.address) {
            return Err(SetPeersError::OwnAddress { node, advertised: own.address.clone(), listed: address });
        }
        if moved.insert(node, address).is_some() {
            return Err(SetPeersError::RepeatedNode(node));
        }
    }
    moved.insert(own.node, own.address.clone());
    for (one, address) in &moved {
        if let Some((other, _)) = moved.iter().find(|(other, others)| *other > one && is_same(address, others)) {
            return Err(SetPeersError::SharedAddress { address: address.clone(), one: *one, other: *other });
        }
    }
    moved.remove(&own.node);
    Ok(moved)
}

fn is_same(one: &Address, other: &Address) -> bool {
    one.port() == other.port() && one.host().eq_ignore_ascii_case(other.host())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of a list on node 1 of three nodes.
    fn moved(list: &str) -> String {
        let listed: Vec<_> = list.split(' ').map(|peer| PeerAddress::from_str(peer).unwrap()).collect();
        let recorded = (1..=3).map(|node| (AuthorityNodeId(node), format!("old-{node}:1"))).collect();
        match moved_peers(&listed, &PeerAddress::from_str("1=a:1").unwrap(), &recorded) {
            Ok(moved) => moved.iter().map(|(node, address)| format!("{}={address}", node.0)).collect::<Vec<_>>().join(" "),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn list_may_contain_this_node() {
        assert_eq!(moved("3=[fd00::3]:1 1=A:1 2=b:1"), "2=b:1 3=[fd00::3]:1");
        assert_eq!(moved("2=b:1"), "2=b:1");
    }

    #[test]
    fn contradictory_lists_are_refused() {
        for (list, reason) in [
            ("4=d:1", "Use the numbers of these nodes: 1 at old-1:1, 2 at old-2:1, 3 at old-3:1"),
            ("2=b:1 2=c:1", "authority node 2 is listed twice"),
            ("2=b:1 3=B:1", "b:1 would be the address of both authority node 2 and authority node 3"),
            ("2=a:1", "a:1 would be the address of both authority node 1 and authority node 2"),
            ("1=b:1 2=a:1", "this is authority node 1, and its setting advertised.peer is a:1, not b:1"),
        ] {
            assert!(moved(list).contains(reason), "{list}: {}", moved(list));
        }
    }

    #[test]
    fn malformed_entries_name_the_cause() {
        for (entry, reason) in [
            ("b:1", "expected the number of a node"),
            ("two=b:1", "expected the number of a node"),
            ("2=b", "the port is missing"),
            ("2=https://b:1", "use b:1"),
            ("2=0.0.0.0:1", "use advertised.peer"),
        ] {
            let error = PeerAddress::from_str(entry).unwrap_err();
            assert!(error.contains(reason), "{entry}: {error}");
        }
    }
}
