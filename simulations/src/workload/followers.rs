//! API clients that follow the event stream from the first event to the end of the run. If their position is gone, or
//! belongs to a former epoch, they continue at the floor.

use std::time::Duration;

use bursar_domain::{Cursor, Epoch, Revision};
use bursar_net::tasks;
use bursar_wire::client::{Client, ClientError};
use bursar_wire::events::StreamItem;
use bursar_wire::problem::code;
use bursar_wire::query::{EventsQuery, ReadQuery};
use bursar_wire::retention::Retention;
use tokio::time::sleep;

use crate::checks::secrets::Secrets;
use crate::workload::cursor_of;
use crate::workload::observations::Observations;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// An item that a follower has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FollowedItem {
    Event {
        revision: Revision,
        /// The kind of the event.
        kind: String,
        /// The id of the request that caused it.
        request: String,
    },
    /// A position from which the stream can be resumed.
    Bookmark { revision: Revision },
    /// The stream could not continue, and starts again after the floor.
    Restarted { floor: Revision },
    /// An error that should never occur.
    Failed { problem: String },
}

/// A client that follows the event stream.
pub struct Follower {
    pub(crate) received: Observations<FollowedItem>,
}

impl Follower {
    /// Starts to follow the event stream. Reconnects when a node fails, and checks all events for secrets.
    pub fn start(client: Client, secrets: Secrets) -> Self {
        let received = Observations::default();
        tasks::spawn(follow(client, secrets, received.clone()));
        Self { received }
    }

    /// Returns the items received since the last call.
    pub fn take(&self) -> Vec<FollowedItem> {
        self.received.take()
    }
}

async fn follow(client: Client, secrets: Secrets, received: Observations<FollowedItem>) {
    let mut since = Cursor { epoch: Epoch::FIRST, revision: Revision::ZERO };
    loop {
        let mut reader = client.events(EventsQuery { since: Some(since.to_string()), ..EventsQuery::default() });
        let is_outdated = loop {
            match reader.next().await {
                Ok(Some(StreamItem::Gone(_))) => break true,
                Ok(Some(item)) => {
                    let json = serde_json::to_vec(&item).expect("an item of the stream can be written as JSON");
                    secrets.check_for_leaks("the stream of events", &json);
                    since = reader.position().expect("the reader has started with a position");
                    received.add(since.epoch, followed(item));
                }
                // Reconnect after the last received item.
                Ok(None) => break false,
                Err(error) if is_transient(&error) => break false,
                Err(error) if is_outdated(&error) => break true,
                Err(error) => return received.add_failure(FollowedItem::Failed { problem: error.to_string() }),
            }
        };
        if is_outdated {
            since = floor(&client).await;
            received.add(since.epoch, FollowedItem::Restarted { floor: since.revision });
        }
    }
}

/// Asks until a node responds.
pub(super) async fn floor(client: &Client) -> Cursor {
    loop {
        match client.get("cluster/retention", &ReadQuery::default()).await.and_then(|answer| answer.json::<Retention>()) {
            Ok(retention) => return cursor_of(&retention.floor),
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

/// Reports whether a cursor was refused because its events were deleted, or the cluster was restored.
fn is_outdated(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem { problem, .. } if [code::GONE, code::FOREIGN_EPOCH].contains(&problem.code.as_str()))
}

/// Reports whether an error is temporary.
pub(crate) fn is_transient(error: &ClientError) -> bool {
    match error {
        ClientError::Unreachable { .. } => true,
        ClientError::Problem { problem, .. } => matches!(problem.status, 408 | 429 | 503 | 504),
        _ => false,
    }
}

fn followed(item: StreamItem) -> FollowedItem {
    match item {
        StreamItem::Event(line) => {
            FollowedItem::Event { revision: Revision(line.revision), kind: line.kind, request: line.request }
        }
        StreamItem::Bookmark(bookmark) => FollowedItem::Bookmark { revision: cursor_of(&bookmark.cursor).revision },
        StreamItem::Gone(gone) => FollowedItem::Failed { problem: format!("{gone:?}") },
        StreamItem::Problem(problem) => FollowedItem::Failed { problem: problem.to_string() },
    }
}
