//! Signed manifests that describe releases.
//!
//! The publisher writes a [`Manifest`] and signs it with [`sign`]. Operators check it with [`verify`], and the downloaded files
//! with [`Manifest::verify_file`]. The signatures have the format of minisign, so both sides can also use that tool.
//!
//! The program of a release states its version in a [`ProgramMark`].
//!
//! This crate opens no files and no connections: callers pass in bytes and readers.

mod day;
mod file;
mod manifest;
mod mark;
mod rehearsal;
mod signature;
mod terms;

pub use bursar_domain::{
    release::{ALL_OPERATING_SYSTEMS, MANIFEST_BYTES_MAX, matching_platform},
    version::{Version, VersionError, VersionPattern},
};
pub use day::{Day, DayError};
pub use file::{FileError, ReleaseFile};
pub use manifest::{Component, Manifest, ManifestError, Platform};
pub use mark::{MarkError, ProgramMark, find_mark, new_mark, program_version};
pub use rehearsal::RehearsalRelease;
pub use signature::{
    KeyError, NewSignature, PublicKey, SignError, Signed, VerifyError, generate_key, needs_password, sign, verify,
};

/// A template of a manifest for the publisher. `bursar release create --help` and the manual show it.
pub const TEMPLATE: &str = include_str!("template.json");
