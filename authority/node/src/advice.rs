//! Advice for errors of authority-node commands.

use std::path::Path;

use bursar_net::shell::quoted_path;
use bursar_raft::StopReason;

use super::{ClusterInitError, CommandError, DirectoryError, JoinError, RunError, recovery::RecoveryError};
use crate::{
    advice::{Advice, CLOCK},
    clones::LIST_ALERTS,
};

const INIT_HELP: &str = "bursar authority init --help";
const JOIN_HELP: &str = "bursar authority join --help";
const TOKEN: &str = "The file must contain exactly the line that `bursar cluster invite` printed.";
const CERTIFICATE: &str = "Check that this machine's clock is right. If it is, the doctor shows which file is wrong.";

impl CommandError {
    /// What to do next after `init` or `join` failed. `help` is the help command of that subcommand.
    pub fn advice(&self, directory: &Path, help: &str) -> Advice {
        match self {
            Self::Invitation { .. } => Advice::next(help).with_hint(TOKEN),
            Self::Init(ClusterInitError::Directory(error)) | Self::Join(JoinError::Directory(error)) => {
                directory_advice(error, directory, help)
            }
            Self::Init(ClusterInitError::Certificate(_)) | Self::Join(JoinError::Certificate(_) | JoinError::Seal(_)) => {
                Advice::next(help).with_hint(CLOCK)
            }
            Self::Join(JoinError::Refused { code, .. }) if code.starts_with("join_token_") => {
                Advice::next("bursar cluster invite --out FILE")
            }
            Self::Join(JoinError::Refused { .. }) => Advice::next("bursar cluster members"),
            Self::Join(JoinError::Unreachable { .. }) => Advice::next("bursar status"),
            Self::File(_) | Self::License(_) | Self::Addresses(_) => Advice::next(help),
        }
    }
}

impl RecoveryError {
    /// What to do next after a command for emergencies failed. `help` is the help command of that subcommand.
    pub fn advice(&self, directory: &Path, help: &str) -> Advice {
        let recover = |option| Advice::next(format!("bursar authority recover --dir {} {option}", quoted_path(directory)));
        match self {
            Self::Directory(error) => directory_advice(error, directory, help),
            Self::Certificate(_) => Advice::next(help).with_hint(CLOCK),
            Self::Store(_) | Self::Unusable(_) => Advice::run_doctor(directory),
            Self::OtherNodeRuns(_) | Self::LaterEpoch { .. } => recover("--dry-run"),
            Self::LevelTooLow(_) => recover("--new-setup-secret --dry-run"),
            Self::Unconfirmed { with_setup_secret: true } => recover("--new-setup-secret --yes"),
            Self::Unconfirmed { with_setup_secret: false } => recover("--yes"),
            Self::File(_)
            | Self::Key { .. }
            | Self::Addresses(_)
            | Self::Backup { .. }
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
            Self::Directory(error) => directory_advice(error, directory, INIT_HELP),
            Self::Certificate(_) => Advice::run_doctor(directory).with_hint(CERTIFICATE),
            Self::Listen { .. } | Self::ListenerStopped { .. } => again(),
            Self::Cloned(_) => Advice::next(LIST_ALERTS),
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

/// The errors contain their own remedies. If there is a node, the doctor shows related problems. Otherwise `help` explains how to
/// create one.
fn directory_advice(error: &DirectoryError, directory: &Path, help: &str) -> Advice {
    match error {
        DirectoryError::NotInitialised(_) | DirectoryError::OtherFiles { .. } | DirectoryError::Founding(_) => Advice::next(help),
        DirectoryError::AlreadyInitialised(_) => Advice::next(run(directory)),
        DirectoryError::File(_)
        | DirectoryError::Config(_)
        | DirectoryError::Format(_)
        | DirectoryError::Certificate { .. }
        | DirectoryError::ClusterKey { .. }
        | DirectoryError::Foreign { .. }
        | DirectoryError::Store(_)
        | DirectoryError::ForeignFounding { .. }
        | DirectoryError::SetupSecret(_)
        | DirectoryError::LicenseKey(_)
        | DirectoryError::Joining(_)
        | DirectoryError::Members(_) => Advice::run_doctor(directory),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_suggests_a_command() {
        let root = Path::new("/srv/node");
        let text = |advice: Advice| advice.to_string();
        let empty = || DirectoryError::NotInitialised(root.to_owned());
        assert_eq!(text(RunError::Directory(empty()).advice(root)), format!("next: {INIT_HELP}"));
        let made = ClusterInitError::Directory(DirectoryError::AlreadyInitialised(root.to_owned()));
        assert_eq!(text(CommandError::Init(made).advice(root, INIT_HELP)), "next: bursar authority run --dir /srv/node");
        let joined = JoinError::Directory(empty());
        assert_eq!(text(CommandError::Join(joined).advice(root, JOIN_HELP)), format!("next: {JOIN_HELP}"));
        let used = JoinError::Refused { code: "join_token_used".into(), reason: "it was used".into(), remedy: "Invite.".into() };
        assert_eq!(text(CommandError::Join(used).advice(root, JOIN_HELP)), "next: bursar cluster invite --out FILE");
        let damaged = DirectoryError::SetupSecret(root.join("setup-secret"));
        assert_eq!(text(RunError::Directory(damaged).advice(root)), "next: bursar doctor --dir /srv/node");
        assert_eq!(text(RunError::Stopped(StopReason::Removed).advice(root)), format!("next: {JOIN_HELP}"));
    }
}
