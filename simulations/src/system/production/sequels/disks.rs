//! Sequels in which disks and directories come and go.

use std::collections::BTreeSet;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use bursar_domain::archive::{self, Status};
use bursar_domain::store_point::{self, Condition};
use bursar_domain::{ArchiveId, Level, ServerId, State, mirror};
use bursar_net::{Files, Volumes};
use bursar_wire::client::Change;
use bursar_wire::store_points::{StorePoint, StorePointCondition};
use futures_util::future::{Either, select};
use serde_json::json;
use tokio::time::sleep;

use super::{Attempt, NO_TARGET, Operator, id_in, one_of};
use crate::checks::copies::has_objects;
use crate::checks::exemptions::Cause;
use crate::faults::nemesis::run_fault;
use crate::faults::points::Crash;
use crate::machine::disk::Pulled;
use crate::plan::clients::REPOSITORY_OPERATOR;
use crate::plan::{Fault, FaultKind};
use crate::system::fleet::ProcessLocation;
use crate::system::production::{BACKUP_DIRECTORY, CONVERGENCE, POLL_INTERVAL};

const NEW_DISK: &str = "new-disk";
const CRASHED_FOR_MS: u64 = 1_000;
/// A lost history goes unnoticed once the cluster has written as many new events.
const LOST_CHANGES: u32 = 30;

impl Operator<'_> {
    /// The store point becomes usable in spite of the crash.
    pub(super) async fn add_disk_with_crash(&self, choice: u64, point: &str, crash: Crash) -> Attempt {
        let server = self.server(choice).ok_or(NO_TARGET)?;
        let host = self.fleet.location_of(server).host.name().to_owned();
        let kind = FaultKind::CrashAtPoint { host, point: point.to_owned(), nth: 1, crash };
        let fault = Fault { at_ms: self.simulation.plan.duration_ms, for_ms: CRASHED_FOR_MS, kind };
        let (crashed, added) = (run_fault(self.simulation, self.system, &fault), self.add_disk(server, NEW_DISK));
        match select(pin!(crashed), pin!(added)).await {
            Either::Left(((), added)) => {
                // The operating system writes the name of the directory back. Otherwise the server renames it after a power loss.
                let location = self.fleet.location_of(server);
                location.host.disks().volumes().open(Path::new(&mount_point(location, NEW_DISK)))?.sync()?;
                added.await.map(drop)
            }
            Either::Right((added, _)) => added.and(Err("the server has not passed the point".into())),
        }
    }

    /// Returns the directory of the new store point.
    pub(super) async fn add_disk(&self, server: ServerId, name: &str) -> Attempt<String> {
        let (location, knobs) = (self.fleet.location_of(server), &self.simulation.plan.knobs);
        let path = mount_point(location, name);
        location.host.disks().mount(Path::new(&path), knobs.disk_bytes);
        let body = json!({ "name": name, "path": path, "quota_bytes": knobs.quota_bytes });
        let created: StorePoint = self.post(&format!("servers/{}/store-points", server.0), body).await?.json()?;
        self.until_online(created.id).await?;
        Ok(format!("{path}/{}", created.directory))
    }

    async fn attach(&self, server: ServerId, directory: &str) -> Attempt {
        let body = json!({ "name": format!("attached at {} ms", self.simulation.elapsed().as_millis()), "directory": directory });
        self.until_online(id_in(self.post(&format!("servers/{}/store-points/attach", server.0), body).await?)?).await
    }

    async fn until_online(&self, store_point: u64) -> Attempt {
        let is_online = async || {
            let found: StorePoint = serde_json::from_value(self.get(&format!("store-points/{store_point}")).await?)?;
            Ok(found.condition == StorePointCondition::Online)
        };
        self.until(&format!("store point {store_point} is online"), is_online).await
    }

    /// Returns when the store point is offline.
    pub(super) async fn pull_disk(&self, row: &store_point::StorePoint) -> Attempt<Pulled> {
        let (host, path) = (&self.fleet.location_of(row.server).host, row.path.as_str());
        let _active_fault =
            self.simulation.fault_log.begin(&FaultKind::PulledDisk { host: host.name().into(), path: path.into() });
        let pulled = host.disks().pull(Path::new(path)).ok_or("the disk is not mounted")?;
        let is_offline =
            async || Ok(self.state().store_points().get(row.id).is_some_and(|row| row.condition != Condition::Online));
        self.until("the store point is offline", is_offline).await.map(|()| pulled)
    }

    /// Only the archives on the disk are lost, an alert says so, and they come back with the disk. `archives-intact` checks that no
    /// object is deleted on the way.
    pub(super) async fn abandon_disk(&self, choice: u64) -> Attempt {
        let state = self.state();
        let present = state.store_points().iter().filter(|row| row.is_present());
        let row = one_of(present.collect(), choice).ok_or(NO_TARGET)?;
        let (host, path) = (&self.fleet.location_of(row.server).host, row.path.as_str());
        let abandon = format!("store-points/{}/abandon", row.id.0);
        self.refused(self.act(&abandon).await, &["store_point_readable"])?;

        self.system.workload().backups().expect_loss_of_disk(&state, row.id, Cause::AbandonedHome);
        let pulled = self.pull_disk(row).await?;
        let before = self.state();
        let held: Vec<_> =
            archive::on_store_point(&before, row.id).filter(|row| row.status.is_stored() && !row.is_mirror()).collect();
        let with_objects: Vec<_> = held.iter().filter(|row| has_objects(&before, self.fleet, row.home)).collect();
        self.act(&abandon).await?;
        let expected: BTreeSet<_> = held.iter().map(|row| row.id).collect();
        let are_lost = async || Ok(lost_archives(&self.state()) == expected);
        self.until(&format!("exactly the archives {expected:?} are lost"), are_lost).await?;
        for lost in &held {
            self.until_alert(if mirror::partner(&before, lost).is_some() { "promotion_needed" } else { "backups_lost" }).await?;
        }

        host.disks().reinsert(&pulled);
        self.attach(row.server, &format!("{path}/{}", row.directory)).await?;
        for lost in with_objects {
            let returned =
                || self.state().archives().iter().find(|row| row.guid == lost.guid && row.status.is_stored()).map(|row| row.id);
            self.until(&format!("{} is back", lost.id), async || Ok(returned().is_some())).await?;
            for repository in self.system.workload().backups().repositories.iter_mut().filter(|model| model.archive == lost.id) {
                repository.archive = returned().ok_or("a repository is lost again")?;
            }
        }
        let operator = self.system.special_worker(self.simulation, REPOSITORY_OPERATOR);
        let count = self.system.workload().backups().repositories.len();
        for number in 0..count {
            let id = self.system.workload().backups().repositories[number].archive;
            let Some(empty) = held.iter().find(|lost| lost.id == id) else { continue };
            // It may come back later, so its device starts again.
            operator.lock().await.replace_credential(number, None).await;
            let has_successor =
                async || Ok(self.state().archives().find(&(empty.device, empty.destination)).is_some_and(|row| row.id != id));
            self.until("the device has a repository", has_successor).await?;
            // The survey can still replace that one with the lost one.
            let is_surveyed = |state: State| {
                let mut attached = state.store_points().iter().filter(|row| row.is_attached && row.is_present());
                attached.all(|row| store_point::is_surveyed(&state, row.id))
            };
            self.until("the disk is surveyed", async || Ok(is_surveyed(self.state()))).await?;
            let successor = self.state().archives().find(&(empty.device, empty.destination)).map(|row| row.id);
            self.system.workload().backups().repositories[number].archive = successor.ok_or("a repository is lost again")?;
        }
        operator.lock().await.bring_devices_back().await;
        Ok(())
    }

    /// The delay of the trash protects the whole repository, unless an operator overrides it.
    pub(super) async fn purge_repository(&self) -> Attempt {
        let repository = self.system.workload().backups().repositories.pop().ok_or(NO_TARGET)?;
        self.system.workload().backups().devices.remove(&repository.device);
        let path = format!("archives/{}", repository.archive.0);
        if self.state().level() >= Level::SEVENTH {
            self.try_to_delete_under_lock(&path, repository.destination).await?;
        }
        self.act(&format!("devices/{}/deactivate", repository.device.0)).await?;
        self.refused(self.act(&format!("{path}/purge")).await, &["trash_delay"])?;
        self.act(&format!("{path}/purge-without-delay")).await?;
        self.until("the repository is deleted", async || Ok(self.state().archives().get(repository.archive).is_none())).await
    }

    /// No command gets past the lock, also while it is being turned off.
    async fn try_to_delete_under_lock(&self, archive: &str, destination: u64) -> Attempt {
        let put = async |part: &str, body: serde_json::Value| {
            self.client.put(&format!("destinations/{destination}/{part}"), &body, Change::default()).await
        };
        put("restore-points", json!({ "weeks": 9, "months": 6 })).await?;
        for locked in [true, false] {
            put("trash-lock", json!({ "locked": locked })).await?;
            self.refused(put("restore-points", json!({ "weeks": 0, "months": 0 })).await, &["trash_locked"])?;
            self.refused(put("restic", json!({ "trash_seconds": 0 })).await, &["trash_locked"])?;
            self.refused(self.act(&format!("{archive}/empty-trash")).await, &["trash_locked"])?;
        }
        self.until_alert("trash_unlocking").await?;
        // The delay must pass by the clocks, too, if a wrong one has advanced the ledger's time.
        let limit = CONVERGENCE + Duration::from_millis(self.state().time().since_ms(self.simulation.now()));
        self.until_within(limit, "the lock has ended", async || Ok(!self.is_firing("trash_unlocking").await?)).await
    }

    /// The cluster does not pretend to have backups, and takes them again afterwards.
    pub(super) async fn lose_backup_directory(&self) -> Attempt {
        let disks = || self.fleet.authority_nodes.iter().map(|node| node.location.host.disks());
        let has_backups = async || Ok(!self.is_firing("backup_overdue").await?);
        self.until("scheduled backups work", has_backups).await?;
        disks().for_each(|disks| disks.erase(Path::new(BACKUP_DIRECTORY)));
        self.until_alert("backup_overdue").await?;
        disks().try_for_each(|disks| disks.files(1).create_directory(Path::new(BACKUP_DIRECTORY)))?;
        self.until("scheduled backups work again", has_backups).await
    }

    /// A storage server reveals the lost events, and the store point that was created in them.
    pub(super) async fn start_from_older_copies(&self) -> Attempt {
        let server = self.server(0).ok_or(NO_TARGET)?;
        let copies = self.fleet.copy_all_nodes(self.simulation).await;
        let rename = async |name: &str| {
            self.client.patch(&format!("servers/{}", server.0), &json!({ "name": name }), Change::default()).await.map(|_| true)
        };
        self.until("the cluster works again", async || Ok(rename("copied").await?)).await?;
        let probe = json!({ "name": "unused", "path": "/nowhere" });
        self.until("the server is connected again", async || {
            let response = self.post(&format!("servers/{}/store-points", server.0), probe.clone()).await;
            self.refused(response, &["invalid_field"]).map(|()| true)
        })
        .await?;
        for number in 0..LOST_CHANGES {
            rename(&format!("lost {number}")).await?;
        }
        let directory = self.add_disk(server, "lost-disk").await?;
        sleep(POLL_INTERVAL).await;
        self.fleet.return_to_copies(&copies).await;
        self.until_alert("history_lost").await?;
        self.until_alert("unknown_store_points").await?;
        self.until("the store point is attached", async || self.attach(server, &directory).await.map(|()| true)).await
    }
}

fn mount_point(server: &ProcessLocation, disk: &str) -> String {
    format!("/srv/{}/{disk}", server.process)
}

fn lost_archives(state: &State) -> BTreeSet<ArchiveId> {
    state.archives().iter().filter(|row| matches!(row.status, Status::Lost { .. })).map(|row| row.id).collect()
}
