//! Client side of openraft's calls to other nodes.
//!
//! Each kind of call has its own lane, so that it does not wait behind slower ones: replication streams and heartbeats use
//! separate append connections, all elections share one connection, and each snapshot has its own.

pub(crate) mod address_override;
pub(crate) mod admission;
pub(crate) mod append_client;
pub(crate) mod append_connections;
#[cfg(feature = "simulation")]
pub(crate) mod faults;
pub(crate) mod forward;
pub(crate) mod forward_batches;
pub(crate) mod lanes;
pub(crate) mod peers;
pub(crate) mod snapshot_receiver;
pub(crate) mod snapshot_sender;
pub(crate) mod vote_server;
pub(crate) mod wire;

use std::sync::{Arc, Mutex, PoisonError};

use bursar_net::{Blocking, Lane};
use bursar_storage::log::Member;
use futures_util::{Stream, StreamExt, stream};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    alias::{SnapshotOf, VoteOf},
    base::{BoxFuture, BoxStream},
    error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
        VoteResponse,
    },
};
use tokio::time::Instant;

use crate::{
    counters::Meter,
    log::retention::SnapshotsInFlight,
    network::{
        append_client::AppendClient,
        peers::{PeerCallError, Peers},
        snapshot_sender::SnapshotSender,
        wire::vote::{VoteLaneRequest, VoteLaneResponse},
    },
    state_machine::snapshot::SnapshotData,
    stop::StopSignal,
    timing::Timing,
    types::TypeConfig,
};

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

/// Creates clients for openraft.
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    pub(crate) blocking: Arc<dyn Blocking>,
    pub(crate) meter: Arc<Meter>,
    pub(crate) stop: StopSignal,
    pub(crate) timing: Timing,
    pub(crate) snapshots: SnapshotsInFlight,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &Member) -> PeerClient {
        self.peers.add_member(target, node);
        PeerClient {
            id: target,
            append: Mutex::new(AppendClient::new(&self.peers, target, self.timing.clone())),
            peers: Arc::clone(&self.peers),
            blocking: Arc::clone(&self.blocking),
            meter: Arc::clone(&self.meter),
            stop: self.stop.clone(),
            snapshots: self.snapshots.clone(),
        }
    }
}

/// Client of one node. Each client has its own append connection, which is opened on first use.
pub(crate) struct PeerClient {
    id: u64,
    /// Never locked: openraft requires a client that can be shared, but uses it exclusively.
    append: Mutex<AppendClient>,
    peers: Arc<Peers>,
    blocking: Arc<dyn Blocking>,
    meter: Arc<Meter>,
    stop: StopSignal,
    snapshots: SnapshotsInFlight,
}

impl PeerClient {
    async fn call(&self, request: VoteLaneRequest, option: &RPCOption) -> RpcResult<VoteLaneResponse> {
        let deadline = Instant::now() + option.soft_ttl();
        let answer = self.peers.call(self.id, Lane::Vote, wire::encode(&request), deadline).await;
        let answer = answer.map_err(|error| match error {
            PeerCallError::NotSent(_) => RPCError::Unreachable(Unreachable::new(&error)),
            PeerCallError::Unknown(_) => RPCError::Network(NetworkError::new(&error)),
        })?;
        match wire::decode(&answer).map_err(|error| NetworkError::new(&error))? {
            VoteLaneResponse::Stopped { detail } => Err(Unreachable::from_string(detail).into()),
            answer => Ok(answer),
        }
    }
}

fn unexpected_answer() -> RPCError<TypeConfig> {
    NetworkError::from_string("the node answered a different kind of request").into()
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    /// Sends one request as a stream of one. openraft itself only uses streams.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        let mut answers = self.stream_append(stream::iter([request]), option).await?;
        let closed = || Err(NetworkError::from_string("the connection closed without an answer").into());
        answers.next().await.unwrap_or_else(closed)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let append = self.append.get_mut().unwrap_or_else(PoisonError::into_inner);
        Box::pin(append.stream(input, option.soft_ttl()))
    }

    async fn vote(&mut self, request: VoteRequest<TypeConfig>, option: RPCOption) -> RpcResult<VoteResponse<TypeConfig>> {
        let answer = self.call(VoteLaneRequest::Vote(request.into()), &option).await?;
        answer.into_vote_response().ok_or_else(unexpected_answer)
    }

    async fn pre_vote(&mut self, request: VoteRequest<TypeConfig>, option: RPCOption) -> RpcResult<VoteResponse<TypeConfig>> {
        let answer = self.call(VoteLaneRequest::PreVote(request.into()), &option).await?;
        answer.into_vote_response().ok_or_else(unexpected_answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let SnapshotData::Stored(checkpoint) = snapshot.snapshot else {
            return Err(ReplicationClosed::new("cannot send a snapshot that is still being received").into());
        };
        let _in_flight = snapshot.meta.last_log_id.map(|last| self.snapshots.begin(last.index));
        let Self { id, peers, blocking, meter, stop, .. } = self;
        let sender = SnapshotSender { peers, id: *id, blocking, meter, stop };
        tokio::select! {
            sent = sender.send(vote, checkpoint) => sent,
            closed = cancel => Err(closed.into()),
            () = tokio::time::sleep(option.hard_ttl()) => {
                Err(NetworkError::from_string("sending the snapshot timed out").into())
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        let answer = self.call(VoteLaneRequest::TransferLeader(request.into()), &option).await?;
        answer.into_transfer_response().ok_or_else(unexpected_answer)
    }
}
