//! `bursar release download`

use std::{
    collections::BTreeSet,
    env::consts::{ARCH, OS},
    fs::File,
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use bursar_net::shell::quoted_path;
use bursar_releases::{FileError, Manifest, ReleaseFile, Version, matching_platform, verify};
use bursar_wire::{
    cluster::MemberIntent,
    releases::{Release, SignedManifest},
    status::Status,
};
use clap::Args;
use serde::Serialize;

use super::{
    files::{check_directory, public_key},
    lookup::{find, parse, signed_manifest},
    partial_file::PartialFile,
    transfer::{PART_BYTES, Transfer},
};
use crate::{
    commands::upgrades::unfinished,
    failure::{Exit, Failure},
    object::ApiObject,
    options::VersionOptions,
    output,
    session::Session,
};

/// `bursar release download`
#[derive(Args, Clone, Debug)]
pub struct Download {
    /// Version or ID of the release [default: the version that the authority nodes run, during an upgrade the lowest of them]
    #[arg(value_name = "VERSION")]
    release: Option<String>,
    /// Component to install
    #[arg(long, value_name = "NAME", default_value = "server")]
    component: String,
    /// Platform to install it on, as in the manifest or in `bursar server show` [default: the platform of this machine]
    #[arg(long, value_name = "NAME", conflicts_with = "all")]
    platform: Option<String>,
    /// Download the files for all platforms
    #[arg(long)]
    all: bool,
    /// Existing directory for the files [default: the current directory]
    #[arg(long = "to", value_name = "DIRECTORY", value_parser = crate::out_file::parse_directory)]
    folder: Option<PathBuf>,
    /// Public key of the publisher, or its file, to verify the signature of the release
    #[arg(long, value_name = "KEY|FILE")]
    public_key: Option<String>,
}

/// The result of `bursar release download`.
#[derive(Serialize)]
struct Downloaded<'m> {
    version: String,
    /// Whether the signature was verified with `--public-key`.
    signature_verified: bool,
    files: Vec<DownloadedFile<'m>>,
}

#[derive(Serialize)]
struct DownloadedFile<'m> {
    path: String,
    #[serde(flatten)]
    file: &'m ReleaseFile,
}

impl Download {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        if let Some(folder) = &self.folder {
            check_directory(folder, format!("mkdir -p {}", quoted_path(folder)))?;
        }
        let version = match &self.release {
            Some(version) => version.clone(),
            None => authority_version(session).await?,
        };
        let current = VersionOptions::default();
        let release = find(session, &current, &version).await.map_err(explain_missing_release)?;
        let signed = signed_manifest(session, &current, &release).await?;
        let manifest = self.verified_manifest(&release, &signed)?;
        self.check_status(session, &release, &manifest)?;
        let folder = self.folder.as_deref().unwrap_or(Path::new(""));
        let mut files = Vec::new();
        for file in self.selected_files(&manifest)? {
            let target = folder.join(&file.name);
            download(session, &release, &manifest, file, &target).await?;
            files.push(DownloadedFile { path: target.display().to_string(), file });
        }
        let downloaded = Downloaded { version: release.version, signature_verified: self.public_key.is_some(), files };
        session.show(&downloaded, || output::details(details(&downloaded)))
    }

    /// The manifest, after its signature was verified, if a key was given.
    fn verified_manifest(&self, release: &Release, signed: &SignedManifest) -> Result<Manifest, Failure> {
        let refused = |reason: String| {
            let next = format!("bursar release show {}", release.version);
            Failure::new(Exit::Failed, format!("Do not use {}: {reason}.", release.described()), next)
        };
        let manifest = match &self.public_key {
            Some(key) => {
                let verified = verify(signed.manifest.as_bytes(), &signed.signature, &public_key(key)?);
                verified.map_err(|error| refused(error.to_string()))?.manifest
            }
            None => parse(release, signed)?,
        };
        // Another manifest can have a valid signature, too.
        if manifest.version.to_string() != release.version {
            return Err(refused(format!("it has the manifest of version {}", manifest.version)));
        }
        Ok(manifest)
    }

    /// Refuses a withdrawn or expired release. A new storage server needs the version that the authority nodes run in any case,
    /// so there is only a warning if no version was given.
    fn check_status(&self, session: &mut Session<'_>, release: &Release, manifest: &Manifest) -> Result<(), Failure> {
        let expired = manifest.expires.filter(|last_day| last_day.has_passed(SystemTime::now()));
        let fault = match (&release.withdrawn, expired) {
            (Some(reason), _) => format!("was withdrawn: {reason}"),
            (None, Some(last_day)) => format!("expired after {last_day}"),
            (None, None) => return Ok(()),
        };
        let release = release.described();
        if self.release.is_none() {
            return session.console.eprintln(&format!("warning: {release} {fault}"));
        }
        let hint = "Without VERSION, the command downloads the version that the authority nodes run, even if that was withdrawn.";
        Err(Failure::new(Exit::Conflict, format!("Cannot install {release}: it {fault}."), Release::LIST).with_hint(hint))
    }

    fn selected_files<'m>(&self, manifest: &'m Manifest) -> Result<Vec<&'m ReleaseFile>, Failure> {
        let is_selected = |file: &&ReleaseFile| file.component.eq_ignore_ascii_case(&self.component);
        let files: Vec<_> = manifest.files.iter().filter(is_selected).collect();
        if self.all && !files.is_empty() {
            return Ok(files);
        }
        let machine = self.platform.clone().unwrap_or_else(|| format!("{ARCH}-{OS}"));
        let platform = matching_platform(&machine, files.iter().map(|file| file.platform.as_str()));
        let selected: Vec<_> = files.into_iter().filter(|file| Some(file.platform.as_str()) == platform).collect();
        if !selected.is_empty() {
            return Ok(selected);
        }
        let (version, component) = (&manifest.version, &self.component);
        let message = format!("Release {version} has no file for component “{component}” on {machine}.");
        Err(Failure::new(Exit::NotFound, message, format!("bursar release show {version}"))
            .with_hint("Choose one of its files with --component and --platform."))
    }
}

/// The version that a new storage server must have: that of all voting authority nodes, or during an upgrade the lowest of them.
async fn authority_version(session: &mut Session<'_>) -> Result<String, Failure> {
    let status: Status = session.read("status").await?;
    let voting = status.members.iter().filter(|member| member.intent == MemberIntent::Voting);
    let versions: BTreeSet<&str> = voting.map(|member| member.version.as_str()).collect();
    let versions: Vec<&str> = versions.into_iter().collect();
    let is_same = versions.len() == 1;
    let is_expected = is_same || unfinished(&session.client, &VersionOptions::default()).await?.is_some();
    let lowest = versions.iter().filter_map(|version| Version::of_program(version)).min();
    let Some(lowest) = lowest.filter(|_| is_expected) else {
        let message = format!("The authority nodes run different versions: {}.", versions.join(", "));
        return Err(Failure::new(Exit::Conflict, message, "bursar status").with_hint(
            "No storage server can be added until all of them run the same. To download a release anyway, set VERSION.",
        ));
    };
    let or_higher = if is_same { "" } else { " or higher" };
    session.console.eprintln(&format!("the authority nodes run version {lowest}{or_higher}"))?;
    Ok(lowest.to_string())
}

/// Downloads a file, unless it is there already. Continues an interrupted download.
async fn download(
    session: &mut Session<'_>,
    release: &Release,
    manifest: &Manifest,
    file: &ReleaseFile,
    target: &Path,
) -> Result<(), Failure> {
    match File::open(target).map_err(FileError::from).and_then(|content| manifest.verify_file(file, content)) {
        Ok(()) => return session.console.eprintln(&format!("{} was downloaded before", target.display())),
        Err(FileError::Io(error)) if error.kind() == io::ErrorKind::NotFound => {}
        Err(fault) => {
            let shown = target.display();
            let message = format!("{shown} exists already, but {fault}.");
            return Err(Failure::usage(message, format!("ls -l {}", quoted_path(target)))
                .with_hint("Remove it, or set another directory with --to."));
        }
    }
    let path = format!("{}/files/{}", release.api_path(), file.name);
    let client = session.client.clone();
    let mut partial = PartialFile::open(target, file)?;
    let mut transfer = Transfer::new(session.console, "downloaded", file);
    while partial.bytes() < file.size {
        transfer.show(partial.bytes())?;
        let length = (file.size - partial.bytes()).min(PART_BYTES);
        let part = client.get_part(&path, partial.bytes(), length).await;
        let part = part.map_err(|error| explain_missing_file(transfer.interrupted(error.into())))?;
        partial.append(&part)?;
    }
    partial.finish(manifest, file, target)
}

/// Adds what to do if the cluster does not have the release.
fn explain_missing_release(failure: Failure) -> Failure {
    match failure.exit {
        Exit::NotFound => failure.with_hint("Add releases with `bursar release add`."),
        _ => failure,
    }
}

/// Adds what to do if no node has the file.
fn explain_missing_file(failure: Failure) -> Failure {
    match failure.exit {
        Exit::NotFound => Failure { next: "bursar release add --help".into(), ..failure }
            .with_hint("No authority node has the complete file. Upload it with `bursar release add`."),
        _ => failure,
    }
}

fn details(downloaded: &Downloaded<'_>) -> Vec<(&'static str, String)> {
    let signature = if downloaded.signature_verified { "verified" } else { "not verified; set --public-key" };
    let mut details = vec![("release", downloaded.version.clone()), ("signature", signature.to_owned())];
    details.extend(downloaded.files.iter().map(|downloaded| ("file", downloaded.path.clone())));
    details
}
