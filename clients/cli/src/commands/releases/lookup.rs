//! Finds releases of the cluster, and reads their manifests.

use bursar_releases::{Manifest, Version};
use bursar_wire::{
    ClientError,
    query::ReadQuery,
    releases::{Release, SignedManifest},
};

use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::VersionOptions,
    session::{Session, ambiguous},
};

/// The references in the path of a release that the text may mean: an ID, and a version with at least one dot.
pub(super) fn references(text: &str) -> Vec<String> {
    let is_number_or_version = |text: &&str| text.parse::<Version>().is_ok();
    let text = text.trim();
    let (id, version) = match text.split_once(':') {
        Some(("id", id)) => (Some(id), None),
        Some(("name", version)) => (None, Some(version)),
        _ => (Some(text), Some(text)),
    };
    let id = id.filter(|id| !id.contains('.')).filter(is_number_or_version).map(str::to_owned);
    let version = version.map(without_v).filter(is_number_or_version);
    let version = version.map(|version| if version.contains('.') { version.to_owned() } else { format!("{version}.0") });
    id.into_iter().chain(version).collect()
}

/// A version without surrounding white space and without the v of a tag, as in `v4.3.5`. Other text stays as it is.
pub(in crate::commands) fn without_v(text: &str) -> &str {
    let bare = text.trim();
    bare.strip_prefix('v').filter(|version| version.parse::<Version>().is_ok()).unwrap_or(bare)
}

/// Finds a release by version or ID. If a number is the ID of one release and the version of another one, a prefix `id:` or
/// `name:` is required.
pub(in crate::commands) async fn find(
    session: &Session<'_>,
    version: &VersionOptions,
    release: &str,
) -> Result<Release, Failure> {
    let mut found: Vec<Release> = Vec::new();
    for reference in references(release) {
        match session.client.get(&format!("{}/{reference}", Release::PATH), &version.query()).await {
            Ok(answer) => found.push(answer.json()?),
            Err(ClientError::Problem { problem, .. }) if problem.status == 404 => {}
            Err(error) => return Err(error.into()),
        }
    }
    found.dedup_by_key(|release| release.id);
    if found.len() > 1 {
        return Err(ambiguous(release, &found, false));
    }
    let missing = || Failure::new(Exit::NotFound, format!("Not found: release “{release}”."), Release::LIST);
    found.pop().ok_or_else(missing)
}

pub(super) async fn signed_manifest(
    session: &Session<'_>,
    version: &VersionOptions,
    release: &Release,
) -> Result<SignedManifest, Failure> {
    // The manifest never changes, so the current one is also that of a past version.
    let query = ReadQuery { as_of: None, ..version.query() };
    Ok(session.client.get(&format!("{}/manifest", release.api_path()), &query).await?.json()?)
}

/// Parses a manifest that the cluster has accepted.
pub(super) fn parse(release: &Release, signed: &SignedManifest) -> Result<Manifest, Failure> {
    Manifest::parse(signed.manifest.as_bytes()).map_err(|error| {
        let message = format!("Cannot read the manifest of {}: {error}.", release.described());
        Failure::new(Exit::Failed, message, "bursar --version")
            .with_hint("Use the version of bursar that the authority nodes run.")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_and_ids_refer_to_releases() {
        for (text, expected) in [
            ("4.3.5", "4.3.5"),
            ("7", "7 7.0"),
            ("id:7", "7"),
            ("name:4.3", "4.3"),
            ("name:7", "7.0"),
            ("v4.3.5", "4.3.5"),
            ("4.3.5 ", "4.3.5"),
        ] {
            assert_eq!(references(text).join(" "), expected, "{text}");
        }
        for other in ["", "./4.3.5", "manifest.json", "../sites", "4.3.x", "id:", "id:4.3", "7?x=1", "v", "vv4.3"] {
            assert!(references(other).is_empty(), "{other}");
        }
    }
}
