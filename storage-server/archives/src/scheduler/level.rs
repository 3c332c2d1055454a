//! The feature level of the cluster.

use bursar_domain::Level;
use tokio::sync::watch;

/// The feature level of the cluster, as last reported by an authority node. New fields and enum variants are sent only from their
/// level on, because older authority nodes refuse unknown ones.
#[derive(Debug, Default)]
pub struct AgreedLevel(watch::Sender<Option<Level>>);

impl AgreedLevel {
    pub fn set(&self, level: Level) {
        self.0.send_if_modified(|known| known.replace(level) != Some(level));
    }

    /// The level, or the first one if it is unknown.
    pub fn get(&self) -> Level {
        self.known().unwrap_or(Level::FIRST)
    }

    /// `None` if no authority node has answered since the process started.
    pub fn known(&self) -> Option<Level> {
        *self.0.borrow()
    }

    pub async fn wait_for(&self, level: Level) {
        // `self` holds the sender, so waiting cannot fail.
        let _ = self.0.subscribe().wait_for(|known| *known >= Some(level)).await;
    }
}
