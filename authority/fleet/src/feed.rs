//! The feed of one storage server: the records that concern it, read from this node's own journal.
//!
//! The next page is read only after the previous one was sent. A slow server therefore costs at most one page of memory, and the
//! records that it has not received stay in the journal. Each message ends at the end of a decision.

mod broadcasts;
mod journal_reader;
mod pace;

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use bursar_domain::{Cursor, Hash, Projection, Reader, Revision, ServerGuid, ServerId, State, projection::SCHEMA};
use bursar_net::{FrameReader, FrameWriter};
use bursar_protocol::{FeedItem, Follow};
use bursar_raft::{Consistency, Node};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout, timeout_at},
};

pub(crate) use self::{broadcasts::run as watch_broadcasts, journal_reader::JournalReader};
use self::{journal_reader::Page, pace::Pace};
use crate::{fleet::Shared, heartbeats::Meter, upgrades::reason_without_events};

/// How long a server may take to send its start position.
const START_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest frame accepted from a server.
const FOLLOW_BYTES_MAX: usize = 4 << 10;
/// How long a server may leave a message unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long this node may take to catch up with the server's position.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves a feed to `server`, which is the machine `guid`, until it disconnects or is excluded.
pub(crate) async fn serve(fleet: &Arc<Shared>, server: ServerId, guid: ServerGuid, mut reader: FrameReader, writer: FrameWriter) {
    reader.set_bytes_max(FOLLOW_BYTES_MAX);
    let follow = match timeout(START_TIMEOUT, reader.receive::<Follow>()).await {
        Ok(Ok(follow)) => follow,
        Ok(Err(error)) => return tracing::debug!(%server, %error, "invalid start position of a feed"),
        Err(_elapsed) => return tracing::debug!(%server, "no start position of a feed in time"),
    };
    let _open = fleet.meter.open_feed();
    let feed = Feed {
        revisions: fleet.node.revisions(),
        broadcasts: fleet.broadcasts.subscribe(),
        fleet,
        server,
        guid,
        has_same_schema: follow.schema == SCHEMA,
        position: fleet.node.latest().cursor(),
        sent: Revision::ZERO,
        sent_at: Instant::now(),
        head_at: Instant::now(),
        read_at: Instant::now(),
        digest: None,
        was_confirmed: true,
        writer,
    };
    tokio::select! {
        () = feed.run(follow.since) => {}
        // The server sends nothing after its start position: anything that arrives ends the feed.
        _ = reader.receive_raw() => tracing::debug!(%server, "feed closed by the server"),
    }
}

struct Feed<'f> {
    fleet: &'f Shared,
    server: ServerId,
    guid: ServerGuid,
    has_same_schema: bool,
    /// Everything up to here was sent, or does not concern the server.
    position: Cursor,
    /// The last position that the server was sent.
    sent: Revision,
    /// When the last message was sent.
    sent_at: Instant,
    /// When the next head is due.
    head_at: Instant,
    /// When new records may be read again. A feed that catches up does not pause.
    read_at: Instant,
    /// Digest of the server's projection at `position`. Reset when a record that concerns the server is sent.
    digest: Option<Hash>,
    /// Whether this node had a quorum when it sent the last head.
    was_confirmed: bool,
    revisions: watch::Receiver<Revision>,
    broadcasts: watch::Receiver<()>,
    writer: FrameWriter,
}

/// Why a feed ended.
enum End {
    /// The server did not read.
    TooSlow,
    Disconnected,
    /// The server is no longer a member.
    Excluded,
    /// This node may lack events that the other nodes have.
    CutOff,
    /// This node cannot continue.
    Broken(String),
}

impl Feed<'_> {
    async fn run(mut self, since: Option<Cursor>) {
        let Err(end) = self.stream(since).await;
        let server = self.server;
        match end {
            End::TooSlow => {
                self.meter().feed_readers_too_slow.fetch_add(1, Relaxed);
                tracing::info!(%server, "closing a feed: the server does not read");
            }
            End::Disconnected => {}
            // The server may have disconnected already.
            End::Excluded => drop(self.send_item(&FeedItem::Excluded).await),
            End::CutOff => drop(self.send_item(&FeedItem::Ended { detail: "this node has no quorum".to_owned() }).await),
            End::Broken(detail) => {
                tracing::warn!(%server, detail, "feed failed");
                drop(self.send_item(&FeedItem::Ended { detail }).await);
            }
        }
    }

    async fn stream(&mut self, since: Option<Cursor>) -> Result<!, End> {
        match self.resume_position(since).await? {
            Some(position) => self.position = position,
            None => self.send_projection().await?,
        }
        loop {
            // Read the head before the state, so that the state is at least as new as the records to send.
            let head = *self.revisions.borrow_and_update();
            let state = self.current_state()?;
            if self.position.epoch != state.epoch() || self.position.revision < self.node().journal().floor() {
                self.send_projection().await?;
            } else if self.position.revision < head && Instant::now() < self.read_at {
                self.pause().await;
            } else if self.position.revision < head {
                self.advance(head).await?;
            } else if Instant::now() >= self.head_at && self.position == state.cursor() {
                self.send_head(&state).await?;
            } else {
                self.wait().await?;
            }
        }
    }

    /// The newest state, if this machine is still the server in it.
    fn current_state(&self) -> Result<Arc<State>, End> {
        let state = self.node().latest();
        match state.servers().get(self.server).filter(|row| row.is_present()) {
            // An upgrade may have ended without the server. The records from then on may have unknown fields.
            Some(row) if row.facts.guid == self.guid => match reason_without_events(&state, self.server) {
                Some(reason) => Err(End::Broken(reason)),
                None => Ok(state),
            },
            Some(row) if row.is_predecessor(self.guid) => {
                Err(End::Broken("the server is being replaced by another machine".to_owned()))
            }
            _ => Err(End::Excluded),
        }
    }

    /// The position to resume from. `None` if the server has none, or one that is not in this history.
    async fn resume_position(&mut self, since: Option<Cursor>) -> Result<Option<Cursor>, End> {
        let mut state = self.current_state()?;
        let Some(since) = since else { return Ok(None) };
        if since > state.cursor() {
            let caught_up = self.node().read(Consistency::Linearizable, None, Instant::now() + CATCH_UP_TIMEOUT).await;
            state = caught_up.map_err(|error| End::Broken(format!("this node has not caught up with {since}: {error}")))?;
        }
        // This node has every acknowledged record, and the position is still ahead: it belongs to another history.
        if since > state.cursor() {
            let reported = self.fleet.losses.report(self.fleet, &state, self.server, since).await;
            return reported.map(|()| None).map_err(|error| End::Broken(format!("cannot report lost records: {error}")));
        }
        Ok(Some(since).filter(|since| since.epoch == state.epoch() && since.revision >= self.node().journal().floor()))
    }

    async fn send_projection(&mut self) -> Result<(), End> {
        let state = self.current_state()?;
        let projection = Projection::of(&state, self.server).ok_or(End::Excluded)?;
        self.position = state.cursor();
        self.digest = Some(projection.digest());
        self.send_item(&FeedItem::Anew { cursor: self.position, projection: Box::new(projection) }).await
    }

    /// Sends the next page of the journal.
    async fn advance(&mut self, head: Revision) -> Result<(), End> {
        let state = self.current_state()?;
        let destination = state.servers().get(self.server).ok_or(End::Excluded)?.destination;
        let reader = Reader::Server { server: self.server, destination };
        let page = self.fleet.journal.page(self.node(), self.position, head, reader).await;
        let Page { records, last } = page.map_err(|error| End::Broken(format!("cannot read the journal: {error}")))?;
        if last == head {
            self.read_at = Instant::now() + self.pace().read_interval;
        }
        self.position.revision = last;
        if !records.is_empty() {
            self.digest = None;
            self.meter().feed_records.fetch_add(records.len() as u64, Relaxed);
            self.send_item(&FeedItem::Records { records, upto: self.position }).await?;
        } else if self.sent_at.elapsed() >= self.pace().position_interval {
            self.send_position().await?;
        }
        Ok(())
    }

    /// Sends the head, with the digest of the projection that the server should have there. Ends the feed if this node still
    /// has no quorum: the server could not distinguish that from a time without new events.
    async fn send_head(&mut self, state: &State) -> Result<(), End> {
        let is_confirmed = self.node().is_confirmed();
        if !std::mem::replace(&mut self.was_confirmed, is_confirmed) && !is_confirmed {
            return Err(End::CutOff);
        }
        if self.digest.is_none() {
            self.digest = Some(Projection::of(state, self.server).ok_or(End::Excluded)?.digest());
        }
        let due = Instant::now() + self.pace().head_interval;
        self.head_at = self.fleet.heartbeat_batches.align(due, self.meter().feeds_open.load(Relaxed));
        let digest = self.digest.filter(|_| self.has_same_schema);
        self.send_item(&FeedItem::Head { cursor: self.position, digest }).await
    }

    async fn send_position(&mut self) -> Result<(), End> {
        self.send_item(&FeedItem::Records { records: Vec::new(), upto: self.position }).await
    }

    /// Waits until new records may be read, or until one for all servers arrives.
    async fn pause(&mut self) {
        if timeout_at(self.read_at, self.broadcasts.changed()).await.is_ok() {
            self.read_at = Instant::now();
        }
    }

    /// Waits for new records, or until the position or the head is due.
    async fn wait(&mut self) -> Result<(), End> {
        let is_behind = self.sent < self.position.revision;
        let position_at = self.sent_at + self.pace().position_interval;
        let awaits_head = self.head_at > Instant::now();
        // The head has the position too.
        let is_head_first = awaits_head && self.head_at <= position_at;
        tokio::select! {
            changed = self.revisions.changed() => changed.map_err(|_| End::Broken("the node is shutting down".to_owned())),
            () = sleep_until(position_at), if is_behind && !is_head_first => self.send_position().await,
            () = sleep_until(self.head_at), if awaits_head => Ok(()),
        }
    }

    async fn send_item(&mut self, item: &FeedItem) -> Result<(), End> {
        match timeout(WRITE_TIMEOUT, self.writer.send(item)).await {
            Ok(Ok(())) => {
                (self.sent, self.sent_at) = (self.position.revision, Instant::now());
                Ok(())
            }
            Ok(Err(_)) => Err(End::Disconnected),
            Err(_elapsed) => Err(End::TooSlow),
        }
    }

    fn node(&self) -> &Node {
        &self.fleet.node
    }

    fn meter(&self) -> &Meter {
        &self.fleet.meter
    }

    fn pace(&self) -> Pace {
        Pace::of(self.meter().feeds_open.load(Relaxed))
    }
}
