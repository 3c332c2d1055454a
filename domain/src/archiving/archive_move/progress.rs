//! The rules for the reports of servers on moves.

use crate::{
    Level, alert,
    archive::{self, CopyId, Damage, Generation, Policy},
    draft::Draft,
    hash::Hash,
    nouns::{MoveId, ObjectRef, ServerId},
    repository, store_point,
    text::Text,
};

use super::{Cleanup, End, Event, Failure, Move, Progress, Reason, Stage, end, row, rules::can_carry_damage};

/// What a target reports instead of the digest of its inventory if it lacks objects that the source has lost. The source cannot
/// know that: the target may have copied them in time.
pub fn digest_with_damage(digest: Hash) -> Hash {
    Hash::of(&[b"bursar archive digest with damage 1", &digest.0[..]].concat())
}

/// Ignores a report that is outdated, or comes from the wrong server.
pub(crate) fn record_progress(draft: &mut Draft<'_>, server: ServerId, id: MoveId, generation: Generation, progress: Progress) {
    let state = draft.state();
    let Some(row) = row(state, id).filter(|row| row.generation() == generation).cloned() else { return };
    if progress == Progress::Cleaned {
        if row.cleanup == Some(Cleanup::Requested) && row.leftover().server == server {
            draft.emit(Event::Cleaned { id, server }.into());
        }
        return;
    }
    if progress == Progress::Merged {
        if row.awaits_merge && row.cleanup == Some(Cleanup::Requested) && row.leftover().server == server {
            draft.emit(Event::Merged { id }.into());
        }
        return;
    }
    if row.is_from_former_epoch(state) {
        return;
    }
    let (is_source, is_target) = (row.route.from.server == server, row.route.to.server == server);
    match (row.stage, progress) {
        (Stage::Planned | Stage::Copying, Progress::Copied { bytes })
            if is_target && (row.stage == Stage::Planned || bytes != row.copied_bytes) =>
        {
            draft.emit(Event::Copying { id, bytes }.into());
        }
        (Stage::Planned | Stage::Copying, Progress::Verified { digest, size }) if is_target => {
            draft.emit(Event::Verified { id, destination: row.destination, digest, size }.into());
            alert::repository_changed(draft, row.archive);
        }
        (Stage::Verified { digest }, Progress::Confirmed { digest: confirmed }) if is_source => {
            if confirmed == digest {
                switch(draft, &row, None);
            } else if state.level() >= Level::SIXTH && digest_with_damage(confirmed) == digest {
                let archive = state.archives().get(row.archive).filter(|archive| can_carry_damage(state, archive));
                match archive.and_then(|archive| archive.damage.clone()).filter(|_| row.reason == Reason::Drain) {
                    None => end(draft, id, End::Failed(Failure::SourceDamaged)),
                    damage => switch(draft, &row, damage),
                }
            } else {
                end(draft, id, End::Failed(Failure::DigestMismatch));
            }
        }
        (_, Progress::Failed(failure)) if is_source || is_target => end(draft, id, End::Failed(failure)),
        _ => {}
    }
}

/// Ignores the error of a job that the move no longer has.
pub(crate) fn record_error(draft: &mut Draft<'_>, server: ServerId, id: MoveId, copy: CopyId, detail: Text) {
    let Some(row) = row(draft.state(), id).filter(|row| row.job_error.as_ref() != Some(&detail)) else { return };
    let worked_on = match row.stage {
        Stage::Planned | Stage::Copying => Some(row.route.to),
        Stage::Verified { .. } => Some(row.route.from),
        Stage::Switched | Stage::Cleaned | Stage::Ended(_) => (row.cleanup == Some(Cleanup::Requested)).then(|| row.leftover()),
    };
    if worked_on.is_some_and(|location| location.server == server && location.copy == copy) {
        let unmerged = row.awaits_merge.then_some(ObjectRef::from(row.archive));
        draft.emit(Event::JobFailed { id, detail: detail.clone() }.into());
        let is_unreported = |archive: &ObjectRef| {
            let alert = draft.state().alerts().find(&(alert::Kind::MergeFailed, *archive));
            alert.is_none_or(|alert| !alert.is_firing())
        };
        if let Some(archive) = unmerged.filter(is_unreported) {
            alert::raise_incident(draft, alert::Kind::MergeFailed, archive, alert::Reason::JobFailing, detail.as_str());
        }
    }
}

/// `damage` is what the new home takes over from the source. It keeps the leftover from being deleted.
fn switch(draft: &mut Draft<'_>, row: &Move, damage: Option<Damage>) {
    let Move { id, archive, destination, route, .. } = *row;
    // The target can have failed since it verified its copy.
    if !store_point::is_online(draft.state(), route.to.store_point) {
        return end(draft, id, End::Failed(Failure::TargetUnavailable));
    }
    let cleanup_at = draft.now().plus_ms(Policy::of(draft.state(), destination).cleanup_delay_ms());
    draft.emit(Event::Switched { id, archive, destination, home: route.to, cleanup_at }.into());
    if damage.is_some() {
        draft.emit(archive::Event::Checked { archive, damage }.into());
    }
    repository::reissue_terms(draft, archive);
    alert::archive_changed(draft, archive);
}
