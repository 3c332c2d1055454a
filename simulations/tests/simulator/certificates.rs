//! Certificates of the production fleet over more than two years, with TLS. Each plan begins on 2026-01-01. A certificate is due
//! after 487 days, and expires after 730.
//!
//! No write is in progress during a time step: the authority would forget the request, and execute a retry again.

use std::fs;
use std::path::PathBuf;

use bursar_simulations::machine::network::Distances;
use bursar_simulations::plan::{Action, FaultKind, FleetOverrides, Knobs, Plan, TimeStep};
use bursar_simulations::trace::Line;

use crate::support::plan_items::{empty_plan, fault, kill, operation};
use crate::support::program::replay;

const NODES: [&str; 3] = ["authority node 1", "authority node 2", "authority node 3"];
/// Part of the line of each time step after the expiry of the first certificates.
const AFTER_EXPIRY: &str = " days, to 2028-";
const REFUSED_SERVER: &str = "storage-2 WARN bursar_agent::member::renewal certificate refused ";

/// Machines renew in spite of faults. storage-2 is down until its certificate has expired.
#[test]
fn certificates_renew_over_two_years() {
    // The certificates are due on day 510. storage-1 checks its own at least every 32 s, so it has time until day 705.
    let steps = [(5, 90), (10, 90), (18, 90), (21, 90), (28, 90), (32, 60), (42, 90), (66, 105), (72, 45), (77, 30)];
    let faults = vec![
        fault(8, 14, partition("a1")),
        fault(16, 82, kill("storage-2")),
        fault(20, 22, FaultKind::PowerLossEverywhere),
        fault(30, 35, kill("authority-2")),
        fault(40, 45, FaultKind::IsolateLeader),
        fault(70, 74, partition("s1")),
        fault(76, 79, FaultKind::PowerLoss { host: "a3".to_owned() }),
    ];
    let operations = vec![
        operation(1, Action::Create, 1),
        operation(55, Action::Change, 1),
        operation(85, Action::Read, 1),
        operation(88, Action::RenewCertificates, 2),
    ];
    let run = Run::of("renewal", &Plan { faults, operations, ..plan(90, &steps) });

    for machine in NODES.into_iter().chain(["server 1"]) {
        run.shows(&[&format!("{}until 2029-", reported(machine, 1)), AFTER_EXPIRY]);
    }
    run.shows(&[
        "certificate_expiring ",
        AFTER_EXPIRY,
        REFUSED_SERVER,
        "new certificate requested for server 2",
        &format!("{}until 2030-", reported("server 2", 1)),
        "no certificate expires soon",
    ]);
}

/// authority-3 misses the rotation, and is down until its certificate has expired. storage-2 only misses the rotation.
#[test]
fn offline_node_catches_up_with_a_rotation() {
    let steps = [(5, 200), (6, 200), (44, 200), (46, 200)];
    let faults = vec![
        fault(1, 50, kill("authority-3")),
        fault(4, 30, kill("storage-2")),
        fault(13, 15, FaultKind::PowerLoss { host: "a2".to_owned() }),
        // Afterwards all connections are new, also those of clients, which know only the first CA.
        fault(64, 66, FaultKind::PowerLossEverywhere),
    ];
    let operations = vec![operation(10, Action::RotateCa, 0), operation(25, Action::RotateCa, 0)];
    let run = Run::of("rotation", &Plan { faults, operations, ..plan(68, &steps) });

    for machine in ["authority node 1", "authority node 2", "server 1", "server 2"] {
        run.shows(&["cluster.ca_rotated ", &reported(machine, 2), AFTER_EXPIRY]);
    }
    run.shows(&[
        "rotate_ca 0 done ",
        "rotate_ca 0 refused rotation_active ",
        AFTER_EXPIRY,
        "authority-3 INFO bursar_node::tasks::certificates certificate renewed",
        &reported("authority node 3", 2),
        "cluster.ca_retired ",
    ]);
    // The new cluster key waits for the node.
    run.shows(&["cluster.key_rotation_requested ", AFTER_EXPIRY, "cluster.key_rotated "]);
}

/// The nodes renew without a quorum, and the servers after a request.
#[test]
fn fleet_returns_after_all_certificates_expired() {
    let faults = vec![fault(1, 3, FaultKind::PowerLossEverywhere)];
    let operations = vec![operation(12, Action::RenewCertificates, 0)];
    let run = Run::of("expiry", &Plan { faults, operations, ..plan(14, &[(2, 800)]) });

    for node in NODES {
        run.shows(&[AFTER_EXPIRY, &format!("{}until 2030-", reported(node, 1))]);
    }
    for server in ["server 1", "server 2"] {
        let renewed = format!("{}until 2030-", reported(server, 1));
        run.shows(&[REFUSED_SERVER, "new certificates requested for all machines", &renewed]);
    }
}

/// Three nodes on a1 to a3 and two servers on s1, at the highest feature level. A step has its second and its number of days.
fn plan(duration_s: u64, steps: &[(u64, u32)]) -> Plan {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: Some(true) };
    let mut plan = empty_plan(2, overrides, []);
    plan.topology.distances = Distances { latency_ms: vec![vec![1]], jitter_ms: 1, buffer_bytes: 64 << 10 };
    for host in &mut plan.topology.hosts {
        (host.site, host.clock_offset_ms, host.clock_drift_ppm) = (0, 0, 0);
    }
    let knobs = Knobs {
        job_ms: 1,
        clients: 1,
        followers: 1,
        heartbeat_ms: 200,
        detection_window_ms: 8_000,
        // A node needs its stored state to renew without a quorum, and a power loss keeps only the last checkpoint for certain.
        checkpoint_every: 10,
        log_kept: 20,
        ..plan.knobs.clone()
    };
    let time_steps = steps.iter().map(|&(at_s, days)| TimeStep { at_ms: at_s * 1_000, days }).collect();
    Plan { duration_ms: duration_s * 1_000, knobs, time_steps, ..plan }
}

fn partition(host: &str) -> FaultKind {
    FaultKind::Partition { hosts: [host.to_owned()].into() }
}

/// The beginning of the event with which the ledger records a certificate.
fn reported(machine: &str, ca: u32) -> String {
    format!("{machine} has a certificate from certificate authority {ca} ")
}

/// A run that has passed.
struct Run {
    /// It stays for inspection, and so does the plan beside it.
    trace_file: PathBuf,
    /// The relevant lines of the trace, without the setup.
    lines: Vec<String>,
}

impl Run {
    fn of(name: &str, plan: &Plan) -> Self {
        let (output, trace_file) = replay(&format!("certificates-{name}"), plan);
        let trace = fs::read_to_string(&trace_file).unwrap_or_default();
        let lines = trace.lines().skip_while(|line| !line.ends_with(" the plan begins"));
        let lines = lines.filter(|line| Line::parse(line).is_some_and(|line| line.is_relevant())).map(str::to_owned).collect();
        let run = Self { trace_file, lines };
        assert!(output.succeeded, "{}\n\n{}", run.summary(), output.error);
        run
    }

    /// Checks that the trace has a line with each pattern, in this order.
    fn shows(&self, patterns: &[&str]) {
        let mut lines = self.lines.iter();
        for pattern in patterns {
            let is_found = lines.any(|line| line.contains(*pattern));
            assert!(is_found, "{}\n\nexpected {patterns:?} in this order, but {pattern:?} is missing", self.summary());
        }
    }

    /// The faults, time steps, operations and events of the run, and the log lines about certificates.
    fn summary(&self) -> String {
        let is_shown = |line: Line<'_>| match line.kind {
            "log" => line.text.to_lowercase().contains("certificate"),
            kind => !["disk", "host"].contains(&kind),
        };
        let shown = self.lines.iter().filter(|line| Line::parse(line).is_some_and(is_shown));
        let shown: Vec<&str> = shown.map(String::as_str).collect();
        format!("{}\nthe whole trace is in {}", shown.join("\n"), self.trace_file.display())
    }
}
