//! Storage servers: the machines of a destination that store archives.

mod reachability;
mod stopping;

use bursar_domain::{
    Command, DestinationId, Hash, Level, ServerId, State,
    cluster::installed::candidate,
    drain::Storage,
    server::{self, Change, Facts, Introduction, MaintenancePeriod, Ports, ProgramFacts},
    store_point,
    upgrade::Machine,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    ConnectionString, FieldError, Secret,
    archives::ArchiveTotals,
    objects::{Stamp, etag},
    store_points::OfflineStorePoint,
    times::{rfc3339, timestamp},
};

pub use bursar_protocol::{
    PortRole,
    servers::{
        AddressFound, ContactError, ExamineError, FleetCounters, Inspection, NodeDisk, ObservationsError, Obstacle, PathState,
        PortFound, PortPath, PortProbe, PortProbes, ServerObservations, ServerObserved, StorePointObserved,
    },
};
pub use reachability::{Neighbour, Paths, Reachability};
pub use stopping::{ExpectedAlert, OkToStop};

/// The maximum duration of a maintenance, in seconds: 30 days.
pub const MAINTENANCE_SECONDS_MAX: u64 = 30 * 24 * 3_600;

/// A storage server, or a former one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Server {
    /// ID of the server.
    pub id: u64,
    /// Name of the server, unique among the servers that have not been removed.
    pub name: String,
    /// ID of the destination that the server belongs or belonged to.
    pub destination: u64,
    /// Name of the destination; null if it was removed.
    pub destination_name: Option<String>,
    /// Target state of the server.
    pub intent: ServerIntent,
    /// Current state of the server.
    pub condition: ServerCondition,
    /// Whether the server's copy of its configuration matches the ledger.
    pub projection: ProjectionState,
    /// Number of store points on the server.
    pub store_points: u64,
    /// Archives on the server's store points. Changes of it do not change `etag`.
    #[serde(default)]
    pub archives: ArchiveTotals,
    /// Primary address of the control port, `host:port`.
    pub primary_address: String,
    /// Secondary address of the control port, tried if the primary one does not respond.
    pub secondary_address: Option<String>,
    /// Address of the device port, `host:port`; null if devices use the transfer port, or until the cluster has an archive.
    #[serde(default)]
    pub device_address: Option<String>,
    /// Version of Bursar on the server.
    pub version: String,
    /// Version of the installed program, if it is newer than the one that runs; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub installed_version: Option<String>,
    /// Platform of the server, for example `x86_64-linux`.
    pub platform: String,
    /// Highest feature level that the server supports.
    pub supported_level: u16,
    /// Identity of the data directory, 32 hexadecimal digits.
    pub guid: String,
    /// Identities of the machines that this server has replaced, oldest first.
    pub former_guids: Vec<String>,
    /// BLAKE3 hash of the server's public key, 64 hexadecimal digits.
    pub public_key_hash: String,
    /// When and by whom the server was added.
    pub created: Stamp,
    /// When and by whom the server was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the server only if it has not changed since.
    pub etag: String,
}

/// A storage server with the leader's observations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServerDetails {
    /// The server.
    #[serde(flatten)]
    pub server: Server,
    /// Store points that are offline or could not be created, with the reason.
    pub offline_store_points: Vec<OfflineStorePoint>,
    /// Observations of the leader; null if there are none, as explained by `observed_absent`. Changes of it do not change `etag`.
    pub observed: Option<ServerObserved>,
    /// Why `observed` is null; otherwise null.
    pub observed_absent: Option<String>,
}

/// Target state of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(tag = "state", rename_all = "snake_case")]
#[as_str(by_ref)]
pub enum ServerIntent {
    /// The server stores archives.
    Active,
    /// The server is in maintenance. Its alerts are suppressed.
    Maintenance {
        /// End of the maintenance, RFC 3339 in UTC.
        until: String,
        /// Reason for the maintenance; may be empty.
        reason: String,
    },
    /// The archives are being moved to other servers.
    Draining,
    /// The server was removed.
    Removed,
}

impl From<&server::Intent> for ServerIntent {
    fn from(intent: &server::Intent) -> Self {
        match intent {
            server::Intent::Active => Self::Active,
            server::Intent::Maintenance { until, reason } => {
                Self::Maintenance { until: rfc3339(*until), reason: reason.to_string() }
            }
            server::Intent::Draining => Self::Draining,
            server::Intent::Removed => Self::Removed,
        }
    }
}

/// Current state of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum ServerCondition {
    /// The server is joining.
    Joining {
        /// ID of the operation that adds the server.
        operation: u64,
    },
    /// The server is sending heartbeats.
    Online,
    /// The server has stopped sending heartbeats.
    Offline,
    /// The server was removed or never joined. Its messages are refused.
    Excluded,
}

impl From<server::Condition> for ServerCondition {
    fn from(condition: server::Condition) -> Self {
        match condition {
            server::Condition::Joining { operation } => Self::Joining { operation: operation.0 },
            server::Condition::Online => Self::Online,
            server::Condition::Offline => Self::Offline,
            server::Condition::Excluded => Self::Excluded,
        }
    }
}

/// Whether a server's copy of its configuration matches the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum ProjectionState {
    /// No mismatch is known.
    Matching,
    /// The server reported a different digest than the authority.
    Mismatched,
}

impl Server {
    pub fn of(state: &State, server: &server::Server) -> Self {
        let facts = &server.facts;
        let destination = state.destinations().get(server.destination);
        Self {
            id: server.id.0,
            name: server.name.to_string(),
            destination: server.destination.0,
            destination_name: destination.map(|destination| destination.name.to_string()),
            intent: (&server.intent).into(),
            condition: server.condition.into(),
            projection: match server.projection {
                server::ProjectionState::Matching => ProjectionState::Matching,
                server::ProjectionState::Mismatched => ProjectionState::Mismatched,
            },
            store_points: store_point::of_server(state, server.id).count() as u64,
            archives: Storage::Server(server.id).holdings(state).into(),
            primary_address: facts.addresses.primary.to_string(),
            secondary_address: facts.addresses.secondary.as_ref().map(ToString::to_string),
            device_address: server.device_address.as_ref().map(ToString::to_string),
            version: facts.program.version.to_string(),
            installed_version: candidate(state, Machine::Server(server.id)).map(ToString::to_string),
            platform: facts.program.platform.to_string(),
            supported_level: facts.program.supported.0,
            guid: facts.guid.to_string(),
            former_guids: server.former.iter().map(ToString::to_string).collect(),
            public_key_hash: facts.public_key.to_string(),
            created: Stamp::of(state, server.created),
            changed: Stamp::of(state, server.changed),
            etag: etag(state, server.changed),
        }
    }
}

/// A connection string to inspect.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InspectServer {
    /// Connection string printed by `bursar storage-server init` or `bursar storage-server connection-string` on the machine.
    pub connection_string: Secret,
    /// ID of the intended destination. Without it, obstacles specific to a destination are not reported, and ports between
    /// the machine and the destination's servers are not probed.
    pub destination: Option<u64>,
    /// Intended name of the server. The default is the name in the connection string.
    pub name: Option<String>,
}

/// A machine to add to a destination.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddServer {
    /// Connection string printed by `bursar storage-server init` or `bursar storage-server connection-string` on the machine.
    pub connection_string: Secret,
    /// Name of the server: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique among the
    /// servers, ignoring case. The default is the name in the connection string.
    pub name: Option<String>,
}

impl AddServer {
    /// `supported` is the feature level that the machine supports.
    pub fn command(self, destination: DestinationId, connection_string: &ConnectionString, supported: Level) -> Command {
        let name = self.name.unwrap_or_else(|| connection_string.name.clone());
        let introduction = introduction(connection_string, supported);
        Command::Server(server::Command::Add { destination, name, introduction })
    }
}

/// A machine that replaces a failed server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplaceServer {
    /// Connection string printed by `bursar storage-server init` or `bursar storage-server connection-string` on the new machine.
    pub connection_string: Secret,
}

/// `supported` is the feature level that the machine supports.
pub fn replace(server: ServerId, connection_string: &ConnectionString, supported: Level) -> Command {
    Command::Server(server::Command::Replace { server, introduction: introduction(connection_string, supported) })
}

/// The part of a connection string that the ledger stores.
#[doc(hidden)]
pub fn introduction(connection_string: &ConnectionString, supported: Level) -> Introduction {
    Introduction {
        facts: Facts {
            guid: connection_string.guid,
            primary_address: connection_string.primary_address.to_string(),
            secondary_address: connection_string.secondary_address.as_ref().map(ToString::to_string),
            ports: Ports { peer: connection_string.peer_port, transfer: connection_string.transfer_port },
            public_key: Hash::of(connection_string.public_key.as_der()),
            tls_fingerprint: Hash(*connection_string.certificate.as_bytes()),
            program: ProgramFacts {
                version: connection_string.version.clone(),
                platform: connection_string.platform.clone(),
                supported,
            },
        },
        secret: connection_string.secret.hash(),
        expires_at: connection_string.expires_at,
        license_key: connection_string.license.public_key.to_vec(),
    }
}

/// Changes to a server, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditServer {
    /// New name.
    pub name: Option<String>,
    /// New primary address of the control port, `host:port`.
    pub primary_address: Option<String>,
    /// New secondary address of the control port, `host:port`; null removes it.
    pub secondary_address: Option<Option<String>>,
}

impl EditServer {
    pub fn command(self, server: ServerId) -> Result<Command, FieldError> {
        // The ledger treats an empty address as a removal. From a client, it is more likely a mistake.
        if self.secondary_address.as_ref().is_some_and(|given| given.as_deref() == Some("")) {
            return Err(FieldError::new("/secondary_address", "must have the form host:port, or be null"));
        }
        let change = Change {
            name: self.name,
            primary_address: self.primary_address,
            secondary_address: self.secondary_address.map(Option::unwrap_or_default),
        };
        Ok(Command::Server(server::Command::Edit { server, change }))
    }
}

/// Duration of a maintenance: either an end time or a number of seconds.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintainServer {
    /// End of the maintenance, RFC 3339.
    pub until: Option<String>,
    /// Duration of the maintenance in seconds: 1 to 2,592,000 (30 days).
    pub for_seconds: Option<u64>,
    /// Reason for the maintenance: at most 4,096 characters, by default empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

impl MaintainServer {
    pub fn command(self, server: ServerId) -> Result<Command, FieldError> {
        let lasting = match (self.until, self.for_seconds) {
            (Some(until), None) => MaintenancePeriod::Until(timestamp("/until", &until)?),
            (None, Some(seconds)) if (1..=MAINTENANCE_SECONDS_MAX).contains(&seconds) => MaintenancePeriod::For(seconds * 1_000),
            (None, Some(_)) => {
                return Err(FieldError::new("/for_seconds", format!("must be from 1 to {MAINTENANCE_SECONDS_MAX} seconds")));
            }
            (None, None) => return Err(FieldError::new("/until", "is required unless for_seconds is given")),
            (Some(_), Some(_)) => return Err(FieldError::new("/for_seconds", "cannot be combined with until")),
        };
        Ok(Command::Server(server::Command::Maintain { server, lasting, reason: self.reason }))
    }
}

pub fn drain(server: ServerId) -> Command {
    Command::Server(server::Command::Drain { server })
}

pub fn activate(server: ServerId) -> Command {
    Command::Server(server::Command::Activate { server })
}

pub fn remove(server: ServerId) -> Command {
    Command::Server(server::Command::Remove { server })
}
