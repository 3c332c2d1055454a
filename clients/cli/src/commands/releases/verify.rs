//! `bursar release verify`

use std::{path::PathBuf, time::SystemTime};

use bursar_releases::{Signed, Version, verify};
use clap::Args;
use serde::Serialize;

use super::{
    files::{public_key, read, read_signature, untrusted},
    local_files::{LocalFiles, listed, names},
};
use crate::{Console, failure::Failure, options::Format, output};

/// `bursar release verify`
#[derive(Args, Clone, Debug)]
pub struct Verify {
    /// Manifest to verify; its signature is in MANIFEST.minisig
    manifest: PathBuf,
    /// Public key of the publisher, or its file
    #[arg(long, value_name = "KEY|FILE")]
    public_key: String,
    /// Directory with downloaded files to verify as well
    #[arg(long, value_name = "DIRECTORY")]
    files: Option<PathBuf>,
}

/// The result of `bursar release verify`.
#[derive(Serialize)]
struct Verified {
    version: Version,
    /// The comment that the signature covers.
    signed_comment: String,
    verified_files: Vec<String>,
    /// The files of the release that are not in the directory.
    missing_files: Vec<String>,
}

impl Verify {
    pub(super) fn run(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let key = public_key(&self.public_key)?;
        let json = read(&self.manifest)?;
        let signature = read_signature(&self.manifest)?;
        let Signed { manifest, comment } = verify(&json, &signature, &key).map_err(|error| untrusted(&self.manifest, error))?;
        if let Some(last_day) = manifest.expires.filter(|last_day| last_day.has_passed(SystemTime::now())) {
            return Err(untrusted(&self.manifest, format!("release {} expired after {last_day}", manifest.version)));
        }
        let (verified_files, missing_files) = match &self.files {
            Some(folder) => {
                let files = LocalFiles::verify_given(&manifest, folder)?;
                (names(&files.verified), names(&files.missing))
            }
            None => Default::default(),
        };
        let signed_comment = comment.replace('\t', ", ");
        let verified = Verified { version: manifest.version, signed_comment, verified_files, missing_files };
        match format {
            Format::Json => console.line(&output::json(&verified)),
            Format::Table => console.text(&output::details(details(&verified, self.files.is_some()))),
        }
    }
}

/// `has_checked_files` is false if only the manifest was verified.
fn details(verified: &Verified, has_checked_files: bool) -> Vec<(&'static str, String)> {
    let mut details = vec![("release", verified.version.to_string()), ("signed comment", verified.signed_comment.clone())];
    if has_checked_files {
        details.push(("verified files", listed(&verified.verified_files)));
        details.push(("missing files", listed(&verified.missing_files)));
    } else {
        details.push(("files", "not checked; set --files".to_owned()));
    }
    details
}
