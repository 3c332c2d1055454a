//! The reachability matrix of a storage server: which ports can be reached in both directions.

use std::collections::BTreeSet;

use bursar_domain::{
    ObjectRef, ServerId, State, destination,
    server::{Condition, Server},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{PathState, PortPath, PortProbes, PortRole};
use crate::objects::NamedObject;

/// Reachability between a server and its neighbours: the other servers of its destination, and the authority nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reachability {
    /// The server.
    pub server: NamedObject,
    /// Neighbours of the server: storage servers, then authority nodes, each ordered by ID.
    pub neighbours: Vec<Neighbour>,
    /// Why there are no probe results; null if the leader provided them.
    pub observed_absent: Option<String>,
}

/// Reachability between a server and one neighbour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Neighbour {
    /// The neighbour.
    pub object: NamedObject,
    /// Ports of the neighbour, probed by the server.
    pub outbound: Paths,
    /// Ports of the server, probed by the neighbour.
    pub inbound: Paths,
}

/// Probe results for the three ports of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Paths {
    /// Machine that probed the ports.
    pub tried_by: NamedObject,
    /// Why the results are outdated; null if they are current or if there are none.
    pub outdated: Option<String>,
    /// Port for communication between authority nodes.
    pub peer: PortPath,
    /// Port for archives.
    pub transfer: PortPath,
    /// Port for joining, events, heartbeats and commands.
    pub control: PortPath,
}

impl Paths {
    pub const fn of_role(&self, role: PortRole) -> &PortPath {
        match role {
            PortRole::Peer => &self.peer,
            PortRole::Transfer => &self.transfer,
            PortRole::Control => &self.control,
        }
    }
}

impl Reachability {
    /// Creates the matrix of a server from the leader's probe results, or from the reason why there are none.
    pub fn of(state: &State, server: &Server, probes: Result<&PortProbes, String>) -> Self {
        let own = ObjectRef::from(server.id);
        let peers = destination::servers(state, server.destination).map(|peer| peer.id).filter(|peer| *peer != server.id);
        let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present()).map(|node| node.id);
        let objects = peers.map(ObjectRef::from).chain(nodes.map(ObjectRef::from));
        let matrix = Matrix { state, probes: probes.as_ref().copied() };
        let neighbour = |object: ObjectRef| Neighbour {
            object: NamedObject::of(state, object),
            outbound: matrix.paths(own, object),
            inbound: matrix.paths(object, own),
        };
        Self { server: NamedObject::of(state, own), neighbours: objects.map(neighbour).collect(), observed_absent: probes.err() }
    }
}

struct Matrix<'m> {
    state: &'m State,
    probes: Result<&'m PortProbes, &'m String>,
}

impl Matrix<'_> {
    /// The results of the probes of one machine by another.
    fn paths(&self, by: ObjectRef, of: ObjectRef) -> Paths {
        let [peer, transfer, control] = PortRole::ALL.map(|role| self.path(by, of, role));
        let has_results = [&peer, &transfer, &control].iter().any(|path| path.age_ms.is_some());
        let outdated = self.is_offline(by).then(|| format!("{} is offline, so its results are outdated", self.named(by)));
        Paths { tried_by: self.named(by), outdated: outdated.filter(|_| has_results), peer, transfer, control }
    }

    fn path(&self, by: ObjectRef, of: ObjectRef, role: PortRole) -> PortPath {
        if let (ObjectRef::AuthorityNode(_), PortRole::Transfer) = (of, role) {
            return no_result(PathState::NoSuchPort, "authority nodes do not store archives");
        }
        let probes = match self.probes {
            Ok(probes) => probes,
            Err(why) => return no_result(PathState::NotTried, why),
        };
        // Results from before a machine joined do not apply to it as a member.
        if let Some(joining) = [by, of].into_iter().find(|object| self.is_joining(*object)) {
            return no_result(PathState::NotTried, &format!("{} has not joined yet", self.named(joining)));
        }
        let probe = probes.found.iter().find(|probe| probe.by == by && probe.of == of && probe.role == role);
        // A server that cannot reach the authority cannot report that.
        if let (true, ObjectRef::AuthorityNode(_), PortRole::Control) = (self.is_offline(by), of, role) {
            let port = probe.and_then(|probe| probe.found.port);
            return PortPath { port, ..no_result(PathState::Unheard, &format!("no heartbeats from {}", self.named(by))) };
        }
        probe.map_or_else(
            || no_result(PathState::NotTried, &self.missing_reason(by, &probes.reporting_servers)),
            |probe| probe.found.clone(),
        )
    }

    /// Why the leader has no result from a machine.
    fn missing_reason(&self, by: ObjectRef, reporting_servers: &BTreeSet<ServerId>) -> String {
        let by_name = self.named(by);
        match by {
            ObjectRef::Server(server) if reporting_servers.contains(&server) => {
                format!("{by_name} has not reported a result yet")
            }
            ObjectRef::Server(_) if self.is_offline(by) => {
                format!("{by_name} is offline and has not reported to the current leader")
            }
            ObjectRef::Server(_) => format!("{by_name} has not reported to the current leader yet"),
            _ => format!("{by_name} has not reported a result to the current leader yet"),
        }
    }

    fn named(&self, object: ObjectRef) -> NamedObject {
        NamedObject::of(self.state, object)
    }

    fn is_offline(&self, object: ObjectRef) -> bool {
        self.condition(object) == Some(Condition::Offline)
    }

    fn is_joining(&self, object: ObjectRef) -> bool {
        matches!(self.condition(object), Some(Condition::Joining { .. }))
    }

    fn condition(&self, object: ObjectRef) -> Option<Condition> {
        let ObjectRef::Server(server) = object else { return None };
        self.state.servers().get(server).map(|server| server.condition)
    }
}

fn no_result(state: PathState, detail: &str) -> PortPath {
    PortPath { state, port: None, age_ms: None, detail: Some(detail.to_owned()) }
}
