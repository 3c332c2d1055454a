//! Reports of a storage server: heartbeats with observations, and status updates for the ledger.

use std::collections::BTreeMap;

use bursar_domain::{
    ArchiveId, Cursor, Level, MoveId, RepositoryName, Revision, ServerId, StorePointId, Timestamp, UpgradeId, Version,
    archive::{self, CopyId, Damage, Generation, Location, Size, Status},
    server::{ProgramFacts, ProjectionState},
    store_point::{Report, WriteObstacle},
    unknown_copy::{Contents, Label, Survey},
    upgrade,
};
use serde::{Deserialize, Serialize};

use crate::{Assignment, CertificateCheck, CertificateResponse, ProbeReport, SignedRelease};

/// The maximum number of archives in an [`ArchivePage`].
pub const ARCHIVES_PER_PAGE: usize = 1_000;
/// The maximum number of copies in [`ServerRequest::Labels`] and in a [`SurveyRecord`].
pub const COPIES_PER_PAGE: usize = 100;
/// The code of the refusal of a [`ServerRequest::Release`], if the current ledger has no such release.
pub const RELEASE_NOT_FOUND: &str = "release_not_found";
/// Marks a [`Heartbeat::version`] from which the server may still return to its former one. Older nodes would refuse a field for it.
pub const ON_TRIAL: &str = " (on trial)";

/// A request from a storage server to an authority node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ServerRequest {
    /// A heartbeat.
    Heartbeat {
        /// The server's current observations. They are forwarded to the leader, which keeps them in memory only.
        heartbeat: Box<Heartbeat>,
        /// The last status update of each kind, which the node compares with the ledger. Empty while the server has status
        /// updates to send.
        #[serde(rename = "said")]
        reported: Vec<StatusUpdate>,
    },
    /// A change that is to be recorded in the ledger.
    #[serde(rename = "notice")]
    StatusUpdate {
        /// The request id, which is the same for every retry.
        request: String,
        #[serde(rename = "notice")]
        update: StatusUpdate,
    },
    /// Requests the signed release of an assigned version. Sent from [`Level::THIRD`] on.
    Release { version: Version },
    /// Sent from [`Level::FIFTH`] on.
    Certificate(Box<CertificateCheck>),
    /// At most [`archive::REPORTS_MAX`] reports, answered like a status update. Sent only if the projection has a ticket key.
    ArchiveReports {
        /// The request id, which is the same for every retry.
        request: String,
        reports: Vec<archive::Report>,
    },
    /// Requests the archives that the ledger has on a store point of the server. Sent only if the projection has a ticket key.
    Archives {
        store_point: StorePointId,
        /// [`ArchivePage::next`] of the previous page.
        after: Option<ArchiveId>,
    },
    /// Requests copies that moves have left behind, if the server has that copy or the home. An older node refuses it.
    Leftovers(LeftoverQuery),
    /// Asks which of these copies the ledger has on a store point. Sent from [`Level::SIXTH`] on, like the requests below.
    Labels { store_point: StorePointId, copies: Vec<CopyId> },
    /// Requests what the ledger has from earlier surveys of a store point.
    SurveyRecord {
        store_point: StorePointId,
        /// [`SurveyRecord::next`] of the previous page.
        first: Option<CopyId>,
    },
    /// Answered like a status update.
    Survey {
        /// The request id, which is the same for every retry.
        request: String,
        survey: Survey,
    },
    /// Asks which server of the destination is the home of a repository.
    RepositoryHome(RepositoryName),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum LeftoverQuery {
    OfMove(MoveId),
    /// At most [`ARCHIVES_PER_PAGE`] homes.
    OfHomes(Vec<CopyId>),
}

/// A copy that a move has left behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Leftover {
    pub id: MoveId,
    pub location: Location,
    pub archive: ArchiveFate,
}

/// What has become of the archive of a [`Leftover`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ArchiveFate {
    Stored {
        home: Location,
    },
    /// Its store point was abandoned, so the leftover may be all that remains.
    Lost,
    /// It was purged, or its last period has ended.
    Deleted,
    /// Like `Stored`, but the home must first take over the objects of the leftover. From [`Level::SIXTH`] on.
    Unmerged {
        home: Location,
        terms: MergeTerms,
    },
}

/// How the home writes during a merge: like a device with a [ticket](crate::Ticket).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MergeTerms {
    /// No ticket for the leftover has a higher one.
    pub fence: Generation,
    pub reserve_percent: u8,
}

impl ArchiveFate {
    pub const fn home(self) -> Option<Location> {
        match self {
            Self::Stored { home } | Self::Unmerged { home, .. } => Some(home),
            Self::Lost | Self::Deleted => None,
        }
    }
}

/// A storage server's heartbeat with its current observations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Heartbeat {
    /// The version of Bursar. [`ON_TRIAL`] follows it from a switch until the process has worked for its probation period.
    pub version: String,
    /// The server's clock time, plus the expected delay on the way to the leader.
    pub now: Timestamp,
    /// The cursor of the server's projection.
    pub position: Option<Cursor>,
    /// The disk usage of the accessible store points.
    pub store_points: BTreeMap<StorePointId, Capacity>,
    /// The last probe results for the ports of the destination's other servers and of the authority nodes, at most
    /// [`PROBE_REPORTS_MAX`](crate::PROBE_REPORTS_MAX): first those that have changed, then the others in turn.
    #[serde(rename = "sights")]
    pub probe_reports: Vec<ProbeReport>,
}

impl Heartbeat {
    /// The version without the mark [`ON_TRIAL`].
    pub fn plain_version(&self) -> &str {
        self.version.strip_suffix(ON_TRIAL).unwrap_or(&self.version)
    }
}

/// The disk usage of a store point, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Capacity {
    /// The size of the file system.
    pub total: u64,
    /// The free space on the file system that is available to the server.
    pub free: u64,
    /// The size of the store point's contents.
    pub used: u64,
    /// The device id of the file system. Store points with the same id share `total` and `free`. Sent only from [`Level::SECOND`]
    /// on, because older authority nodes reject unknown fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<u64>,
}

/// A report of a storage server that is recorded in the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum StatusUpdate {
    /// The state of a store point.
    StorePoint { store_point: StorePointId, report: Report },
    /// The program that the server runs.
    Program(ProgramFacts),
    /// Whether the server's projection matches the ledger.
    Projection {
        state: ProjectionState,
        /// The revision that was compared.
        at: Revision,
    },
    /// The result of an [`Assignment`]. Sent from [`Level::THIRD`] on.
    Upgrade { upgrade: UpgradeId, report: upgrade::Report },
    /// The version of the program that an administrator has installed. Sent from [`Level::SIXTH`] on.
    Installed(bursar_domain::Version),
}

/// The response to a request of a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ServerResponse {
    /// The leader has received the heartbeat.
    #[serde(rename = "heard")]
    HeartbeatReceived {
        /// The time until the next heartbeat, in milliseconds.
        again_ms: u64,
        /// The feature level of the cluster.
        level: Level,
        /// Whether the ledger differs from the server's status updates. This happens after the server was considered offline, or
        /// if status updates arrived out of order. The server must then send all of them again.
        #[serde(rename = "otherwise")]
        ledger_differs: bool,
        /// What an upgrade requires of the server. Sent only to programs that support [`Level::THIRD`], because older ones reject
        /// unknown fields.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assignment: Option<Assignment>,
    },
    /// The status update was recorded in the ledger.
    #[serde(rename = "noted")]
    StatusUpdateRecorded {
        /// The revision at which it was recorded.
        revision: Revision,
    },
    /// The response to [`ServerRequest::Release`].
    Release(Box<SignedRelease>),
    /// The ledger rejected the status update, or has no such release. A retry would fail as well.
    Refused {
        /// A stable code.
        code: String,
        detail: String,
    },
    /// The outcome is unknown, or there is no leader. The server should retry with this or another node.
    Unavailable { detail: String },
    /// The response to [`ServerRequest::Certificate`].
    Certificate(CertificateResponse),
    /// The response to [`ServerRequest::Archives`].
    Archives(ArchivePage),
    /// The response to [`ServerRequest::Leftovers`]: at most [`ARCHIVES_PER_PAGE`].
    Leftovers(Vec<Leftover>),
    /// The response to [`ServerRequest::Labels`]: the copies that the ledger has, with their labels if their devices exist.
    Labels(Vec<(CopyId, Option<Label>)>),
    /// The response to [`ServerRequest::SurveyRecord`].
    SurveyRecord(SurveyRecord),
    /// The response to [`ServerRequest::RepositoryHome`]. `None` if the destination has no such repository.
    RepositoryHome(Option<ServerId>),
}

/// What the ledger has from the surveys of a store point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SurveyRecord {
    pub is_surveyed: bool,
    pub write_obstacle: Option<WriteObstacle>,
    /// A page of its unknown copies.
    pub unknown: Vec<(CopyId, Contents)>,
    /// `None` on the last page.
    pub next: Option<CopyId>,
}

/// Archives whose home is a store point, in the order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArchivePage {
    pub archives: Vec<ListedArchive>,
    /// `None` on the last page.
    pub next: Option<ArchiveId>,
}

/// An archive as the ledger has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListedArchive {
    pub copy: CopyId,
    pub status: Status,
    pub size: Size,
    pub damage: Option<Damage>,
    /// For a repository: when the terms were issued that the server has confirmed. From [`Level::SIXTH`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<Cursor>,
    /// The same for the link of a source or a mirror.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Cursor>,
}
