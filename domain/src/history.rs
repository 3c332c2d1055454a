//! The history as people read it: names in texts, routine events, former values, and what the journal is indexed by.

mod former;
pub mod index;
pub mod label;
mod routine;
pub mod wording;
