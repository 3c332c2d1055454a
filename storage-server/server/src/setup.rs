//! Initialises a storage server, issues its connection strings, and joins it with a token.

use std::{path::Path, sync::Arc, time::Duration};

use bursar_agent::{DataDirectory, DirectoryError, InitError, InitOptions, Issued, Joined, Settings, TokenJoin, TokenJoinError};
use bursar_host::{World, license::LicenseFileError};
use bursar_net::{MasterLicenseKey, SettingsError};
use bursar_protocol::invitation::Invitation;

use crate::run::environment;

/// Why a storage server could not be initialised, or its connection string not be issued.
#[derive(Debug, thiserror::Error)]
pub enum StorageServerError {
    #[error(transparent)]
    License(#[from] LicenseFileError),
    #[error(transparent)]
    Init(#[from] InitError),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
}

impl StorageServerError {
    /// The exit code: 2 for invalid input, else 1.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::License(LicenseFileError::Key { .. })
            | Self::Init(InitError::Settings(_))
            | Self::Directory(DirectoryError::Settings(SettingsError::Unusable { .. })) => 2,
            Self::License(LicenseFileError::File(_)) | Self::Init(_) | Self::Directory(_) => 1,
        }
    }
}

/// Initialises a storage server in an empty directory, and issues its first connection string.
pub fn make(
    world: &World,
    directory: &Path,
    settings: Settings,
    license_key: &MasterLicenseKey,
) -> Result<Issued, StorageServerError> {
    let files = Arc::clone(&world.files);
    let (program, clock, entropy) = (&world.program, &*world.clock, &*world.entropy);
    let options = InitOptions { directory, settings, license_key, program, files, clock, entropy };
    Ok(bursar_agent::init(options)?)
}

/// Issues a new connection string, which invalidates all former ones.
pub fn issue(world: &World, directory: &Path) -> Result<Issued, StorageServerError> {
    let directory = DataDirectory::open(Arc::clone(&world.files), directory)?;
    Ok(bursar_agent::issue(&directory, &world.program, &*world.clock, &*world.entropy)?)
}

/// Initialises a storage server if necessary, and adds it to the fleet with a join token.
pub async fn join(
    world: &World,
    directory: &Path,
    settings: Settings,
    invitation: &Invitation,
    timeout: Duration,
) -> Result<Joined, TokenJoinError> {
    let environment = environment(world, world.installer.programs(directory));
    let files = Arc::clone(&world.files);
    let transport = Arc::clone(&world.transport);
    TokenJoin { directory, settings, invitation, timeout, files, transport, environment }.run().await
}
