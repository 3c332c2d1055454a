//! Metrics of the API in the Prometheus text format.

mod protection;

use std::{
    collections::BTreeMap,
    fmt::{Display, Write},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use axum::http::{Method, StatusCode};
use bursar_domain::{
    State,
    alert::{Alert, Kind, Severity},
};
use bursar_raft::{NodeStatus, SyncTimes};

pub(crate) use protection::write_protection;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

const METHODS: [&str; 6] = ["GET", "POST", "PATCH", "PUT", "DELETE", "other"];
const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const BUCKETS_MS: [u64; 10] = [1, 2, 5, 10, 25, 50, 100, 500, 2_500, 10_000];

/// The counters of the API. Labels have a fixed set of values, so clients cannot create new time series.
#[derive(Default)]
pub(crate) struct Metrics {
    requests: [[AtomicU64; CLASSES.len()]; METHODS.len()],
    reads: Histogram,
    writes: Histogram,
    pub(crate) streams_opened: AtomicU64,
    pub(crate) stream_records: AtomicU64,
    pub(crate) stream_readers_too_slow: AtomicU64,
}

#[derive(Default)]
struct Histogram {
    buckets: [AtomicU64; BUCKETS_MS.len()],
    count: AtomicU64,
    sum_us: AtomicU64,
}

impl Metrics {
    pub(crate) fn record_request(&self, method: &Method, status: StatusCode, duration: Duration) {
        let row = METHODS.iter().position(|known| *known == method.as_str()).unwrap_or(METHODS.len() - 1);
        let class = usize::from(status.as_u16() / 100).clamp(1, CLASSES.len()) - 1;
        self.requests[row][class].fetch_add(1, Relaxed);
        let histogram = if method.is_safe() { &self.reads } else { &self.writes };
        histogram.observe(duration);
    }

    pub(crate) fn write(&self, page: &mut Page) {
        page.family("bursar_http_requests_total", "counter", "HTTP requests answered, by method and status class.");
        for (method, row) in METHODS.iter().zip(&self.requests) {
            for (class, count) in CLASSES.iter().zip(row) {
                let count = count.load(Relaxed);
                if count > 0 {
                    page.sample("bursar_http_requests_total", &[("method", method), ("status", class)], count);
                }
            }
        }
        page.family("bursar_http_request_seconds", "histogram", "Time from the request head to the response head.");
        self.reads.write(page, "read");
        self.writes.write(page, "write");
        let counter =
            |page: &mut Page, name, help, counter: &AtomicU64| page.single(name, "counter", help, counter.load(Relaxed));
        counter(page, "bursar_streams_opened_total", "Event streams opened.", &self.streams_opened);
        counter(page, "bursar_stream_records_total", "Records sent on event streams.", &self.stream_records);
        counter(
            page,
            "bursar_stream_readers_too_slow_total",
            "Event streams closed because of a write timeout.",
            &self.stream_readers_too_slow,
        );
    }
}

impl Histogram {
    fn observe(&self, duration: Duration) {
        let microseconds = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        if let Some(bucket) = BUCKETS_MS.iter().position(|bound_ms| microseconds <= bound_ms * 1_000) {
            self.buckets[bucket].fetch_add(1, Relaxed);
        }
        self.count.fetch_add(1, Relaxed);
        self.sum_us.fetch_add(microseconds, Relaxed);
    }

    fn write(&self, page: &mut Page, kind: &str) {
        let mut cumulative = 0;
        for (bound_ms, bucket) in BUCKETS_MS.iter().zip(&self.buckets) {
            cumulative += bucket.load(Relaxed);
            let bound = seconds(bound_ms * 1_000);
            page.sample("bursar_http_request_seconds_bucket", &[("kind", kind), ("le", &bound)], cumulative);
        }
        // Read after the buckets, so that +Inf is never less than the last bucket.
        let count = self.count.load(Relaxed);
        page.sample("bursar_http_request_seconds_bucket", &[("kind", kind), ("le", "+Inf")], count);
        page.sample("bursar_http_request_seconds_sum", &[("kind", kind)], seconds(self.sum_us.load(Relaxed)));
        page.sample("bursar_http_request_seconds_count", &[("kind", kind)], count);
    }
}

/// Writes the durations of syncs, the round trips and the timeouts.
pub(crate) fn write_observations(page: &mut Page, status: &NodeStatus) {
    let of = |duration: Duration| seconds(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX));
    let (observations, syncs) = (&status.observations, status.observations.syncs);
    page.family("bursar_log_sync_seconds", "histogram", "Time to write and sync a batch of the log.");
    for (bound_ms, count) in SyncTimes::BOUNDS_MS.iter().zip(syncs.within) {
        page.sample("bursar_log_sync_seconds_bucket", &[("le", &seconds(bound_ms * 1_000))], count);
    }
    page.sample("bursar_log_sync_seconds_bucket", &[("le", "+Inf")], syncs.count);
    page.sample("bursar_log_sync_seconds_sum", &[], of(syncs.total));
    page.sample("bursar_log_sync_seconds_count", &[], syncs.count);
    let (pending, is_stalled) = (of(syncs.pending.unwrap_or_default()), observations.stall(status.id).is_some());
    page.single("bursar_log_sync_pending_seconds", "gauge", "Duration of the sync in progress, or 0.", pending);
    page.single("bursar_raft_stalled", "gauge", "1 if this node makes no progress.", u8::from(is_stalled));
    let help = "Elections seen in the last 15 minutes, without leadership transfers.";
    page.single("bursar_raft_recent_elections", "gauge", help, observations.recent_elections);
    page.single("bursar_raft_lease_seconds", "gauge", "Current length of the leader's lease.", of(observations.timeouts.lease));
    page.family("bursar_raft_round_trip_seconds", "gauge", "Round trip to a peer that responds.");
    for (node, round_trip_ms) in observations.reports.get(&status.id).into_iter().flat_map(|report| &report.round_trips_ms) {
        page.sample("bursar_raft_round_trip_seconds", &[("node", &node.0.to_string())], seconds(round_trip_ms * 1_000));
    }
}

/// Writes the numbers of alerts.
pub(crate) fn write_alerts(page: &mut Page, state: &State) {
    write_alert_counts(page, state, "bursar_alerts_firing", "Firing alerts, by kind and severity.", Alert::is_firing);
    write_alert_counts(
        page,
        state,
        "bursar_alerts_needing_attention",
        "Firing alerts that are neither acknowledged nor covered, by kind and severity.",
        |alert| alert.is_firing() && alert.acknowledgement.is_none() && alert.inhibited_by.is_none(),
    );
}

/// Writes zeros too, so that a series ends only when the node is down.
fn write_alert_counts(page: &mut Page, state: &State, name: &str, help: &str, is_counted: fn(&Alert) -> bool) {
    let mut counts: BTreeMap<(Kind, Severity), u64> = BTreeMap::new();
    // Only open alerts have a key.
    for alert in state.alerts().range(..).filter(|alert| is_counted(alert)) {
        *counts.entry((alert.kind, alert.severity)).or_default() += 1;
    }
    page.family(name, "gauge", help);
    for kind in Kind::ALL {
        for severity in [Severity::Warning, Severity::Critical] {
            let count = counts.get(&(*kind, severity)).copied().unwrap_or_default();
            page.sample(name, &[("kind", kind.code()), ("severity", &severity.to_string())], count);
        }
    }
}

fn seconds(microseconds: u64) -> String {
    format!("{}.{:06}", microseconds / 1_000_000, microseconds % 1_000_000)
}

/// A page of samples. Label values have no line breaks.
#[derive(Default)]
pub(crate) struct Page(String);

impl Page {
    /// Starts a metric family.
    pub(crate) fn family(&mut self, name: &str, kind: &str, help: &str) {
        self.line(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}"));
    }

    /// Writes a sample of the current family.
    pub(crate) fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        let escaped = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
        let labels: Vec<_> = labels.iter().map(|(label, text)| format!("{label}=\"{}\"", escaped(text))).collect();
        match labels.as_slice() {
            [] => self.line(format_args!("{name} {value}")),
            labels => self.line(format_args!("{name}{{{}}} {value}", labels.join(","))),
        }
    }

    /// Writes a family with one sample.
    pub(crate) fn single(&mut self, name: &str, kind: &str, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }

    pub(crate) fn into_text(self) -> String {
        self.0
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        writeln!(self.0, "{line}").expect("writing to a string cannot fail");
    }
}
