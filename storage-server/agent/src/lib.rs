//! The storage server: its identity, how it joins a cluster, and its work as a member.
//!
//! [`init`] initialises a machine as a storage server: an empty [`DataDirectory`] gets an identity, a private key, a self-signed
//! certificate and a proof made with the fleet's master license key. The result is a connection string, which an operator enters
//! at the authority. [`issue`] creates a new one and revokes the old one. With a join token, the machine submits the string
//! itself, and needs no license key.
//!
//! A running server is a [`JoiningServer`] until the authority adopts it: it answers clients that know its connection string. The
//! adoption writes its [`Membership`] to the data directory. As a [`Member`] it follows the authority's events, creates and
//! monitors the directories of its store points, and reports their state. It serves the archives in them to devices, and
//! creates, moves, verifies and deletes them.
//!
//! The state received with the events is saved in a [`ProjectionFile`] together with the journal position. Both are replaced
//! atomically.

mod connection_string;
#[cfg(test)]
mod corpus;
mod directory;
mod environment;
#[cfg(test)]
mod faults;
mod identity;
mod init;
mod joining_server;
mod member;
mod membership;
mod own_disk;
mod ports;
mod projection_file;
mod settings;
mod store_points;
mod tasks;
mod tcp_probe;
mod token_join;
mod valid_connection_string;

pub use connection_string::{Issued, issue};
pub use directory::{CLUSTER_CERTIFICATE_FILE, DataDirectory, DirectoryError, LOCK_FILE, Server};
pub use environment::Environment;
pub use identity::Identity;
pub use init::{InitError, InitOptions, init};
pub use joining_server::JoiningServer;
pub use member::{Member, MemberError, TRANSFER_CONNECTIONS_MAX, TRANSFER_CONNECTIONS_PER_ADDRESS_MAX, dial_known_or_newer_node};
pub use membership::{Membership, MembershipFault};
pub use ports::{ListenError, Ports};
pub use projection_file::{PROJECTION_BYTES_MAX, ProjectionFile, ProjectionFileError, Saved};
pub use settings::{Advertised, AuthoritySettings, Listen, ScrubSettings, Settings, SettingsFault};
pub use store_points::{CreatedStorePointsError, StorePointLocation};
pub use tasks::TaskStopped;
#[doc(hidden)]
pub use token_join::{Admitted, Joined, TokenJoin, TokenJoinError};
pub use valid_connection_string::{ConnectionStringRefusal, ValidConnectionString};
