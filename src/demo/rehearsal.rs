//! `bursar demo --rehearse-upgrade`: upgrades a running demo to a copy of this program with a higher version.
//!
//! This runs the commands that an operator would enter, and prints them.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use bursar_domain::{Version, upgrade::Check};
use bursar_net::shell::quoted;
use bursar_net::{DiskFiles, Files};
use bursar_releases::RehearsalRelease;
use bursar_wire::{
    Credentials,
    client::{Client, ClientError},
    cluster::{AgreedLevel, Member},
    query::ListQuery,
    releases::Release,
    upgrades::{UpgradePhase, UpgradeSummary},
};
use tokio::process::Command;

use super::{DemoError, credentials, fleet::client_of, instances, program};
use crate::{authority, program::facts};

/// The directory of the release in the demo's directory, until its file is uploaded.
const RELEASE_DIRECTORY: &str = "rehearsal";
const MANIFEST: &str = "manifest.json";
const SIGNATURE: &str = "manifest.json.minisig";
/// The last rehearsal may have been a moment ago.
const ACCEPTED: &str = "waiting_period=This is a rehearsal.";
const WITHOUT_BACKUP: &str = "backup=This is a demo.";

/// Upgrades the demo in a directory, and shows the progress until the upgrade can be finalized. Continues an interrupted rehearsal.
pub async fn rehearse_upgrade(folder: &Path) -> Result<(), DemoError> {
    let credentials = credentials::read(folder)?.ok_or_else(|| DemoError::NoDemo(folder.to_owned()))?;
    let operator = Operator { urls: verified_urls(folder, &credentials).await?, folder };
    let client = client_of(operator.urls.iter().map(String::as_str), Some(&credentials.token))?;
    if last_upgrade(&client).await?.is_some_and(|upgrade| !upgrade.phase.is_finished()) {
        operator.run(&["upgrade", "show", "--watch"]).await?;
        return operator.show_next(&client).await;
    }
    let version = next_version(&client).await?.to_string();
    let release = folder.join(RELEASE_DIRECTORY);
    let added = operator.add_release(&release, &version).await;
    // The copy of the program is large, and the cluster has it now.
    let removed = remove_directory(&release);
    added?;
    removed?;
    let mut start = vec!["upgrade", "start", &version, "--yes", "--accept", ACCEPTED, "--watch"];
    if client.get("cluster/level", &()).await?.json::<AgreedLevel>()?.level >= Check::Backup.level().0 {
        start.extend(["--accept", WITHOUT_BACKUP]);
    }
    operator.run(&start).await?;
    operator.show_next(&client).await
}

/// An operator of the demo.
struct Operator<'o> {
    urls: Vec<String>,
    /// The demo's directory.
    folder: &'o Path,
}

impl Operator<'_> {
    /// Creates a release from this program, and adds it to the cluster.
    async fn add_release(&self, directory: &Path, version: &str) -> Result<(), DemoError> {
        remove_directory(directory)?;
        DiskFiles.create_directory(directory)?;
        let (own, name) = (std::env::current_exe().map_err(system("find this program"))?, format!("bursar-{version}"));
        let file = directory.join(&name);
        let (program, copy) = (text(&own), text(&file));
        let stamp = ["release", "stamp", "--program", &program, "--version", version, "--out", &copy];
        self.execute(&stamp.map(str::to_owned)).await?;
        let public_key = write_manifest(directory, &name, version)?;
        self.run(&["release-key", "add", &format!("Rehearsal {version}"), "--public-key", &public_key]).await?;
        self.run(&["release", "add", &text(&directory.join(MANIFEST))]).await
    }

    /// Prints the command that finalizes the upgrade, if that is the next step.
    async fn show_next(&self, client: &Client) -> Result<(), DemoError> {
        if last_upgrade(client).await?.is_some_and(|upgrade| upgrade.phase == UpgradePhase::Installed) {
            eprintln!("\nThe demo runs the new version. To finalize the upgrade, run:");
            eprintln!("  {}", command_line(&self.with_connection(&["upgrade", "finalize"])));
        }
        Ok(())
    }

    /// Adds the options that select the demo's cluster.
    fn with_connection(&self, arguments: &[&str]) -> Vec<String> {
        let (urls, token_file) = (self.urls.join(","), text(&credentials::token_file(self.folder)));
        let connection = ["--url", &urls, "--token-file", &token_file];
        arguments.iter().copied().chain(connection).map(str::to_owned).collect()
    }

    /// Runs a command on the demo's cluster, which must succeed.
    async fn run(&self, arguments: &[&str]) -> Result<(), DemoError> {
        self.execute(&self.with_connection(arguments)).await
    }

    /// Prints and runs an operator command, which must succeed.
    async fn execute(&self, arguments: &[String]) -> Result<(), DemoError> {
        let command = command_line(arguments);
        eprintln!("\n$ {command}");
        let status = Command::new(std::env::current_exe().map_err(system("find this program"))?)
            .args(arguments)
            // The contexts of the user are for other clusters.
            .env("BURSAR_CONFIG", self.folder.join("config.toml"))
            .env_remove("BURSAR_CONTEXT")
            .status()
            .await
            .map_err(system("start a command"))?;
        if status.success() { Ok(()) } else { Err(DemoError::Command { command, status }) }
    }
}

/// The URLs of the nodes that belong to the demo's cluster. Only these get the token.
async fn verified_urls(folder: &Path, credentials: &Credentials) -> Result<Vec<String>, DemoError> {
    let first = instances::initialised(folder)?.into_iter().next().ok_or_else(|| DemoError::NoDemo(folder.to_owned()))?;
    let expected = authority::DataDirectory::read_identity(&DiskFiles, &first.directory)?.cluster;
    let (mut verified, mut failure) = (Vec::new(), None);
    for api in &credentials.urls {
        match client_of([api.as_str()], None)?.readiness().await.map(|readiness| readiness.cluster) {
            Ok(Some(found)) if found == expected.to_string() => verified.push(api.clone()),
            Ok(Some(found)) => return Err(DemoError::Foreign { api: api.clone(), found, expected }),
            Ok(None) => {}
            Err(error) => failure = Some(error),
        }
    }
    match failure {
        Some(error) if verified.is_empty() => Err(error.into()),
        _ => Ok(verified),
    }
}

async fn last_upgrade(client: &Client) -> Result<Option<UpgradeSummary>, ClientError> {
    let query = ListQuery { limit: Some(1), sort: Some("-id".to_owned()), ..ListQuery::default() };
    Ok(client.page::<UpgradeSummary>("upgrades", &query).await?.items.pop())
}

/// An operator command that can be copied.
fn command_line(arguments: &[String]) -> String {
    let words: Vec<String> = arguments.iter().map(|argument| quoted(argument)).collect();
    format!("{} {}", program(), words.join(" "))
}

/// A version that is higher than those of the authority nodes and of all releases.
async fn next_version(client: &Client) -> Result<Version, ClientError> {
    let members = client.page::<Member>("cluster/members", &ListQuery::default()).await?.items;
    let releases = client.page::<Release>("releases", &ListQuery::default()).await?.items;
    let known = members.into_iter().map(|member| member.version).chain(releases.into_iter().map(|release| release.version));
    let highest = known.filter_map(|version| Version::of_program(&version)).max();
    Ok(following(&highest.unwrap_or_else(|| Version::of_program(&facts().version).expect("a version"))))
}

/// The version whose last number is one higher.
fn following(version: &Version) -> Version {
    let version = version.to_string();
    let (start, last) = match version.rsplit_once('.') {
        Some((start, last)) => (start, last.parse::<u32>().expect("a version consists of numbers")),
        None => (version.as_str(), 0),
    };
    format!("{start}.{}", last.saturating_add(1)).parse().expect("a version with another number")
}

/// Writes the signed manifest of a release, and returns the public key.
fn write_manifest(directory: &Path, file_name: &str, version: &str) -> Result<String, DemoError> {
    let file = File::open(directory.join(file_name)).map_err(system("open the copy of the program"))?;
    let (facts, version) = (facts(), version.parse().expect("a version"));
    let RehearsalRelease { manifest, signature } =
        RehearsalRelease::of_program(file, file_name, &facts.platform, &version, facts.supported)?;
    for (name, contents) in [(MANIFEST, &manifest), (SIGNATURE, &signature.text)] {
        fs::write(directory.join(name), contents).map_err(system("write the manifest"))?;
    }
    Ok(signature.public_key)
}

fn remove_directory(directory: &Path) -> Result<(), DemoError> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(system("remove the files of the last rehearsal")(error)),
        _ => Ok(()),
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn system(action: &'static str) -> impl FnOnce(io::Error) -> DemoError {
    move |source| DemoError::System { action, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_version_is_higher() {
        for (version, next) in [("0.1.0", "0.1.1"), ("4.3", "4.4"), ("12", "12.1")] {
            assert_eq!(following(&version.parse().expect("a version")).to_string(), next);
        }
    }
}
