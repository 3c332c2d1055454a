//! Free space of the authority nodes' data disks. A node stops when its disk is full, so every node warns of it in advance. Each
//! node measures its own disk and reports it to the leader. The response has the reports of all nodes.

use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bursar_domain::{AuthorityNodeId, Level};
use bursar_net::{Blocking, Space, Volumes};
use bursar_protocol::servers::NodeDisk;
use tokio::time::{Instant, sleep};

use crate::{
    fleet::Shared,
    leader_rpc::{self, LeaderRequest, LeaderResponse},
};

/// Timeout of a report to the leader.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The disk of a node's data directory.
pub struct DataDisk {
    pub path: PathBuf,
    /// Access to the machine's file systems.
    pub volumes: Arc<dyn Volumes>,
    /// Runs the disk operations. On a disk that hangs they may never return.
    pub detached: Arc<dyn Blocking>,
}

/// The disks of all nodes, as far as this node knows.
pub(crate) struct NodeDisks {
    own: DataDisk,
    known: Mutex<BTreeMap<AuthorityNodeId, NodeDisk>>,
}

impl NodeDisks {
    pub(crate) fn new(own: DataDisk) -> Self {
        Self { own, known: Mutex::default() }
    }

    pub(crate) fn known(&self) -> BTreeMap<AuthorityNodeId, NodeDisk> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Merges reports and keeps older ones: a new leader has no report of a node that is down.
    fn merge(&self, disks: impl IntoIterator<Item = (AuthorityNodeId, NodeDisk)>) {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).extend(disks);
    }

    async fn measure(&self) -> Option<NodeDisk> {
        let (volumes, path) = (Arc::clone(&self.own.volumes), self.own.path.clone());
        // `canonical`, because the data directory may be a symbolic link.
        let measuring = move || -> io::Result<Space> { volumes.open(&volumes.canonical(&path)?)?.space() };
        match self.own.detached.run(measuring).await {
            Ok(Ok(Space { total, free, .. })) => Some(NodeDisk { free_bytes: free, total_bytes: total }),
            Ok(Err(error)) => {
                tracing::debug!(%error, path = %self.own.path.display(), "cannot read the free space of the data directory");
                None
            }
            Err(lost) => {
                tracing::debug!(%lost, "measuring the free space of the data directory did not finish");
                None
            }
        }
    }
}

/// Measures and reports the free space periodically.
pub(crate) async fn run(fleet: &Shared) -> ! {
    let here = AuthorityNodeId(fleet.dialer.me.member.id);
    loop {
        if let Some(own) = fleet.disks.measure().await {
            let reported = report(fleet, here, own).await.unwrap_or_default();
            fleet.disks.merge(reported.into_iter().chain([(here, own)]));
        }
        sleep(fleet.config.probe_interval).await;
    }
}

/// Reports to the leader, which answers with the reports of all nodes. `None` without a leader, or while nodes of the first
/// release may lead.
async fn report(fleet: &Shared, node: AuthorityNodeId, disk: NodeDisk) -> Option<BTreeMap<AuthorityNodeId, NodeDisk>> {
    if fleet.node.latest().level() < Level::SECOND {
        return None;
    }
    let request = LeaderRequest::Disk { node, disk };
    match fleet.node.relay(leader_rpc::encode(&request), Instant::now() + REPORT_TIMEOUT).await {
        Ok(answer) => match leader_rpc::decode(&answer) {
            Ok(LeaderResponse::Disks { disks }) => Some(disks),
            Ok(_) | Err(_) => None,
        },
        Err(error) => {
            tracing::debug!(%error, "cannot report the free space of the data disk to the leader");
            None
        }
    }
}
