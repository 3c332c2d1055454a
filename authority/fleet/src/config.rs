//! Configuration and dependencies of [`crate::Fleet`].

use std::{sync::Arc, time::Duration};

use bursar_domain::plan::failure_detection;
use bursar_net::{Blocking, Dialer, PinnedConnector};

use crate::{failure_detection::DataDisk, heartbeats::Observations, join::Issuer};

/// The shortest heartbeat interval.
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Settings for monitoring storage servers, and for upgrades.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FleetConfig {
    /// A server counts as offline after this long without a heartbeat.
    pub detection_window: Duration,
    /// Minimum pause between two rounds of port probes by an authority node.
    pub probe_interval: Duration,
    /// In an upgrade, how long a machine must work with the other version before the next one follows.
    pub probation: Duration,
}

impl Default for FleetConfig {
    fn default() -> Self {
        Self {
            detection_window: Duration::from_millis(failure_detection::WINDOW_MS),
            probe_interval: Duration::from_secs(10),
            probation: Duration::from_secs(30),
        }
    }
}

impl FleetConfig {
    pub(crate) fn detection_window_ms(&self) -> u64 {
        u64::try_from(self.detection_window.as_millis()).unwrap_or(u64::MAX)
    }

    /// Heartbeat interval: two heartbeats in a row may be lost within the detection window.
    pub(crate) fn heartbeat_interval(&self) -> Duration {
        (self.detection_window / 3).max(HEARTBEAT_INTERVAL_MIN)
    }

    /// How often the leader checks for missing heartbeats.
    pub(crate) fn check_interval(&self) -> Duration {
        self.detection_window / 10
    }
}

/// Dependencies of a [`crate::Fleet`].
pub struct FleetParts {
    /// Calls storage servers, authenticated as this node.
    pub dialer: Arc<Dialer>,
    /// Calls machines of which only the certificate fingerprint is known.
    pub pinned: Arc<dyn PinnedConnector>,
    /// Issues certificates to storage servers.
    pub issuer: Issuer,
    /// Observations of this node while it leads. The same instance answers the requests that other nodes forward to it.
    pub observations: Arc<Observations>,
    /// The disk of this node's data directory.
    pub disk: DataDisk,
    /// Runs the work that takes long with many archives: plans and lists.
    pub blocking: Arc<dyn Blocking>,
}
