//! An in-memory authority with a single node, which decides like a real one. Tests can inject faults.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bursar_api::{Authority, BelowFloor, JournalError, JournalIndex, StateAtError};
use bursar_backup::{Source, WriteError};
use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, Hash, LedgerTime, Level, Proposal, Reply, RequestId, Revision, State, StoreId,
    Submission, authority_node, evolve, index,
    plan::membership::{MissingQuorum, missing_quorum_after_removal},
};
use bursar_raft::{
    Applied, Consistency, Counters, LeaderStatus, NodeStatus, RaftRole, ReadError, RequestOutcome, SubmitError, TransferError,
    Unavailability,
};
use bursar_storage::{engine::MemoryEngine, ledger, log::LogCounters};
use bursar_testing::{ADMINISTRATOR, Founding, Ledger, TestClock, admission, create_site, node_facts, submission};
use bytes::Bytes;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout_at},
};

pub const SETUP_SECRET: &str = "setup-secret-of-the-tests";
pub const THIS_NODE: AuthorityNodeId = AuthorityNodeId(1);

#[derive(Default)]
pub struct MemoryAuthority {
    clock: Arc<TestClock>,
    ledger: Mutex<Ledger>,
    indexed: Mutex<Indexed>,
    revisions: watch::Sender<Revision>,
    /// Whether the quorum is lost.
    without_quorum: AtomicBool,
    applying_stopped: AtomicBool,
    unconfirmed: AtomicBool,
    overloaded: AtomicBool,
    /// The time that a quorum needs to answer.
    quorum_delay: Mutex<Duration>,
    floor: AtomicU64,
    /// The floor that takes effect with the next read of the journal.
    next_floor: AtomicU64,
    /// Submissions of other clients that are decided just before the next one arrives.
    earlier_submissions: Mutex<Vec<Submission>>,
    /// The state of a lagging node. It catches up with the next linearizable read.
    lagging: Mutex<Option<Arc<State>>>,
    /// The leader, if it is another node.
    followed: Mutex<Option<LeaderStatus>>,
    is_leader_outdated: AtomicBool,
    /// The authority nodes that the leader cannot reach.
    pub unreachable_nodes: Mutex<BTreeSet<AuthorityNodeId>>,
    pub submissions: AtomicUsize,
    pub linearizable_reads: AtomicUsize,
    /// The number of bytes read from the journal.
    pub bytes_read: AtomicUsize,
    pub past_versions_built: AtomicUsize,
    /// While this is locked, no past version is built.
    pub past: tokio::sync::Mutex<()>,
}

/// A stored copy of the journal, for its index.
struct Indexed {
    ledger: ledger::Ledger,
    state: State,
}

impl Default for Indexed {
    fn default() -> Self {
        let (engine, store) = (Arc::new(MemoryEngine::new()), StoreId([1; 16]));
        ledger::Ledger::create(&*engine, store).unwrap();
        Self { ledger: ledger::Ledger::open(engine, store).unwrap().0, state: State::default() }
    }
}

impl MemoryAuthority {
    pub fn founded(clock: Arc<TestClock>, license_key: Vec<u8>, level: Level) -> Arc<Self> {
        let authority = Arc::new(Self { clock, ..Self::default() });
        let setup_secret = Hash::of(SETUP_SECRET.as_bytes());
        let ca_certificate = "-----BEGIN CERTIFICATE-----\nBwcH\n-----END CERTIFICATE-----\n".to_owned();
        let founding = Founding { license_key, ca_certificate, setup_secret, level: Some(level), ..Founding::by(node_facts(1)) };
        let request = RequestId::parse("found").unwrap();
        let founding = Submission { request, ..submission(Actor::Founder, founding.command()) };
        authority.decide(founding).outcome.unwrap();
        authority
    }

    pub fn state(&self) -> Arc<State> {
        Arc::new(self.ledger.lock().unwrap().state.clone())
    }

    pub fn lose_quorum(&self) {
        self.without_quorum.store(true, Ordering::SeqCst);
    }

    /// Delays every answer of the quorum.
    pub fn delay_quorum(&self, quorum_delay: Duration) {
        *self.quorum_delay.lock().unwrap() = quorum_delay;
    }

    /// The node is no longer confirmed as the leader, but has not noticed it.
    pub fn lose_confirmation(&self) {
        self.unconfirmed.store(true, Ordering::SeqCst);
    }

    /// The node reports itself as a follower of `leader`.
    pub fn follow(&self, leader: LeaderStatus) {
        *self.followed.lock().unwrap() = Some(leader);
    }

    /// The leader runs a version that cannot report its status to other nodes.
    pub fn make_leader_outdated(&self) {
        self.is_leader_outdated.store(true, Ordering::SeqCst);
    }

    pub fn overload(&self) {
        self.overloaded.store(true, Ordering::SeqCst);
    }

    /// Deletes the history up to `floor`.
    pub fn raise_floor(&self, floor: u64) {
        self.floor.store(floor, Ordering::SeqCst);
    }

    /// Deletes the history up to `floor` with the next read of the journal.
    pub fn raise_floor_during_next_read(&self, floor: u64) {
        self.next_floor.store(floor, Ordering::SeqCst);
    }

    /// Decides another client's submission just before the next one arrives.
    pub fn submit_before_next(&self, submission: Submission) {
        self.earlier_submissions.lock().unwrap().push(submission);
    }

    /// Freezes the visible state until the next linearizable read.
    pub fn lag(&self) {
        *self.lagging.lock().unwrap() = Some(self.state());
    }

    /// Freezes the visible state permanently. The node still learns the outcome of its submissions.
    pub fn stop_applying(&self) {
        self.lag();
        self.applying_stopped.store(true, Ordering::SeqCst);
    }

    /// Adds an authority node that is a voter immediately.
    pub fn add_node(&self) -> AuthorityNodeId {
        let node = AuthorityNodeId(self.state().next().authority_node);
        for (actor, command) in admission(node_facts(u8::try_from(node.0).unwrap()), self.clock.now()) {
            self.command(actor, command);
        }
        self.command(Actor::Duty(Duty::Membership), Command::AuthorityNode(authority_node::Command::Settle { node }));
        node
    }

    /// Appends one event per name by creating sites.
    pub fn append_sites(&self, names: impl Iterator<Item = String>) {
        for name in names {
            self.command(ADMINISTRATOR, create_site(&name));
        }
    }

    /// Decides a command of another client, which must succeed.
    pub fn command(&self, actor: Actor, command: Command) -> Reply {
        let planned_on = matches!(actor, Actor::Duty(_)).then(|| self.state().revision());
        self.decide(Submission { planned_on, ..submission(actor, command) }).outcome.unwrap()
    }

    /// Decides a submission and applies it, like every replica.
    fn decide(&self, submission: Submission) -> Applied {
        let decision = self.ledger.lock().unwrap().put(&Proposal { time: self.clock.now(), submission });
        if self.lagging.lock().unwrap().is_none() {
            let revision = self.ledger.lock().unwrap().state.revision();
            self.revisions.send_replace(revision);
        }
        Applied { outcome: decision.outcome, revision: decision.revision, repeated: decision.repeated }
    }

    /// Starts a read of the journal and returns the floor.
    fn begin_read(&self) -> Revision {
        self.floor.fetch_max(self.next_floor.load(Ordering::SeqCst), Ordering::SeqCst);
        self.floor()
    }

    fn catch_up(&self) {
        *self.lagging.lock().unwrap() = None;
        self.revisions.send_replace(self.state().revision());
    }

    async fn quorum(&self, deadline: Instant) -> Result<(), u64> {
        let started = Instant::now();
        let quorum_delay = *self.quorum_delay.lock().unwrap();
        if !self.without_quorum.load(Ordering::SeqCst) && timeout_at(deadline, sleep(quorum_delay)).await.is_ok() {
            return Ok(());
        }
        sleep_until(deadline).await;
        Err(started.elapsed().as_millis() as u64)
    }
}

#[async_trait]
impl Authority for MemoryAuthority {
    async fn submit(&self, submission: Submission, deadline: Instant) -> Result<Applied, SubmitError> {
        self.submissions.fetch_add(1, Ordering::SeqCst);
        if self.overloaded.load(Ordering::SeqCst) {
            return Err(SubmitError::Overloaded { retry_after_ms: 1_500 });
        }
        let reason = Unavailability::NoQuorum;
        let lost = |waited_ms| SubmitError::Unavailable { waited_ms, reason, fate: RequestOutcome::Unknown };
        self.quorum(deadline).await.map_err(lost)?;
        for other in std::mem::take(&mut *self.earlier_submissions.lock().unwrap()) {
            self.decide(other).outcome.unwrap();
        }
        let applied = self.decide(submission);
        if !self.applying_stopped.load(Ordering::SeqCst) {
            self.catch_up();
        }
        Ok(applied)
    }

    async fn read(
        &self,
        consistency: Consistency,
        at_least: Option<Revision>,
        deadline: Instant,
    ) -> Result<Arc<State>, ReadError> {
        if consistency == Consistency::Linearizable {
            self.linearizable_reads.fetch_add(1, Ordering::SeqCst);
            let lost = |waited_ms| ReadError::Unavailable { waited_ms, reason: Unavailability::NoQuorum };
            self.quorum(deadline).await.map_err(lost)?;
            self.catch_up();
        }
        if let Some(asked) = at_least {
            let started = Instant::now();
            let mut revisions = self.revisions();
            let waited = timeout_at(deadline, revisions.wait_for(|revision| *revision >= asked)).await;
            waited.map(drop).map_err(|_| ReadError::Behind {
                asked,
                at: self.latest().revision(),
                waited_ms: started.elapsed().as_millis() as u64,
            })?;
        }
        Ok(self.latest())
    }

    fn latest(&self) -> Arc<State> {
        self.lagging.lock().unwrap().clone().unwrap_or_else(|| self.state())
    }

    fn revisions(&self) -> watch::Receiver<Revision> {
        self.revisions.subscribe()
    }

    fn floor(&self) -> Revision {
        Revision(self.floor.load(Ordering::SeqCst))
    }

    async fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Bytes>, JournalError> {
        if after < self.begin_read() {
            return Ok(Vec::new());
        }
        let ledger = self.ledger.lock().unwrap();
        let mut bytes = 0;
        let fits = |record: &Bytes| {
            let fits = bytes == 0 || bytes + record.len() <= bytes_max;
            bytes += record.len();
            fits
        };
        let wanted = ledger.journal.iter().take(upto.0 as usize).skip(after.0 as usize);
        let records: Vec<_> = wanted.map(|sealed| Bytes::copy_from_slice(&sealed.bytes)).take_while(fits).collect();
        self.bytes_read.fetch_add(records.iter().map(Bytes::len).sum(), Ordering::SeqCst);
        Ok(records)
    }

    fn journal_index(&self) -> Option<JournalIndex> {
        let (source, Indexed { ledger, state }) = (self.ledger.lock().unwrap(), &mut *self.indexed.lock().unwrap());
        let records = &source.journal[state.revision().0 as usize..];
        let entries: Vec<_> = records.iter().map(|sealed| index::evolve(state, sealed)).collect();
        ledger
            .commit(records, &ledger::Applied { revision: state.revision(), head: state.head(), ..Default::default() })
            .unwrap();
        ledger.add_to_index(&entries).unwrap();
        Some(ledger.index())
    }

    async fn state_at(&self, revision: Revision) -> Result<Arc<State>, StateAtError> {
        self.past_versions_built.fetch_add(1, Ordering::SeqCst);
        let _permit = self.past.lock().await;
        let floor = self.begin_read();
        if revision < floor {
            return Err(BelowFloor { asked: revision, floor }.into());
        }
        let mut state = State::default();
        for sealed in &self.ledger.lock().unwrap().journal[..revision.0 as usize] {
            evolve(&mut state, sealed);
        }
        Ok(Arc::new(state))
    }

    fn backup_source(&self) -> Box<dyn Source> {
        let (ledger, mut base) = (self.ledger.lock().unwrap(), State::default());
        ledger.journal[..self.floor().0 as usize].iter().for_each(|sealed| evolve(&mut base, sealed));
        let records = ledger.journal.iter().map(|sealed| sealed.bytes.clone()).collect();
        Box::new(MemorySource { base, records })
    }

    fn leader(&self) -> Option<AuthorityNodeId> {
        let leader = self.followed.lock().unwrap().as_ref().map_or(THIS_NODE, |leader| leader.id);
        (!self.without_quorum.load(Ordering::SeqCst)).then_some(leader)
    }

    fn time(&self) -> LedgerTime {
        let clock = self.clock.now();
        LedgerTime { clock, ledger: clock.max(self.state().time()) }
    }

    fn status(&self) -> NodeStatus {
        let leader = self.leader();
        NodeStatus {
            id: THIS_NODE,
            role: match leader {
                Some(THIS_NODE) => RaftRole::Leader,
                Some(_) => RaftRole::Follower,
                None => RaftRole::Candidate,
            },
            term: 1,
            leader,
            revision: self.latest().revision(),
            leader_api_address: leader.map(|_| "10.0.0.1:4285".to_owned()),
            last_log: Some(self.state().revision().0),
            committed: None,
            applied: None,
            purged: None,
            snapshot: None,
            voters: [THIS_NODE].into(),
            learners: [].into(),
            next_voters: None,
            peers: Vec::new(),
            quorum_last_ack_ms: Some(0),
            recovered: true,
            observations: Default::default(),
            confirmed: leader.is_some() && !self.unconfirmed.load(Ordering::SeqCst),
            confirmed_ms_ago: Some(40_000),
            log: LogCounters::default(),
        }
    }

    async fn leader_status(&self, _: Instant) -> Result<LeaderStatus, ReadError> {
        let status = self.followed.lock().unwrap().clone().filter(|_| !self.is_leader_outdated.load(Ordering::SeqCst));
        status.ok_or(ReadError::Unavailable { waited_ms: 0, reason: Unavailability::NotUnderstood })
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    async fn check_removal(&self, node: AuthorityNodeId, _: Instant) -> Result<Option<MissingQuorum>, ReadError> {
        let unreachable_nodes = self.unreachable_nodes.lock().unwrap().clone();
        let state = self.state();
        let voters: BTreeSet<_> = state.authority_nodes().iter().map(|node| node.id).collect();
        let reachable = voters.difference(&unreachable_nodes).copied().collect();
        Ok(missing_quorum_after_removal(&state, &voters, &reachable, node))
    }

    async fn responding_nodes(&self, deadline: Instant) -> Result<BTreeSet<AuthorityNodeId>, ReadError> {
        let lost = |waited_ms| ReadError::Unavailable { waited_ms, reason: Unavailability::NoQuorum };
        self.quorum(deadline).await.map_err(lost)?;
        let unreachable_nodes = self.unreachable_nodes.lock().unwrap().clone();
        let state = self.state();
        Ok(state.authority_nodes().iter().map(|node| node.id).filter(|node| !unreachable_nodes.contains(node)).collect())
    }

    async fn transfer_leadership(&self, to: Option<AuthorityNodeId>, _: Instant) -> Result<AuthorityNodeId, TransferError> {
        match to {
            Some(THIS_NODE) => Ok(THIS_NODE),
            Some(node) => Err(TransferError::NotAVoter { node }),
            None => Err(TransferError::NoOtherVoter),
        }
    }
}

struct MemorySource {
    base: State,
    /// All records from the first.
    records: Vec<Vec<u8>>,
}

impl Source for MemorySource {
    fn floor(&self) -> Revision {
        self.base.revision()
    }

    fn base_items(&self, page: u32) -> Result<Vec<Vec<u8>>, WriteError> {
        Ok(self.base.export().filter(|_| page == 0).collect())
    }

    fn records(&self, after: Revision, upto: Revision, _: usize) -> Result<Vec<Vec<u8>>, WriteError> {
        Ok(self.records.iter().take(upto.0 as usize).skip(after.0 as usize).cloned().collect())
    }
}
