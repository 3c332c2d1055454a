//! The commands of storage servers, and their output. The server itself is in [`bursar_storage_server`].

use std::path::Path;

use bursar_agent::{Advertised, Issued, Listen, Settings};
use bursar_net::Address;
use serde_json::json;

use crate::{
    World,
    arguments::{ConnectionString, Format, InitStorageServer, Listening},
    directory_owner::Owner,
    license::read_license_key,
    service::Service,
};

pub use bursar_storage_server::{RunError, StorageServerError, issue, make, run, run_command};

/// Default ports of a storage server. The control port is that of its advertised addresses.
const PEER_PORT: u16 = 4283;
const TRANSFER_PORT: u16 = 4286;

/// `bursar storage-server init`
pub fn init_command(world: &World, arguments: &InitStorageServer) -> Result<(), StorageServerError> {
    let InitStorageServer { name, primary_address, secondary_address, device_address, listening, .. } = arguments;
    let advertised =
        Advertised { primary: primary_address.clone(), secondary: secondary_address.clone(), devices: device_address.clone() };
    let license_key = read_license_key(&*world.files, &arguments.license_key_file)?;
    let issued = make(world, &arguments.dir, settings(name, advertised, listening), &license_key)?;
    eprintln!("Storage server {} initialised in {}.", issued.says.name, arguments.dir.display());
    eprintln!("Start it with: {}", Service::new(Owner::StorageServer, &arguments.dir).start_command());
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

pub(crate) fn settings(name: &str, advertised: Advertised, listening: &Listening) -> Settings {
    let Listening { listen_peer, listen_transfer, listen_control, listen_devices } = listening;
    let or_everywhere = |chosen: &Option<Address>, port| {
        chosen
            .clone()
            .unwrap_or_else(|| Address::on_all_interfaces(port, advertised.secondary.iter().chain([&advertised.primary])))
    };
    let listen = Listen {
        peer: or_everywhere(listen_peer, PEER_PORT),
        transfer: or_everywhere(listen_transfer, TRANSFER_PORT),
        control: or_everywhere(listen_control, advertised.primary.port()),
        devices: listen_devices.clone(),
    };
    Settings { name: name.to_owned(), listen, advertised, authority: Default::default(), scrub: Default::default() }
}
