//! `bursar release add`

use std::path::{Path, PathBuf};

use bursar_domain::Rejection;
use bursar_net::shell::quoted_path;
use bursar_releases::{Manifest, ManifestError, PublicKey, ReleaseFile, VerifyError, verify};
use bursar_wire::{
    ClientError, Problem,
    release_keys::ReleaseKey,
    releases::{Release, SignedManifest},
};
use clap::Args;
use serde::Serialize;

use super::{
    files::{invalid, read, read_signature, untrusted},
    local_files::{LocalFiles, listed, names},
    lookup::{find, signed_manifest},
    programs,
    upload::{StoredFiles, upload},
};
use crate::{
    advice::NAME_TAKEN,
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ChangeOptions, ListOptions, VersionOptions},
    output,
    session::Session,
};

/// `bursar release add`
#[derive(Args, Clone, Debug)]
pub struct Add {
    /// Manifest of the release; its signature is in MANIFEST.minisig
    manifest: PathBuf,
    /// Directory with the files of the release [default: the directory of the manifest]
    #[arg(long, value_name = "DIRECTORY")]
    files: Option<PathBuf>,
    #[command(flatten)]
    options: ChangeOptions,
}

/// The result of `bursar release add`.
#[derive(Serialize)]
struct Added<'r> {
    #[serde(flatten)]
    release: &'r Release,
    uploaded_files: Vec<String>,
    /// The files that neither the directory nor the node has.
    missing_files: Vec<String>,
}

impl Add {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (signed, manifest) = self.load()?;
        let beside = self.manifest.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
        let (folder, local) = match &self.files {
            Some(folder) => (folder.as_path(), LocalFiles::verify_given(&manifest, folder)?),
            None => (beside, LocalFiles::verify(&manifest, beside)?),
        };
        for warning in local.verified.iter().filter_map(|file| programs::warning(&manifest.version, file, folder)) {
            session.console.eprintln(&warning)?;
        }
        let release = match session.client.post(Release::PATH, &signed, self.options.change()).await {
            Ok(answer) if self.options.dry_run => return session.show_dry_run(&answer),
            Ok(answer) => {
                let release: Release = answer.json()?;
                session.console.eprintln(&format!("added {}", release.described()))?;
                release
            }
            Err(ClientError::Problem { problem, .. }) if problem.code == NAME_TAKEN => {
                let release = existing(session, &signed, &manifest, &problem).await?;
                session.console.eprintln(&format!("{} was added before", release.described()))?;
                if self.options.dry_run {
                    return Ok(());
                }
                release
            }
            Err(error) => return Err(explain_refusal(session, &self.manifest, &signed, error).await),
        };
        let stored = StoredFiles::read(&session.client, &release).await?;
        let is_incomplete = |file: &&ReleaseFile| stored.bytes_of(file) < file.size;
        let has_files = !local.verified.is_empty();
        let to_upload: Vec<_> = local.verified.into_iter().filter(is_incomplete).collect();
        for file in &to_upload {
            upload(session, &release, folder, file, stored.bytes_of(file)).await?;
            session.console.eprintln(&format!("uploaded {}", file.name))?;
        }
        let missing: Vec<_> = local.missing.into_iter().filter(is_incomplete).collect();
        let added = Added { release: &release, uploaded_files: names(&to_upload), missing_files: names(&missing) };
        session.show(&added, || output::details(details(&added)))?;
        if missing.is_empty() {
            return Ok(());
        }
        if !has_files {
            let message = format!("Release {} is incomplete: {} has none of its files.", release.version, folder.display());
            return Err(Failure::new(Exit::Failed, message, format!("ls -l {}", quoted_path(folder)))
                .with_hint("Copy the files there, or set another directory with --files, then run the command again."));
        }
        let folder = folder.display();
        session.console.eprintln(&format!("to upload the missing files, copy them to {folder} and run the command again"))
    }

    /// Reads the manifest with its signature.
    fn load(&self) -> Result<(SignedManifest, Manifest), Failure> {
        let manifest = String::from_utf8(read(&self.manifest)?)
            .map_err(|_| invalid(&self.manifest, &ManifestError::Invalid("it is not valid UTF-8".to_owned())))?;
        let parsed = Manifest::parse(manifest.as_bytes()).map_err(|error| match error {
            ManifestError::ByteOrderMark => untrusted(&self.manifest, VerifyError::SavedByEditor("a byte-order mark")),
            error => invalid(&self.manifest, &error),
        })?;
        let signature = read_signature(&self.manifest)?;
        Ok((SignedManifest { manifest, signature }, parsed))
    }
}

/// The release that has the version already. Fails if it has another manifest or was withdrawn.
async fn existing(
    session: &Session<'_>,
    signed: &SignedManifest,
    manifest: &Manifest,
    refusal: &Problem,
) -> Result<Release, Failure> {
    let holder = refusal.object.as_ref();
    let reference = holder.map_or_else(|| format!("name:{}", manifest.version), |holder| format!("id:{}", holder.id));
    let current = VersionOptions::default();
    let release = find(session, &current, &reference).await?;
    let stored = signed_manifest(session, &current, &release).await?;
    let fault = match &release.withdrawn {
        _ if stored.manifest != signed.manifest => "exists already, with another manifest".to_owned(),
        Some(reason) => format!("was withdrawn: {reason}"),
        None => return Ok(release),
    };
    let next = format!("bursar release show {}", release.version);
    Err(Failure::new(Exit::Conflict, format!("Release {} {fault}.", release.version), next))
}

/// Adds what to do if the cluster does not trust the key of the signature, or an editor has changed the manifest.
async fn explain_refusal(session: &Session<'_>, path: &Path, signed: &SignedManifest, refusal: ClientError) -> Failure {
    let is_about_signature = matches!(&refusal, ClientError::Problem { problem, .. } if may_be_about_signature(problem));
    let failure = Failure::from(refusal);
    if !is_about_signature {
        return failure;
    }
    let Ok((keys, _)) = session.list::<ReleaseKey>(&ListOptions::default()).await else { return failure };
    for key in keys.iter().filter_map(|key| PublicKey::parse(&key.public_key).ok()) {
        match verify(signed.manifest.as_bytes(), &signed.signature, &key) {
            Err(VerifyError::OtherKey) => {}
            Err(error @ VerifyError::SavedByEditor(_)) => return untrusted(path, error),
            _ => return failure,
        }
    }
    Failure { next: "bursar release-key add NAME --public-key FILE".into(), ..failure }
        .with_hint("The cluster does not trust the key of the signature. Get the public key from the publisher, then add it.")
}

/// Whether a node may have refused the signature. It verifies signatures itself; all other refusals come from the ledger.
fn may_be_about_signature(problem: &Problem) -> bool {
    let is_from_ledger = Rejection::CODES.contains(&problem.code.as_str());
    let names_signature = problem.errors.iter().any(|error| error.pointer == "/signature");
    matches!(problem.status, 400 | 409 | 422) && (names_signature || !is_from_ledger)
}

fn details(added: &Added<'_>) -> Vec<(&'static str, String)> {
    let mut details = added.release.details();
    details.push(("uploaded files", listed(&added.uploaded_files)));
    details.push(("missing files", listed(&added.missing_files)));
    details
}
