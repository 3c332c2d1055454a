//! Upgrades of this server. The answers to its heartbeats have its assignments; it does not read the events of upgrades.

use std::{future::pending, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_artifacts::{Artifact, ArtifactStore, StoreError, TransferError, fetch};
use bursar_domain::{AuthorityNodeId, Level, UpgradeId, Version, upgrade::Report};
use bursar_installer::{Coordinator, INSTALLED_CHECK_INTERVAL, Programs};
use bursar_net::{Caller, Lane, Link};
use bursar_protocol::{Assignment, RELEASE_NOT_FOUND, ServerRequest, ServerResponse, SignedRelease, StatusUpdate};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};
use tracing::{debug, warn};

use super::{AgreedLevel, Outbox, search::Search};

/// Timeout for the answer to a request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before the next node is asked.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often a file with the wrong hash is fetched again, each time from the next node. The copy of one node can be damaged.
const DOWNLOADS_REPEATED_MAX: u32 = 2;

/// The last answer to a heartbeat, if there is one.
#[derive(Clone, Debug, Default)]
pub(super) struct HeartbeatAnswer {
    /// When the heartbeat was sent.
    pub sent_at: Option<Instant>,
    /// The node that has answered.
    pub node: Option<AuthorityNodeId>,
    pub assignment: Option<Assignment>,
}

/// Reports the version of the installed program, so that the status shows a newer one.
pub(super) async fn report_installed(programs: Arc<dyn Programs>, level: Arc<AgreedLevel>, outbox: Arc<Outbox>) -> ! {
    loop {
        level.wait_for(Level::SIXTH).await;
        if let Some(version) = programs.installed_version().await {
            outbox.queue(StatusUpdate::Installed(version));
        }
        sleep(INSTALLED_CHECK_INTERVAL).await;
    }
}

/// The authority, as the upgrade of this server uses it.
pub(super) struct AuthorityCoordinator {
    pub answers: watch::Receiver<HeartbeatAnswer>,
    /// Finds a node for each download.
    pub search: Search,
    pub outbox: Arc<Outbox>,
    pub store: ArtifactStore,
}

#[async_trait]
impl Coordinator for AuthorityCoordinator {
    async fn next_assignment(&mut self) -> Assignment {
        // The answer to an earlier heartbeat may not include the last report.
        let called_at = Instant::now();
        let is_assigned =
            |answer: &HeartbeatAnswer| answer.sent_at.is_some_and(|at| at > called_at) && answer.assignment.is_some();
        let answer = self.answers.wait_for(is_assigned).await.map(|answer| answer.clone());
        let Ok(HeartbeatAnswer { node, assignment: Some(assignment), .. }) = answer else {
            // The other tasks have ended, and so does the server.
            return pending().await;
        };
        self.search.start_with(node);
        bursar_net::point!("server-upgrade.assigned");
        assignment
    }

    async fn release(&mut self, version: &Version, deadline: Instant) -> Result<SignedRelease, String> {
        let mut detail = "no authority node is reachable".to_owned();
        while let Ok(answer) = timeout_at(deadline, self.request_release(version)).await {
            match answer {
                Ok(ServerResponse::Release(release)) => return Ok(*release),
                Ok(ServerResponse::Refused { code, detail }) if code == RELEASE_NOT_FOUND => return Err(detail),
                Ok(ServerResponse::Unavailable { detail: reason } | ServerResponse::Refused { detail: reason, .. })
                | Err(reason) => detail = reason,
                Ok(_) => "unexpected answer to a request for a release".clone_into(&mut detail),
            }
            sleep(RETRY_DELAY).await;
        }
        Err(detail)
    }

    async fn receive(&mut self, file: &Artifact) -> StoreError {
        let mut repeated = 0;
        loop {
            let mut link = self.connect(Lane::Files).await;
            match fetch(&self.store, file, &mut link).await {
                Ok(is_complete) => {
                    self.search.mark_useful();
                    if is_complete {
                        return pending().await;
                    }
                    debug!(sha256 = %file.sha256, "this authority node does not have the file yet");
                    self.search.record_error(format!("{} does not have the file", link.peer.member));
                }
                // A part of an earlier download was still being stored.
                Err(TransferError::Store(StoreError::Busy(_) | StoreError::WrongOffset { .. })) => {}
                Err(TransferError::Store(StoreError::WrongContents(sha256))) if repeated < DOWNLOADS_REPEATED_MAX => {
                    warn!(node = %link.peer.member, %sha256, "received a damaged release file, trying the next authority node");
                    repeated += 1;
                }
                Err(TransferError::Store(error)) => return error,
                Err(error) => {
                    debug!(%error, "download interrupted, continuing at the next authority node");
                    self.search.record_error(format!("{}: {error}", link.peer.member));
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn transfer_error(&self) -> String {
        self.search.last_error().unwrap_or("no authority node has answered").to_owned()
    }

    async fn report(&mut self, upgrade: UpgradeId, report: Report) {
        bursar_net::point!("server-upgrade.reporting");
        self.outbox.report(StatusUpdate::Upgrade { upgrade, report }).await;
    }
}

impl AuthorityCoordinator {
    async fn request_release(&mut self, version: &Version) -> Result<ServerResponse, String> {
        let link = self.connect(Lane::Control).await;
        let caller = Caller::new(link.reader, link.writer, 1);
        let request = ServerRequest::Release { version: version.clone() };
        let answer = caller.call(&request, Instant::now() + ANSWER_TIMEOUT).await.map_err(|error| error.to_string())?;
        self.search.mark_useful();
        Ok(answer)
    }

    async fn connect(&mut self, lane: Lane) -> Link {
        match self.search.connect(lane).await {
            Ok(link) => link,
            // The other connections are refused as well, which ends the server.
            Err(_excluded) => pending().await,
        }
    }
}
