//! The procedures of the authority, and the files of its nodes.

mod addresses;
mod backups;
mod certificates;
mod clones_and_license;
mod cluster_key;
mod damage;
mod data_directory;
mod interrupted_setup;
mod long_history;
mod recovery;
mod recovery_interrupted;
mod retention;
mod sites;
mod support_bundle;
