//! What the authority learns about storage servers outside the ledger: from inspections, heartbeats and probes.
//!
//! Authority nodes pass these types to each other, and the API shows them. So their doc comments are descriptions in the OpenAPI
//! document.

mod counters;
mod errors;
mod inspection;
mod observed;
mod ports;

pub use counters::FleetCounters;
pub use errors::{ContactError, ExamineError, ObservationsError, code};
pub use inspection::{AddressFound, Inspection, Obstacle, PortFound, Warning};
pub use observed::{NodeDisk, ServerObservations, ServerObserved, StorePointObserved};
pub use ports::{PathState, PortPath, PortProbe, PortProbes};
