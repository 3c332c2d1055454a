//! The commands of storage servers, and their output. The server itself is in [`bursar_storage_server`].

use std::path::Path;

use bursar_agent::{Advertised, Issued, Listen, Settings};
use bursar_net::Address;
use serde_json::json;

use crate::{
    World,
    arguments::{ConnectionString, Format, InitStorageServer, Listening},
    license::read_license_key,
};

pub use bursar_storage_server::{RunError, StorageServerError, issue, make, run, run_command};

/// Default ports of a storage server. The control port is that of its advertised addresses.
const PEER_PORT: u16 = 4283;
const TRANSFER_PORT: u16 = 4286;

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
