//! Brings one copy of an archive up to date with another. It is the only way in which objects travel between two journals.
//!
//! ```text
//! peer ── offer: what has changed ──> plan ──> fetch and show: packs, indexes, snapshots ──> one batch: hide, take the head
//! ```
//!
//! | use | the own copy | [`Mode`] |
//! |---|---|---|
//! | pass of a mirror | is behind | `Follow` |
//! | rebuild; a home that has returned in an older state | is behind | `CatchUp` |
//! | move | is behind, or empty | `Replace` |
//! | merge of a former home | has diverged | `Join` |
//! | merge of an ancestor | lacks only restore points | `Join`, with nothing but their objects |
//! | repair | lacks files, but no records | none: it only fetches |
//!
//! A home that cannot catch up, because it has diverged or must not hide objects now, joins instead.
//!
//! Until its last batch, a sync only adds, in the order of restic. So a valid repository stays one wherever it is interrupted. The
//! format `objects` has no trash, so a sync removes its deleted objects instead of hiding them.

mod fetch;
mod messages;
mod offer;
mod peer;
mod plan;
mod repair;
mod serving;

use std::{collections::BTreeSet, sync::Arc};

use bursar_domain::{
    Hash, Timestamp,
    archive::{CopyId, Generation},
    repository::{RestorePoint, Terms},
};
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectKind, ObjectName};
use tokio::sync::OwnedMutexGuard;
use tracing::{info, warn};

use crate::{
    ArchiveStore, ClientError,
    merge::conflict_name,
    repository::STALE_AFTER_MS,
    state::{Change, Fact, Format, Head, History, MIRRORED_OBJECTS_MAX, Object, State, lost_records},
    store::{Author, Edit, Limits, LockedCopy, StoreError},
};
pub(crate) use messages::{Operation, Request, Subject, Summary};
use offer::Offer;
pub(crate) use peer::{Connection, Peer, Transport};
use plan::{Plan, Planner};
pub(crate) use serving::Served;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Shows what the peer shows, and keeps the own trash.
    Follow,
    /// Like `Follow`, for a home. An intact object stays visible even if its loss was accepted for the peer.
    CatchUp,
    /// Becomes equal to the peer, whatever it was before.
    Replace,
    /// For each time, shows what either copy has shown. A snapshot can need packs that the other copy has pruned.
    Join,
}

/// What the peer is to the own copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerRole {
    /// It keeps its clients, and so its locks.
    Partner,
    /// In the last pass of a move. Its clients continue here, with their locks.
    SealedSource,
    /// In a merge. Its clients can continue here, too.
    FormerHome,
    /// In a merge, if the own copy includes its head. It only gives the restore points that the own copy lacks.
    Ancestor,
    /// In a failback. It had the device meanwhile, so a rollback of the stale own copy must not hide its backups.
    Successor,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The copy has all objects of the peer, but must not hide any yet.
    Deferred,
    /// The copy has changes that the peer lacks, so it cannot follow.
    Diverged,
}

pub(crate) enum SyncError {
    Own(ArchiveRefusal),
    Peer(ClientError),
}

impl From<ArchiveRefusal> for SyncError {
    fn from(refusal: ArchiveRefusal) -> Self {
        Self::Own(refusal)
    }
}

impl From<ClientError> for SyncError {
    fn from(error: ClientError) -> Self {
        Self::Peer(error)
    }
}

impl From<SyncError> for ClientError {
    fn from(error: SyncError) -> Self {
        match error {
            SyncError::Own(refusal) => refusal.into(),
            SyncError::Peer(error) => error,
        }
    }
}

/// When the own copy may hide and expire objects.
#[derive(Clone, Copy, Default)]
pub(crate) struct Retention {
    /// What was deleted up to this time is not fetched.
    pub(crate) horizon: Timestamp,
    /// See [`Terms::last_deletion`](bursar_domain::repository::Terms::last_deletion).
    pub(crate) last_deletion: Timestamp,
    /// For the age of locks.
    pub(crate) now: Timestamp,
    pub(crate) defers_deletions: bool,
}

type Guard = Arc<dyn Fn() -> Result<(), ArchiveRefusal> + Send + Sync>;

/// The copy that a sync changes.
pub(crate) struct Replica<'r> {
    pub(crate) store: ArchiveStore,
    /// The store that counts the room. That of an [incoming](ArchiveStore::incoming) copy does not.
    pub(crate) room: ArchiveStore,
    pub(crate) copy: CopyId,
    pub(crate) format: Format,
    pub(crate) limits: Limits,
    pub(crate) retention: Retention,
    /// The terms that select the restore points before the horizon whose objects are fetched. `None` for all points.
    pub(crate) terms: Option<Arc<Terms>>,
    pub(crate) peer_role: PeerRole,
    /// Runs with the lock of the copy, before each change.
    pub(crate) guard: Guard,
    /// Runs after each write.
    pub(crate) progress: &'r (dyn Fn() + Send + Sync),
    /// It excludes other transfers, so the parts need not be written with the lock of the copy.
    pub(crate) transfer: Arc<OwnedMutexGuard<()>>,
}

/// A plan, and what the copy was when it was made.
pub(crate) struct PlannedPass {
    plan: Plan,
    baseline: Baseline,
    retention: Retention,
    /// That of the peer.
    summary: Summary,
    is_whole: bool,
}

/// What the copy was at the last step of a pass. It shows the changes that clients and operators have made since.
#[derive(Clone, Copy)]
struct Baseline {
    mode: Mode,
    head: Head,
    last_rollback: Option<Timestamp>,
    has_other_changes: bool,
    /// Whether the peer has deleted or replaced an object since its offer. Only the format `objects` then goes on with the others.
    has_skipped: bool,
}

/// Keeps prunes from deleting while it exists.
pub(crate) struct Merging {
    store: ArchiveStore,
    copy: CopyId,
}

impl Merging {
    pub(crate) async fn begin(store: &ArchiveStore, copy: CopyId, fence: Generation) -> Result<Self, ArchiveRefusal> {
        store.set_merging(copy, true);
        let merging = Self { store: store.clone(), copy };
        store.note_merge(copy, fence).await.map(|()| merging)
    }
}

impl Drop for Merging {
    fn drop(&mut self) {
        self.store.set_merging(self.copy, false);
    }
}

fn changed() -> ArchiveRefusal {
    Code::ServerBusy.because("the archive has changed during the pass")
}

fn last_rollback(state: &State) -> Option<Timestamp> {
    Some(state.history()?.rollbacks.last()?.at)
}

impl PlannedPass {
    /// The bytes that it fetches.
    pub(crate) fn bytes(&self) -> u64 {
        self.plan.bytes()
    }
}

impl Baseline {
    /// Only a join tolerates new objects.
    fn check(&mut self, state: &State) -> Result<(), ArchiveRefusal> {
        self.has_other_changes |= state.head() != self.head;
        if last_rollback(state) != self.last_rollback || (self.has_other_changes && self.mode != Mode::Join) {
            return Err(changed());
        }
        Ok(())
    }
}

impl Replica<'_> {
    /// Waits until no other transfer writes into the copy.
    pub(crate) async fn begin(store: &ArchiveStore, copy: CopyId, format: Format, limits: Limits) -> Self {
        Self {
            store: store.clone(),
            room: store.clone(),
            copy,
            format,
            limits,
            retention: Retention::default(),
            terms: None,
            peer_role: PeerRole::Partner,
            guard: Arc::new(|| Ok(())),
            progress: &|| {},
            transfer: Arc::new(store.begin_transfer(copy).await),
        }
    }

    /// Makes a pass. If the changes since the own position do not lead to the digest of the peer, it takes its whole state.
    #[boxed]
    pub(crate) async fn sync(&self, peer: &mut Peer, mode: Mode) -> Result<Outcome, SyncError> {
        for wants_whole in [mode == Mode::Join, true] {
            let Some(pass) = self.prepare(peer, mode, wants_whole).await? else { return Ok(Outcome::Diverged) };
            let PlannedPass { summary, is_whole, .. } = pass;
            let is_comparable = mode != Mode::Join && !pass.plan.has_better_entry;
            let outcome = self.apply(peer, pass).await?.ok_or_else(changed)?;
            if outcome != Outcome::Done || !is_comparable || self.has_digest_of(summary, mode).await? {
                return Ok(outcome);
            }
            if is_whole {
                break;
            }
        }
        Err(changed().into())
    }

    /// A home takes all that another copy has and it lacks.
    ///
    /// `other` is the result of [`Peer::compare`].
    #[boxed]
    pub(crate) async fn take_from(&self, peer: &mut Peer, other: Option<Summary>, fence: Generation) -> Result<(), SyncError> {
        let is_merge = self.peer_role == PeerRole::FormerHome;
        let head = other.map_or(Head::UNKNOWN, |other| other.head);
        // A client that holds a lock in a former home relies on all objects there. Without a head, only the objects can tell whether
        // the peer is an ancestor.
        let offer = if is_merge || head == Head::UNKNOWN { Some(self.offer(peer, true).await?) } else { None };
        if is_merge && offer.as_ref().is_some_and(|offer| offer.summary.format != self.format) {
            drop(offer);
            return self.take_other_format(peer, fence).await;
        }
        let retention = self.retention;
        let has_all = move |copy: &mut LockedCopy<'_>| {
            let own = copy.state();
            let lacks_lock = is_merge && offer.as_ref().is_some_and(|offer| retention.lacks_live_lock(own, &offer.state));
            Ok(own.includes(head) && !lacks_lock && offer.is_none_or(|offer| has_all_of(own, &offer.state, head)))
        };
        if self.change(has_all).await? {
            // A prune that has listed the snapshots of a former home can continue here.
            if is_merge && self.format == Format::Restic {
                self.store.note_merge(self.copy, fence).await?;
                self.take_restore_points(peer).await?;
            }
            return Ok(());
        }
        let _merging = Merging::begin(&self.store, self.copy, fence).await?;
        let is_behind = other.is_none_or(|other| other.includes_caller);
        if !is_behind || self.sync(peer, Mode::CatchUp).await? != Outcome::Done {
            warn!(copy = %self.copy, "another copy of the archive has diverged, joining the two");
            self.sync(peer, Mode::Join).await?;
        }
        // Last, because the new objects can include locks.
        Ok(self.store.note_merge(self.copy, fence).await?)
    }

    /// In a history that a restore of the authority has lost, a device can have had an archive of the other format.
    ///
    /// The files of a repository do not say which of them are in the trash or in a restore point, so its journal becomes an object too.
    async fn take_other_format(&self, peer: &mut Peer, fence: Generation) -> Result<(), SyncError> {
        warn!(copy = %self.copy, "a merged copy has another format, keeping its files as objects");
        self.sync(peer, Mode::Join).await?;
        if self.format == Format::Restic {
            return Ok(());
        }
        let journal = peer.request(Operation::Changes { caller: Head::UNKNOWN, format: self.format, wants_whole: true }).await?;
        let object = ObjectInfo::of(lost_records(), &journal);
        let name = conflict_name(&object);
        let object = ObjectInfo { name: name.clone(), ..object };
        let upload = self.store.begin_upload(self.copy, Author::Merge { fence }, object, self.limits).await?;
        self.store.commit(self.store.write(upload, vec![journal.into()]).await?).await?;
        self.store.verify(self.copy, &name).await?;
        Ok(())
    }

    /// A former home is deleted after its merge, and can have points that the mirror did not keep.
    async fn take_restore_points(&self, peer: &mut Peer) -> Result<(), SyncError> {
        let replica = Replica {
            store: self.store.clone(),
            room: self.room.clone(),
            terms: None,
            peer_role: PeerRole::Ancestor,
            guard: Arc::clone(&self.guard),
            transfer: Arc::clone(&self.transfer),
            ..*self
        };
        if let Some(pass) = replica.prepare(peer, Mode::Join, true).await?.filter(|pass| !pass.plan.new_points.is_empty()) {
            replica.apply(peer, pass).await?;
        }
        Ok(())
    }

    async fn offer(&self, peer: &mut Peer, wants_whole: bool) -> Result<Offer, SyncError> {
        let caller = self.change(|copy| Ok(copy.state().head())).await?;
        let format = self.format;
        let encoded = peer.request(Operation::Changes { caller, format, wants_whole }).await?;
        Ok(self.store.run(move |_| Ok(Offer::parse(&encoded))).await??)
    }

    /// `None` if the copy has [diverged](Outcome::Diverged).
    pub(crate) async fn prepare(&self, peer: &mut Peer, mode: Mode, wants_whole: bool) -> Result<Option<PlannedPass>, SyncError> {
        let head = self.change(|copy| Ok(copy.state().head())).await?;
        let mut offer = self.offer(peer, wants_whole).await?;
        if !offer.is_whole && mode != Mode::Replace && self.lacks_old_point(offer.state.restore_points()).await? {
            offer = self.offer(peer, true).await?;
        }
        let Offer { summary, is_whole, .. } = offer;
        if !summary.includes_caller && matches!(mode, Mode::Follow | Mode::CatchUp) {
            return Ok(None);
        }
        let offer = self.verify_given_up(offer).await?;
        let retention = self.retention;
        let terms = self.terms.clone();
        let peer_role = self.peer_role;
        let plan = move |copy: &mut LockedCopy<'_>| {
            let own = copy.state();
            let mut baseline =
                Baseline { mode, head, last_rollback: last_rollback(own), has_other_changes: false, has_skipped: false };
            baseline.check(own)?;
            baseline = Baseline { head: own.head(), has_other_changes: false, ..baseline };
            let is_merge = matches!(peer_role, PeerRole::FormerHome | PeerRole::Ancestor);
            let mut retention = if is_merge { retention.of_merge(own) } else { retention };
            retention.last_deletion = own.catalogue().expiry_floor(retention.last_deletion);
            let planner = Planner {
                own,
                damaged: &copy.damaged_names(),
                offer: &offer,
                mode,
                retention,
                terms: terms.as_deref(),
                peer_role,
                is_locked: retention.is_locked(own),
            };
            let Some(plan) = planner.plan()? else { return Ok(None) };
            copy.session.arriving_points.clone_from(&plan.new_points);
            Ok(Some(PlannedPass { plan, baseline, retention, summary, is_whole }))
        };
        Ok(self.change(plan).await?)
    }

    /// The objects of a restore point before the own horizon can be missing from the recent changes.
    async fn lacks_old_point(&self, offered: Vec<RestorePoint>) -> Result<bool, ArchiveRefusal> {
        let retention = self.retention;
        let wanted = Vec::from_iter(offered.into_iter().filter(|point| plan::keeps(self.terms.as_deref(), *point)));
        self.change(move |copy| {
            let own = copy.state().restore_points();
            let horizon = retention.horizon.max(copy.state().horizon());
            Ok(wanted.iter().any(|point| point.at < horizon && !own.contains(point)))
        })
        .await
    }

    /// An object that the peer has given up stays in the own trash only if it is intact.
    async fn verify_given_up(&self, offer: Offer) -> Result<Offer, ArchiveRefusal> {
        let uploads = Vec::from_iter(offer.history().given_up.iter().copied());
        if !uploads.is_empty() {
            let find = move |copy: &mut LockedCopy<'_>| {
                let new = uploads.into_iter().filter(|upload| !copy.state().has_given_up(*upload));
                Ok(new.filter_map(|upload| Some(copy.catalogue().counterpart(upload)?.name())).collect())
            };
            self.store.find_damaged(self.copy, self.store.in_copy(self.copy, find).await?).await?;
        }
        Ok(offer)
    }

    /// `None` if it has [skipped](Baseline::has_skipped) objects, and so has not reached the head of the offer.
    #[boxed]
    pub(crate) async fn apply(&self, peer: &mut Peer, pass: PlannedPass) -> Result<Option<Outcome>, SyncError> {
        let PlannedPass { mut plan, mut baseline, retention, summary, is_whole } = pass;
        if is_whole || baseline.head.partial.is_some() {
            self.remove_useless_parts(&plan).await?;
        }
        let new_objects = plan.new_objects();
        let gap_until = plan.gap_until;
        let partial = Head { partial: summary.head.position, ..baseline.head };
        let begin = move |copy: &mut LockedCopy<'_>| {
            if new_objects > 0
                && (copy.state().len() + new_objects) as u64 > MIRRORED_OBJECTS_MAX
                && baseline.mode == Mode::Follow
            {
                let detail = format!("{} would have more than {MIRRORED_OBJECTS_MAX} objects, including its trash", copy.id);
                return Err(Code::TooManyObjects.because(detail).into());
            }
            // Before the first file, so that no audit takes that for the put of a client.
            let mut facts = Vec::from_iter(gap_until.map(Fact::Gap));
            if baseline.mode != Mode::Join && partial != baseline.head {
                facts.extend([Fact::Head(partial), Fact::Synced(copy.state().synced_until())]);
            }
            Ok(facts.into_iter().map(Edit::fact).collect())
        };
        let damaged = std::mem::take(&mut plan.damaged_removals);
        let unnamed = std::mem::take(&mut plan.unnamed_removals);
        let removes_first = !damaged.is_empty() || !unnamed.is_empty();
        if plan.has_additions() || removes_first || (self.format == Format::Objects && !plan.removals.is_empty()) {
            self.commit(&mut baseline, begin).await?;
        }
        if !damaged.is_empty() {
            self.commit(&mut baseline, move |copy| Ok(copy.remove(damaged).map(|()| Vec::new())?)).await?;
        }
        for names in unnamed.chunks(self.store.batching().objects).map(<[_]>::to_vec) {
            self.commit(&mut baseline, move |copy| Ok(copy.set_aside(names).map(|()| Vec::new())?)).await?;
        }
        for stage in std::mem::take(&mut plan.additions) {
            plan.damaged_at_peer.extend(self.add(peer, &mut baseline, stage).await?);
        }
        if baseline.has_skipped {
            return Ok(None);
        }
        let outcome = self.change(move |copy| finish(copy, plan, baseline, retention)).await?;
        self.store.note_usage(self.copy);
        Ok(Some(outcome))
    }

    async fn has_digest_of(&self, peer: Summary, mode: Mode) -> Result<bool, ArchiveRefusal> {
        let digest: fn(&Summary) -> Hash = if mode == Mode::Replace { |it| it.whole_digest } else { |it| it.visible_digest };
        let own = self.store.in_copy(self.copy, |copy| Ok(Summary::of(copy.state(), Head::UNKNOWN))).await?;
        // A client can have written since.
        Ok(digest(&own) == digest(&peer) || (mode == Mode::CatchUp && own.head != peer.head))
    }

    /// Runs a job with the lock and the journal of the copy, if that may still be changed.
    async fn change<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LockedCopy<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let guard = Arc::clone(&self.guard);
        let format = self.format;
        let horizon = self.retention.horizon;
        self.store
            .in_copy(self.copy, move |copy| {
                guard()?;
                copy.start_journal(format, horizon)?;
                work(copy)
            })
            .await
    }

    /// Commits a step of a pass. Those of a join are changes of the own copy, which its mirror follows.
    async fn commit(
        &self,
        baseline: &mut Baseline,
        edits: impl FnOnce(&mut LockedCopy<'_>) -> Result<Vec<Edit>, StoreError> + Send + 'static,
    ) -> Result<(), ArchiveRefusal> {
        let mut next = *baseline;
        let commit = move |copy: &mut LockedCopy<'_>| {
            next.check(copy.state())?;
            let mut edits = edits(copy)?;
            if next.mode == Mode::Join && !edits.is_empty() {
                edits.push(Edit::Advance);
            }
            copy.commit(edits)?;
            Ok(Baseline { head: copy.state().head(), ..next })
        };
        *baseline = self.change(commit).await?;
        Ok(())
    }
}

impl Retention {
    /// A merge does not have the terms of the repository, so it goes by the deletions in the own copy.
    fn of_merge(self, own: &State) -> Self {
        Self { last_deletion: own.horizon().max(own.catalogue().last_deletion().unwrap_or_default()), ..self }
    }

    /// A client that holds a lock relies on the objects that it has listed.
    fn is_locked(self, state: &State) -> bool {
        self.live_locks(state).next().is_some()
    }

    fn lacks_live_lock(self, own: &State, peer: &State) -> bool {
        self.live_locks(peer).any(|lock| own.catalogue().get(lock.file).is_none())
    }

    fn live_locks(self, state: &State) -> impl Iterator<Item = Object<'_>> {
        state.catalogue().of_kind(ObjectKind::Locks).filter(move |lock| self.now.since_ms(lock.arrived()) < STALE_AFTER_MS)
    }
}

/// Whether `own` has or has had all objects of a peer whose `head` it includes.
fn has_all_of(own: &State, peer: &State, head: Head) -> bool {
    let is_ancestor = head != Head::UNKNOWN;
    let has_uploads = is_ancestor || plan::knows_all_objects(own, peer);
    has_uploads && plan::knows_other_objects(own, peer, is_ancestor)
}

/// Removes objects that the device has deleted at the peer. It fails while one of them can repair an object that stays.
fn remove_superseded(copy: &mut LockedCopy<'_>, names: &[ObjectName], mode: Mode) -> Result<(), StoreError> {
    // No repair reads an incoming copy while its move runs.
    if mode != Mode::Replace && !names.is_empty() {
        let needed: BTreeSet<_> = copy.damaged_entries().into_values().filter_map(|entry| entry.hash).collect();
        let is_needed = |name: &&ObjectName| copy.state().get(name).and_then(|it| it.hash).is_some_and(|it| needed.contains(&it));
        if let Some(name) = names.iter().find(is_needed) {
            return Err(Code::ServerBusy.because(format!("object {name} must first repair one with the same contents")).into());
        }
    }
    for names in names.chunks(copy.store.batching().objects) {
        copy.remove(names.to_vec())?;
    }
    Ok(())
}

/// Hides what the peer has deleted, and takes its history.
fn finish(copy: &mut LockedCopy<'_>, plan: Plan, mut baseline: Baseline, retention: Retention) -> Result<Outcome, StoreError> {
    baseline.check(copy.state())?;
    // The collector forgets the arriving points if the state of the copy leaves the cache.
    if plan.needed_by_points.iter().any(|upload| copy.catalogue().counterpart(*upload).is_none()) {
        return Err(changed().into());
    }
    let Plan {
        endings,
        removals,
        losses,
        history,
        hides_objects,
        damaged_at_peer,
        new_points,
        ended_points,
        gap_until,
        peer_latest,
        ..
    } = plan;
    if hides_objects && baseline.mode != Mode::Replace {
        let is_locked = retention.is_locked(copy.state());
        if baseline.mode == Mode::Join && (is_locked || baseline.has_other_changes) {
            return Err(changed().into());
        }
        // While both copies lack an object, the packs that the peer has deleted may have the only intact copy of its data.
        let mut damaged = copy.damaged_names().into_iter().filter_map(|name| copy.catalogue().named(&name));
        let has_intact_twin = |object: Object<'_>| {
            copy.catalogue()
                .with_key(object.key())
                .any(|twin| twin.is_shared() && twin.entry == object.entry && !copy.is_damaged(&twin.name()))
        };
        let lacks_objects =
            damaged.any(|it| it.is_visible(None) && damaged_at_peer.contains(&it.file.upload()) && !has_intact_twin(it));
        if is_locked || retention.defers_deletions || (lacks_objects && baseline.mode != Mode::Join) {
            // The peer can let these deletions expire meanwhile, which leaves no gap.
            if baseline.mode != Mode::Join && copy.state().synced_until() < peer_latest {
                let facts = gap_until.map(Fact::Gap).into_iter().chain([Fact::Synced(peer_latest)]);
                copy.commit(facts.map(Edit::fact).collect())?;
            }
            return Ok(Outcome::Deferred);
        }
    }
    remove_superseded(copy, &removals, baseline.mode)?;
    if !losses.is_empty() {
        info!(copy = %copy.id, objects = losses.len(), "dropping damaged objects whose loss was accepted for the other copy");
        copy.give_up(losses)?;
    }
    let mut edits = Vec::new();
    for (file, periods) in endings {
        edits.extend(copy.catalogue().get(file).map(|object| Edit::periods(object, periods)));
    }
    let is_reset = history.iter().any(|change| matches!(change, Change::History(Fact::Reset)));
    edits.extend(history.into_iter().map(Edit::Note));
    let points = copy.state().restore_points().into_iter().filter(|_| is_reset).chain(new_points).map(Fact::Point);
    edits.extend(points.chain(ended_points.into_iter().map(Fact::PointEnded)).map(Edit::fact));
    if baseline.mode == Mode::Join {
        let has_come_back =
            |fact: &Fact| matches!(fact, Fact::GivenUp(upload) if copy.catalogue().counterpart(*upload).is_some());
        let own = copy.state().history().into_iter().flat_map(History::facts).filter(|fact| !has_come_back(fact));
        edits.extend(own.map(Edit::fact).chain([Edit::Advance]));
        copy.end_run();
    }
    copy.commit(edits)?;
    copy.session.arriving_points.clear();
    crate::points::deletions_followed();
    Ok(Outcome::Done)
}
