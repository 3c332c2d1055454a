//! Advice for errors of `bursar authority init` and `join`.

use std::path::Path;

use super::{ClusterInitError, CommandError, JoinError};
use crate::advice::{Advice, CLOCK};

const TOKEN: &str = "The file must contain exactly the line that `bursar cluster invite` or `bursar server invite` printed.";

impl CommandError {
    /// What to do next after `init` or `join` failed. `help` is the help command of that subcommand.
    pub fn advice(&self, directory: &Path, help: &str) -> Advice {
        match self {
            Self::Invitation { .. } => Advice::next(help).with_hint(TOKEN),
            Self::Init(ClusterInitError::Directory(error)) | Self::Join(JoinError::Directory(error)) => {
                error.advice(directory, help)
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

#[cfg(test)]
mod tests {
    use bursar_raft::StopReason;

    use super::*;
    use crate::authority::{DirectoryError, RunError};

    const INIT_HELP: &str = "bursar authority init --help";
    const JOIN_HELP: &str = "bursar authority join --help";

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
