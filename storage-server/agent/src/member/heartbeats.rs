//! Heartbeats: periodic reports of the server's state and its probe results.

use std::{sync::Arc, time::Duration};

use bursar_domain::Timestamp;
use bursar_net::{Caller, WallClock};
use bursar_protocol::{Heartbeat, ON_TRIAL, ProbeReport, ServerRequest, ServerResponse};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use super::{AgreedLevel, DiskUsage, FleetProjection, Outbox, ProbeResults, search::Search, upgrades::HeartbeatAnswer};

/// Interval until the authority sends one.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum interval, whatever the authority sends.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

pub(super) struct RunningVersion {
    pub version: String,
    /// Whether the server may still return to its former version.
    pub is_on_trial: bool,
}

/// Sends the heartbeats of a server.
pub(super) struct HeartbeatSender {
    version: watch::Receiver<RunningVersion>,
    clock: Arc<dyn WallClock>,
    fleet_projection: watch::Receiver<FleetProjection>,
    disk_usage: Arc<DiskUsage>,
    probe_results: Arc<ProbeResults>,
    level: Arc<AgreedLevel>,
    answers: watch::Sender<HeartbeatAnswer>,
    /// Interval between heartbeats, and timeout for each answer.
    interval: Duration,
}

impl HeartbeatSender {
    pub(super) fn new(
        version: watch::Receiver<RunningVersion>,
        clock: Arc<dyn WallClock>,
        fleet_projection: watch::Receiver<FleetProjection>,
        disk_usage: Arc<DiskUsage>,
        probe_results: Arc<ProbeResults>,
        level: Arc<AgreedLevel>,
        answers: watch::Sender<HeartbeatAnswer>,
    ) -> Self {
        Self { version, clock, fleet_projection, disk_usage, probe_results, level, answers, interval: DEFAULT_INTERVAL }
    }

    /// Sends heartbeats, the first one immediately. Returns the reason when the node cannot be used any more.
    pub(super) async fn run(&mut self, caller: &Caller, search: &mut Search, outbox: &Outbox) -> String {
        // The first heartbeat has no probe results: after a node failure all of its servers connect to another node at once.
        let mut probe_reports = Vec::new();
        let mut round_trip = Duration::ZERO;
        loop {
            let begun = Instant::now();
            let heartbeat = self.heartbeat(probe_reports.clone(), round_trip);
            let reported = outbox.delivered();
            let request = ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat), reported: reported.clone() };
            match caller.call(&request, begun + self.interval).await {
                Ok(ServerResponse::HeartbeatReceived { again_ms, level, ledger_differs, assignment }) => {
                    round_trip = begun.elapsed();
                    self.level.set(level);
                    search.mark_useful();
                    self.answers.send_replace(HeartbeatAnswer { sent_at: Some(begun), node: search.last_node(), assignment });
                    if ledger_differs {
                        outbox.resend_unless_changed(&reported);
                    }
                    self.probe_results.mark_reported(&probe_reports);
                    self.interval = Duration::from_millis(again_ms).max(INTERVAL_MIN);
                    search.set_heartbeat_interval(self.interval);
                }
                Ok(ServerResponse::Unavailable { detail } | ServerResponse::Refused { detail, .. }) => return detail,
                Ok(
                    ServerResponse::StatusUpdateRecorded { .. }
                    | ServerResponse::Release(_)
                    | ServerResponse::Certificate(_)
                    | ServerResponse::Archives(_)
                    | ServerResponse::Leftovers(_)
                    | ServerResponse::Labels(_)
                    | ServerResponse::SurveyRecord(_)
                    | ServerResponse::RepositoryHome(_),
                ) => {
                    return "unexpected answer to a heartbeat".to_owned();
                }
                Err(error) => return error.to_string(),
            }
            sleep_until(begun + self.interval).await;
            probe_reports = self.probe_results.next(Instant::now(), self.interval);
        }
    }

    fn heartbeat(&self, probe_reports: Vec<ProbeReport>, round_trip: Duration) -> Heartbeat {
        let running = self.version.borrow();
        let mark = if running.is_on_trial { ON_TRIAL } else { "" };
        Heartbeat {
            version: format!("{}{mark}", running.version),
            // The leader would take the delay on the way for an error of this clock.
            now: Timestamp(self.clock.now_unix_ms()).plus_ms(round_trip.as_millis() as u64 / 2),
            position: self.fleet_projection.borrow().position(),
            store_points: self.disk_usage.capacities(self.level.get()),
            probe_reports,
        }
    }
}
