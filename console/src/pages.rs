//! The pages and actions, one file for each kind of object.

pub(crate) mod account;
pub(crate) mod history;
mod sites;

use crate::routes::Area;

pub(crate) const AREAS: &[Area] = &[account::AREA, history::AREA, sites::AREA];
