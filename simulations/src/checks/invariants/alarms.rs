//! `no-false-alarm` and `no-projection-mismatch`: a server is reported offline only because of its own silence, not because of
//! a change of leader or a pause of the authority. A server with a working disk has the correct projection. A store point with a
//! working disk is never reported as unusable, whatever happens to other disks.

use bursar_domain::encoding::decode;
use bursar_domain::{Event, ObjectRef, Projection, Revision, ServerId, StorePointId, alert, cluster, server, store_point};
use tokio::time::Instant;

use super::{FaultContext, InvariantViolation, Journals, broken};
use crate::system::fleet::Fleet;

/// The time for messages in transit and for the leader's own check, in addition to the detection window.
const SLACK_MS: u64 = 10_000;

/// The progress of the check.
#[derive(Debug, Default)]
pub struct Alarms {
    /// For each checked record, the earliest time at which it can have entered the log.
    logged_at: Vec<Instant>,
    /// Until the new epoch starts, a recovered node applies the rest of its former log.
    is_in_former_epoch: bool,
}

impl Alarms {
    /// Checks only later records, in a cluster that is being restored or recovered.
    pub(super) fn rewound(mut self, journals: &Journals) -> Self {
        self.logged_at.truncate(journals.records().len());
        Self { is_in_former_epoch: true, ..self }
    }

    /// The earliest time at which the next record can have entered the log.
    fn next_logged_at(&self, journals: &Journals) -> Instant {
        match self.logged_at.last() {
            Some(previous) if self.is_in_former_epoch => *previous,
            // Without a quorum, a record waits in the log.
            _ => Instant::now() - journals.recent_stall().unwrap_or_default(),
        }
    }

    pub(super) fn check_new(
        &mut self,
        journals: &Journals,
        fleet: &Fleet,
        fault_context: &dyn FaultContext,
    ) -> Result<(), InvariantViolation> {
        let new = &journals.records()[self.logged_at.len()..];
        for record in new.iter().map(|sealed| &sealed.record) {
            let logged_at = self.next_logged_at(journals);
            self.logged_at.push(logged_at);
            match &record.event {
                Event::Cluster(cluster::Event::EpochStarted { .. }) => self.is_in_former_epoch = false,
                Event::Server(server::Event::WentOffline { server }) => {
                    let within_ms = fleet.detection_window_ms() + SLACK_MS + logged_at.elapsed().as_millis() as u64;
                    if !has_lost_all_known_nodes(fleet, *server, within_ms, fault_context) {
                        check_silence(fleet.process_of(*server), within_ms, record.revision, fault_context)?;
                    }
                }
                Event::StorePoint(store_point::Event::Reported {
                    store_point,
                    server,
                    report: store_point::Report::Offline(reason),
                }) => {
                    let path = path_of(journals, *store_point);
                    check_disk(fleet.process_of(*server), &path, *reason, record.revision, fault_context)?;
                }
                Event::Alert(alert::Event::Raised { alerts }) => {
                    for raised in alerts.iter().filter(|raised| raised.kind == alert::Kind::ProjectionMismatch) {
                        if let ObjectRef::Server(server) = raised.subject {
                            check_projection(fleet.process_of(server), record.revision, fault_context)?;
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// A node can be replaced or stop just after another one has joined, and before a server has learned of that. The alarm is then true.
fn has_lost_all_known_nodes(fleet: &Fleet, server: ServerId, within_ms: u64, fault_context: &dyn FaultContext) -> bool {
    let Ok(Some(saved)) = fleet.stored_projection(server) else { return false };
    let Ok(known) = decode::<Projection>(&saved.projection) else { return false };
    let runs_on = |host| fleet.authority_nodes.iter().any(|node| node.location.host.name() == host && node.running().is_some());
    let hosts = Vec::from_iter(known.authority.values().map(|node| node.control.host()));
    let lacks_a_node = fleet.authority_nodes.iter().any(|node| !hosts.contains(&node.location.host.name()));
    hosts.into_iter().all(|host| (lacks_a_node && !runs_on(host)) || fault_context.has_replaced_node(host, within_ms))
}

fn check_silence(
    process: &str,
    within_ms: u64,
    revision: Revision,
    fault_context: &dyn FaultContext,
) -> Result<(), InvariantViolation> {
    if fault_context.may_miss_heartbeats(process, within_ms) {
        return Ok(());
    }
    Err(broken("no-false-alarm", format!("revision {revision} reports {process} offline, although it ran and was reachable")))
}

/// The path of the disk of a store point.
fn path_of(journals: &Journals, store_point: StorePointId) -> String {
    let row = journals.state().store_points().get(store_point);
    row.expect("the journal has created it, and keeps removed ones").path.to_string()
}

fn check_disk(
    process: &str,
    path: &str,
    reason: store_point::OfflineReason,
    revision: Revision,
    fault_context: &dyn FaultContext,
) -> Result<(), InvariantViolation> {
    if fault_context.archive_disk_ever_failed(process, path) {
        return Ok(());
    }
    Err(broken(
        "no-false-alarm",
        format!(
            "revision {revision} reports the store point of {process} on {path} offline ({reason}), but no fault of the disk explains that"
        ),
    ))
}

fn check_projection(process: &str, revision: Revision, fault_context: &dyn FaultContext) -> Result<(), InvariantViolation> {
    if fault_context.lost_disk_or_data(process) {
        return Ok(());
    }
    Err(broken("no-projection-mismatch", format!("revision {revision} reports a wrong projection on {process}")))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::checks::invariants::journals::tests::{journals_of, some_records};

    /// storage-1 was silent, the system disk of its machine failed recently, and its first disk for archives failed once.
    struct OneServerFailed;

    impl FaultContext for OneServerFailed {
        fn may_miss_heartbeats(&self, process: &str, within_ms: u64) -> bool {
            process == "storage-1" && within_ms >= 8_000
        }

        fn lost_disk_or_data(&self, process: &str) -> bool {
            process == "storage-1"
        }

        fn archive_disk_ever_failed(&self, process: &str, path: &str) -> bool {
            process == "storage-1" && path == "/srv/storage-1/disk-1"
        }
    }

    const REVISION: Revision = Revision(7);

    #[test]
    fn server_is_offline_only_if_it_was_silent() {
        let checked = |process: &str, within_ms| {
            check_silence(process, within_ms, REVISION, &OneServerFailed).map_err(|broken| broken.detail)
        };
        assert_eq!(checked("storage-1", 8_000), Ok(()));
        for (process, within_ms) in [("storage-1", 7_999), ("storage-2", 8_000)] {
            let expected = format!("revision 7 reports {process} offline, although it ran and was reachable");
            assert_eq!(checked(process, within_ms), Err(expected));
        }
    }

    #[test]
    fn record_of_a_former_log_is_no_older_than_the_last_kept_record() {
        let times = [0, 10, 20].map(|seconds| Instant::now() + Duration::from_secs(seconds));
        let alarms = Alarms { logged_at: times.to_vec(), ..Alarms::default() };
        let kept = journals_of(&some_records()[..2]);
        assert_eq!(alarms.rewound(&kept).next_logged_at(&kept), times[1]);
    }

    #[test]
    fn projection_differs_only_after_a_disk_failure() {
        let checked = |process: &str| check_projection(process, REVISION, &OneServerFailed).map_err(|broken| broken.detail);
        assert_eq!(checked("storage-1"), Ok(()));
        let expected = "revision 7 reports a wrong projection on storage-2";
        assert_eq!(checked("storage-2"), Err(expected.to_owned()));
    }

    #[test]
    fn store_point_is_unusable_only_if_its_disk_failed() {
        let checked = |path: &str| {
            check_disk("storage-1", path, store_point::OfflineReason::Missing, REVISION, &OneServerFailed)
                .map_err(|broken| broken.detail)
        };
        assert_eq!(checked("/srv/storage-1/disk-1"), Ok(()));
        let detail = checked("/srv/storage-1/disk-2").unwrap_err();
        assert!(
            detail.starts_with("revision 7 reports the store point of storage-1 on /srv/storage-1/disk-2 offline ("),
            "{detail}"
        );
    }
}
