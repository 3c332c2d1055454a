//! One client's event stream.
//!
//! A task per stream reads the journal page by page, and reads the next page only when the client has taken the previous one. So
//! a stream uses the memory of one or two pages however slow its client is. Events that the client has not read stay in the
//! journal. Streams that follow the head share the [newest events](super::recent).

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use axum::{
    body::{Body, Bytes},
    http::{HeaderValue, header},
    response::Response,
};
use bursar_domain::{Cursor, ObjectRef, Revision};
use bursar_raft::{DecisionsError, DecodedRecord, ReadPriority};
use bursar_wire::{
    events::{Bookmark, Gone, StreamItem},
    header::REVISION,
    limits::{QuotaPermit, Reached},
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::debug;

use super::{EventFilter, Format, GONE_HINT, recent::RenderedEvent, records};
use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::authority::JournalError,
    http::{failure::Failure, response::header_value},
};

/// A stream that has sent all events pauses for one millisecond for each this many open streams.
const STREAMS_PER_MILLISECOND: usize = 10;

/// Opens a stream of the events after `start`.
pub(super) fn open(
    service: &Service,
    caller: Caller,
    format: Format,
    filter: EventFilter,
    start: Cursor,
    ends_at_head: bool,
    with_records: bool,
) -> Result<Response, Failure> {
    let floor = service.authority.floor();
    if start.revision < floor && format == Format::Ndjson {
        return Err(Failure::gone(start, Cursor { revision: floor, ..start }));
    }
    let permit = service.streams.acquire(caller.owner(), 1).map_err(|reached| match reached {
        Reached::Node(max) => Failure::at_limit(max, "event streams"),
        Reached::Caller(max) => Failure::at_limit(max, "event streams for this user or service")
            .hint("Close streams that are no longer needed, or use another node."),
    })?;
    let (pages, receiver) = mpsc::channel(1);
    let stream = Stream {
        revisions: service.authority.revisions(),
        service: service.clone(),
        caller,
        format,
        filter,
        position: start,
        ends_at_head,
        with_records,
        reached_head: false,
        next_bookmark: Instant::now() + service.config.bookmark_interval,
        pages,
    };
    service.metrics.streams_opened.fetch_add(1, Relaxed);
    bursar_net::tasks::spawn(stream.run(permit));
    let body = futures_util::stream::unfold(receiver, |mut receiver| async {
        let page: Bytes = receiver.recv().await?;
        Some((Ok::<_, !>(page), receiver))
    });
    let mut response = Response::new(Body::from_stream(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, format.media_type());
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // nginx and similar proxies would otherwise buffer events.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    headers.insert(REVISION, header_value(start));
    Ok(response)
}

struct Stream {
    service: Service,
    caller: Caller,
    format: Format,
    filter: EventFilter,
    /// All events up to here were sent or filtered out.
    position: Cursor,
    ends_at_head: bool,
    /// Whether events contain their stored records.
    with_records: bool,
    /// Whether the bookmark for reaching the head was sent.
    reached_head: bool,
    next_bookmark: Instant,
    revisions: watch::Receiver<Revision>,
    pages: mpsc::Sender<Bytes>,
}

/// The part of a range of events that the client gets.
struct Page {
    bytes: Vec<u8>,
    events: u64,
    /// The end of the range.
    last: Revision,
}

/// Why a stream ends.
enum End {
    /// The client has received everything that it requested.
    Complete,
    ClientDisconnected,
    /// The client accepted no data before the write timeout.
    WriteTimeout,
    Shutdown,
    /// The token is no longer valid, the permission was withdrawn, or the client should use another node.
    Refused(Failure),
    /// The next events are no longer retained.
    Gone,
    Journal(JournalError),
}

impl Stream {
    async fn run(mut self, permit: QuotaPermit<ObjectRef>) {
        let Err(end) = self.follow().await;
        let position = self.position;
        match end {
            End::Complete | End::ClientDisconnected => {}
            End::WriteTimeout => {
                self.service.metrics.stream_readers_too_slow.fetch_add(1, Relaxed);
                debug!(token = self.caller.token.0, %position, "event stream closed: write timeout");
            }
            End::Refused(failure) => self.send_last(&StreamItem::Problem(failure.into_problem())).await,
            End::Gone => {
                let floor = Cursor { revision: self.service.authority.floor(), ..position };
                self.send_last(&StreamItem::Gone(Gone { floor: floor.to_string(), hint: GONE_HINT.to_owned() })).await;
            }
            End::Journal(error) => self.send_last(&StreamItem::Problem(Failure::from(error).into_problem())).await,
            End::Shutdown => {
                // Shutdown does not wait for a slow client: it resumes at another node.
                let _ = self.pages.try_send(self.page_of(&StreamItem::Problem(Failure::stopping().into_problem())));
            }
        }
        drop(permit);
    }

    async fn follow(&mut self) -> Result<!, End> {
        loop {
            self.service.check_again(self.caller).map_err(End::Refused)?;
            let head = *self.revisions.borrow_and_update();
            self.check_epoch()?;
            if self.position.revision < head {
                self.wait_for_client().await?;
                self.advance(head).await?;
            } else if self.ends_at_head {
                self.bookmark().await?;
                return Err(End::Complete);
            } else if !self.reached_head {
                self.reached_head = true;
                self.bookmark().await?;
            } else {
                self.wait().await?;
            }
            if Instant::now() >= self.next_bookmark {
                self.check_quorum()?;
                self.bookmark().await?;
            }
        }
    }

    /// Ends the stream when a new epoch starts: what the client has built from earlier events may be wrong.
    fn check_epoch(&self) -> Result<(), End> {
        let latest = self.service.authority.latest();
        if latest.epoch() == self.position.epoch {
            Ok(())
        } else {
            Err(End::Refused(Failure::foreign_epoch(self.position, &latest)))
        }
    }

    /// Ends the stream of a node that lost its quorum: the client could not distinguish it from a stream without new events.
    fn check_quorum(&self) -> Result<(), End> {
        let status = self.service.authority.status();
        let since = status.confirmed_ms_ago.map(Duration::from_millis);
        let may_be_brief = since.is_some_and(|since| since <= self.service.config.bookmark_interval);
        if self.ends_at_head || status.confirmed || may_be_brief {
            return Ok(());
        }
        Err(End::Refused(Failure::unconfirmed(since)))
    }

    /// Waits for new events, the next bookmark, shutdown or disconnection.
    async fn wait(&mut self) -> Result<(), End> {
        tokio::select! {
            changed = self.revisions.changed() => changed.map_err(|_| End::Shutdown),
            () = sleep_until(self.next_bookmark) => Ok(()),
            () = self.service.shutdown.requested() => Err(End::Shutdown),
            () = self.pages.closed() => Err(End::ClientDisconnected),
        }
    }

    /// Sends the next page, which never ends within a decision.
    async fn advance(&mut self, head: Revision) -> Result<(), End> {
        let page = match self.recent_events(head).await? {
            Some(events) => self.page_of_recent(&events),
            None => self.page_of_journal(head).await?,
        };
        if page.events > 0 {
            self.send_page(page.bytes.into()).await?;
            self.service.metrics.stream_records.fetch_add(page.events, Relaxed);
        }
        self.position.revision = page.last;
        // Otherwise each write would cost one system call for each stream.
        let pause = Duration::from_millis((self.service.streams.total() / STREAMS_PER_MILLISECOND) as u64);
        if page.last >= head && !self.ends_at_head && !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(())
    }

    /// The next events, if this stream can share them with others.
    async fn recent_events(&self, head: Revision) -> Result<Option<Vec<Arc<RenderedEvent>>>, End> {
        if !self.reached_head || self.with_records {
            return Ok(None);
        }
        let mut window = self.service.recent_events.window(self.format).lock().await;
        if !window.serves(self.position) {
            return Ok(None);
        }
        let kept = window.page_after(self.position, self.service.config.stream_page_bytes);
        if !kept.is_empty() {
            return Ok(Some(kept));
        }
        let records = self.read_decisions(head, ReadPriority::Head).await?;
        let latest = self.service.authority.latest();
        Ok(Some(window.extend(self.position, records, self.format, &self.service.unlimited_lines(&latest))))
    }

    fn page_of_recent(&self, events: &[Arc<RenderedEvent>]) -> Page {
        let latest = self.service.authority.latest();
        let admits = self.filter.for_caller(self.caller, &latest);
        let (lines, mut bytes) = (self.service.lines(self.caller, &latest), Vec::new());
        let admitted: Vec<_> = events.iter().filter(|event| admits(&event.record)).collect();
        for event in &admitted {
            if lines.is_limited() {
                // The shared line may have names of objects at other sites.
                self.format.write(&mut bytes, &StreamItem::Event(lines.of(&event.record)));
            } else {
                bytes.extend_from_slice(&event.line);
            }
        }
        let last = events.last().map_or(self.position.revision, |event| event.record.revision);
        Page { bytes, events: admitted.len() as u64, last }
    }

    /// Nothing waits between the read and the rendering, so the reader's limit also bounds the pages that are held as records.
    async fn page_of_journal(&self, head: Revision) -> Result<Page, End> {
        let records = self.read_decisions(head, ReadPriority::CatchUp).await?;
        let last = records.last().ok_or(End::Gone)?.record.revision;
        let (mut bytes, latest) = (Vec::new(), self.service.authority.latest());
        if self.with_records {
            // The rights may have changed since the stream was opened.
            records::check_rights(self.caller, &latest).map_err(End::Refused)?;
        }
        let admits = self.filter.for_caller(self.caller, &latest);
        let (lines, mut events) = (self.service.lines(self.caller, &latest), 0);
        for read in records.iter().filter(|read| admits(&read.record)) {
            let line = if self.with_records { records::line(&latest, read) } else { lines.of(&read.record) };
            self.format.write(&mut bytes, &StreamItem::Event(line));
            events += 1;
        }
        Ok(Page { bytes, events, last })
    }

    /// The next page of records.
    async fn read_decisions(&self, head: Revision, priority: ReadPriority) -> Result<Vec<DecodedRecord>, End> {
        let service = &self.service;
        let after = self.position.revision;
        let read = service.decisions.read(service, after, head, service.config.stream_page_bytes, priority).await;
        read.map_err(|error| match error {
            DecisionsError::MissingAfter(last) if last < service.authority.floor() => End::Gone,
            error => End::Journal(JournalError(error.to_string())),
        })
    }

    /// Sends the current position to the client.
    async fn bookmark(&mut self) -> Result<(), End> {
        let bookmark = StreamItem::Bookmark(Bookmark { cursor: self.position.to_string() });
        self.send_page(self.page_of(&bookmark)).await
    }

    fn page_of(&self, item: &StreamItem) -> Bytes {
        let mut page = Vec::new();
        self.format.write(&mut page, item);
        page.into()
    }

    async fn send_page(&mut self, page: Bytes) -> Result<(), End> {
        self.wait_for_client().await?;
        self.next_bookmark = Instant::now() + self.service.config.bookmark_interval;
        // The stream is the only sender, so the channel still has room.
        self.pages.try_send(page).map_err(|_| End::ClientDisconnected)
    }

    /// Waits until the connection has taken the previous page.
    async fn wait_for_client(&self) -> Result<(), End> {
        let reserved = tokio::select! {
            reserved = timeout(self.service.config.stream_write_timeout, self.pages.reserve()) => reserved,
            () = self.service.shutdown.requested() => return Err(End::Shutdown),
        };
        match reserved {
            Ok(Ok(_room)) => Ok(()),
            Ok(Err(_)) => Err(End::ClientDisconnected),
            Err(_) => Err(End::WriteTimeout),
        }
    }

    /// Sends the last item of the stream.
    async fn send_last(&mut self, item: &StreamItem) {
        // An error means that the client has disconnected, which ends the stream as well.
        let _ = self.send_page(self.page_of(item)).await;
    }
}
