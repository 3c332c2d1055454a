//! Reads the journal for all feeds of a node, so that a new record is read and decoded once, however many feeds are open.

use std::collections::BTreeMap;

use bursar_domain::{Audience, Cursor, DecisionSpan, Reader, Record, Revision, encoding::decode};
use bursar_raft::Node;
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
}

/// The records of some whole decisions that concern one server.
pub(super) struct Page {
    pub records: Vec<ByteBuf>,
    /// The revision at which the last of these decisions ends.
    pub last: Revision,
}

impl JournalReader {
    /// The page for `reader` that follows `after` and ends at `head` at the latest. `after` must be before `head`.
    pub(super) async fn page(&self, node: &Node, after: Cursor, head: Revision, reader: Reader) -> Result<Page, String> {
        let mut cache = self.cache.lock().await;
        if cache.last_evicted.is_some_and(|evicted| after < evicted) {
            // These records would be evicted again at once, and reading them must not delay the other feeds.
            drop(cache);
            return Cache::default().read_page(node, after, head, reader).await;
        }
        let page = cache.read_page(node, after, head, reader).await;
        cache.evict_oldest(CACHE_BYTES_MAX);
        page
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
    /// Like [`Cache::page`], but reads the journal if the first record is missing.
    async fn read_page(&mut self, node: &Node, after: Cursor, head: Revision, reader: Reader) -> Result<Page, String> {
        if !self.entries.contains_key(&Cursor { revision: after.revision.next(), ..after }) {
            for entry in read_decisions(node, after.revision, head).await? {
                self.insert(Cursor { revision: entry.revision, ..after }, entry);
            }
        }
        Ok(self.page(after, head, reader))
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

/// The next records: about a page, and only whole decisions.
async fn read_decisions(node: &Node, mut after: Revision, head: Revision) -> Result<Vec<Entry>, String> {
    let mut entries: Vec<Entry> = Vec::new();
    loop {
        let more = node.records(after, head, PAGE_BYTES).await.map_err(|error| error.to_string())?;
        if more.first().is_none_or(|first| first.revision != after.next()) {
            return Err(format!("revision {} is missing", after.next()));
        }
        for stored in more {
            let record: Record = decode(&stored.bytes).map_err(|error| error.to_string())?;
            let Record { decision, audience, .. } = record;
            entries.push(Entry { revision: stored.revision, decision, audience, bytes: stored.bytes });
        }
        let last = entries.last().expect("records were added");
        after = last.revision;
        let last_decision = last.decision;
        if after == last_decision.last() {
            return Ok(entries);
        }
        let complete = entries.iter().take_while(|entry| entry.decision != last_decision).count();
        if complete > 0 {
            entries.truncate(complete);
            return Ok(entries);
        }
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
