//! Tickets: short-lived permissions to use one archive on its storage server.

use bursar_protocol::Access;
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Secret, query::Consistency};

/// What a ticket allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum TicketAccess {
    /// Put, list and delete objects.
    Backup,
    /// List, get and verify objects.
    Restore,
    /// List and verify objects, without reading them. Requires feature level 6.
    Verify,
}

impl From<TicketAccess> for Access {
    fn from(access: TicketAccess) -> Self {
        match access {
            TicketAccess::Backup => Self::Backup,
            TicketAccess::Restore => Self::Restore,
            TicketAccess::Verify => Self::Verify,
        }
    }
}

/// The request for a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestTicket {
    /// What the ticket allows.
    pub access: TicketAccess,
    /// Consistency of the read that the ticket is based on. The default is `linearizable`. A `stale` read needs no quorum, but
    /// may name a former home of the archive, which refuses backups and lacks newer objects.
    #[serde(default)]
    pub consistency: Consistency,
}

/// The request of a device for a backup ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestDeviceTicket {
    /// ID of the destination.
    pub destination: u64,
}

/// A ticket, and what a client needs to connect to the archive's storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveTicket {
    /// The signed ticket. It is a secret, and cannot be revoked.
    pub ticket: Secret,
    /// What the ticket allows.
    pub access: TicketAccess,
    /// Whether a backup ticket allows no deletion, because no quorum has confirmed it.
    #[serde(default)]
    pub append_only: bool,
    /// When the ticket expires, RFC 3339 in UTC.
    pub expires_at: String,
    /// ID of the archive.
    pub archive: u64,
    /// Identity of the archive.
    pub guid: String,
    /// ID of the storage server. Its certificate has the name `server-<server>.<cluster>.bursar`.
    pub server: u64,
    /// Id of the cluster.
    pub cluster: String,
    /// Addresses at which the server serves devices, `host:port`, in the order in which to try them.
    pub addresses: Vec<String>,
    /// Certificate authorities that verify the server's certificate, PEM.
    pub ca_certificates: String,
}
