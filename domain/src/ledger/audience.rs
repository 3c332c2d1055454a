//! Access to events.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::nouns::{DestinationId, ServerId};

/// The readers of a record, besides administrators, who can read all records. It is stored in the record when the change is
/// decided, so that an event stream is always filtered in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Audience {
    /// Administrators only.
    Administrators,
    /// Every storage server.
    Servers,
    /// The storage servers of a destination.
    Destination(DestinationId),
    /// One storage server.
    Server(ServerId),
}

/// A reader of an event stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    Administrator,
    Server { server: ServerId, destination: DestinationId },
}

impl Audience {
    /// Whether `reader` belongs to the audience.
    pub fn includes(self, reader: Reader) -> bool {
        let Reader::Server { server, destination } = reader else { return true };
        match self {
            Self::Administrators => false,
            Self::Servers => true,
            Self::Destination(addressed) => addressed == destination,
            Self::Server(addressed) => addressed == server,
        }
    }
}

impl fmt::Display for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Administrators => f.write_str("administrators"),
            Self::Servers => f.write_str("all servers"),
            Self::Destination(destination) => write!(f, "the servers of {destination}"),
            Self::Server(server) => server.fmt(f),
        }
    }
}
