//! Server side of the lanes: handles connections from other nodes.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_domain::{AuthorityNodeId, authority_node::Intent};
use bursar_net::{FrameError, FrameReader, FrameWriter, Hello, Lane, LaneHandler, answer};
use bursar_storage::log::{self, RaftLog};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use tokio::{sync::mpsc, time::sleep};

use crate::{
    convert,
    counters::Meter,
    log::repair::LogRepair,
    network::{
        append_connections::AppendConnections,
        forward::ForwardServer,
        snapshot_receiver::SnapshotReceiver,
        vote_server::VoteServer,
        wire::{self, append},
    },
    node::{leadership::Leadership, lease::Lease},
    state_machine::published::PublishedState,
    types::{Raft, TypeConfig},
};

/// Maximum number of append requests accepted before the oldest one is answered.
const APPENDS_MAX: usize = 64;
/// Maximum number of concurrent vote requests per node.
const VOTES_MAX: usize = 16;
/// Maximum number of concurrent forwarded requests per node.
const FORWARDS_MAX: usize = 4_096;
/// A node whose sync of the log takes longer does not respond to the leader until that sync ends.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// How often a silent node checks whether its sync has ended.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) struct Lanes {
    pub(crate) log: RaftLog,
    pub(crate) raft: Raft,
    pub(crate) forward: Arc<ForwardServer>,
    pub(crate) votes: Arc<VoteServer>,
    pub(crate) lease: Lease,
    pub(crate) repair: LogRepair,
    pub(crate) snapshots: SnapshotReceiver,
    pub(crate) published: Arc<PublishedState>,
    pub(crate) leadership: Leadership,
    pub(crate) append_connections: AppendConnections,
    pub(crate) meter: Arc<Meter>,
}

#[async_trait]
impl LaneHandler for Lanes {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        let caller = caller(&hello);
        let serving = async {
            match hello.lane {
                Lane::Append | Lane::Snapshot if !self.repair.allows_leader().await => {}
                Lane::Append => self.serve_appends(caller, reader, writer).await,
                Lane::Vote => self.serve_votes(caller, reader, writer).await,
                Lane::Snapshot => self.snapshots.serve(caller, reader, writer).await,
                Lane::Forward => self.serve_forwards(caller, reader, writer).await,
                lane => tracing::warn!(?lane, "unsupported lane"),
            }
        };
        tokio::select! {
            () = serving => {}
            // The next connection of the caller is refused with the reason.
            () = self.wait_for_removal(caller) => tracing::info!(caller, "node was removed, closing its connection"),
        }
    }
}

impl Lanes {
    /// Returns when the caller is removed from the cluster; it was a member when it connected.
    async fn wait_for_removal(&self, caller: u64) {
        let id = AuthorityNodeId(caller);
        let mut changes = self.published.nodes_changed();
        let is_removed = || {
            let state = self.published.state();
            state.authority_nodes().get(id).is_some_and(|node| node.intent == Intent::Removed)
        };
        if changes.wait_for(|_| is_removed()).await.is_err() {
            std::future::pending().await
        }
    }

    /// Accepts append requests while earlier ones are being stored, and answers them in order. The first refusal is the last
    /// answer, because the requests after it assume a different log.
    async fn serve_appends(&self, caller: u64, reader: FrameReader, writer: FrameWriter) {
        let _open = self.append_connections.open(caller);
        // Reads ahead of the core, so that a closed connection is noticed even if its requests wait for the disk.
        let (requests, received) = mpsc::channel(APPENDS_MAX);
        let received = stream::unfold(received, |mut received| async { Some((received.recv().await?, received)) });
        let answers = self.raft.stream_append(received).then(|answer| async {
            self.wait_while_disk_hangs().await;
            // The leader sends its next heartbeat only after the response, which may have waited for the disk.
            if matches!(answer, Ok(Ok(_))) {
                self.lease.renew();
            }
            answer
        });
        let receiving = self.receive_appends(caller, reader, requests);
        let answering = send_answers(writer, Box::pin(answers));
        let ended = tokio::select! {
            ended = receiving => ended,
            ended = answering => ended,
        };
        log_end(Lane::Append, ended);
    }

    /// The core responds to heartbeats even if it can store nothing. The leader would then count on this node when it changes the
    /// members, or restarts another node for an upgrade.
    async fn wait_while_disk_hangs(&self) {
        while self.log.sync_times().pending > Some(SILENT_AFTER) {
            sleep(SYNC_CHECK_INTERVAL).await;
        }
    }

    /// Returns only on an error.
    async fn receive_appends(&self, caller: u64, mut reader: FrameReader, requests: Appends) -> Result<(), FrameError> {
        loop {
            let frame = reader.receive_raw().await?;
            let malformed = |reason| FrameError::Malformed { reason };
            let request = append::decode_request(&frame).map_err(|error| malformed(error.to_string()))?;
            let vote = convert::vote_to_store(request.vote);
            check_sender(caller, vote).map_err(malformed)?;
            self.meter.appends_received.increment();
            if !self.leadership.is_outdated(vote.term) {
                self.leadership.record_append(caller);
                self.lease.renew();
            }
            if requests.send(request).await.is_err() {
                // The core takes no more requests; the last answer is still being sent.
                std::future::pending::<()>().await;
            }
        }
    }

    async fn serve_votes(&self, caller: u64, reader: FrameReader, writer: FrameWriter) {
        let handler = |request: Bytes| {
            let votes = Arc::clone(&self.votes);
            async move { wire::encode(&votes.answer(caller, &request).await) }
        };
        if let Err(error) = answer(reader, writer, VOTES_MAX, handler).await {
            tracing::debug!(%error, "vote lane closed");
        }
    }

    async fn serve_forwards(&self, caller: u64, reader: FrameReader, writer: FrameWriter) {
        let handler = |request: Bytes| {
            let forward = Arc::clone(&self.forward);
            async move { forward.answer(caller, request).await }
        };
        if let Err(error) = answer(reader, writer, FORWARDS_MAX, handler).await {
            tracing::debug!(%error, "forward lane closed");
        }
    }
}

/// The id of the calling node; 0, which no node has, if it gave none.
fn caller(hello: &Hello) -> u64 {
    hello.from.map_or(0, |caller| caller.id)
}

/// Refuses a vote that names a candidate or leader other than the calling node.
pub(crate) fn check_sender(caller: u64, vote: log::Vote) -> Result<(), String> {
    match vote.leader {
        0 => Err(format!("authority node {caller} sent a vote without a candidate")),
        leader if leader == caller => Ok(()),
        other => Err(format!("authority node {caller} sent a vote of authority node {other}")),
    }
}

type Appends = mpsc::Sender<openraft::raft::AppendEntriesRequest<TypeConfig>>;

/// Answers that are ready at the same time share a write.
async fn send_answers<S, E>(mut writer: FrameWriter, answers: S) -> Result<(), FrameError>
where
    S: futures_util::Stream<Item = Result<openraft::raft::AppendResult<TypeConfig>, E>> + Unpin,
{
    let mut answers = answers.fuse();
    while let Some(first) = answers.next().await {
        let mut next = Some(first);
        while let Some(Ok(answer)) = next {
            writer.feed_raw(append::encode_answer(&answer))?;
            next = answers.next().now_or_never().flatten();
        }
        writer.flush().await?;
    }
    writer.close().await
}

fn log_end(lane: Lane, ended: Result<(), FrameError>) {
    match ended {
        Ok(()) | Err(FrameError::Closed) => {}
        Err(error) => tracing::debug!(?lane, %error, "lane closed"),
    }
}
