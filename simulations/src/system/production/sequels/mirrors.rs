//! Sequels in which one of the two copies of mirrored archives is lost. Each begins with mirrors that have caught up, and the clients
//! work until the loss.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use bursar_domain::archive::{self, Archive, Status};
use bursar_domain::store_point::StorePoint;
use bursar_domain::{ArchiveId, DestinationId, Level, mirror, server};
use bursar_net::Volumes;
use bursar_wire::client::Change;
use bursar_wire::repositories::CredentialAccess;
use bursar_wire::times::rfc3339;
use bytes::Bytes;
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Attempt, NO_TARGET, Operator, one_of};
use crate::checks::copies::{DUPLICATES, Key, directory_of_copy, file_of_object, lasting_files};
use crate::checks::exemptions::Cause;
use crate::checks::invariants::sources;
use crate::faults::injected_faults::InjectedFaults;
use crate::faults::nemesis::run_fault;
use crate::faults::points::{Crash, REBUILT};
use crate::machine::disk::Pulled;
use crate::plan::clients::{REPOSITORY_OPERATOR, RESTIC_CLIENTS};
use crate::plan::{Action, Fault, FaultKind, Operation, Side};
use crate::system::production::archives::FINISHED_WITHIN;
use crate::system::production::{CONVERGENCE, carry_out};
use crate::workload::restic::{REPOSITORIES, Trial};
use crate::workload::{DESTINATION, OperationOutcome};

/// The clients repeat this much of their work in the plan.
const WORK: Duration = Duration::from_secs(8);
const OUTAGE: Duration = Duration::from_millis(300);

/// What the mirror of a lost home has.
struct Remainder {
    source: Archive,
    mirror: ArchiveId,
    files: BTreeMap<String, Bytes>,
}

impl Operator<'_> {
    /// The other copies bring back what the disk has lost, without an operator.
    pub(super) async fn roll_disk_back(&self, side: Side, choice: u64, with_inventories: bool) -> Attempt {
        let row = self.disk_with(side, choice).ok_or(NO_TARGET)?;
        let (server, path) = (self.fleet.location_of(row.server), Path::new(row.path.as_str()));
        let (disks, snapshot) = (server.host.disks(), server.host.disks().snapshot(path));
        self.let_clients_work().await;
        self.until_caught_up().await?;

        self.expect_loss(&row, Cause::OlderHome);
        let _active_fault = self.simulation.fault_log.begin(&FaultKind::PowerLoss { host: server.host.name().to_owned() });
        // The operating system's writeback. Otherwise the server's own inventories would lose their last changes, too.
        disks.volumes().open(Path::new("/"))?.sync_file_system()?;
        server.host.power_off();
        disks.roll_back(path, snapshot);
        if with_inventories {
            // A copy that has lost its directory and both inventories needs a promotion.
            let copies = disks.durable_entries(&path.join(&row.directory)).unwrap_or_default();
            copies.keys().for_each(|copy| disks.erase(&server.root().join(DUPLICATES).join(copy)));
        }
        sleep(OUTAGE).await;
        server.host.power_on();
        self.until_caught_up().await
    }

    /// The archives get new mirrors, and no backup counts as lost.
    pub(super) async fn lose_mirrors(&self, choice: u64) -> Attempt {
        let row = self.disk_with(Side::Mirror, choice).ok_or(NO_TARGET)?;
        let (pulled, ()) = tokio::join!(biased; self.pull_during_work(&row), self.let_clients_work());
        pulled?;
        self.expect_loss(&row, Cause::LostMirror);
        self.destroy_disk(&row).await?;
        self.add_spare_disk(&row).await?;
        self.until_caught_up().await?;
        // An emergency can leave mirrors without a source, and nothing says that another archive has their objects.
        if self.simulation.plan.emergencies.is_empty() && self.is_firing("backups_lost").await? {
            Err("backups_lost fires for mirrors".into())
        } else {
            Ok(())
        }
    }

    /// Each new home gets all that its mirror has. A former home that returns is merged, so nothing is lost then.
    pub(super) async fn lose_homes(&self, choice: u64, returns: bool) -> Attempt {
        let row = self.disk_with(Side::Source, choice).ok_or(NO_TARGET)?;
        let first = archive::on_store_point(&self.state(), row.id).find(|row| row.status.is_stored()).ok_or(NO_TARGET)?.id;
        self.refused(self.post(&format!("archives/{}/promote", first.0), json!({})).await, &["cannot_promote"])?;
        let (promoted, ()) = tokio::join!(biased; self.lose_and_promote(&row, choice, returns), self.let_clients_work());
        let (pulled, lost) = promoted?;
        self.renew_credentials(&lost).await?;
        self.let_clients_work().await;
        if returns {
            self.fleet.disks_of(row.server).reinsert(&pulled);
        }
        self.until_caught_up().await
    }

    /// Returns when the homes are rebuilt. The backups that the loss has interrupted keep retrying meanwhile.
    async fn lose_and_promote(&self, row: &StorePoint, choice: u64, returns: bool) -> Attempt<(Pulled, Vec<Remainder>)> {
        let pulled = self.pull_during_work(row).await?;
        self.expect_loss(row, Cause::LostHome);
        let spare = self.add_spare_disk(row).await?;
        let lost = self.remainders(|source| source.home.store_point == row.id);
        if !returns {
            self.accept_loss_of_objects(row, &lost);
            lost.iter().for_each(|remainder| self.accept_loss_of_snapshots(remainder));
            self.destroy_disk(row).await?;
            if let Some(Remainder { source, .. }) = lost.first() {
                self.until_alert("promotion_needed").await?;
                self.until_field(&format!("archives/{}", source.id.0), "/state", "lost").await?;
                let purge = if source.repository.is_some() { "purge-without-delay" } else { "purge" };
                self.refused(self.act(&format!("archives/{}/{purge}", source.id.0)).await, &["mirror_remains"])?;
            }
        }
        let promoted = async {
            for Remainder { source, .. } in &lost {
                self.post(&format!("archives/{}/promote", source.id.0), json!({ "store_point": spare })).await?;
            }
            Attempt::Ok(())
        };
        // Otherwise the server would not pass the point.
        let has_objects = lost.iter().any(|remainder| !remainder.files.is_empty());
        let crashed = async {
            if has_objects {
                timeout(CONVERGENCE, self.crash_during_rebuild(row, choice)).await.map_err(|_| "no rebuild has begun")?;
            }
            Attempt::Ok(())
        };
        tokio::try_join!(biased; crashed, promoted)?;
        for Remainder { source, files, .. } in &lost {
            let is_rebuilt = async || Ok(self.state().archives().get(source.id).is_some_and(|now| is_rebuilt(now, source)));
            self.until(&format!("{} is rebuilt", source.id), is_rebuilt).await?;
            self.check_files(source.id, files)?;
        }
        Ok((pulled, lost))
    }

    /// The mirrors serve restores, and then take over. The former homes return, and from level 7 on the operator fails back.
    pub(super) async fn lose_site(&self) -> Attempt {
        let state = self.state();
        let servers = || self.fleet.planned_servers(&state).filter(|row| row.destination == DestinationId(DESTINATION));
        let hosts: Vec<_> = servers().map(|row| &self.fleet.location_of(row.id).host).collect();
        self.let_clients_work().await;
        hosts.iter().for_each(|host| host.power_off());
        let begin = |name: &str| self.simulation.fault_log.begin(&FaultKind::PowerLoss { host: name.to_owned() });
        let _active_faults: Vec<_> = hosts.iter().map(|host| begin(host.name())).collect();
        let is_online = |id| self.state().servers().get(id).is_some_and(|row| row.condition == server::Condition::Online);
        self.until("the site is offline", async || Ok(!servers().any(|row| is_online(row.id)))).await?;
        self.system.judge_devices(self.simulation, Trial::Restore).await;

        let lost = self.remainders(|_| true);
        for remainder in &lost {
            self.restore_from_mirror(remainder).await?;
            self.post(&format!("archives/{}/promote", remainder.source.id.0), json!({ "in_place": true })).await?;
            let has_taken_over = async || Ok(self.state().archives().get(remainder.mirror).is_some_and(|row| !row.is_mirror()));
            self.until(&format!("{} has taken over", remainder.mirror), has_taken_over).await?;
            self.check_files(remainder.mirror, &remainder.files)?;
        }
        self.system.special_worker(self.simulation, REPOSITORY_OPERATOR).lock().await.bring_devices_back().await;
        self.let_clients_work().await;
        hosts.iter().for_each(|host| host.power_on());
        self.until_caught_up().await?;
        if self.state().level() >= Level::SEVENTH {
            self.fail_back(Vec::from_iter(lost.into_iter().filter(|it| it.source.status == Status::Active))).await?;
        }
        Ok(())
    }

    /// Each former home gets all that its successor has, and the clients return to the files that they had before the promotion.
    async fn fail_back(&self, returned: Vec<Remainder>) -> Attempt {
        let Some(first) = returned.first() else { return Ok(()) };
        self.until_alert("failback_needed").await?;
        self.refused(self.act(&format!("archives/{}/failback", first.mirror.0)).await, &["cannot_fail_back"])?;
        for Remainder { source, mirror, files: at_promotion } in &returned {
            let state = self.state();
            let mut files = lasting_files(&state, self.fleet, state.archives().get(*mirror).ok_or("a successor is gone")?);
            // An unchanged successor is an ancestor of the former home, so a prune that had not reached it stays in force.
            if files == *at_promotion {
                let at_home = lasting_files(&state, self.fleet, state.archives().get(source.id).ok_or("a former home is gone")?);
                files.retain(|file, _| at_home.contains_key(file) || !self.is_pruned(*mirror, file));
            }
            self.system.workload().backups().exemptions.grant(source.device, Cause::Failback);
            self.act(&format!("archives/{}/failback", source.id.0)).await?;
            if source.repository.is_some() {
                self.try_rollback_during_failback(source.id).await?;
            }
            let has_ended = async || {
                self.system.unblock_mirrors(self.simulation).await;
                let state = self.state();
                let as_mirror = state.archives().get(*mirror).and_then(|row| row.as_mirror.as_deref());
                Ok(as_mirror.is_some_and(|it| it.hands_back.is_none()))
            };
            self.until_within(FINISHED_WITHIN, &format!("{} has failed back", source.id), has_ended).await?;
            self.check_files(source.id, &files)?;
            if let Some(number) = self.repository_of(*mirror) {
                self.system.workload().backups().repositories[number].use_former_home(source.id);
            }
        }
        self.renew_credentials(&returned).await?;
        self.let_clients_work().await;
        self.until_caught_up().await
    }

    /// A dry run, because the failback can have ended already.
    async fn try_rollback_during_failback(&self, archive: ArchiveId) -> Attempt {
        let rollback = json!({ "to": rfc3339(self.state().time()) });
        let dry_run = Change { dry_run: true, ..Change::default() };
        let response = self.client.post(&format!("archives/{}/rollback", archive.0), &rollback, dry_run).await;
        if response.is_err() || self.get(&format!("archives/{}/failback", archive.0)).await?["running"] == true {
            self.refused(response, &["failback_running"])?;
        }
        Ok(())
    }

    /// The clients of a repository use its mirror from now on, at first only to restore.
    async fn restore_from_mirror(&self, remainder: &Remainder) -> Attempt {
        let Some(number) = self.repository_of(remainder.source.id) else { return Ok(()) };
        let rollback = json!({ "to": rfc3339(self.simulation.now()) });
        self.refused(self.post(&format!("archives/{}/rollback", remainder.mirror.0), rollback).await, &["is_mirror"])?;
        self.accept_loss_of_snapshots(remainder);
        self.system.workload().backups().repositories[number].use_mirror(remainder.mirror);
        let operator = self.system.special_worker(self.simulation, REPOSITORY_OPERATOR);
        operator.lock().await.replace_credential(number, Some(CredentialAccess::Restore)).await;
        let is_checked = async || Ok(self.run_restic(number, Action::CheckRepository).await == OperationOutcome::Done);
        self.until(&format!("the check of {} succeeds", remainder.mirror), is_checked).await
    }

    /// The clients keep their credential. The backups from before the promotion have ended, so a suspension may be lifted.
    async fn renew_credentials(&self, lost: &[Remainder]) -> Attempt {
        if self.state().level() < Level::SEVENTH {
            return self.replace_revoked_credentials(lost).await;
        }
        for Remainder { source, .. } in lost {
            let Some(number) = self.repository_of(source.id) else { continue };
            self.system.special_worker(self.simulation, REPOSITORY_OPERATOR).lock().await.follow_lockout_alert().await;
            let is_checked = async || Ok(self.run_restic(number, Action::CheckRepository).await == OperationOutcome::Done);
            self.until(&format!("the check of {} succeeds with its first credential", source.id), is_checked).await?;
        }
        Ok(())
    }

    /// A backup from before the promotion must not continue.
    async fn replace_revoked_credentials(&self, lost: &[Remainder]) -> Attempt {
        for number in lost.iter().filter_map(|remainder| self.repository_of(remainder.source.id)) {
            if self.run_restic(number, Action::BackUp).await == OperationOutcome::Done {
                return Err(format!("repository {number} accepts a backup with a credential from before its promotion").into());
            }
            let operator = self.system.special_worker(self.simulation, REPOSITORY_OPERATOR);
            operator.lock().await.replace_credential(number, None).await;
        }
        Ok(())
    }

    pub(super) async fn run_restic(&self, repository: usize, action: Action) -> OperationOutcome {
        let is_its_client = |client: &u32| ((self.simulation.plan.knobs.clients + client) % REPOSITORIES) as usize == repository;
        let client = RESTIC_CLIENTS.into_iter().find(is_its_client).expect("each repository has clients");
        self.system.carry_out_special(self.simulation, client, action, 0).await
    }

    fn repository_of(&self, archive: ArchiveId) -> Option<usize> {
        self.system.workload().backups().repositories.iter().position(|repository| repository.archive == archive)
    }

    /// One of the store points that have sources, or mirrors.
    pub(super) fn disk_with(&self, side: Side, choice: u64) -> Option<StorePoint> {
        let state = self.state();
        let copies = sources(&state).filter_map(|source| Some([source, mirror::partner(&state, source)?]));
        let homes: BTreeSet<_> = copies.map(|copies| copies[usize::from(side == Side::Mirror)].home.store_point).collect();
        state.store_points().get(one_of(Vec::from_iter(homes), choice)?).map(|row| StorePoint::clone(row))
    }

    /// Repeats the first writes and deletions of each client.
    async fn let_clients_work(&self) {
        let begun = Instant::now();
        let mut clients: BTreeMap<u32, Vec<Operation>> = BTreeMap::new();
        for operation in self.simulation.plan.operations.iter().filter(|it| Duration::from_millis(it.at_ms) < WORK) {
            if matches!(operation.action, Action::PutObject | Action::DeleteObject | Action::BackUp | Action::Prune) {
                clients.entry(operation.client).or_default().push(*operation);
            }
        }
        let work = async |operations: Vec<Operation>| {
            for operation in operations {
                sleep_until(begun + Duration::from_millis(operation.at_ms)).await;
                if begun.elapsed() >= WORK {
                    break;
                }
                carry_out(&self.system.worker(operation.client), self.simulation, operation).await;
            }
        };
        join_all(clients.into_values().map(work)).await;
    }

    async fn pull_during_work(&self, row: &StorePoint) -> Attempt<Pulled> {
        sleep(WORK / 2).await;
        self.pull_disk(row).await
    }

    /// Returns the ID of a new store point on the same server, without a quota.
    async fn add_spare_disk(&self, lost: &StorePoint) -> Attempt<u64> {
        let name = format!("spare-at-{}", self.simulation.elapsed().as_millis());
        self.add_disk(lost.server, &name).await?;
        let spare = || self.state().store_points().iter().find(|row| row.name.as_str() == name).map(|row| row.id.0);
        self.until("the journal has the new store point", async || Ok(spare().is_some())).await?;
        self.system.unblock_mirrors(self.simulation).await;
        Ok(spare().ok_or(NO_TARGET)?)
    }

    /// The machine loses power when the objects of a home have arrived, or when it is complete.
    async fn crash_during_rebuild(&self, lost: &StorePoint, choice: u64) {
        let host = self.fleet.location_of(lost.server).host.name().to_owned();
        let point = if choice.is_multiple_of(2) { REBUILT } else { "mirror.objects.synced" }.to_owned();
        let kind = FaultKind::CrashAtPoint { host, point, nth: 1, crash: Crash::PowerLoss };
        let fault = Fault { at_ms: self.simulation.plan.duration_ms, for_ms: OUTAGE.as_millis() as u64, kind };
        run_fault(self.simulation, self.system, &fault).await;
    }

    /// Abandons a store point, and destroys its disk.
    async fn destroy_disk(&self, row: &StorePoint) -> Attempt {
        self.act(&format!("store-points/{}/abandon", row.id.0)).await?;
        let is_retired = async || Ok(self.state().store_points().get(row.id).is_some_and(|row| !row.is_present()));
        self.until("the store point is abandoned", is_retired).await?;
        self.fleet.disks_of(row.server).mount(Path::new(row.path.as_str()), self.simulation.plan.knobs.disk_bytes);
        Ok(())
    }

    /// Until the mirrors have caught up, only one of the two copies need have an object.
    fn expect_loss(&self, disk: &StorePoint, cause: Cause) {
        let state = self.state();
        self.system.workload().backups().expect_loss_of_disk(&state, disk.id, cause);
    }

    /// For the lost sources whose first copy has finished.
    fn remainders(&self, is_lost: impl Fn(&Archive) -> bool) -> Vec<Remainder> {
        let state = self.state();
        let remainder = |source: &Archive| {
            let mirror = mirror::partner(&state, source).filter(|row| row.is_complete_mirror())?;
            Some(Remainder { source: source.clone(), mirror: mirror.id, files: lasting_files(&state, self.fleet, mirror) })
        };
        sources(&state).filter(|source| is_lost(source)).filter_map(remainder).collect()
    }

    /// Gives up the objects on a disk that have not reached a mirror. `mirrors-keep` ensures that the others are still there.
    fn accept_loss_of_objects(&self, disk: &StorePoint, lost: &[Remainder]) {
        let (state, disks) = (self.state(), self.fleet.disks_of(disk.server));
        let homes = archive::on_store_point(&state, disk.id).map(|row| directory_of_copy(&state, row.home));
        let mut gone: BTreeSet<_> = homes.flat_map(|home| disks.durable_entries(&home).unwrap_or_default().into_keys()).collect();
        gone.retain(|file| !lost.iter().any(|remainder| remainder.files.contains_key(file)));
        self.system.workload().backups().objects.retain(|(_, name), _| !gone.contains(&file_of_object(name)));
    }

    fn accept_loss_of_snapshots(&self, Remainder { source, files, .. }: &Remainder) {
        if let Some(number) = self.repository_of(source.id) {
            let kept = files.keys().filter_map(|file| if let Key::Restic(key) = Key::of_file(file)? { Some(key) } else { None });
            let kept = kept.collect();
            self.system.workload().backups().repositories[number].keep_only(&kept, self.simulation.now());
        }
    }

    fn check_files(&self, archive: ArchiveId, expected: &BTreeMap<String, Bytes>) -> Attempt {
        let state = self.state();
        let found = lasting_files(&state, self.fleet, state.archives().get(archive).ok_or("a promoted archive is gone")?);
        // Devices keep working, and can delete their objects as soon as the archive serves again.
        let is_deleted = |file: &str| match Key::of_file(file) {
            Some(Key::Named(name)) => self.system.workload().backups().deletions.contains(&(archive, name)),
            _ => self.is_pruned(archive, file) && !found.contains_key(file),
        };
        match expected.iter().find(|(name, contents)| found.get(*name) != Some(contents) && !is_deleted(name)) {
            Some((name, _)) => Err(format!("after its promotion, {archive} lacks {name}, which its mirror had").into()),
            None => Ok(()),
        }
    }

    /// Whether a client that now uses the archive has begun to delete the object of this file.
    fn is_pruned(&self, archive: ArchiveId, file: &str) -> bool {
        let Some(Key::Restic(key)) = Key::of_file(file) else { return false };
        self.system.workload().backups().repositories.iter().any(|it| it.archive == archive && it.deleted.contains(&key))
    }

    async fn until_caught_up(&self) -> Attempt {
        let have_caught_up = async || {
            self.system.unblock_mirrors(self.simulation).await;
            let (backups, faults) = (self.system.workload().backups(), InjectedFaults::of(self.simulation));
            self.system
                .invariants()
                .check_moves(self.fleet, &backups, &faults)
                .map(|()| true)
                .map_err(|broken| broken.detail.into())
        };
        self.until_within(FINISHED_WITHIN, "the mirrors have caught up", have_caught_up).await
    }
}

fn is_rebuilt(now: &Archive, before: &Archive) -> bool {
    now.home != before.home && now.rebuilds_from().is_none()
}
