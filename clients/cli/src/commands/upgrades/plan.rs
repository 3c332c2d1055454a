//! `bursar upgrade plan`

use std::collections::{BTreeMap, BTreeSet};

use bursar_wire::{
    Client, ClientError,
    client::Change,
    objects::NamedObject,
    servers::Server,
    upgrades::{Plan, PlanFinding, PlanUpgrade, PlannedMachine, PlannedMigration},
    wording::counted,
};
use clap::Args;

use super::reasons::WithReason;
use crate::{
    advice::UPGRADE_ACTIVE,
    commands::{releases::find_release, short_name},
    failure::{Exit, Failure},
    options::VersionOptions,
    output::{self, UNKNOWN},
    session::Session,
};

/// The maximum number of names in a line.
const NAMES_MAX: usize = 20;
/// The maximum number of objects to show for a failed check.
const FINDINGS_MAX: usize = 10;

/// `bursar upgrade plan`
#[derive(Args, Clone, Debug)]
pub struct PlanCommand {
    /// Version or ID of the release
    #[arg(value_name = "VERSION")]
    release: String,
    /// ID or name of a storage server that keeps its version; repeatable
    #[arg(long, value_name = "SERVER")]
    exclude: Vec<String>,
}

impl PlanCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let release = find_release(session, &VersionOptions::default(), &self.release).await?;
        let mut excluded = Vec::new();
        for server in &self.exclude {
            excluded.push(session.find::<Server>(server).await?.id);
        }
        let exclusions: String = excluded.iter().map(|server| format!(" --exclude {server}=REASON")).collect();
        let start = format!("bursar upgrade start {}{exclusions}", release.version);
        let plan = make_plan(&session.client, release.id, excluded).await?;
        let width = session.width;
        session.show(&plan, || display(&plan, &[], width))?;
        check_startable(&plan, &[], &start)?;
        session.console.eprintln(&format!("the upgrade can start: {start}{}", session.connection))
    }
}

/// Makes a plan for the upgrade to a release. This changes nothing.
pub(super) async fn make_plan(client: &Client, release: u64, exclude: Vec<u64>) -> Result<Plan, ClientError> {
    let request = PlanUpgrade { release: release.to_string(), exclude };
    let answer = client.post("upgrades/plan", &request, Change::default()).await;
    let answer = answer.map_err(|error| match error {
        // The client does not know that this request can be repeated.
        ClientError::OutcomeUnknown { failures, .. } => ClientError::Unreachable { failures },
        error => error,
    });
    answer?.json()
}

/// Fails if a check has failed and was not accepted. `start` is the command that starts the upgrade.
pub(super) fn check_startable(plan: &Plan, accepted: &[WithReason], start: &str) -> Result<(), Failure> {
    let open: Vec<&PlanFinding> = plan.findings.iter().filter(|finding| acceptance(finding, accepted).is_none()).collect();
    if open.is_empty() {
        return Ok(());
    }
    let checks: BTreeSet<&str> = open.iter().map(|finding| finding.code.as_str()).collect();
    let listed = Vec::from_iter(checks.iter().copied()).join(", ");
    let message = format!("The upgrade to version {} cannot start now. Failed checks: {listed}.", plan.version);
    if checks.contains(UPGRADE_ACTIVE) {
        let failure = Failure::new(Exit::Conflict, message, "bursar upgrade show");
        return Err(failure.with_hint("Finalize or abort the other upgrade first."));
    }
    if open.iter().any(|finding| !finding.acceptable) {
        let failure = Failure::new(Exit::Conflict, message, format!("bursar upgrade plan {}", plan.version));
        return Err(failure.with_hint("Follow the remedies, then plan again."));
    }
    let acceptances: String = checks.iter().map(|check| format!(" --accept {check}=REASON")).collect();
    let failure = Failure::new(Exit::Conflict, message, format!("{start}{acceptances}"));
    Err(failure.with_hint("Follow the remedies, or accept the failed checks and give the reasons."))
}

/// The acceptance of a failed check, if there is one.
fn acceptance<'a>(finding: &PlanFinding, accepted: &'a [WithReason]) -> Option<&'a WithReason> {
    accepted.iter().find(|accepted| finding.acceptable && accepted.subject == finding.code)
}

/// Formats a plan. `accepted` are the checks that are accepted already.
pub(super) fn display(plan: &Plan, accepted: &[WithReason], width: Option<usize>) -> String {
    let Plan { version, revision, .. } = plan;
    let total = plan.machines.len() as u64 + plan.unlisted_machines;
    let mut sections = vec![format!("Upgrade to version {version}, planned at revision {revision}")];
    sections.push(match total {
        0 => format!("All machines run version {version}, or are excluded."),
        total => format!("{} will switch:\n{}", counted(total, "machine"), machines(plan, width)),
    });
    if !plan.findings.is_empty() {
        sections.push(format!("Failed checks:{}", findings(plan, accepted)));
    }
    if !plan.migrations.is_empty() {
        let migrations: String = plan.migrations.iter().map(migration).collect();
        sections.push(format!("Migrations when the upgrade is finalized:{migrations}"));
    }
    sections.push(format!("Point of no return:\n  {}", plan.finalization.detail));
    sections.join("\n\n")
}

/// The machines in the order in which they switch: the authority nodes, then the storage servers of all destinations.
fn machines(plan: &Plan, width: Option<usize>) -> String {
    let mut groups: BTreeMap<Option<&NamedObject>, Vec<&PlannedMachine>> = BTreeMap::new();
    for machine in &plan.machines {
        groups.entry(machine.destination.as_ref()).or_default().push(machine);
    }
    let row = |(destination, machines): (Option<&NamedObject>, Vec<&PlannedMachine>)| {
        let (order, group) = match destination {
            None => ("1", "authority nodes, one at a time".to_owned()),
            Some(destination) => ("2", format!("storage servers of {destination}")),
        };
        let versions: BTreeSet<&str> = machines.iter().map(|machine| machine.version.as_deref().unwrap_or(UNKNOWN)).collect();
        let names = machines.iter().map(|machine| short_name(&machine.machine)).collect();
        vec![order.to_owned(), group, machines.len().to_string(), Vec::from_iter(versions).join(", "), first_names(names, 0)]
    };
    let rows = groups.into_iter().map(row).collect();
    let table = output::fitted_table(&["order", "machines", "count", "version", "names"], rows, width, &[]);
    match plan.unlisted_machines {
        0 => table.text,
        more => format!("{}\nand {more} more", table.text),
    }
}

/// The failed checks with their remedies, first those that cannot be accepted.
fn findings(plan: &Plan, accepted: &[WithReason]) -> String {
    let mut findings: Vec<&PlanFinding> = plan.findings.iter().collect();
    findings.sort_by(|one, next| (one.acceptable, &one.code).cmp(&(next.acceptable, &next.code)));
    let mut problems = Vec::new();
    for group in findings.chunk_by(|one, next| one.code == next.code) {
        let remedy = Some(remedy(group, accepted));
        let listed = group.iter().take(FINDINGS_MAX).map(|finding| format!("{} ({})", finding.reason, finding.code));
        problems.extend(listed.map(|finding| (finding, remedy.clone())));
        if group.len() > FINDINGS_MAX {
            problems.push((format!("and {} more", group.len() - FINDINGS_MAX), remedy));
        }
    }
    output::problems(problems)
}

/// What to do about a failed check, with the options of `bursar upgrade start`.
fn remedy(findings: &[&PlanFinding], accepted: &[WithReason]) -> String {
    let finding = findings[0];
    if let Some(accepted) = acceptance(finding, accepted) {
        return format!("Accepted: {}", accepted.reason);
    }
    let mut remedy = finding.remedy.clone();
    if finding.acceptable {
        remedy.push_str(&format!("\n    To upgrade anyway, start with --accept {}=REASON.", finding.code));
    }
    let is_server = |finding: &&PlanFinding| finding.object.as_ref().is_some_and(|object| object.kind == "server");
    if findings.iter().any(is_server) {
        remedy.push_str("\n    To leave out a storage server, start with --exclude SERVER=REASON.");
    }
    remedy
}

fn migration(migration: &PlannedMigration) -> String {
    let PlannedMigration { name, description, objects, unlisted_objects } = migration;
    let Some(description) = description else {
        return format!("\n  {name}\n    Only the release knows what it changes.");
    };
    let objects: Vec<_> = objects.iter().map(ToString::to_string).collect();
    let changes = if objects.is_empty() { "nothing".to_owned() } else { first_names(objects, *unlisted_objects) };
    format!("\n  {name}: {description}\n    Changes {changes}.")
}

/// The first names, and the number of the others. `unlisted` names are not in the list.
fn first_names(names: Vec<String>, unlisted: u64) -> String {
    let more = names.len().saturating_sub(NAMES_MAX) as u64 + unlisted;
    let listed = names.into_iter().take(NAMES_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { listed } else { format!("{listed} and {more} more") }
}
