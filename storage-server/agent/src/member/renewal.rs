//! Renewal of the server's certificate. The server asks its authority node regularly, and the node decides whether one is due.

use std::{
    future::pending,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bursar_domain::{Level, server::Addresses, text};
use bursar_net::{ActiveCredentials, Address, Caller, CertificateRequest, DialError, FRAME_BYTES_MAX, JoinDialer, RefusalCode};
use bursar_protocol::{
    CertificateCheck, CertificateFiles, CertificateResponse, InstalledCertificate, ServerRequest, ServerResponse,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{debug, info, warn};

use super::{AgreedLevel, FleetProjection, MemberError, jitter::with_jitter, search::Excluded, upgrades::HeartbeatAnswer};
use crate::{
    directory::{DataDirectory, Server},
    environment::Environment,
    membership::handshake_store_id,
};

/// Timeout of a connection attempt, and of an answer.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The shortest and the longest delay after a failure.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(2);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Requests and installs certificates.
#[derive(Clone)]
pub(super) struct Renewal {
    pub directory: Arc<DataDirectory>,
    pub server: Arc<Server>,
    pub environment: Environment,
    pub credentials: ActiveCredentials,
    pub installation: Arc<Installation>,
}

#[derive(Default)]
pub(super) struct Installation {
    /// Held while the files are written.
    lock: Mutex<()>,
    /// Whether a certificate was installed after the last completed check.
    is_new: AtomicBool,
}

/// The regular checks. Their schedule outlasts a connection, so that a failover causes no burst of them.
pub(super) struct CertificateChecks {
    renewal: Renewal,
    level: Arc<AgreedLevel>,
    heartbeats: watch::Receiver<HeartbeatAnswer>,
    fleet_projection: watch::Receiver<FleetProjection>,
    /// Created once, because that takes a signature.
    request: Option<CertificateRequest>,
    /// What the names in the certificate depended on at the last check.
    checked_names: Option<Names>,
    next_at: Instant,
    retry_delay: Duration,
}

impl CertificateChecks {
    pub(super) fn new(
        renewal: Renewal,
        level: Arc<AgreedLevel>,
        heartbeats: watch::Receiver<HeartbeatAnswer>,
        fleet_projection: watch::Receiver<FleetProjection>,
    ) -> Self {
        Self {
            renewal,
            level,
            heartbeats,
            fleet_projection,
            request: None,
            checked_names: None,
            next_at: Instant::now(),
            retry_delay: RETRY_DELAY_MIN,
        }
    }

    /// Checks the certificate on this connection until the future is dropped.
    pub(super) async fn run(&mut self, caller: &Caller) -> ! {
        while self.level.get() < Level::FIFTH {
            if self.heartbeats.changed().await.is_err() {
                pending::<!>().await;
            }
        }
        if self.renewal.is_new() {
            self.next_at = Instant::now();
        }
        loop {
            let has_other_names = |current: &FleetProjection| self.checked_names != Some(names(current, self.level.get()));
            tokio::select! {
                biased;
                () = sleep_until(self.next_at) => {}
                true = wait_until(&mut self.fleet_projection, has_other_names), if self.checked_names.is_some() => {}
            }
            self.checked_names = Some(names(&self.fleet_projection.borrow(), self.level.get()));
            let delay = match self.check(caller).await {
                Ok(delay) => {
                    self.retry_delay = RETRY_DELAY_MIN;
                    delay
                }
                Err(error) => {
                    // Single failures are normal while many servers renew.
                    if self.retry_delay == RETRY_DELAY_MAX {
                        warn!(error, "certificate check failed, retrying");
                    } else {
                        debug!(error, "certificate check failed, retrying");
                    }
                    back_off(&mut self.retry_delay)
                }
            };
            self.next_at = Instant::now() + with_jitter(delay, &*self.renewal.environment.entropy);
        }
    }

    /// Returns the time until the next check.
    async fn check(&mut self, caller: &Caller) -> Result<Duration, String> {
        let request = match &self.request {
            Some(request) => request.clone(),
            None => self.request.insert(self.renewal.request()?).clone(),
        };
        let was_new = self.renewal.is_new();
        let mut check = self.renewal.check(request);
        if self.level.get() >= Level::SIXTH {
            check.installed.hosts = Some(self.renewal.credentials.get().facts().names.iter().map(ToString::to_string).collect());
        }
        let check = ServerRequest::Certificate(Box::new(check));
        let response: ServerResponse = caller.call(&check, Instant::now() + TIMEOUT).await.map_err(|error| error.to_string())?;
        match response {
            ServerResponse::Certificate(CertificateResponse::Current { again_ms }) => {
                self.renewal.installation.is_new.store(false, Relaxed);
                Ok(Duration::from_millis(again_ms).max(RETRY_DELAY_MIN))
            }
            ServerResponse::Certificate(CertificateResponse::Renewed(files)) => {
                self.renewal.install(files).await?;
                // The next check reports the certificate. If that gets another one, the server must not loop without a pause.
                Ok(if was_new { RETRY_DELAY_MIN } else { Duration::ZERO })
            }
            ServerResponse::Certificate(CertificateResponse::Failed { detail })
            | ServerResponse::Refused { detail, .. }
            | ServerResponse::Unavailable { detail } => Err(detail),
            _ => Err("unexpected answer to a certificate check".to_owned()),
        }
    }
}

impl Renewal {
    /// Requests a certificate without presenting one, whenever `refusals` has a new address of a node that has refused it.
    /// Returns if the server was removed or replaced.
    pub(super) async fn recover(self, mut refusals: watch::Receiver<Option<Address>>) -> MemberError {
        let mut retry_delay = RETRY_DELAY_MIN;
        while refusals.changed().await.is_ok() {
            let Some(address) = refusals.borrow_and_update().clone() else { continue };
            match self.recover_at(&address).await {
                Ok(Ok(())) => retry_delay = RETRY_DELAY_MIN,
                Ok(Err(Excluded)) => return MemberError::Excluded,
                Err(error) => warn!(%address, error, "certificate refused by the authority, and not renewed"),
            }
            sleep(with_jitter(back_off(&mut retry_delay), &*self.environment.entropy)).await;
            // These refusals may have been for the former certificate.
            refusals.mark_unchanged();
        }
        // The other tasks have ended, and so does the server.
        pending().await
    }

    async fn recover_at(&self, address: &Address) -> Result<Result<(), Excluded>, String> {
        let dialer = JoinDialer {
            network: Arc::clone(&self.environment.network),
            connector: self.credentials.pinned_connector(),
            store: handshake_store_id(self.server.identity.guid),
            frame_bytes_max: FRAME_BYTES_MAX,
        };
        let authority = self.credentials.get().authority_fingerprint();
        let mut link = match dialer.dial_pinned(address, authority, TIMEOUT).await {
            Err(DialError::Refused { refusal, .. }) if refusal.code == RefusalCode::RemovedNode => return Ok(Err(Excluded)),
            dialled => dialled.map_err(|error| error.to_string())?,
        };
        let check = self.check(self.request()?);
        let exchange = async {
            link.writer.send(&check).await?;
            link.reader.receive::<CertificateResponse>().await
        };
        let response = timeout(TIMEOUT, exchange).await.map_err(|_elapsed| "no answer in time".to_owned())?;
        match response.map_err(|error| error.to_string())? {
            CertificateResponse::Renewed(files) => self.install(files).await.map(Ok),
            CertificateResponse::Failed { detail } => Err(detail),
            CertificateResponse::Current { .. } => Err("unexpected answer to a certificate request".to_owned()),
        }
    }

    fn is_new(&self) -> bool {
        self.installation.is_new.load(Relaxed)
    }

    fn request(&self) -> Result<CertificateRequest, String> {
        self.server.key.request().map_err(|error| error.to_string())
    }

    fn check(&self, request: CertificateRequest) -> CertificateCheck {
        CertificateCheck { installed: InstalledCertificate::of(&self.credentials.get(), self.is_new()), request }
    }

    /// Stores the certificate, then uses it. Both happen even if the future is dropped.
    async fn install(&self, files: CertificateFiles) -> Result<(), String> {
        let Self { directory, server, credentials, installation, .. } = self.clone();
        let install = move || -> Result<(), String> {
            // It protects no data, so a poisoned lock can be used.
            let _lock = installation.lock.lock().unwrap_or_else(PoisonError::into_inner);
            let renewed = directory.renew_certificate(&server, &files).map_err(|error| error.to_string())?;
            let expires_at = InstalledCertificate::of(&renewed, true).expires_at;
            credentials.replace(renewed).map_err(|error| error.to_string())?;
            installation.is_new.store(true, Relaxed);
            info!(%expires_at, "certificate renewed");
            Ok(())
        };
        self.environment.blocking.run(install).await.map_err(|lost| lost.to_string())?
    }
}

#[derive(PartialEq, Eq)]
struct Names {
    own: Option<Addresses>,
    /// The address of the destination, and those that its servers have lost.
    shared: Vec<text::Address>,
    level: Level,
}

fn names(current: &FleetProjection, level: Level) -> Names {
    let tasks = current.fleet().into_iter().map(|fleet| &fleet.tasks);
    let shared = tasks.flat_map(|tasks| tasks.destination_address.iter().chain(&tasks.lost_addresses)).cloned().collect();
    Names { own: current.fleet().map(|fleet| fleet.addresses.clone()), shared, level }
}

/// Returns `false` if the server is shutting down.
async fn wait_until(projection: &mut watch::Receiver<FleetProjection>, condition: impl FnMut(&FleetProjection) -> bool) -> bool {
    projection.wait_for(condition).await.is_ok()
}

/// Returns the delay, and doubles it for the next time.
fn back_off(delay: &mut Duration) -> Duration {
    let current = *delay;
    *delay = (current * 2).min(RETRY_DELAY_MAX);
    current
}
