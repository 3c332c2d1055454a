//! Verifies all copies of one store point in rounds, in the order of their names. It needs no authority node.

use std::{convert::Infallible, time::Duration};

use bursar_archives::ArchiveStore;
use bursar_domain::{StorePointId, Timestamp};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tracing::{debug, warn};

use super::{Archives, scrub_positions::Position};

/// The minimum time between two saves of the position within a round.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// The store passes the findings to the accounting.
pub(super) async fn run(archives: &Archives, id: StorePointId, store: &ArchiveStore, round_started: &Notify) -> Infallible {
    let interval_ms = u64::from(archives.settings.scrub.interval_seconds.get()) * 1_000;
    let now = || Timestamp(archives.clock.now_unix_ms());
    let new_round = || Position { started_at: now(), last: None, is_finished: false };
    let mut position = archives.scrub_positions.load(id).await.unwrap_or_else(new_round);
    loop {
        if position.is_finished {
            // At most one interval, even if the clock was set back.
            sleep(Duration::from_millis(interval_ms.saturating_sub(now().since_ms(position.started_at)))).await;
            position = new_round();
            round_started.notify_one();
        }
        position = finish_round(archives, id, store, position).await;
        archives.scrub_positions.save(id, position).await;
    }
}

async fn finish_round(archives: &Archives, id: StorePointId, store: &ArchiveStore, mut position: Position) -> Position {
    let copies = loop {
        match store.inventory().await {
            Ok(copies) => break copies,
            Err(error) => warn!(store_point = %id, %error, "cannot list the archives to scrub, retrying"),
        }
        sleep(RETRY_DELAY).await;
    };
    let (rate, last, mut saved_at) = (archives.settings.scrub.rate_bytes_per_second.get(), position.last, Instant::now());
    for copy in copies.into_keys().filter(|copy| Some(*copy) > last) {
        if let Err(error) = store.scrub(copy, Some(rate)).await {
            warn!(store_point = %id, %copy, %error, "cannot scrub an archive, skipping it in this round");
            // If the whole disk has failed, its monitor stops the round before all archives are skipped.
            sleep(RETRY_DELAY).await;
        }
        position.last = Some(copy);
        if saved_at.elapsed() >= SAVE_INTERVAL {
            archives.scrub_positions.save(id, position).await;
            saved_at = Instant::now();
        }
    }
    debug!(store_point = %id, "scrub round finished");
    Position { last: None, is_finished: true, ..position }
}
