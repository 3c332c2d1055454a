//! The parts that pages are made of, and their HTML.
//!
//! A [`Page`] has [`Section`]s, a section has [`Table`]s, [`Facts`] and charts, and those have [`Cell`]s. They are data until the
//! page is rendered. So one table gives both HTML and CSV, and links and buttons appear only if the user can use them.

mod cell;
mod chart;
pub(crate) mod frame;
pub(crate) mod map;
mod navigation;
mod page;
mod table;
mod text;

pub(crate) use bursar_wire::{
    numbers::with_separators as display_number,
    wording::{counted_with_separators as count, with_capital},
};
pub(crate) use cell::{Button, Cell, Tone};
pub(crate) use chart::{Bar, Columns, Trend, strip};
pub(crate) use page::{Facts, Page, Row, Section};
pub(crate) use table::{Table, TableBuilder};
pub(crate) use text::{capitalized, copyable, display_time, notice, parse_time, problem, prose, secret, sentence, zone};
