//! The requests of storage servers about their archives.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    ArchiveId, Command, Rejection, RepositoryName, ServerId, State, StorePointId,
    archive::{self, Archive, Report, Status},
};
use bursar_protocol::{ARCHIVES_PER_PAGE, ArchivePage, ListedArchive, ServerResponse};
use bursar_raft::Consistency;
use tokio::time::Instant;

use crate::{fleet::Shared, requests::refused};

/// Timeout for confirming that this node's state is current.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

impl Shared {
    pub(crate) async fn record_archive_reports(&self, server: ServerId, request: &str, reports: Vec<Report>) -> ServerResponse {
        let command = Command::Archive(archive::Command::Report { server, reports });
        self.record(server, request, command, &self.archive_report_budget).await
    }

    pub(crate) async fn list_archives(
        &self,
        server: ServerId,
        store_point: StorePointId,
        after: Option<ArchiveId>,
    ) -> ServerResponse {
        let state = match self.current_state(server, store_point).await {
            Ok(state) => state,
            Err(response) => return response,
        };
        match self.blocking.run(move || page(&state, store_point, after)).await {
            Ok(page) => ServerResponse::Archives(page),
            Err(lost) => ServerResponse::Unavailable { detail: lost.to_string() },
        }
    }

    /// The server refuses a request if there is no home, so a stale state must not say that.
    pub(crate) async fn find_repository_home(&self, server: ServerId, repository: RepositoryName) -> ServerResponse {
        let home = |state: Arc<State>| {
            let destination = state.servers().get(server)?.destination;
            let is_usable =
                |row: &&Archive| row.destination == destination && (row.status.is_stored() || row.status == Status::Creating);
            archive::with_repository_name(&state, repository).find(is_usable).map(|row| row.home.server)
        };
        self.linearizable_state().await.map_or_else(|response| response, |state| ServerResponse::RepositoryHome(home(state)))
    }

    pub(crate) async fn linearizable_state(&self) -> Result<Arc<State>, ServerResponse> {
        let read = self.node.read(Consistency::Linearizable, None, Instant::now() + READ_TIMEOUT).await;
        read.map_err(|error| ServerResponse::Unavailable { detail: error.to_string() })
    }

    /// The state for a request about a store point of the server. The server reports only differences, so a stale state could
    /// hide one.
    pub(super) async fn current_state(&self, server: ServerId, store_point: StorePointId) -> Result<Arc<State>, ServerResponse> {
        let state = self.linearizable_state().await?;
        if state.store_points().get(store_point).is_none_or(|row| row.server != server) {
            let rejection = Rejection::NotFound { object: store_point.into() };
            return Err(refused(rejection.code(), rejection.to_string()));
        }
        Ok(state)
    }
}

/// Visits all archives of the store point: the index is ordered by size, which can change between two pages.
fn page(state: &State, store_point: StorePointId, after: Option<ArchiveId>) -> ArchivePage {
    let mut rows: Vec<_> = archive::on_store_point(state, store_point).filter(|row| Some(row.id) > after).collect();
    let has_more = rows.len() > ARCHIVES_PER_PAGE;
    if has_more {
        rows.select_nth_unstable_by_key(ARCHIVES_PER_PAGE, |row| row.id);
        rows.truncate(ARCHIVES_PER_PAGE);
    }
    rows.sort_unstable_by_key(|row| row.id);
    let next = rows.last().map(|row| row.id).filter(|_| has_more);
    let listed = |row: &Archive| {
        let confirmed = row.repository.as_ref().filter(|repository| !repository.awaits_receipt);
        let terms = confirmed.and_then(|repository| Some(repository.terms.as_ref()?.issued));
        let link = row.link.as_ref().filter(|issued| !issued.awaits_receipt).map(|issued| issued.link.issued);
        ListedArchive { copy: row.home.copy, status: row.status, size: row.size, damage: row.damage.clone(), terms, link }
    };
    ArchivePage { archives: rows.into_iter().map(listed).collect(), next }
}
