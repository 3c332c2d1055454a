//! The traits through which the API reaches the cluster, the storage servers and the files of releases.

pub(crate) mod authority;
pub(crate) mod fleet;
mod node;
pub(crate) mod release_files;
