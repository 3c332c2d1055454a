//! What one copy tells another about its objects: lines of its [journal](crate::journal), followed by two kinds of its own.
//!
//! ```text
//! damaged NAME
//! offer <format> <includes caller> <visible digest> <whole digest>
//! ```
//!
//! A whole offer has the line `history`. Any other has only the objects that have changed, and `delete` for those that are gone.

use std::collections::BTreeSet;

use bursar_domain::{Hash, repository::LOCKS_MAX};
use bursar_protocol::{OBJECT_BYTES_MAX, ObjectKey, ObjectName};

use super::Summary;
use crate::{
    ClientError,
    channel::malformed,
    record::{fact_of, line},
    state::{Change, Changed, Fact, Format, Head, History, MIRRORED_OBJECTS_MAX, Object, State, removal},
};

/// No real history reaches it, and later positions cannot overflow.
const NUMBER_MAX: u64 = u64::MAX / 2;

pub(super) struct Offer {
    pub(super) summary: Summary,
    pub(super) is_whole: bool,
    pub(super) state: State,
    /// The objects that have left the peer, unless the offer is whole.
    pub(super) gone: Vec<ObjectName>,
    /// All damaged objects of the peer.
    pub(super) damaged: BTreeSet<ObjectName>,
}

/// The state of the copy that makes an offer.
pub(super) struct OfferingCopy<'h> {
    pub(super) state: &'h State,
    pub(super) damaged: BTreeSet<ObjectName>,
}

impl OfferingCopy<'_> {
    pub(super) fn changes(&self, caller: Head, wants_whole: bool) -> Vec<u8> {
        let state = self.state;
        let position = caller.position.filter(|_| !wants_whole);
        let recent = position.and_then(|position| state.history()?.changed_since(position));
        let mut text = String::new();
        let mut add = |change: Change| text.push_str(&change.line());
        let has_recent_removals = recent.is_some() && state.keeps_removals();
        if let Some((position, recent)) = position.zip(recent) {
            recent.into_iter().flat_map(|changed| self.describe(changed)).for_each(&mut add);
            let facts = state.history().into_iter().flat_map(|history| history.facts_after(position.number));
            facts.map(Change::History).for_each(&mut add);
        } else {
            self.shared_objects().for_each(&mut add);
            add(Change::History(Fact::Reset));
            state.history().into_iter().flat_map(History::facts).map(Change::History).for_each(&mut add);
        }
        if !has_recent_removals {
            state.removals_as_changes().for_each(&mut add);
        }
        self.finish(text, caller)
    }

    fn shared_objects(&self) -> impl Iterator<Item = Change> {
        let state = self.state;
        let uploads = state.catalogue().all().filter(|object| object.is_shared()).map(Object::as_change);
        let objects = state.others().filter(|_| state.has_object_journal());
        uploads.chain(objects.map(|(name, entry)| Change::Put(name.clone(), entry)))
    }

    /// What has become of an object.
    fn describe(&self, changed: Changed) -> Vec<Change> {
        let state = self.state;
        match changed {
            Changed::Upload(upload) => {
                let object = state.catalogue().counterpart(upload);
                let mut changes = vec![object.map_or_else(|| Change::Delete(upload.name()), Object::as_change)];
                if state.has_given_up(upload) {
                    changes.push(Change::History(Fact::GivenUp(upload)));
                }
                changes
            }
            Changed::Object(name) => match state.get(&name) {
                Some(entry) => vec![Change::Put(name, entry)],
                None => vec![Change::Delete(name)],
            },
            Changed::Removal(removal) => Vec::from_iter(self.removal_record(removal)),
        }
    }

    /// `None` unless the copy has it.
    fn removal_record(&self, removal: Hash) -> Option<Change> {
        Some(Change::Removal(removal, *self.state.removals.as_ref()?.get(&removal)?))
    }

    /// The objects with these names, one intact object for each of these hashes, and the removals of those that are wanted.
    pub(super) fn with_names_or_hashes(&self, wanted: &[(ObjectName, Option<Hash>)]) -> Vec<u8> {
        let names: BTreeSet<_> = wanted.iter().map(|(name, _)| name).collect();
        let mut hashes: BTreeSet<_> = wanted.iter().filter_map(|(_, hash)| *hash).collect();
        let mut text = String::new();
        for (name, entry) in self.state.others() {
            let has_contents = !self.damaged.contains(name) && entry.hash.is_some_and(|hash| hashes.remove(&hash));
            if has_contents || names.contains(name) {
                text += &Change::Put(name.clone(), entry).line();
            }
        }
        let removals = wanted.iter().filter_map(|(name, hash)| self.removal_record(removal(name, (*hash)?)));
        text.extend(removals.map(|change| change.line()));
        self.finish(text, Head::UNKNOWN)
    }

    /// Spare files are included, because they can repair an object.
    pub(super) fn with_keys(&self, keys: &[ObjectKey]) -> Vec<u8> {
        let objects = keys.iter().flat_map(|key| self.state.catalogue().with_key(*key)).filter(|object| !object.file.is_lock());
        let given_up = self.state.history().into_iter().flat_map(|history| &history.given_up);
        let facts = given_up.filter(|upload| keys.contains(&upload.key)).map(|upload| Change::History(Fact::GivenUp(*upload)));
        self.finish(objects.map(Object::as_change).chain(facts).map(|change| change.line()).collect(), Head::UNKNOWN)
    }

    fn finish(&self, mut text: String, caller: Head) -> Vec<u8> {
        let state = self.state;
        let locals = state.local_objects().map(|(name, entry)| Change::Put(name, entry));
        let ends = [Change::Latest(state.catalogue().latest), Change::History(Fact::Head(state.head()))];
        text.extend(locals.chain(ends).map(|change| change.line()));
        text.extend(self.damaged.iter().map(|name| line(&format!("damaged {name}"))));
        let Summary { format, includes_caller, visible_digest, whole_digest, .. } = Summary::of(state, caller);
        let format = format.name();
        (text + &line(&format!("offer {format} {includes_caller} {visible_digest} {whole_digest}"))).into_bytes()
    }
}

impl Offer {
    pub(super) fn parse(text: &[u8]) -> Result<Self, ClientError> {
        Self::try_parse(text).ok_or_else(|| malformed("expected an offer of objects").into())
    }

    fn try_parse(text: &[u8]) -> Option<Self> {
        let mut facts = text.strip_suffix(b"\n")?.split(|byte| *byte == b'\n').map(fact_of);
        let ["offer", format, includes_caller, visible_digest, whole_digest] =
            facts.next_back()??.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let format = [Format::Restic, Format::Objects].into_iter().find(|known| known.name() == format)?;
        let summary = Summary {
            format,
            head: Head::UNKNOWN,
            includes_caller: includes_caller.parse().ok()?,
            visible_digest: visible_digest.parse().ok()?,
            whole_digest: whole_digest.parse().ok()?,
        };
        let mut offer =
            Self { summary, is_whole: false, state: State::with_history(format), gone: Vec::new(), damaged: BTreeSet::new() };
        for fact in facts {
            offer.push(fact?)?;
        }
        offer.summary.head = offer.state.head();
        Some(offer)
    }

    fn push(&mut self, fact: &str) -> Option<()> {
        if let Some(name) = fact.strip_prefix("damaged ") {
            self.damaged.insert(name.parse().ok()?);
            return Some(());
        }
        match Change::parse(fact)? {
            Change::Object(_, entry, _) | Change::Put(_, entry) if entry.hash.is_some() && entry.size > OBJECT_BYTES_MAX => {
                return None;
            }
            Change::History(Fact::Head(head)) if head.position.is_some_and(|it| it.number > NUMBER_MAX) => return None,
            Change::Delete(name) => self.gone.push(name),
            Change::History(Fact::Reset) => self.is_whole = true,
            change => self.state.apply(&change),
        }
        (self.state.len() as u64 <= MIRRORED_OBJECTS_MAX + LOCKS_MAX).then_some(())
    }

    pub(super) fn history(&self) -> &History {
        self.state.history().expect("it was parsed with one")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{Entry, Position};

    fn is_accepted(change: Change) -> bool {
        let summary = line(&format!("offer {} false {} {}", Format::Objects.name(), Hash::ZERO, Hash::ZERO));
        Offer::try_parse((change.line() + &summary).as_bytes()).is_some()
    }

    #[test]
    fn offer_beyond_a_limit_is_refused() {
        let put = |size| Change::Put("name".parse().expect("a valid name"), Entry { size, hash: Some(Hash::of(b"contents")) });
        assert!(is_accepted(put(OBJECT_BYTES_MAX)));
        assert!(!is_accepted(put(OBJECT_BYTES_MAX + 1)));

        let head = |number| Head { position: Some(Position { run: 1, number, chain: 1 }), partial: None };
        assert!(is_accepted(Change::History(Fact::Head(head(NUMBER_MAX)))));
        assert!(!is_accepted(Change::History(Fact::Head(head(NUMBER_MAX + 1)))));
    }
}
