//! The part of the state that a storage server needs.
//!
//! A server builds its projection from the events that it can read, and stores it on disk, so that it can work while no
//! authority node is reachable. The authority computes the same projection from its state. If the digests differ at the same
//! revision, the server reads the projection again. Digests are comparable only if both sides use the same [`SCHEMA`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    archive::Tasks,
    authority_node::{self, CheckedFacts},
    destination,
    encoding::{Encoded, Kind, encode},
    hash::Hash,
    ids::ServerGuid,
    mirror::Schedule,
    nouns::{AuthorityNodeId, DestinationId, Event, ServerId, StorePointId},
    path::AbsolutePath,
    repository,
    server::{self, Addresses, Intent},
    state::State,
    store_point::{self, Condition, Flags, Quota, Report},
    text::{Address, Name},
};

/// The version of the projection's structure. Digests of different versions are not comparable.
pub const SCHEMA: u8 = Projection::VERSION;

/// The part of the state that one storage server needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Projection {
    /// The server itself.
    pub server: ServerId,
    pub name: Name,
    /// The server's own addresses.
    pub addresses: Addresses,
    pub destination: DestinationId,
    pub intent: Intent,
    pub authority: BTreeMap<AuthorityNodeId, NodeAddresses>,
    /// The other servers of its destination.
    pub peers: BTreeMap<ServerId, Peer>,
    pub store_points: BTreeMap<StorePointId, StorePoint>,
    /// From feature level 5 on.
    #[serde(default, skip_serializing_if = "Tasks::is_default")]
    pub tasks: Tasks,
}

/// The addresses on which an authority node listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeAddresses {
    /// For storage servers.
    pub control: Address,
    /// For other authority nodes.
    pub peer: Address,
}

/// A server as its peers in the destination know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peer {
    pub name: Name,
    pub addresses: Addresses,
    /// The identity that the peer must prove.
    pub guid: ServerGuid,
}

/// A store point as its server knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StorePoint {
    pub name: Name,
    /// The path that an administrator chose.
    pub path: AbsolutePath,
    /// The name of its directory, directly below the path.
    pub directory: String,
    pub flags: Flags,
    pub quota: Quota,
    pub intent: store_point::Intent,
    pub making: DirectoryStatus,
    /// Whether the directory exists already, with another identity. From feature level 6 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_attached: bool,
}

/// The status of a store point's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DirectoryStatus {
    /// Not created yet.
    Wanted,
    /// Created. It is never created again.
    Done,
    /// It could not be created.
    Failed,
}

impl Encoded for Projection {
    const KIND: Kind = Kind::Projection;
}

impl Projection {
    /// The projection of `server` in `state`, or `None` if the server is not part of the fleet.
    pub fn of(state: &State, server: ServerId) -> Option<Self> {
        let own = state.servers().get(server).filter(|server| server.is_present())?;
        let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
        let others = destination::servers(state, own.destination).filter(|other| other.id != server);
        Some(Self {
            server,
            name: own.name.clone(),
            addresses: own.facts.addresses.clone(),
            destination: own.destination,
            intent: own.intent.clone(),
            authority: nodes.map(|node| (node.id, node.addresses())).collect(),
            peers: others.map(|other| (other.id, other.as_peer())).collect(),
            store_points: store_point::of_server(state, server).map(|row| (row.id, row.into())).collect(),
            tasks: Tasks::of(state, own),
        })
    }

    /// Applies an event to the projection of `server`. The projection is `None` until the server receives its initial one, and
    /// after it is removed.
    #[must_use]
    pub fn after(before: Option<Self>, server: ServerId, event: &Event) -> Option<Self> {
        match event {
            Event::Server(server::Event::Welcomed { server: welcomed, projection }) if *welcomed == server => {
                Some(projection.clone())
            }
            Event::Server(server::Event::Removed { server: removed, .. } | server::Event::Withdrawn { server: removed, .. })
                if *removed == server =>
            {
                None
            }
            _ => before.map(|mut projection| {
                projection.apply(event);
                projection
            }),
        }
    }

    /// The digest, which must be equal on server and authority at the same revision and [`SCHEMA`].
    pub fn digest(&self) -> Hash {
        Hash::of(&encode(self))
    }

    fn apply(&mut self, event: &Event) {
        match event {
            Event::AuthorityNode(event) => self.apply_authority_node(event),
            Event::Server(event) => self.apply_server(event),
            Event::StorePoint(event) => self.apply_store_point(event),
            Event::Archive(event) => self.tasks.apply_archive(self.server, event),
            Event::Move(event) => self.tasks.apply_move(self.server, event),
            Event::Destination(destination::Event::ResticSettingsSet { destination, settings })
                if *destination == self.destination =>
            {
                self.tasks.destination_address.clone_from(&settings.address);
            }
            Event::Destination(destination::Event::MirroringSet { destination, settings })
                if *destination == self.destination =>
            {
                self.tasks.mirror_schedule = Schedule::of(*settings);
            }
            Event::Destination(destination::Event::FormerAddressesSet { destination, addresses })
                if *destination == self.destination =>
            {
                self.tasks.lost_addresses = repository::addresses::lost(addresses);
            }
            // Servers need no other objects.
            _ => {}
        }
    }

    fn apply_authority_node(&mut self, event: &authority_node::Event) {
        use authority_node::Event::{
            Admitted, Announced, CameOnline, ClockReported, DiskReported, Edited, Founded, Joined, JoinedAsLearner, Named,
            RemovalStarted, Removed, Restored, StallReported, VotingSet, WentOffline,
        };
        match event {
            Restored { node, facts } | Admitted { node, facts, .. } | Announced { node, facts } => {
                let CheckedFacts { control_address, peer_address, .. } = facts;
                let addresses = NodeAddresses { control: control_address.clone(), peer: peer_address.clone() };
                self.authority.insert(*node, addresses);
            }
            Removed { node } => {
                self.authority.remove(node);
            }
            Founded { .. } | Edited { .. } | Joined { .. } | RemovalStarted { .. } => {}
            WentOffline { .. } | CameOnline { .. } | ClockReported { .. } | DiskReported { .. } => {}
            StallReported { .. } | Named { .. } | VotingSet { .. } | JoinedAsLearner { .. } => {}
        }
    }

    fn apply_server(&mut self, event: &server::Event) {
        match event {
            server::Event::Introduced { server, peer, .. } if *server != self.server => {
                self.peers.insert(*server, peer.clone());
            }
            server::Event::Edited { server, name, addresses, .. } => {
                let known = match self.peers.get_mut(server) {
                    Some(peer) => Some((&mut peer.name, &mut peer.addresses)),
                    None => (*server == self.server).then_some((&mut self.name, &mut self.addresses)),
                };
                if let Some((known_name, known_addresses)) = known {
                    if let Some(name) = name {
                        known_name.clone_from(name);
                    }
                    if let Some(addresses) = addresses {
                        known_addresses.clone_from(addresses);
                    }
                }
            }
            server::Event::Intended { server, intent } if *server == self.server => self.intent = intent.clone(),
            server::Event::DeviceAddressReported { server, address } if *server == self.server => {
                self.tasks.device_address.clone_from(address);
            }
            server::Event::Removed { server, .. } | server::Event::Withdrawn { server, .. } => {
                self.peers.remove(server);
            }
            _ => {}
        }
    }

    fn apply_store_point(&mut self, event: &store_point::Event) {
        use store_point::Event::{Attached, Created, Edited, Intended, Reported};
        let id = event.store_point();
        if let Created { name, path, directory, flags, quota, .. } | Attached { name, path, directory, flags, quota, .. } = event
        {
            let created = StorePoint {
                name: name.clone(),
                path: path.clone(),
                directory: directory.clone(),
                flags: *flags,
                quota: *quota,
                intent: store_point::Intent::Active,
                making: DirectoryStatus::Wanted,
                is_attached: matches!(event, Attached { .. }),
            };
            self.store_points.insert(id, created);
            return;
        }
        let Some(known) = self.store_points.get_mut(&id) else { return };
        match event {
            Edited { name, flags, quota, .. } => {
                if let Some(name) = name {
                    known.name = name.clone();
                }
                known.flags = flags.unwrap_or(known.flags);
                known.quota = quota.unwrap_or(known.quota);
            }
            Intended { intent: store_point::Intent::Retired, .. } => {
                self.store_points.remove(&id);
            }
            Intended { intent, .. } => known.intent = *intent,
            Reported { report, .. } => known.making = (*report).into(),
            // Servers read no other events of store points.
            _ => {}
        }
    }
}

impl From<&store_point::StorePoint> for StorePoint {
    fn from(row: &store_point::StorePoint) -> Self {
        Self {
            name: row.name.clone(),
            path: row.path.clone(),
            directory: row.directory.clone(),
            flags: row.flags,
            quota: row.quota,
            intent: row.intent,
            making: row.condition.into(),
            is_attached: row.is_attached,
        }
    }
}

impl From<Condition> for DirectoryStatus {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Creating => Self::Wanted,
            Condition::Failed(_) => Self::Failed,
            Condition::Online | Condition::Offline(_) | Condition::Unknown => Self::Done,
        }
    }
}

impl From<Report> for DirectoryStatus {
    fn from(report: Report) -> Self {
        Condition::from(report).into()
    }
}
