//! The dialogs for the settings of backups, and to record a backup.

use bursar_domain::Permission;
use bursar_wire::backups::Backups;
use hyper::Method;
use serde_json::{Value, json};

use super::{BACKUPS, PAGE};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::Action,
};

pub(super) const CONFIGURE: Action = Action::new("configure-backups", "Configure", |context| Box::pin(configure(context)))
    .needs(Permission::ClusterBackupConfigure)
    .covers(&[("configure_backups", "cluster backup configure")]);
pub(super) const TURN_OFF: Action = Action::new("turn-off-backups", "Turn off", |context| Box::pin(turn_off(context)))
    .needs(Permission::ClusterBackupConfigure)
    .covers(&[("configure_backups", "cluster backup configure")]);
pub(super) const RECORD: Action = Action::new("record-backup", "Record backup", |context| Box::pin(record(context)))
    .needs(Permission::ClusterBackupCreate)
    .covers(&[("record_backup", "")]);

async fn configure(context: &Context) -> Result<Dialog> {
    let backups: Backups = context.read(BACKUPS).await?;
    let fields = [
        Field::list("/recipients", "Recipients")
            .required()
            .help("Public keys from `bursar cluster backup keygen`, one per line. Each of their secret keys opens a backup.")
            .option("--recipient"),
        Field::text("/directory", "Directory")
            .when_empty(Value::Null, "No scheduled backups")
            .help("An absolute path that exists on all authority nodes.")
            .arguments(|directory, command| match directory.as_str() {
                Some(directory) => command.option("--directory", directory),
                None => command.words(["--no-schedule"]),
            }),
        Field::seconds("/interval_seconds", "Interval")
            .help("An alert fires after twice this time without a backup.")
            .option("--every"),
        Field::number("/keep", "Backups to keep").option("--keep"),
        Field::seconds("/verify_interval_seconds", "Verification interval")
            .help("An alert fires after this time without a verification. 0 turns the alert off.")
            .option("--verify-every"),
    ];
    Ok(Dialog::new("Configure backups", Method::PATCH, BACKUPS, PAGE).fields(fields).edits(&backups))
}

async fn turn_off(_: &Context) -> Result<Dialog> {
    Ok(Dialog::new("Turn off backups", Method::PATCH, BACKUPS, PAGE)
        .description("Ends the scheduled backups and their alerts, and removes all recipients. Existing files are kept.")
        .body(json!({ "recipients": [], "directory": null }))
        .options(&["--off"])
        .destructive())
}

async fn record(context: &Context) -> Result<Dialog> {
    let epoch = context.revision.split('-').next().unwrap_or_default();
    let revision = Field::text("/revision", "Revision")
        .required()
        .help(format!("For example `{epoch}-42`, if the name of the file has `-r42` before its extension."))
        .refused_as(&["foreign_epoch"]);
    Ok(Dialog::new("Record backup", Method::POST, BACKUPS, PAGE)
        .description("Tells the cluster that a downloaded backup is stored. This resolves the alert for an overdue backup.")
        .field(revision)
        .field(Field::text("/location", "Location").required().help("Where the file is, for example its machine and path.")))
}
