//! An operator who changes rare settings, makes mistakes, and previews dangerous changes.

use super::{DURATION_MS, random_times};
use crate::plan::clients::HOUSEKEEPER;
use crate::plan::{Action, Plan};
use crate::runtime::random::RandomStream;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    for at_ms in random_times(rng, 0..DURATION_MS, 1_000..=5_000) {
        plan.add_operation(at_ms, HOUSEKEEPER, *rng.one_of(&[Action::DoChore, Action::SendInvalid]), rng.below(1_000));
    }
    for at_ms in random_times(rng, 0..DURATION_MS, 1_000..=3_000) {
        plan.add_operation(at_ms, HOUSEKEEPER, Action::TryDryRun, rng.below(1_000));
    }
}
