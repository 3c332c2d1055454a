//! Ends the pause of all feeds when a record for all servers arrives.
//!
//! During constant writes the feeds of a busy node pause between two reads, see [`Pace`]. Records for all servers are rare and
//! urgent, because they have the addresses of the authority nodes. One task looks for them on behalf of all feeds.

use std::{future::pending, sync::atomic::Ordering::Relaxed, time::Duration};

use bursar_domain::{Cursor, DestinationId, Reader, Revision, ServerId};
use tokio::time::sleep;

use super::pace::Pace;
use crate::fleet::Shared;

/// The time between two reads of new records.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// How often the pace is checked while the feeds read as often themselves.
const PACE_INTERVAL: Duration = Duration::from_secs(1);
/// A server that does not exist, so it is only in the audience of all servers.
const ANY_SERVER: Reader = Reader::Server { server: ServerId(u64::MAX), destination: DestinationId(u64::MAX) };

pub(crate) async fn run(fleet: &Shared) -> ! {
    let mut revisions = fleet.node.revisions();
    let mut position = fleet.node.latest().cursor();
    while revisions.changed().await.is_ok() {
        let revision = *revisions.borrow_and_update();
        let head = Cursor { revision, ..fleet.node.latest().cursor() };
        let is_needed = Pace::of(fleet.meter.feeds_open.load(Relaxed)).read_interval > READ_INTERVAL;
        let is_readable = position.epoch == head.epoch && position.revision >= fleet.node.journal().floor();
        if is_needed && is_readable && has_broadcast(fleet, position, revision).await {
            fleet.broadcasts.send_replace(());
        }
        position = head;
        sleep(if is_needed { READ_INTERVAL } else { PACE_INTERVAL }).await;
    }
    // The node has stopped.
    pending().await
}

/// Whether a record after `position`, up to `head`, is for all servers.
async fn has_broadcast(fleet: &Shared, mut position: Cursor, head: Revision) -> bool {
    while position.revision < head {
        // The feeds read the same records, and report the error.
        let Ok(page) = fleet.journal.page(&fleet.node, position, head, ANY_SERVER).await else { return false };
        if !page.records.is_empty() {
            return true;
        }
        position.revision = page.last;
    }
    false
}
