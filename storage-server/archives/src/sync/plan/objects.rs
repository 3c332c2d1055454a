//! The plan for the format `objects`, which has no trash, and in which a name can get other contents.
//!
//! An object goes for good, so that needs two proofs: the peer includes the own head, and it names the deletion. A head alone is not
//! enough, because a virtual machine that is resumed twice repeats its positions. If the peer cannot name the deletion, the file is
//! kept as lost.

use bursar_protocol::ObjectName;

use super::{Mode, NewObject, Plan, Planner};
use crate::state::{Change, Entry, Head, removal};

const NEW_NAMES: usize = 0;
/// They come last, so that the copy has the former contents under their conflict name by then.
const REPLACEMENTS: usize = 1;

impl Planner<'_> {
    /// `None` if the own copy has an object that the peer has neither kept nor deleted.
    pub(super) fn plan_objects(&self) -> Option<Plan> {
        let Self { own, offer, mode, .. } = *self;
        let has_forgotten = offer.state.has_forgotten_removals_since(own.head());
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
                Some(entry) if self.is_known_to_be_deleted(name, entry) => {
                    plan.damaged_removals.extend(self.damaged.get(name).cloned());
                    self.add_to(&mut plan.additions[REPLACEMENTS], object);
                }
                Some(_) if has_forgotten => {
                    plan.unnamed_removals.push(name.clone());
                    self.add_to(&mut plan.additions[REPLACEMENTS], object);
                }
                Some(_) => return None,
            }
        }
        if mode != Mode::Join {
            for (name, entry) in self.objects_absent_at_peer() {
                let is_known = self.is_known_to_be_deleted(name, entry);
                let removals = match entry.hash {
                    None if is_known || own.head() != Head::UNKNOWN => &mut plan.unnamed_removals,
                    Some(_) if is_known && self.damaged.contains(name) => &mut plan.damaged_removals,
                    Some(_) if is_known => &mut plan.removals,
                    Some(_) if has_forgotten => &mut plan.unnamed_removals,
                    _ => return None,
                };
                removals.push(name.clone());
            }
        }
        plan.history.extend(self.new_removals());
        plan.history.extend(self.history());
        Some(plan)
    }

    /// The own object keeps its name. The removal lets a mirror with the other contents follow.
    fn keep_both(&self, plan: &mut Plan, object: NewObject) {
        let Some(hash) = object.entry.hash else { return };
        plan.history.push(Change::Removal(removal(&object.name, hash), self.own.head().number()));
        let kept = object.under_conflict_name();
        if self.own.get(kept.own_name()) != Some(kept.entry) {
            self.add_to(&mut plan.additions[NEW_NAMES], kept);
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
    fn is_known_to_be_deleted(&self, name: &ObjectName, entry: Entry) -> bool {
        let Self { own, offer, mode, .. } = *self;
        // The source of a move still has its objects, and recent changes follow exactly the own position.
        if mode == Mode::Replace || !offer.is_whole {
            return true;
        }
        // A mirror without a history still follows its source. A home can have got the object again.
        offer.state.has_removed(name, entry) && (own.head() != Head::UNKNOWN || mode == Mode::Follow)
    }

    /// Each copy must be able to explain all deletions to a third one, also those of objects that it never had.
    fn new_removals(&self) -> impl Iterator<Item = Change> {
        let own = self.own.removals.as_ref();
        let offered = self.offer.state.removals.iter().flatten();
        let new = offered.filter(move |(removal, number)| own.and_then(|own| own.get(*removal)) < Some(*number));
        new.map(|(removal, number)| Change::Removal(*removal, *number))
    }
}
