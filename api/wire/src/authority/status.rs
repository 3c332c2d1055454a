//! Cluster status, readiness and version.

use std::collections::BTreeMap;

use bursar_domain::{
    ObjectRef, State,
    alert::{Alert, Severity},
    authority_node::{AuthorityNode, Stall},
    cluster::installed::candidate,
    operation, server,
    store_point::{self, StorePoint},
    upgrade,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    backups::BackupStatus,
    certificates::CertificateStatus,
    cluster::{MemberIntent, MemberRole, intent},
};

/// Status of the cluster, as observed by the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Status {
    /// Random id of the cluster, 32 hexadecimal digits.
    pub cluster: String,
    /// Epoch of the ledger: 1, until a restore, a recovery or lost changes start a higher one.
    pub epoch: u64,
    /// Feature level of the cluster.
    pub level: u16,
    /// Cursor of the last event applied by the responding node.
    pub revision: String,
    /// Hash of the record of that event, 64 hexadecimal digits. An export that ends with the event must have the same last hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub head: Option<String>,
    /// Cursor after which the retained history begins; absent while no event was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub floor: Option<String>,
    /// Age of the data, if no quorum confirms that the responding node is up to date; otherwise null.
    pub stale: Option<Staleness>,
    /// Clock time of the responding node, RFC 3339 in UTC with milliseconds.
    pub time: String,
    /// How far ledger time is ahead of the clocks, in milliseconds. It is 0 unless a record was written while a clock was wrong.
    /// The timestamps of events are ledger times.
    #[serde(default)]
    pub ledger_ahead_ms: u64,
    /// ID of the leader; null if the responding node knows none.
    pub leader: Option<u64>,
    /// Worst severity of the checks. `UNKNOWN` if no check fails, but the authority nodes are not observed.
    pub health: Grade,
    /// Problems found; empty if the cluster is healthy.
    pub checks: Vec<Check>,
    /// Failures that the cluster can tolerate.
    pub fault_tolerance: FaultTolerance,
    /// The sites that have authority nodes.
    #[serde(default)]
    pub sites: Vec<SiteTolerance>,
    /// The Raft timeouts that the responding node uses now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub timeouts: Option<RaftTimeouts>,
    /// Authority nodes that have not been removed.
    pub members: Vec<MemberStatus>,
    /// Why `observed` of the authority nodes is null; otherwise null.
    pub unobserved_reason: Option<String>,
    /// Number of objects that the caller may see, by kind and state.
    pub counts: Counts,
    /// Whether `counts` omits objects because the caller may not see all objects of each kind.
    #[serde(default)]
    pub partial_counts: bool,
    /// The last backups; absent below feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub backups: Option<BackupStatus>,
    /// Versions that are installed on machines, but newer than those that they run. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<CandidateVersion>,
    /// Expiry of certificates; absent below feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub certificates: Option<CertificateStatus>,
    /// Raft state of the responding node.
    pub node: NodeFigures,
}

impl Status {
    /// Says the loss of which sites the quorum survives now. `None` if no node has a site, or the nodes are not observed.
    pub fn site_failures(&self) -> Option<String> {
        let named = |tolerated| {
            let sites: Vec<_> =
                self.sites.iter().filter(|site| site.loss_tolerated == Some(tolerated)).map(SiteTolerance::label).collect();
            (!sites.is_empty()).then(|| sites.join(" or "))
        };
        match (named(true), named(false)) {
            (Some(survived), Some(fatal)) => Some(format!("survives the loss of {survived}, but not of {fatal}")),
            (Some(survived), None) => Some(format!("survives the loss of {survived}")),
            (None, fatal) => fatal.map(|fatal| format!("does not survive the loss of {fatal}")),
        }
    }
}

/// Age of the data of a node that no quorum confirms to be up to date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Staleness {
    /// Maximum age of the data in milliseconds; null if no quorum has confirmed the node since it started.
    pub age_ms: Option<u64>,
    /// Time of the last event applied by the node, RFC 3339 in UTC with milliseconds.
    pub last_event_at: String,
}

/// Health of the cluster or severity of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema, AsStr)]
pub enum Grade {
    /// Healthy.
    #[default]
    #[serde(rename = "OK")]
    Ok,
    /// Not known to the responding node.
    #[serde(rename = "UNKNOWN")]
    Unknown,
    /// Working, but needs attention.
    #[serde(rename = "WARN")]
    Warn,
    /// Not working.
    #[serde(rename = "ERR")]
    Err,
}

impl Grade {
    /// The worst of the checks.
    pub fn worst_of(checks: &[Check]) -> Self {
        checks.iter().map(|check| check.severity).max().unwrap_or_default()
    }
}

/// A problem with the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Check {
    /// Stable code for programs.
    pub code: String,
    /// Severity of the problem.
    pub severity: Grade,
    /// Description of the problem.
    pub summary: String,
    /// How to fix the problem.
    pub remedy: String,
}

/// Failures that the cluster can tolerate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FaultTolerance {
    /// Number of voters.
    pub voters: u32,
    /// Number of voters that must be reachable for reads and changes.
    pub quorum: u32,
    /// Number of voters that may fail while all others are reachable.
    pub failures_tolerated: u32,
    /// Number of voters that the leader can reach and that make progress; null if the authority nodes are not observed. Above the
    /// quorum, two voters that cannot reach each other count as one.
    pub voters_reachable: Option<u32>,
}

impl FaultTolerance {
    pub const fn of(voters: u32, voters_reachable: Option<u32>) -> Self {
        let quorum = voters / 2 + 1;
        Self { voters, quorum, failures_tolerated: voters.saturating_sub(quorum), voters_reachable }
    }

    /// The summary for a node that reaches too few voters. The others may be a quorum that is only cut off from it.
    pub fn without_quorum(&self, reachable: u32) -> String {
        let Self { voters, quorum, .. } = *self;
        let effect = match voters.saturating_sub(reachable) >= quorum {
            true => "This side accepts no changes. If the other voters run, they continue without it.",
            false => "The cluster accepts no changes.",
        };
        format!("No quorum: {reachable} of {voters} voters reachable, {quorum} needed. {effect}")
    }
}

/// What the loss of a site would mean for the quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SiteTolerance {
    /// ID of the site.
    pub site: u64,
    /// Name of the site; null if the caller may not see it.
    pub name: Option<String>,
    /// Number of voters at the site.
    pub voters: u32,
    /// Whether the voters that work at other sites now are a quorum; null if the authority nodes are not observed, or a
    /// voter has no site.
    pub loss_tolerated: Option<bool>,
}

impl SiteTolerance {
    /// The site in a text.
    pub fn label(&self) -> String {
        self.name.clone().unwrap_or_else(|| format!("site {}", self.site))
    }
}

/// The timeouts of Raft. They follow the round trips, unless the settings of the node have other values than the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RaftTimeouts {
    /// Longest round trip between two authority nodes, in steps of 20 milliseconds.
    pub round_trip_ms: u64,
    /// Interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// Time without a heartbeat after which the first election starts, in milliseconds.
    pub election_ms: u64,
}

/// The round trip to another authority node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RoundTrip {
    /// ID of the other node.
    pub to: u64,
    /// Shortest of the last three measurements, in milliseconds.
    pub ms: u64,
}

/// Why a running authority node makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MemberStall {
    /// Its disk does not complete a sync.
    Disk,
    /// The end of its log was damaged, and is not restored yet.
    LogRepair,
    /// It does not store or apply new log entries.
    Behind,
    /// It is the leader, and no quorum stores its log entries.
    Commit,
}

impl From<Stall> for MemberStall {
    fn from(stall: Stall) -> Self {
        match stall {
            Stall::Disk => Self::Disk,
            Stall::LogRepair => Self::LogRepair,
            Stall::Behind => Self::Behind,
            Stall::Commit => Self::Commit,
        }
    }
}

/// Status of an authority node, as observed by the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberStatus {
    /// ID of the authority node.
    pub id: u64,
    /// Name of the node; null if not set.
    #[serde(default)]
    pub name: Option<String>,
    /// Whether the node stays a learner.
    #[serde(default)]
    pub non_voting: bool,
    /// ID of the node's site; null if not set.
    pub site: Option<u64>,
    /// Address of the API, `host:port`.
    pub api_address: String,
    /// Address for other authority nodes, `host:port`.
    pub peer_address: String,
    /// Version of Bursar on the node.
    pub version: String,
    /// Target state of the node.
    pub intent: MemberIntent,
    /// Role in the Raft group; null if the node does not belong to it yet.
    pub role: Option<MemberRole>,
    /// Observations of the leader; null if the responding node does not have them, as explained by `unobserved_reason`.
    pub observed: Option<MemberObserved>,
    /// Why the node makes no progress although it runs; null if it does, or if that is unknown.
    #[serde(default)]
    pub stall: Option<MemberStall>,
    /// Round trips to the nodes that it reaches; empty if the responding node does not reach it.
    #[serde(default)]
    pub round_trips: Vec<RoundTrip>,
}

/// Observations of the leader about an authority node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberObserved {
    /// Whether the node responds to the leader.
    pub reachable: bool,
    /// Replication lag in log entries; null if unknown, for example because the node is unreachable.
    pub lag_entries: Option<u64>,
    /// Time since the node last responded, in milliseconds; null for the leader itself and if it never responded.
    pub last_answer_ms: Option<u64>,
}

impl MemberStatus {
    pub fn of(node: &AuthorityNode, role: Option<MemberRole>, observed: Option<MemberObserved>) -> Self {
        Self {
            id: node.id.0,
            name: node.name.as_ref().map(ToString::to_string),
            non_voting: node.non_voting,
            site: node.site.map(|site| site.0),
            api_address: node.api_address.to_string(),
            peer_address: node.peer_address.to_string(),
            version: node.version.to_string(),
            intent: intent(node.intent).0,
            role,
            observed,
            stall: None,
            round_trips: Vec::new(),
        }
    }
}

/// Number of objects that the caller may see, by kind and state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Counts {
    /// Authority nodes that have not been removed.
    pub authority_nodes: u64,
    /// All sites.
    pub sites: u64,
    /// All destinations.
    pub destinations: u64,
    /// Storage servers that have not been removed.
    pub servers: u64,
    /// Storage servers that are offline.
    pub servers_offline: u64,
    /// Storage servers in maintenance, online or offline.
    pub servers_in_maintenance: u64,
    /// Store points that have not been retired.
    pub store_points: u64,
    /// Store points that are offline, or whose server is offline.
    pub store_points_offline: u64,
    /// Open alerts: firing or not acknowledged. Each of them is counted in exactly one of the following fields.
    pub alerts_open: u64,
    /// Critical alerts that need attention: firing, not acknowledged, not caused by another alert, and not suppressed by
    /// maintenance or an upgrade.
    pub alerts_critical: u64,
    /// Warnings that need attention, by the same criteria.
    pub alerts_warning: u64,
    /// Firing alerts that are acknowledged and neither caused by another alert nor suppressed.
    pub alerts_acknowledged: u64,
    /// Firing alerts that are caused by another alert.
    pub alerts_covered: u64,
    /// Firing alerts that are suppressed by the maintenance of a server or by an upgrade.
    pub alerts_expected: u64,
    /// Resolved alerts that are not acknowledged.
    pub alerts_over: u64,
    /// Operations in progress.
    pub operations_running: u64,
    /// Operations that have ended.
    pub operations_ended: u64,
    /// API tokens.
    pub tokens: u64,
    /// Unused join tokens.
    pub invitations: u64,
}

impl Counts {
    /// Counts the objects for which `is_visible` is true.
    pub fn of(state: &State, is_visible: impl Fn(ObjectRef) -> bool) -> Self {
        let is_visible = &is_visible;
        let servers = || state.servers().iter().filter(move |server| server.is_present() && is_visible(server.id.into()));
        let servers_offline = servers().filter(|server| server.condition == server::Condition::Offline);
        let store_points = || {
            let present = state.store_points().iter().filter(|store_point| store_point.is_present());
            present.filter(move |store_point| is_visible(store_point.id.into()))
        };
        let in_maintenance = servers().filter(|server| matches!(server.intent, server::Intent::Maintenance { .. }));
        let attention = |alert: &Alert| Attention::of(state, alert).filter(|_| is_visible(alert.id.into()));
        let overview: Vec<_> = state.alerts().iter().filter_map(|alert| attention(alert)).collect();
        let alerts = |attention| overview.iter().filter(|found| **found == attention).count() as u64;
        let operations = || state.operations().iter().filter(move |operation| is_visible(operation.id.into()));
        let running = operations().filter(|operation| operation.status == operation::Status::Running).count();
        let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present() && is_visible(node.id.into()));
        let invitations = state.join_tokens().iter().filter(|token| !token.is_used(state) && is_visible(token.id.into()));
        Self {
            authority_nodes: nodes.count() as u64,
            sites: state.sites().iter().filter(|site| is_visible(site.id.into())).count() as u64,
            destinations: state.destinations().iter().filter(|row| is_visible(row.id.into())).count() as u64,
            servers: servers().count() as u64,
            servers_offline: servers_offline.count() as u64,
            servers_in_maintenance: in_maintenance.count() as u64,
            store_points: store_points().count() as u64,
            store_points_offline: store_points().filter(|store_point| is_offline(store_point)).count() as u64,
            alerts_open: overview.len() as u64,
            alerts_critical: alerts(Attention::Needed(Severity::Critical)),
            alerts_warning: alerts(Attention::Needed(Severity::Warning)),
            alerts_acknowledged: alerts(Attention::Acknowledged),
            alerts_covered: alerts(Attention::CausedByAnother),
            alerts_expected: alerts(Attention::Expected),
            alerts_over: alerts(Attention::Resolved),
            operations_running: running as u64,
            operations_ended: (operations().count() - running) as u64,
            tokens: state.tokens().iter().filter(|token| token.session.is_none() && is_visible(token.id.into())).count() as u64,
            invitations: invitations.count() as u64,
        }
    }
}

/// Whether a store point cannot be used. One that is still being created does not count: it was never in use.
fn is_offline(store_point: &StorePoint) -> bool {
    matches!(store_point.condition, store_point::Condition::Offline(_) | store_point::Condition::Unknown)
}

/// The attention that an open alert needs. Determines in which field of [`Counts`] it is counted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attention {
    /// Firing and not acknowledged.
    Needed(Severity),
    /// Firing and acknowledged.
    Acknowledged,
    /// Firing, caused by another alert.
    CausedByAnother,
    /// Firing, suppressed by maintenance or an upgrade.
    Expected,
    /// Resolved, but not acknowledged.
    Resolved,
}

impl Attention {
    /// `None` if the alert is closed.
    fn of(state: &State, alert: &Alert) -> Option<Self> {
        if !alert.is_open() {
            return None;
        }
        Some(match &alert.acknowledgement {
            _ if !alert.is_firing() => Self::Resolved,
            _ if is_expected(state, alert) => Self::Expected,
            _ if alert.inhibited_by.is_some() => Self::CausedByAnother,
            Some(_) => Self::Acknowledged,
            None => Self::Needed(alert.severity),
        })
    }
}

/// Whether the alert, or the alert that causes it, is suppressed by maintenance or an upgrade.
fn is_expected(state: &State, alert: &Alert) -> bool {
    match alert.inhibited_by {
        Some(ObjectRef::Server(_) | ObjectRef::Upgrade(_)) => true,
        Some(ObjectRef::Alert(cause)) => state.alerts().get(cause).is_some_and(|cause| is_expected(state, cause)),
        _ => false,
    }
}

/// Raft state of the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeFigures {
    /// ID of the node.
    pub id: u64,
    /// Role in the Raft group.
    pub role: NodeRole,
    /// Current Raft term.
    pub term: u64,
    /// Index of the last log entry.
    pub last_log_index: Option<u64>,
    /// Index of the last log entry known to be committed.
    pub committed_index: Option<u64>,
    /// Index of the last applied log entry.
    pub applied_index: Option<u64>,
    /// Index of the last purged log entry.
    pub purged_index: Option<u64>,
    /// Log index of the last checkpoint.
    pub checkpoint_index: Option<u64>,
    /// IDs of the voters, as known by the node.
    pub voters: Vec<u64>,
    /// IDs of the learners, as known by the node.
    pub learners: Vec<u64>,
    /// Time since a quorum last responded to the node, in milliseconds; null if it is not the leader.
    pub quorum_last_answer_ms: Option<u64>,
    /// Whether the node has recovered its data since it started.
    pub recovered: bool,
}

/// Role of a node in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    /// The leader.
    Leader,
    /// A voter that follows the leader.
    Follower,
    /// Receives the log, but has no vote.
    Learner,
    /// A voter that is standing for election.
    Candidate,
    /// The node has stopped.
    Stopped,
}

/// A version that is installed, but does not run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CandidateVersion {
    /// The installed version.
    pub version: String,
    /// Number of machines that have it, among those that the caller may see.
    pub machines: u64,
}

impl CandidateVersion {
    pub fn all(state: &State, is_visible: impl Fn(ObjectRef) -> bool) -> Vec<Self> {
        let mut counts = BTreeMap::new();
        for machine in upgrade::members(state) {
            if let Some(version) = candidate(state, machine).filter(|_| is_visible(machine.into())) {
                *counts.entry(version).or_default() += 1;
            }
        }
        counts.into_iter().map(|(version, machines)| Self { version: version.to_string(), machines }).collect()
    }
}

/// Version of the program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Version {
    /// Version of Bursar on the responding node.
    pub version: String,
    /// Feature level of the cluster.
    pub level: u16,
    /// Highest feature level that the responding node supports.
    pub supported_level: u16,
}

/// Result of the readiness check.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Readiness {
    /// Whether all checks have passed.
    pub ready: bool,
    /// Random id of the cluster, 32 hexadecimal digits. Absent without `verbose`, and if the node does not belong to a cluster
    /// yet.
    pub cluster: Option<String>,
    /// Individual checks; empty without `verbose`.
    pub checks: Vec<ReadinessCheck>,
}

/// A single readiness check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReadinessCheck {
    /// Stable code for programs.
    pub code: String,
    /// Whether the check has passed.
    pub passed: bool,
    /// Description of the result.
    pub detail: String,
}
