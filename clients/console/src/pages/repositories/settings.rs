//! What destinations and device groups set for their repositories.

use bursar_domain::Permission;
use bursar_wire::{
    destinations::Destination,
    device_groups::DeviceGroup,
    durations,
    repositories::{BackupPolicy, ResticSettings, RestorePolicy, TrashLock},
    sizes,
};
use hyper::Method;
use serde_json::{Value, json};

use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::Action,
    view::{Cell, Facts, Section, Tone, count},
};

pub(super) const EDIT_DESTINATION: Action =
    Action::new("edit-restic-settings", "Edit restic settings", |context| Box::pin(edit_destination(context)))
        .needs(Permission::ArchivePurge)
        .covers(&[("set_restic_settings", "destination restic")]);
pub(super) const EDIT_RESTORE_POINTS: Action =
    Action::new("edit-restore-points", "Edit restore points", |context| Box::pin(edit_restore_points(context)))
        .needs(Permission::ArchivePurge)
        .covers(&[("set_restore_policy", "destination restic")]);
pub(super) const EDIT_LOCK: Action = Action::new("edit-trash-lock", "Edit trash lock", |context| Box::pin(edit_lock(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("set_trash_lock", "destination restic")]);
pub(super) const EDIT_GROUP: Action =
    Action::new("edit-backup-policy", "Edit backup policy", |context| Box::pin(edit_group(context)))
        .needs(Permission::DeviceGroupEdit)
        .covers(&[("set_backup_policy", "device-group backup-policy")]);

pub(in crate::pages) async fn of_destination(context: &Context, id: u64) -> Result<Section> {
    let settings: ResticSettings = context.read(format!("destinations/{id}/restic")).await?;
    let policy: RestorePolicy = context.read(format!("destinations/{id}/restore-points")).await?;
    let lock: TrashLock = context.read(format!("destinations/{id}/trash-lock")).await?;
    let periods = format!(
        "Weekly ones for {}, monthly ones for {}",
        count(policy.weeks.into(), "week"),
        count(policy.months.into(), "month")
    );
    let end = lock.ends_at.as_deref().map(|time| Cell::status(Tone::Bad, "until").and(Cell::time(time)));
    let facts = Facts::new()
        .fact("Address", settings.address.map_or_else(|| Cell::muted("That of each archive's first server"), Cell::code))
        .fact(
            "Devices trust",
            if settings.ca_certificate.is_some() { "Your own CA, and the cluster's" } else { "The cluster's CA" },
        )
        .fact("Trash", durations::display(settings.trash_seconds.into()))
        .fact("Restore points", if policy.keeps_none() { Cell::muted("None") } else { Cell::text(periods) })
        .fact("Trash lock", Cell::text(if lock.locked { "On" } else { "Off" }).and(end));
    let offer = "Without restore points, a hijacked device can destroy its backups unnoticed. New destinations keep 8 weeks and 6 months.";
    Ok(Section::new("restic", "restic")
        .notice(Tone::Warning, policy.keeps_none().then_some(offer))
        .button(EDIT_DESTINATION.on(id))
        .button(EDIT_RESTORE_POINTS.on(id))
        .button(EDIT_LOCK.on(id))
        .facts(facts))
}

pub(in crate::pages) async fn of_group(context: &Context, id: u64) -> Result<Section> {
    let policy: BackupPolicy = context.read(format!("device-groups/{id}/backup-policy")).await?;
    let age = |seconds: u32| if seconds == 0 { "Never".to_owned() } else { durations::display(seconds.into()) };
    let facts = Facts::new()
        .fact("Quota", sizes::display_limit(policy.quota_bytes))
        .fact("Warning after", age(policy.warning_seconds))
        .fact("Critical after", age(policy.critical_seconds));
    Ok(Section::new("backup-policy", "Backup policy").button(EDIT_GROUP.on(id)).facts(facts))
}

async fn edit_destination(context: &Context) -> Result<Dialog> {
    let Destination { id, name, .. } = context.read(format!("destinations/{}", context.id()?)).await?;
    let path = format!("destinations/{id}/restic");
    let settings: ResticSettings = context.read(path.clone()).await?;
    let fields = [
        Field::text("/address", "Address")
            .help("Host and port under which devices reach any server of the destination. New credentials use it.")
            .when_empty(Value::Null, "None")
            .option("--address"),
        Field::seconds("/trash_seconds", "Trash")
            .help("How long deleted objects are kept, for example 30d. It applies to later deletions.")
            .required()
            .option("--trash"),
        Field::notes("/ca_certificate", "Certificate authority")
            .help("What devices must trust if the servers present your own certificate, in PEM format.")
            .when_empty(Value::Null, "None")
            .fixed_arguments(&["--device-ca-file", "FILE"])
            .advanced(),
    ];
    Ok(Dialog::new(
        format!("Edit the restic settings of destination “{name}”"),
        Method::PUT,
        path,
        format!("/storage/destinations/{id}"),
    )
    .argument(id)
    .fields(fields)
    .edits(&settings))
}

async fn edit_restore_points(context: &Context) -> Result<Dialog> {
    let Destination { id, name, .. } = context.read(format!("destinations/{}", context.id()?)).await?;
    let path = format!("destinations/{id}/restore-points");
    let policy: RestorePolicy = context.read(path.clone()).await?;
    Ok(Dialog::new(
        format!("Edit the restore points of destination “{name}”"),
        Method::PUT,
        path,
        format!("/storage/destinations/{id}"),
    )
    .description(
        "The state after the first snapshot of each week and month stays restorable. Shorter periods end existing points.",
    )
    .argument(id)
    .field(Field::number("/weeks", "Weeks").help("How long weekly points are kept. 0 keeps none.").required())
    .field(Field::number("/months", "Months").help("How long monthly points are kept. 0 keeps none.").required())
    .edits(&policy)
    .adjust(|change| {
        change.command.option("--restore-points", &format!("{}w,{}m", change.body["weeks"], change.body["months"]));
        Ok(())
    }))
}

async fn edit_lock(context: &Context) -> Result<Dialog> {
    let Destination { id, name, .. } = context.read(format!("destinations/{}", context.id()?)).await?;
    let path = format!("destinations/{id}/trash-lock");
    let lock: TrashLock = context.read(path.clone()).await?;
    Ok(Dialog::new(
        format!("Edit the trash lock of destination “{name}”"),
        Method::PUT,
        path,
        format!("/storage/destinations/{id}"),
    )
    .description(
        "Under the lock, no user can end the trash or a restore point early. Turning it off takes the delay of the trash.",
    )
    .argument(id)
    .field(Field::switch("/locked", "Locked").option("--trash-lock"))
    .edits(&json!({ "locked": lock.locked && lock.ends_at.is_none(), "etag": lock.etag })))
}

async fn edit_group(context: &Context) -> Result<Dialog> {
    let DeviceGroup { id, name, .. } = context.read(format!("device-groups/{}", context.id()?)).await?;
    let path = format!("device-groups/{id}/backup-policy");
    let policy: BackupPolicy = context.read(path.clone()).await?;
    let fields = [
        Field::size("/quota_bytes", "Quota")
            .help("For each restic repository that has none of its own.")
            .when_empty(Value::Null, "Unlimited")
            .option("--quota"),
        Field::seconds("/warning_seconds", "Warning after")
            .help("The age of the last backup at which the alert warns, for example 3d. 0 turns it off.")
            .required()
            .option("--warn-after"),
        Field::seconds("/critical_seconds", "Critical after").help("0 turns it off.").required().option("--critical-after"),
    ];
    Ok(Dialog::new(format!("Edit the backup policy of group “{name}”"), Method::PUT, path, format!("/devices/groups/{id}"))
        .argument(id)
        .fields(fields)
        .edits(&policy))
}
