//! Results of port probes, and their selection for heartbeats.
//!
//! The size of a heartbeat is limited, whatever the number of peers. It includes changed results first, so that a blocked port is
//! reported with the next heartbeat, and then the others in turn, so that a new leader receives all of them over time. In a
//! large fleet, an unchanged result is repeated only as often as it is probed.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
    ops::Bound,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_protocol::{MemberId, PROBE_REPORTS_MAX, PortRole, ProbeOutcome, ProbeReport, Probed};
use tokio::time::Instant;

use super::probes::INTERVAL_PER_PORT;

/// Number of results in a heartbeat beyond the number of probes per heartbeat interval.
const EXTRA_REPORTS: u128 = 7;

/// The last probe result of each port.
#[derive(Default)]
pub(super) struct ProbeResults(Mutex<ProbeState>);

/// A probed port: its owner and kind.
pub(super) type ProbedPort = (MemberId, PortRole);

#[derive(Default)]
struct ProbeState {
    results: BTreeMap<ProbedPort, (Probed, Instant)>,
    /// Changed results that the authority has not received.
    unreported: BTreeSet<ProbedPort>,
    /// The last port that was reported in turn.
    last_in_turn: Option<ProbedPort>,
    /// The minimum time between the starts of two rounds of reports in turn.
    round_interval: Duration,
    round_started_at: Option<Instant>,
}

impl ProbeResults {
    /// Records a probe result.
    pub(super) fn record_result(&self, port: ProbedPort, probed: Probed, at: Instant) {
        let mut state = self.state();
        let is_unchanged = |before: &Probed| is_same_kind(&before.outcome, &probed.outcome) && before.address == probed.address;
        let has_changed = state.results.get(&port).is_none_or(|(before, _)| !is_unchanged(before));
        if has_changed {
            state.unreported.insert(port);
        }
        state.results.insert(port, (probed, at));
    }

    /// Removes the results of all other ports.
    pub(super) fn retain_ports(&self, ports: &BTreeSet<ProbedPort>) {
        let mut state = self.state();
        state.results.retain(|port, _| ports.contains(port));
        state.unreported.retain(|port| ports.contains(port));
    }

    /// Limits how often unchanged results are repeated.
    pub(super) fn set_round_interval(&self, interval: Duration) {
        self.state().round_interval = interval;
    }

    /// Whether a port has a result.
    pub(super) fn has(&self, port: ProbedPort) -> bool {
        self.state().results.contains_key(&port)
    }

    /// The results for the next heartbeat: as many as probes run until the following one (`until_next`), and a few more. The
    /// limit matters because the heartbeats of many servers may share a slow link.
    pub(super) fn next(&self, now: Instant, until_next: Duration) -> Vec<ProbeReport> {
        let probes = until_next.as_millis() / INTERVAL_PER_PORT.as_millis();
        let limit = usize::try_from(probes + EXTRA_REPORTS).map_or(PROBE_REPORTS_MAX, |limit| limit.min(PROBE_REPORTS_MAX));
        let mut state = self.state();
        let mut ports: Vec<_> = state.unreported.iter().copied().take(limit).collect();
        let is_round_due = state.round_started_at.is_none_or(|at| now >= at + state.round_interval);
        let (after_last, upto_last) = match state.last_in_turn {
            Some(last) => (Bound::Excluded(last), Bound::Included(last)),
            None => (Bound::Unbounded, Bound::Unbounded),
        };
        let following = state.results.range((after_last, Bound::Unbounded)).filter(|_| state.last_in_turn.is_some());
        let next_round = state.results.range((Bound::Unbounded, upto_last)).filter(|_| is_round_due);
        let in_turn = following.chain(next_round).map(|(port, _)| *port).filter(|port| !state.unreported.contains(port));
        let in_turn: Vec<_> = in_turn.take(limit - ports.len()).collect();
        if let Some(last) = in_turn.last().copied()
            && state.last_in_turn.replace(last).is_none_or(|former| last <= former)
        {
            state.round_started_at = Some(now);
        }
        ports.extend(in_turn);
        ports.sort_unstable();
        ports.into_iter().filter_map(|port| state.report(port, now)).collect()
    }

    /// Marks results as received by the authority.
    pub(super) fn mark_reported(&self, reports: &[ProbeReport]) {
        let mut state = self.state();
        for report in reports {
            let port = (report.of, report.port);
            // The result may have changed since.
            if state.results.get(&port).is_some_and(|(now, _)| is_same_kind(&now.outcome, &report.probed.outcome)) {
                state.unreported.remove(&port);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, ProbeState> {
        // Every operation leaves the data consistent, so a poisoned lock can be used.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProbeState {
    fn report(&self, port: ProbedPort, now: Instant) -> Option<ProbeReport> {
        let (probed, at) = self.results.get(&port)?.clone();
        let ago_ms = u64::try_from(now.saturating_duration_since(at).as_millis()).unwrap_or(u64::MAX);
        Some(ProbeReport { of: port.0, port: port.1, probed, ago_ms })
    }
}

/// Whether two outcomes are of the same kind. Durations and error texts are ignored.
fn is_same_kind(one: &ProbeOutcome, other: &ProbeOutcome) -> bool {
    discriminant(one) == discriminant(other)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bursar_domain::{ServerId, Timestamp};
    use bursar_net::frame;
    use bursar_protocol::{Heartbeat, ServerRequest};

    use super::*;

    const PEERS: u64 = 10_000;
    /// Heartbeat interval, and the number of results per heartbeat at this interval.
    const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
    const REPORTS_PER_HEARTBEAT: usize = 32;
    const PORTS: [PortRole; 3] = PortRole::ALL;

    fn probed(peer: u64, outcome: ProbeOutcome) -> Probed {
        let address = format!("storage-server-{peer}.a-rather-long-domain.example:4288").parse().expect("an address");
        Probed { address, outcome }
    }

    fn open() -> ProbeOutcome {
        ProbeOutcome::Reached { after_us: 900 }
    }

    /// Results for all ports of `peers` servers.
    fn results_of_peers(peers: u64, outcome: &ProbeOutcome, at: Instant) -> ProbeResults {
        let results = ProbeResults::default();
        for (peer, port) in (1..=peers).flat_map(|peer| PORTS.map(|port| (peer, port))) {
            results.record_result((MemberId::Server(ServerId(peer)), port), probed(peer, outcome.clone()), at);
        }
        results
    }

    fn ports(reports: &[ProbeReport]) -> BTreeSet<ProbedPort> {
        reports.iter().map(|report| (report.of, report.port)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn heartbeats_report_changes_first_and_then_in_turn() {
        let begun = Instant::now();
        let long_error = ProbeOutcome::Failed { detail: "no route to host ".repeat(100) }.bounded();
        let results = results_of_peers(PEERS, &long_error, begun);
        let all = usize::try_from(PEERS).expect("they are few") * PORTS.len();
        let round = all.div_ceil(REPORTS_PER_HEARTBEAT);

        // In the first round all results are new, in the second they are reported in turn. Each round includes every port once.
        for _ in 0..2 {
            let mut reported = BTreeSet::new();
            for _ in 0..round {
                let batch = results.next(begun + Duration::from_secs(3), HEARTBEAT_INTERVAL);
                assert!(batch.iter().all(|report| report.ago_ms == 3_000));
                let heartbeat = Heartbeat {
                    version: "0.1.0".into(),
                    now: Timestamp(0),
                    position: None,
                    store_points: BTreeMap::new(),
                    probe_reports: batch.clone(),
                };
                let bytes = frame::encode(&ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat), reported: Vec::new() })
                    .expect("a frame")
                    .len();
                assert!(batch.len() <= REPORTS_PER_HEARTBEAT && bytes < 64 * 1024, "{} results in {bytes} bytes", batch.len());
                results.mark_reported(&batch);
                reported.extend(ports(&batch));
            }
            assert_eq!(reported.len(), all);
        }
        let slow = Duration::from_secs(3_600);
        assert_eq!(results.next(begun, slow).len(), PROBE_REPORTS_MAX, "limit for long intervals");

        let port = (MemberId::Server(ServerId(7_777)), PortRole::Transfer);
        results.record_result(port, probed(7_777, ProbeOutcome::TimedOut), begun);
        let batch = results.next(begun, HEARTBEAT_INTERVAL);
        assert!(ports(&batch).contains(&port), "a changed result is reported at once");
        // The heartbeat was lost: the result is sent again.
        assert!(ports(&results.next(begun, HEARTBEAT_INTERVAL)).contains(&port));
        // The result changed again before the answer arrived, so it is sent again.
        results.record_result(port, probed(7_777, open()), begun);
        results.mark_reported(&batch);
        let batch = results.next(begun, HEARTBEAT_INTERVAL);
        assert!(batch.iter().any(|report| (report.of, report.port) == port && report.probed.outcome.is_reached()));
        results.mark_reported(&batch);
        assert!(!ports(&results.next(begun, HEARTBEAT_INTERVAL)).contains(&port), "an unchanged result waits for its turn");
    }

    #[tokio::test(start_paused = true)]
    async fn few_peers_are_in_every_heartbeat_until_removed() {
        let results = results_of_peers(3, &open(), Instant::now());
        for _ in 0..3 {
            let batch = results.next(Instant::now(), HEARTBEAT_INTERVAL);
            assert_eq!(batch.len(), 9);
            results.mark_reported(&batch);
        }
        let left: BTreeSet<_> = PORTS.map(|port| (MemberId::Server(ServerId(2)), port)).into();
        results.retain_ports(&left);
        assert_eq!(ports(&results.next(Instant::now(), HEARTBEAT_INTERVAL)), left);
    }

    #[tokio::test(start_paused = true)]
    async fn large_fleet_repeats_unchanged_results_once_per_round() {
        let begun = Instant::now();
        let results = results_of_peers(3, &open(), begun);
        results.set_round_interval(Duration::from_secs(60));
        let report_at = |seconds| {
            let batch = results.next(begun + Duration::from_secs(seconds), HEARTBEAT_INTERVAL);
            results.mark_reported(&batch);
            batch.len()
        };
        assert_eq!([0, 5, 10, 60, 65, 70].map(report_at), [9, 9, 0, 0, 9, 0]);
        results.record_result((MemberId::Server(ServerId(2)), PortRole::Peer), probed(2, ProbeOutcome::TimedOut), begun);
        assert_eq!([75, 80].map(report_at), [1, 0]);
    }
}
