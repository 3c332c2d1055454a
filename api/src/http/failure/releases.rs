//! Errors of releases and their files.

use axum::http::{HeaderValue, StatusCode, header};
use bursar_domain::{
    State, Version,
    release::{File, Release},
};
use bursar_releases::VerifyError;
use bursar_wire::{Fate, FieldError, problem::code};

use super::{DEFAULT_RETRY_AFTER_MS, Failure};
use crate::{backends::release_files::ReleaseFileError, http::parsing::abridged};

impl Failure {
    pub(crate) fn no_such_version(version: &Version, state: &State) -> Self {
        Self::new(StatusCode::NOT_FOUND, code::NOT_FOUND, "Not found", format!("Release {version} does not exist."))
            .hint("List the releases to see their versions.")
            .at_revision(state.cursor())
    }

    pub(crate) fn no_such_file(name: &str, release: &Release) -> Self {
        let detail = format!("Release {} has no file “{}”.", release.version, abridged(name));
        Self::new(StatusCode::NOT_FOUND, code::NOT_FOUND, "Not found", detail)
            .hint("List the files of the release to see their names.")
            .about(release.id.into())
    }

    /// The manifest or the signature of a new release is not accepted.
    pub(crate) fn unverified(error: &VerifyError) -> Self {
        let fault = match error {
            VerifyError::OtherKey => "was made with a key that the cluster does not trust".to_owned(),
            _ => format!("is invalid: {error}"),
        };
        let (field, hint) = match error {
            VerifyError::OtherKey => {
                ("/signature", "If you trust the publisher, add its public key with `bursar release-key add`, then retry.")
            }
            VerifyError::NotASignature => ("/signature", "Send the contents of the signature file, manifest.json.minisig."),
            VerifyError::LegacySignature => ("/signature", "Ask the publisher for a new signature."),
            VerifyError::Altered | VerifyError::SavedByEditor(_) => {
                ("/manifest", "Do not use this copy. Get the manifest and its signature from the publisher again.")
            }
            VerifyError::Manifest(_) => ("/manifest", "Ask the publisher for a corrected manifest."),
        };
        Self::from(FieldError::new(field, fault)).hint(hint)
    }

    /// A file cannot be read or written on this node.
    pub(crate) fn release_file(error: ReleaseFileError, file: &File) -> Self {
        let File { name, bytes, .. } = file;
        match error {
            ReleaseFileError::WrongOffset { stored_bytes } => {
                let detail =
                    format!("This node has {stored_bytes} of the {bytes} bytes of {name}. The upload does not continue there.");
                Self::new(StatusCode::CONFLICT, code::WRONG_OFFSET, "Wrong offset", detail)
                    .hint("Continue the upload after the stored bytes, or send the whole file.")
                    .stored_bytes(stored_bytes)
            }
            ReleaseFileError::Changed => {
                let detail = format!("The contents are not those of {name} in the release. This node has deleted them.");
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, code::WRONG_CONTENTS, "Wrong contents", detail)
                    .hint("Check the file with `bursar release verify --files`, then upload it again from the start.")
            }
            ReleaseFileError::Busy => {
                let detail = format!("Another upload writes {name} on this node.");
                Self::new(StatusCode::CONFLICT, code::UPLOAD_IN_PROGRESS, "Upload in progress", detail)
                    .hint("Wait until it ends, then continue after the stored bytes.")
            }
            ReleaseFileError::Unavailable => {
                let detail = format!("No reachable authority node has {name}.");
                Self::new(StatusCode::SERVICE_UNAVAILABLE, code::FILE_UNAVAILABLE, "File unavailable", detail)
                    .hint("Upload the file, or start the node that has it.")
                    .fate(Fate::NotDone)
                    .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
            }
            ReleaseFileError::Failed(reason) => {
                tracing::error!(file = %name, reason, "cannot access a release file");
                let detail = format!("This node cannot access {name} on its disk: {reason}.");
                Self::new(StatusCode::INTERNAL_SERVER_ERROR, code::INTERNAL, "Internal error", detail)
                    .hint("Check the disk of this node and its free space, and use another node meanwhile.")
            }
        }
    }

    /// The request body is longer than the file, or than the part in `Content-Range`.
    pub(crate) fn upload_too_long(file: &File, expected: u64) -> Self {
        let detail = format!("The request body has more than the expected {expected} bytes of {}.", file.name);
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, code::TOO_LARGE, "Request too large", detail)
            .hint("Check that you upload the file of this release.")
    }

    /// The request body is shorter than the file, or than the part in `Content-Range`.
    pub(crate) fn upload_too_short(file: &File, expected: u64, actual: u64) -> Self {
        Self::malformed(format!("The request body has {actual} instead of the expected {expected} bytes of {}.", file.name))
            .hint("Check that you upload the file of this release. To send a part of it, name the part in Content-Range.")
    }

    pub(crate) fn range_not_satisfiable(file: &File) -> Self {
        let File { name, bytes, .. } = file;
        let detail = format!("The range contains no byte of {name}, which has {bytes} bytes.");
        let title = "Range not satisfiable";
        let mut failure = Self::new(StatusCode::RANGE_NOT_SATISFIABLE, code::RANGE_NOT_SATISFIABLE, title, detail)
            .hint("Request a range within the file.");
        let size = HeaderValue::try_from(format!("bytes */{bytes}")).expect("the text is visible ASCII");
        failure.headers.push((header::CONTENT_RANGE, size));
        failure
    }

    /// Says where a failed upload can be continued.
    pub(crate) fn stored_bytes(mut self, stored_bytes: u64) -> Self {
        self.problem.stored_bytes = Some(stored_bytes);
        self
    }
}
