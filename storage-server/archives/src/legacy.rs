//! The formats and routines of feature levels 1 to 6, in which a copy has an inventory instead of a journal.
//!
//! Without a history, each routine must guess why two copies differ. A [sync](crate::sync) replaces all of them. They remain because
//! a cluster stays at its level until all servers are upgraded, and because an old disk can be attached at any time.
//!
//! | module | what |
//! |---|---|
//! | `inventory` | the file with the records of a copy |
//! | `copy` | a move |
//! | `merge` | the merge of a former home |
//! | `leftover` | a repair from the leftover of a move |
//! | `mirror` | a pass, a rebuild and a repair between a source and its mirror |
//! | `replacement` | which object repairs which |

pub(crate) mod copy;
pub(crate) mod inventory;
pub(crate) mod leftover;
pub(crate) mod merge;
pub(crate) mod mirror;
mod replacement;
