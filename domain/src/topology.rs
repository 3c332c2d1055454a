//! Where backups are stored: sites, destinations, storage servers and store points.

pub mod destination;
pub mod server;
pub mod site;
pub mod store_point;
