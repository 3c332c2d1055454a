//! Upgrades.

mod dialogs;
mod plan;
mod progress;
mod start;
mod waits;

use bursar_domain::{Permission, upgrade::Check};
use bursar_wire::{
    durations,
    objects::NamedObject,
    upgrades::{Upgrade, UpgradeAction, UpgradeOptions, UpgradePhase, UpgradeSummary},
};

use crate::{
    context::Context,
    error::Result,
    list::List,
    routes::{Area, Route},
    view::{Cell, Facts, Page, Row, Section, Table, Tone, capitalized},
};
use dialogs::{ABORT, ACCEPT, EXCLUDE, FINALIZE, PAUSE, RESUME};
pub(super) use start::START;

const LIST: &str = "/upgrades";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::UpgradeRead)
            .with_past()
            .covers(&[("list_upgrades", "upgrade list")]),
        Route::new("/upgrades/{id}", |context| Box::pin(show(context)))
            .needs(Permission::UpgradeRead)
            .with_past()
            .shows("upgrade")
            .covers(&[("read_upgrade", "upgrade show")]),
        Route::new("/upgrades/releases/{id}/plan", |context| Box::pin(plan::show(context)))
            .needs(Permission::UpgradeRead)
            .covers(&[("plan_upgrade", "upgrade plan")]),
    ],
    actions: &[&START, &PAUSE, &RESUME, &ABORT, &FINALIZE, &EXCLUDE, &ACCEPT],
};

async fn list(context: &Context) -> Result<Page> {
    let (upgrades, controls) = context.list::<UpgradeSummary>(List::of("upgrades").sorted_by("-id")).await?;
    let table = Table::of(&upgrades, |upgrade| upgrade.id)
        .column("Version", |upgrade| Cell::object("upgrade", upgrade.id, &upgrade.version))
        .column("State", state)
        .column("Former version", |upgrade| &upgrade.former_version)
        .minor()
        .column("Authority nodes", |upgrade| progress::summary(&upgrade.progress.authority_nodes))
        .column("Storage servers", |upgrade| progress::summary(&upgrade.progress.servers))
        .column("Started", |upgrade| &upgrade.created)
        .minor()
        .controls(controls)
        .when_empty("No upgrades yet.")
        .suggests(&START, "Add a release, then start its upgrade.");
    let can_start = upgrades.iter().all(|upgrade| upgrade.phase.is_finished())
        && context.can(Permission::ReleaseRead)
        && !super::releases::installable(context).await?.is_empty();
    Ok(Page::new("Upgrades").button_if(can_start, START.button().primary()).section(Section::untitled("upgrades").table(table)))
}

/// For the overview.
pub(super) async fn running(context: &Context) -> Result<Vec<Row>> {
    let row = |upgrade: &UpgradeSummary| {
        let (nodes, servers) = (upgrade.progress.authority_nodes, upgrade.progress.servers);
        let title = Cell::object("upgrade", upgrade.id, format!("Upgrade to {}", upgrade.version));
        (title, state(upgrade).and(super::moves::progress(nodes.done + servers.done, nodes.total + servers.total)))
    };
    let upgrades = context.first::<UpgradeSummary>(Permission::UpgradeRead, "upgrades", "").await?;
    Ok(upgrades.iter().filter(|upgrade| !upgrade.phase.is_finished()).map(row).collect())
}

async fn show(context: &Context) -> Result<Page> {
    let upgrade = read(context).await?;
    let UpgradeSummary { id, phase, .. } = upgrade.summary;
    let allows = |action| upgrade.summary.actions.contains(&action);
    let has_machines = !upgrade.machines.is_empty();
    let (can_resume, finalize) = (allows(UpgradeAction::Resume), FINALIZE.on(id));
    Ok(Page::new(format!("Upgrade to {}", upgrade.summary.version))
        .state(state(&upgrade.summary))
        .button_if(can_resume, RESUME.on(id).primary())
        .button_if(allows(UpgradeAction::Finalize), if can_resume { finalize } else { finalize.primary() })
        .button_if(allows(UpgradeAction::Pause) || finalizes_itself(&upgrade), PAUSE.on(id))
        .button_if(!phase.is_finished(), ACCEPT.on(id))
        .button_if(allows(UpgradeAction::Abort), ABORT.on(id))
        .section(Section::untitled("upgrade").facts(facts(&upgrade.summary)))
        .optional_section(has_machines.then(|| progress::tiers(&upgrade.summary.progress)))
        .optional_section(waits::section(&upgrade))
        .optional_section(has_machines.then(|| progress::machines(context, &upgrade))))
}

async fn read(context: &Context) -> Result<Upgrade> {
    context.read(format!("upgrades/{}", context.id()?)).await
}

/// Whether the leader will finalize the upgrade, unless it is paused before.
fn finalizes_itself(upgrade: &Upgrade) -> bool {
    let UpgradeSummary { phase, paused, options, .. } = &upgrade.summary;
    let awaits_backup = upgrade.waiting_on.iter().any(|wait| matches!(wait.code.as_str(), "finalizing" | "backup_missing"));
    *phase == UpgradePhase::Installed && paused.is_none() && (options.finalize_after_seconds.is_some() || awaits_backup)
}

fn state(upgrade: &UpgradeSummary) -> Cell {
    let phase = upgrade.phase.as_str();
    let tone = match upgrade.phase {
        UpgradePhase::Installing | UpgradePhase::Installed | UpgradePhase::Reverting => Tone::Busy,
        UpgradePhase::Finalized => Tone::Good,
        UpgradePhase::Reverted => Tone::Neutral,
    };
    let Some(pause) = &upgrade.paused else { return Cell::status(tone, capitalized(phase)) };
    let tone = if pause.cause == "requested" { Tone::Warning } else { Tone::Bad };
    Cell::status(tone, "Paused").and(Cell::muted(format!("while {phase}")))
}

fn facts(upgrade: &UpgradeSummary) -> Facts {
    let accepted =
        upgrade.accepted.iter().map(|accepted| Cell::text(check_name(&accepted.check)).and(Cell::muted(&accepted.reason)));
    Facts::new()
        .id(upgrade.id)
        .fact("Release", Cell::object("release", upgrade.release, &upgrade.version))
        .fact("Former version", &upgrade.former_version)
        .fact("Storage servers", pace(&upgrade.options))
        .fact("Finalization", finalization(&upgrade.options))
        .fact("Accepted checks", Cell::lines(accepted))
        .fact("Started", &upgrade.created)
        .fact("Installed", upgrade.installed_at.as_deref().map(Cell::time))
}

fn pace(options: &UpgradeOptions) -> String {
    let pause = match options.pause_seconds {
        0 => String::new(),
        seconds => format!(", with a pause of {}", durations::display(seconds)),
    };
    format!("{} of each destination at a time{pause}", options.parallel)
}

fn finalization(options: &UpgradeOptions) -> String {
    match options.finalize_after_seconds {
        Some(seconds) => format!("Automatic, {} after the installation", durations::display(seconds)),
        None => "By an administrator".to_owned(),
    }
}

/// The name of a check. It stays close to the code, which remedies and commands use.
fn check_name(code: &str) -> String {
    capitalized(code).replace("Ok ", "OK ")
}

fn is_server(machine: &NamedObject) -> bool {
    machine.kind == "server"
}

/// The codes of the checks that an administrator can accept.
fn acceptable_checks() -> impl Iterator<Item = &'static str> {
    Check::ALL.iter().filter(|check| check.is_acceptable()).map(|check| check.code())
}

fn name(object: &NamedObject) -> String {
    object.name.clone().unwrap_or_else(|| object.to_string())
}
