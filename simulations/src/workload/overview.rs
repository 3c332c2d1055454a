//! An API client that polls the open alerts and other overviews until the end of the run.

use std::collections::BTreeSet;
use std::time::Duration;

use bursar_domain::{Cursor, Revision};
use bursar_net::tasks;
use bursar_wire::alerts::Alert;
use bursar_wire::client::{Client, ClientError};
use bursar_wire::page::Page;
use bursar_wire::query::{Consistency, CurrentQuery, ListQuery};
use tokio::time::sleep;

use crate::checks::secrets::Secrets;
use crate::workload::cursor_of;
use crate::workload::followers::{floor, is_transient};
use crate::workload::observations::Observations;

/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The page size. It is small, so that the list has several pages.
const PAGE_ALERTS: u32 = 5;
/// Other resources to read, one after the other.
const OTHER_PATHS: [&str; 8] =
    ["status", "tokens", "cluster/invitations", "cluster/members", "servers", "store-points", "operations", "cluster/level"];

/// A result of polling.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PollResult {
    /// A page of the list of open alerts.
    Alerts(AlertsPage),
    /// An error that should never occur.
    Failed { problem: String },
}

/// A page of the list of open alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertsPage {
    pub revision: Revision,
    /// The page begins after the alert with this id.
    pub after: u64,
    /// The last id on the page, if another page follows.
    pub upto: Option<u64>,
    /// The ids of the alerts.
    pub alerts: BTreeSet<u64>,
}

/// The client that polls the overviews.
pub struct Overview {
    pub(crate) results: Observations<PollResult>,
}

impl Overview {
    /// Starts polling. Retries when a node fails, and checks all responses for secrets.
    pub fn start(client: Client, secrets: Secrets) -> Self {
        let results = Observations::default();
        let mut poller = Poller { client, secrets, results: results.clone(), continued: None };
        tasks::spawn(async move { poller.poll().await });
        Self { results }
    }

    /// Returns the results since the last call.
    pub fn take(&self) -> Vec<PollResult> {
        self.results.take()
    }
}

struct Poller {
    client: Client,
    secrets: Secrets,
    results: Observations<PollResult>,
    /// The cursor of the list whose next page is being requested.
    continued: Option<Cursor>,
}

impl Poller {
    async fn poll(&mut self) {
        // Alternate between consistent and possibly outdated reads.
        let consistencies = [Consistency::Linearizable, Consistency::Stale].into_iter().cycle();
        for (consistency, path) in consistencies.zip(OTHER_PATHS.into_iter().cycle()) {
            let polled = async {
                self.list_alerts(consistency).await?;
                self.read_path(path, &CurrentQuery { consistency, ..CurrentQuery::default() }).await
            };
            match polled.await {
                Err(error) if !is_transient(&error) && !self.is_last_page_outdated().await => {
                    return self.results.add_failure(PollResult::Failed { problem: error.to_string() });
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// A list cannot be continued after a restore, or once the events before it are deleted.
    async fn is_last_page_outdated(&self) -> bool {
        let Some(Cursor { epoch, revision }) = self.continued else { return false };
        self.results.has_ended(epoch) || floor(&self.client).await.revision > revision
    }

    async fn list_alerts(&mut self, consistency: Consistency) -> Result<(), ClientError> {
        self.continued = None;
        let (mut after, mut page_token) = (0, None);
        loop {
            let query = ListQuery {
                limit: Some(PAGE_ALERTS),
                page_token,
                filter: Some("open=true".to_owned()),
                consistency: Some(consistency),
                ..ListQuery::default()
            };
            let response = self.client.get("alerts", &query).await?;
            self.secrets.check_for_leaks("the list of alerts", &response.body);
            let page: Page<Alert> = response.json()?;
            let last = page.items.last().map_or(after, |alert| alert.id);
            let upto = page.next_page_token.is_some().then_some(last);
            let alerts = page.items.iter().map(|alert| alert.id).collect();
            let Cursor { epoch, revision } = cursor_of(&page.revision);
            self.results.add(epoch, PollResult::Alerts(AlertsPage { revision, after, upto, alerts }));
            self.continued = upto.map(|_| Cursor { epoch, revision });
            if upto.is_none() {
                return Ok(());
            }
            (after, page_token) = (last, page.next_page_token);
        }
    }

    async fn read_path(&self, path: &str, query: &CurrentQuery) -> Result<(), ClientError> {
        let response = self.client.get(path, query).await?;
        self.secrets.check_for_leaks(path, &response.body);
        Ok(())
    }
}
