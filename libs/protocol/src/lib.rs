//! The messages between authority nodes and storage servers.
//!
//! ```text
//! module   authority node                          storage server       connection
//!
//! joining  JoinRequest       ────────────────────> JoinResponse         pinned to the server's self-signed certificate
//! feed     FeedItem, …       <──────────────────── Follow               Lane::Follow
//! reports  ServerResponse    <──────────────────── ServerRequest        Lane::Control, opened by the server
//! checks   AuthorityRequest  ────────────────────> AuthorityResponse    Lane::Control, opened by the authority node
//! files    FileResponse, …   <──────────────────── FileRequest          Lane::Files
//! ```
//!
//! The arrows point from the client to the server of a connection. All connections use the control port, by default 4288.
//! Authority nodes also request files from each other, through their peer ports.
//!
//! A storage server also serves archives: [`DeviceRequest`]s on `Lane::Archive`, and the [`CopyRequest`]s of other servers on
//! `Lane::Copy`. It forwards [`RepositoryRequest`]s on `Lane::Repository`, and sends
//! [`MirrorRequest`]s to another destination on `Lane::Mirror`.
//!
//! A server whose certificate is refused sends a [`CertificateCheck`] on `Lane::Join`, without a certificate. A new machine sends
//! its join token on that lane of the peer port.
//! The check for cloned data directories is the same for both roles: see [`bursar_net::Instance`].
//!
//! A machine joins with a [`connection_string`] or a [join token](invitation). [`servers`] has what the authority observes of servers.
//!
//! Requests are sent by [`bursar_net::Caller`] and answered by [`bursar_net::answer`]. The client sets the timeout of each
//! request. The messages are encoded as MessagePack; `tests/corpus/messages.txt` has an example of each.

mod archives;
mod certificates;
mod checks;
mod cluster_keys;
pub mod connection_string;
mod feed;
mod files;
pub mod invitation;
mod joining;
mod mirrors;
mod probes;
mod reports;
mod repositories;
pub mod secret;
pub mod servers;
mod tickets;
mod upgrades;

pub use archives::{
    ArchiveOperation, ArchiveRefusal, ArchiveRefusalCode, ArchiveResponse, ByteRange, CopyOperation, CopyRequest, DATA_BYTES_MAX,
    DeviceRequest, Listing, OBJECT_BYTES_MAX, OBJECT_NAME_BYTES_MAX, OBJECTS_MAX, ObjectInfo, ObjectName, PAGE_OBJECTS_MAX,
};
pub use certificates::{CertificateCheck, CertificateFiles, CertificateResponse, InstalledCertificate, own_certificate};
pub use checks::{AuthorityRequest, AuthorityResponse, Examined, PathWarning};
pub use cluster_keys::{MissingKey, all_cluster_keys_at, cluster_key_at};
pub use feed::{FeedItem, Follow};
pub use files::{FILE_PART_BYTES_MAX, FileRequest, FileResponse};
pub use joining::{
    AdmissionRefusal, AdmissionRequest, AdmissionResponse, Admitted, Introduced, JoinRequest, JoinResponse, Membership,
};
pub use mirrors::{Comparison, MirrorOperation, MirrorRequest, READ_OBJECTS_MAX};
pub use probes::{MemberId, PROBE_REPORTS_MAX, PROBED_MAX, PortRole, ProbeOutcome, ProbeReport, Probed};
pub use reports::{
    ARCHIVES_PER_PAGE, ArchiveFate, ArchivePage, COPIES_PER_PAGE, Capacity, Heartbeat, Leftover, LeftoverQuery, ListedArchive,
    MergeTerms, ON_TRIAL, RELEASE_NOT_FOUND, ServerRequest, ServerResponse, StatusUpdate, SurveyRecord,
};
pub use repositories::{ObjectKey, ObjectKind, RepositoryOperation, RepositoryRequest, RepositorySecret};
pub use tickets::{Access, SignedTicket, TICKET_LIFETIME_MS, Ticket, TicketSigner};
pub use upgrades::{AssignedStep, Assignment, SignedRelease};

/// The maximum number of concurrent requests on a connection.
pub const CALLS_MAX: usize = 32;
