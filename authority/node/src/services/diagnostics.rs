//! What a node contributes to a support bundle.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use bursar_api::Diagnostics;
use bursar_host::World;
use bursar_installer::UpgradeSettings;
use bursar_net::settings_to_toml;
use bursar_wire::support_bundle::NodeReport;
use tokio::time::Instant;

use crate::{Config, Extensions};

pub(crate) struct NodeDiagnostics {
    world: World,
    root: PathBuf,
    settings: String,
    extensions: Arc<dyn Extensions>,
}

impl NodeDiagnostics {
    /// Reports the settings in effect instead of their file, which may have changed and may have secrets in its comments.
    pub(crate) fn new(
        world: &World,
        root: &Path,
        config: &Config,
        upgrades: &UpgradeSettings,
        extensions: Arc<dyn Extensions>,
    ) -> Self {
        let (table, probation) = (UpgradeSettings::TABLE, upgrades.probation.as_secs());
        let settings = format!("{}\n[{table}]\nprobation_seconds = {probation}\n", settings_to_toml(config));
        Self { world: world.clone(), root: root.to_owned(), settings, extensions }
    }
}

#[async_trait]
impl Diagnostics for NodeDiagnostics {
    async fn report(&self, deadline: Instant) -> NodeReport {
        let doctor = self.extensions.doctor_report(&self.world, &self.root, deadline).await;
        NodeReport { settings: self.settings.clone(), doctor, log: self.extensions.recent_log() }
    }
}
