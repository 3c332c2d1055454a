//! Compares an offer with the own state, and plans the changes to that. It accesses no disk.
//!
//! Each object gets the periods that it must have in the end. It first gets them in addition to its own, which only makes more
//! visible. What remains to be done are its *endings*. The format `objects` has no periods, and [its own rules](objects).

mod objects;

use std::collections::BTreeSet;

use bursar_domain::{
    Timestamp,
    repository::{RestorePoint, Terms},
};
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectKind, ObjectName};

use super::{Mode, PeerRole, Retention, offer::Offer};
use crate::{
    merge::{check_same_repository, conflict_name},
    state::{Change, Entry, Fact, Head, Object, Periods, Rollback, State, Stored, lost_records},
};

/// restic stores packs, then indexes, then snapshots. Locks come last.
const KINDS: [ObjectKind; 6] =
    [ObjectKind::Keys, ObjectKind::Config, ObjectKind::Data, ObjectKind::Index, ObjectKind::Snapshots, ObjectKind::Locks];

/// Additions that do not depend on each other.
#[derive(Default)]
pub(super) struct Stage {
    /// The own objects that get further periods, as after a rollback.
    pub(super) extensions: Vec<(Stored, Periods)>,
    pub(super) fetches: Vec<NewObject>,
    /// The objects that the peer has damaged. They become damage of the own copy, so that their loss is noticed after a promotion.
    pub(super) lost: Vec<NewObject>,
}

#[derive(Clone)]
pub(super) struct NewObject {
    /// At the peer.
    pub(super) name: ObjectName,
    /// Set if a join has found other contents under that name.
    pub(super) conflict_name: Option<ObjectName>,
    pub(super) entry: Entry,
    /// `None` for a lock, and in the format `objects`.
    pub(super) periods: Option<Periods>,
}

#[derive(Default)]
pub(super) struct Plan {
    /// One for each of [`KINDS`].
    pub(super) additions: [Stage; KINDS.len()],
    pub(super) endings: Vec<(Stored, Periods)>,
    /// Whether an ending takes a visible object.
    pub(super) hides_objects: bool,
    /// The objects that the peer no longer has, if no trash keeps them. Also [`lost_records`], once they are replaced.
    pub(super) removals: Vec<ObjectName>,
    /// Like `removals`, for damaged objects of the format `objects`. They go first, so that no intact object waits for their repair.
    pub(super) damaged_removals: Vec<ObjectName>,
    /// Like `damaged_removals`, for objects whose deletion the peer cannot name. Their files are kept as lost.
    pub(super) unnamed_removals: Vec<ObjectName>,
    /// Whether the own copy knows the hash of an object, and the peer does not. Their digests then differ.
    pub(super) has_better_entry: bool,
    /// The damaged objects whose loss was accepted for the peer.
    pub(super) losses: Vec<ObjectName>,
    pub(super) history: Vec<Change>,
    pub(super) damaged_at_peer: BTreeSet<Stored>,
    /// The restore points of the peer that the own copy gets.
    pub(super) new_points: Vec<RestorePoint>,
    /// The hidden uploads that the new points need.
    pub(super) needed_by_points: Vec<Stored>,
    pub(super) ended_points: Vec<Timestamp>,
    /// Set if the pass leaves a [gap](crate::state::History::gap_until).
    pub(super) gap_until: Option<Timestamp>,
    /// The time of the last change at the peer.
    pub(super) peer_latest: Timestamp,
}

pub(super) struct Planner<'p> {
    pub(super) own: &'p State,
    pub(super) damaged: &'p BTreeSet<ObjectName>,
    pub(super) offer: &'p Offer,
    pub(super) mode: Mode,
    pub(super) retention: Retention,
    pub(super) terms: Option<&'p Terms>,
    pub(super) peer_role: PeerRole,
    pub(super) is_locked: bool,
}

impl NewObject {
    fn of(name: ObjectName, entry: Entry, periods: Option<Periods>) -> Self {
        Self { name, conflict_name: None, entry, periods }
    }

    pub(super) fn own_name(&self) -> &ObjectName {
        self.conflict_name.as_ref().unwrap_or(&self.name)
    }

    /// `None` if its hash is unknown.
    pub(super) fn info(&self) -> Option<ObjectInfo> {
        self.entry.info(self.name.clone())
    }

    fn under_conflict_name(self) -> Self {
        Self { conflict_name: Some(conflict_name(&self.entry.info_or_zero(self.name.clone()))), ..self }
    }
}

impl Plan {
    pub(super) fn fetches(&self) -> impl Iterator<Item = &NewObject> {
        self.additions.iter().flat_map(|stage| &stage.fetches)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.fetches().fold(0, |sum: u64, object| sum.saturating_add(object.entry.size))
    }

    pub(super) fn new_objects(&self) -> usize {
        self.additions.iter().map(|stage| stage.fetches.len() + stage.lost.len()).sum()
    }

    pub(super) fn has_additions(&self) -> bool {
        self.new_objects() > 0 || self.additions.iter().any(|stage| !stage.extensions.is_empty())
    }

    fn stage(&mut self, kind: ObjectKind) -> &mut Stage {
        &mut self.additions[KINDS.iter().position(|known| *known == kind).expect("all kinds have a stage")]
    }
}

/// A copy without terms keeps all points.
pub(super) fn keeps(terms: Option<&Terms>, point: RestorePoint) -> bool {
    terms.is_none_or(|terms| terms.keeps(point))
}

/// Whether `own` has, or has had, each object of `other`.
pub(super) fn knows_all_objects(own: &State, other: &State) -> bool {
    shared(other).all(|object| {
        own.catalogue().counterpart(object.file).is_some() || object.is_expired(own.horizon()) || has_removed(own, object)
    })
}

/// Like [`knows_all_objects`], for the objects that are in no catalogue. A removal counts only if the head of `other` is known to be
/// older, because its device can have stored the same object again.
pub(super) fn knows_other_objects(own: &State, other: &State, is_ancestor: bool) -> bool {
    let is_of_device = |name: &ObjectName| other.has_object_journal() || !is_own_record(other, name);
    let has_forgotten = own.has_forgotten_removals_since(other.head());
    other.others().filter(|(name, _)| is_of_device(name)).all(|(name, entry)| {
        own.get(name).is_some_and(|known| !known.contradicts(entry))
            || (is_ancestor && (has_forgotten || entry.hash.is_none() || own.has_removed(name, entry)))
    })
}

/// Whether one of the [local objects](State::local_objects) of a repository is a lock or a marker. A merge has added the others.
fn is_own_record(state: &State, name: &ObjectName) -> bool {
    Stored::parse(name).is_some() || (*name == lost_records() && state.has_lost_records())
}

/// Whether a copy recorded the deletion of an object for a mirror that had no journal yet.
fn has_removed(state: &State, object: Object<'_>) -> bool {
    state.has_removed(&object.file.upload().name(), object.entry)
}

fn shared(state: &State) -> impl Iterator<Item = Object<'_>> {
    state.catalogue().all().filter(|object| object.is_shared())
}

fn configurations(state: &State) -> Vec<ObjectInfo> {
    state.catalogue().of_kind(ObjectKind::Config).filter_map(|object| object.entry.info(object.name())).collect()
}

/// The rollbacks that a join must apply to `state`: the first that only `other` has made, and all later ones.
///
/// Otherwise the join would undo them. But a backup that `state` has taken since can need any of its objects, and must not be lost.
/// It is safe if `other` has it too, unless `other` has also missed a rollback. The home
/// [reports](crate::state::Catalogue::undone_rollback) a rollback that a join has undone, and an operator decides.
fn missed_rollbacks(state: &State, other: &State, is_in_use: bool) -> Vec<Rollback> {
    let Some((own, of_other)) = state.history().zip(other.history()) else { return Vec::new() };
    let Some(first) = of_other.rollbacks.difference(&own.rollbacks).next() else { return Vec::new() };
    let rollbacks = Vec::from_iter(own.rollbacks.union(&of_other.rollbacks).filter(|rollback| *rollback >= first).copied());
    let has_other_missed_none = own.rollbacks.is_subset(&of_other.rollbacks);
    let is_safe = |object: Object<'_>| {
        let is_earlier = object.arrived() <= first.at;
        if other.catalogue().counterpart(object.file).is_some() {
            return is_earlier || has_other_missed_none;
        }
        // What only the copy in use has got is newer, also if the clock of the rollback was ahead.
        let other_may_have_had_it = object.arrived() <= other.horizon() || other.has_given_up(object.file);
        is_earlier && (other_may_have_had_it || !is_in_use)
    };
    let are_possible = rollbacks.iter().all(|rollback| rollback.to >= own.horizon || own.points.contains_key(&rollback.to))
        && shared(state).all(is_safe);
    if are_possible { rollbacks } else { Vec::new() }
}

/// When an object that has expired in `state` was deleted at the latest. The ledger allows no rollback to a time before the
/// horizon, except to a restore point, and that would have kept the object.
fn deleted_no_later_than(state: &State, object: Object<'_>) -> Timestamp {
    let mut points = state.restore_points().into_iter().map(|point| point.at);
    let next_point = points.find(|at| *at > object.periods.last_change());
    state.horizon().min(state.catalogue().latest).min(next_point.unwrap_or(state.horizon()))
}

fn after(rollbacks: &[Rollback], periods: &Periods) -> Periods {
    rollbacks.iter().fold(periods.clone(), |periods, rollback| periods.rolled_back(*rollback))
}

impl Planner<'_> {
    /// `None` if the own copy has an object that the peer should have, but does not know.
    pub(super) fn plan(&self) -> Result<Option<Plan>, ArchiveRefusal> {
        let Self { own, offer, mode, .. } = *self;
        if own.format() != offer.state.format() {
            return Ok((mode == Mode::Join).then(|| self.plan_other_format()));
        }
        if own.has_object_journal() {
            return Ok(self.plan_objects());
        }
        if self.may_be_unrelated() {
            check_same_repository(&configurations(own), &configurations(&offer.state))?;
        }
        let is_join = mode == Mode::Join;
        let is_own_in_use = self.peer_role != PeerRole::Successor;
        let missed_by_own =
            if is_join && !self.is_locked { missed_rollbacks(own, &offer.state, is_own_in_use) } else { Vec::new() };
        let missed_by_peer = if is_join && is_own_in_use { missed_rollbacks(&offer.state, own, false) } else { Vec::new() };
        let damaged_at_peer = offer.damaged.iter().filter_map(Stored::parse).map(Stored::upload).collect();
        let mut plan =
            Plan { damaged_at_peer, new_points: self.new_points(), ended_points: self.ended_points(), ..Plan::default() };
        if self.peer_role == PeerRole::Ancestor {
            self.add_objects_of_new_points(&mut plan);
            return Ok(Some(plan));
        }
        let points = [own.restore_points(), plan.new_points.clone()].concat();
        for offered in shared(&offer.state) {
            let periods = match mode {
                Mode::Replace => offered.periods.clone(),
                Mode::Follow | Mode::CatchUp | Mode::Join => after(&missed_by_peer, offered.periods).as_shown(),
            };
            if !periods.is_visible(None) && periods.is_in_any(&plan.new_points) && !own.has_given_up(offered.file) {
                plan.needed_by_points.push(offered.file.upload());
            }
            match own.catalogue().counterpart(offered.file) {
                None if self.is_expired(offered, &periods, &points) => {}
                None => self.add(&mut plan, offered, periods),
                Some(object) if is_join => self.change(&mut plan, object, after(&missed_by_own, object.periods).union(&periods)),
                Some(object) => self.change(&mut plan, object, periods),
            }
        }
        for object in self.absent_at_peer() {
            match mode {
                Mode::Replace => plan.removals.push(object.name()),
                Mode::Join => self.change(&mut plan, object, after(&missed_by_own, object.periods)),
                Mode::Follow | Mode::CatchUp if self.follow_absence(&mut plan, object) => {}
                Mode::Follow | Mode::CatchUp => return Ok(None),
            }
        }
        self.take_local_objects(&mut plan);
        if !self.takes_over() && offer.is_whole && !offer.state.has_lost_records() && own.has_lost_records() {
            plan.removals.push(lost_records());
        }
        plan.gap_until = self.new_gap();
        plan.peer_latest = offer.state.catalogue().latest;
        plan.history = self.history();
        plan.history.extend(plan.gap_until.map(Fact::Gap).map(Change::History));
        Ok(Some(plan))
    }

    /// A device can delete its configuration, and store another one. So that tells two repositories apart only if the history of
    /// neither includes that of the other.
    fn may_be_unrelated(&self) -> bool {
        match self.mode {
            Mode::Replace => false,
            Mode::Follow | Mode::CatchUp => self.own.head() == Head::UNKNOWN,
            Mode::Join => self.peer_role != PeerRole::Ancestor,
        }
    }

    /// A mirror can have taken a horizon from its source that the source has corrected since.
    fn own_horizon(&self) -> Timestamp {
        let Self { own, offer, mode, retention, .. } = *self;
        let is_uncorrected = mode == Mode::Follow && offer.state.is_uncorrected(own.horizon(), retention.now);
        if is_uncorrected { retention.horizon } else { retention.horizon.max(own.horizon()) }
    }

    /// The points of the peer that the own copy lacks, and whose objects it gets: with the trash, or because it keeps the point.
    fn new_points(&self) -> Vec<RestorePoint> {
        let own = self.own.restore_points();
        let is_wanted = |point: RestorePoint| {
            self.mode == Mode::Replace || point.at >= self.own_horizon() || (self.offer.is_whole && keeps(self.terms, point))
        };
        self.offer.state.restore_points().into_iter().filter(|point| !own.contains(point) && is_wanted(*point)).collect()
    }

    /// A mirror keeps the points that its source has ended, but not those whose time its source has corrected.
    fn ended_points(&self) -> Vec<Timestamp> {
        let peer = &self.offer.state;
        let of_peer = peer.restore_points();
        let has_ended = |at: &Timestamp| match self.mode {
            Mode::Replace => of_peer.iter().all(|point| point.at != *at),
            Mode::Follow | Mode::CatchUp => *at > peer.catalogue().latest,
            Mode::Join => false,
        };
        self.own.restore_points().into_iter().map(|point| point.at).filter(has_ended).collect()
    }

    /// Adds the objects that only the new points need. They have expired in the own history, so they stay hidden.
    fn add_objects_of_new_points(&self, plan: &mut Plan) {
        let own = self.own;
        for offered in shared(&self.offer.state) {
            if !offered.is_in_any(&plan.new_points) || own.has_given_up(offered.file) {
                continue;
            }
            plan.needed_by_points.push(offered.file.upload());
            if own.catalogue().counterpart(offered.file).is_none() {
                let deleted = deleted_no_later_than(own, offered).max(self.offer.state.catalogue().latest);
                self.add(plan, offered, offered.periods.hidden(deleted).as_shown());
            }
        }
    }

    /// Whether the own copy would remove an object at once that it gets with these periods.
    fn is_expired(&self, offered: Object<'_>, periods: &Periods, points: &[RestorePoint]) -> bool {
        let is_needed = periods.is_visible(None) || periods.is_in_any(points);
        self.mode != Mode::Replace && offered.is_expired(self.own_horizon()) && !is_needed
    }

    fn absent_at_peer(&self) -> Vec<Object<'_>> {
        let Self { own, offer, .. } = *self;
        if offer.is_whole {
            shared(own).filter(|object| offer.state.catalogue().counterpart(object.file).is_none()).collect()
        } else {
            offer.gone.iter().filter_map(|upload| own.catalogue().counterpart(Stored::parse(upload)?)).collect()
        }
    }

    fn add(&self, plan: &mut Plan, offered: Object<'_>, periods: Periods) {
        if periods.is_spare() {
            return;
        }
        // An object that only a restore point needs is no new deletion, and takes no room in the trash.
        let is_old = periods.deleted().is_some_and(|deleted| deleted <= self.own_horizon());
        let periods = if is_old && periods.is_in_any(&plan.new_points) { periods } else { self.kept(&periods) };
        self.add_to(plan.stage(offered.kind()), NewObject::of(offered.name(), offered.entry, Some(periods)));
    }

    fn add_to(&self, stage: &mut Stage, object: NewObject) {
        if self.is_lost(&object) { stage.lost.push(object) } else { stage.fetches.push(object) }
    }

    fn is_lost(&self, object: &NewObject) -> bool {
        object.entry.hash.is_none() || self.offer.damaged.contains(&object.name)
    }

    fn change(&self, plan: &mut Plan, object: Object<'_>, periods: Periods) {
        let is_unchanged =
            if self.mode == Mode::Replace { periods == *object.periods } else { periods.looks_like(object.periods) };
        if is_unchanged {
            return;
        }
        let periods = self.kept(&periods);
        let extended = object.periods.union(&periods);
        if !extended.looks_like(object.periods) {
            plan.stage(object.kind()).extensions.push((object.file, periods.clone()));
        }
        if extended != periods || extended.looks_like(object.periods) {
            plan.hides_objects |= extended.is_visible(None) && !periods.is_visible(None);
            plan.endings.push((object.file, periods));
        }
    }

    fn kept(&self, periods: &Periods) -> Periods {
        if self.mode == Mode::Replace { periods.clone() } else { periods.kept_after(self.retention.last_deletion) }
    }

    /// An object can have expired at the peer, or have been given up. Returns `false` if neither explains its absence.
    fn follow_absence(&self, plan: &mut Plan, object: Object<'_>) -> bool {
        let peer = &self.offer.state;
        let latest = peer.catalogue().latest;
        let is_given_up = peer.has_given_up(object.file);
        if is_given_up && self.damaged.contains(&object.name()) {
            plan.losses.push(object.name());
            return true;
        }
        // Without a history, the peer may never have had the object.
        let can_have_expired = self.own.head() != Head::UNKNOWN && object.arrived() <= peer.horizon();
        let deleted = if is_given_up {
            (self.mode == Mode::Follow).then_some(latest)
        } else if can_have_expired || has_removed(peer, object) || !self.offer.is_whole {
            Some(if object.arrived() <= peer.horizon() { deleted_no_later_than(peer, object) } else { latest })
        } else {
            None
        };
        if let Some(deleted) = deleted {
            self.change(plan, object, object.periods.hidden(deleted));
        }
        deleted.is_some() || !object.is_visible(None)
    }

    /// Whether the clients of the peer continue in the own copy.
    const fn takes_over(&self) -> bool {
        matches!(self.peer_role, PeerRole::SealedSource | PeerRole::FormerHome)
    }

    fn take_local_objects(&self, plan: &mut Plan) {
        let Self { own, offer, mode, .. } = *self;
        for (name, entry) in offer.state.local_objects() {
            let object = NewObject::of(name, entry, None);
            if !is_own_record(&offer.state, &object.name) {
                self.add_merged(plan, object, false);
            } else if self.takes_over() && own.get(&object.name).is_none() && (mode == Mode::Replace || !self.is_lost(&object)) {
                self.add_to(plan.stage(ObjectKind::Locks), object);
            }
        }
        if self.peer_role == PeerRole::SealedSource {
            plan.removals.extend(own.local_objects().map(|(name, _)| name).filter(|name| offer.state.get(name).is_none()));
        }
    }

    /// The files of the peer become objects, without their history.
    fn plan_other_format(&self) -> Plan {
        let peer = &self.offer.state;
        let mut plan = Plan::default();
        for (name, entry) in peer.objects() {
            let file = Stored::parse(&name);
            let is_lock = peer.has_restic_journal() && file.is_some_and(Stored::is_lock);
            let is_reserved = self.own.has_restic_journal() && (file.is_some() || name == lost_records());
            if !is_lock {
                self.add_merged(&mut plan, NewObject::of(name, entry, None), is_reserved);
            }
        }
        plan
    }

    /// Adds an object from an archive of the other format. It gets its conflict name if its own has other contents, or
    /// `is_reserved`. A loss becomes damage only if the peer is about to be deleted.
    fn add_merged(&self, plan: &mut Plan, mut object: NewObject, is_reserved: bool) {
        if is_reserved || self.own.get(&object.name).is_some_and(|own| own.contradicts(object.entry)) {
            object = object.under_conflict_name();
        }
        if self.own.get(object.own_name()).is_none() && (self.takes_over() || !self.is_lost(&object)) {
            self.add_to(plan.stage(ObjectKind::Data), object);
        }
    }

    /// The gap of the peer, if that has passed a change which the own copy lacks.
    fn new_gap(&self) -> Option<Timestamp> {
        let Self { own, offer, mode, .. } = *self;
        let of_peer = offer.state.gap_until()?.min(offer.state.catalogue().latest);
        let known_until = match mode {
            Mode::Follow | Mode::CatchUp => own.synced_until(),
            // The two have diverged after the newest object that both have.
            Mode::Join if self.peer_role == PeerRole::Partner => {
                let common = shared(own).filter(|object| offer.state.catalogue().counterpart(object.file).is_some());
                common.map(Object::arrived).max().unwrap_or_default()
            }
            // After a promotion, the ledger knows the gap. A move takes that of its source.
            Mode::Join | Mode::Replace => return None,
        };
        (of_peer > known_until).then_some(of_peer)
    }

    /// The last changes of a pass.
    fn history(&self) -> Vec<Change> {
        let Self { own, offer, mode, .. } = *self;
        let peer = &offer.state;
        let mut facts = Vec::from_iter(offer.is_whole.then_some(Fact::Reset));
        facts.extend(offer.history().facts().filter(|fact| match fact {
            Fact::Point(_) => false,
            Fact::Gap(_) | Fact::Synced(_) => mode == Mode::Replace,
            _ => true,
        }));
        let mut changes = Vec::new();
        if mode == Mode::Join {
            let has_object = |upload: &Stored| [own, peer].iter().any(|state| state.catalogue().counterpart(*upload).is_some());
            facts.retain(|fact| !matches!(fact, Fact::GivenUp(upload) if has_object(upload)));
        } else {
            let own_horizon = if mode == Mode::Replace { Timestamp(0) } else { self.own_horizon() };
            // The source can have corrected a horizon in the future.
            let own_gap = own.gap_until().min(Some(peer.catalogue().latest)).filter(|_| mode != Mode::Replace);
            facts.extend(own_gap.map(Fact::Gap));
            facts.extend([Fact::Horizon(own_horizon), Fact::Head(peer.head())]);
            changes.push(Change::Latest(peer.catalogue().latest));
        }
        if mode == Mode::Replace && own.has_restic_journal() && (own.removals.is_some() || peer.removals.is_some()) {
            changes.push(Change::RecordRemovals(false));
            changes.extend(peer.removals_as_changes());
        }
        changes.into_iter().chain(facts.into_iter().map(Change::History)).collect()
    }
}
