//! The server's work on archives. It starts when the projection has a ticket key, that is, with the cluster's first archive.
//!
//! ```text
//! projection ── tasks ──> jobs: create, delete, copy, confirm, clean ──┐
//!            └─ store points ──> accounting, scrub, repair ────────────┴──> reporter ──> authority node
//! ```

mod accounting;
mod cleanup;
mod jobs;
mod keyed_tasks;
mod repair;
mod reporter;
mod scrub;
mod scrub_positions;
mod stores;
mod transfer;

use std::{convert::Infallible, future::pending, sync::Arc};

use bursar_archives::Source;
use bursar_domain::{
    StorePointId,
    archive::{Location, Report},
    text,
};
use bursar_net::{Address, Dialer, WallClock};
use tokio::sync::Notify;

use crate::{member::fleet_projection::dial_address, settings::Settings};

use self::{jobs::Job, keyed_tasks::KeyedTasks};
pub(super) use self::{
    reporter::{Reporter, Reports},
    stores::Stores,
};
pub(crate) use self::{scrub_positions::ScrubPositions, stores::Mirrors};

/// What all parts of the work share.
pub(super) struct Archives {
    pub settings: Settings,
    pub clock: Arc<dyn WallClock>,
    /// Connects to the servers of other copies.
    pub dialer: Dialer,
    pub stores: Arc<Stores>,
    pub reports: Arc<Reports>,
    pub scrub_positions: Arc<ScrubPositions>,
}

impl Archives {
    /// Keeps the running work equal to what the projection requires.
    pub(super) async fn run(self: Arc<Self>) -> Infallible {
        let mut updates = self.stores.fleet_projection.clone();
        let (mut jobs, mut store_points) = (KeyedTasks::default(), KeyedTasks::default());
        let mut recorded_address = None;
        loop {
            let current = updates.borrow_and_update().clone();
            if let Some((fleet, position)) = current.projection.as_ref().filter(|(fleet, _)| fleet.tasks.ticket_key.is_some()) {
                // Before any job, because the tickets for a new archive have this address.
                let recorded = Some((position.epoch, fleet.tasks.device_address.clone()));
                if recorded != recorded_address {
                    self.report_device_address(fleet.tasks.device_address.as_ref());
                    recorded_address = recorded;
                }
                let required = Job::all(fleet, position.epoch, current.is_confirmed);
                jobs.reconcile(required, |_, job| job.run(Arc::clone(&self)));
                // A restored ledger can lack reports, so each epoch starts anew.
                let required = fleet.store_points.keys().map(|id| (*id, position.epoch)).collect();
                store_points.reconcile(required, |id, _| Arc::clone(&self).supervise(id));
                self.stores.forget_removed();
            }
            tokio::select! {
                biased;
                () = jobs.wait_for_stopped() => {}
                () = store_points.wait_for_stopped() => {}
                changed = updates.changed() => if changed.is_err() {
                    // The sender is gone: the server is shutting down.
                    return pending().await;
                },
            }
        }
    }

    /// Returns the source for another copy. Successive attempts alternate between the addresses of its server.
    fn reach(&self, copy: Location, attempt: usize) -> Result<Source, String> {
        let find = || {
            let fleet = self.stores.fleet()?;
            if copy.server == fleet.server {
                return Some(Source::Local(self.stores.get(copy.store_point)?.store.clone()));
            }
            let known = &fleet.peers.get(&copy.server)?.addresses;
            let control = [&known.primary].into_iter().chain(&known.secondary).filter_map(dial_address).cycle().nth(attempt)?;
            Some(Source::Remote {
                dialer: self.dialer.clone(),
                address: Address::new(control.host(), known.ports.transfer).ok()?,
            })
        };
        find().ok_or_else(|| format!("the projection lacks {}, or an address of {}", copy.store_point, copy.server))
    }

    fn report_device_address(&self, recorded: Option<&text::Address>) {
        let address = self.settings.device_address().map(|address| address.to_string());
        if address.as_deref() != recorded.map(text::Address::as_str) {
            self.reports.queue(Report::DeviceAddress(address));
        }
    }

    /// Runs the accounting, scrub and repair of a store point whenever it is readable. Its disk can change in between.
    async fn supervise(self: Arc<Self>, id: StorePointId) -> Infallible {
        // Without a store, the store point was removed and this task is about to be stopped.
        let Some(local) = self.stores.get(id) else { return pending().await };
        loop {
            self.stores.disk_usage.wait_for_readable(id, true).await;
            let (round_started, damage_found) = (Notify::new(), Notify::new());
            tokio::select! {
                biased;
                () = self.stores.disk_usage.wait_for_readable(id, false) => local.store.forget_audits(),
                never = accounting::run(&self, id, &local.store, &round_started, &damage_found) => return never,
                never = scrub::run(&self, id, &local.store, &round_started) => return never,
                never = repair::run(&self, &local.store, &damage_found) => return never,
            }
        }
    }
}
