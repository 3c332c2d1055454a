//! What the trash of a repository and that of its [mirror](crate::mirror) take over from each other.

use crate::{archive::Archive, ids::RepositoryName, mirror, nouns::ArchiveId, state::State, time::Timestamp};

use super::{Batch, Loss, Repository, find};

fn change(state: &mut State, id: ArchiveId, change: impl FnOnce(&mut Repository)) {
    state.tables.change_archive(id, |row| {
        if let Some(repository) = &mut row.repository {
            change(repository);
        }
    });
}

fn of_source<'s>(state: &'s State, mirror: &Archive) -> Option<&'s Repository> {
    mirror::source_of(state, mirror)?.repository.as_deref()
}

/// Notes what has left the source's trash while the mirror was behind. Call it before the mirror counts as caught up.
pub(crate) fn note_gap(state: &mut State, id: ArchiveId) {
    let Some((row, own)) = find(state, id) else { return };
    let Some((mirror, source)) = row.as_mirror.as_deref().zip(of_source(state, row)) else { return };
    let earliest = source.trash.earliest_time();
    let has_gap = !mirror.is_complete || mirror.behind_since.is_some_and(|since| since <= earliest);
    if has_gap && earliest > own.trash.earliest_time() {
        change(state, id, |own| own.trash.complete_from = Some(earliest));
    }
}

/// Gives the losses of both copies to the one that serves the device next. A lagging mirror can lack the repair of the index.
fn inherit_loss(state: &mut State, heir: ArchiveId, mirror: ArchiveId) {
    let Some((row, own)) = find(state, mirror) else { return };
    let behind_since = row.as_mirror.as_ref().and_then(|mirror| mirror.behind_since);
    let mut of_source = of_source(state, row).and_then(|source| source.loss);
    if let Some((loss, since)) = of_source.as_mut().zip(behind_since) {
        loss.needs_index_repair |= since <= loss.until;
    }
    let mut of_mirror = own.loss;
    // A mirror that has caught up since its loss has the index of its source. The later time replaces the record of its server.
    if let Some(loss) = of_mirror.as_mut().filter(|loss| behind_since.is_none() && own.usage.last_snapshot > Some(loss.until)) {
        *loss = Loss { until: loss.until.plus_ms(1), needs_index_repair: false };
    }
    let both = || of_source.into_iter().chain(of_mirror);
    let needs_index_repair = both().any(|loss| loss.needs_index_repair);
    let Some(until) = both().map(|loss| loss.until).max() else { return };
    change(state, heir, |heir| heir.loss = Some(Loss { until, needs_index_repair }));
}

/// A rebuilt home has only the history that its mirror has.
pub(crate) fn rebuild_from(state: &mut State, id: ArchiveId, mirror: ArchiveId) {
    note_gap(state, mirror);
    inherit_loss(state, id, mirror);
    let Some((_, of_mirror)) = find(state, mirror) else { return };
    let earliest = of_mirror.trash.earliest_time();
    let kept = of_mirror.restore_points.kept.clone();
    change(state, id, |own| {
        if earliest > own.trash.earliest_time() {
            own.trash.complete_from = Some(earliest);
        }
        let is_point = |time| kept.points.iter().any(|kept| kept.point.at == time);
        own.rollback = own.rollback.filter(|rollback| rollback.to >= earliest || is_point(rollback.to));
        own.restore_points.kept = kept;
    });
}

/// A mirror that takes over gets the quota and the decisions about deletions from its source. Only the source has kept its trash
/// from expiring until now, so the delay starts again.
pub(crate) fn take_over(state: &mut State, id: ArchiveId, now: Timestamp) {
    note_gap(state, id);
    inherit_loss(state, id, id);
    let Some((row, own)) = find(state, id) else { return };
    let batch = Batch::new(state, row, own.trash.last_deletion(), now);
    let inherited = of_source(state, row).map(|source| (source.quota, source.trash.is_held, source.trash.accepted_until));
    change(state, id, |own| {
        own.trash.restart(batch);
        if let Some(inherited) = inherited {
            (own.quota, own.trash.is_held, own.trash.accepted_until) = inherited;
        }
    });
}

/// The reverse of [`take_over`]. Call it when the archive is a mirror again.
pub(crate) fn hand_back(state: &mut State, id: ArchiveId, source: ArchiveId) {
    rebuild_from(state, source, id);
    let Some((row, own)) = find(state, id) else { return };
    let name = RepositoryName::of_mirror(row.guid);
    let own = own.clone();
    change(state, source, |source| {
        source.quota = own.quota;
        source.trash.is_held |= own.trash.is_held;
        source.trash.accepted_until = source.trash.accepted_until.max(own.trash.accepted_until);
    });
    change(state, id, |own| {
        own.name = name;
        own.quota = None;
        own.trash.is_held = false;
        own.awaits_credential = false;
        own.awaits_backup = false;
    });
}
