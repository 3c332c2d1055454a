//! What the dry run of a deletion says about the backups that can no longer be restored afterwards.

use bursar_domain::{
    ArchiveId, Event, Record, State,
    archive::{self, Archive},
    mirror, repository,
};
use bursar_wire::{objects::NamedObject, page::Warning, repositories::DATA_LOST, sizes, wording::counted};

use crate::routes::unknown_copies::other_copies;

fn warning(code: &str, detail: String) -> Warning {
    Warning { code: code.to_owned(), detail }
}

/// `records` are those of the purge.
pub(super) fn of_purge(state: &State, id: ArchiveId, records: &[Record]) -> Vec<Warning> {
    let Some(archive) = state.archives().get(id) else { return Vec::new() };
    let mut warnings = other_copies(state, id, "is deleted, too");
    if archive.repository.is_some() && archive.status.is_stored() {
        warnings.push(warning("repository_deleted", format!("It has {}.", backups_in(state, archive))));
    }
    warnings.extend(mirror::all_of(state, archive).map(|mirror| mirror_warning(state, mirror, records)));
    let has_source = mirror::source_of(state, archive).is_some_and(|source| source.is_home_readable(state));
    if archive.is_mirror() && !has_source {
        let detail = "The source of this mirror cannot be read, so the mirror may be the last copy of the backups.";
        warnings.push(warning("last_copy", detail.to_owned()));
    }
    if let Some(live) = mirror::failback::successor(state, archive) {
        let detail = format!(
            "The backups that only this archive has are lost: it has {}, and its successor in {} has {}. \
             `bursar archive failback` keeps the backups of both.",
            contents(archive),
            NamedObject::of(state, live.destination.into()),
            contents(live),
        );
        warnings.push(warning(DATA_LOST, detail));
    }
    warnings
}

fn mirror_warning(state: &State, mirror: &Archive, records: &[Record]) -> Warning {
    let destination = NamedObject::of(state, mirror.destination.into());
    let policy = repository::RestorePolicy::of(state, mirror.destination);
    let last_point = repository::restorable_points(state, mirror).iter().filter_map(|kept| kept.end(policy)).max();
    let kept_until = records.iter().find_map(|record| match record.event {
        Event::Archive(archive::Event::Mirror { archive, event: mirror::Event::SourceDeleted { until } })
            if archive == mirror.id =>
        {
            last_point.max(Some(until))
        }
        _ => None,
    });
    match kept_until {
        Some(until) => warning(
            "mirror_kept",
            format!("Its mirror in {destination} keeps the backups by the periods of that destination. It stays until {until}."),
        ),
        None => warning(
            "mirror_deleted",
            format!("Its mirror in {destination} is deleted, too ({}).", sizes::display(mirror.size.bytes)),
        ),
    }
}

pub(super) fn of_held_trash(state: &State, id: ArchiveId) -> Option<Warning> {
    let (_, repository) = repository::find(state, id).filter(|(_, repository)| repository.trash.is_held)?;
    let began = repository.usage.deletions_began.map(|began| format!(" that began at {began}")).unwrap_or_default();
    let detail = format!(
        "The trash is held after a mass deletion{began}. It can have the only intact backups, also of the snapshots that are still \
         listed. Continue only if `restic check` passes, and no wanted snapshot is missing."
    );
    Some(warning("trash_held", detail))
}

/// For a command that lets the trash go: at once, or when its delay has passed.
pub(super) fn of_trash(state: &State, id: ArchiveId) -> Option<Warning> {
    let (archive, repository) = repository::find(state, id).filter(|(_, repository)| repository.usage.trash_bytes > 0)?;
    let lost =
        repository.usage.trash_snapshots.map_or_else(String::new, |count| format!(", among them {}", counted(count, "snapshot")));
    let snapshots = counted(repository.usage.snapshots, "snapshot");
    let points = counted(repository::restorable_points(state, archive).len() as u64, "restore point");
    Some(warning(
        DATA_LOST,
        format!(
            "When the trash is removed, its objects can no longer be restored{lost}. The repository keeps {snapshots} and {points}."
        ),
    ))
}

fn backups_in(state: &State, archive: &Archive) -> String {
    let usage = archive.repository.as_ref().map_or(repository::Usage::EMPTY, |repository| repository.usage);
    format!(
        "{}, {} and {} of trash",
        counted(usage.snapshots, "snapshot"),
        counted(repository::restorable_points(state, archive).len() as u64, "restore point"),
        sizes::display(usage.trash_bytes),
    )
}

fn contents(archive: &Archive) -> String {
    let count = match &archive.repository {
        Some(repository) => counted(repository.usage.snapshots, "snapshot"),
        None => counted(archive.size.objects, "object"),
    };
    format!("{count} ({})", sizes::display(archive.size.bytes))
}
