//! Sequels in which disks and directories come and go.

use std::collections::BTreeSet;
use std::path::Path;
use std::pin::pin;

use bursar_domain::archive::{self, Status};
use bursar_domain::{ArchiveId, ServerId, State};
use bursar_net::Files;
use bursar_wire::client::Change;
use bursar_wire::store_points::{StorePoint, StorePointCondition};
use bursar_wire::unknown_copies::UnknownCopy;
use futures_util::future::{Either, select};
use serde_json::json;
use tokio::time::sleep;

use super::{Attempt, Operator, id_in, one_of};
use crate::faults::nemesis::run_fault;
use crate::faults::points::Crash;
use crate::plan::{Fault, FaultKind};
use crate::system::production::{BACKUP_DIRECTORY, POLL_INTERVAL};
use crate::workload::GROUP;

const CRASHED_FOR_MS: u64 = 1_000;
/// A lost history goes unnoticed once the cluster has written as many new events.
const LOST_CHANGES: u32 = 30;

impl Operator<'_> {
    /// The store point becomes usable in spite of the crash.
    pub(super) async fn add_disk_with_crash(&self, choice: u64, point: &str, crash: Crash) -> Attempt {
        let Some(server) = self.server(choice) else { return Ok(()) };
        let host = self.fleet.location_of(server).host.name().to_owned();
        let kind = FaultKind::CrashAtPoint { host, point: point.to_owned(), nth: 1, crash };
        let fault = Fault { at_ms: self.simulation.plan.duration_ms, for_ms: CRASHED_FOR_MS, kind };
        let (crashed, added) = (run_fault(self.simulation, self.system, &fault), self.add_disk(server, "new-disk"));
        match select(pin!(crashed), pin!(added)).await {
            Either::Left(((), added)) => added.await.map(drop),
            Either::Right((added, _)) => added.map(drop),
        }
    }

    /// Returns the directory of the new store point.
    async fn add_disk(&self, server: ServerId, name: &str) -> Attempt<String> {
        let (location, knobs) = (self.fleet.location_of(server), &self.simulation.plan.knobs);
        let path = format!("/srv/{}/{name}", location.process);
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

    /// Only the archives on the disk are lost, an alert says so, and they come back with the disk. `archives-intact` checks that no
    /// object is deleted on the way.
    pub(super) async fn abandon_disk(&self, choice: u64) -> Attempt {
        let state = self.state();
        let present = state.store_points().iter().filter(|row| row.is_present());
        let Some(row) = one_of(present.collect(), choice) else { return Ok(()) };
        let (host, path) = (&self.fleet.location_of(row.server).host, row.path.as_str());
        let abandon = format!("store-points/{}/abandon", row.id.0);
        self.refused(self.act(&abandon).await, &["store_point_readable"])?;

        let _active_fault =
            self.simulation.fault_log.begin(&FaultKind::PulledDisk { host: host.name().into(), path: path.into() });
        let pulled = host.disks().pull(Path::new(path)).ok_or("the disk is not mounted")?;
        self.system.workload().backups().has_emergencies = true;
        self.until("the store point can be abandoned", async || Ok(self.act(&abandon).await.map(|_| true)?)).await?;
        self.until("the journal has the abandonment", async || {
            Ok(self.state().store_points().get(row.id).is_some_and(|row| !row.is_present()))
        })
        .await?;
        let abandoned = self.state();
        let lost = lost_archives(&abandoned);
        let held =
            archive::on_store_point(&abandoned, row.id).filter(|row| row.status != Status::Deleting).map(|row| row.id).collect();
        if lost != held {
            return Err(format!("the archives {lost:?} are lost, but the disk has held {held:?}").into());
        }
        if !lost.is_empty() {
            self.until_alert("backups_lost").await?;
        }

        host.disks().reinsert(&pulled);
        self.attach(row.server, &format!("{path}/{}", row.directory)).await?;
        self.until("all lost archives are adopted", async || {
            for copy in self.list::<UnknownCopy>("unknown-copies", None).await? {
                let body = json!({ "directory": copy.location.directory, "device_group": GROUP });
                // An earlier adoption can have taken it in.
                let _refused = self.post(&format!("store-points/{}/adopt", copy.location.store_point), body).await;
            }
            Ok(lost_archives(&self.state()).is_empty())
        })
        .await
    }

    /// The delay of the trash protects the whole repository, unless an operator overrides it.
    pub(super) async fn purge_repository(&self) -> Attempt {
        let Some(repository) = self.system.workload().backups().repositories.pop() else { return Ok(()) };
        let path = format!("archives/{}", repository.archive.0);
        self.act(&format!("devices/{}/deactivate", repository.device)).await?;
        self.refused(self.act(&format!("{path}/purge")).await, &["trash_delay"])?;
        self.act(&format!("{path}/purge-without-delay")).await?;
        self.until("the repository is deleted", async || Ok(self.state().archives().get(repository.archive).is_none())).await
    }

    /// The cluster does not pretend to have backups.
    pub(super) async fn lose_backup_directory(&self) -> Attempt {
        if !self.simulation.plan.has_backups() {
            return Ok(());
        }
        let disks = || self.fleet.authority_nodes.iter().map(|node| node.location.host.disks());
        disks().for_each(|disks| disks.erase(Path::new(BACKUP_DIRECTORY)));
        self.until_alert("backup_overdue").await?;
        Ok(disks().try_for_each(|disks| disks.files(1).create_directory(Path::new(BACKUP_DIRECTORY)))?)
    }

    /// A storage server reveals the lost events, and the store point that was created in them.
    pub(super) async fn start_from_older_copies(&self) -> Attempt {
        let Some(server) = self.server(0) else { return Ok(()) };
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

fn lost_archives(state: &State) -> BTreeSet<ArchiveId> {
    state.archives().iter().filter(|row| matches!(row.status, Status::Lost { .. })).map(|row| row.id).collect()
}
