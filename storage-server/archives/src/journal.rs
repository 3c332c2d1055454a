//! The journal of a copy: the file that has its [state](crate::state), with its history.
//!
//! It begins with a checkpoint, and changes are appended in batches. A batch counts only with its last line, which has the versions
//! before and after it. In a repository, the last `put` of a file has all its [periods](crate::state::Periods).
//!
//! ```text
//! bursar journal 1
//! put index.3f….100 70 <hash> 100-        the checkpoint
//! history
//! head <position> none
//! commit 0 7
//! put index.3f….100 70 <hash> 100-200     a client has deleted the object
//! head <position> none
//! commit 7 9
//! delete index.3f….100                    it has expired
//! horizon 200
//! commit 9 11
//! ```
//!
//! In the format `objects`, the first line and each `commit` end with the word `objects`, so that no single damaged line hides the format.
//!
//! A crash can tear only the last batch. An invalid line before that is damage, and the other lines are all that is left.

use crate::{
    record::{fact_of, line},
    record_file::{Contents, Tail},
    state::{Change, Fact, Format, Head, State},
};

const HEADER: &str = "bursar journal 1";
const OBJECTS_SUFFIX: &str = " objects";

/// The first line, or the last one of a batch.
fn frame_line(fact: &str, state: &State) -> String {
    line(&format!("{fact}{}", if state.has_object_journal() { OBJECTS_SUFFIX } else { "" }))
}

/// The fact of a [`frame_line`], and its format. `None` for any other line.
fn parse_frame(fact: &str) -> Option<(&str, Format)> {
    if !fact.starts_with(HEADER) && !fact.starts_with("commit ") {
        return None;
    }
    Some(fact.strip_suffix(OBJECTS_SUFFIX).map_or((fact, Format::Restic), |fact| (fact, Format::Objects)))
}

/// The versions before and after a batch.
fn parse_commit(fact: &str) -> Option<(u64, u64)> {
    let (before, after) = fact.strip_prefix("commit ")?.split_once(' ')?;
    Some((before.parse().ok()?, after.parse().ok()?))
}

/// The lines of a new file.
pub(crate) fn checkpoint(state: &State) -> impl Iterator<Item = String> {
    let facts = state.history().into_iter().flat_map(|history| history.facts());
    let history = [Fact::Reset].into_iter().chain(facts).chain([Fact::Head(state.head())]).map(Change::History);
    let changes = state.objects_as_changes().chain(state.seal.map(Change::Seal)).chain(state.removals_as_changes());
    let lines = changes.chain([Change::Latest(state.catalogue().latest)]).chain(history).map(|change| change.line());
    [frame_line(HEADER, state)].into_iter().chain(lines).chain([frame_line(&format!("commit 0 {}", state.version), state)])
}

/// The lines for changes that have led to this state.
pub(crate) fn batch(changes: &[Change], state: &State) -> String {
    let commit = frame_line(&format!("commit {} {}", state.version - changes.len() as u64, state.version), state);
    changes.iter().map(Change::line).chain([commit]).collect()
}

pub(crate) struct Parser {
    state: State,
    /// The changes since the last intact batch.
    pending: Vec<Change>,
    /// Whether the state comes from another file, and already has the current batch.
    is_skipping: bool,
    skipped_head: Head,
    /// Whether any line has shown that the file is a journal.
    is_journal: bool,
    has_checkpoint: bool,
    has_invalid_line: bool,
    /// The last version in a file that has an invalid line before its last batch.
    damaged_until: Option<u64>,
}

impl Default for Parser {
    fn default() -> Self {
        Self {
            state: State::with_history(Format::Restic),
            pending: Vec::new(),
            is_skipping: false,
            skipped_head: Head::UNKNOWN,
            is_journal: false,
            has_checkpoint: false,
            has_invalid_line: false,
            damaged_until: None,
        }
    }
}

impl Parser {
    /// Reads only the batches that follow a state, so damage before them does not matter.
    pub(crate) fn after(state: State) -> Self {
        Self { state, is_skipping: true, is_journal: true, has_checkpoint: true, ..Self::default() }
    }

    pub(crate) fn push(&mut self, line: &[u8]) {
        if self.is_skipping {
            self.skip(fact_of(line).unwrap_or_default());
        } else if fact_of(line).and_then(|fact| self.push_fact(fact)).is_none() {
            self.has_invalid_line = true;
        }
    }

    /// The version alone could also be that of other batches, which only this file has taken.
    fn skip(&mut self, fact: &str) {
        if let Some(Change::History(Fact::Head(head))) = Change::parse(fact) {
            self.skipped_head = head;
        } else if let Some((_, version)) = parse_frame(fact).and_then(|(fact, _)| parse_commit(fact)) {
            self.is_skipping = version != self.state.version || self.skipped_head != self.state.head();
        }
    }

    fn push_fact(&mut self, fact: &str) -> Option<()> {
        if let Some((fact, format)) = parse_frame(fact) {
            self.state.start_history(format);
            if fact != HEADER {
                let (before, after) = parse_commit(fact)?;
                self.commit(before, after);
            }
            self.is_journal = true;
        } else if self.has_checkpoint {
            self.pending.push(Change::parse(fact)?);
        } else {
            self.state.apply(&Change::parse(fact)?);
        }
        Some(())
    }

    fn commit(&mut self, before: u64, after: u64) {
        let is_next = self.has_checkpoint && before == self.state.version;
        if !self.has_invalid_line && (is_next || !self.has_checkpoint) {
            self.pending.drain(..).for_each(|change| self.state.apply(&change));
            self.state.version = after;
        } else if !is_next {
            self.has_invalid_line = true;
            self.damaged_until = Some(after);
        }
        self.has_checkpoint = true;
    }

    /// `end` is that of the file, if its last line is complete.
    pub(crate) fn finish(mut self, end: Option<Tail>) -> Contents {
        if !self.is_journal {
            return Contents::default();
        }
        let has_gaps = self.damaged_until.is_some() || !self.has_checkpoint || self.is_skipping;
        if has_gaps {
            self.pending.iter().for_each(|change| self.state.apply(change));
            // No position describes what is left. The restore points must still keep their objects.
            let points = self.state.restore_points().into_iter().map(Fact::Point);
            for fact in [Fact::Reset].into_iter().chain(points) {
                self.state.apply(&Change::History(fact));
            }
            self.state.version = self.damaged_until.unwrap_or(0);
        }
        let is_whole = end.is_some() && !has_gaps && !self.has_invalid_line && self.pending.is_empty();
        Contents { tail: end.filter(|end| is_whole && end.is_compact(&self.state)), state: self.state, is_whole, has_gaps }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Timestamp;
    use bursar_protocol::ObjectKey;

    use super::*;
    use crate::state::{Entry, Periods, Position, Stored};

    fn checkpoint(state: &State) -> String {
        super::checkpoint(state).collect()
    }

    /// With a checkpoint and three batches, and the state after each.
    fn a_journal() -> (String, Vec<String>) {
        let mut state = State::with_history(Format::Restic);
        let mut text = checkpoint(&state);
        let mut states = vec![checkpoint(&state)];
        for number in 1..=3 {
            let file = Stored { key: ObjectKey::CONFIG, arrived: Timestamp(number), deleted: None };
            let head = Head { position: Some(Position { run: 1, number, chain: number }), partial: None };
            let put = Change::Object(file.name(), Entry::without_hash(number), Periods::of_name(file));
            let changes = [put, Change::History(Fact::Head(head))];
            changes.iter().for_each(|change| state.apply(change));
            text += &batch(&changes, &state);
            states.push(checkpoint(&state));
        }
        (text, states)
    }

    fn parse(text: &[u8]) -> Contents {
        let mut parser = Parser::default();
        let mut lines = text.split(|byte| *byte == b'\n');
        let rest = lines.next_back().unwrap_or_default();
        lines.for_each(|line| parser.push(line));
        parser.finish(rest.is_empty().then(Tail::default))
    }

    #[test]
    fn torn_batch_has_no_effect() {
        let (text, states) = a_journal();
        for length in states[0].len()..=text.len() {
            let contents = parse(&text.as_bytes()[..length]);
            assert!(states.contains(&checkpoint(&contents.state)) && !contents.has_gaps, "{length}");
            let is_at_commit =
                text[..length].ends_with('\n') && text[..length].lines().next_back().is_some_and(|it| it.contains("commit"));
            assert_eq!(contents.tail.is_some(), is_at_commit, "{length}");
        }
    }

    #[test]
    fn only_a_state_of_the_same_history_is_continued() {
        let (text, states) = a_journal();
        let continued = |state| {
            let mut parser = Parser::after(state);
            text.lines().for_each(|line| parser.push(line.as_bytes()));
            parser.finish(None)
        };
        let earlier = parse(states[1].as_bytes()).state;
        let mut other = State::with_history(Format::Restic);
        other.version = earlier.version;

        assert_eq!(checkpoint(&continued(earlier).state), states[3]);
        assert!(continued(other).has_gaps);
    }

    #[test]
    fn any_damaged_line_leaves_the_format_objects_known() {
        let mut state = State::with_history(Format::Objects);
        state.apply(&Change::Put("config.2024".parse().expect("a name"), Entry::without_hash(1)));
        let text = checkpoint(&state);
        assert!(parse(text.as_bytes()).state == state);
        for offset in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[offset] = b'#';
            let found = parse(&bytes).state;
            assert!(found.has_object_journal() && found.catalogue().len() == 0, "{offset}");
        }
    }

    #[test]
    fn invalid_line_before_the_last_batch_is_damage() {
        let (text, _) = a_journal();
        let last_batch = text.rfind("put ").expect("a put") - 10;
        for offset in 0..last_batch {
            let mut bytes = text.clone().into_bytes();
            bytes[offset] = b'#';
            let contents = parse(&bytes);
            assert!(contents.has_gaps && contents.tail.is_none(), "{offset}");
            assert!(contents.state.len() >= 2 && contents.state.head() == Head::UNKNOWN, "{offset}");
        }
    }
}
