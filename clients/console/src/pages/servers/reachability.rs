//! The reachability matrix of a server: which ports answer between it and its neighbours, in both directions.

use std::collections::BTreeSet;

use bursar_wire::{
    objects::NamedObject,
    servers::{PathState, Paths, PortRole, Reachability},
};

use crate::{
    context::Context,
    error::Result,
    pages::storage::with_reason,
    view::{Cell, Section, Table, Tone, capitalized},
};

/// The rows on the page. An export has all.
const ROWS_MAX: usize = 50;

/// The probes from one machine to the ports of another.
struct Direction<'m> {
    to: &'m NamedObject,
    paths: &'m Paths,
}

/// Probe results exist only for the present and with a quorum.
pub(super) async fn section(context: &Context, server: u64) -> Result<Option<Section>> {
    if context.is_read_only() {
        return Ok(None);
    }
    let matrix: Reachability = context.read(format!("servers/{server}/reachability")).await?;
    let section = Section::new("reachability", "Reachability");
    if let Some(reason) = &matrix.observed_absent {
        return Ok(Some(section.text(Cell::muted(with_reason("No probe results", reason)))));
    }
    let mut rows = directions(&matrix);
    let is_cut = rows.len() > ROWS_MAX && context.exported_section().is_none();
    if is_cut {
        rows.sort_by_key(|row| !row.is_blocked());
        rows.truncate(ROWS_MAX);
    }
    let limit = is_cut.then(|| Cell::muted(format!("The first {ROWS_MAX} rows, blocked ones first. The export has all.")));
    Ok(Some(section.text(limit).table(table(&rows))))
}

fn directions(matrix: &Reachability) -> Vec<Direction<'_>> {
    let pairs = matrix.neighbours.iter().map(|neighbour| {
        [
            Direction { to: &neighbour.object, paths: &neighbour.outbound },
            Direction { to: &matrix.server, paths: &neighbour.inbound },
        ]
    });
    pairs.flatten().collect()
}

fn table(rows: &[Direction<'_>]) -> Table {
    let mut table = Table::of(rows, Direction::key).column("From", |row| &row.paths.tried_by).column("To", |row| row.to);
    for role in PortRole::ALL {
        table = table.column(&format!("{} port", capitalized(role.as_str())), |row| row.result(role));
    }
    if rows.iter().any(|row| !row.notes().is_empty()) {
        table = table.column("Notes", Direction::notes).wraps();
    }
    table.into()
}

impl Direction<'_> {
    fn key(&self) -> String {
        let (from, to) = (&self.paths.tried_by, self.to);
        format!("{}-{}-{}-{}", from.kind, from.id, to.kind, to.id)
    }

    fn is_blocked(&self) -> bool {
        PortRole::ALL.into_iter().any(|role| self.paths.of_role(role).state.is_blocked())
    }

    fn result(&self, role: PortRole) -> Cell {
        let path = self.paths.of_role(role);
        match path.state {
            PathState::Reached if self.paths.outdated.is_some() => Cell::status(Tone::Neutral, "Was reached"),
            state => path_state(state).and(path.port.filter(|_| state.is_blocked()).map(|port| Cell::muted(port.to_string()))),
        }
    }

    fn notes(&self) -> Cell {
        let paths = PortRole::ALL.into_iter().map(|role| self.paths.of_role(role));
        let details = paths.filter(|path| path.state != PathState::NoSuchPort).filter_map(|path| path.detail.as_ref());
        let notes: BTreeSet<_> = details.chain(&self.paths.outdated).collect();
        Cell::lines(notes.into_iter().map(Cell::muted))
    }
}

pub(super) fn path_state(state: PathState) -> Cell {
    match state {
        PathState::Reached => Cell::status(Tone::Good, "Reached"),
        PathState::Refused => Cell::status(Tone::Bad, "Refused"),
        PathState::TimedOut => Cell::status(Tone::Bad, "Timed out"),
        PathState::Failed => Cell::status(Tone::Bad, "Failed"),
        PathState::Unheard => Cell::status(Tone::Offline, "No heartbeats"),
        PathState::NotTried => Cell::status(Tone::Neutral, "Not probed"),
        PathState::NoSuchPort => Cell::default(),
    }
}
