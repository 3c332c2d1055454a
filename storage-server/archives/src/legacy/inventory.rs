//! The inventory of a copy without a [journal](crate::journal): the file that has its [state](crate::state). Without it, a file
//! that has vanished would look like a deleted object.
//!
//! It has one line for each fact, after a checksum of that line. Changes are appended.
//!
//! ```text
//! bursar inventory 1
//! put notes.txt 16 <hash>
//! version 7
//! put photo.jpg 2210334 <hash>
//! delete notes.txt
//! seal 1-52
//! ```
//!
//! Reading stops at the first invalid line, so a torn or damaged file yields an earlier state.

use crate::{
    record::{fact_of, line},
    record_file::{Contents, Tail},
    state::{Change, State},
};

const FORMAT: &str = "bursar inventory 1";

/// The lines of a new file.
pub(crate) fn lines_of(state: &State) -> impl Iterator<Item = String> {
    let changes = state.objects_as_changes().chain(state.seal.map(Change::Seal)).chain(state.removals_as_changes());
    [line(FORMAT)].into_iter().chain(changes.map(|change| change.line())).chain([line(&format!("version {}", state.version))])
}

#[derive(Default)]
pub(crate) struct Parser {
    state: State,
    /// Whether the first line is that of an inventory.
    pub(crate) has_begun: bool,
    has_version: bool,
    has_invalid_line: bool,
}

impl Parser {
    pub(crate) fn push(&mut self, line: &[u8]) {
        self.has_invalid_line = self.has_invalid_line || self.push_valid(line).is_none();
    }

    fn push_valid(&mut self, line: &[u8]) -> Option<()> {
        let fact = fact_of(line).filter(|fact| self.has_begun != (*fact == FORMAT))?;
        if let Some(version) = fact.strip_prefix("version ") {
            (self.state.version, self.has_version) = (version.parse().ok()?, true);
        } else if self.has_begun {
            self.state.apply(&Change::parse(fact)?);
        }
        self.has_begun = true;
        Some(())
    }

    /// `end` is that of the file, if its last line is complete.
    pub(crate) fn finish(mut self, end: Option<Tail>) -> Contents {
        if !self.has_version {
            self.state.version = 0;
        }
        let is_whole = end.is_some() && self.has_version && !self.has_invalid_line;
        let tail = end.filter(|end| is_whole && end.is_compact(&self.state));
        Contents { state: self.state, tail, is_whole, has_gaps: false }
    }
}
