//! `complete-streams`: the event stream has no gaps and no duplicates, and bookmarks never separate the events of one decision.
//! A stream ends for good only if the events that it needs were deleted, or the cluster was restored.

use std::collections::VecDeque;

use bursar_domain::Revision;

use super::{InvariantViolation, Journals, broken};
use crate::workload::followers::{FollowedItem, Follower};

const NAME: &str = "complete-streams";

/// The progress of each follower.
#[derive(Debug, Default)]
pub struct Streams {
    streams: Vec<Stream>,
}

#[derive(Debug, Default)]
struct Stream {
    /// Items that are newer than the known journal.
    pending: VecDeque<FollowedItem>,
    reached: Revision,
}

impl Streams {
    pub(super) fn check_new(&mut self, journals: &Journals, followers: &[Follower]) -> Result<(), InvariantViolation> {
        self.streams.resize_with(followers.len(), Stream::default);
        for (number, (follower, stream)) in followers.iter().zip(&mut self.streams).enumerate() {
            stream.pending.extend(follower.take());
            stream.check_new(journals).map_err(|fault| broken(NAME, format!("follower {number} received {fault}")))?;
        }
        Ok(())
    }

    pub(super) fn check_final(&self, journals: &Journals) -> Result<(), InvariantViolation> {
        let head = journals.head();
        match self.streams.iter().enumerate().find(|(_, stream)| stream.reached != head) {
            Some((number, stream)) => {
                Err(broken("convergence", format!("follower {number} is at revision {} of {head}", stream.reached)))
            }
            None => Ok(()),
        }
    }

    /// At the end, the journal must contain every event that was sent. Otherwise a record was lost.
    pub(super) fn check_unmatched(&self) -> Result<(), InvariantViolation> {
        let mut left = self.streams.iter().enumerate().filter_map(|(number, stream)| Some((number, stream.pending.front()?)));
        match left.next() {
            Some((number, sent)) => Err(broken(NAME, format!("follower {number} received {sent:?}, which no journal contains"))),
            None => Ok(()),
        }
    }
}

impl Stream {
    fn check_new(&mut self, journals: &Journals) -> Result<(), String> {
        while let Some(next) = self.pending.front() {
            let (next, due) = (next.clone(), self.reached.next());
            match next {
                FollowedItem::Event { revision, .. } if revision != due => {
                    return Err(format!("revision {revision} instead of {due}"));
                }
                FollowedItem::Bookmark { revision } if revision != self.reached => {
                    return Err(format!("a bookmark at {revision} before revision {due}"));
                }
                // In a new epoch, nothing is reached yet.
                FollowedItem::Restarted { floor } if floor <= self.reached && self.reached > Revision::ZERO => {
                    return Err(format!("a refusal to continue after revision {}, although the floor is {floor}", self.reached));
                }
                FollowedItem::Restarted { floor } if floor > journals.state().floor() => return Ok(()),
                FollowedItem::Restarted { floor } => self.reached = floor,
                FollowedItem::Failed { problem } => return Err(problem),
                FollowedItem::Event { revision, kind, request } => {
                    // The event may come from a node that failed before any other had the record.
                    let Some(known) = journals.at(revision) else { return Ok(()) };
                    let record = &known.record;
                    if record.event.kind() != kind || record.request.as_str() != request {
                        return Err(format!("revision {revision} as {kind} of request {request}, but the record is {record:?}"));
                    }
                    self.reached = revision;
                }
                FollowedItem::Bookmark { revision } => {
                    if journals.at(revision).is_some_and(|known| known.record.closing.is_none()) {
                        return Err(format!("a bookmark at {revision}, which is within a decision"));
                    }
                }
            }
            self.pending.pop_front();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Sealed;

    use super::super::journals::tests::{journals_of, some_records};
    use super::*;

    fn event(sealed: &Sealed) -> FollowedItem {
        let record = &sealed.record;
        let (kind, request) = (record.event.kind().to_owned(), record.request.as_str().to_owned());
        FollowedItem::Event { revision: record.revision, kind, request }
    }

    fn bookmark(revision: Revision) -> FollowedItem {
        FollowedItem::Bookmark { revision }
    }

    fn stream_of(items: impl IntoIterator<Item = FollowedItem>) -> Stream {
        Stream { pending: items.into_iter().collect(), reached: Revision::ZERO }
    }

    #[test]
    fn stream_with_each_event_once_passes() {
        let records = some_records();
        let followed = records.iter().flat_map(|sealed| {
            let is_last = sealed.record.closing.is_some();
            [event(sealed)].into_iter().chain(is_last.then(|| bookmark(sealed.record.revision)))
        });
        let mut stream = stream_of(followed);
        assert_eq!(stream.check_new(&journals_of(&records)), Ok(()));
        let streams = Streams { streams: vec![stream] };
        assert_eq!(streams.check_final(&journals_of(&records)), Ok(()));
        assert_eq!(streams.check_unmatched(), Ok(()));
    }

    #[test]
    fn gaps_duplicates_and_wrong_events_are_reported() {
        let records = some_records();
        let journals = journals_of(&records);
        let found = |followed: &[FollowedItem]| stream_of(followed.iter().cloned()).check_new(&journals).unwrap_err();
        let (first, second) = (event(&records[0]), event(&records[1]));
        assert_eq!(found(std::slice::from_ref(&second)), "revision 2 instead of 1");
        assert_eq!(found(&[first.clone(), first.clone()]), "revision 1 instead of 2");
        assert_eq!(found(&[first.clone(), bookmark(Revision(2))]), "a bookmark at 2 before revision 2");
        let amid = records.iter().position(|sealed| sealed.record.closing.is_none()).unwrap();
        let upto_amid = records[..=amid].iter().map(event).chain([bookmark(records[amid].record.revision)]);
        assert!(found(&upto_amid.collect::<Vec<_>>()).ends_with("which is within a decision"));
        let FollowedItem::Event { revision, kind, .. } = first else { unreachable!("it is an event") };
        let another = FollowedItem::Event { revision, kind, request: "another".to_owned() };
        assert!(found(&[another]).contains("of request another, but the record is "));
        assert_eq!(found(&[FollowedItem::Failed { problem: "gone".to_owned() }]), "gone");
    }

    #[test]
    fn event_newer_than_the_journal_is_checked_later() {
        let records = some_records();
        let before = journals_of(&records[..records.len() - 1]);
        let mut streams = Streams { streams: vec![stream_of(records.iter().map(event))] };
        assert_eq!(streams.streams[0].check_new(&before), Ok(()));
        assert_eq!(streams.check_final(&before), Ok(()));
        let left = streams.check_unmatched().unwrap_err();
        assert!(left.detail.starts_with("follower 0 received ") && left.detail.ends_with("which no journal contains"), "{left}");
        assert_eq!(streams.check_final(&journals_of(&records)).unwrap_err().invariant, "convergence");
        assert_eq!(streams.streams[0].check_new(&journals_of(&records)), Ok(()));
        assert_eq!(streams.check_unmatched(), Ok(()));
    }
}
