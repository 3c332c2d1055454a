//! Sends the scheduler's reports and requests to the authority.
//!
//! One batch is in flight at a time, and it is repeated with the same request ID until it gets a response, so the ledger applies
//! the reports in order.

use std::{future::pending, sync::Arc, time::Duration};

use bursar_archives::scheduler::{BATCH_INTERVAL, Outgoing, Query, Turn, request_id};
use bursar_domain::archive::Report;
use bursar_net::{Caller, Entropy, Lane};
use bursar_protocol::{ServerRequest, ServerResponse};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use tracing::{debug, warn};

use super::{search::Search, upgrades::HeartbeatAnswer};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an idle connection stays open, so that the steps of a move share a handshake.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Has a connection to the authority only while there is something to send.
pub(super) struct Reporter {
    outgoing: Outgoing,
    search: Search,
    heartbeat_answers: watch::Receiver<HeartbeatAnswer>,
    entropy: Arc<dyn Entropy>,
    connection: Option<Caller>,
}

impl Reporter {
    pub(super) fn new(
        outgoing: Outgoing,
        search: Search,
        heartbeat_answers: watch::Receiver<HeartbeatAnswer>,
        entropy: Arc<dyn Entropy>,
    ) -> Self {
        Self { outgoing, search, heartbeat_answers, entropy, connection: None }
    }

    pub(super) async fn run(mut self) -> ! {
        loop {
            tokio::select! {
                biased;
                turn = self.outgoing.next_turn() => match turn {
                    Turn::Query(Query { request, response }) => drop(response.send(self.call(&request).await)),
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
