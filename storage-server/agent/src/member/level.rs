//! The feature level of the cluster.

use std::sync::atomic::{AtomicU16, Ordering};

use bursar_domain::Level;

/// The feature level of the cluster, as last reported by an authority node. New fields and enum variants are sent only from their
/// level on, because older authority nodes refuse unknown ones.
#[derive(Debug, Default)]
pub(crate) struct AgreedLevel(AtomicU16);

/// No authority node has answered since the process started.
const UNKNOWN: u16 = 0;

impl AgreedLevel {
    pub(super) fn set(&self, level: Level) {
        self.0.store(level.0, Ordering::Relaxed);
    }

    /// The level, or the first one if it is unknown.
    pub(crate) fn get(&self) -> Level {
        self.known().unwrap_or(Level::FIRST)
    }

    pub(crate) fn known(&self) -> Option<Level> {
        Some(self.0.load(Ordering::Relaxed)).filter(|level| *level != UNKNOWN).map(Level)
    }
}
