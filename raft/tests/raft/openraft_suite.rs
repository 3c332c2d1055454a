//! Runs openraft's storage test suite on our log store and state machine, with every engine.

use std::sync::Arc;

use bursar_domain::{Level, StoreId};
use bursar_net::{Blocking, ThreadBlocking};
use bursar_raft::{LogStore, StateMachine, StopSignal, TypeConfig};
use bursar_storage::{
    engine::{Engine, MemoryEngine},
    ledger::Ledger,
    log::RaftLog,
};
use openraft::{
    StorageError,
    testing::log::{StoreBuilder, Suite},
};

/// The data directory of all stores.
const STORE: StoreId = StoreId([1; 16]);

fn stores(log: Arc<dyn Engine>, ledger: Arc<dyn Engine>) -> (LogStore, StateMachine) {
    let (blocking, stop) = (Arc::new(ThreadBlocking), StopSignal::default());
    RaftLog::create(&*log, STORE).expect("an empty engine");
    Ledger::create(&*ledger, STORE).expect("an empty engine");
    let log = RaftLog::open(log, STORE, blocking.worker("raft-log"), 1 << 20).expect("the log is empty");
    let (ledger, recovered) = Ledger::open(ledger, STORE).expect("the ledger is empty");
    (LogStore::new(1, log, stop.clone()), StateMachine::new(ledger, recovered, Level::SUPPORTED, blocking, stop))
}

struct InMemory;

impl StoreBuilder<TypeConfig, LogStore, StateMachine> for InMemory {
    async fn build(&self) -> Result<((), LogStore, StateMachine), StorageError<TypeConfig>> {
        let (log, state_machine) = stores(Arc::new(MemoryEngine::new()), Arc::new(MemoryEngine::new()));
        Ok(((), log, state_machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_suite_passes_in_memory() {
    Suite::test_all(InMemory).await.expect("the suite passes");
}

#[cfg(feature = "rocksdb")]
mod on_disk {
    use bursar_storage::engine::{Profile, RocksEngine};
    use tempfile::TempDir;

    use super::*;

    struct OnDisk;

    impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for OnDisk {
        async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
            let directory = TempDir::new().expect("a temporary directory");
            let open = |name: &str, profile| -> Arc<dyn Engine> {
                Arc::new(RocksEngine::create(&directory.path().join(name), profile).expect("a new database"))
            };
            let (log, state_machine) = stores(open("log", Profile::Log), open("ledger", Profile::Ledger));
            Ok((directory, log, state_machine))
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn storage_suite_passes_on_rocksdb() {
        Suite::test_all(OnDisk).await.expect("the suite passes");
    }
}

/// Regression test for a panic in openraft: a snapshot that goes beyond entries which the log has not synced yet purges them
/// before they are applied.
mod snapshot_with_a_slow_log {
    use std::time::Duration;

    use bursar_raft::SnapshotData;
    use bursar_storage::log::Member;
    use futures_util::stream;
    use openraft::{
        Config, EntryPayload, Membership, OptionalSend, Raft, RaftNetworkFactory, RaftNetworkV2, RaftSnapshotBuilder,
        SnapshotPolicy,
        alias::{EntryOf, LogIdOf, SnapshotOf, VoteOf},
        error::{RPCError, ReplicationClosed, StreamingError, Unreachable},
        impls::leader_id_std::LeaderId,
        network::RPCOption,
        raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse},
        storage::RaftStateMachine,
        vote::leader_id_std::CommittedLeaderId,
    };

    use super::*;
    use crate::gate::Gate;

    /// A network that reaches no node.
    struct UnreachableNetwork;

    fn unreachable() -> Unreachable<TypeConfig> {
        Unreachable::from_string("there is no other node")
    }

    impl RaftNetworkFactory<TypeConfig> for UnreachableNetwork {
        type Network = Self;

        async fn new_client(&mut self, _target: u64, _node: &Member) -> Self {
            Self
        }
    }

    impl RaftNetworkV2<TypeConfig> for UnreachableNetwork {
        type SnapshotData = SnapshotData;

        async fn append_entries(
            &mut self,
            _request: AppendEntriesRequest<TypeConfig>,
            _option: RPCOption,
        ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
            Err(unreachable().into())
        }

        async fn vote(
            &mut self,
            _request: VoteRequest<TypeConfig>,
            _option: RPCOption,
        ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
            Err(unreachable().into())
        }

        async fn full_snapshot(
            &mut self,
            _vote: VoteOf<TypeConfig>,
            _snapshot: SnapshotOf<TypeConfig, SnapshotData>,
            _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
            _option: RPCOption,
        ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
            Err(unreachable().into())
        }
    }

    fn log_id(index: u64) -> LogIdOf<TypeConfig> {
        LogIdOf::<TypeConfig>::new(CommittedLeaderId::new(1), index)
    }

    /// Entries of term 1: the initial membership, then blank entries.
    fn entries(indexes: std::ops::RangeInclusive<u64>) -> Vec<EntryOf<TypeConfig>> {
        let voters = || {
            let members = [1, 2, 3].map(|id| (id, Member::default()));
            Membership::new(vec![[1, 2, 3].into()], std::collections::BTreeMap::from(members)).expect("every voter is described")
        };
        let payload = |index| if index == 0 { EntryPayload::Membership(voters()) } else { EntryPayload::Blank };
        indexes.map(|index| EntryOf::<TypeConfig> { log_id: log_id(index), payload: payload(index) }).collect()
    }

    /// An append request of the leader of `term`.
    fn append(term: u64, indexes: std::ops::RangeInclusive<u64>, committed: u64) -> AppendEntriesRequest<TypeConfig> {
        AppendEntriesRequest {
            vote: leads(term),
            prev_log_id: indexes.start().checked_sub(1).map(log_id),
            entries: entries(indexes),
            leader_commit: Some(log_id(committed)),
        }
    }

    fn leads(term: u64) -> VoteOf<TypeConfig> {
        VoteOf::<TypeConfig> { leader_id: LeaderId { term, voted_for: 2 + term % 2 }, committed: true }
    }

    /// A snapshot of all entries up to `last`.
    async fn snapshot(last: u64) -> SnapshotOf<TypeConfig, SnapshotData> {
        let (_log, mut state_machine) = stores(Arc::new(MemoryEngine::new()), Arc::new(MemoryEngine::new()));
        let entries = entries(0..=last).into_iter().map(|entry| Ok((entry, None)));
        state_machine.apply(stream::iter(entries)).await.expect("valid entries");
        state_machine.get_snapshot_builder().await.build_snapshot().await.expect("a snapshot")
    }

    #[tokio::test]
    async fn snapshot_can_skip_entries_that_are_not_synced() {
        let (blocking, stop) = (Arc::new(ThreadBlocking), StopSignal::default());
        let engines = [MemoryEngine::new(), MemoryEngine::new()].map(|engine| -> Arc<dyn Engine> { Arc::new(engine) });
        RaftLog::create(&*engines[0], STORE).expect("an empty engine");
        Ledger::create(&*engines[1], STORE).expect("an empty engine");
        let gate = Gate::open(blocking.worker("raft-log"));
        let log = RaftLog::open(Arc::clone(&engines[0]), STORE, Arc::clone(&gate) as _, 1 << 20).expect("the log is empty");
        let (ledger, recovered) = Ledger::open(Arc::clone(&engines[1]), STORE).expect("the ledger is empty");
        let state_machine = StateMachine::new(ledger, recovered, Level::SUPPORTED, blocking, stop.clone());
        let config = Config { enable_elect: false, snapshot_policy: SnapshotPolicy::Never, ..Config::default() };
        let store = LogStore::new(1, log, stop);
        let raft = Raft::new(1, Arc::new(config), UnreachableNetwork, store, state_machine).await.expect("the core starts");
        raft.append_entries(append(1, 0..=100, 0)).await.expect("the log is synced").expect("the entries are accepted");

        // The next leader sends the same entries again, and then a snapshot, while the log is blocked.
        gate.hold();
        let again = [(1..=40), (41..=60), (61..=80)].map(|indexes| {
            let (raft, request) = (raft.clone(), append(2, indexes, 80));
            tokio::spawn(async move { raft.append_entries(request).await })
        });
        let (beyond, installing) = (snapshot(200).await, raft.clone());
        let installed = tokio::spawn(async move { installing.install_full_snapshot(leads(2), beyond).await });
        // The requests reach the core before the log continues.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        gate.release();
        for answer in again {
            answer.await.expect("no panic").expect("the core continues").expect("the entries are accepted");
        }
        installed.await.expect("no panic").expect("the snapshot is installed");
        raft.append_entries(append(2, 201..=210, 210)).await.expect("the core continues").expect("the entries are accepted");
        raft.wait(Some(Duration::from_secs(60))).applied_index(Some(210), "all entries are applied").await.expect("no timeout");
        raft.shutdown().await.expect("a clean shutdown");
    }
}
