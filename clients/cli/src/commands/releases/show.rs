//! `bursar release show`

use std::{path::PathBuf, time::SystemTime};

use bursar_releases::Manifest;
use bursar_wire::releases::Release;
use clap::Args;
use serde::Serialize;

use super::{
    files::{invalid, read},
    lookup::{find, parse, references, signed_manifest},
    overview::overview,
};
use crate::{
    Console,
    commands::{stamped, yes_or_no},
    failure::Failure,
    options::{Format, VersionOptions},
    output::{self, or_dash},
    session::Session,
};

/// `bursar release show`
#[derive(Args, Clone, Debug)]
pub struct Show {
    /// Version or ID of a release in the cluster, or a manifest; an existing file takes precedence, and ./NAME is always a file
    #[arg(value_name = "VERSION|FILE")]
    release: PathBuf,
    #[command(flatten)]
    version: VersionOptions,
}

/// A release of the cluster with its manifest.
#[derive(Serialize)]
struct ReleaseDetails<'r> {
    #[serde(flatten)]
    release: &'r Release,
    manifest: &'r Manifest,
}

impl Show {
    /// Whether it shows a manifest on this machine, which needs no connection.
    pub(crate) fn is_file(&self) -> bool {
        self.release.is_file() || self.release.to_str().is_none_or(|text| references(text).is_empty())
    }

    pub(crate) fn show_file(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let manifest = Manifest::parse(&read(&self.release)?).map_err(|error| invalid(&self.release, &error))?;
        match format {
            Format::Json => console.line(&output::json(&manifest))?,
            Format::Table => console.text(&overview(&manifest, Vec::new()))?,
        }
        console.eprintln("the signature was not checked; use `bursar release verify`")
    }

    pub(super) async fn show_release(&self, session: &mut Session<'_>) -> Result<(), Failure> {
        let release = find(session, &self.version, &self.release.to_string_lossy()).await?;
        let manifest = parse(&release, &signed_manifest(session, &self.version, &release).await?)?;
        let status = vec![
            ("expired", yes_or_no(manifest.is_expired(SystemTime::now())).to_owned()),
            ("withdrawn", or_dash(release.withdrawn.as_ref())),
            ("signed with", release.key.clone()),
            ("id", release.id.to_string()),
            ("added", stamped(&release.created)),
            ("changed", stamped(&release.changed)),
            ("etag", release.etag.clone()),
        ];
        session.show(&ReleaseDetails { release: &release, manifest: &manifest }, || overview(&manifest, status))?;
        session.show_version(&self.version)
    }
}
