//! The archive policy of a destination.

use bursar_domain::Permission;
use bursar_wire::{archives::ArchivePolicy, durations};
use hyper::Method;

use super::LIST;
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::Action,
    view::{Facts, Section, count},
};

pub(super) const EDIT: Action = Action::new("edit-archive-policy", "Edit policy", |context| Box::pin(edit(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("set_archive_policy", "destination archive-policy")]);

pub(super) async fn section(context: &Context, destination: u64) -> Result<Section> {
    let policy: ArchivePolicy = context.read(path(destination)).await?;
    let facts = Facts::new()
        .fact("Cold period", count(policy.cold_days.into(), "day"))
        .fact("Expired period", count(policy.expired_days.into(), "day"))
        .fact("Cleanup delay", durations::display(policy.cleanup_delay_seconds.into()))
        .fact("Move timeout", durations::display(policy.move_timeout_seconds.into()));
    Ok(Section::new("archive-policy", "Archive policy").button(EDIT.on(destination)).facts(facts))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let destination = super::read(context).await?;
    let id = destination.id;
    let policy: ArchivePolicy = context.read(path(id)).await?;
    let fields = [
        Field::number("/cold_days", "Cold period")
            .help("Days for which the archive of a deactivated device is cold.")
            .option("--cold-days"),
        Field::number("/expired_days", "Expired period")
            .help("Days for which it is expired after that. Then it is deleted.")
            .option("--expired-days"),
        Field::seconds("/cleanup_delay_seconds", "Cleanup delay")
            .help("How long the leftover copy is kept after a move, for example 1h.")
            .option("--cleanup-delay"),
        Field::seconds("/move_timeout_seconds", "Move timeout")
            .help("How long a move waits for a server or store point that is offline, for example 15m.")
            .option("--move-timeout"),
    ];
    let title = format!("Edit the archive policy of destination “{}”", destination.name);
    Ok(Dialog::new(title, Method::PUT, path(id), format!("{LIST}/{id}"))
        .description("A change applies to periods that start afterwards.")
        .argument(id)
        .fields(fields.map(Field::required))
        .edits(&policy))
}

fn path(destination: u64) -> String {
    format!("destinations/{destination}/archive-policy")
}
