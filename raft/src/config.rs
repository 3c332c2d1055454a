//! Configuration and components of a node.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use bursar_domain::{AuthorityNodeId, Level, authority_node};
use bursar_net::{Blocking, Dialer, WallClock};
use bursar_storage::{
    ledger::{Ledger, Recovered},
    log::{Member, RaftLog},
};
use openraft::SnapshotPolicy;

use crate::{error::StartError, leader::rpc::LeaderRpc, network::address_override::AddressOverride};

/// Configuration of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub id: AuthorityNodeId,
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// The end of the range is the leader's lease: for this long after the leader's last message no node votes for another one.
    /// The first election starts when the lease has expired and the start of the range has passed.
    pub election_timeout: Range<Duration>,
    /// Whether the heartbeat and the election timeout follow the round trips between the nodes: they grow with long ones, and
    /// elections start sooner on a local network.
    pub follows_round_trips: bool,
    /// Write a checkpoint after this many revisions or log entries, or a multiple if the state is large.
    pub checkpoint_every: u64,
    /// Write a checkpoint after this many bytes of records. This limits the replay at startup even if records are large.
    pub checkpoint_bytes: u64,
    /// Number of log entries to keep although a checkpoint covers them, for nodes that return. Entries that responding nodes lack
    /// are kept as well.
    pub log_kept: u64,
    /// Limits for pending proposals.
    pub limits: Limits,
    /// The newest level that this node supports. It stops if the cluster agrees on a newer one.
    pub supported: Level,
    /// What the node announces about itself.
    pub facts: authority_node::Facts,
    /// The members that the node received when it joined. It contacts them until its ledger contains the members.
    pub introduced: BTreeMap<AuthorityNodeId, Member>,
    /// New peer addresses of other nodes that the ledger may not have yet.
    pub overrides: Vec<AddressOverride>,
}

/// Limits for pending proposals on the leader. Submissions beyond them are refused at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Number of proposals.
    pub proposals: usize,
    /// Total bytes of proposals.
    pub proposal_bytes: usize,
    /// Bytes of one encoded submission.
    pub one_proposal_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { proposals: 8_192, proposal_bytes: 64 << 20, one_proposal_bytes: 4 << 20 }
    }
}

impl NodeConfig {
    /// The default configuration, with timeouts for a local network and disks that are busy at times.
    pub fn new(id: AuthorityNodeId, facts: authority_node::Facts) -> Self {
        Self {
            id,
            heartbeat: Duration::from_millis(150),
            election_timeout: Duration::from_millis(600)..Duration::from_millis(1_200),
            follows_round_trips: true,
            checkpoint_every: 50_000,
            checkpoint_bytes: 64 << 20,
            log_kept: 10_000,
            limits: Limits::default(),
            supported: Level::SUPPORTED,
            facts,
            introduced: BTreeMap::new(),
            overrides: Vec::new(),
        }
    }

    /// The core counts a heartbeat as failed after this long. It takes this from its heartbeat interval.
    pub(crate) fn heartbeat_timeout(&self) -> Duration {
        self.heartbeat.max(HEARTBEAT_TIMEOUT_MIN)
    }

    /// Converts this to openraft's configuration, and checks it against the maximum frame size.
    pub(crate) fn openraft(&self, cluster_name: String, frame_bytes_max: usize) -> Result<openraft::Config, StartError> {
        let Limits { one_proposal_bytes, proposal_bytes, .. } = self.limits;
        if one_proposal_bytes > proposal_bytes || one_proposal_bytes > frame_bytes_max / 2 {
            let most = proposal_bytes.min(frame_bytes_max / 2);
            let detail = format!("one_proposal_bytes is {one_proposal_bytes}, but at most {most} bytes can be forwarded");
            return Err(StartError::Config(detail));
        }
        let milliseconds = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        let (heartbeat, election) = (self.heartbeat, &self.election_timeout);
        if heartbeat.is_zero() || election.start <= heartbeat || election.is_empty() {
            let detail =
                format!("invalid timeouts: the heartbeat of {heartbeat:?} must be below a non-empty range, not {election:?}");
            return Err(StartError::Config(detail));
        }
        let lease_ms = milliseconds(election.end.max(self.heartbeat_timeout() * 3 / 2));
        let config = openraft::Config {
            cluster_name,
            // The `elections` module has the timers. These values only limit how long the core waits for responses, and how long
            // a leader without a quorum accepts changes. They are fixed, so they must suit the longest round trip.
            enable_elect: false,
            heartbeat_interval: milliseconds(self.heartbeat_timeout()),
            election_timeout_min: lease_ms - 1,
            election_timeout_max: lease_ms,
            // A follower that has lost the end of its log gets it again. The `repair` module keeps it from voting until then.
            allow_log_reversion: Some(true),
            // A node that cannot win an election must not raise the term of nodes that follow a live leader.
            enable_pre_vote: Some(true),
            // A restarted leader would campaign at once, even while its log is being repaired.
            enable_leader_restore: Some(false),
            // The `checkpoints` module requests them.
            snapshot_policy: SnapshotPolicy::Never,
            // A leader without a quorum that still reaches a follower would keep that follower from voting for another node. So
            // it pauses its heartbeats, for long enough that the follower's lease expires and two elections can follow.
            quorum_loss_probe_interval: Some(milliseconds(election.end * 3).max(lease_ms.saturating_mul(2))),
            // The `retention` module purges the log.
            max_in_snapshot_log_to_keep: u64::MAX,
            // Limits the whole transfer. Its steps have their own timeouts.
            install_snapshot_timeout: milliseconds(SNAPSHOT_TIMEOUT),
            max_payload_entries: 4_096,
            backoff: Some("20ms 50ms 100ms 200ms ...500ms".to_owned()),
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| StartError::Config(format!("invalid timeouts: {error}")))
    }
}

const HEARTBEAT_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// Timeout for sending a complete snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Components of a node.
pub struct Parts {
    /// Provides the timestamps of proposals.
    pub wall_clock: Arc<dyn WallClock>,
    /// Runs blocking operations.
    pub blocking: Arc<dyn Blocking>,
    pub log: RaftLog,
    /// The journal and the checkpoints.
    pub ledger: Ledger,
    /// The state that the ledger recovered when it was opened.
    pub recovered: Recovered,
    /// Connects to other nodes.
    pub dialer: Arc<Dialer>,
    /// Answers messages that are relayed to this node while it leads.
    pub relayed: Arc<dyn LeaderRpc>,
}
