//! An operator who downloads backups of the authority. Slow downloads outlast faults, and rises of the retention floor.

use super::{DURATION_MS, random_times};
use crate::plan::clients::BACKUP_OPERATOR;
use crate::plan::{Action, Plan};
use crate::runtime::random::RandomStream;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    for at_ms in random_times(rng, 0..DURATION_MS, 5_000..=15_000) {
        plan.add_operation(at_ms, BACKUP_OPERATOR, Action::DownloadBackup, *rng.one_of(&[0, 50, 500]));
    }
}
