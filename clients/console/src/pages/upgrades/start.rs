//! The dialog that starts an upgrade. Its preview is the plan.

use bursar_domain::Permission;
use bursar_wire::{
    FieldError,
    servers::Server,
    upgrades::{PlanUpgrade, StartUpgrade, UpgradeOptions},
};
use hyper::Method;
use maud::{Markup, html};
use serde_json::{Value, json};

use super::{LIST, acceptable_checks, check_name, plan};
use crate::{
    context::Context,
    dialog::{Change, Choice, Dialog, Field, effects},
    error::{Error, Result},
    pages::releases,
    routes::Action,
};

pub(in crate::pages) const START: Action = Action::new("start-upgrade", "Start upgrade", |context| Box::pin(start(context)))
    .needs(Permission::UpgradeStart)
    .covers(&[("start_upgrade", "upgrade start")]);

const PLAN_REVISION: &str = "/plan_revision";
const PARALLEL: &str = "/options/parallel";
const EXCLUDED: &str = "/exclude";
// The request has these reasons in its lists `accept` and `exclude`.
const ACCEPT_REASONS: &str = "/accept_reasons";
const EXCLUDE_REASON: &str = "/exclude_reason";

async fn start(context: &Context) -> Result<Dialog> {
    let releases = releases::installable(context).await?;
    let newest = releases.first().ok_or_else(|| Error::not_possible("No release can be installed. Add a release first."))?;
    let selected = context.number("release")?.unwrap_or(newest.id).to_string();
    let choices = releases.iter().map(|release| Choice::new(release.id.to_string(), &release.version)).collect();
    Ok(Dialog::new("Start upgrade", Method::POST, "upgrades", LIST)
        .description("Installs a release on all machines while the fleet works. It can be aborted until it is finalized.")
        .body(json!({ "plan_revision": context.revision }))
        .field(Field::choice("/release", "Release", choices).initial(selected.as_str()).required().positional())
        .field(Field::previewed_revision(PLAN_REVISION, &context.revision))
        .fields(option_fields())
        .fields(exclude_fields(context).await?)
        .fields(accept_fields(context, selected).await?)
        .adjust(|change| {
            list_accepted(change);
            list_excluded(change)
        })
        .preview(|context, change| Box::pin(preview(context, change)))
        .then_open("upgrade"))
}

fn option_fields() -> [Field; 3] {
    [
        Field::number(PARALLEL, "Servers at a time")
            .help("Storage servers of each destination that switch at the same time, as long as a working one is left.")
            .initial(1)
            .option("--parallel"),
        Field::seconds("/options/pause_seconds", "Pause")
            .help("After each storage server.")
            .placeholder("None")
            .option("--pause"),
        Field::seconds("/options/finalize_after_seconds", "Finalize after")
            .help("Finalizes the upgrade automatically, this long after the installation.")
            .placeholder("Never")
            .option("--finalize-after"),
    ]
    .map(Field::advanced)
}

async fn exclude_fields(context: &Context) -> Result<Vec<Field>> {
    let is_allowed = context.can(Permission::UpgradeControl) && context.can(Permission::ServerRead);
    let servers: Vec<Server> = if is_allowed { context.all("servers", "").await? } else { Vec::new() };
    if servers.is_empty() {
        return Ok(Vec::new());
    }
    let choices = servers.into_iter().map(|server| Choice::new(server.id, server.name)).collect();
    Ok(vec![
        Field::choices(EXCLUDED, "Excluded storage servers", choices).help("They keep their version.").advanced(),
        Field::text(EXCLUDE_REASON, "Reason to exclude them").advanced(),
    ])
}

/// A reason for each check that can be accepted. Only those that fail for the release are unfolded.
async fn accept_fields(context: &Context, release: String) -> Result<Vec<Field>> {
    if !context.can(Permission::UpgradeOverride) {
        return Ok(Vec::new());
    }
    let plan = plan::make(context, &PlanUpgrade { release, exclude: Vec::new() }).await?;
    let field = |code: &str| {
        let field = Field::text(&format!("{ACCEPT_REASONS}/{code}"), &format!("Reason to accept “{}”", check_name(code)))
            .placeholder("Not accepted");
        if plan.findings.iter().any(|finding| finding.code == code) { field } else { field.advanced() }
    };
    Ok(acceptable_checks().map(field).collect())
}

fn list_accepted(change: &mut Change) {
    let Some(Value::Object(reasons)) = change.take(ACCEPT_REASONS) else { return };
    for (check, reason) in &reasons {
        change.command.option("--accept", &format!("{check}={}", reason.as_str().unwrap_or_default()));
    }
    change.set("/accept", reasons.iter().map(|(check, reason)| json!({ "check": check, "reason": reason })).collect());
}

fn list_excluded(change: &mut Change) -> Result<()> {
    let (servers, reason) = (change.take(EXCLUDED).unwrap_or_default(), change.take(EXCLUDE_REASON).unwrap_or_default());
    let mut excluded = Vec::new();
    for server in servers.as_array().into_iter().flatten() {
        let reason = reason.as_str().ok_or_else(|| FieldError::new(EXCLUDE_REASON, "is required"))?;
        change.command.option("--exclude", &format!("{server}={reason}"));
        excluded.push(json!({ "server": server, "reason": reason }));
    }
    change.set(EXCLUDED, excluded.into());
    Ok(())
}

/// The plan, and the events of the start if no check prevents it.
async fn preview(context: &Context, change: &Change) -> Result<Markup> {
    // Of the valid inputs, only this number can exceed its type in the request.
    let too_large = |_| FieldError::new(PARALLEL, "is too large");
    let StartUpgrade { release, options, accept, exclude, .. } =
        serde_json::from_value(change.body.clone()).map_err(too_large)?;
    let exclude = exclude.iter().map(|excluded| excluded.server).collect();
    let plan = plan::make(context, &PlanUpgrade { release, exclude }).await?;
    let accepted: Vec<_> = accept.iter().map(|accepted| accepted.check.as_str()).collect();
    let options = UpgradeOptions {
        parallel: options.parallel.unwrap_or(1),
        pause_seconds: options.pause_seconds.unwrap_or_default(),
        finalize_after_seconds: options.finalize_after_seconds,
    };
    let outcome = if plan.findings.iter().all(|finding| accepted.contains(&finding.code.as_str())) {
        let mut change = change.clone();
        change.set(PLAN_REVISION, plan.revision.as_str().into());
        effects(context, &change.dry_run(context).await?)
    } else {
        html! { p { "A check has failed. Fix it or accept it to start the upgrade." } }
    };
    Ok(html! { (plan::section(&plan, "previewed-plan", &options, &accepted).render(context, "Plan")) (outcome) })
}
