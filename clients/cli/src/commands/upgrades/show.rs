//! `bursar upgrade show`

use clap::Args;

use super::{
    lookup::{UpgradeReader, find},
    show_upgrade,
    watch::watch,
};
use crate::{failure::Failure, options::VersionOptions, session::Session};

/// `bursar upgrade show`
#[derive(Args, Clone, Debug)]
pub struct Show {
    /// ID or version of the upgrade [default: the current or last one]
    upgrade: Option<String>,
    /// Update the display until the upgrade is installed or finalized, is aborted (exit code 1) or needs a decision (exit code 5);
    /// without a terminal, print a line for each change
    #[arg(long, conflicts_with_all = ["stale", "as_of"])]
    watch: bool,
    #[command(flatten)]
    version: VersionOptions,
}

impl Show {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let found = find(session, &self.version, self.upgrade.as_deref()).await?;
        let upgrade = UpgradeReader::new(&found).read(&session.client, &self.version.query()).await?;
        if self.watch {
            return watch(session, upgrade).await;
        }
        show_upgrade(session, &upgrade)?;
        session.show_version(&self.version)
    }
}
