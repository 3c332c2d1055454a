//! The data path of storage servers.
