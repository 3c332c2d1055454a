//! Handle to a running authority node: start, status, shutdown, and the services for its peers. Requests to the cluster (submit,
//! read, leadership transfer) are in [`requests`].

pub(crate) mod backoff;
mod checkpoints;
mod elections;
pub(crate) mod floor;
mod indexing;
pub(crate) mod leadership;
pub(crate) mod lease;
pub(crate) mod monitor;
pub(crate) mod readiness;
mod requests;
mod roles;
pub(crate) mod search;
pub(crate) mod status;
pub(crate) mod tasks;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError, atomic::AtomicBool},
    time::Duration,
};

use bursar_domain::{AuthorityNodeId, Cursor, LedgerTime, Revision, State};
use bursar_macros::boxed;
use bursar_net::{Admission, Blocking, LaneHandler, TaskSet};
use bursar_storage::{
    StorageError,
    ledger::{Ledger, Recovered, StateAtError, StoredRecord},
    log::{Member, RaftLog},
};
use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use openraft::error::{InitializeError, RaftError};
use tokio::{sync::watch, time::Instant};

use crate::{
    activity::Minute,
    config::{NodeConfig, Parts},
    counters::{Counters, Meter},
    error::StartError,
    leader::{
        batcher::ProposalBatcher, clock_duty::ClockMonitor, duty, ledger_clock::LedgerClock, limiter::SubmissionLimiter,
        membership::MembershipReconciler, proposer::Proposer, read_index::ReadIndex, removal::RemovalCheck,
        responses::ResponseCheck, succession::Succession, transfer::LeadershipTransfer,
    },
    log::{
        repair::LogRepair,
        retention::{self, SnapshotsInFlight},
        store::{LogStore, durably},
    },
    network::{
        Network,
        admission::MemberAdmission,
        append_connections::AppendConnections,
        forward::{ForwardServer, Forwarder},
        forward_batches::{ForwardBatcher, ForwardQueue},
        lanes::Lanes,
        peers::Peers,
        snapshot_receiver::{SnapshotReceiver, TransferLock},
        vote_server::VoteServer,
    },
    node::{
        elections::Elections,
        leadership::{Leader, Leadership},
        lease::Lease,
        monitor::Monitor,
        readiness::{Readiness, ReadinessCheck, ReadinessResult},
        status::{NodeStatus, node_status},
    },
    offline::StoppedNode,
    state_machine::{StateMachine, published::PublishedState},
    stop::{StopReason, StopSignal},
    timing::Timing,
    types::Raft,
};

pub use requests::Consistency;

/// A running node. Clones share it. It runs until [`Node::shutdown`] or [`Node::give_up`], even if all handles are dropped.
#[derive(Clone)]
pub struct Node(Arc<Inner>);

struct Inner {
    config: NodeConfig,
    raft: Raft,
    leadership: Leadership,
    published: Arc<PublishedState>,
    log: RaftLog,
    ledger: Ledger,
    blocking: Arc<dyn Blocking>,
    /// Limits the submissions that this node has accepted, whether they wait here or on the leader.
    submission_limiter: SubmissionLimiter,
    proposer: Arc<Proposer>,
    forwarder: Forwarder,
    forward_queue: ForwardQueue,
    /// Answers requests forwarded by other nodes and, while this node leads, its own relayed messages.
    forward: Arc<ForwardServer>,
    reads: Arc<ReadIndex>,
    transfer: Arc<LeadershipTransfer>,
    lanes: Arc<Lanes>,
    meter: Arc<Meter>,
    stop: StopSignal,
    readiness: watch::Receiver<ReadinessResult>,
    tasks: Mutex<TaskSet<()>>,
    ledger_clock: Arc<LedgerClock>,
    timing: Timing,
    monitor: Arc<Monitor>,
}

impl Node {
    /// Starts the Raft core on the stored log and ledger. Returns after all committed entries were applied.
    ///
    /// # Errors
    /// Invalid configuration; failed or damaged storage; a stored level that this program does not support.
    #[boxed]
    pub async fn start(config: NodeConfig, parts: Parts) -> Result<Node, StartError> {
        let Parts { wall_clock, blocking, log, ledger, recovered, dialer, relayed } = parts;
        let (id, stop) = (config.id.0, StopSignal::default());
        StopReason::check_level(recovered.state.level(), config.supported).map_err(StartError::Outdated)?;
        let core_config = Arc::new(config.openraft(dialer.me.cluster.to_string(), dialer.frame_bytes_max)?);
        let vote = log.vote().unwrap_or_default();
        bursar_net::point!("vote.loaded", vote.term, vote.leader, u64::from(vote.committed));
        sync_stores(&log, &ledger, &blocking).await?;
        let state_machine = StateMachine::new(ledger.clone(), recovered, config.supported, Arc::clone(&blocking), stop.clone());
        let (published, meter) = (state_machine.published(), state_machine.meter());
        let peers = Peers::new(dialer, Arc::clone(&published), Arc::clone(&meter), stop.clone(), config.overrides.clone());
        for (member, described) in &config.introduced {
            peers.add_member(member.0, described);
        }
        let timing = Timing::of(&config);
        let snapshots = SnapshotsInFlight::default();
        let network = Network {
            peers: Arc::clone(&peers),
            blocking: Arc::clone(&blocking),
            meter: Arc::clone(&meter),
            stop: stop.clone(),
            timing: timing.clone(),
            snapshots: snapshots.clone(),
        };
        #[cfg(feature = "simulation")]
        let network = crate::network::faults::FaultyNetwork(network);
        let mut log_store = LogStore::new(id, log.clone(), stop.clone());
        let state_machine = state_machine.reading_from(log_store.defer_reads());
        let started = async {
            let raft = Raft::new(id, core_config, network, log_store, state_machine).await?;
            // The initial metrics have an empty membership. The core replaces them before it handles its first request.
            raft.with_raft_state(|_| ()).await?;
            Ok::<_, RaftError<_, _>>(raft)
        };
        let raft = started.await.map_err(|error| match stop.reason() {
            Some(reason @ StopReason::Outdated { .. }) => StartError::Outdated(reason),
            Some(reason) => StartError::Core(reason.to_string()),
            None => StartError::Core(error.to_string()),
        })?;

        let leadership = Leadership::new(id, &raft, timing.clone());
        let (lease, repair) = (Lease::new(&raft, timing.clone()), LogRepair::of(&log));
        let monitor = Arc::new(Monitor::new(&config, timing.clone(), log.clone()));
        let ledger_clock = Arc::new(LedgerClock::new(Arc::clone(&wall_clock), Arc::clone(&published), leadership.clone()));
        let (proposer, batcher) = Proposer::new(raft.clone(), Arc::clone(&ledger_clock), Arc::clone(&meter), config.limits);
        let proposer = Arc::new(proposer);
        let reads = Arc::new(ReadIndex::new(&timing, &raft, &leadership, &peers, &meter));
        let transfer = Arc::new(LeadershipTransfer {
            id,
            raft: raft.clone(),
            leadership: leadership.clone(),
            timing: timing.clone(),
            meter: Arc::clone(&meter),
        });
        let forward = Arc::new(ForwardServer {
            proposer: Arc::clone(&proposer),
            reads: Arc::clone(&reads),
            transfer: Arc::clone(&transfer),
            leadership: leadership.clone(),
            wall_clock,
            relayed,
            removals: RemovalCheck {
                leadership: leadership.clone(),
                reads: Arc::clone(&reads),
                published: Arc::clone(&published),
                timing: timing.clone(),
            },
            responses: ResponseCheck { leadership: leadership.clone(), reads: Arc::clone(&reads), timing: timing.clone() },
            monitor: Arc::clone(&monitor),
            meter: Arc::clone(&meter),
        });
        let lanes = Arc::new(Lanes {
            log: log.clone(),
            raft: raft.clone(),
            forward: Arc::clone(&forward),
            votes: Arc::new(VoteServer {
                id,
                raft: raft.clone(),
                log: log.clone(),
                lease: lease.clone(),
                repair: repair.clone(),
                meter: Arc::clone(&meter),
            }),
            lease,
            repair,
            snapshots: SnapshotReceiver {
                raft: raft.clone(),
                ledger: ledger.clone(),
                blocking: Arc::clone(&blocking),
                meter: Arc::clone(&meter),
                stop: stop.clone(),
                transfer_lock: TransferLock::default(),
            },
            published: Arc::clone(&published),
            leadership: leadership.clone(),
            append_connections: AppendConnections::default(),
            meter: Arc::clone(&meter),
        });
        let (readiness_results, readiness) = watch::channel(ReadinessResult::initial());
        let forwarder = Forwarder { peers, meter: Arc::clone(&meter) };
        let (forward_queue, forward_batcher) = ForwardQueue::new(forwarder.clone(), Arc::clone(&published));
        let clock = Arc::new(ClockMonitor {
            id,
            leadership: leadership.clone(),
            forwarder: forwarder.clone(),
            transfer: Arc::clone(&transfer),
            clock: Arc::clone(&ledger_clock),
            heartbeat_timeout: config.heartbeat_timeout(),
            slow_nodes: Mutex::default(),
            is_ahead: AtomicBool::default(),
        });
        let node = Node(Arc::new(Inner {
            submission_limiter: SubmissionLimiter::new(config.limits, Arc::clone(&meter)),
            forwarder,
            forward_queue,
            forward,
            config,
            raft,
            leadership,
            published,
            log,
            ledger,
            blocking,
            proposer,
            reads,
            transfer,
            lanes,
            meter,
            stop,
            readiness,
            tasks: Mutex::default(),
            ledger_clock,
            timing,
            monitor,
        }));
        node.start_tasks(readiness_results, batcher, forward_batcher, clock, snapshots);
        Ok(node)
    }

    fn start_tasks(
        &self,
        readiness_results: watch::Sender<ReadinessResult>,
        batcher: ProposalBatcher,
        forward_batcher: ForwardBatcher,
        clock: Arc<ClockMonitor>,
        snapshots: SnapshotsInFlight,
    ) {
        let inner = &*self.0;
        let Inner { config, raft, leadership, published, log, ledger, stop, timing, lanes, .. } = inner;
        let membership = MembershipReconciler {
            raft: raft.clone(),
            leadership: leadership.clone(),
            proposer: Arc::clone(&inner.proposer),
            transfer: Arc::clone(&inner.transfer),
            reads: Arc::clone(&inner.reads),
            published: Arc::clone(published),
            timing: timing.clone(),
        };
        let readiness = ReadinessCheck {
            reads: Arc::clone(&inner.reads),
            published: Arc::clone(published),
            timing: timing.clone(),
            results: readiness_results,
        };
        let succession = Succession {
            leadership: leadership.clone(),
            monitor: Arc::clone(&inner.monitor),
            transfer: Arc::clone(&inner.transfer),
            published: Arc::clone(published),
            clock: Arc::clone(&inner.ledger_clock),
        };
        let mut tasks = inner.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        let mut spawn = |task, work: BoxFuture<'static, ()>| {
            tasks.spawn(tasks::watched(task, stop.clone(), work));
        };
        spawn("readiness check", Box::pin(readiness.run()));
        spawn("proposal batcher", Box::pin(batcher.run()));
        spawn("forward batcher", Box::pin(forward_batcher.run()));
        spawn("core watcher", Box::pin(tasks::watch_core(leadership.clone(), stop.clone())));
        spawn("log watcher", Box::pin(tasks::watch_log(log.clone(), stop.clone())));
        spawn("monitor", Box::pin(self.clone().monitor()));
        let peers = &inner.forwarder.peers;
        let repair = lanes.repair.clone().run(raft.clone(), leadership.clone(), Arc::clone(peers), Arc::clone(&inner.blocking));
        spawn("log repair", Box::pin(repair));
        let elections = Elections {
            id: config.id.0,
            raft: raft.clone(),
            leadership: leadership.clone(),
            lease: lanes.lease.clone(),
            timing: timing.clone(),
            peers: Arc::clone(peers),
            connections: lanes.append_connections.clone(),
            published: Arc::clone(published),
            log: log.clone(),
            repair: lanes.repair.clone(),
        };
        spawn("elections", Box::pin(elections.run()));
        let distance = checkpoints::Distance { changes: config.checkpoint_every, bytes: config.checkpoint_bytes };
        let checkpoints = checkpoints::write_when_due(raft.clone(), ledger.clone(), Arc::clone(published), distance);
        spawn("checkpoint writer", Box::pin(checkpoints));
        let purging = retention::purge(raft.clone(), Arc::clone(published), snapshots, config.log_kept);
        spawn("log purge", Box::pin(purging));
        spawn("journal floor", Box::pin(floor::follow(self.clone())));
        spawn("journal index", Box::pin(indexing::follow(self.clone())));
        spawn("removal watcher", Box::pin(tasks::stop_when_removed(config.id, Arc::clone(published), stop.clone())));
        spawn("announcement", Box::pin(tasks::announce(self.clone(), Arc::clone(published), config.facts.clone())));
        spawn("membership check", Box::pin(tasks::check_membership(self.clone(), config.facts.clone())));
        let follower_clock = Arc::clone(&clock);
        spawn("clock comparison", Box::pin(async move { follower_clock.run_as_follower().await }));
        spawn("leadership", Box::pin(duty::run(membership, clock, succession, leadership.clone(), Arc::clone(published))));
    }

    async fn monitor(self) {
        let Inner { monitor, leadership, forwarder, published, lanes, meter, .. } = &*self.0;
        tokio::join!(
            monitor.probe_others(leadership, forwarder, published),
            monitor.watch_progress(leadership, published, &lanes.repair, meter),
            monitor.watch_elections(leadership, meter),
        );
    }

    /// Initialises a cluster with this node as its only member. The caller must then submit the command that founds the cluster
    /// in the ledger.
    ///
    /// # Errors
    /// [`StartError::NotEmpty`] if the log is not empty.
    #[boxed]
    pub async fn found(&self) -> Result<(), StartError> {
        let Inner { config, raft, .. } = &*self.0;
        let facts = &config.facts;
        let member =
            Member { store_id: facts.store, peer_address: facts.peer_address.clone(), api_address: facts.api_address.clone() };
        let members = BTreeMap::from([(config.id.0, member)]);
        raft.initialize(members).await.map_err(|error| match error {
            RaftError::APIError(InitializeError::NotAllowed(_)) => StartError::NotEmpty,
            error => StartError::Core(error.to_string()),
        })
    }

    /// Sends a request without side effects to every other node. If one of them refuses this node permanently, this node stops.
    /// Returns whether one of them leads.
    pub(crate) async fn ping_others(&self, deadline: Instant) -> bool {
        // In parallel, so that an unresponsive node does not delay the others.
        join_all(self.others().into_iter().map(|id| self.0.forwarder.ping(id, deadline))).await.contains(&true)
    }

    /// The latest applied state, without waiting. It can be stale, for instance while the node recovers.
    pub fn latest(&self) -> Arc<State> {
        self.0.published.state()
    }

    /// Notifies of each new revision of this node's state. Revisions never decrease.
    pub fn revisions(&self) -> watch::Receiver<Revision> {
        self.0.published.revisions()
    }

    /// Waits until `find` returns something for this node's newest state. Returns `None` if the node has stopped.
    ///
    /// For background tasks: under constant writes it skips states, because waking for each batch slows the writes down.
    pub async fn wait_for_state<T>(&self, mut find: impl FnMut(&State) -> Option<T>) -> Option<T> {
        const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);
        let mut revisions = self.revisions();
        loop {
            revisions.mark_unchanged();
            let next_check = Instant::now() + CHECK_INTERVAL_MIN;
            let found = find(&self.latest());
            if found.is_some() {
                return found;
            }
            revisions.changed().await.ok()?;
            tokio::time::sleep_until(next_check).await;
        }
    }

    /// Reads journal records after `after` up to and including `upto`, in order: about `bytes_max` bytes, and at least one record
    /// if there is one. Runs on the blocking pool.
    ///
    /// # Errors
    /// Failed or damaged storage, which also stops the node.
    pub async fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<StoredRecord>, StorageError> {
        let Inner { blocking, ledger, stop, .. } = &*self.0;
        let ledger = ledger.clone();
        match blocking.run(move || ledger.records(after, upto, bytes_max)).await {
            Ok(read) => read.inspect_err(|error| stop.stop(StopReason::Storage(error.clone()))),
            Err(lost) => Err(StorageError::io("read the journal", lost)),
        }
    }

    /// Reconstructs the state at a past revision, on the blocking pool; see [`Ledger::state_at`].
    ///
    /// # Errors
    /// A revision below the floor of this node's journal or beyond its head; failed or damaged storage, which also stops the
    /// node.
    pub async fn state_at(&self, revision: Revision) -> Result<State, StateAtError> {
        let Inner { blocking, ledger, stop, .. } = &*self.0;
        let ledger = ledger.clone();
        let state = blocking.run(move || ledger.state_at(revision)).await;
        let state = state.map_err(|lost| StorageError::io("reconstruct a past state", lost))?;
        state.inspect_err(|error| {
            if let StateAtError::Storage(error) = error {
                stop.stop(StopReason::Storage(error.clone()));
            }
        })
    }

    /// The last event that this node has, including those in entries that it does not know to be committed. After a crash, its
    /// state can be far behind that. Runs on the blocking pool.
    ///
    /// # Errors
    /// Failed or damaged storage; an entry that this program cannot apply.
    #[boxed]
    pub async fn end_of_history(&self) -> Result<Cursor, StopReason> {
        let (log, ledger, supported) = (self.0.log.clone(), self.0.ledger.clone(), self.0.config.supported);
        let applied = ledger.applied();
        let failed = |cause: &dyn fmt::Display| StopReason::Storage(StorageError::io("replay the log", cause));
        let state = self.state_at(applied.revision).await.map_err(|error| failed(&error))?;
        let replay =
            move || StoppedNode::open(log, ledger, Recovered { state, applied }, supported).map(|node| node.state().cursor());
        self.0.blocking.run(replay).await.map_err(|lost| failed(&lost))?
    }

    /// The current time by the quorum's clocks and by the ledger. Deadlines in the ledger are compared with ledger time.
    pub fn time(&self) -> LedgerTime {
        self.0.ledger_clock.time()
    }

    /// Whether the [time](Self::time) was compared with the clocks of a quorum.
    pub fn is_time_confirmed(&self) -> bool {
        self.0.ledger_clock.is_confirmed()
    }

    /// While this node leads: how far the clocks of the other voters were ahead of its own in the last comparison, in
    /// milliseconds. Voters that did not answer are missing.
    pub fn clocks_ahead_ms(&self) -> BTreeMap<AuthorityNodeId, i64> {
        self.0.ledger_clock.others_ahead_ms.borrow().clone()
    }

    /// The current leader, as far as this node knows.
    pub fn leader(&self) -> Option<AuthorityNodeId> {
        match self.0.leadership.leader() {
            Leader::Own => Some(self.id()),
            Leader::Other(leader) => Some(AuthorityNodeId(leader)),
            Leader::Unknown => None,
        }
    }

    /// Waits until this node leads and returns its term. Never returns if the core has stopped.
    pub async fn wait_for_leadership(&self) -> u64 {
        self.0.leadership.wait_for_leadership().await
    }

    /// Waits until this node no longer leads in `term`. Never returns if the core has stopped.
    pub async fn wait_for_leadership_loss(&self, term: u64) {
        self.0.leadership.wait_for_leadership_loss(term).await;
    }

    pub fn journal(&self) -> &Ledger {
        &self.0.ledger
    }

    pub fn id(&self) -> AuthorityNodeId {
        self.0.config.id
    }

    /// Status of this node and, on the leader, of its peers.
    pub fn status(&self) -> NodeStatus {
        let Inner { leadership, published, readiness, log, monitor, .. } = &*self.0;
        node_status(&leadership.metrics(), leadership, published, *readiness.borrow(), log.counters(), monitor.observations())
    }

    /// [`NodeStatus::confirmed`], without the cost of the whole status.
    pub fn is_confirmed(&self) -> bool {
        self.0.readiness.borrow().readiness == Readiness::Confirmed
    }

    /// Waits until `wanted` accepts the status and returns it. `None` at `deadline` or if the core has stopped.
    pub async fn status_when(&self, deadline: Instant, mut wanted: impl FnMut(&NodeStatus) -> bool) -> Option<NodeStatus> {
        let Inner { leadership, published, readiness, log, monitor, .. } = &*self.0;
        let mut changes = readiness.clone();
        loop {
            let found = *changes.borrow_and_update();
            let taken = leadership.until(deadline, |metrics| {
                let status = node_status(metrics, leadership, published, found, log.counters(), monitor.observations());
                wanted(&status).then_some(status)
            });
            tokio::select! {
                taken = taken => return taken,
                Ok(()) = changes.changed() => {}
            }
        }
    }

    /// Tells the other nodes whether the version of this node has yet to prove that it works. An upgrade waits for that.
    pub fn set_on_probation(&self, is_on_probation: bool) {
        self.0.monitor.set_on_probation(is_on_probation);
    }

    /// Counters since the node started.
    pub fn counters(&self) -> Counters {
        let Inner { submission_limiter, proposer, meter, .. } = &*self.0;
        meter.read(submission_limiter.in_use() + proposer.in_flight())
    }

    /// The measurements of each minute of the last hour, or since the node started. The last one is the current minute.
    pub fn activity(&self) -> Vec<Minute> {
        self.0.meter.activity.last_hour()
    }

    /// Waits until the node cannot continue and returns the reason. The process must then exit: the state in memory may be wrong.
    pub async fn stopped(&self) -> StopReason {
        self.0.stop.stopped().await
    }

    /// Stops the node. Acknowledged writes are durable; the outcome of pending requests is unknown.
    #[boxed]
    pub async fn shutdown(&self) {
        self.0.stop.stop(StopReason::Shutdown);
        let mut tasks = std::mem::take(&mut *self.0.tasks.lock().unwrap_or_else(PoisonError::into_inner));
        tasks.shutdown().await;
        if let Err(error) = self.0.raft.shutdown().await {
            tracing::warn!(%error, "Raft core did not shut down cleanly");
        }
    }

    /// Stops the node without waiting, for use when the future that runs it is dropped. Background tasks are cancelled before
    /// this returns, and the core stops when it is next scheduled.
    pub fn give_up(&self) {
        self.0.stop.stop(StopReason::Shutdown);
        drop(std::mem::take(&mut *self.0.tasks.lock().unwrap_or_else(PoisonError::into_inner)));
        // The first poll requests the shutdown; the rest would only wait for it.
        let _ = self.0.raft.shutdown().now_or_never();
    }

    /// Handles connections from other nodes on the peer port.
    pub fn lanes(&self) -> Arc<dyn LaneHandler> {
        Arc::clone(&self.0.lanes) as Arc<dyn LaneHandler>
    }

    /// Decides which callers the peer port accepts.
    pub fn admission(&self) -> Arc<dyn Admission> {
        Arc::new(MemberAdmission { published: Arc::clone(&self.0.published) })
    }
}

/// Syncs the log and the ledger before the core starts.
///
/// A node whose syncs fail would otherwise respond until its first write, and so count for the fault tolerance. And if the log
/// ends before the last applied entry, the core purges it up to there: that entry must then survive a power failure in the ledger.
async fn sync_stores(log: &RaftLog, ledger: &Ledger, blocking: &Arc<dyn Blocking>) -> Result<(), StartError> {
    let failed = |error: &dyn fmt::Display| StartError::Core(error.to_string());
    durably("sync the log", |done| log.sync(done)).await.map_err(|error| failed(&error))?;
    let ledger = ledger.clone();
    let synced = blocking.run(move || ledger.sync()).await.map_err(|lost| failed(&lost))?;
    synced.map_err(|error| failed(&error))
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id()).finish_non_exhaustive()
    }
}
