//! Commands of storage servers: initialise, print a connection string, and run.

mod advice;
mod run;

use std::{path::Path, sync::Arc};

use bursar_agent::{Advertised, DataDirectory, DirectoryError, InitError, InitOptions, Issued, Listen, Settings};
use bursar_net::{Address, MasterLicenseKey, SettingsError};
use serde_json::json;

use crate::{
    World,
    arguments::{ConnectionString, Format, InitStorageServer, Listening},
    license::{LicenseFileError, read_license_key},
};

pub use run::{RunError, run, run_command};

/// Default ports of a storage server. The control port is that of its advertised addresses.
const PEER_PORT: u16 = 4283;
const TRANSFER_PORT: u16 = 4286;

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

/// `bursar storage-server init`
pub fn init_command(world: &World, arguments: &InitStorageServer) -> Result<(), StorageServerError> {
    let license_key = read_license_key(&*world.files, &arguments.license_key_file)?;
    let issued = make(world, &arguments.dir, settings(arguments), &license_key)?;
    eprintln!("Storage server {} initialised in {}.", issued.says.name, arguments.dir.display());
    print_connection_string(&issued, &arguments.dir, arguments.output);
    Ok(())
}

/// `bursar storage-server connection-string`
pub fn connection_string_command(world: &World, arguments: &ConnectionString) -> Result<(), StorageServerError> {
    let issued = issue(world, &arguments.dir)?;
    eprintln!("All former connection strings of {} are invalid now.", issued.says.name);
    print_connection_string(&issued, &arguments.dir, arguments.output);
    Ok(())
}

/// Prints the connection string to standard output, and everything else to standard error, so that the output can be piped.
fn print_connection_string(issued: &Issued, directory: &Path, format: Format) {
    let Issued { line, says } = issued;
    eprintln!(
        "Connection string, valid once and until {}. Keep it secret: it allows adding the server to a fleet.",
        says.expires_at
    );
    match format {
        Format::Table => println!("{}", line.expose()),
        Format::Json => {
            let document = json!({
                "connection_string": line.expose(),
                "guid": says.guid,
                "name": says.name,
                "issued_at": says.issued_at.to_string(),
                "expires_at": says.expires_at.to_string(),
                "directory": directory,
            });
            println!("{document:#}");
        }
    }
}

fn settings(arguments: &InitStorageServer) -> Settings {
    let InitStorageServer { name, primary_address, secondary_address, device_address, listening, .. } = arguments;
    let Listening { listen_peer, listen_transfer, listen_control, listen_devices } = listening;
    let or_everywhere = |chosen: &Option<Address>, port| {
        let advertised = secondary_address.iter().chain([primary_address]);
        chosen.clone().unwrap_or_else(|| Address::on_all_interfaces(port, advertised))
    };
    Settings {
        name: name.clone(),
        listen: Listen {
            peer: or_everywhere(listen_peer, PEER_PORT),
            transfer: or_everywhere(listen_transfer, TRANSFER_PORT),
            control: or_everywhere(listen_control, primary_address.port()),
            devices: listen_devices.clone(),
        },
        advertised: Advertised {
            primary: primary_address.clone(),
            secondary: secondary_address.clone(),
            devices: device_address.clone(),
        },
        authority: Default::default(),
        scrub: Default::default(),
    }
}
