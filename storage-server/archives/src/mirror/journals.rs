//! The two copies of an archive of which at least one has a journal, or may get one. Their heads say which is behind, and a
//! [sync](crate::sync) brings that up to date.

use std::sync::Arc;

use bursar_domain::{Timestamp, mirror::Role};
use bursar_protocol::{ArchiveRefusalCode as Code, Comparison};
use tracing::{info, warn};

use super::Linked;
use crate::{
    ClientError,
    state::{Format, Head},
    store::{CopyLock, Filling, Limits},
    sync::{Mode, Outcome, Peer, PeerRole, Replica, Retention, Summary, SyncError},
};

const EQUAL: Comparison = Comparison::Equal { removals_until: None };

/// The other copy, as it was just found.
pub(super) struct Journals {
    pub(super) peer: Peer,
    /// `None` if it has no journal yet.
    pub(super) other: Option<Summary>,
}

impl Journals {
    /// `None` if both copies must keep their inventories for now. A repository gets its journal with its terms.
    pub(super) async fn find(own: &Linked, looks_at_files: bool) -> Result<Option<Self>, ClientError> {
        let mut peer = own.peer();
        // First, so that an unreachable server causes no work on the disk.
        peer.open().await?;
        let head = own.store().head(own.copy()).await?;
        let other = peer.compare(head.unwrap_or_default(), looks_at_files).await?;
        let may_convert = own.format() == Format::Objects && own.mirrors.0.host.allows_journals();
        Ok((head.is_some() || other.is_some() || may_convert).then_some(Self { peer, other }))
    }

    /// For a source. Whether either copy has damage does not matter.
    pub(super) async fn compare(self, own: &Linked) -> Result<Comparison, ClientError> {
        own.store().compare_files(own.copy()).await?;
        let summary = own.change(|copy| Ok(Summary::of(copy.state(), Head::UNKNOWN))).await?;
        let is_equal = |other: Summary| other.head == summary.head && other.visible_digest == summary.visible_digest;
        if summary.head.is_settled() && self.other.is_some_and(is_equal) {
            own.note_equal().await
        } else {
            Ok(Comparison::Different)
        }
    }

    /// For a source.
    pub(super) async fn send(mut self, own: &Linked) -> Result<Comparison, ClientError> {
        let other = self.other.map_or(Head::UNKNOWN, |other| other.head);
        let horizon = own.retention().horizon;
        let format = own.format();
        let is_included =
            own.change(move |copy| copy.start_journal(format, horizon).map(|()| copy.state().includes(other))).await?;
        if !is_included {
            return Ok(Comparison::SourceLacksObjects);
        }
        match self.peer.request_pass().await? {
            Comparison::Equal { .. } => own.note_equal().await,
            comparison => Ok(comparison),
        }
    }

    /// For a source, or a new home.
    pub(super) async fn take_back(mut self, own: &Linked) -> Result<(), ClientError> {
        own.replica().await.take_from(&mut self.peer, self.other, own.link.fence).await?;
        info!(copy = %own.copy(), "the home has all objects of its mirror");
        Ok(())
    }
}

impl Linked {
    /// A pass of the mirror.
    pub(super) async fn follow(&self) -> Result<Comparison, ClientError> {
        let mut outcome = self.replica().await.sync(&mut self.peer(), Mode::Follow).await;
        if matches!(&outcome, Err(SyncError::Own(refusal)) if refusal.code == Code::ArchiveNotHere) {
            self.refill().await?;
            outcome = self.replica().await.sync(&mut self.peer(), Mode::Follow).await;
        }
        match outcome? {
            Outcome::Done => Ok(EQUAL),
            Outcome::Deferred => Ok(Comparison::DeletionsDeferred),
            Outcome::Diverged => {
                // The head may not show it yet. With a new one, the source sees that it lacks something.
                self.change(|copy| Ok(copy.settle()?)).await?;
                Ok(Comparison::SourceLacksObjects)
            }
        }
    }

    /// Gives a mirror a new directory. Unless the duplicate of its journal names what is lost, the copy stays missing until it is
    /// complete. A home must not do that, because only an operator can accept the loss of what its mirror lacks.
    async fn refill(&self) -> Result<(), ClientError> {
        let store = self.store();
        let copy = self.copy();
        store.prepare_merge(copy).await?;
        let replica = self.replica().await;
        let guard = Arc::clone(&replica.guard);
        let begin = move |lock: &mut CopyLock| {
            guard()?;
            lock.begin_incoming()
        };
        if store.locked(copy, begin).await? == Filling::Complete {
            return Ok(());
        }
        warn!(%copy, "a mirror has lost its directory and its journals, copying it again");
        let replica = Replica { store: store.incoming(copy), ..replica };
        replica.count_incoming_files().await?;
        if replica.sync(&mut self.peer(), Mode::Follow).await? == Outcome::Diverged {
            // The source has lost what an earlier attempt has copied, and will take it back.
            replica.sync(&mut self.peer(), Mode::Join).await?;
        }
        store.complete_incoming(copy, replica.store).await?;
        store.note_usage(copy);
        Ok(())
    }

    pub(super) async fn replica(&self) -> Replica<'static> {
        let own = self.clone();
        let limits = Limits::of_transfer(self.hosted.quota, self.pairing.reserve_percent);
        let guard = Arc::new(move || own.check_may_write());
        let replica = Replica::begin(self.store(), self.copy(), self.format(), limits).await;
        let peer_role = if self.pairing.role == Role::TakingBack { PeerRole::Successor } else { PeerRole::Partner };
        Replica { guard, peer_role, retention: self.retention(), terms: self.terms(), ..replica }
    }

    const fn format(&self) -> Format {
        if self.pairing.is_repository { Format::Restic } else { Format::Objects }
    }

    fn retention(&self) -> Retention {
        let terms = self.terms();
        Retention {
            horizon: terms.as_ref().map_or(Timestamp(0), |terms| terms.trash_horizon),
            last_deletion: terms.map_or(Timestamp(0), |terms| terms.last_deletion),
            now: self.mirrors.now(),
            defers_deletions: self.pairing.defers_deletions,
        }
    }

    /// The mirror of a repository with a history needs no record of removals.
    async fn note_equal(&self) -> Result<Comparison, ClientError> {
        self.store().record_removals(self.copy(), false).await?;
        Ok(EQUAL)
    }
}
