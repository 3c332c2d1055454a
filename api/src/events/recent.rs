//! The newest events, read and rendered once for all streams that follow the head of the journal.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bursar_domain::{Cursor, Record};
use bursar_raft::DecodedRecord;
use bursar_wire::events::StreamItem;
use tokio::{sync::Mutex, time::Instant};

use super::{Format, lines::Lines};

/// The size of the lines that are kept for each format. A stream that falls further behind reads the journal.
const KEPT_BYTES: usize = 2 << 20;
/// How long after its last extension a window is assumed to have streams that still need it.
const IN_USE_FOR: Duration = Duration::from_secs(1);

/// An event as a stream sends it. The record decides which streams do.
pub(super) struct RenderedEvent {
    pub(super) record: Record,
    pub(super) line: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct RecentEvents {
    server_sent: Mutex<Window>,
    ndjson: Mutex<Window>,
}

impl RecentEvents {
    /// A stream keeps the lock while it extends the window, so that the others do not read the same records.
    pub(super) const fn window(&self, format: Format) -> &Mutex<Window> {
        match format {
            Format::ServerSentEvents => &self.server_sent,
            Format::Ndjson => &self.ndjson,
        }
    }
}

/// Consecutive events. The last one ends a decision.
#[derive(Default)]
pub(super) struct Window {
    /// The position before the first event. `None` until the window is used.
    start: Option<Cursor>,
    events: VecDeque<Arc<RenderedEvent>>,
    bytes: usize,
    extended_at: Option<Instant>,
}

impl Window {
    /// Whether a stream at `position` can use the window. One that is behind it cannot. One that is ahead, such as a new stream,
    /// would move the window away from all others, so it must wait until they have caught up or are gone.
    pub(super) fn serves(&self, position: Cursor) -> bool {
        let is_behind = self.start.is_some_and(|start| position < start);
        let is_in_use = self.extended_at.is_some_and(|at| at.elapsed() < IN_USE_FOR);
        !is_behind && (self.index_after(position).is_some() || !is_in_use)
    }

    /// The events after `position`: about `bytes_max`, and complete decisions only. Empty if the window has none.
    pub(super) fn page_after(&self, position: Cursor, bytes_max: usize) -> Vec<Arc<RenderedEvent>> {
        let Some(index) = self.index_after(position) else { return Vec::new() };
        let (mut page, mut bytes) = (Vec::new(), 0);
        for event in self.events.range(index..) {
            page.push(Arc::clone(event));
            bytes += event.line.len();
            if bytes >= bytes_max && event.record.revision == event.record.decision.last() {
                break;
            }
        }
        page
    }

    /// Adds the records after `position`, which the window lacks, and returns them.
    pub(super) fn extend(
        &mut self,
        position: Cursor,
        records: Vec<DecodedRecord>,
        format: Format,
        lines: &Lines<'_>,
    ) -> Vec<Arc<RenderedEvent>> {
        if self.index_after(position).is_none() {
            *self = Self { start: Some(position), ..Self::default() };
        }
        self.extended_at = Some(Instant::now());
        let render = |DecodedRecord { record, .. }| {
            let mut line = Vec::new();
            format.write(&mut line, &StreamItem::Event(lines.of(&record)));
            Arc::new(RenderedEvent { record, line })
        };
        let added: Vec<_> = records.into_iter().map(render).collect();
        self.bytes += added.iter().map(|event| event.line.len()).sum::<usize>();
        self.events.extend(added.iter().cloned());
        while self.bytes > KEPT_BYTES
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes -= oldest.line.len();
            self.start = Some(Cursor { revision: oldest.record.revision, ..position });
        }
        added
    }

    /// The index of the event after `position`, or the length if the window ends there.
    fn index_after(&self, position: Cursor) -> Option<usize> {
        let start = self.start.filter(|start| start.epoch == position.epoch)?;
        let index = usize::try_from(position.revision.0.checked_sub(start.revision.0)?).ok()?;
        (index <= self.events.len()).then_some(index)
    }
}
