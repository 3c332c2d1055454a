//! Dialogs that change an upgrade that is not finished.

use bursar_domain::Permission;
use bursar_wire::upgrades::UpgradeSummary;
use hyper::Method;

use super::{LIST, acceptable_checks, check_name, name, progress::is_excludable, read};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::Result,
    routes::Action,
};

pub(super) const PAUSE: Action = Action::new("pause-upgrade", "Pause", |context| Box::pin(pause(context)))
    .needs(Permission::UpgradeControl)
    .covers(&[("pause_upgrade", "upgrade pause")]);
pub(super) const RESUME: Action = Action::new("resume-upgrade", "Resume", |context| Box::pin(resume(context)))
    .needs(Permission::UpgradeControl)
    .covers(&[("resume_upgrade", "upgrade resume")]);
pub(super) const ABORT: Action = Action::new("abort-upgrade", "Abort", |context| Box::pin(abort(context)))
    .needs(Permission::UpgradeControl)
    .covers(&[("abort_upgrade", "upgrade abort")]);
pub(super) const FINALIZE: Action = Action::new("finalize-upgrade", "Finalize", |context| Box::pin(finalize(context)))
    .needs(Permission::UpgradeFinalize)
    .covers(&[("finalize_upgrade", "upgrade finalize")]);
pub(super) const EXCLUDE: Action = Action::new("exclude-from-upgrade", "Exclude server", |context| Box::pin(exclude(context)))
    .needs(Permission::UpgradeControl)
    .covers(&[("exclude_from_upgrade", "upgrade exclude")]);
pub(super) const ACCEPT: Action = Action::new("accept-upgrade-check", "Accept check", |context| Box::pin(accept(context)))
    .needs(Permission::UpgradeOverride)
    .covers(&[("accept_upgrade_check", "upgrade accept")]);

async fn pause(context: &Context) -> Result<Dialog> {
    Ok(step("Pause", &read(context).await?.summary)
        .description("No more machines start to switch, and the upgrade is not finalized. Machines that are switching finish."))
}

async fn resume(context: &Context) -> Result<Dialog> {
    Ok(step("Resume", &read(context).await?.summary).description("The upgrade continues. Machines that have failed try again."))
}

async fn abort(context: &Context) -> Result<Dialog> {
    let upgrade = read(context).await?.summary;
    let description = format!("All machines return to version {}, first the storage servers.", upgrade.former_version);
    Ok(step("Abort", &upgrade).description(description).submit("Abort upgrade").destructive())
}

async fn finalize(context: &Context) -> Result<Dialog> {
    let upgrade = read(context).await?.summary;
    let description = format!(
        "This is the point of no return: version {} cannot be restored afterwards. The cluster gets the feature level of the \
         release and runs its migrations. If backups are scheduled, the leader takes and verifies one first.",
        upgrade.former_version
    );
    Ok(step("Finalize", &upgrade).description(description).destructive())
}

async fn exclude(context: &Context) -> Result<Dialog> {
    let upgrade = read(context).await?;
    let servers = upgrade.machines.iter().filter(|row| is_excludable(row)).map(|row| &row.machine);
    let choices = servers.map(|server| Choice::new(server.id, name(server)));
    let server = Field::choice("/server", "Storage server", choices.collect()).initial(context.number("server")?);
    Ok(decision("Exclude a server from", "exclude", &upgrade.summary, server)
        .description("The server keeps its version. If its failure has paused the upgrade, the upgrade continues."))
}

async fn accept(context: &Context) -> Result<Dialog> {
    let upgrade = read(context).await?.summary;
    let choices = open_checks(&upgrade).map(|code| Choice::new(code, check_name(code)));
    let check = Field::choice("/check", "Check", choices.collect()).initial(context.parameter("check"));
    Ok(decision("Accept a failed check of", "accept", &upgrade, check)
        .description("The upgrade continues although the check fails."))
}

/// The codes of the checks that can still be accepted.
pub(super) fn open_checks(upgrade: &UpgradeSummary) -> impl Iterator<Item = &'static str> {
    acceptable_checks().filter(|code| upgrade.accepted.iter().all(|accepted| accepted.check != *code))
}

/// A dialog without fields. The verb is also the last segment of its path.
fn step(verb: &str, upgrade: &UpgradeSummary) -> Dialog {
    dialog(verb, &verb.to_lowercase(), upgrade).argument(upgrade.id)
}

/// A dialog that records a decision about a server or a check, with its reason.
fn decision(title: &str, segment: &str, upgrade: &UpgradeSummary, subject: Field) -> Dialog {
    dialog(title, segment, upgrade)
        .options(&["--upgrade", &upgrade.id.to_string()])
        .field(subject.required().positional())
        .field(Field::text("/reason", "Reason").help("It is recorded in the history.").required().option("--reason"))
}

fn dialog(title: &str, segment: &str, upgrade: &UpgradeSummary) -> Dialog {
    let UpgradeSummary { id, version, .. } = upgrade;
    Dialog::new(
        format!("{title} the upgrade to {version}"),
        Method::POST,
        format!("upgrades/{id}/{segment}"),
        format!("{LIST}/{id}"),
    )
}
