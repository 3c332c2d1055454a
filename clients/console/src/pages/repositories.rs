//! What the page of an archive shows and offers if it is a restic repository.

pub(super) mod credentials;
mod device_files;
pub(super) mod restore_points;
pub(super) mod settings;

use bursar_domain::Permission;
use bursar_wire::{archives::Archive, repositories::Repository, sizes};
use hyper::Method;
use serde_json::Value;

use super::archives::{LIST, read};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::{Action, Area},
    view::{Cell, Facts, Section, Tone, count, parse_time},
};

pub(super) const AREA: Area = Area {
    routes: &[],
    actions: &[
        &credentials::ADD_DEVICE,
        &credentials::ISSUE,
        &credentials::RESTORE,
        &credentials::REVOKE,
        &credentials::RESUME,
        &SET_QUOTA,
        &ROLL_BACK,
        &ACCEPT_DELETIONS,
        &ACCEPT_LOSS,
        &EMPTY_TRASH,
        &PURGE_WITHOUT_DELAY,
        &settings::EDIT_DESTINATION,
        &settings::EDIT_RESTORE_POINTS,
        &settings::EDIT_LOCK,
        &settings::EDIT_GROUP,
    ],
};

const SET_QUOTA: Action = Action::new("set-archive-quota", "Set quota", |context| Box::pin(set_quota(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("set_archive_quota", "archive quota")]);
const ROLL_BACK: Action = Action::new("roll-back-archive", "Roll back", |context| Box::pin(roll_back(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("roll_back_archive", "archive rollback")]);
const ACCEPT_DELETIONS: Action =
    Action::new("accept-deletions", "Accept deletions", |context| Box::pin(accept_deletions(context)))
        .needs(Permission::ArchivePurge)
        .covers(&[("accept_deletions", "archive accept-deletions")]);
const ACCEPT_LOSS: Action = Action::new("accept-loss", "Accept loss", |context| Box::pin(accept_loss(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("accept_loss", "archive accept-loss")]);
const EMPTY_TRASH: Action = Action::new("empty-trash", "Empty trash", |context| Box::pin(empty_trash(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("empty_trash", "archive empty-trash")]);
pub(super) const PURGE_WITHOUT_DELAY: Action =
    Action::new("purge-archive-without-delay", "Purge without delay", |context| Box::pin(purge_without_delay(context)))
        .needs(Permission::ArchivePurge)
        .covers(&[("purge_archive_without_delay", "archive purge")]);

pub(super) fn section(archive: &Archive) -> Option<Section> {
    let (id, repository) = (archive.id, archive.repository.as_ref()?);
    let origin = repository.quota_inherited.then(|| Cell::muted("from the device group"));
    let expiry = repository.trash_expires_at.as_deref().map(|time| Cell::muted("expires from").and(Cell::time(time)));
    let facts = Facts::new()
        .fact("Last backup", last_backup(archive))
        .fact("Snapshots", count(repository.snapshots, "snapshot"))
        .fact("Used", Cell::size(repository.used_bytes))
        .fact("Quota", Cell::text(sizes::display_limit(repository.quota_bytes)).and(origin))
        .fact("Trash", Cell::size(repository.trash_bytes).and(expiry))
        .fact("Earliest rollback", repository.earliest_rollback.as_deref().and_then(whole_second_from));
    let held = "Most of the backups, or the last key, were deleted. Roll back if necessary. The trash is kept until you accept the deletions.";
    Some(
        Section::new("repository", "restic repository")
            .notice(Tone::Bad, repository.trash_held.then(|| Cell::text(held)))
            .notice(Tone::Busy, progress(repository))
            .button_if(archive.mirror_of.is_none(), ROLL_BACK.on(id))
            .button_if(repository.trash_held, ACCEPT_DELETIONS.on(id))
            .button_if(archive.damage.as_ref().is_some_and(|damage| damage.objects.is_some()), ACCEPT_LOSS.on(id))
            .button_if(archive.mirror_of.is_none(), SET_QUOTA.on(id))
            .button_if(repository.trash_bytes > 0, EMPTY_TRASH.on(id))
            .facts(facts),
    )
}

fn progress(repository: &Repository) -> Option<Cell> {
    match &repository.rolling_back_to {
        Some(time) => Some(Cell::text("The repository is being rolled back to").and(Cell::time(time))),
        None => repository.pending.then(|| Cell::text("The last change is not in force yet: the server has not confirmed it.")),
    }
}

/// `None` unless the archive is a repository.
pub(super) fn last_backup(archive: &Archive) -> Option<Cell> {
    let repository = archive.repository.as_ref()?;
    if archive.last_backup_at.is_none() && archive.damage.is_some() {
        return Some(Cell::muted("None that counts"));
    }
    let tone = |severity: &str| if severity == "critical" { Tone::Bad } else { Tone::Warning };
    let overdue = repository.overdue.as_deref().map(|severity| Cell::status(tone(severity), "Overdue"));
    Some(backup(archive.last_backup_at.as_deref(), repository.received_bytes).and(overdue))
}

pub(super) fn backup(time: Option<&str>, received_bytes: u64) -> Cell {
    time.map_or_else(
        || Cell::muted("Never"),
        |time| Cell::time(time).and(Cell::muted(format!("{} received", sizes::display(received_bytes)))),
    )
}

async fn set_quota(context: &Context) -> Result<Dialog> {
    let archive = read(context).await?;
    let own = archive.repository.as_ref().filter(|repository| !repository.quota_inherited);
    let quota =
        Field::size("/quota_bytes", "Quota").when_empty(Value::Null, "Unlimited").initial(own.and_then(|own| own.quota_bytes));
    Ok(dialog("Set the quota of", Method::PUT, "quota", &archive)
        .description("The trash does not count. A full repository can still be restored and pruned.")
        .field(Field::switch("/quota_inherited", "Use the quota of the device group").initial(own.is_none()))
        .field(quota)
        .adjust(|change| {
            let bytes = change.body["quota_bytes"].as_u64().map_or_else(|| "unlimited".to_owned(), |bytes| format!("{bytes}B"));
            change.command.positional(if change.body["quota_inherited"] == true { "group".to_owned() } else { bytes });
            Ok(())
        }))
}

/// Pages show whole seconds, and a rollback to the beginning of its second would be refused.
fn whole_second_from(time: &str) -> Option<Cell> {
    parse_time(time).map(|time| Cell::time(&bursar_wire::times::rfc3339(time.plus_ms(999))))
}

async fn roll_back(context: &Context) -> Result<Dialog> {
    let time = match context.parameter("point") {
        // A field for times would drop its milliseconds.
        Some(point) => Field::text("/to", "Restore point").initial(point),
        None => Field::time("/to", "Time"),
    };
    Ok(dialog("Roll back", Method::POST, "rollback", &read(context).await?)
        .description(
            "What was deleted since this time comes back, and later backups move to the trash. The device needs a new credential \
             afterwards. To see the result first, add a credential for restoring as of this time.",
        )
        .field(time.required().refused_as(&["outside_trash"]).option("--to")))
}

async fn accept_deletions(context: &Context) -> Result<Dialog> {
    Ok(dialog("Accept the deletions in", Method::POST, "accept-deletions", &read(context).await?)
        .description("The trash expires again. What has passed its delay is removed at once."))
}

async fn accept_loss(context: &Context) -> Result<Dialog> {
    Ok(dialog("Give up the damaged objects of", Method::POST, "accept-loss", &read(context).await?)
        .description(
            "Snapshots that need their data cannot be restored completely. Afterwards, the device must repair the index and back up \
             again. To save the intact part of a pack, first verify the archive on the command line.",
        )
        .field(
            Field::switch("/without_other_copy", "Do not wait for the other copy")
                .help("It may have the objects intact, and deletes them too.")
                .refused_as(&["repair_possible"])
                .fixed_arguments(&["--without-other-copy"]),
        )
        .destructive())
}

async fn empty_trash(context: &Context) -> Result<Dialog> {
    Ok(dialog("Empty the trash of", Method::POST, "empty-trash", &read(context).await?)
        .description("No rollback can bring the deleted backups back afterwards, except to a restore point.")
        .destructive())
}

async fn purge_without_delay(context: &Context) -> Result<Dialog> {
    Ok(dialog("Purge", Method::POST, "purge-without-delay", &read(context).await?)
        .description(
            "All its backups are deleted now, even if the delay of the trash has not ended. They cannot be restored afterwards.",
        )
        .options(&["--without-delay"])
        .destructive()
        .then_go(LIST))
}

/// `route` continues the path of the archive in the API.
fn dialog(verb: &str, method: Method, route: &str, archive @ Archive { id, .. }: &Archive) -> Dialog {
    Dialog::new(
        format!("{verb} {}", super::archives::described(archive)),
        method,
        format!("archives/{id}/{route}"),
        format!("{LIST}/{id}"),
    )
    .argument(id)
}
