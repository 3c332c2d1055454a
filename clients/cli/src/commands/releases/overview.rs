//! The overview of a release.

use bursar_releases::Manifest;

use super::local_files::listed;
use crate::{commands::yes_or_no, output};

/// The release as release notes show it. `status` contains more values for the summary.
pub(super) fn overview(manifest: &Manifest, status: Vec<(&'static str, String)>) -> String {
    let summary = [
        ("release", manifest.version.to_string()),
        ("date", manifest.date.to_string()),
        ("upgrade from", format!("{} or higher", manifest.minimum_version)),
        ("feature level", manifest.level.to_string()),
        ("wait after upgrade", format!("{} h", manifest.waiting_hours)),
        ("migrations", listed(&manifest.migrations)),
        ("expires", output::or_dash(manifest.expires)),
    ];
    let summary = output::details(summary.into_iter().chain(status));
    let mut rows = Vec::new();
    for component in &manifest.components {
        for platform in &component.platforms {
            let versions = platform.starred_versions().join(", ");
            rows.push(vec![component.name.clone(), platform.name.clone(), versions, yes_or_no(platform.upgraded).to_owned()]);
        }
    }
    let components = output::table(&["component", "platform", "versions", "upgraded"], rows);
    let mut sections = vec![summary, format!("{components}\n* bundled with the release")];
    sections.extend(manifest.files.iter().map(|file| {
        output::details([
            ("file", file.name.clone()),
            ("for", format!("{}, {}", file.component, file.platform)),
            ("size", format!("{} bytes", file.size)),
            ("SHA-256", file.sha256.clone()),
            ("MD5", file.md5.clone()),
        ])
    }));
    let notes = manifest.notes.trim_end();
    if !notes.is_empty() {
        sections.push(notes.to_owned());
    }
    sections.join("\n\n")
}
