//! The sequel in which a repository loses data for good.

use bursar_domain::{Level, archive_move};
use bursar_net::Volumes;
use serde_json::json;

use super::{Attempt, NO_TARGET, Operator, one_of};
use crate::checks::copies::{Key, directory_of_copy};
use crate::plan::{Action, FaultKind, Knobs};
use crate::workload::OperationOutcome;
use crate::workload::restic::Trial;

impl Operator<'_> {
    /// A repository that has no other copy, and that takes backups of any size.
    pub(super) fn with_single_copy(&self) -> Option<usize> {
        let state = self.state();
        let backups = self.system.workload().backups();
        if state.level() < Level::SEVENTH
            || backups.has_mirrors
            || self.simulation.plan.knobs.quota_bytes < Knobs::usual_quota_bytes()
        {
            return None;
        }
        backups.repositories.iter().position(|model| {
            let Some(row) = state.archives().get(model.archive) else { return false };
            let is_open = state.store_points().get(row.home.store_point).is_some_and(|home| home.flags.accepting_data);
            is_open
                && row.damage.is_none()
                && model.quota_bytes.is_none()
                && archive_move::with_leftover(&state, model.archive).next().is_none()
        })
    }

    /// The alert fires from the loss until the index is repaired and a backup has followed.
    pub(super) async fn lose_pack(&self, choice: u64) -> Attempt {
        let number = self.with_single_copy().ok_or(NO_TARGET)?;
        let succeeds = async |action| self.run_restic(number, action).await == OperationOutcome::Done;
        self.until("the device backs up", async || Ok(succeeds(Action::BackUp).await)).await?;
        let id = self.system.workload().backups().repositories[number].archive;
        let path = format!("archives/{}", id.0);
        let state = self.state();
        let archive = state.archives().get(id).ok_or(NO_TARGET)?;
        let home = archive.home;
        let pack = self.system.workload().backups().repositories[number].give_up_pack(|packs| one_of(packs, choice));
        let pack = Key::Restic(pack.ok_or(NO_TARGET)?);
        self.system.workload().backups().expect_damage(archive, pack.clone(), 0);

        let location = self.fleet.location_of(home.server);
        let active_fault = self.simulation.fault_log.begin(&FaultKind::Kill { process: location.process.clone() });
        location.host.kill(&location.process);
        let folder = location.host.disks().volumes().open(&directory_of_copy(&state, home))?;
        for file in folder.names("")?.iter().filter(|file| Key::of_file(file).as_ref() == Some(&pack)) {
            folder.remove(file)?;
        }
        location.host.revive(&location.process);
        self.until_alert("archive_damaged").await?;
        drop(active_fault);
        self.system.judge_device(self.simulation, number, Trial::Restore).await;

        self.post(&format!("{path}/accept-loss"), json!({})).await?;
        self.until_field(&path, "/damage/code", "needs_index_repair").await?;
        // The second prune finds no pack to delete, so it has the requests of `repair index`.
        let is_repaired =
            async || Ok(succeeds(Action::Prune).await && self.get(&path).await?["damage"]["code"] == "needs_backup");
        self.until("the device has repaired the index", is_repaired).await?;
        if !self.is_firing("archive_damaged").await? || !self.get(&path).await?["last_backup_at"].is_null() {
            return Err("the repository counts as healed before a backup".into());
        }
        self.until("the device backs up again", async || Ok(succeeds(Action::BackUp).await)).await?;
        self.until("the repository has healed", async || Ok(self.get(&path).await?["damage"].is_null())).await?;
        self.system.judge_device(self.simulation, number, Trial::Restore).await;
        Ok(())
    }
}
