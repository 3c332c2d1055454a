//! Decides which work runs on a server's copies, from its projection of the ledger. Apart from the survey, the work starts with the
//! cluster's first archive, which brings the ticket key.
//!
//! ```text
//! projection ── tasks ──> jobs: create, audit, delete, copy, confirm, clean ──┐
//!            ├─ terms of repositories: store, roll back, expire ──────────────┤
//!            ├─ links of sources and mirrors: store ──────────────────────────┤
//!            └─ store points ──> survey, accounting, scrub, repair, mirrors ──┼──> reports ──> authority node
//! requests of clients ──> access log ─────────────────────────────────────────┘
//! ```

mod access_log;
mod accounting;
mod cleanup;
mod clients;
mod disk_usage;
mod fleet_projection;
mod jobs;
mod journals;
mod keyed_tasks;
mod level;
mod links;
mod machine;
mod repair;
mod reports;
mod scrub;
mod scrub_positions;
mod stores;
mod survey;
mod terms;
mod transfer;
mod usage;
mod write_obstacle;

use std::{future::pending, sync::Arc};

use bursar_domain::{Epoch, Level, Projection, StorePointId, archive::Report, text};
use bursar_macros::boxed;
use bursar_net::{Address, Entropy, WallClock};
use tokio::sync::{Notify, watch};
use tracing::warn;

use self::{
    clients::Clients, jobs::Job, keyed_tasks::KeyedTasks, reports::Reports, scrub_positions::ScrubPositions, stores::Stores,
};
pub use self::{
    disk_usage::DiskUsage,
    fleet_projection::{FleetProjection, dial_address},
    level::AgreedLevel,
    machine::{Locate, Machine, OwnDisk, ScrubPace, StorePointDisks},
    reports::{BATCH_INTERVAL, Outgoing, Query, Turn, request_id},
};
pub use crate::store::OpenFolder;
use crate::{ArchiveService, Mirrors, Repositories};

/// The data path of one server. The server gives the services to its ports, runs the scheduler, and sends what is outgoing.
pub struct DataPath {
    pub service: ArchiveService,
    pub repositories: Repositories,
    pub scheduler: Arc<Scheduler>,
    pub outgoing: Outgoing,
}

impl DataPath {
    pub fn new(machine: Machine) -> Self {
        let server = machine.server;
        let clock = Arc::clone(&machine.clock);
        let entropy = Arc::clone(&machine.entropy);
        let level = Arc::clone(&machine.level);
        let device_address = machine.device_address.clone();
        let scrub = machine.scrub;
        let scrub_positions = Arc::new(ScrubPositions::new(&machine));
        let (reports, outgoing) = Reports::new();
        let stores = Arc::new(Stores::new(machine, Arc::clone(&reports)));
        let mirrors = Mirrors::new(
            server,
            Arc::clone(&stores) as _,
            Arc::clone(&clock),
            Arc::clone(&stores.links),
            Arc::clone(&stores.terms),
        );
        let (service, repositories) =
            ArchiveService::with_repositories(server, Arc::clone(&stores) as _, Arc::clone(&clock), Arc::clone(&stores.terms));
        let service = service.with_mirrors(mirrors.clone());
        let scheduler = Scheduler { device_address, scrub, clock, entropy, level, stores, mirrors, reports, scrub_positions };
        Self { service, repositories, scheduler: Arc::new(scheduler), outgoing }
    }
}

/// What all parts of the work share.
pub struct Scheduler {
    device_address: Option<Address>,
    scrub: ScrubPace,
    clock: Arc<dyn WallClock>,
    entropy: Arc<dyn Entropy>,
    level: Arc<AgreedLevel>,
    stores: Arc<Stores>,
    mirrors: Mirrors,
    reports: Arc<Reports>,
    scrub_positions: Arc<ScrubPositions>,
}

impl Scheduler {
    #[boxed]
    pub async fn run(self: Arc<Self>) -> ! {
        tokio::select! {
            biased;
            never = Arc::clone(&self).follow_projection() => never,
            never = access_log::run(&self) => never,
            never = clients::run(&self) => never,
            never = self.report_dropped_store_points() => never,
        }
    }

    /// For the work on repositories. A restored ledger can be at a lower level than before, which is known only after a heartbeat.
    async fn has_seventh_level(&self) -> bool {
        self.level.wait_for(Level::SIXTH).await;
        self.level.get() >= Level::SEVENTH
    }

    /// Keeps the running work equal to what the projection requires.
    async fn follow_projection(self: Arc<Self>) -> ! {
        let mut updates = self.stores.fleet_projection.clone();
        let (mut jobs, mut store_points, mut terms) = (KeyedTasks::default(), KeyedTasks::default(), KeyedTasks::default());
        let (mut links, mut recorded_address) = (KeyedTasks::default(), None);
        loop {
            let current = updates.borrow_and_update().clone();
            if let Some((fleet, position)) = &current.projection {
                let has_archives = fleet.tasks.ticket_key.is_some();
                if has_archives {
                    self.stores.disk_usage.expect_counts();
                }
                // Before any job, because the tickets for a new archive have this address.
                let recorded = Some((position.epoch, fleet.tasks.device_address.clone()));
                if has_archives && recorded != recorded_address {
                    self.report_device_address(fleet.tasks.device_address.as_ref());
                    recorded_address = recorded;
                }
                let required = Job::all(fleet, position.epoch, current.is_confirmed);
                jobs.reconcile(required, |_, job| job.run(Arc::clone(&self)));
                let required = fleet.tasks.terms.iter().map(|(id, terms)| (*id, (terms.issued, current.is_confirmed))).collect();
                terms.reconcile(required, |id, (issued, may_delete)| terms::run(Arc::clone(&self), id, issued, may_delete));
                let required = fleet.tasks.links.iter().map(|(id, link)| (*id, link.issued)).collect();
                links.reconcile(required, |id, issued| links::run(Arc::clone(&self), id, issued));
                // A restored ledger can lack reports, so each epoch starts anew.
                let required = fleet.store_points.keys().map(|id| (*id, (position.epoch, has_archives))).collect();
                store_points
                    .reconcile(required, |id, (epoch, has_archives)| Arc::clone(&self).supervise(id, epoch, has_archives));
                self.stores.forget_removed();
            }
            tokio::select! {
                biased;
                () = jobs.wait_for_stopped() => {}
                () = terms.wait_for_stopped() => {}
                () = links.wait_for_stopped() => {}
                () = store_points.wait_for_stopped() => {}
                changed = updates.changed() => if changed.is_err() {
                    // The sender is gone: the server is shutting down.
                    pending::<!>().await;
                },
            }
        }
    }

    /// A restored ledger lacks the store points that were added after its backup. Only their server still knows their paths.
    async fn report_dropped_store_points(&self) -> ! {
        let mut updates = self.stores.fleet_projection.clone();
        let mut before: Option<(Arc<Projection>, Epoch)> = None;
        loop {
            let current = updates.borrow_and_update().projection.clone();
            if let Some((fleet, position)) = current
                && let Some((former, epoch)) = before.replace((Arc::clone(&fleet), position.epoch))
                && epoch != position.epoch
            {
                let dropped = former.store_points.iter().filter(|(id, _)| !fleet.store_points.contains_key(id));
                let dropped: Vec<_> =
                    dropped.map(|(id, config)| (*id, config.path.child(&config.directory).to_string())).collect();
                if !dropped.is_empty() {
                    warn!(?dropped, "the ledger has lost store points of this server");
                    self.level.wait_for(Level::SIXTH).await;
                    self.reports.queue(Report::DroppedStorePoints(dropped));
                }
            }
            if updates.changed().await.is_err() {
                pending::<!>().await;
            }
        }
    }

    fn report_device_address(&self, recorded: Option<&text::Address>) {
        let address = self.device_address.as_ref().map(Address::to_string);
        if address.as_deref() != recorded.map(text::Address::as_str) {
            self.reports.queue(Report::DeviceAddress(address));
        }
    }

    /// Runs the work on a store point whenever it is readable. Its disk can change in between.
    async fn supervise(self: Arc<Self>, id: StorePointId, epoch: Epoch, has_archives: bool) -> ! {
        // Without a store, the store point was removed and this task is about to be stopped.
        let Some(local) = self.stores.get(id) else { pending().await };
        self.stores.clients.forget_reported_locks(id);
        loop {
            self.stores.disk_usage.wait_for_check(id).await;
            if has_archives && !self.stores.disk_usage.is_readable(id) {
                self.stores.clients.note_unreadable(id);
            }
            self.stores.disk_usage.wait_for_readable(id, true).await;
            let (round_started, damage_found) = (Notify::new(), watch::Sender::new(()));
            tokio::select! {
                biased;
                () = self.stores.disk_usage.wait_for_readable(id, false) => local.store.forget_audits(),
                never = survey::run(&self, id, epoch, &local.store) => return never,
                never = write_obstacle::run(&self, id, &local.store) => return never,
                never = accounting::run(&self, id, &local.store, &round_started, &damage_found), if has_archives => return never,
                never = journals::run(&self, id, &local.store), if has_archives => return never,
                never = usage::run(&self, &local.store), if has_archives => return never,
                never = scrub::run(&self, id, &local.store, &round_started), if has_archives => return never,
                never = repair::run(&self, &local.store, damage_found.subscribe()), if has_archives => return never,
                never = self.mirrors.run(id, &local.store, damage_found.subscribe()), if has_archives => return never,
            }
        }
    }
}
