//! The plan for the format `objects`, which has no trash, and in which a name can get other contents.
//!
//! An object goes for good, so that needs two proofs: the peer includes the own head, and it names the deletion. A head alone is not
//! enough, because a virtual machine that is resumed twice repeats its positions. [`Planner::is_superseded`] has the exceptions.

use bursar_protocol::{ObjectInfo, ObjectName};

use super::{Mode, NewObject, Plan, Planner};
use crate::{
    merge::conflict_name,
    state::{Change, Entry, Head, removal},
};

const NEW_NAMES: usize = 0;
/// They come last, so that the copy has the former contents under their conflict name by then.
const REPLACEMENTS: usize = 1;

impl Planner<'_> {
    /// `None` if the own copy has an object that the peer has neither kept nor deleted.
    pub(super) fn plan_objects(&self) -> Option<Plan> {
        let Self { own, offer, mode, .. } = *self;
        let mut plan = Plan::default();
        for (name, offered) in offer.state.others() {
            let object = NewObject::of(name.clone(), offered, None);
            match own.get(name) {
                None => self.add_to(&mut plan.additions[NEW_NAMES], object),
                Some(entry) if entry == offered => {}
                // A repair brings the contents to the copy that lacks the hash.
                Some(_) if offered.hash.is_none() => plan.has_better_entry = true,
                Some(entry) if entry.hash.is_none() && mode == Mode::Join => {}
                Some(_) if mode == Mode::Join => self.keep_both(&mut plan, object),
                Some(entry) if entry.hash.is_none() => self.add_to(&mut plan.additions[REPLACEMENTS], object),
                Some(entry) if self.is_superseded(name, entry) => {
                    plan.damaged_removals.extend(self.damaged.get(name).cloned());
                    self.add_to(&mut plan.additions[REPLACEMENTS], object);
                }
                Some(_) => return None,
            }
        }
        if mode != Mode::Join {
            for (name, entry) in self.objects_absent_at_peer() {
                if !self.is_superseded(name, entry) {
                    return None;
                }
                let removals = if self.damaged.contains(name) { &mut plan.damaged_removals } else { &mut plan.removals };
                removals.push(name.clone());
            }
        }
        plan.history.extend(self.new_removals());
        plan.history.extend(self.history());
        Some(plan)
    }

    /// The own object keeps its name. The removal lets a mirror with the other contents follow.
    fn keep_both(&self, plan: &mut Plan, object: NewObject) {
        let Some(info) = object.info() else { return };
        let ObjectInfo { ref name, hash, .. } = info;
        plan.history.push(Change::Removal(removal(name, hash), self.own.head().number()));
        let kept = conflict_name(&info);
        if self.own.get(&kept) != Some(object.entry) {
            self.add_to(&mut plan.additions[NEW_NAMES], NewObject { conflict_name: Some(kept), ..object });
        }
    }

    fn objects_absent_at_peer(&self) -> Vec<(&ObjectName, Entry)> {
        let Self { own, offer, .. } = *self;
        if offer.is_whole {
            own.others().filter(|(name, _)| offer.state.get(name).is_none()).collect()
        } else {
            offer.gone.iter().filter_map(|name| Some((name, own.get(name)?))).collect()
        }
    }

    /// Whether the device has deleted an own object, which the peer lacks or has with other contents.
    fn is_superseded(&self, name: &ObjectName, entry: Entry) -> bool {
        let Self { own, offer, mode, .. } = *self;
        // The source of a move still has its objects, and recent changes follow exactly the own position.
        if mode == Mode::Replace || !offer.is_whole {
            return true;
        }
        let is_ancestor = own.head() != Head::UNKNOWN;
        match entry.hash {
            // A mirror without a history still follows its source. A home can have got the object again.
            Some(_) => offer.state.has_removed(name, entry) && (is_ancestor || mode == Mode::Follow),
            // Its file is kept as lost.
            None => is_ancestor,
        }
    }

    /// Each copy must be able to explain all deletions to a third one, also those of objects that it never had.
    fn new_removals(&self) -> impl Iterator<Item = Change> {
        let own = self.own.removals.as_ref();
        let offered = self.offer.state.removals.iter().flatten();
        let new = offered.filter(move |(removal, number)| own.and_then(|own| own.get(*removal)) < Some(*number));
        new.map(|(removal, number)| Change::Removal(*removal, *number))
    }
}
