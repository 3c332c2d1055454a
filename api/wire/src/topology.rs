//! Where archives are stored: sites, destinations, storage servers and store points.

pub mod capacity;
pub mod destinations;
pub mod fleet_map;
pub mod forecast;
pub mod servers;
pub mod sites;
pub mod store_points;
