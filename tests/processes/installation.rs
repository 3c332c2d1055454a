//! The ways to install and start the program.

mod demo;
mod fleet_file;
mod image;
mod install_manual;
mod output_streams;
mod proxies;
mod readme;
mod service_start;
mod setup;
mod systemd;
