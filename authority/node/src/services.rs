//! What a running node serves to other machines, and provides to the API.
//!
//! | module | service |
//! |---|---|
//! | `admission` | admits new authority nodes on the peer port |
//! | `farewell` | learns from a removed node which events only it has |
//! | `releases` | the files of releases, for the API and for other machines |
//! | `storage_servers` | the fleet of storage servers, for the API |
//! | `diagnostics` | the node's part of a support bundle |

pub(crate) mod admission;
pub(crate) mod diagnostics;
pub(crate) mod farewell;
pub(crate) mod releases;
pub(crate) mod storage_servers;
