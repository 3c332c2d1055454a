//! Reports what the server sees of the files on devices and of their runs, and the certificate that it presents to them.
//!
//! A credential is reported when its first request arrives, when something about it changes, and then once per period.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    future::pending,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_archives::Visit;
use bursar_domain::{
    Epoch, Hash, Level, Timestamp,
    archive::Report,
    cluster::own_certificates::OwnCertificate,
    repository::{ClientReport, Presented, Use},
    text::Address,
};
use bursar_net::{ActiveCredentials, HostFacts};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};

use super::{Archives, reporter::Subject};
use crate::member::FleetProjection;

/// A device that stores and deletes locks in a loop must not fill the log.
const INTERVAL_MIN: Duration = Duration::from_millis(500);
const PERIOD: Duration = Duration::from_secs(3_600);
/// A device chooses the address in its requests, and must not fill the log with them.
const USES_PER_PERIOD_MAX: usize = 8;

pub(in crate::member) struct Clients {
    credentials: ActiveCredentials,
    own_certificate: watch::Receiver<Option<HostFacts>>,
    /// They wait for feature level 7.
    unreported: Mutex<BTreeMap<Subject, ClientReport>>,
    added: Notify,
    /// By the hash of the secret.
    periods: Mutex<BTreeMap<Hash, Period>>,
}

/// The reported uses of one credential.
struct Period {
    began: Instant,
    /// A restored ledger can lack them.
    epoch: Epoch,
    uses: Vec<Use>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every statement leaves the entries consistent, so a poisoned lock can be used.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Clients {
    pub(in crate::member) fn new(credentials: ActiveCredentials, own_certificate: watch::Receiver<Option<HostFacts>>) -> Self {
        Self { credentials, own_certificate, unreported: Mutex::default(), added: Notify::new(), periods: Mutex::default() }
    }

    pub(super) fn report(&self, report: ClientReport) {
        lock(&self.unreported).insert(Subject::of_client(&report), report);
        self.added.notify_one();
    }

    pub(super) fn record_visit(&self, visit: &Visit<'_>, current: &FleetProjection) {
        let Some((fleet, position)) = &current.projection else { return };
        let Some(address) = Address::of_url(visit.authority) else { return };
        let certificate = if self.own_certificate().is_some_and(|own| own.covers(&address)) {
            Presented::Own
        } else {
            let authority = self.credentials.authority_for_devices(visit.connected_at);
            authority.map_or(Presented::Unknown, |authority| Presented::Cluster(Hash(*authority.as_bytes())))
        };
        let address_was_lost = fleet.tasks.lost_addresses.contains(&address);
        let used = Use { repository: visit.repository, secret: visit.secret.hash(), address, address_was_lost, certificate };
        if self.is_news(&used, position.epoch) {
            self.report(ClientReport::Used(used));
        }
    }

    fn is_news(&self, used: &Use, epoch: Epoch) -> bool {
        let mut periods = lock(&self.periods);
        if periods.get(&used.secret).is_none_or(|period| period.began.elapsed() >= PERIOD || period.epoch != epoch) {
            periods.retain(|_, period| period.began.elapsed() < PERIOD && period.epoch == epoch);
        }
        let period = periods.entry(used.secret).or_insert_with(|| Period { began: Instant::now(), epoch, uses: Vec::new() });
        let is_news = period.uses.last() != Some(used) && period.uses.len() < USES_PER_PERIOD_MAX;
        if is_news {
            period.uses.push(used.clone());
        }
        is_news
    }

    fn own_certificate(&self) -> Option<OwnCertificate> {
        self.own_certificate.borrow().as_ref().map(|own| OwnCertificate::new(&own.hosts, Timestamp(own.not_after_unix_ms)))
    }
}

pub(super) async fn run(archives: &Archives) -> Infallible {
    archives.level.wait_for(Level::SEVENTH).await;
    let clients = &archives.stores.clients;
    let forward = async {
        loop {
            clients.added.notified().await;
            for report in mem::take(&mut *lock(&clients.unreported)).into_values() {
                archives.reports.queue(Report::Client(report));
            }
            sleep(INTERVAL_MIN).await;
        }
    };
    tokio::select! {
        biased;
        never = forward => never,
        never = report_own_certificate(archives) => never,
    }
}

/// A server without one reports that too once the cluster has archives, because it may have had one before its start.
async fn report_own_certificate(archives: &Archives) -> Infallible {
    let clients = &archives.stores.clients;
    let mut certificates = clients.own_certificate.clone();
    let mut projections = archives.stores.fleet_projection.clone();
    let mut reported = None;
    loop {
        let certificate = clients.own_certificate();
        let projection = projections.borrow_and_update().projection.clone();
        if let Some((fleet, position)) = projection
            && (certificate.is_some() || fleet.tasks.ticket_key.is_some())
            && reported.replace((position.epoch, certificate.clone())) != Some((position.epoch, certificate.clone()))
        {
            archives.reports.queue(Report::OwnCertificate(certificate));
        }
        tokio::select! {
            biased;
            Ok(()) = certificates.changed() => {}
            Ok(()) = projections.changed() => {}
            else => return pending().await,
        }
    }
}
