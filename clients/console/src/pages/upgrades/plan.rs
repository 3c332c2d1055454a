//! The plan of an upgrade: the failed checks, and the order of the machines.

use std::collections::BTreeMap;

use bursar_wire::{
    objects::NamedObject,
    upgrades::{Plan, PlanFinding, PlanUpgrade, PlannedMigration, UpgradeOptions},
};
use hyper::Method;
use maud::html;

use super::{START, check_name, finalization, name, pace};
use crate::{
    api::ApiRequest,
    context::Context,
    error::{Error, Result},
    view::{Cell, Page, Section, Tone, count, sentence},
};

/// The maximum number of names in a line, and of lines in a list.
const LISTED_MAX: usize = 8;

pub(super) async fn show(context: &Context) -> Result<Page> {
    if !context.has_quorum {
        return Err(Error::not_possible("The cluster has no quorum, so it cannot plan an upgrade."));
    }
    let plan = make(context, &PlanUpgrade { release: context.id()?.to_string(), exclude: Vec::new() }).await?;
    let options = bursar_domain::upgrade::Options::default().into();
    Ok(Page::new(format!("Plan of the upgrade to {}", plan.version))
        .button_if(plan.findings.iter().all(|finding| finding.acceptable), START.button().with("release", plan.release).primary())
        .section(section(&plan, "plan", &options, &[])))
}

pub(super) async fn make(context: &Context, request: &PlanUpgrade) -> Result<Plan> {
    context.api.send(ApiRequest::new(Method::POST, "upgrades/plan").json(&serde_json::to_value(request)?)).await?.json()
}

/// `accepted` has the codes of the accepted checks.
pub(super) fn section(plan: &Plan, id: &'static str, options: &UpgradeOptions, accepted: &[&str]) -> Section {
    let mut findings: Vec<_> = plan.findings.iter().collect();
    findings.sort_by_key(|finding| (finding.acceptable, &finding.code));
    let mut section = Section::untitled(id).text(plan.ready.then(|| Cell::status(Tone::Good, "All checks pass")));
    for group in findings.chunk_by(|one, next| one.code == next.code) {
        let (tone, text) = failed_check(group, accepted.contains(&group[0].code.as_str()));
        section = section.notice(tone, text);
    }
    section.steps(steps(plan, options))
}

fn failed_check(findings: &[&PlanFinding], is_accepted: bool) -> (Tone, Cell) {
    let first = findings[0];
    let (tone, state) = match (is_accepted, first.acceptable) {
        (true, _) => (Tone::Neutral, "fails, accepted"),
        (false, true) => (Tone::Warning, "fails, can be accepted with a reason"),
        (false, false) => (Tone::Bad, "fails, cannot be accepted"),
    };
    let name = check_name(&first.code);
    let reasons = first_lines(findings.iter().map(|finding| Cell::text(sentence(&finding.reason))));
    let remedy = (!is_accepted).then(|| Cell::prose(&first.remedy));
    (tone, Cell::markup(html! { strong { (name) } }, &name).and(Cell::muted(state)).line(reasons).line(remedy))
}

/// The tiers that have machines to switch, then the finalization.
fn steps(plan: &Plan, options: &UpgradeOptions) -> Vec<(Cell, Cell)> {
    let (mut nodes, mut destinations) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for planned in &plan.machines {
        match &planned.destination {
            Some(destination) => destinations.entry(destination).or_default().push(&planned.machine),
            None => nodes.push(&planned.machine),
        }
    }
    let mut steps = Vec::new();
    if !nodes.is_empty() {
        let text = Cell::text("Authority nodes: one at a time, the leader last").line(names(&nodes, 0));
        steps.push((Cell::muted(count(nodes.len() as u64, "node")), text));
    }
    if let Some(largest) = destinations.values().map(Vec::len).max() {
        let servers = count((plan.machines.len() - nodes.len()) as u64 + plan.unlisted_machines, "server");
        let waves = count((largest as u64).div_ceil(options.parallel.max(1).into()), "wave");
        let lines = destinations.iter().map(|(destination, servers)| Cell::from(*destination).and(names(servers, 0)));
        let text = Cell::text(format!("Storage servers: {}", pace(options))).line(first_lines(lines));
        steps.push((Cell::muted(servers).line(Cell::muted(format!("at least {waves}"))), text));
    }
    let text = Cell::text(format!("Finalization: {}", finalization(options).to_lowercase()));
    let migrations = Cell::lines(plan.migrations.iter().map(migration));
    steps.push((Cell::muted("No return"), text.line(Cell::muted(&plan.finalization.detail)).line(migrations)));
    steps
}

fn migration(migration: &PlannedMigration) -> Cell {
    let description = migration.description.as_deref().unwrap_or("Only the release knows what it changes.");
    let objects: Vec<_> = migration.objects.iter().collect();
    let changed = (!objects.is_empty()).then(|| Cell::muted("Changes").and(names(&objects, migration.unlisted_objects)));
    Cell::muted("Migration").and(Cell::code(&migration.name)).and(Cell::muted(sentence(description))).and(changed)
}

/// The first names, and the number of the others. `unlisted` objects are not in the list.
fn names(objects: &[&NamedObject], unlisted: u64) -> Cell {
    let listed: Vec<_> = objects.iter().take(LISTED_MAX).map(|object| name(object)).collect();
    Cell::muted(listed.join(", ")).and(more((objects.len() - listed.len()) as u64 + unlisted))
}

fn first_lines(lines: impl ExactSizeIterator<Item = Cell>) -> Cell {
    let omitted = lines.len().saturating_sub(LISTED_MAX);
    Cell::lines(lines.take(LISTED_MAX)).line(more(omitted as u64))
}

fn more(number: u64) -> Option<Cell> {
    (number > 0).then(|| Cell::muted(format!("and {number} more")))
}
