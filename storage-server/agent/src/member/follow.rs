//! Follows the authority's event feed and updates the projection.
//!
//! Items that arrive together are applied together and saved once. Changes are published only after they are durable, so after
//! any failure the server continues from the state on its disk.

use std::{future::pending, pin::pin, sync::Arc, time::Duration};

use bursar_domain::{
    AuthorityNodeId, Cursor, Hash, Projection, Record, Revision, ServerId,
    encoding::{DecodeError, decode},
    projection::SCHEMA,
    server::ProjectionState,
};
use bursar_net::{Blocking, FrameError, FrameReader, Lane, Link};
use bursar_protocol::{FeedItem, Follow, StatusUpdate};
use serde_bytes::ByteBuf;
use tokio::{sync::watch, time::timeout};
use tracing::{debug, error, info, warn};

use super::{
    FirstPositionFile, FleetProjection, MemberError, Outbox,
    search::{Excluded, Search},
    upgrades::HeartbeatAnswer,
};
use crate::projection_file::ProjectionFile;

/// Timeout for the next item. Authority nodes send the end of their journal every five to ten seconds.
const ITEM_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of items per save.
const BATCH_ITEMS_MAX: usize = 64;

/// Follows the events and publishes the projection to the other tasks.
pub(super) struct Follower {
    pub me: ServerId,
    pub search: Search,
    pub heartbeat_answers: watch::Receiver<HeartbeatAnswer>,
    pub file: Arc<ProjectionFile>,
    pub first_position_file: FirstPositionFile,
    pub blocking: Arc<dyn Blocking>,
    /// The published state. All of it is on disk.
    pub fleet_projection: watch::Sender<FleetProjection>,
    pub outbox: Arc<Outbox>,
    /// Whether the projection is assumed to be correct.
    pub trusts_projection: bool,
    /// The last reported result of the digest check.
    pub last_reported: Option<ProjectionState>,
}

/// Why the feed of one node ended.
enum FeedEnd {
    /// Try another node.
    TryNextNode(String),
    /// The projection is wrong: fetch a full copy.
    Mismatch(String),
    /// The server cannot continue.
    Stopped(MemberError),
}

impl Follower {
    /// Follows one node after another, until the server is excluded or receives an event that it does not support.
    pub(super) async fn follow(mut self) -> MemberError {
        loop {
            let link = match self.search.connect(Lane::Follow).await {
                Ok(link) => link,
                Err(Excluded) => return MemberError::Excluded,
            };
            let node = link.peer.member;
            let Err(end) = self.follow_one(link).await;
            match end {
                FeedEnd::TryNextNode(reason) => debug!(%node, reason, "event feed ended, trying another node"),
                FeedEnd::Mismatch(reason) => {
                    warn!(%node, reason, "projection mismatch, fetching a full copy");
                    self.trusts_projection = false;
                    self.set_confirmed(false);
                }
                FeedEnd::Stopped(error) => return error,
            }
        }
    }

    async fn follow_one(&mut self, link: Link) -> Result<!, FeedEnd> {
        let Link { mut reader, mut writer, .. } = link;
        let since = self.fleet_projection.borrow().position().filter(|_| self.trusts_projection);
        writer.send(&Follow { since, schema: SCHEMA }).await.map_err(try_next_node)?;
        let mut failover = pin!(wait_for_failover(self.heartbeat_answers.clone(), self.search.last_node()));
        // The first item can be a full copy, which delays the heartbeats on a slow link.
        let mut has_received = false;
        loop {
            let first = tokio::select! {
                biased;
                first = timeout(ITEM_TIMEOUT, reader.receive::<FeedItem>()) => first,
                () = &mut failover, if has_received => {
                    self.search.start_with(self.heartbeat_answers.borrow().node);
                    return Err(FeedEnd::TryNextNode("the heartbeats have left this node".to_owned()));
                }
            };
            has_received = true;
            let mut next = Some(
                first
                    .map_err(|_elapsed| FeedEnd::TryNextNode("no message before the timeout".to_owned()))?
                    .map_err(try_next_node)?,
            );
            let mut fold = Fold::of(self.me, &self.fleet_projection.borrow());
            let (mut items, mut trusts_projection) = (0, self.trusts_projection);
            while let Some(item) = next {
                fold.apply(item, trusts_projection)?;
                trusts_projection = true;
                items += 1;
                next = if items < BATCH_ITEMS_MAX { receive_if_ready(&mut reader).await.map_err(try_next_node)? } else { None };
            }
            let (digest_check, made_progress) = (fold.digest_check, fold.made_progress);
            self.commit(fold).await?;
            self.trusts_projection = true;
            if let Some((matches, at)) = digest_check {
                self.report(matches, at)?;
            }
            // A full copy alone is no progress: if it does not match either, the next attempt must be delayed.
            if made_progress {
                self.search.mark_useful();
            }
        }
    }

    /// Saves the new state before publishing it.
    async fn commit(&mut self, fold: Fold) -> Result<(), FeedEnd> {
        let Fold { projection, changed, is_confirmed, first_position, .. } = fold;
        if !changed {
            self.set_confirmed(is_confirmed);
            return Ok(());
        }
        let fleet_projection = FleetProjection {
            projection: projection.map(|(projection, position)| (Arc::new(projection), position)),
            is_confirmed,
            first_position,
        };
        match self.save(&fleet_projection).await {
            Ok(()) => {
                bursar_net::point!("projection.saved");
                self.fleet_projection.send_replace(fleet_projection);
                Ok(())
            }
            Err(error) => {
                error!(%error, "cannot save the projection, continuing with the previous one");
                Err(FeedEnd::TryNextNode(error))
            }
        }
    }

    async fn save(&self, fleet_projection: &FleetProjection) -> Result<(), String> {
        let is_first = self.fleet_projection.borrow().projection.is_none();
        if let Some(position) = fleet_projection.first_position.filter(|_| is_first) {
            self.first_position_file.save(position).await.map_err(|error| error.to_string())?;
        }
        super::saved_projection::save(fleet_projection, &self.blocking, &self.file).await.map_err(|error| error.to_string())
    }

    fn set_confirmed(&self, is_confirmed: bool) {
        self.fleet_projection
            .send_if_modified(|current| std::mem::replace(&mut current.is_confirmed, is_confirmed) != is_confirmed);
    }

    /// Reports the result of the digest check if it changed.
    fn report(&mut self, matches: bool, at: Revision) -> Result<(), FeedEnd> {
        let state = if matches { ProjectionState::Matching } else { ProjectionState::Mismatched };
        if self.last_reported != Some(state) {
            self.outbox.queue(StatusUpdate::Projection { state, at });
            self.last_reported = Some(state);
        }
        if matches { Ok(()) } else { Err(FeedEnd::Mismatch(format!("digest mismatch at revision {at}"))) }
    }
}

/// Waits until the heartbeats have moved from this node to another one. A heartbeat times out before [`ITEM_TIMEOUT`], which
/// remains for a node that the heartbeats do not use.
async fn wait_for_failover(mut answers: watch::Receiver<HeartbeatAnswer>, node: Option<AuthorityNodeId>) {
    let has_used_node = node.is_some() && answers.wait_for(|answer| answer.node == node).await.is_ok();
    if !has_used_node || answers.wait_for(|answer| answer.node != node).await.is_err() {
        pending().await
    }
}

fn try_next_node(error: FrameError) -> FeedEnd {
    FeedEnd::TryNextNode(error.to_string())
}

/// Returns the next item if it has already arrived.
async fn receive_if_ready(reader: &mut FrameReader) -> Result<Option<FeedItem>, FrameError> {
    tokio::select! {
        biased;
        item = reader.receive() => item.map(Some),
        () = std::future::ready(()) => Ok(None),
    }
}

/// The state after applying a batch of items.
struct Fold {
    me: ServerId,
    projection: Option<(Projection, Cursor)>,
    /// Whether it differs from the saved state.
    changed: bool,
    /// Result and revision of the last digest check.
    digest_check: Option<(bool, Revision)>,
    /// See [`FleetProjection::is_confirmed`].
    is_confirmed: bool,
    first_position: Option<Cursor>,
    /// Whether the feed delivered more than a full copy.
    made_progress: bool,
}

impl Fold {
    fn of(me: ServerId, fleet_projection: &FleetProjection) -> Self {
        let projection =
            fleet_projection.projection.as_ref().map(|(projection, position)| (Projection::clone(projection), *position));
        Self {
            me,
            projection,
            changed: false,
            digest_check: None,
            is_confirmed: fleet_projection.is_confirmed,
            first_position: fleet_projection.first_position,
            made_progress: false,
        }
    }

    /// Applies one item. If the projection is not trusted, only a full copy is accepted.
    fn apply(&mut self, item: FeedItem, trusts_projection: bool) -> Result<(), FeedEnd> {
        match item {
            FeedItem::Anew { cursor, projection } if projection.server == self.me => {
                info!(%cursor, "received a full copy of the projection");
                if self.projection.is_none() {
                    self.first_position = Some(cursor);
                }
                (self.projection, self.changed, self.digest_check) = (Some((*projection, cursor)), true, None);
                self.is_confirmed = true;
                Ok(())
            }
            FeedItem::Anew { projection, .. } => {
                Err(FeedEnd::TryNextNode(format!("received the projection of server {}", projection.server)))
            }
            FeedItem::Records { .. } | FeedItem::Head { .. } if !trusts_projection => {
                Err(FeedEnd::TryNextNode("the node did not send a full copy".to_owned()))
            }
            FeedItem::Records { records, upto } => self.apply_records(&records, upto),
            FeedItem::Head { cursor, digest } => self.apply_head(cursor, digest),
            FeedItem::Excluded => Err(FeedEnd::Stopped(MemberError::Excluded)),
            FeedItem::Ended { detail } => Err(FeedEnd::TryNextNode(detail)),
        }
    }

    fn apply_records(&mut self, records: &[ByteBuf], upto: Cursor) -> Result<(), FeedEnd> {
        let Some((projection, position)) = self.projection.take() else {
            return Err(FeedEnd::TryNextNode("received events before a full copy".to_owned()));
        };
        if upto.epoch != position.epoch || upto < position {
            return Err(FeedEnd::Mismatch(format!("received position {upto} after {position}")));
        }
        let (mut projection, mut last) = (Some(projection), position.revision);
        for bytes in records {
            let record: Record = decode(bytes).map_err(|error| match error {
                DecodeError::Newer { .. } => FeedEnd::Stopped(MemberError::Newer(error)),
                error => FeedEnd::TryNextNode(error.to_string()),
            })?;
            if record.revision <= last || record.revision > upto.revision {
                return Err(FeedEnd::Mismatch(format!("received revision {} after {last}, up to {upto}", record.revision)));
            }
            last = record.revision;
            projection = Projection::after(projection, self.me, &record.event);
        }
        // The projection ends only when the server is no longer a member.
        let projection = projection.ok_or(FeedEnd::Stopped(MemberError::Excluded))?;
        (self.projection, self.changed, self.digest_check) = (Some((projection, upto)), true, None);
        self.made_progress = true;
        Ok(())
    }

    fn apply_head(&mut self, cursor: Cursor, digest: Option<Hash>) -> Result<(), FeedEnd> {
        let Some((projection, position)) = &mut self.projection else {
            return Err(FeedEnd::TryNextNode("received the journal position before a full copy".to_owned()));
        };
        if cursor.epoch != position.epoch || cursor < *position {
            return Err(FeedEnd::Mismatch(format!("the journal ends at {cursor}, but the server has read up to {position}")));
        }
        self.changed |= cursor != *position;
        *position = cursor;
        self.digest_check = digest.map(|digest| (digest == projection.digest(), cursor.revision));
        self.is_confirmed = self.digest_check.map_or(self.is_confirmed, |(matches, _)| matches);
        self.made_progress = true;
        Ok(())
    }
}
