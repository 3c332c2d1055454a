//! Issues the certificates of machines, and decides when they are due.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    Level, ServerId, State, Timestamp,
    cluster::{self, certificates::Certificate},
    repository::addresses,
    upgrade::Machine,
};
use bursar_net::{
    Address, CertificateAuthority, CertificateError, CertificateRequest, ClusterKey, Credentials, Entropy, Fingerprint,
    LeafProfile, Member, PeerIdentity, Role, SEALED_CA_KEY, SealError, SubjectName, WallClock,
};
use bursar_protocol::{CertificateFiles, InstalledCertificate, cluster_key_at};

/// Issues certificates with the CA key, which the ledger stores sealed.
pub struct Issuer {
    /// Unseals the CA key.
    pub cluster_key: ClusterKey,
    /// Validity period of a certificate.
    pub lifetime: Duration,
    pub clock: Arc<dyn WallClock>,
    pub entropy: Arc<dyn Entropy>,
}

/// Why a certificate was not issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The CA key was sealed with a different cluster key.
    #[error(
        "cannot unseal the certificate authority's key: {0}. Compare cluster.key with the other nodes and restore the right one"
    )]
    Sealed(#[from] SealError),
    #[error("cannot issue the certificate: {0}")]
    Certificate(#[from] CertificateError),
    #[error("cannot issue the certificate: the cluster is not initialised yet")]
    NotFounded,
}

impl Issuer {
    /// Issues a certificate to `member` for the key in `request`, with these further names.
    ///
    /// It is valid both by this node's clock and by the time of the last record, so it works although one of them is wrong.
    ///
    /// # Errors
    /// See [`IssueError`].
    pub fn certify(
        &self,
        state: &State,
        member: Member,
        further_names: Vec<SubjectName>,
        request: &CertificateRequest,
    ) -> Result<CertificateFiles, IssueError> {
        let cluster = state.cluster().ok_or(IssueError::NotFounded)?;
        let authority = self.authority(state, &cluster.ca_certificate, &cluster.sealed_ca_key)?;
        let (clock_ms, ledger_ms) = (self.clock.now_unix_ms(), state.time().0);
        let profile = LeafProfile {
            identity: PeerIdentity { member, cluster: authority.cluster().clone() },
            further_names,
            lifetime: self.lifetime + Duration::from_millis(clock_ms.abs_diff(ledger_ms)),
        };
        let clock = FixedClock(clock_ms.min(ledger_ms));
        let leaf = authority.issue(request, &profile, &clock, self.entropy.as_ref())?.pem;
        let mut certificate = cluster.certificate_chain(leaf.clone());
        let trust = &cluster.certificates.devices;
        let serves_devices = member.role == Role::Server;
        if serves_devices && let Some(kept) = &trust.kept {
            let former = self.authority(state, &kept.certificate, &kept.sealed_key)?;
            let issued = former.issue(request, &profile, &clock, self.entropy.as_ref())?;
            certificate.push_str(&Credentials::section_for_devices(&issued.pem, &kept.certificate));
        } else if serves_devices && trust.required.is_some() {
            // Without the cross certificates, a request proves that the device no longer depends on the retired authority.
            certificate.push_str(&Credentials::section_for_devices(&leaf, &cluster.ca_certificate));
        }
        Ok(CertificateFiles { certificate, ca_certificate: cluster.trusted_cas().collect() })
    }

    fn authority(&self, state: &State, certificate: &str, sealed_key: &[u8]) -> Result<CertificateAuthority, IssueError> {
        let key = cluster_key_at(&self.cluster_key, state).open(SEALED_CA_KEY, sealed_key)?;
        Ok(CertificateAuthority::from_pem(certificate, &String::from_utf8_lossy(&key))?)
    }

    /// What a machine with this certificate must do. `None` if nothing, or if the machine is not a member.
    pub fn next_step(&self, state: &State, machine: Machine, installed: &InstalledCertificate) -> Option<CertificateStep> {
        let (cluster, recorded) = (state.cluster()?, Certificate::of(state, machine)?);
        let trusted: Vec<_> = cluster.trusted_cas().filter_map(|pem| Fingerprint::from_pem(pem).ok()).collect();
        let has_other_ca = trusted.first() != Some(&installed.signer) || installed.trusted != trusted;
        let now = Timestamp(self.clock.now_unix_ms());
        let remaining = Duration::from_millis(installed.expires_at.since_ms(now.max(state.time())));
        let is_due = remaining <= self.lifetime / 3 || installed.valid_from > now;
        let lacks_host = match (machine, &installed.hosts) {
            (Machine::Server(server), Some(hosts)) => {
                server_names(state, server).iter().any(|name| !hosts.contains(&name.to_string()))
            }
            _ => false,
        };
        if has_other_ca || is_due || lacks_host || (recorded.renewal_requested && !installed.is_new) {
            return Some(CertificateStep::Renew);
        }
        let (ca, expires_at) = (cluster.certificates.ca(), installed.expires_at);
        let report = cluster::Command::ReportCertificate { machine, ca, expires_at };
        (state.level() >= Level::FIFTH && !recorded.matches(ca, expires_at)).then(|| CertificateStep::Report(Box::new(report)))
    }
}

/// The names under which devices reach a storage server: the hosts of its addresses, and those that its destination shares.
///
/// An administrator has entered or accepted each. The device address is left out, because the server itself reports it, and could
/// otherwise get a certificate for the name of the API.
pub(crate) fn server_names(state: &State, server: ServerId) -> Vec<SubjectName> {
    let Some(row) = state.servers().get(server) else { return Vec::new() };
    let own = &row.facts.addresses;
    let shared = addresses::shared(state, row.destination);
    let addresses = [&own.primary].into_iter().chain(&own.secondary).chain(&shared);
    let mut names = Vec::new();
    for address in addresses.filter_map(|address| address.as_str().parse::<Address>().ok()) {
        let name = SubjectName::from_host(address.host().trim_end_matches('.'));
        if name.is_certifiable() && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// The next step in the renewal of a machine's certificate.
#[derive(Debug, PartialEq, Eq)]
pub enum CertificateStep {
    Renew,
    /// The certificate is current, and this command records it in the ledger.
    Report(Box<cluster::Command>),
}

struct FixedClock(u64);

impl WallClock for FixedClock {
    fn now_unix_ms(&self) -> u64 {
        self.0
    }
}
