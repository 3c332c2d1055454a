//! Plans the leader's commands for mirrors. It visits all mirrored archives, in memory.

use std::collections::BTreeSet;

use crate::{
    archive::{self, ADVANCED_MAX, Archive},
    destination::Destination,
    mirror::{self, Command, Findings},
    nouns::{ArchiveId, DestinationId, StorePointId},
    state::State,
    time::Timestamp,
};

use super::{capacity, placement::Candidates};

const BATCH_MAX: usize = ADVANCED_MAX as usize;
/// A plan visits all archives, so it has several batches.
const PLANNED_MAX: usize = 10 * BATCH_MAX;

/// Whether an alert about mirrors must be resolved, even if no archive is left.
pub(super) fn has_findings(state: &State) -> bool {
    state.destinations().iter().any(|row| row.mirroring.findings != Findings::default())
}

pub(super) fn plan(state: &State, now: Timestamp) -> Vec<Command> {
    let lost = archive::with_mirroring(state).filter_map(|row| mirror::source_of(state, row));
    let lost: BTreeSet<_> = lost.filter(|source| mirror::awaits_promotion(state, source)).map(|row| row.destination).collect();
    let returned: BTreeSet<_> = mirror::failback::awaited(state).map(|row| row.destination).collect();
    let (mut commands, mut placed) = (Vec::new(), Vec::new());
    for destination in state.destinations().iter() {
        let findings = Findings {
            is_late: is_late(state, destination, now),
            awaits_promotion: lost.contains(&destination.id),
            awaits_failback: returned.contains(&destination.id),
        };
        if findings != destination.mirroring.findings {
            commands.push(Command::Record { destination: destination.id, findings });
        }
        placed.extend(placements(state, destination).take(PLANNED_MAX - placed.len()));
    }
    // A source has nothing of its own before its first link.
    let with_source = archive::with_mirroring(state)
        .flat_map(|row| [Some(row), mirror::source_of(state, row).filter(|source| source.link.is_none())].into_iter().flatten());
    let due = with_source.filter(|row| mirror::is_due_for_review(state, row, now)).map(|row| row.id);
    let due = Vec::from_iter(due.take(PLANNED_MAX).collect::<BTreeSet<_>>());
    commands.extend(due.chunks(BATCH_MAX).map(|archives| Command::Review { archives: archives.to_vec(), at: now }));
    commands.extend(placed.chunks(BATCH_MAX).map(|mirrors| Command::Place { mirrors: mirrors.to_vec() }));
    commands
}

/// The largest of each store point first.
fn archives(state: &State, destination: DestinationId) -> impl Iterator<Item = &Archive> {
    capacity::store_points(state, destination).flat_map(|row| archive::on_store_point(state, row.id).rev())
}

fn is_late(state: &State, destination: &Destination, now: Timestamp) -> bool {
    destination.mirroring.settings.is_some_and(|settings| {
        let mut mirrored = archives(state, destination.id).filter_map(|row| mirror::health(state, row));
        mirrored.any(|health| health.lag_ms(now) >= u64::from(settings.lag_limit_seconds) * 1_000)
    })
}

fn placements<'s>(state: &'s State, destination: &Destination) -> impl Iterator<Item = (ArchiveId, StorePointId)> + use<'s> {
    let id = destination.id;
    destination.mirroring.settings.into_iter().flat_map(move |settings| {
        let mut candidates = None;
        archives(state, id).filter(|row| mirror::needs_mirror(state, row).is_some()).filter_map(move |row| {
            let candidates = candidates.get_or_insert_with(|| Candidates::of(state, settings.target));
            Some((row.id, candidates.take(row.size.bytes)?))
        })
    })
}
