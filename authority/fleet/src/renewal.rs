//! Renewal of the certificates of storage servers. Every authority node does this for the servers that are connected to it.
//!
//! A server whose certificate is refused calls without one. It gets a certificate only if an administrator has requested that,
//! and only for the key that the ledger has.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    Actor, Hash, RequestId, ServerGuid, ServerId, State, Submission,
    cluster::{self, certificates::Certificate},
    encoding::encode,
    upgrade::Machine,
};
use bursar_net::{FrameReader, FrameWriter, Member, Refusal, RefusalCode};
use bursar_protocol::{CertificateCheck, CertificateResponse};
use bursar_raft::{Consistency, Node};
use tokio::time::{Instant, timeout};
use tracing::{debug, info};

use crate::{
    control_port::refuse_excluded,
    fleet::Shared,
    join::{CertificateStep, server_names},
};

/// The most renewals and reports that a node handles at a time. The other servers retry.
pub(crate) const RENEWALS_MAX: usize = 4;
/// Timeout of a read or a proposal, and of the request of a server without a certificate.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time between two checks of a server, in detection windows. During a rotation it is one.
const CHECK_INTERVAL_WINDOWS: u32 = 4;

/// Submits a command about certificates that was planned from `state`.
///
/// # Errors
/// Why the command was not applied.
pub async fn submit_certificate_command(
    node: &Node,
    actor: Actor,
    state: &State,
    command: cluster::Command,
) -> Result<(), String> {
    let name = format!("certificates-{}", Hash::of(format!("{actor} {} {command:?}", state.cursor()).as_bytes()));
    let mut submission = Submission {
        actor,
        request: RequestId::minted(&name).expect("an id of visible characters"),
        fingerprint: Hash::ZERO,
        expected: None,
        planned_on: Some(state.revision()),
        command: command.into(),
    };
    submission.fingerprint = Hash::of(&encode(&submission));
    let applied = node.submit(submission, Instant::now() + TIMEOUT).await.map_err(|error| error.to_string())?;
    applied.outcome.map(drop).map_err(|rejection| rejection.to_string())
}

/// Admits a server without a certificate if an administrator has requested a new one for it.
pub(crate) fn admit_without_certificate(state: &State, server: ServerId) -> Result<(), Refusal> {
    match Certificate::of(state, Machine::Server(server)) {
        Some(certificate) if certificate.renewal_requested => Ok(()),
        Some(_) => Err(Refusal {
            code: RefusalCode::CertificateRequired,
            reason: format!("{server} has no valid certificate"),
            remedy: format!("run `bursar cluster certificates renew --server {}`", server.0),
        }),
        None => refuse_excluded(server),
    }
}

/// Answers the one request of the machine `guid`, which has presented no certificate.
pub(crate) async fn serve_without_certificate(
    fleet: &Shared,
    guid: ServerGuid,
    mut reader: FrameReader,
    mut writer: FrameWriter,
) {
    let Ok(Ok(check)) = timeout(TIMEOUT, reader.receive::<CertificateCheck>()).await else { return };
    let response = fleet.recover(guid, &check).await.unwrap_or_else(|detail| CertificateResponse::Failed { detail });
    if let Err(error) = writer.send(&response).await {
        debug!(%guid, %error, "cannot send the certificate, the server will retry");
    }
}

impl Shared {
    /// Answers the check of a server that is connected with its certificate.
    pub(crate) async fn check_certificate(&self, server: ServerId, check: &CertificateCheck) -> CertificateResponse {
        let state = self.node.latest();
        if self.issuer.next_step(&state, Machine::Server(server), &check.installed).is_none() {
            return self.current(&state);
        }
        self.renew_or_report(server, check).await.unwrap_or_else(|detail| CertificateResponse::Failed { detail })
    }

    async fn renew_or_report(&self, server: ServerId, check: &CertificateCheck) -> Result<CertificateResponse, String> {
        let _permit = self.renewals.try_acquire().map_err(|_| busy())?;
        self.report_budget.charge(server, 1, Instant::now()).map_err(|exhausted| exhausted.to_string())?;
        let state = self.confirmed_state().await?;
        require_recorded_key(&state, server, check)?;
        match self.issuer.next_step(&state, Machine::Server(server), &check.installed) {
            Some(CertificateStep::Renew) => return self.renew(&state, server, check),
            Some(CertificateStep::Report(report)) => {
                submit_certificate_command(&self.node, Actor::Server(server), &state, *report).await?;
            }
            None => {}
        }
        Ok(self.current(&state))
    }

    async fn recover(&self, guid: ServerGuid, check: &CertificateCheck) -> Result<CertificateResponse, String> {
        let server = self.node.latest().servers().find(&guid).map(|server| server.id).ok_or("the server was replaced")?;
        // First by the local state, so that callers without the key cannot occupy the permits.
        require_recorded_key(&self.node.latest(), server, check)?;
        let _permit = self.renewals.try_acquire().map_err(|_| busy())?;
        let state = self.confirmed_state().await?;
        admit_without_certificate(&state, server).map_err(|refusal| refusal.to_string())?;
        require_recorded_key(&state, server, check)?;
        let renewed = self.renew(&state, server, check)?;
        info!(%server, "certificate issued to a server without a valid one, as requested by an administrator");
        Ok(renewed)
    }

    /// This node may lag behind, and would then certify a removed server, or sign with a former certificate authority.
    async fn confirmed_state(&self) -> Result<Arc<State>, String> {
        self.node.read(Consistency::Linearizable, None, Instant::now() + TIMEOUT).await.map_err(|error| error.to_string())
    }

    fn renew(&self, state: &State, server: ServerId, check: &CertificateCheck) -> Result<CertificateResponse, String> {
        let files = self.issuer.certify(state, Member::server(server.0), server_names(state, server), &check.request);
        files.map(CertificateResponse::Renewed).map_err(|error| error.to_string())
    }

    fn current(&self, state: &State) -> CertificateResponse {
        let is_rotating = state.cluster().is_some_and(|cluster| cluster.certificates.overlap_since.is_some());
        let interval = self.config.detection_window * if is_rotating { 1 } else { CHECK_INTERVAL_WINDOWS };
        CertificateResponse::Current { again_ms: interval.as_millis() as u64 }
    }
}

/// Checks that the server is a member, and that the request is signed with the key of its current machine.
fn require_recorded_key(state: &State, server: ServerId, check: &CertificateCheck) -> Result<(), String> {
    let key = Hash::of(&check.request.public_key().map_err(|error| error.to_string())?);
    match state.servers().get(server) {
        Some(row) if row.is_present() && row.facts.public_key == key => Ok(()),
        _ => Err(format!("{server} was removed, or has another key")),
    }
}

fn busy() -> String {
    "the node is renewing the certificates of other servers".to_owned()
}
