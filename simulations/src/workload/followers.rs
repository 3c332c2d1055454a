//! API clients that follow the event stream from the first event to the end of the run.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bursar_domain::{Cursor, Revision};
use bursar_net::tasks;
use bursar_wire::client::{Client, ClientError};
use bursar_wire::events::StreamItem;
use bursar_wire::query::EventsQuery;

use crate::checks::secrets::Secrets;
use crate::workload::{FIRST_EPOCH, revision_of};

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
    /// An error that should never occur.
    Failed { problem: String },
}

/// A client that follows the event stream.
pub struct Follower {
    received: Arc<Mutex<Vec<FollowedItem>>>,
}

impl Follower {
    /// Starts to follow the event stream. Reconnects when a node fails, and checks all events for secrets.
    pub fn start(client: Client, secrets: Secrets) -> Self {
        let received: Arc<Mutex<Vec<FollowedItem>>> = Arc::default();
        tasks::spawn(follow(client, secrets, Arc::clone(&received)));
        Self { received }
    }

    /// Returns the items received since the last call.
    pub fn take(&self) -> Vec<FollowedItem> {
        std::mem::take(&mut *lock(&self.received))
    }
}

async fn follow(client: Client, secrets: Secrets, received: Arc<Mutex<Vec<FollowedItem>>>) {
    let mut since = Cursor { epoch: FIRST_EPOCH, revision: Revision::ZERO };
    loop {
        let mut reader = client.events(EventsQuery { since: Some(since.to_string()), ..EventsQuery::default() });
        loop {
            let item = match reader.next().await {
                Ok(Some(item)) => {
                    let json = serde_json::to_vec(&item).expect("an item of the stream can be written as JSON");
                    secrets.check_for_leaks("the stream of events", &json);
                    followed(item)
                }
                // Reconnect after the last received item.
                Ok(None) => break,
                Err(error) if is_transient(&error) => break,
                Err(error) => FollowedItem::Failed { problem: error.to_string() },
            };
            let has_failed = matches!(item, FollowedItem::Failed { .. });
            lock(&received).push(item);
            if has_failed {
                return;
            }
            since = reader.position().expect("the reader has a position after the first item");
        }
    }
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
        StreamItem::Bookmark(bookmark) => FollowedItem::Bookmark { revision: revision_of(&bookmark.cursor) },
        StreamItem::Gone(gone) => FollowedItem::Failed { problem: format!("{gone:?}") },
        StreamItem::Problem(problem) => FollowedItem::Failed { problem: problem.to_string() },
    }
}

fn lock(received: &Mutex<Vec<FollowedItem>>) -> MutexGuard<'_, Vec<FollowedItem>> {
    received.lock().unwrap_or_else(PoisonError::into_inner)
}
