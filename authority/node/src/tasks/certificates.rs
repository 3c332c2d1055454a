//! Keeps the certificate of this node current, and on the leader checks those of all machines.
//!
//! A node issues its own certificate, because it has the key of the certificate authority. That needs no quorum, so it also works
//! after the certificates of all nodes have expired.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    Actor, AuthorityNodeId, Level, State, Timestamp,
    cluster::{self, Cluster, certificates::Certificate, own_certificates},
    upgrade::Machine,
    would_change_at,
};
use bursar_fleet::{CertificateStep, IssueError, Issuer, submit_certificate_command};
use bursar_macros::boxed;
use bursar_net::{
    ActiveCredentials, AuthorityFacts, Blocking, CertificateError, Fingerprint, HostFacts, JobLost, Member, SubjectName,
};
use bursar_protocol::{InstalledCertificate, own_certificate};
use bursar_raft::Node;
use bursar_storage::StorageError;
use tokio::{sync::watch, time::sleep};
use tracing::{debug, info, warn};

use crate::directory::{DataDirectory, DirectoryError};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A check that found nothing to do is repeated when its inputs change, or in the next minute.
const MINUTE_MS: u64 = 60_000;
/// The delay after a certificate could not be issued or stored.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// The renewal of this node's certificate.
pub(crate) struct Renewal {
    pub(crate) me: AuthorityNodeId,
    /// The names that the certificate must have, from [`crate::issuer::advertised_names`].
    pub(crate) names: Vec<SubjectName>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) issuer: Issuer,
    pub(crate) credentials: ActiveCredentials,
    /// The certificate in `[api_certificate]`.
    pub(crate) own: watch::Receiver<Option<HostFacts>>,
}

/// What the next step of the renewal depends on, besides the installed certificate. Comparing it needs no parsing.
#[derive(PartialEq, Eq)]
struct Inputs {
    /// It also changes with the feature level.
    cluster: Option<Arc<Cluster>>,
    recorded: Option<Certificate>,
    own: Option<HostFacts>,
    /// By this node's clock, and by the last record.
    minutes: [u64; 2],
}

/// Why the certificate was not renewed.
#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Issue(#[from] IssueError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("cannot sync the journal: {0}")]
    Journal(#[from] StorageError),
    #[error(transparent)]
    Lost(#[from] JobLost),
    #[error("this node was removed from the cluster")]
    Removed,
}

impl Renewal {
    /// Renews the certificate if it is due by the stored state. After a failure the node starts with the former one.
    pub(crate) fn before_start(&self, state: &State) {
        if self.next_step(state, false) == Some(CertificateStep::Renew) {
            log_renewal(&self.renew(state));
        }
    }

    #[boxed]
    pub(crate) async fn run(self, node: &Node, blocking: &dyn Blocking) -> ! {
        let renewal = Arc::new(self);
        let mut is_new = false;
        let mut idle_with = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            let state = node.latest();
            let inputs = renewal.inputs(&state);
            if idle_with.as_ref() == Some(&inputs) {
                continue;
            }
            idle_with = None;
            match renewal.next_step(&state, is_new) {
                Some(CertificateStep::Renew) => {
                    let (renewal, journal) = (Arc::clone(&renewal), node.journal().clone());
                    let renewed = blocking.run(move || -> Result<Timestamp, RenewalError> {
                        // After a power failure, the stored state must have the authority that signs the new certificate.
                        journal.sync()?;
                        renewal.renew(&state)
                    });
                    let renewed = renewed.await.unwrap_or_else(|lost| Err(lost.into()));
                    log_renewal(&renewed);
                    is_new = renewed.is_ok();
                    if !is_new {
                        sleep(RETRY_DELAY).await;
                    }
                }
                Some(CertificateStep::Report(report)) => submit(node, &state, *report).await,
                None => (is_new, idle_with) = (false, Some(inputs)),
            }
        }
    }

    fn inputs(&self, state: &State) -> Inputs {
        Inputs {
            cluster: state.cluster().cloned(),
            recorded: Certificate::of(state, Machine::AuthorityNode(self.me)),
            own: self.own.borrow().clone(),
            minutes: [self.issuer.clock.now_unix_ms(), state.time().0].map(|unix_ms| unix_ms / MINUTE_MS),
        }
    }

    fn next_step(&self, state: &State, is_new: bool) -> Option<CertificateStep> {
        let machine = Machine::AuthorityNode(self.me);
        let cluster = state.cluster().filter(|_| Certificate::of(state, machine).is_some())?;
        let credentials = self.credentials.get();
        let installed = InstalledCertificate::of(&credentials, is_new);
        // After a crash, the state may lack a rotation that the files have. It catches up, unless the certificate has expired.
        let is_state_behind = Fingerprint::from_pem(&cluster.ca_certificate).is_ok_and(|current| current != installed.signer)
            && credentials.descends_from(&cluster.ca_certificate).unwrap_or(false);
        if is_state_behind && installed.expires_at > Timestamp(self.issuer.clock.now_unix_ms()) {
            return None;
        }
        if self.names.iter().any(|name| !credentials.facts().names.contains(name)) {
            return Some(CertificateStep::Renew);
        }
        self.issuer.next_step(state, machine, &installed).or_else(|| self.report_of_own(state))
    }

    fn report_of_own(&self, state: &State) -> Option<CertificateStep> {
        let certificate = self.own.borrow().as_ref().map(own_certificate);
        let is_recorded = own_certificates::of(state, Machine::AuthorityNode(self.me)) == certificate.as_ref();
        let report = cluster::Command::ReportOwnCertificate { node: self.me, certificate };
        (!is_recorded && state.level() >= Level::SEVENTH).then(|| CertificateStep::Report(Box::new(report)))
    }

    /// Issues and installs a certificate, and returns its expiry. It blocks.
    fn renew(&self, state: &State) -> Result<Timestamp, RenewalError> {
        if self.directory.was_removed()? {
            return Err(RenewalError::Removed);
        }
        let request = self.directory.certificate_request()?;
        let files = self.issuer.certify(state, Member::authority(self.me.0), self.names.clone(), &request)?;
        let renewed = self.directory.renew_certificate(&files)?;
        let expires_at = InstalledCertificate::of(&renewed, true).expires_at;
        self.credentials.replace(renewed)?;
        Ok(expires_at)
    }
}

fn log_renewal(renewed: &Result<Timestamp, RenewalError>) {
    match renewed {
        Ok(expires_at) => info!(%expires_at, "certificate renewed"),
        Err(error) => warn!(%error, "cannot renew the certificate, continuing with the former one"),
    }
}

/// A task of the leader: reports when certificates come close to their expiry, and when a rotation is complete. Retires the
/// certificate authority for devices when it has expired.
#[boxed]
pub(crate) async fn check_certificates(node: &Node) -> ! {
    let (mut parsed_pem, mut parsed_expiry) = (String::new(), None);
    let mut idle_with = None;
    loop {
        node.wait_for_leadership().await;
        sleep(CHECK_INTERVAL).await;
        let (state, now) = (node.latest(), node.time().ledger);
        // Everything that the check depends on. It reads all machines, and most revisions change none of them.
        let machines = [state.authority_nodes().digest(), state.servers().digest()];
        let inputs = Some((state.cluster().cloned(), machines, now.0 / MINUTE_MS));
        let Some(cluster) = state.cluster().filter(|_| inputs != idle_with) else { continue };
        if parsed_pem != cluster.ca_certificate {
            parsed_pem.clone_from(&cluster.ca_certificate);
            parsed_expiry = AuthorityFacts::from_pem(&parsed_pem).ok().map(|ca| Timestamp(ca.not_after_unix_s * 1_000));
        }
        let Some(ca_expires_at) = parsed_expiry else { continue };
        let check = retirement(cluster, now).unwrap_or(cluster::Command::CheckCertificates { ca_expires_at });
        if would_change_at(&state, now, Actor::AuthorityNode(node.id()), &check.clone().into()) {
            submit(node, &state, check).await;
        } else {
            idle_with = inputs;
        }
    }
}

/// Devices that have both authorities could not connect either if servers kept presenting the expired one.
fn retirement(cluster: &Cluster, now: Timestamp) -> Option<cluster::Command> {
    let certificates = &cluster.certificates;
    let is_due = certificates.devices.kept.as_ref()?.expires_at <= now && certificates.overlap_since.is_none();
    is_due.then_some(cluster::Command::RetireDeviceCa)
}

/// After a failure, the next check plans the command again.
async fn submit(node: &Node, state: &State, command: cluster::Command) {
    if let Err(error) = submit_certificate_command(node, Actor::AuthorityNode(node.id()), state, command).await {
        debug!(error, "command about certificates not applied");
    }
}
