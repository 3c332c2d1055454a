//! A storage server: a machine of a destination that keeps archives on its store points.
//!
//! The intent (what administrators want) is separate from the condition (what was last observed). A removed server keeps its
//! row as a tombstone: neither its id nor its identity is ever accepted again. When failed hardware is replaced, the new
//! machine's identity takes over the server's id, and the former identity is rejected like a removed one.
//!
//! A machine whose join failed because its connection string was superseded or had expired keeps its identity. Its row is
//! deleted, or restored to the server that it was to replace, and the machine can join with its newest connection string.

mod display;
mod index;
mod noun;
mod rules;
mod stop_check;
mod stopping;

use std::{mem, ops::Not};

use serde::{Deserialize, Serialize};

use crate::{
    cluster::certificates::Certificate,
    encoding::{Encoded, Kind},
    hash::Hash,
    ids::ServerGuid,
    level::Level,
    nouns::{DestinationId, OperationId, ServerId},
    operation,
    projection::{Peer, Projection},
    rejection::Blocker,
    state::{Stamp, State, advance_past},
    store_point,
    table::Row,
    text::{Address, Name, Text},
    time::Timestamp,
    upgrade::{self, Machine},
};

pub use index::with_identity;
pub(crate) use index::{DestinationTotals, ServerIndex, ServerKey, with_key};
pub(crate) use rules::{cancel_join, decide, online, record_device_address, unused_name};
pub use stop_check::{PredictedAlert, StopCheck};
pub use stopping::{Redundancy, StopEffect, usable_store_points};

/// A storage server, or the tombstone of a removed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Server {
    pub id: ServerId,
    /// Unique among the servers that are not removed.
    pub name: Name,
    pub destination: DestinationId,
    /// The identity, addresses and program, as last reported.
    pub facts: CheckedFacts,
    /// The identities that this server was replaced from, oldest first.
    pub former: Vec<ServerGuid>,
    /// The hash of the one-time secret in the connection string by which it joined.
    pub secret: Hash,
    /// The machine that is being replaced, while the replacement joins.
    pub predecessor: Option<Box<Predecessor>>,
    pub intent: Intent,
    pub condition: Condition,
    /// Whether its projection matches the authority's.
    pub projection: ProjectionState,
    /// `None` until it is reported or requested, from feature level 5 on. Read it with [`Certificate::of`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Certificate>,
    /// Whether its clock differs from those of the other machines. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub clock_skewed: bool,
    /// The address of its device port. Without one, devices use the transfer port. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_address: Option<Address>,
    /// Read it with [`crate::cluster::installed::candidate`]. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installed: Option<crate::Version>,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// A machine that is being replaced. It is restored if the replacement cannot join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Predecessor {
    /// See [`Server::facts`].
    pub facts: CheckedFacts,
    /// See [`Server::secret`].
    pub secret: Hash,
}

/// How long maintenance lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MaintenancePeriod {
    Until(Timestamp),
    /// A duration in milliseconds, counted from the time of the decision, because the caller's clock may be behind.
    For(u64),
}

/// What is wanted of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Intent {
    /// Keeps archives.
    Active,
    /// Being serviced. It is expected to be unreachable until the given time.
    Maintenance { until: Timestamp, reason: Text },
    /// Moves its archives to other store points.
    Draining,
    /// Removed permanently.
    Removed,
}

/// The observed status of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Condition {
    Joining {
        /// The operation that tracks the work.
        operation: OperationId,
    },
    Online,
    Offline,
    /// Not part of the fleet: the join failed, or the server was removed. Its reports are rejected.
    Excluded,
}

/// Whether the projection that a server stores matches the authority's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProjectionState {
    /// No mismatch was reported.
    Matching,
    /// The server computed another digest than the authority.
    Mismatched,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Addresses {
    /// Tried first. Its port is the control port.
    pub primary: Address,
    /// Tried if the primary address fails. Its port is the control port.
    pub secondary: Option<Address>,
    /// The ports that the addresses do not name.
    pub ports: Ports,
}

/// The ports of a server besides the control port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ports {
    /// For other servers. 4283 by default.
    pub peer: u16,
    /// For archives. 4286 by default.
    pub transfer: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Program {
    pub version: Name,
    /// The build target, for instance `linux-x86_64`.
    pub platform: Name,
    /// The highest feature level that the program supports.
    pub supported: Level,
}

/// The identity, addresses and program that a server reports, not validated yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Facts {
    /// The identity of the data directory.
    pub guid: ServerGuid,
    pub primary_address: String,
    pub secondary_address: Option<String>,
    /// See [`Addresses::ports`].
    pub ports: Ports,
    pub public_key: Hash,
    /// The hash of the TLS certificate that the server presents until it has joined.
    pub tls_fingerprint: Hash,
    pub program: ProgramFacts,
}

/// The program that a server reports, not validated yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProgramFacts {
    /// See [`Program::version`].
    pub version: String,
    /// See [`Program::platform`].
    pub platform: String,
    /// See [`Program::supported`].
    pub supported: Level,
}

/// Validated [`Facts`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckedFacts {
    /// See [`Facts::guid`].
    pub guid: ServerGuid,
    pub addresses: Addresses,
    /// See [`Facts::public_key`].
    pub public_key: Hash,
    /// See [`Facts::tls_fingerprint`].
    pub tls_fingerprint: Hash,
    /// See [`Facts::program`].
    pub program: Program,
}

/// The contents of a connection string. Its signature and its proof of the license key are verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Introduction {
    pub facts: Facts,
    /// The hash of the one-time secret.
    pub secret: Hash,
    pub expires_at: Timestamp,
    /// The public key that verified the proof of the master license key.
    #[serde(with = "serde_bytes")]
    pub license_key: Vec<u8>,
}

/// Why a server could not join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinFailure {
    /// No answer at its addresses.
    Unreachable,
    /// Another machine answered at its addresses.
    AnotherIdentity,
    /// The machine has issued a newer connection string, which is the valid one.
    Superseded,
    /// The connection string had expired when the machine answered.
    Expired,
    /// The machine runs another version than its connection string states. From feature level 6 on.
    VersionChanged,
}

impl Encoded for Server {
    const KIND: Kind = Kind::Server;
}

impl Row for Server {
    type Id = ServerId;
    type Key = ServerGuid;
    fn id(&self) -> ServerId {
        self.id
    }
    fn key(&self) -> Option<ServerGuid> {
        Some(self.facts.guid)
    }
}

impl Server {
    /// Whether it is part of the fleet, or joining.
    pub fn is_present(&self) -> bool {
        self.intent != Intent::Removed
    }

    /// Whether the identity is the server's current or a former one.
    pub fn has_had_identity(&self, guid: ServerGuid) -> bool {
        self.facts.guid == guid || self.former.contains(&guid)
    }

    /// Whether the identity is that of the machine that is being replaced. It is restored if the replacement cannot join.
    pub fn is_predecessor(&self, guid: ServerGuid) -> bool {
        self.predecessor.as_ref().is_some_and(|predecessor| predecessor.facts.guid == guid)
    }

    /// Whether it is joining as the replacement of another machine.
    pub fn is_replacement(&self) -> bool {
        self.predecessor.is_some()
    }

    /// The highest level that the server supports, if it must support `level` but does not. The machine that it replaces counts,
    /// too, because it may be restored. A server that has missed an upgrade gets no events until it runs another program.
    pub(crate) fn insufficient_level(&self, state: &State, level: Level) -> Option<Level> {
        let predecessor = self.predecessor.as_ref().map(|predecessor| &predecessor.facts.program);
        let programs = [&self.facts.program].into_iter().chain(predecessor);
        let lacking =
            programs.filter(|program| program.supported < level && upgrade::missed_by(state, self.id, program).is_none());
        lacking.map(|program| program.supported).min()
    }

    pub(crate) fn as_blocker(&self) -> Blocker {
        Blocker { object: self.id.into(), name: self.name.to_string() }
    }

    /// The server as its peers in the destination know it.
    pub fn as_peer(&self) -> Peer {
        Peer { name: self.name.clone(), addresses: self.facts.addresses.clone(), guid: self.facts.guid }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(clippy::large_enum_variant, reason = "commands are handled one at a time")]
pub enum Command {
    /// Add a machine to a destination.
    Add {
        destination: DestinationId,
        /// Not validated yet.
        name: String,
        introduction: Introduction,
    },
    /// Replace a failed machine by another one, under the same server id.
    Replace {
        server: ServerId,
        /// The contents of the new machine's connection string.
        introduction: Introduction,
    },
    /// Change its settings.
    Edit { server: ServerId, change: Change },
    /// Put it into maintenance.
    Maintain {
        server: ServerId,
        lasting: MaintenancePeriod,
        /// Not validated yet.
        reason: String,
    },
    /// End its maintenance, whose time has passed.
    EndMaintenance { server: ServerId },
    /// Move its archives to other store points.
    Drain { server: ServerId },
    /// Accept archives again.
    Activate { server: ServerId },
    /// Fails while it has store points.
    Remove { server: ServerId },
    /// A background task reports that it joined.
    JoinSucceeded { server: ServerId },
    /// A background task reports that it could not join.
    JoinFailed { server: ServerId, failure: JoinFailure },
    /// The failure detector reports that it does not answer.
    WentOffline { server: ServerId },
    /// The failure detector reports that it answers again.
    CameOnline { server: ServerId },
    /// The server reports the program that it runs.
    Announce { server: ServerId, program: ProgramFacts },
    /// The server reports whether its projection matches the authority's.
    ReportProjection { server: ServerId, projection: ProjectionState },
    /// The leader reports whether its clock differs from those of the other machines. From feature level 5 on.
    ReportClock { server: ServerId, skewed: bool },
    /// A machine adds itself with a join token instead of the master license key. From feature level 7 on.
    Join {
        /// The hash of the token's secret.
        token: Hash,
        /// Used unless the token has a name. Not validated yet.
        name: String,
        introduction: Introduction,
    },
}

/// New values, not validated yet. `None` keeps the current value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// See [`Server::name`].
    pub name: Option<String>,
    /// See [`Addresses::primary`].
    pub primary_address: Option<String>,
    /// See [`Addresses::secondary`]; an empty string removes it.
    pub secondary_address: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(clippy::large_enum_variant, reason = "events are handled one at a time")]
pub enum Event {
    /// It was added, and starts to join.
    Added {
        server: ServerId,
        destination: DestinationId,
        name: Name,
        facts: CheckedFacts,
        /// See [`Server::secret`].
        secret: Hash,
        /// The operation that tracks the work.
        operation: OperationId,
    },
    /// Another machine took over the server id, and starts to join.
    Replaced {
        server: ServerId,
        /// The new machine.
        facts: CheckedFacts,
        /// See [`Server::secret`].
        secret: Hash,
        /// The operation that tracks the work.
        operation: OperationId,
    },
    /// For the other servers of its destination: the new peer.
    Introduced {
        server: ServerId,
        destination: DestinationId,
        peer: Peer,
    },
    /// For the server itself, which can read the event stream from this event on: its initial projection.
    Welcomed {
        server: ServerId,
        projection: Projection,
    },
    Joined {
        server: ServerId,
    },
    /// The join failed. If the machine may join again, the machine that it was to replace is restored.
    JoinFailed {
        server: ServerId,
        failure: JoinFailure,
    },
    /// It no longer answers. The condition of its store points is unknown from now on.
    WentOffline {
        server: ServerId,
    },
    CameOnline {
        server: ServerId,
    },
    /// It reported the program that it runs.
    Announced {
        server: ServerId,
        program: Program,
    },
    /// It reported whether its projection matches the authority's.
    ProjectionReported {
        server: ServerId,
        projection: ProjectionState,
    },
    Edited {
        server: ServerId,
        destination: DestinationId,
        name: Option<Name>,
        /// Both addresses, if either changed.
        addresses: Option<Addresses>,
    },
    /// The intent changed.
    Intended {
        server: ServerId,
        intent: Intent,
    },
    Removed {
        server: ServerId,
        destination: DestinationId,
    },
    /// The join failed and the machine may join again, so the row is deleted.
    Withdrawn {
        server: ServerId,
        destination: DestinationId,
    },
    /// Its clock differs from those of the other machines, or agrees with them again.
    ClockReported {
        server: ServerId,
        skewed: bool,
    },
    /// It reported the address of its device port.
    DeviceAddressReported {
        server: ServerId,
        address: Option<Address>,
    },
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let server = event.server();
    match event {
        Event::Added { destination, name, facts, secret, operation, .. } => {
            advance_past(&mut state.header.next.server, server.0);
            let certificate = Certificate::of_new_machine(state, stamp);
            state.tables.put_server(Server {
                id: server,
                name: name.clone(),
                destination: *destination,
                facts: facts.clone(),
                former: Vec::new(),
                secret: *secret,
                predecessor: None,
                intent: Intent::Active,
                condition: Condition::Joining { operation: *operation },
                projection: ProjectionState::Matching,
                certificate,
                clock_skewed: false,
                device_address: None,
                installed: None,
                created: stamp,
                changed: stamp,
            });
            operation::set_destination(state, *operation, *destination);
        }
        Event::Replaced { facts, secret, operation, .. } => change(state, server, stamp, |row| {
            row.former.push(row.facts.guid);
            row.predecessor = Some(Box::new(Predecessor {
                facts: mem::replace(&mut row.facts, facts.clone()),
                secret: mem::replace(&mut row.secret, *secret),
            }));
            row.condition = Condition::Joining { operation: *operation };
            row.projection = ProjectionState::Matching;
        }),
        // They inform servers, and change nothing in the state.
        Event::Introduced { .. } | Event::Welcomed { .. } => {}
        Event::JoinFailed { failure, .. } => change(state, server, stamp, |row| {
            if let Some(predecessor) = row.predecessor.take_if(|_| failure.allows_rejoin()) {
                let Predecessor { facts, secret } = *predecessor;
                (row.facts, row.secret) = (facts, secret);
                row.former.pop();
            }
        }),
        Event::Joined { .. } | Event::CameOnline { .. } => {
            forget_predecessor(state, server, stamp);
            change(state, server, stamp, |row| {
                row.predecessor = None;
                row.condition = Condition::Online;
            });
        }
        Event::WentOffline { .. } => {
            forget_predecessor(state, server, stamp);
            change(state, server, stamp, |row| {
                row.predecessor = None;
                row.condition = Condition::Offline;
            });
            store_point::mark_unknown(state, server, stamp);
        }
        Event::Announced { program, .. } => change(state, server, stamp, |row| row.facts.program = program.clone()),
        Event::ProjectionReported { projection, .. } => change(state, server, stamp, |row| row.projection = *projection),
        Event::ClockReported { skewed, .. } => change(state, server, stamp, |row| row.clock_skewed = *skewed),
        Event::DeviceAddressReported { address, .. } => {
            change(state, server, stamp, |row| row.device_address.clone_from(address))
        }
        Event::Edited { name, addresses, .. } => change(state, server, stamp, |row| {
            if let Some(name) = name {
                row.name = name.clone();
            }
            if let Some(addresses) = addresses {
                row.facts.addresses = addresses.clone();
            }
        }),
        Event::Intended { intent, .. } => change(state, server, stamp, |row| row.intent = intent.clone()),
        Event::Removed { .. } => {
            upgrade::forget(state, Machine::Server(server), stamp);
            change(state, server, stamp, |row| {
                row.predecessor = None;
                row.intent = Intent::Removed;
                row.condition = Condition::Excluded;
            });
        }
        Event::Withdrawn { .. } => {
            upgrade::forget(state, Machine::Server(server), stamp);
            state.tables.remove_server(server);
        }
    }
}

/// The machine that was being replaced does not return, so its part in an upgrade has ended.
fn forget_predecessor(state: &mut State, server: ServerId, stamp: Stamp) {
    if state.servers().get(server).is_some_and(|row| row.is_replacement()) {
        upgrade::forget(state, Machine::Server(server), stamp);
    }
}

fn change(state: &mut State, server: ServerId, stamp: Stamp, change: impl FnOnce(&mut Server)) {
    state.tables.change_server(server, |row| {
        change(row);
        row.changed = stamp;
    });
}
