//! Advice for errors of authority-node commands.

use std::path::Path;

use bursar_host::{
    advice::{Advice, CLOCK},
    clones::LIST_ALERTS,
};
use bursar_net::shell::quoted_path;
use bursar_raft::StopReason;

use crate::{DirectoryError, RunError, recovery::RecoveryError};

const INIT_HELP: &str = "bursar authority init --help";
const JOIN_HELP: &str = "bursar authority join --help";
const CERTIFICATE: &str = "Check that this machine's clock is right. If it is, the doctor shows which file is wrong.";

impl RecoveryError {
    /// What to do next after a command for emergencies failed. `help` is the help command of that subcommand.
    pub fn advice(&self, directory: &Path, help: &str) -> Advice {
        let recover = |option| Advice::next(format!("bursar authority recover --dir {} {option}", quoted_path(directory)));
        match self {
            Self::Directory(error) => error.advice(directory, help),
            Self::Certificate(_) => Advice::next(help).with_hint(CLOCK),
            Self::Store(_) | Self::Unusable(_) => Advice::run_doctor(directory),
            Self::OtherNodeRuns(_) | Self::LaterEpoch { .. } | Self::PerhapsCutOff { .. } => recover("--dry-run"),
            Self::LevelTooLow(_) => recover("--new-setup-secret --dry-run"),
            Self::Unconfirmed { with_setup_secret: true } => recover("--new-setup-secret --yes"),
            Self::Unconfirmed { with_setup_secret: false } => recover("--yes"),
            Self::File(_)
            | Self::Key { .. }
            | Self::Addresses(_)
            | Self::Backup { .. }
            | Self::NewerBackup { .. }
            | Self::Storage(_)
            | Self::Rejected(_)
            | Self::NoNode(_)
            | Self::NodeRuns { .. }
            | Self::NoMember(_) => Advice::next(help),
        }
    }
}

impl RunError {
    /// What to do next for the node of this data directory.
    pub fn advice(&self, directory: &Path) -> Advice {
        let again = || Advice::next(run(directory));
        match self {
            Self::Directory(error) => error.advice(directory, INIT_HELP),
            Self::Certificate(_) => Advice::run_doctor(directory).with_hint(CERTIFICATE),
            Self::ApiCertificate(_) | Self::Listen { .. } | Self::ListenerStopped { .. } | Self::RemovalUnconfirmed => again(),
            Self::Cloned(_) => Advice::next(LIST_ALERTS),
            Self::LeftBehind(_) => Advice::next(LIST_ALERTS),
            Self::Stopped(StopReason::Removed) => Advice::next(JOIN_HELP),
            Self::Stopped(StopReason::Outdated { .. } | StopReason::UnreadableProposal { .. }) => {
                Advice::next("bursar --version")
            }
            Self::Stopped(StopReason::TaskPanicked { .. } | StopReason::CoreDied { .. } | StopReason::Shutdown) => again(),
            Self::Store(_)
            | Self::Start(_)
            | Self::ClusterInit(_)
            | Self::Stopped(
                StopReason::Storage(_) | StopReason::Install(_) | StopReason::BrokenState { .. } | StopReason::Refused(_),
            ) => Advice::run_doctor(directory),
        }
    }
}

fn run(directory: &Path) -> String {
    format!("bursar authority run --dir {}", quoted_path(directory))
}

impl DirectoryError {
    /// What to do next. The errors contain their own remedies. If there is a node, the doctor shows related problems. Otherwise
    /// the command `help` explains how to create one.
    pub fn advice(&self, directory: &Path, help: &str) -> Advice {
        match self {
            Self::NotInitialised(_) | Self::OtherFiles { .. } | Self::Founding(_) => Advice::next(help),
            Self::AlreadyInitialised(_) => Advice::next(run(directory)),
            Self::File(_)
            | Self::Config(_)
            | Self::Format(_)
            | Self::Certificate { .. }
            | Self::ClusterKey { .. }
            | Self::Foreign { .. }
            | Self::Store(_)
            | Self::ForeignFounding { .. }
            | Self::SetupSecret(_)
            | Self::LicenseKey(_)
            | Self::Joining(_)
            | Self::Members(_) => Advice::run_doctor(directory),
        }
    }
}
