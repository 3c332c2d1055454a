//! Concurrent puts and deletions share their syncs, and each keeps its own checks.

use std::{cell::RefCell, sync::Arc};

use bursar_net::ThreadBlocking;
use futures_util::future::join_all;
use tokio::{sync::Barrier, task::yield_now};

use super::{journals::*, *};
use crate::{
    faults::{SLOW_SYNC, Work},
    support::Disk,
};

/// As many as restic opens.
const CONNECTIONS: usize = 5;

#[derive(Clone)]
struct Pack {
    key: ObjectKey,
    contents: Bytes,
}

fn packs(count: usize, size: usize) -> Vec<Pack> {
    let pack = |number: usize| {
        let (_, contents) = object(&number.to_string(), size);
        let id = Hash(digest(&SHA256, &contents).as_ref().try_into().unwrap());
        Pack { key: ObjectKey { kind: Data, id }, contents: contents.into() }
    };
    let mut packs = Vec::from_iter((0..count).map(pack));
    packs.sort_by_key(|pack| pack.key);
    packs
}

fn keys(packs: &[Pack]) -> Vec<ObjectKey> {
    packs.iter().map(|pack| pack.key).collect()
}

/// Unlike [`execute`], it lets no time pass.
async fn send(server: &Server, operation: RepositoryOperation, body: Option<Bytes>) -> Result<(), Code> {
    let request = RepositoryRequest { repository: NAME, secret: secret(), operation };
    server.repositories.execute(&request, &mut Body(body)).await.map(drop).map_err(|refusal| refusal.code)
}

async fn put_all(server: &Server, packs: &[Pack]) -> Vec<Result<(), Code>> {
    let put = |Pack { key, contents }| send(server, RepositoryOperation::Put { key, size: None }, Some(contents));
    join_all(packs.iter().cloned().map(put)).await
}

async fn delete_all(server: &Server, packs: &[Pack]) -> Vec<Result<(), Code>> {
    tokio::time::advance(Duration::from_secs(1)).await;
    join_all(packs.iter().map(|pack| send(server, RepositoryOperation::Delete(pack.key), None))).await
}

fn journal_syncs(server: &Server) -> usize {
    server.disk.faults.synced_files().iter().filter(|name| *name == "journal").count()
}

#[tokio::test(start_paused = true)]
async fn concurrent_writes_share_their_syncs() {
    let sites = with_journals().await;
    let source = &sites.source;
    let packs = packs(20, 100);

    let before = journal_syncs(source);
    assert_eq!(put_all(source, &packs).await, [Ok(()); 20]);
    assert!(journal_syncs(source) - before <= 2);
    assert_eq!(listed(source).await, keys(&packs));
    mirror(&sites).await;

    let before = journal_syncs(source);
    assert_eq!(delete_all(source, &packs[1..]).await, [Ok(()); 19]);
    assert!(journal_syncs(source) - before <= 2);
    assert_eq!(listed(source).await, [packs[0].key]);
    mirror(&sites).await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_writes_of_one_object_have_the_effect_of_one() {
    for source in [repositories().await.source, with_journals().await.source] {
        let same = vec![packs(1, 100).remove(0); CONNECTIONS];

        assert_eq!(put_all(&source, &same).await, [Ok(()); CONNECTIONS]);
        assert_eq!(delete_all(&source, &same).await, [Ok(()); CONNECTIONS]);

        assert_eq!(listed(&source).await, []);
        assert_eq!(objects(&source).len(), 1);
        assert_eq!(source.damage().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn puts_and_deletions_mix_with_and_without_a_journal() {
    for source in [repositories().await.source, with_journals().await.source] {
        let packs = packs(10, 100);
        let (old, new) = packs.split_at(5);
        assert_eq!(put_all(&source, old).await, [Ok(()); 5]);

        let (deletions, puts) = tokio::join!(delete_all(&source, old), put_all(&source, new));

        assert_eq!([deletions, puts], [[Ok(()); 5]; 2]);
        assert_eq!(listed(&source).await, keys(new));
        assert_eq!(source.damage().await, None);
    }
}

/// The one that is dropped can be in any state: waiting, with the lock, or in the batch of another.
#[tokio::test(start_paused = true)]
async fn dropped_deletion_stops_no_other_and_is_never_late() {
    let packs = packs(CONNECTIONS, 100);
    for rounds in 0..30 {
        let source = with_journals().await.source;
        put_all(&source, &packs).await;
        let dropped = async {
            let patience = async {
                for _ in 0..rounds {
                    yield_now().await;
                }
            };
            tokio::select! { biased; () = patience => {}, _ = delete_all(&source, &packs[..1]) => {} }
            put_all(&source, &packs[..1]).await
        };

        let (put_again, others) = tokio::join!(biased; dropped, delete_all(&source, &packs[1..]));

        assert!(put_again.iter().chain(&others).all(Result::is_ok), "{rounds}: {put_again:?} {others:?}");
        delete_all(&source, &packs[1..]).await;
        assert_eq!(listed(&source).await, [packs[0].key], "{rounds}");
    }
}

#[tokio::test(start_paused = true)]
async fn quota_counts_the_earlier_puts_of_a_batch() {
    let source = with_journals().await.source;
    source.terms.store(Terms { quota: Quota::Bytes(3_500), issued: generation(7), ..terms(HOME, Access::Backup) }).await.unwrap();

    let outcomes = put_all(&source, &packs(10, 1_000)).await;

    assert_eq!(outcomes.iter().filter(|outcome| **outcome == Err(Code::QuotaReached)).count(), 7);
    assert_eq!(listed(&source).await.len(), 3);
    assert!(!source.disk.names(&HOME.copy.to_string()).iter().any(|name| name.starts_with("upload.")));
}

/// A body that arrives after its request has been admitted, and after the test has passed the barrier twice.
struct HeldBody {
    barrier: Arc<Barrier>,
    contents: Option<Bytes>,
}

#[async_trait]
impl Chunks for HeldBody {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        if self.contents.is_some() {
            self.barrier.wait().await;
            self.barrier.wait().await;
        }
        Ok(self.contents.take())
    }
}

/// Runs `change` after the puts of all connections have been admitted, and before any is committed.
async fn put_across(server: &Server, change: impl Future<Output = ()>) -> Vec<Result<(), Code>> {
    let barrier = Arc::new(Barrier::new(CONNECTIONS + 1));
    let put = async |Pack { key, contents }| {
        let operation = RepositoryOperation::Put { key, size: None };
        let request = RepositoryRequest { repository: NAME, secret: secret(), operation };
        let mut body = HeldBody { barrier: Arc::clone(&barrier), contents: Some(contents) };
        server.repositories.execute(&request, &mut body).await.map(drop).map_err(|refusal| refusal.code)
    };
    let in_between = async {
        barrier.wait().await;
        change.await;
        barrier.wait().await;
    };
    tokio::join!(join_all(packs(CONNECTIONS, 100).into_iter().map(put)), in_between).0
}

#[tokio::test(start_paused = true)]
async fn revocation_refuses_the_puts_that_have_begun() {
    let source = with_journals().await.source;
    let revoked = Terms { credentials: Vec::new(), issued: generation(7), ..terms(HOME, Access::Backup) };

    let outcomes = put_across(&source, async { _ = source.terms.store(revoked).await.unwrap() }).await;

    assert_eq!(outcomes, [Err(Code::TicketInvalid); CONNECTIONS]);
    assert_eq!(objects(&source), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn seal_refuses_the_puts_that_have_begun() {
    let source = with_journals().await.source;

    let outcomes = put_across(&source, async { _ = source.copy().await.unwrap() }).await;

    assert_eq!(outcomes, [Err(Code::ArchiveMoving); CONNECTIONS]);
    assert_eq!(objects(&source), [""; 0]);
}

/// System calls limit the rate of small uploads, so their number must not grow unnoticed.
#[tokio::test(start_paused = true)]
async fn small_put_needs_few_disk_operations() {
    const OPERATIONS_MAX: u64 = 23;
    let source = with_journals().await.source;
    let packs = packs(2, 100);
    put_all(&source, &packs[..1]).await;
    let before = Work::so_far();

    assert_eq!(put_all(&source, &packs[1..]).await, [Ok(())]);

    let operations = Work::since(before).operations;
    assert!(operations <= OPERATIONS_MAX, "{operations} operations");
}

#[tokio::test(start_paused = true)]
async fn put_is_refused_unless_its_name_is_its_hash() {
    let source = with_journals().await.source;
    let mut packs = packs(2, 100);
    packs[1].contents = packs[0].contents.clone();

    assert_eq!(put_all(&source, &packs).await, [Ok(()), Err(Code::HashMismatch)]);
    assert_eq!(listed(&source).await, [packs[0].key]);
}

#[tokio::test(start_paused = true)]
async fn failed_sync_fails_the_whole_batch() {
    let source = with_journals().await.source;
    let packs = packs(CONNECTIONS, 100);
    source.disk.faults.set(Fault::DirectorySyncsFail);

    assert_eq!(put_all(&source, &packs).await, [Err(Code::DiskError); CONNECTIONS]);

    source.disk.faults.set(Fault::None);
    assert_eq!(listed(&source).await, []);
    assert_eq!(put_all(&source, &packs).await, [Ok(()); CONNECTIONS]);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_a_kill_at_each_step() {
    let packs = packs(3, 100);
    for step in 0.. {
        let mut source = with_journals().await.source;
        source.disk.set_fault(Fault::KilledAt(Work::so_far().operations + step));
        let puts = put_all(&source, &packs).await;
        let deletions = delete_all(&source, &packs[1..]).await;
        source.disk.set_fault(Fault::None);
        source.restart();

        let listed = listed(&source).await;
        assert!(puts[0].is_err() || listed.contains(&packs[0].key), "step {step}");
        for (pack, deletion) in packs[1..].iter().zip(&deletions) {
            assert!(deletion.is_err() || !listed.contains(&pack.key), "step {step}");
        }
        assert_eq!(source.damage().await, None, "step {step}");
        if deletions.iter().all(Result::is_ok) {
            return assert_eq!(listed, [packs[0].key]);
        }
    }
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn prune_on_a_slow_disk_needs_one_sync_for_all_connections() {
    const PACKS: usize = 1_000;
    let mut source = repositories().await.source;
    source.disk = Disk::new(Arc::new(ThreadBlocking));
    source.configure(|hosted| hosted.store = source.disk.store.clone());
    source.disk.store.create(HOME.copy).await.unwrap();
    convert(&source).await;
    let packs = packs(PACKS, 100);
    for group in packs.chunks(50) {
        assert!(put_all(&source, group).await.iter().all(Result::is_ok));
    }
    source.disk.set_fault(Fault::FileSyncsAreSlow);
    let remaining = RefCell::new(keys(&packs));
    let next = || remaining.borrow_mut().pop();
    let connection = async |_| {
        while let Some(key) = next() {
            send(&source, RepositoryOperation::Delete(key), None).await.unwrap();
        }
    };
    let before = journal_syncs(&source);
    let began = Instant::now();

    join_all((0..CONNECTIONS).map(connection)).await;

    let syncs = journal_syncs(&source) - before;
    println!("{:.0} deletions/s with {syncs} syncs of {SLOW_SYNC:?}", PACKS as f64 / began.elapsed().as_secs_f64());
    assert!(syncs <= PACKS / (CONNECTIONS - 1), "{syncs} syncs");
}
