//! Requests of storage servers on the control port. Every authority node answers them.

use std::sync::Arc;

use bursar_domain::{Actor, Rejection, ServerGuid, ServerId, State, Version};
use bursar_net::{FrameReader, FrameWriter, answer, frame};
use bursar_protocol::{CALLS_MAX, RELEASE_NOT_FOUND, ServerRequest, ServerResponse};
use bytes::Bytes;
use futures_util::FutureExt;

use crate::{
    fleet::Shared,
    upgrades::{missing_release, signed_release},
};

/// The largest request.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Answers the requests of `server`, which is the machine `guid`, until it disconnects.
pub(crate) async fn serve(fleet: &Arc<Shared>, server: ServerId, guid: ServerGuid, mut reader: FrameReader, writer: FrameWriter) {
    reader.set_bytes_max(REQUEST_BYTES_MAX);
    let handler = |request: Bytes| {
        let fleet = Arc::clone(fleet);
        async move {
            let answered = match frame::decode(&request) {
                Ok(request) => fleet.answer(server, guid, request).await,
                Err(error) => refused("not_understood", format!("cannot decode the request: {error}")),
            };
            frame::encode(&answered).expect("a message can be encoded")
        }
    };
    if let Err(error) = answer(reader, writer, CALLS_MAX, handler).await {
        tracing::debug!(%server, %error, "control connection ended");
    }
}

impl Shared {
    async fn answer(&self, server: ServerId, guid: ServerGuid, request: ServerRequest) -> ServerResponse {
        // The connection may be older than the server's removal.
        if !self.is_current_machine(server, guid) {
            let rejection = Rejection::CredentialRevoked { actor: Actor::Server(server) };
            return refused(rejection.code(), rejection.to_string());
        }
        // Boxed, because each heartbeat would otherwise allocate and copy the largest of these futures.
        let response = match request {
            ServerRequest::Heartbeat { heartbeat, reported } => self.forward_heartbeat(server, guid, heartbeat, reported).boxed(),
            ServerRequest::StatusUpdate { ref request, update } => self.record_status_update(server, request, update).boxed(),
            ServerRequest::Release { version } => self.find_release(server, version).boxed(),
            ServerRequest::Certificate(ref check) => {
                self.check_certificate(server, check).map(ServerResponse::Certificate).boxed()
            }
            ServerRequest::ArchiveReports { ref request, reports } => {
                self.record_archive_reports(server, request, reports).boxed()
            }
            ServerRequest::Archives { store_point, after } => self.list_archives(server, store_point, after).boxed(),
            ServerRequest::Leftovers(query) => self.find_leftovers(server, query).boxed(),
            ServerRequest::Labels { store_point, copies } => self.find_labels(server, store_point, copies).boxed(),
            ServerRequest::SurveyRecord { store_point, first } => self.survey_record(server, store_point, first).boxed(),
            ServerRequest::Survey { ref request, survey } => self.record_survey(server, request, survey).boxed(),
            ServerRequest::RepositoryHome(repository) => self.find_repository_home(server, repository).boxed(),
        };
        response.await
    }

    /// The server gives up if there is no release, so a stale state must not say that.
    async fn find_release(&self, server: ServerId, version: Version) -> ServerResponse {
        if let release @ ServerResponse::Release(_) = release_for(&self.node.latest(), server, &version) {
            return release;
        }
        match self.linearizable_state().await {
            Ok(state) => release_for(&state, server, &version),
            Err(response) => response,
        }
    }
}

/// The release of a version, with its file for the platform of a server.
fn release_for(state: &State, server: ServerId, version: &Version) -> ServerResponse {
    let Some(row) = state.servers().get(server) else {
        return ServerResponse::Unavailable { detail: format!("this node does not know {server}") };
    };
    let platform = row.facts.program.platform.as_str();
    match signed_release(state, version, platform) {
        Some(release) => ServerResponse::Release(Box::new(release)),
        None => refused(RELEASE_NOT_FOUND, missing_release(platform)),
    }
}

pub(crate) fn refused(code: &str, detail: String) -> ServerResponse {
    ServerResponse::Refused { code: code.to_owned(), detail }
}
