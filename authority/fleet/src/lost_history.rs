//! Compares the positions of storage servers with the ledger. A server that has read further proves that records were lost.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bursar_domain::{Actor, Cursor, Epoch, Level, ObjectRef, ServerId, State, Submission, Timestamp, cluster, server::Server};
use bursar_macros::boxed;
use bursar_net::Dialer;
use bursar_raft::{SubmitError, internal_submission};
use futures_util::{StreamExt, stream};
use tokio::time::Instant;

use crate::{
    fleet::Shared,
    member_client::{DIAL_TIMEOUT, MemberClient},
};

/// The number of servers that are asked at the same time.
const CONCURRENT_CALLS: usize = 128;
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// How far a storage server has read the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerPosition {
    pub server: ServerId,
    /// `None` if it has read nothing yet. An error says why the position is unknown.
    pub position: Result<Option<Cursor>, String>,
}

/// Asks all storage servers of `state` for their positions. This needs no running node.
#[boxed]
pub async fn server_positions(dialer: Arc<Dialer>, state: &State) -> Vec<ServerPosition> {
    let client = &MemberClient { dialer };
    let ask = async |server: &Arc<Server>| {
        // A server has up to two addresses.
        let position = client.position(server, Instant::now() + 2 * DIAL_TIMEOUT).await;
        ServerPosition { server: server.id, position: position.map_err(|failure| failure.to_string()) }
    };
    let calls: Vec<_> = state.servers().iter().filter(|server| server.is_present()).map(ask).collect();
    stream::iter(calls).buffered(CONCURRENT_CALLS).collect().await
}

/// Starts a new epoch when a server has read records that the ledger lacks.
#[derive(Default)]
pub(crate) struct LossReporter {
    /// An older copy comes into use only when the node starts. So one report is enough, and a faulty server cannot start epochs
    /// again and again.
    has_reported: AtomicBool,
}

impl LossReporter {
    /// Reports that `server` has reached a position after the end of `state`, which a quorum has confirmed.
    pub(crate) async fn report(
        &self,
        fleet: &Shared,
        state: &State,
        server: ServerId,
        reached: Cursor,
    ) -> Result<(), SubmitError> {
        let head = state.cursor();
        tracing::warn!(%server, %reached, %head, "a storage server has read records that the ledger lacks");
        if state.level() < Level::FIFTH || self.has_reported.load(Relaxed) {
            return Ok(());
        }
        let epoch = Epoch::starting_at(Timestamp(fleet.clock.now_unix_ms()));
        let command = cluster::Command::ReportLostHistory { epoch, head, server, reached };
        let planned =
            internal_submission(Actor::AuthorityNode(fleet.node.id()), head.revision, ObjectRef::from(server), command.into());
        fleet.node.submit(Submission { planned_on: None, ..planned }, Instant::now() + REPORT_TIMEOUT).await?;
        self.has_reported.store(true, Relaxed);
        Ok(())
    }
}
