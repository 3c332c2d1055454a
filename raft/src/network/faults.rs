//! Fault injection for the Raft core's appends and snapshots in simulations. These lanes do not use single calls; votes and
//! forwarded requests go through [`bursar_net::Caller`], which injects faults itself.
//!
//! A lost append or answer ends its stream, and the core starts a new one. A repeated append arrives again after later ones.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bursar_net::fault_injector::{CallOutcome, call_outcome};
use bursar_storage::log::Member;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    alias::{SnapshotOf, VoteOf},
    base::{BoxFuture, BoxStream},
    error::{NetworkError, RPCError, ReplicationClosed, StreamingError},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
        VoteResponse,
    },
};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    network::{Network, PeerClient},
    state_machine::snapshot::SnapshotData,
    types::TypeConfig,
};

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;
type Append = AppendEntriesRequest<TypeConfig>;
type Answered = RpcResult<AppendResult<TypeConfig>>;

/// Creates clients with fault injection.
pub(crate) struct FaultyNetwork(pub(crate) Network);

impl RaftNetworkFactory<TypeConfig> for FaultyNetwork {
    type Network = FaultyClient;

    async fn new_client(&mut self, target: u64, node: &Member) -> FaultyClient {
        FaultyClient(self.0.new_client(target, node).await)
    }
}

/// Client of one node with fault injection.
pub(crate) struct FaultyClient(PeerClient);

impl RaftNetworkV2<TypeConfig> for FaultyClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(&mut self, request: Append, option: RPCOption) -> RpcResult<AppendResult<TypeConfig>> {
        self.0.append_entries(request, option).await
    }

    fn stream_append<'s, S>(&'s mut self, input: S, option: RPCOption) -> BoxFuture<'s, RpcResult<BoxStream<'s, Answered>>>
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        let expected = Expected::default();
        let requests = faults(input, expected.clone());
        Box::pin(async move {
            let answers = self.0.stream_append(Box::pin(requests), option).await?;
            Ok(Box::pin(delivered(answers, expected)) as BoxStream<'s, Answered>)
        })
    }

    async fn vote(&mut self, request: VoteRequest<TypeConfig>, option: RPCOption) -> RpcResult<VoteResponse<TypeConfig>> {
        self.0.vote(request, option).await
    }

    async fn pre_vote(&mut self, request: VoteRequest<TypeConfig>, option: RPCOption) -> RpcResult<VoteResponse<TypeConfig>> {
        self.0.pre_vote(request, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let outcome = call_outcome();
        match outcome {
            CallOutcome::Lost => return Err(lost().into()),
            CallOutcome::Late { by } => sleep(by).await,
            CallOutcome::Carried | CallOutcome::Unanswered | CallOutcome::Repeated { .. } => {}
        }
        let answered = self.0.full_snapshot(vote, snapshot, cancel, option).await;
        if outcome == CallOutcome::Unanswered { answered.and(Err(lost().into())) } else { answered }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        self.0.transfer_leader(request, option).await
    }
}

fn lost() -> NetworkError<TypeConfig> {
    NetworkError::from_string("injected fault: the call was lost")
}

/// What to do with the answers to the requests that were sent, in order.
#[derive(Clone, Default)]
struct Expected(Arc<Mutex<VecDeque<AnswerAction>>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnswerAction {
    /// Pass it to the caller.
    Deliver,
    /// Drop it: it is the second answer to a repeated request.
    Discard,
    /// End the stream with an error.
    Broken,
}

impl Expected {
    fn push(&self, action: AnswerAction) {
        self.queue().push_back(action);
    }

    fn pop(&self) -> Option<AnswerAction> {
        self.queue().pop_front()
    }

    fn queue(&self) -> MutexGuard<'_, VecDeque<AnswerAction>> {
        // Each operation leaves the queue consistent, even if the lock is poisoned.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Maximum number of pending repetitions. Further requests are delivered once.
const REPETITIONS_MAX: usize = 8;

/// Requests as they arrive at the other node.
struct FaultyRequests<S> {
    requests: S,
    expected: Expected,
    /// Requests to deliver a second time, and when; ordered by time.
    repetitions: VecDeque<(Append, Instant)>,
    broken: bool,
}

fn faults<S: Stream<Item = Append> + Unpin>(requests: S, expected: Expected) -> impl Stream<Item = Append> {
    let faults = FaultyRequests { requests, expected, repetitions: VecDeque::new(), broken: false };
    stream::unfold(faults, |mut faults| async { Some((faults.next().await?, faults)) })
}

impl<S: Stream<Item = Append> + Unpin> FaultyRequests<S> {
    async fn next(&mut self) -> Option<Append> {
        if self.broken {
            return None;
        }
        let due = self.repetitions.front().map(|(_, due)| *due);
        let request = tokio::select! {
            biased;
            () = async { sleep_until(due.expect("checked by the branch condition")).await }, if due.is_some() => None,
            request = self.requests.next() => Some(request?),
        };
        let Some(request) = request else {
            self.expected.push(AnswerAction::Discard);
            return self.repetitions.pop_front().map(|(request, _)| request);
        };
        match call_outcome() {
            CallOutcome::Carried => {}
            CallOutcome::Lost => {
                self.broken = true;
                self.expected.push(AnswerAction::Broken);
                return None;
            }
            CallOutcome::Unanswered => {
                self.broken = true;
                self.expected.push(AnswerAction::Broken);
                return Some(request);
            }
            CallOutcome::Repeated { after } => self.repeat(request.clone(), Instant::now() + after),
            CallOutcome::Late { by } => sleep(by).await,
        }
        self.expected.push(AnswerAction::Deliver);
        Some(request)
    }

    fn repeat(&mut self, request: Append, due: Instant) {
        if self.repetitions.len() < REPETITIONS_MAX {
            let index = self.repetitions.partition_point(|(_, others)| *others <= due);
            self.repetitions.insert(index, (request, due));
        }
    }
}

/// The answers that are delivered to the caller.
fn delivered<'s>(answers: BoxStream<'s, Answered>, expected: Expected) -> impl Stream<Item = Answered> + Send + 's {
    stream::unfold(Some((answers, expected)), |open| {
        async move {
            let (mut answers, expected) = open?;
            loop {
                let answer = answers.next().await;
                return match (answer, expected.pop()) {
                    // A refusal is the last answer and ends the stream in any case.
                    (Some(Ok(Ok(_))), Some(AnswerAction::Discard)) => continue,
                    (_, Some(AnswerAction::Discard | AnswerAction::Broken)) => Some((Err(lost().into()), None)),
                    (Some(answer), _) => Some((answer, Some((answers, expected)))),
                    (None, _) => None,
                };
            }
        }
        .boxed()
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

    use std::time::Duration;

    use bursar_net::{
        fault_injector::{FaultInjector, PointOutcome},
        tasks::Group,
    };
    use bursar_storage::log::{LogPosition, Vote};

    use super::*;
    use crate::convert;

    /// Injects the next fault into each call.
    #[derive(Debug)]
    struct InjectedOutcomes(Mutex<VecDeque<CallOutcome>>);

    impl FaultInjector for InjectedOutcomes {
        fn passes(&self, _point: &'static str, _numbers: &[u64]) -> PointOutcome {
            PointOutcome::GoesOn
        }

        fn call_outcome(&self) -> CallOutcome {
            self.0.lock().unwrap().pop_front().unwrap_or(CallOutcome::Carried)
        }
    }

    fn request(index: u64) -> Append {
        AppendEntriesRequest {
            vote: convert::vote(Vote { term: 1, leader: 1, committed: true }),
            prev_log_id: Some(convert::log_id(LogPosition { term: 1, index })),
            entries: Vec::new(),
            leader_commit: None,
        }
    }

    /// Sends three requests, one per second, with these faults. See [`send_all`].
    async fn send_three(outcomes: impl IntoIterator<Item = CallOutcome>) -> (Vec<u64>, Vec<Option<u64>>) {
        send_all(3, outcomes).await
    }

    /// Sends `count` requests, one per second, with these faults, to a server that answers each with its index. Returns which
    /// requests arrived, and the answers; `None` where the stream ended with an error.
    async fn send_all(count: u64, outcomes: impl IntoIterator<Item = CallOutcome>) -> (Vec<u64>, Vec<Option<u64>>) {
        let fault_injector = Arc::new(InjectedOutcomes(Mutex::new(outcomes.into_iter().collect())));
        let sending = async move {
            let requests = Box::pin(stream::iter(1..=count).then(|index| async move {
                sleep(Duration::from_secs(1)).await;
                request(index)
            }));
            let (expected, arrived) = (Expected::default(), Arc::new(Mutex::new(Vec::new())));
            let recorded = Arc::clone(&arrived);
            let answers = Box::pin(faults(requests, expected.clone())).map(move |request| {
                recorded.lock().unwrap().push(request.prev_log_id.unwrap().index);
                Ok(Ok(request.prev_log_id))
            });
            let delivered = delivered(Box::pin(answers), expected).map(|answer| Some(answer.ok()?.ok()??.index)).collect().await;
            let arrived = arrived.lock().unwrap().clone();
            (arrived, delivered)
        };
        Group::with_fault_injector("process", fault_injector).spawn(sending).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn injected_append_faults_take_effect() {
        let all = || vec![Some(1), Some(2), Some(3)];
        assert_eq!(send_three([]).await, (vec![1, 2, 3], all()));
        assert_eq!(send_three([CallOutcome::Carried, CallOutcome::Lost]).await, (vec![1], vec![Some(1), None]));
        assert_eq!(send_three([CallOutcome::Carried, CallOutcome::Unanswered]).await, (vec![1, 2], vec![Some(1), None]));
        let after = Duration::from_millis(1_500);
        assert_eq!(send_three([CallOutcome::Repeated { after }]).await, (vec![1, 2, 1, 3], all()));
        let late = Duration::from_secs(60);
        assert_eq!(send_three([CallOutcome::Late { by: late }]).await, (vec![1, 2, 3], all()));
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_appends_arrive_when_they_are_due() {
        let after = |after_ms| CallOutcome::Repeated { after: Duration::from_millis(after_ms) };
        let (arrived, delivered) = send_three([after(1_900), after(500)]).await;
        assert_eq!((arrived, delivered), (vec![1, 2, 2, 1, 3], vec![Some(1), Some(2), Some(3)]));

        // All repetitions are due just before the last request is sent, one more than the limit.
        let kept = REPETITIONS_MAX as u64;
        let due_ms = (kept + 2) * 1_000 - 500;
        let (arrived, _) = send_all(kept + 2, (1..=kept + 1).map(|index| after(due_ms - index * 1_000 + index))).await;
        let expected: Vec<_> = (1..=kept + 1).chain(1..=kept).chain([kept + 2]).collect();
        assert_eq!(arrived, expected);
    }
}
