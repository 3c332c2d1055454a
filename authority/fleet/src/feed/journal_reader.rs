//! Reads the journal for all feeds of a node, so that a new record is read and decoded once, however many feeds are open.

use std::collections::BTreeMap;

use bursar_domain::{Audience, Cursor, DecisionSpan, Reader, Record, Revision};
use bursar_raft::{DecisionReader, DecisionsError, DecodedRecord, Node, ReadPriority};
use bytes::Bytes;
use serde_bytes::ByteBuf;
use tokio::sync::Mutex;

/// Approximate size of a page.
const PAGE_BYTES: usize = 64 << 10;
/// The limit for the encoded size of the cached records.
const CACHE_BYTES_MAX: usize = 8 << 20;

/// Reads pages of the journal, and caches the newest records with their audiences.
#[derive(Default)]
pub(crate) struct JournalReader {
    /// Locked during a read: all feeds need a new record at the same time, and only the first one must read it.
    cache: Mutex<Cache>,
    decisions: DecisionReader,
}

/// The records of some whole decisions that concern one server.
pub(super) struct Page {
    pub records: Vec<ByteBuf>,
    /// The revision at which the last of these decisions ends.
    pub last: Revision,
}

impl JournalReader {
    /// The page for `reader` that follows `after` and ends at `head` at the latest. `after` must be before `head`.
    pub(super) async fn page(&self, node: &Node, after: Cursor, head: Revision, reader: Reader) -> Result<Page, DecisionsError> {
        let mut cache = self.cache.lock().await;
        if cache.last_evicted.is_some_and(|evicted| after < evicted) {
            // These records would be evicted again at once, and reading them must not delay the other feeds.
            drop(cache);
            let mut own = Cache::default();
            own.extend(after, self.decisions.read(node, after.revision, head, PAGE_BYTES, ReadPriority::CatchUp).await?);
            return Ok(own.page(after, head, reader));
        }
        if !cache.entries.contains_key(&Cursor { revision: after.revision.next(), ..after }) {
            cache.extend(after, self.decisions.read(node, after.revision, head, PAGE_BYTES, ReadPriority::Head).await?);
        }
        let page = cache.page(after, head, reader);
        cache.evict_oldest(CACHE_BYTES_MAX);
        Ok(page)
    }
}

/// Records by position. There may be gaps, but each one begins at the end of a decision.
#[derive(Default)]
struct Cache {
    entries: BTreeMap<Cursor, Entry>,
    bytes: usize,
    last_evicted: Option<Cursor>,
}

struct Entry {
    revision: Revision,
    decision: DecisionSpan,
    audience: Audience,
    bytes: Bytes,
}

impl Cache {
    /// Adds the records that follow `after`.
    fn extend(&mut self, after: Cursor, records: Vec<DecodedRecord>) {
        for DecodedRecord { record: Record { revision, decision, audience, .. }, bytes } in records {
            self.insert(Cursor { revision, ..after }, Entry { revision, decision, audience, bytes });
        }
    }

    fn insert(&mut self, position: Cursor, entry: Entry) {
        self.bytes += entry.bytes.len();
        if let Some(replaced) = self.entries.insert(position, entry) {
            self.bytes -= replaced.bytes.len();
        }
    }

    fn evict_oldest(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some((position, oldest)) = self.entries.pop_first()
        {
            self.bytes -= oldest.bytes.len();
            self.last_evicted = Some(position);
        }
    }

    fn page(&self, after: Cursor, head: Revision, reader: Reader) -> Page {
        let (mut page, mut bytes) = (Page { records: Vec::new(), last: after.revision }, 0);
        for (position, entry) in self.entries.range(Cursor { revision: after.revision.next(), ..after }..) {
            if *position != (Cursor { revision: page.last.next(), ..after }) || entry.revision > head {
                break;
            }
            page.last = entry.revision;
            if entry.audience.includes(reader) {
                bytes += entry.bytes.len();
                page.records.push(ByteBuf::from(entry.bytes.to_vec()));
            }
            if bytes >= PAGE_BYTES && entry.revision == entry.decision.last() {
                break;
            }
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{DestinationId, Epoch, ServerId};

    use super::*;

    #[test]
    fn page_ends_at_a_gap_at_the_head_or_when_full() {
        let at = |revision: u64| Cursor { epoch: Epoch::FIRST, revision: Revision(revision) };
        let mut cache = Cache::default();
        // Each decision has two records. The first one fills a page, and the second one concerns no server.
        for first in [1, 3, 3, 7] {
            let decision = DecisionSpan { first: Revision(first), count: 2 };
            for (revision, audience) in [(first, Audience::Server(ServerId(1))), (first + 1, Audience::Administrators)] {
                let bytes = Bytes::from(vec![0_u8; PAGE_BYTES]);
                cache.insert(at(revision), Entry { revision: Revision(revision), decision, audience, bytes });
            }
        }
        let page = |server: u64, after: u64, head: u64| {
            let reader = Reader::Server { server: ServerId(server), destination: DestinationId(1) };
            let Page { records, last } = cache.page(at(after), Revision(head), reader);
            (records.len(), last.0)
        };
        assert_eq!([page(2, 0, 8), page(2, 0, 2), page(1, 0, 8), page(1, 6, 8)], [(0, 4), (0, 2), (1, 2), (1, 8)]);

        cache.evict_oldest(4 * PAGE_BYTES);
        assert_eq!(cache.entries.keys().copied().collect::<Vec<_>>(), [3, 4, 7, 8].map(at));
        assert_eq!(cache.last_evicted, Some(at(2)));
    }
}
