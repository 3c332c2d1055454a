//! Reports what the server sees of the files on devices and of their runs, and the certificate that it presents to them.
//!
//! A credential is reported when its first request arrives, when something about it changes, and then once per period.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{
    Epoch, Hash, Level, StorePointId,
    archive::Report,
    cluster::own_certificates::OwnCertificate,
    repository::{ClientReport, Presented, Use},
    text::Address,
};
use bursar_net::{ActiveCredentials, HostFacts};
use bursar_protocol::own_certificate;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};
use tracing::warn;

use super::{FleetProjection, Scheduler, Stores, reports::Subject};
use crate::Visit;

/// A device that stores and deletes locks in a loop must not fill the log.
const INTERVAL_MIN: Duration = Duration::from_millis(500);
const PERIOD: Duration = Duration::from_secs(3_600);
/// A device chooses the address in its requests, and must not fill the log with them.
const USES_PER_PERIOD_MAX: usize = 8;

pub(super) struct Clients {
    credentials: ActiveCredentials,
    own_certificate: watch::Receiver<Option<HostFacts>>,
    added: Notify,
    records: Mutex<Records>,
}

#[derive(Default)]
struct Records {
    /// They wait for feature level 7.
    unreported: BTreeMap<Subject, ClientReport>,
    /// The store points whose locks this process has reported completely.
    with_known_locks: BTreeSet<StorePointId>,
    /// The uses that were reported in the period, by the hash of the secret.
    uses: BTreeMap<Hash, Vec<Use>>,
    period: Option<Period>,
}

struct Period {
    began: Instant,
    /// A restored ledger can lack the uses.
    epoch: Epoch,
}

impl Clients {
    pub(super) fn new(credentials: ActiveCredentials, own_certificate: watch::Receiver<Option<HostFacts>>) -> Self {
        Self { credentials, own_certificate, added: Notify::new(), records: Mutex::default() }
    }

    pub(super) fn report(&self, report: ClientReport) {
        self.records().unreported.insert(Subject::of_client(&report), report);
        self.added.notify_one();
    }

    pub(super) fn report_locks_known(&self, store_point: StorePointId, are_known: bool) {
        if are_known {
            self.records().with_known_locks.insert(store_point);
        }
        self.report(ClientReport::LocksKnown { store_point, are_known });
    }

    /// A restored ledger can lack the reports.
    pub(super) fn forget_reported_locks(&self, store_point: StorePointId) {
        self.records().with_known_locks.remove(&store_point);
    }

    /// An earlier process can have ended before it has reported a lock, and only the disk could tell.
    pub(super) fn note_unreadable(&self, store_point: StorePointId) {
        if !self.records().with_known_locks.contains(&store_point) {
            self.report_locks_known(store_point, false);
        }
    }

    pub(super) fn record_visit(&self, visit: &Visit<'_>, current: &FleetProjection) {
        let Some((fleet, position)) = &current.projection else { return };
        let Some(address) = Address::of_url(visit.authority) else { return };
        let certificate = match self.own_certificate().filter(|own| own.covers(&address)) {
            Some(own) => Presented::Own(own.issuer),
            None => self.device_ca(visit.connected_at).map_or(Presented::Unknown, Presented::Cluster),
        };
        let address_was_lost = fleet.tasks.lost_addresses.contains(&address);
        let used = Use { repository: visit.repository, secret: visit.secret.hash(), address, address_was_lost, certificate };
        if self.is_news(&used, position.epoch) {
            self.report(ClientReport::Used(used));
        }
    }

    fn is_news(&self, used: &Use, epoch: Epoch) -> bool {
        let mut records = self.records();
        if records.period.as_ref().is_none_or(|period| period.began.elapsed() >= PERIOD || period.epoch != epoch) {
            records.period = Some(Period { began: Instant::now(), epoch });
            records.uses.clear();
        }
        let uses = records.uses.entry(used.secret).or_default();
        let is_news = uses.last() != Some(used) && uses.len() < USES_PER_PERIOD_MAX;
        if is_news {
            uses.push(used.clone());
        }
        is_news
    }

    fn own_certificate(&self) -> Option<OwnCertificate> {
        self.own_certificate.borrow().as_ref().map(own_certificate)
    }

    fn device_ca(&self, connected_at: Instant) -> Option<Hash> {
        self.credentials.authority_for_devices(connected_at).map(|authority| Hash::of(&authority))
    }

    fn records(&self) -> MutexGuard<'_, Records> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn run(scheduler: &Scheduler) -> ! {
    let clients = &scheduler.stores.clients;
    // If a restore has lost a rotation, the server replaces its certificate as soon as it has connected.
    let first_device_ca = clients.device_ca(Instant::now());
    scheduler.level.wait_for(Level::SEVENTH).await;
    let forward = async {
        loop {
            clients.added.notified().await;
            let unreported = mem::take(&mut clients.records().unreported);
            for report in unreported.into_values() {
                scheduler.reports.queue(Report::Client(report));
            }
            sleep(INTERVAL_MIN).await;
        }
    };
    tokio::select! {
        biased;
        never = forward => never,
        never = report_own_certificate(scheduler) => never,
        never = report_to_restored_ledgers(scheduler, first_device_ca) => never,
    }
}

/// A server without one reports that too once the cluster has archives, because it may have had one before its start.
async fn report_own_certificate(scheduler: &Scheduler) -> ! {
    let clients = &scheduler.stores.clients;
    let mut certificates = clients.own_certificate.clone();
    let mut projections = scheduler.stores.fleet_projection.clone();
    let mut reported = None;
    loop {
        let certificate = clients.own_certificate();
        let projection = projections.borrow_and_update().projection.clone();
        if let Some((fleet, position)) = projection
            && (certificate.is_some() || fleet.tasks.ticket_key.is_some())
            && reported.replace((position.epoch, certificate.clone())) != Some((position.epoch, certificate.clone()))
        {
            scheduler.reports.queue(Report::OwnCertificate(certificate));
        }
        tokio::select! {
            biased;
            Ok(()) = certificates.changed() => {}
            Ok(()) = projections.changed() => {}
            else => pending().await,
        }
    }
}

/// Reports what devices may have got in records that a restore of the authority has lost.
async fn report_to_restored_ledgers(scheduler: &Scheduler, mut first_device_ca: Option<Hash>) -> ! {
    let Stores { clients, terms, fleet_projection, .. } = &*scheduler.stores;
    let mut projections = fleet_projection.clone();
    let mut reported = Epoch::FIRST;
    loop {
        let epoch = projections.borrow_and_update().projection.as_ref().map(|(_, position)| position.epoch);
        if let Some(epoch) = epoch.filter(|epoch| *epoch > reported) {
            reported = epoch;
            for authority in first_device_ca.take().into_iter().chain(clients.device_ca(Instant::now())) {
                clients.report(ClientReport::DeviceCa(authority));
            }
            if let Err(error) = terms.load().await {
                warn!(%error, "cannot read the credentials of repositories");
            }
            for former in terms.all().iter().filter(|terms| terms.issued.epoch < epoch) {
                let credentials = former.credentials.clone();
                clients.report(ClientReport::FormerCredentials { guid: former.home.copy.guid, credentials });
            }
        }
        if projections.changed().await.is_err() {
            pending::<!>().await;
        }
    }
}
