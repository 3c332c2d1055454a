//! The sections of a release that come from its signed manifest.

use std::collections::BTreeSet;

use bursar_domain::text::escape_control_in_lines;
use bursar_releases::{Component, Manifest};
use bursar_wire::releases::{Release, SignedManifest};
use maud::{Markup, html};

use crate::view::{Cell, Facts, Section, Table};

/// The matrix of components and platforms.
pub(super) fn versions(manifest: &Manifest) -> Section {
    let components = &manifest.components;
    let platforms: BTreeSet<_> = components.iter().flat_map(|component| &component.platforms).map(|known| &known.name).collect();
    let mut table = Table::of(components, |component| component.name.clone()).column("Component", |component| &component.name);
    for platform in platforms {
        table = table.column(platform, |component| versions_on(component, platform)).wraps();
    }
    Section::new("versions", "Compatible versions").text(Cell::muted("A star marks the versions in this release.")).table(table)
}

fn versions_on(component: &Component, platform: &str) -> Option<Cell> {
    let platform = component.platforms.iter().find(|known| known.name == platform)?;
    Some(Cell::text(platform.starred_versions().join(", ")).and((!platform.upgraded).then(|| Cell::muted("not upgraded"))))
}

pub(super) fn notes(manifest: &Manifest) -> Option<Section> {
    let notes = Some(manifest.notes.trim()).filter(|notes| !notes.is_empty())?;
    Some(Section::new("notes", "Release notes").markup(verbatim(notes)))
}

pub(super) fn signature(release: &Release, signed: &SignedManifest) -> Section {
    let signature = Cell::markup(verbatim(signed.signature.trim()), "");
    Section::new("signature", "Signature").facts(Facts::new().fact("Verified with key", &release.key).fact("Contents", signature))
}

fn verbatim(text: &str) -> Markup {
    html! { pre { (escape_control_in_lines(&text.replace("\r\n", "\n"))) } }
}
