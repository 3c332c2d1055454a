//! Upgrades > Releases.

mod dialogs;
mod files;
mod manifest;

use std::cmp::Reverse;

use bursar_domain::{Permission, Version};
use bursar_releases::Manifest;
use bursar_wire::{
    releases::{Release, SignedManifest},
    times,
};

use super::{release_keys, upgrades::START};
use crate::{
    context::Context,
    error::{Error, Result},
    list::{Controls, List},
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table, TableBuilder, Tone},
};
use dialogs::{ADD, WITHDRAW};

pub(super) const LIST: &str = "/upgrades/releases";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::ReleaseRead)
            .with_past()
            .covers(&[("list_releases", "release list"), ("list_release_keys", "release-key list")]),
        Route::new("/upgrades/releases/{id}", |context| Box::pin(show(context)))
            .needs(Permission::ReleaseRead)
            .with_past()
            .shows("release")
            .covers(&[
                ("read_release", "release show"),
                ("read_release_manifest", ""),
                ("list_release_files", ""),
                ("download_release_file", "release download"),
                ("upload_release_file", ""),
            ]),
    ],
    actions: &[&ADD, &WITHDRAW],
};

async fn list(context: &Context) -> Result<Page> {
    let (releases, controls) = context.list::<Release>(List::of("releases").sorted_by("-id")).await?;
    let table =
        table(context, &releases, controls, "No releases yet.").suggests(&ADD, "Add the key of the publisher, then a release.");
    Ok(Page::new("Releases")
        .button(ADD.button().primary())
        .section(Section::untitled("releases").table(table))
        .section(release_keys::section(context).await?))
}

async fn show(context: &Context) -> Result<Page> {
    let release = read(context).await?;
    let signed: SignedManifest = context.read(format!("releases/{}/manifest", release.id)).await?;
    let manifest = Manifest::parse(signed.manifest.as_bytes())
        .map_err(|error| Error::internal(format!("Cannot read the manifest of release {}: {error}.", release.version)))?;
    Ok(Page::new(format!("Release {}", release.version))
        .state(state(context, &release))
        .button_if(is_installable(context, &release), START.button().with("release", release.id).primary())
        .button_if(release.withdrawn.is_none(), WITHDRAW.on(release.id))
        .section(Section::untitled("release").facts(facts(context, &release, &manifest)))
        .section(files::section(context, &release, &manifest).await?)
        .section(manifest::versions(&manifest))
        .optional_section(manifest::notes(&manifest))
        .section(manifest::signature(&release, &signed)))
}

pub(super) fn table<'r>(
    context: &Context,
    releases: &'r [Release],
    controls: Controls,
    when_empty: &'static str,
) -> TableBuilder<'r, Release> {
    Table::of(releases, |release| release.id)
        .column("Version", |release| Cell::object("release", release.id, &release.version))
        .column("State", |release| state(context, release))
        .column("Upgrade from", |release| &release.minimum_version)
        .column("Feature level", |release| Cell::number(release.level.into()))
        .numeric()
        .minor()
        .column("Added", |release| &release.created)
        .minor()
        .controls(controls)
        .when_empty(when_empty)
}

/// The releases that are neither withdrawn nor expired, the highest version first.
pub(super) async fn installable(context: &Context) -> Result<Vec<Release>> {
    let mut releases: Vec<Release> = context.all("releases", "").await?;
    releases.retain(|release| is_installable(context, release));
    releases.sort_by_cached_key(|release| Reverse(release.version.parse::<Version>().ok()));
    Ok(releases)
}

async fn read(context: &Context) -> Result<Release> {
    context.read(format!("releases/{}", context.id()?)).await
}

fn is_installable(context: &Context, release: &Release) -> bool {
    release.withdrawn.is_none() && !is_expired(context, release)
}

/// On a past page, this is known only if the page was selected by its time.
fn is_expired(context: &Context, release: &Release) -> bool {
    let parse = |time: &str| times::timestamp("", time).ok();
    let shown = context.as_of().map_or(Some(context.now), |as_of| parse(&as_of));
    release.expires_at.as_deref().and_then(parse).zip(shown).is_some_and(|(expiry, shown)| expiry <= shown)
}

fn state(context: &Context, release: &Release) -> Cell {
    match release.withdrawn {
        Some(_) => Cell::status(Tone::Neutral, "Withdrawn"),
        None if is_expired(context, release) => Cell::status(Tone::Neutral, "Expired"),
        None => Cell::status(Tone::Good, "Valid"),
    }
}

fn facts(context: &Context, release: &Release, manifest: &Manifest) -> Facts {
    let can_plan = !context.is_read_only() && context.can(Permission::UpgradeRead) && is_installable(context, release);
    let plan = can_plan.then(|| Cell::link(format!("{LIST}/{}/plan", release.id), "Show checks and order of the machines"));
    Facts::new()
        .id(release.id)
        .fact("Withdrawn because", release.withdrawn.as_ref())
        .fact("Date", manifest.date.to_string())
        .fact("Expires", release.expires_at.as_deref().map(Cell::time))
        .fact("Upgrade from", format!("{} or higher", release.minimum_version))
        .fact("Feature level", release.level.to_string())
        .fact("Wait after upgrade", format!("{} h", release.waiting_hours))
        .fact("Migrations", Cell::lines(release.migrations.iter().map(Cell::code)))
        .fact("Added", &release.created)
        .fact("Upgrade plan", plan)
}
