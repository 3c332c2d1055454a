//! The weekly restore points of the model, and their comparison with those of the home.

use bursar_domain::archive::DAY_MS;

use super::{Run, Verdict};
use crate::data_path::{
    fleet::RESTORE_POLICY,
    history::{Side, Step},
    model::{Client, Moment, Objects},
};

impl Run {
    /// Call it when the model has a new snapshot. Under a clock that is ahead, that is the first of its week in any case.
    pub(super) fn note_snapshot(&mut self, moment: Moment, is_clock_ahead: bool) {
        // The epoch was a Thursday.
        let week = |moment| (self.fleet.start_of(moment).0 / DAY_MS + 3) / 7;
        let is_first = is_clock_ahead || self.model.points.keys().all(|earlier| week(*earlier) != week(moment));
        if is_first && self.fleet.keeps_restore_points {
            self.model.points.insert(moment, self.model.visible);
        }
    }

    /// The end of a point holds for all copies, also for those that learn of it later.
    pub(super) fn end_due_points(&mut self, moment: Moment) {
        let now = self.fleet.start_of(moment);
        self.fleet.points_due_at = now;
        let period_ms = u64::from(RESTORE_POLICY.weeks) * 7 * DAY_MS;
        let former = self.former_home.as_mut().map(|former| &mut former.model);
        for model in [&mut self.model, &mut self.mirror.model].into_iter().chain(former) {
            model.points.retain(|moment, _| self.fleet.start_of(*moment).plus_ms(period_ms) > now);
        }
    }

    /// Another copy can add to what a point shows, because a join shows what either has shown.
    pub(super) async fn compare_points(&mut self, step: Step, open: Objects) -> Verdict {
        if !self.fleet.keeps_restore_points {
            return Ok(());
        }
        let reported = self.fleet.issue_credentials_for_points().await.map_err(|error| error.to_string())?;
        let expected = Vec::from_iter(self.model.points.keys().copied());
        if reported != expected {
            return Err(format!("the home has the restore points of the steps {reported:?}, not {expected:?}"));
        }
        let may_grow = matches!(step, Step::Promote | Step::MergeFormerHome);
        for (moment, expected) in self.model.points.clone() {
            let seen = self.list(Side::Home, Client::RestorePoint(moment)).await?;
            if !(expected - open - seen).is_empty() || !(may_grow || (seen - open - expected).is_empty()) {
                return Err(format!("the restore point of step {moment} shows {seen:?}, not {expected:?}"));
            }
            self.model.points.insert(moment, seen);
        }
        Ok(())
    }
}
