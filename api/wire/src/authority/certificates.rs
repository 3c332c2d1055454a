//! Certificates of machines, and the certificate authority of the cluster.

use bursar_domain::{
    AuthorityNodeId, Command, ObjectRef, ServerId, State,
    cluster::{
        self, Cluster,
        certificates::{Certificate, with_former_ca},
    },
    upgrade::Machine,
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError,
    objects::{NamedObject, etag},
    times::rfc3339,
};

/// The certificate authority of the cluster, and the certificates of its machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Certificates {
    /// Number of the certificate authority that signs: 1, and one more after each rotation.
    pub ca: u32,
    /// Certificates of the trusted certificate authorities, PEM: two during a rotation, else one.
    pub ca_certificate: String,
    /// Summary of all certificates.
    pub status: CertificateStatus,
    /// The key that seals secrets and signs tickets; absent below feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cluster_key: Option<ClusterKeyStatus>,
    /// The authority nodes and storage servers that the caller may see.
    pub machines: Vec<MachineCertificate>,
    /// Entity tag. Send it as `If-Match: "<etag>"` to make a change only if the cluster has not changed since.
    pub etag: String,
}

/// The status of the cluster key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterKeyStatus {
    /// Number of the key: 1, and one more after each rotation.
    pub number: u32,
    /// Time of the request for the rotation that is in progress, RFC 3339; null if there is none.
    pub rotating_since: Option<String>,
    /// Authority nodes for which the rotation waits.
    pub waiting_for: Vec<NamedObject>,
}

/// A request for a new cluster key. It has no fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RotateKey {}

/// A request to retire the certificate authority that is kept for devices. It has no fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetireDeviceCa {}

/// Summary of all certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CertificateStatus {
    /// Earliest expiry of a machine's certificate, RFC 3339; null if there is no machine.
    pub first_expires_at: Option<String>,
    /// Expiry of the certificate authority, RFC 3339.
    pub ca_expires_at: String,
    /// Start of the rotation that is in progress, RFC 3339; null if there is none.
    pub rotating_since: Option<String>,
    /// Number of machines with a certificate from a former certificate authority. A rotation waits for them.
    pub with_former_ca: u64,
}

/// The certificate of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MachineCertificate {
    /// The authority node or storage server.
    pub machine: NamedObject,
    /// Number of the certificate authority that signed it.
    pub ca: u32,
    /// Expiry, RFC 3339, accurate to an hour. Until the machine has reported another time, it is two years after it was added.
    pub expires_at: String,
    /// Whether a renewal was requested, and is not done yet.
    pub renewal_requested: bool,
}

impl Certificates {
    pub fn of(state: &State, cluster: &Cluster, is_visible: impl Fn(ObjectRef) -> bool) -> Self {
        let machines = Certificate::all(state).filter(|(machine, _)| is_visible((*machine).into()));
        let machines = machines.map(|(machine, certificate)| MachineCertificate {
            machine: NamedObject::of(state, machine.into()),
            ca: certificate.ca,
            expires_at: rfc3339(certificate.expires_at),
            renewal_requested: certificate.renewal_requested,
        });
        Self {
            ca: cluster.certificates.ca(),
            ca_certificate: cluster.cas_for_clients(),
            status: CertificateStatus::of(state, cluster),
            cluster_key: (state.level() >= bursar_domain::Level::SIXTH).then(|| ClusterKeyStatus::of(state, cluster)),
            machines: machines.collect(),
            etag: etag(state, cluster.changed),
        }
    }

    /// Whether a rotation has ended, and devices still get certificates from a former certificate authority.
    pub fn keeps_ca_for_devices(&self) -> bool {
        self.status.rotating_since.is_none() && self.ca_certificate.matches("-----BEGIN ").count() > 1
    }
}

impl ClusterKeyStatus {
    fn of(state: &State, cluster: &Cluster) -> Self {
        let request = cluster.keys.request.as_ref();
        let awaited = request.into_iter().flat_map(|request| request.awaited(state));
        Self {
            number: cluster.keys.rotations + 1,
            rotating_since: request.map(|request| rfc3339(request.since)),
            waiting_for: awaited.map(|node| NamedObject::of(state, node.into())).collect(),
        }
    }
}

impl CertificateStatus {
    pub fn of(state: &State, cluster: &Cluster) -> Self {
        Self {
            first_expires_at: Certificate::all(state).map(|(_, certificate)| certificate.expires_at).min().map(rfc3339),
            ca_expires_at: rfc3339(cluster.ca_expires_at()),
            rotating_since: cluster.certificates.overlap_since.map(rfc3339),
            with_former_ca: with_former_ca(state).count() as u64,
        }
    }
}

/// A request for new certificates. Exactly one field must be set.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewCertificates {
    /// ID of an authority node.
    pub member: Option<u64>,
    /// ID of a storage server.
    pub server: Option<u64>,
    /// Whether to renew the certificates of all machines.
    #[serde(default)]
    pub all: bool,
}

impl RenewCertificates {
    pub fn command(self) -> Result<Command, FieldError> {
        let machine = match (self.member, self.server, self.all) {
            (Some(member), None, false) => Some(Machine::AuthorityNode(AuthorityNodeId(member))),
            (None, Some(server), false) => Some(Machine::Server(ServerId(server))),
            (None, None, true) => None,
            _ => return Err(FieldError::new("/all", "must be true, or else exactly one of member and server must be set")),
        };
        Ok(cluster::Command::RenewCertificates { machine }.into())
    }
}

/// A request to replace the certificate authority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RotateCa {}

/// A request to end a rotation before all storage servers have new certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetireCa {
    /// IDs of the storage servers that may be left behind. They cannot connect until their renewal is requested.
    #[serde(default)]
    pub leave_behind: Vec<u64>,
}

impl RetireCa {
    pub fn command(self) -> Command {
        cluster::Command::RetireCa { leave_behind: self.leave_behind.into_iter().map(ServerId).collect() }.into()
    }
}
