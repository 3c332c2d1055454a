//! Advice for errors of storage-server commands.

use std::path::Path;

use bursar_agent::{DirectoryError, InitError, MemberError, ProjectionFileError};
use bursar_host::{
    advice::{Advice, CLOCK},
    clones::LIST_ALERTS,
};
use bursar_net::shell::quoted_path;

use crate::{RunError, StorageServerError};

const LICENSE: &str = "The key is license.key in the data directory of the authority node that initialised the cluster, unless \
                       it was replaced. Copy the file here, readable only by its owner, and remove it after the command succeeded.";
const CERTIFICATE: &str = "Check that this machine's clock is right. If it is, restore the data directory from a backup, or \
                           initialise the server again in an empty one.";
const PROJECTION: &str = "The fleet exceeds the limits of this version. Install the authority's version here, and report a bug \
                          if it is installed already.";
const NEWER: &str = "Install the authority's version on this machine.";

impl StorageServerError {
    /// What to do next for the server of this data directory.
    pub fn advice(&self, directory: &Path) -> Advice {
        match self {
            Self::License(_) => Advice::next(INIT_HELP).with_hint(LICENSE),
            Self::Init(InitError::Settings(_)) => Advice::next(INIT_HELP),
            Self::Init(InitError::Certificate(_)) => Advice::next(INIT_HELP).with_hint(CLOCK),
            Self::Init(InitError::Directory(error)) | Self::Directory(error) => directory_advice(error, directory),
        }
    }
}

impl RunError {
    /// What to do next for the server of this data directory.
    pub fn advice(&self, directory: &Path) -> Advice {
        let again = || Advice::next(format!("bursar storage-server run --dir {}", quoted_path(directory)));
        match self {
            Self::Directory(error) => directory_advice(error, directory),
            Self::Certificate(_) => Advice::run_doctor(directory).with_hint(CERTIFICATE),
            Self::Listen { .. } => Advice::run_doctor(directory),
            Self::TaskStopped(_) | Self::Member(MemberError::TaskStopped(_) | MemberError::DeviceCertificate(_)) => again(),
            Self::Cloned(_) | Self::Member(MemberError::Cloned(_)) => Advice::next(LIST_ALERTS),
            Self::Member(MemberError::Excluded) => Advice::next(INIT_HELP),
            Self::Member(MemberError::Newer(_)) => Advice::next("bursar --version").with_hint(NEWER),
            Self::Member(MemberError::Projection(ProjectionFileError::TooLarge { .. })) => {
                Advice::next("bursar --version").with_hint(PROJECTION)
            }
            Self::Member(MemberError::Projection(_)) => Advice::run_doctor(directory),
        }
    }
}

const INIT_HELP: &str = "bursar storage-server init --help";

/// The errors contain their own remedies. If there is a server, the doctor shows related problems.
fn directory_advice(error: &DirectoryError, directory: &Path) -> Advice {
    match error {
        DirectoryError::NotInitialised(_) | DirectoryError::OtherFiles { .. } => Advice::next(INIT_HELP),
        DirectoryError::AlreadyInitialised { .. } | DirectoryError::ConnectionStringLocked(_) => {
            Advice::next(format!("bursar storage-server connection-string --dir {}", quoted_path(directory)))
        }
        DirectoryError::AlreadyMember(_) => Advice::next(format!("bursar storage-server run --dir {}", quoted_path(directory))),
        DirectoryError::Settings(_)
        | DirectoryError::File(_)
        | DirectoryError::Format(_)
        | DirectoryError::Certificate { .. }
        | DirectoryError::Membership { .. }
        | DirectoryError::Mismatch { .. } => Advice::run_doctor(directory),
    }
}

#[cfg(test)]
mod tests {
    use bursar_host::license::LicenseFileError;
    use bursar_net::{CertificateError, FileError};

    use super::*;

    #[test]
    fn every_error_suggests_a_command() {
        let root = Path::new("/srv/server");
        let file = || FileError::NotFound { path: root.to_owned() };
        let text = |advice: Advice| advice.to_string();
        let license = StorageServerError::License(LicenseFileError::File(file()));
        assert_eq!(text(license.advice(root)), format!("hint: {LICENSE}\nnext: {INIT_HELP}"));
        let empty = DirectoryError::NotInitialised(root.to_owned());
        assert_eq!(text(StorageServerError::Directory(empty).advice(root)), format!("next: {INIT_HELP}"));
        let member = DirectoryError::AlreadyMember(root.to_owned());
        assert_eq!(text(StorageServerError::Directory(member).advice(root)), "next: bursar storage-server run --dir /srv/server");
        let spaced = Path::new("/srv/my server");
        let existing = StorageServerError::Directory(DirectoryError::AlreadyInitialised { path: spaced.to_owned() });
        assert_eq!(text(existing.advice(spaced)), "next: bursar storage-server connection-string --dir '/srv/my server'");
        let lost = RunError::Directory(DirectoryError::File(file()));
        assert_eq!(text(lost.advice(root)), "next: bursar doctor --dir /srv/server");
        let certificate = RunError::Certificate(CertificateError::TimeRange);
        assert_eq!(text(certificate.advice(root)), format!("hint: {CERTIFICATE}\nnext: bursar doctor --dir /srv/server"));
        let large = RunError::Member(MemberError::Projection(ProjectionFileError::TooLarge { bytes: 1 }));
        assert_eq!(text(large.advice(root)), format!("hint: {PROJECTION}\nnext: bursar --version"));
        assert_eq!(text(RunError::Member(MemberError::Excluded).advice(root)), format!("next: {INIT_HELP}"));
    }
}
