//! The move of an archive that has a journal: sync until little remains, seal, and sync once more with the locks.

use bursar_domain::{
    archive::CopyId,
    archive_move::{Failure, digest_with_damage},
};
use bursar_macros::boxed;
use bursar_protocol::ArchiveRefusal;

use super::{Copied, CopyError, OnDamage, Settling, SourceClient, inconsistent};
use crate::{
    ArchiveStore,
    state::Format,
    store::Limits,
    sync::{Mode, PeerRole, Replica, SyncError},
};

impl From<SyncError> for CopyError {
    fn from(error: SyncError) -> Self {
        match error {
            SyncError::Own(refusal) => refusal.into(),
            SyncError::Peer(error) => error.into(),
        }
    }
}

#[boxed]
pub(super) async fn copy(
    on_damage: OnDamage,
    mut source: SourceClient,
    target: &ArchiveStore,
    copy: CopyId,
    format: Format,
    limits: Limits,
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<Copied, CopyError> {
    let progress = || progress(target.account(|accounts| accounts.incoming(copy)).unwrap_or(0));
    let mut replica =
        Replica { store: target.incoming(copy), progress: &progress, ..Replica::begin(target, copy, format, limits).await };
    replica.store.compare_files(copy).await?;
    let resumed_bytes = replica.count_incoming_files().await?;
    let mut settling = Settling::begin();
    loop {
        let pass = replica.prepare(&mut source.peer, Mode::Replace, false).await?.expect("a replacement cannot diverge");
        let bytes = pass.bytes();
        let is_first = settling.settled_bytes == 0;
        check_room(&replica, bytes.saturating_sub(if is_first { resumed_bytes } else { 0 })).await?;
        if bytes <= settling.settled_bytes && !is_first {
            break;
        }
        replica.apply(&mut source.peer, pass).await?;
        repair(&replica, &mut source, on_damage).await?;
        settling.end_pass(bytes)?;
    }
    // The first report of the new home needs these sums, and its clients would wait for them.
    replica
        .store
        .in_copy(copy, |copy| {
            copy.catalogue().prepare_timeline();
            Ok(())
        })
        .await?;
    source.seal().await?;
    crate::points::source_sealed();
    replica.peer_role = PeerRole::SealedSource;
    replica.sync(&mut source.peer, Mode::Replace).await?;
    repair(&replica, &mut source, on_damage).await?;
    target.complete_incoming(copy, replica.store).await?;
    copied(target, copy).await?.ok_or_else(|| inconsistent("the new copy has lost its journal".to_owned()))
}

/// The report of a complete copy. `None` if it has no journal.
pub(super) async fn copied(target: &ArchiveStore, copy: CopyId) -> Result<Option<Copied>, ArchiveRefusal> {
    target
        .in_copy(copy, |copy| {
            let state = copy.state();
            let digest = state.whole_digest();
            let digest = if copy.store.has_damage(copy.id) { digest_with_damage(digest) } else { digest };
            Ok(state.has_journal().then_some(Copied { digest, size: state.size() }))
        })
        .await
}

/// A move that cannot fit fails before it has filled the disk.
async fn check_room(replica: &Replica<'_>, bytes: u64) -> Result<(), ArchiveRefusal> {
    let space = replica.room.run(|store| Ok(store.root()?.space()?)).await?;
    replica.room.account(|accounts| accounts.check_room(bytes, replica.limits, space))
}

/// The source can have repaired an object since an earlier pass.
async fn repair(replica: &Replica<'_>, source: &mut SourceClient, on_damage: OnDamage) -> Result<(), CopyError> {
    if replica.store.has_damage(replica.copy) {
        replica.repair(&mut source.peer).await?;
    }
    match replica.store.damaged_names(replica.copy).first() {
        Some(name) if on_damage == OnDamage::Fail => {
            Err(CopyError { failure: Failure::SourceDamaged, is_retryable: false, detail: format!("object {name} is damaged") })
        }
        _ => Ok(()),
    }
}
