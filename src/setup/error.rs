//! Why `bursar setup` has stopped.

use std::{
    io,
    path::{Path, PathBuf},
};

use bursar_net::{Address, FileError, shell::quoted_path};
use bursar_wire::ClientError;

use super::TIMEOUT;
use crate::{
    advice::Advice,
    authority::{CommandError, DirectoryError},
    joining::JoiningError,
    service::{AUTHORITY_DIRECTORY, StartError},
};

const HELP: &str = "bursar setup --help";
const REPEAT: &str = "Correct this, and run `bursar setup` again. It continues where it stopped.";

#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error("{0} is required")]
    Missing(&'static str),
    #[error("the services of the package are not installed, or systemd does not run. Install the package, or pass --dir")]
    NoServices,
    #[error("only root can set up the services. Run the command with sudo, or pass --dir")]
    NotRoot,
    #[error(
        "this machine was set up at {existing}, not at {given}. Leave out --address, or see “Change addresses” in the manual"
    )]
    OtherAddress { given: String, existing: String },
    #[error(
        "{} has a storage server of a fleet that this machine has not set up. To add a node to that fleet, use `bursar authority \
         join`", .0.display()
    )]
    ServerOfAnotherFleet(PathBuf),
    #[error("cannot listen on port {port}: {source}. Stop the program that uses it, or choose other ports with --first-port")]
    Port { port: u16, source: io::Error },
    #[error("{address} does not lead to this machine: {reason}. Pass another --address, or correct its name or its firewall")]
    Address { address: Address, reason: String },
    #[error("the setup secret is used, and no saved context has a valid token. Log in as an administrator first")]
    NotLoggedIn { url: String, ca_file: PathBuf },
    #[error("cannot use the contexts of the command line: {0}")]
    Context(String),
    #[error("{0} after {seconds} s", seconds = TIMEOUT.as_secs())]
    Timeout(&'static str),
    #[error("the store point at {path} is not usable: {detail}")]
    StorePoint { path: String, detail: String },
    #[error("cannot {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{0}")]
    Api(String),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    NodeDirectory(#[from] DirectoryError),
    #[error(transparent)]
    Init(#[from] CommandError),
    #[error(transparent)]
    Join(#[from] JoiningError),
    #[error(transparent)]
    Start(#[from] StartError),
}

impl From<ClientError> for SetupError {
    fn from(error: ClientError) -> Self {
        Self::Api(match error {
            ClientError::Problem { problem, .. } => format!("{} {}", problem.detail, problem.hint.unwrap_or_default()),
            error => error.to_string(),
        })
    }
}

impl SetupError {
    pub(super) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }

    /// 2 for invalid input, 3 without a login, 5 if the machine has another fleet, else 1.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Missing(_) | Self::NoServices | Self::NotRoot | Self::Address { .. } => 2,
            Self::NotLoggedIn { .. } => 3,
            Self::OtherAddress { .. } | Self::ServerOfAnotherFleet(_) => 5,
            _ => 1,
        }
    }

    /// `folder` is the value of `--dir`.
    pub fn advice(&self, folder: Option<&Path>) -> Advice {
        let node = folder.map_or(AUTHORITY_DIRECTORY.into(), |folder| folder.join("authority"));
        match self {
            Self::NotLoggedIn { url, ca_file } => {
                Advice::next(format!("bursar login --url {url} --ca-file {} --user NAME", quoted_path(ca_file)))
                    .with_hint("If all credentials are lost, stop the node, run `bursar authority new-setup-secret`, and repeat.")
            }
            Self::Start(error) => Advice::next(error.next_command()).with_hint(REPEAT),
            Self::Timeout(_) | Self::NodeDirectory(_) => Advice::run_doctor(&node).with_hint(REPEAT),
            Self::StorePoint { .. } => Advice::next("bursar store-point list").with_hint(REPEAT),
            Self::Api(_) | Self::Io { .. } | Self::File(_) | Self::Context(_) | Self::Join(_) => {
                Advice::next(HELP).with_hint(REPEAT)
            }
            _ => Advice::next(HELP),
        }
    }
}
