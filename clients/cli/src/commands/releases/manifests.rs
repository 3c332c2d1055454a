//! The commands of `bursar release` for files on this machine. They need no connection.

use bursar_releases::TEMPLATE;
use clap::Subcommand;

use super::{create::Create, sign::Sign, stamp::Stamp, verify::Verify};
use crate::{Console, failure::Failure, options::Format};

/// Commands for manifests and programs.
#[derive(Subcommand, Clone, Debug)]
pub enum ManifestCommand {
    /// Create a manifest from a template: add the sizes and hashes of the files
    #[command(after_help = format!("Template:\n{TEMPLATE}"))]
    Create(Create),
    /// Sign a manifest with a minisign key; the signature is saved as MANIFEST.minisig
    Sign(Sign),
    /// Verify a manifest and downloaded files: exit code 1 if one was altered or the release has expired
    Verify(Verify),
    /// Copy a program with another version, to rehearse an upgrade
    #[command(disable_version_flag = true)]
    Stamp(Stamp),
}

impl ManifestCommand {
    pub(crate) fn run(self, format: Format, console: &mut Console) -> Result<(), Failure> {
        match self {
            Self::Create(create) => create.run(format, console),
            Self::Sign(sign) => sign.run(format, console),
            Self::Verify(verify) => verify.run(format, console),
            Self::Stamp(stamp) => stamp.run(format, console),
        }
    }
}
