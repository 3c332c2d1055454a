//! Sends the reports about archives, and the requests for the ledger's lists.
//!
//! Only the latest report of each subject is sent. One batch is in flight at a time, and it is repeated with the same request id
//! until it is answered, so the ledger applies the reports in order.

use std::{
    collections::BTreeMap,
    future::pending,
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
use bursar_net::{Caller, Entropy, Lane};
use bursar_protocol::{ArchivePage, Leftover, LeftoverQuery, ServerRequest, ServerResponse, SurveyRecord};
use tokio::{
    sync::{Notify, mpsc, oneshot, watch},
    time::{Instant, sleep, sleep_until},
};
use tracing::{debug, warn};

use crate::member::{search::Search, upgrades::HeartbeatAnswer};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum time from one batch to the next, which keeps small batches within the authority's budget.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);
/// How long an idle connection stays open, so that the steps of a move share a handshake.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

type Query = (ServerRequest, oneshot::Sender<ServerResponse>);

/// The requests that wait for the [`Reporter`].
pub(in crate::member) struct Queries {
    receiver: mpsc::Receiver<Query>,
    was_last_turn: bool,
}

enum Turn {
    Query(Query),
    Batch(Vec<Report>),
}

impl Queries {
    /// Queries and batches take turns. The clients of a repository that is being rebuilt ask for its home without a pause, and only a
    /// report ends that. Cancel safe.
    async fn next_turn(&mut self, reports: &Reports) -> Turn {
        let yields = self.was_last_turn && !reports.unsent().is_empty();
        let turn = tokio::select! {
            biased;
            Some(query) = self.receiver.recv(), if !yields => Turn::Query(query),
            batch = reports.next_batch() => Turn::Batch(batch),
        };
        self.was_last_turn = matches!(turn, Turn::Query(_));
        turn
    }
}

/// The input of the [`Reporter`].
pub(in crate::member) struct Reports {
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
    pub(in crate::member) fn new() -> (Arc<Self>, Queries) {
        let (queries, receiver) = mpsc::channel(1);
        let reports = Self { unsent: Mutex::default(), queued: Notify::new(), batch_taken: Notify::new(), queries };
        (Arc::new(reports), Queries { receiver, was_last_turn: false })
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
        let _ = self.queries.send((request, sender)).await;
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

fn request_id(entropy: &dyn Entropy) -> String {
    hex::encode(&entropy.array::<16>())
}

/// Has a connection to the authority only while there is something to send.
pub(in crate::member) struct Reporter {
    reports: Arc<Reports>,
    queries: Queries,
    search: Search,
    heartbeat_answers: watch::Receiver<HeartbeatAnswer>,
    entropy: Arc<dyn Entropy>,
    connection: Option<Caller>,
}

impl Reporter {
    pub(in crate::member) fn new(
        reports: Arc<Reports>,
        queries: Queries,
        search: Search,
        heartbeat_answers: watch::Receiver<HeartbeatAnswer>,
        entropy: Arc<dyn Entropy>,
    ) -> Self {
        Self { reports, queries, search, heartbeat_answers, entropy, connection: None }
    }

    pub(in crate::member) async fn run(mut self) -> ! {
        loop {
            tokio::select! {
                biased;
                turn = self.queries.next_turn(&self.reports) => match turn {
                    Turn::Query((request, answer)) => drop(answer.send(self.call(&request).await)),
                    Turn::Batch(batch) => self.send(batch).await,
                },
                () = sleep(IDLE_TIMEOUT), if self.connection.is_some() => self.connection = None,
            }
        }
    }

    async fn send(&mut self, reports: Vec<Report>) {
        let (request, next_batch) = (request_id(&*self.entropy), Instant::now() + BATCH_INTERVAL);
        if let ServerResponse::Refused { code, detail } = self.call(&ServerRequest::ArchiveReports { request, reports }).await {
            warn!(code, detail, "archive reports rejected by the authority");
        }
        sleep_until(next_batch).await;
    }

    /// Tries the nodes in turn until one gives a final answer. The search delays the rounds.
    async fn call(&mut self, request: &ServerRequest) -> ServerResponse {
        if self.connection.is_none() {
            self.search.start_with(self.heartbeat_answers.borrow().node);
        }
        loop {
            let caller = match self.connection.take() {
                Some(caller) => caller,
                None => match self.search.connect(Lane::Control).await {
                    Ok(link) => Caller::new(link.reader, link.writer, 1),
                    // The other connections are refused as well, which ends the server.
                    Err(_excluded) => pending().await,
                },
            };
            let error = match caller.call(request, Instant::now() + ANSWER_TIMEOUT).await {
                Ok(ServerResponse::Unavailable { detail }) => detail,
                Err(error) => error.to_string(),
                Ok(answer) => {
                    self.search.mark_useful();
                    self.connection = Some(caller);
                    return answer;
                }
            };
            debug!(error, "request about archives failed, trying another node");
            self.search.record_error(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn constant_queries_and_reports_take_turns() {
        let (reports, mut queries) = Reports::new();
        let mut are_queries = Vec::new();
        for _ in 0..4 {
            let query = (ServerRequest::RepositoryHome(RepositoryName([1; 16])), oneshot::channel().0);
            let _unless_one_waits = reports.queries.try_send(query);
            reports.queue(Report::DroppedStorePoints(Vec::new()));
            are_queries.push(matches!(queries.next_turn(&reports).await, Turn::Query(_)));
        }
        assert_eq!(are_queries, [true, false, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn report_is_sent_once_a_batch_has_it() {
        let (reports, _queries) = Reports::new();
        reports.queue(Report::DroppedStorePoints(Vec::new()));
        let mut sent = std::pin::pin!(reports.until_sent(Subject::DroppedStorePoints));
        assert!(tokio::time::timeout(ANSWER_TIMEOUT, &mut sent).await.is_err());
        assert_eq!(reports.next_batch().await.len(), 1);
        assert!(tokio::time::timeout(ANSWER_TIMEOUT, sent).await.is_ok());
    }
}
