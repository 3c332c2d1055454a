//! The files of data directories, and the volumes of store points.

pub(crate) mod files;
pub(crate) mod volumes;
