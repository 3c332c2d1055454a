//! Status updates: reports to the authority that must not be lost.
//!
//! Only the latest update of each subject is sent; one that was replaced before it was sent is dropped. An update without an
//! answer is sent again with the same request id, so that the authority applies it once. Unlike the others, a report about an
//! upgrade describes an event instead of a state, so it is never repeated after its answer.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_archives::scheduler::request_id;
use bursar_domain::StorePointId;
use bursar_net::{Caller, Entropy};
use bursar_protocol::{ServerRequest, ServerResponse, StatusUpdate};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};
use tracing::{debug, warn};

/// Timeout for the authority's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Retry delay while the authority has no leader or still considers the server offline.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The latest update of each subject, and whether it was delivered.
pub(crate) struct Outbox {
    entropy: Arc<dyn Entropy>,
    entries: Mutex<BTreeMap<Subject, Entry>>,
    queued: Notify,
    /// Notifies of each answer.
    answered: watch::Sender<()>,
}

/// The subject of an update, in sending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Program,
    // Before the store points, whose updates are accepted only while the server is online.
    Upgrade,
    Projection,
    Installed,
    StorePoint(StorePointId),
}

#[derive(Clone, Debug)]
struct Entry {
    update: StatusUpdate,
    request: String,
    /// Whether the authority has accepted or rejected it.
    answered: bool,
}

impl Outbox {
    pub(crate) fn new(entropy: Arc<dyn Entropy>) -> Self {
        Self { entropy, entries: Mutex::default(), queued: Notify::new(), answered: watch::Sender::new(()) }
    }

    /// Queues `update` unless it equals the latest one of its subject.
    pub(crate) fn queue(&self, update: StatusUpdate) {
        let mut entries = self.entries();
        let subject = Subject::of(&update);
        if entries.get(&subject).is_some_and(|entry| entry.update == update) {
            return;
        }
        debug!(?update, "status update queued");
        entries.insert(subject, Entry { update, request: request_id(&*self.entropy), answered: false });
        self.queued.notify_one();
    }

    /// Queues a report about an upgrade, and waits until the authority has accepted or rejected it.
    pub(super) async fn report(&self, update: StatusUpdate) {
        let (subject, mut answered) = (Subject::of(&update), self.answered.subscribe());
        self.queue(update);
        // `self` holds the sender, so waiting cannot fail.
        let _ = answered.wait_for(|_| !self.entries().contains_key(&subject)).await;
    }

    /// Queues all updates again, because the authority may have changed the recorded state while the server was offline.
    pub(super) fn resend_all(&self) {
        for entry in self.entries().values_mut().filter(|entry| entry.answered) {
            (entry.request, entry.answered) = (request_id(&*self.entropy), false);
        }
        self.queued.notify_one();
    }

    /// The authority reports that its state differs from `reported`: queues all updates again, unless they have changed since.
    pub(super) fn resend_unless_changed(&self, reported: &[StatusUpdate]) {
        if !reported.is_empty() && self.delivered() == reported {
            debug!("the authority's state differs from the reported one, reporting again");
            self.resend_all();
        }
    }

    /// The latest updates of all subjects, or none while one is undelivered: otherwise the comparison would trigger a full
    /// repetition before the last update is ever sent.
    pub(super) fn delivered(&self) -> Vec<StatusUpdate> {
        let entries = self.entries();
        let all_answered = entries.values().all(|entry| entry.answered);
        entries.values().filter(|_| all_answered).map(|entry| entry.update.clone()).collect()
    }

    /// For a new connection: after a restore, its node may be too old to decode this update. It is queued again if not.
    pub(super) fn remove_installed(&self) {
        self.entries().remove(&Subject::Installed);
    }

    /// Drops the update of a removed store point.
    pub(crate) fn remove_store_point(&self, store_point: StorePointId) {
        self.entries().remove(&Subject::StorePoint(store_point));
    }

    /// The latest report of a store point, delivered or not.
    #[cfg(test)]
    pub(crate) fn latest_report(&self, store_point: StorePointId) -> Option<bursar_domain::store_point::Report> {
        match self.entries().get(&Subject::StorePoint(store_point))?.update {
            StatusUpdate::StorePoint { report, .. } => Some(report),
            _ => None,
        }
    }

    /// Sends queued updates one after another. Returns the reason when the node cannot be used any more. If it is only
    /// temporarily unable to take updates, the heartbeats decide whether to change the node.
    pub(super) async fn deliver(&self, caller: &Caller) -> String {
        loop {
            let Entry { update, request, .. } = self.next_unanswered().await;
            let server_request = ServerRequest::StatusUpdate { request: request.clone(), update: update.clone() };
            match caller.call(&server_request, Instant::now() + ANSWER_TIMEOUT).await {
                Ok(ServerResponse::StatusUpdateRecorded { revision }) => {
                    debug!(?update, %revision, "status update accepted");
                    self.mark_answered(&request);
                }
                Ok(ServerResponse::Refused { code, detail }) => {
                    warn!(?update, code, detail, "status update rejected by the authority");
                    self.mark_answered(&request);
                }
                Ok(ServerResponse::Unavailable { detail }) => {
                    debug!(?update, detail, "status update not accepted, retrying");
                    sleep(RETRY_DELAY).await;
                }
                Ok(
                    ServerResponse::HeartbeatReceived { .. }
                    | ServerResponse::Release(_)
                    | ServerResponse::Certificate(_)
                    | ServerResponse::Archives(_)
                    | ServerResponse::Leftovers(_)
                    | ServerResponse::Labels(_)
                    | ServerResponse::SurveyRecord(_)
                    | ServerResponse::RepositoryHome(_),
                ) => {
                    return "unexpected answer to a status update".to_owned();
                }
                Err(error) => return error.to_string(),
            }
        }
    }

    /// Waits for the first queued update.
    async fn next_unanswered(&self) -> Entry {
        loop {
            let queued = self.queued.notified();
            let first = self.entries().values().find(|entry| !entry.answered).cloned();
            match first {
                Some(entry) => return entry,
                None => queued.await,
            }
        }
    }

    fn mark_answered(&self, request: &str) {
        // If the update was replaced meanwhile, the new one has another request id.
        if let Some(entry) = self.entries().values_mut().find(|entry| entry.request == request) {
            entry.answered = true;
        }
        self.entries().retain(|subject, entry| *subject != Subject::Upgrade || !entry.answered);
        self.answered.send_replace(());
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Subject, Entry>> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subject {
    fn of(update: &StatusUpdate) -> Self {
        match update {
            StatusUpdate::Program(_) => Self::Program,
            StatusUpdate::Installed(_) => Self::Installed,
            StatusUpdate::Projection { .. } => Self::Projection,
            StatusUpdate::StorePoint { store_point, .. } => Self::StorePoint(*store_point),
            StatusUpdate::Upgrade { .. } => Self::Upgrade,
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{
        Level, Revision,
        server::{ProgramFacts, ProjectionState},
    };
    use bursar_net::SystemEntropy;

    use super::*;

    fn answer_all(outbox: &Outbox) {
        outbox.entries().values_mut().for_each(|entry| entry.answered = true);
    }

    #[test]
    fn outdated_authority_state_is_corrected_once() {
        let outbox = Outbox::new(Arc::new(SystemEntropy::new()));
        let program = ProgramFacts { version: "0.1.0".into(), platform: "x86_64-linux".into(), supported: Level::SUPPORTED };
        outbox.queue(StatusUpdate::Program(program.clone()));
        assert!(outbox.delivered().is_empty(), "not delivered yet");
        answer_all(&outbox);
        let before = outbox.delivered();
        assert_eq!(before, [StatusUpdate::Program(program)]);

        // Another update was queued and delivered while the request was in flight.
        outbox.queue(StatusUpdate::Projection { state: ProjectionState::Matching, at: Revision(9) });
        answer_all(&outbox);
        outbox.resend_unless_changed(&before);
        assert_eq!(outbox.delivered().len(), 2, "nothing is repeated");

        outbox.resend_unless_changed(&outbox.delivered());
        assert!(outbox.entries().values().all(|entry| !entry.answered), "everything is repeated");
    }
}
