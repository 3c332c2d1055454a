//! The survey of a recovery as text for operators.

use std::fmt;

use bursar_domain::{Cursor, text::escape_control};

use super::Survey;

/// The maximum number of storage servers with an unknown position that are listed.
const LISTED_MAX: usize = 10;

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, state, committed, last_entry, others, servers } = self;
        let head = state.cursor();
        writeln!(f, "survivor         {node}")?;
        writeln!(f, "log              term {}, index {}", last_entry.term, last_entry.index)?;
        writeln!(f, "revision         {head}, written at {}", state.time())?;
        if *committed < head.revision {
            writeln!(f, "unconfirmed      the events after revision {committed} are kept, but were perhaps never acknowledged")?;
        }
        for (other, runs) in others {
            writeln!(
                f,
                "to be removed    {other}, which {}",
                if *runs { "STILL RUNS: stop it first" } else { "does not answer" }
            )?;
        }
        let unknown: Vec<_> = servers.iter().filter_map(|server| server.position.as_ref().err()).collect();
        writeln!(f, "storage servers  {} of {} answered", servers.len() - unknown.len(), servers.len())?;
        for reason in unknown.iter().take(LISTED_MAX) {
            writeln!(f, "                 {}", escape_control(reason))?;
        }
        let confirmed = Cursor { revision: *committed, ..head };
        let Some((reached, server)) = self.furthest().filter(|(reached, _)| *reached > confirmed) else {
            return writeln!(f, "missing          none that a storage server has reported; other nodes may have later events");
        };
        let lost = match reached.revision.0.saturating_sub(head.revision.0) {
            _ if reached.epoch != head.epoch => "a later epoch".to_owned(),
            0 => "none, unless another leader has replaced the unconfirmed events".to_owned(),
            1 => "at least 1 event".to_owned(),
            count => format!("at least {count} events"),
        };
        let name = state.name_of(server.into()).unwrap_or_default();
        writeln!(f, "missing          {lost}: storage server {name} has read up to {reached}")
    }
}
