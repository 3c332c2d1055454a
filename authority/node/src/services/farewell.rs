//! The last message of a node that the cluster refuses as removed.
//!
//! After a recovery at a site that was only cut off, the other nodes have gone on in the former epoch. When the link returns, they
//! learn that they were removed. Their later events are then in no running ledger, so they tell the cluster how far they got.

use std::time::Duration;

use bursar_domain::{
    AuthorityNodeId, Cursor, Epoch, Event, Revision, Sealed,
    authority_node::{AuthorityNode, Intent},
    cluster,
};
use bursar_net::{Dialer, FrameReader, FrameWriter, Hello, Lane, Member, Role};
use bursar_raft::Node;
use futures_util::{StreamExt, stream::FuturesUnordered};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tracing::warn;

const TIMEOUT: Duration = Duration::from_secs(8);
/// More events than one recovery has before it removes the last node.
const RECOVERY_EVENTS_MAX: u64 = 256;

#[derive(Serialize, Deserialize)]
struct Farewell {
    /// The end of the sender's history.
    reached: Cursor,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Response {
    /// The receiver does not know of the removal.
    Member,
    /// The receiver has all events of the sender.
    Removed,
    LeftBehind(LeftBehind),
}

/// The cluster has started a later epoch without the last events of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error(
    "the cluster was restored or recovered without this node, and continues in epoch {epoch} after {common}. This node has the \
     events up to {reached}, which the cluster lacks. Keep its data directory until you have repeated these changes"
)]
pub(crate) struct LeftBehind {
    epoch: Epoch,
    /// The last event that both have.
    common: Cursor,
    reached: Cursor,
}

/// What the cluster has of the events of a removed node.
pub(crate) enum Verdict {
    Complete,
    Incomplete(LeftBehind),
    /// No node that knows of the removal has responded.
    Unknown,
}

/// Tells the other nodes where the history of `node` ends.
pub(crate) async fn send(dialer: &Dialer, node: &Node) -> Verdict {
    let reached = node.end_of_history().await.inspect_err(|error| warn!(%error, "cannot find the last event of this node"));
    let (Ok(reached), state, own) = (reached, node.latest(), node.id()) else { return Verdict::Unknown };
    let exchange = async |other: &AuthorityNode| {
        let address = other.peer_address.as_str().parse().ok()?;
        let mut link = dialer.dial(&address, Member::authority(other.id.0), None, Lane::Farewell, TIMEOUT).await.ok()?;
        link.writer.send(&Farewell { reached }).await.ok()?;
        link.reader.receive::<Response>().await.ok()
    };
    let others = state.authority_nodes().iter().filter(|row| row.id != own && row.intent.is_present());
    let mut responses = FuturesUnordered::new();
    for other in others {
        responses.push(timeout(TIMEOUT, exchange(other)));
    }
    while let Some(response) = responses.next().await {
        match response {
            Ok(Some(Response::LeftBehind(left_behind))) => return Verdict::Incomplete(left_behind),
            Ok(Some(Response::Removed)) => return Verdict::Complete,
            Ok(Some(Response::Member) | None) | Err(_) => {}
        }
    }
    Verdict::Unknown
}

/// Raises the alert for the events that only the caller has. Does not respond if it is not sure, so the caller keeps its data.
pub(crate) async fn serve(node: &Node, hello: &Hello, mut reader: FrameReader, mut writer: FrameWriter) {
    let Some(caller) = hello.from.filter(|caller| caller.role == Role::Authority).map(|caller| AuthorityNodeId(caller.id)) else {
        return;
    };
    let Ok(Ok(Farewell { reached })) = timeout(TIMEOUT, reader.receive()).await else { return };
    let state = node.latest();
    let response = match state.authority_nodes().get(caller).filter(|row| row.intent == Intent::Removed) {
        None => Response::Member,
        // The end of the caller's epoch may have been deleted from the journal.
        Some(removed) if reached.epoch < state.epoch() && removed.changed.revision <= node.journal().floor() => return,
        Some(removed) => match end_of_epoch(node, reached.epoch, removed.changed.revision).await {
            Some(common) if common < reached => {
                if !bursar_fleet::report_left_behind(node, caller, common, reached).await {
                    return;
                }
                Response::LeftBehind(LeftBehind { epoch: state.epoch(), common, reached })
            }
            _ => Response::Removed,
        },
    };
    if writer.send(&response).await.is_ok() {
        let _closed = writer.close().await;
    }
}

/// The last event of `epoch`, if the decision that has ended it has removed a node at `removed_at`.
async fn end_of_epoch(node: &Node, epoch: Epoch, removed_at: Revision) -> Option<Cursor> {
    let after = Revision(removed_at.0.saturating_sub(RECOVERY_EVENTS_MAX)).max(node.journal().floor());
    let records = node.records(after, removed_at.max(after), usize::MAX).await.ok()?;
    records.into_iter().find_map(|stored| match Sealed::open(stored.bytes.into()).ok()?.record.event {
        Event::Cluster(cluster::Event::EpochStarted { after, .. }) if after.epoch == epoch => Some(after),
        _ => None,
    })
}
