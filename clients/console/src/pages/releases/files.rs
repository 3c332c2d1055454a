//! The files of a release: their checksums, downloads and uploads.

use bursar_domain::Permission;
use bursar_releases::{Manifest, ReleaseFile};
use bursar_wire::{
    API,
    page::Page,
    releases::{Release, StoredFile},
    sizes,
};
use maud::html;

use crate::{
    context::Context,
    error::Result,
    url::{Url, segment},
    view::{Cell, Section, Table, Tone},
};

pub(super) async fn section(context: &Context, release: &Release, manifest: &Manifest) -> Result<Section> {
    let section = Section::new("files", "Files");
    let table = Table::of(&manifest.files, |file| file.name.clone())
        .column("Component", |file| &file.component)
        .column("Platform", |file| &file.platform)
        .column("File", name_with_checksums)
        .wraps()
        .column("Size", |file| Cell::size(file.size))
        .numeric();
    if context.as_of().is_some() {
        return Ok(section.table(table));
    }
    let stored: Page<StoredFile> = context.read_current(format!("releases/{}/files", release.id)).await?;
    let stored_bytes =
        |file: &ReleaseFile| stored.items.iter().find(|stored| stored.name == file.name).map_or(0, |stored| stored.stored_bytes);
    let is_incomplete = release.withdrawn.is_none() && stored.items.iter().any(|stored| stored.stored_bytes < stored.bytes);
    let advice = "Upload the missing files to any authority node. The other nodes copy them from there.";
    let table = table.column("On this node", |file| presence(context, release, file, stored_bytes(file)));
    Ok(section.notice(Tone::Warning, is_incomplete.then_some(advice)).table(table))
}

fn name_with_checksums(file: &ReleaseFile) -> Cell {
    let checksum = |name: &str, digits: &str| Cell::muted(name).and(Cell::code(digits));
    Cell::text(&file.name).line(checksum("SHA-256", &file.sha256)).line(checksum("MD5", &file.md5))
}

/// How much of a file this node has, with the control to download or upload it.
fn presence(context: &Context, release: &Release, file: &ReleaseFile, stored_bytes: u64) -> Cell {
    let url = Url::new(format!("{API}/releases/{}/files/{}", release.id, segment(&file.name)));
    let state = match stored_bytes {
        _ if stored_bytes >= file.size => return Cell::status(Tone::Good, "Stored").line(download(context, url, file)),
        _ if release.withdrawn.is_some() => return Cell::status(Tone::Neutral, "Not stored"),
        0 => Cell::status(Tone::Warning, "Missing"),
        _ => Cell::status(Tone::Busy, "Incomplete").and(Cell::muted(sizes::display(stored_bytes))),
    };
    state.line((context.can(Permission::ReleaseAdd) && !context.is_read_only()).then(|| upload(&url, file)))
}

fn download(context: &Context, url: Url, file: &ReleaseFile) -> Cell {
    let url = url.with_optional("consistency", (!context.has_quorum).then_some("stale"));
    Cell::markup(html! { a href=(url) download aria-label={ "Download " (file.name) } { "Download" } }, "")
}

fn upload(url: &Url, file: &ReleaseFile) -> Cell {
    let control = html! {
        label.scripted { span.unseen { "Upload " (file.name) } input type="file" data-upload=(url); output {} }
    };
    Cell::markup(control, "")
}
