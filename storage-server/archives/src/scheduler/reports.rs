//! The queue of reports about archives, and of requests for the ledger's lists. Only the latest report of each subject is sent.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, Hash, MoveId, RepositoryName, ServerId, StorePointId,
    archive::{CopyId, Generation, REPORTS_MAX, Report},
    hash::hex,
    mirror,
    repository::{ClientReport, Receipt},
    unknown_copy::{Label, Survey},
};
use bursar_net::Entropy;
use bursar_protocol::{ArchivePage, Leftover, LeftoverQuery, ServerRequest, ServerResponse, SurveyRecord};
use tokio::{
    sync::{Notify, mpsc, oneshot},
    time::sleep,
};

/// The minimum time from one batch to the next, which keeps small batches within the authority's budget.
pub const BATCH_INTERVAL: Duration = Duration::from_millis(10);

/// A request whose sender waits for the response.
pub struct Query {
    pub request: ServerRequest,
    pub response: oneshot::Sender<ServerResponse>,
}

/// The end of the queue from which the server sends to the authority.
pub struct Outgoing {
    reports: Arc<Reports>,
    queries: mpsc::Receiver<Query>,
    was_last_turn: bool,
}

/// What to send next.
pub enum Turn {
    Query(Query),
    Batch(Vec<Report>),
}

impl Outgoing {
    /// Queries and batches take turns. The clients of a repository that is being rebuilt ask for its home without a pause, and only a
    /// report ends that. Cancel safe.
    pub async fn next_turn(&mut self) -> Turn {
        let yields = self.was_last_turn && !self.reports.unsent().is_empty();
        let turn = tokio::select! {
            biased;
            Some(query) = self.queries.recv(), if !yields => Turn::Query(query),
            batch = self.reports.next_batch() => Turn::Batch(batch),
        };
        self.was_last_turn = matches!(turn, Turn::Query(_));
        turn
    }
}

/// The end of the queue that the scheduler fills.
pub(super) struct Reports {
    /// At most a few for each copy on the disks and for each task.
    unsent: Mutex<BTreeMap<Subject, Report>>,
    queued: Notify,
    batch_taken: Notify,
    queries: mpsc::Sender<Query>,
}

/// The subject of a report, in sending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    DeviceAddress,
    OwnCertificate,
    DeviceCa(Hash),
    // Early, because a promotion goes by it.
    Locks(CopyId),
    LocksReleased(CopyId),
    LocksKnown(StorePointId),
    Space(StorePointId),
    WriteObstacle(StorePointId),
    DroppedStorePoints,
    JobError(CopyId),
    Directory(CopyId),
    // Before the moves, because damage keeps a leftover copy from being deleted.
    Integrity(CopyId),
    Move(MoveId, Generation),
    Link(CopyId),
    Repair(CopyId),
    Rebuild(CopyId),
    // Before the usage, so that no new backup is shown as mirrored.
    MirrorProgress(CopyId),
    Size(CopyId),
    // After its findings.
    Audit(CopyId),
    Verified(CopyId),
    ScrubOverdue(StorePointId),
    Access(ArchiveGuid, Option<Actor>, Option<u32>),
    Terms(CopyId),
    // After the receipt, which has the points of an earlier moment.
    RestorePoints(CopyId),
    Usage(CopyId),
    FormerCredentials(ArchiveGuid),
    EarlierRunsEnded(CopyId),
    IndexRepaired(CopyId),
    RunWithoutLock(CopyId, u32),
    /// With the hash of the secret.
    Use(Hash),
}

impl Subject {
    pub(super) const fn of_client(report: &ClientReport) -> Self {
        match *report {
            ClientReport::Used(ref used) => Self::Use(used.secret),
            ClientReport::Locks { copy, .. } => Self::Locks(copy),
            ClientReport::LocksReleased { copy, .. } => Self::LocksReleased(copy),
            ClientReport::LocksKnown { store_point, .. } => Self::LocksKnown(store_point),
            ClientReport::FormerCredentials { guid, .. } => Self::FormerCredentials(guid),
            ClientReport::DeviceCa(authority) => Self::DeviceCa(authority),
            ClientReport::EarlierRunsEnded { copy } => Self::EarlierRunsEnded(copy),
            ClientReport::IndexRepaired { copy, .. } => Self::IndexRepaired(copy),
            ClientReport::RunWithoutLock { copy, credential } => Self::RunWithoutLock(copy, credential),
        }
    }
}

impl Reports {
    pub(super) fn new() -> (Arc<Self>, Outgoing) {
        let (queries, receiver) = mpsc::channel(1);
        let reports = Arc::new(Self { unsent: Mutex::default(), queued: Notify::new(), batch_taken: Notify::new(), queries });
        (Arc::clone(&reports), Outgoing { reports, queries: receiver, was_last_turn: false })
    }

    /// Replaces an unsent report of the same subject. Summaries of access and of repairs are added up instead.
    pub(super) fn queue(&self, mut report: Report) {
        let subject = match report {
            Report::DeviceAddress(_) => Subject::DeviceAddress,
            Report::Space { store_point, .. } => Subject::Space(store_point),
            Report::Created { copy } | Report::Deleted { copy } => Subject::Directory(copy),
            Report::Integrity { copy, .. } => Subject::Integrity(copy),
            Report::Move { id, generation, .. } => Subject::Move(id, generation),
            Report::Size { copy, .. } => Subject::Size(copy),
            Report::Audited { copy } => Subject::Audit(copy),
            Report::JobFailed { copy, .. } => Subject::JobError(copy),
            Report::Accessed { guid, ref summary } => Subject::Access(guid, summary.by, summary.credential),
            Report::TermsStored(Receipt { copy, .. }) | Report::TermsLost { copy } => Subject::Terms(copy),
            Report::Usage { copy, .. } => Subject::Usage(copy),
            Report::RestorePoints { copy, .. } => Subject::RestorePoints(copy),
            Report::Mirror { copy, ref report } => match report {
                mirror::Report::LinkStored { .. } | mirror::Report::LinkLost => Subject::Link(copy),
                mirror::Report::Progress(_) => Subject::MirrorProgress(copy),
                mirror::Report::Repair { .. } => Subject::Repair(copy),
                mirror::Report::Rebuilt => Subject::Rebuild(copy),
            },
            Report::WriteObstacle { store_point, .. } => Subject::WriteObstacle(store_point),
            Report::DroppedStorePoints(_) => Subject::DroppedStorePoints,
            Report::Client(ref report) => Subject::of_client(report),
            Report::OwnCertificate(_) => Subject::OwnCertificate,
            Report::Verified { copy } => Subject::Verified(copy),
            Report::ScrubOverdue { store_point, .. } => Subject::ScrubOverdue(store_point),
        };
        let mut unsent = self.unsent();
        match (unsent.remove(&subject), &mut report) {
            (Some(Report::Accessed { summary: earlier, .. }), Report::Accessed { summary, .. }) => {
                let later = std::mem::replace(summary, earlier);
                summary.add(later);
            }
            (
                Some(Report::Mirror { report: mirror::Report::Repair { repaired: Some(mut earlier), .. }, .. }),
                Report::Mirror { report: mirror::Report::Repair { repaired, .. }, .. },
            ) => {
                earlier.count += repaired.as_ref().map_or(0, |later| later.count);
                *repaired = Some(earlier);
            }
            _ => {}
        }
        unsent.insert(subject, report);
        self.queued.notify_one();
    }

    /// Waits until no report of a subject is queued. The ledger gets it before any report that is queued afterwards.
    pub(super) async fn until_sent(&self, subject: Subject) {
        loop {
            let batch_taken = self.batch_taken.notified();
            if !self.unsent().contains_key(&subject) {
                return;
            }
            batch_taken.await;
        }
    }

    pub(super) async fn list(&self, store_point: StorePointId, after: Option<ArchiveId>) -> Result<ArchivePage, String> {
        match self.query(ServerRequest::Archives { store_point, after }).await? {
            ServerResponse::Archives(page) => Ok(page),
            _ => Err("unexpected response to a request for archives".to_owned()),
        }
    }

    pub(super) async fn leftovers(&self, query: LeftoverQuery) -> Result<Vec<Leftover>, String> {
        match self.query(ServerRequest::Leftovers(query)).await? {
            ServerResponse::Leftovers(found) => Ok(found),
            _ => Err("unexpected response to a request for leftovers".to_owned()),
        }
    }

    /// Those of the copies that the ledger has on the store point.
    pub(super) async fn labels(
        &self,
        store_point: StorePointId,
        copies: Vec<CopyId>,
    ) -> Result<Vec<(CopyId, Option<Label>)>, String> {
        match self.query(ServerRequest::Labels { store_point, copies }).await? {
            ServerResponse::Labels(known) => Ok(known),
            _ => Err("unexpected response to a request for labels".to_owned()),
        }
    }

    pub(super) async fn survey_record(&self, store_point: StorePointId, first: Option<CopyId>) -> Result<SurveyRecord, String> {
        match self.query(ServerRequest::SurveyRecord { store_point, first }).await? {
            ServerResponse::SurveyRecord(record) => Ok(record),
            _ => Err("unexpected response to a request for the record of surveys".to_owned()),
        }
    }

    pub(super) async fn repository_home(&self, repository: RepositoryName) -> Result<Option<ServerId>, String> {
        match self.query(ServerRequest::RepositoryHome(repository)).await? {
            ServerResponse::RepositoryHome(server) => Ok(server),
            _ => Err("unexpected response to a request for the home of a repository".to_owned()),
        }
    }

    /// Waits until the ledger has a part of a survey.
    pub(super) async fn survey(&self, survey: Survey, entropy: &dyn Entropy) -> Result<(), String> {
        self.query(ServerRequest::Survey { request: request_id(entropy), survey }).await?;
        sleep(BATCH_INTERVAL).await;
        Ok(())
    }

    /// Waits until an authority node has responded. Fails with the reason of a refusal.
    async fn query(&self, request: ServerRequest) -> Result<ServerResponse, String> {
        let (sender, response) = oneshot::channel();
        // A failure drops `sender`, which ends the wait for the response.
        let _ = self.queries.send(Query { request, response: sender }).await;
        match response.await.map_err(|_| "the server is shutting down")? {
            ServerResponse::Refused { detail, .. } => Err(detail),
            response => Ok(response),
        }
    }

    /// Cancel safe.
    async fn next_batch(&self) -> Vec<Report> {
        while self.unsent().is_empty() {
            self.queued.notified().await;
        }
        let mut unsent = self.unsent();
        // A ledger that was restored to a lower level refuses a whole batch because of one newer report.
        let level = unsent.values().next().map(Report::level);
        let mut batch = Vec::new();
        let mut room = REPORTS_MAX as usize;
        while room > 0
            && let Some(first) = unsent.first_entry().filter(|first| Some(first.get().level()) == level)
        {
            let report = first.remove();
            room = room.saturating_sub(weight(&report));
            batch.push(report);
        }
        self.batch_taken.notify_waiters();
        batch
    }

    fn unsent(&self) -> MutexGuard<'_, BTreeMap<Subject, Report>> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.unsent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How much of a batch a report takes. Each credential can cause an event, and the events of a decision are limited in
/// number and size.
fn weight(report: &Report) -> usize {
    match report {
        Report::Client(ClientReport::FormerCredentials { credentials, .. }) => 1 + credentials.len(),
        Report::RestorePoints { kept, .. } | Report::TermsStored(Receipt { restore_points: kept, .. }) => {
            1 + kept.points.len() / 10
        }
        _ => 1,
    }
}

/// A random ID, with which the ledger recognises a repeated request.
pub fn request_id(entropy: &dyn Entropy) -> String {
    hex::encode(&entropy.array::<16>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn constant_queries_and_reports_take_turns() {
        let (reports, mut outgoing) = Reports::new();
        let mut are_queries = Vec::new();
        for _ in 0..4 {
            let query = Query { request: ServerRequest::RepositoryHome(RepositoryName([1; 16])), response: oneshot::channel().0 };
            let _unless_one_waits = reports.queries.try_send(query);
            reports.queue(Report::DroppedStorePoints(Vec::new()));
            are_queries.push(matches!(outgoing.next_turn().await, Turn::Query(_)));
        }
        assert_eq!(are_queries, [true, false, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn report_is_sent_once_a_batch_has_it() {
        let (reports, _outgoing) = Reports::new();
        reports.queue(Report::DroppedStorePoints(Vec::new()));
        let mut sent = std::pin::pin!(reports.until_sent(Subject::DroppedStorePoints));
        assert!(tokio::time::timeout(Duration::from_secs(10), &mut sent).await.is_err());
        assert_eq!(reports.next_batch().await.len(), 1);
        assert!(tokio::time::timeout(BATCH_INTERVAL, sent).await.is_ok());
    }
}
