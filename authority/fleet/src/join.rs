//! Joining servers: inspection of a machine before it is added, its admission, and its certificate.

mod certificates;
mod client;
mod contact;
mod duty;
mod inspection;
mod obstacles;
mod port_probes;

pub(crate) use certificates::server_names;
pub use certificates::{CertificateStep, IssueError, Issuer};
pub(crate) use {client::JoiningServerClient, contact::contact, duty::run, inspection::inspect};
