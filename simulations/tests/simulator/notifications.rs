//! Notifications of the production fleet to a mail server and a webhook, during faults. Each run also checks
//! `notifications-arrive`, and ends only when the outbox is empty.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bursar_simulations::faults::points::{Crash, NOTIFICATION_SENT};
use bursar_simulations::machine::network::Distances;
use bursar_simulations::plan::{Action, FaultKind, Feature, FeatureFilter, FleetOverrides, Knobs, Plan};
use bursar_simulations::system::receivers::{ChannelFaultEffect, Receiver};
use bursar_simulations::trace::Line;
use bursar_testing::scaled;

use crate::support::plan_items::{empty_plan, fault, kill, operation};
use crate::support::program::replay;

const RECEIVERS: [Receiver; 2] = [Receiver::Mail, Receiver::Webhook];

#[test]
#[ignore = "slow: runs in make test-full"]
fn leader_kills_raise_no_alert_and_send_nothing() {
    // A kill during an election finds no leader, so there are spare ones. Every tenth leader outlasts the detection window.
    let kills = (0..110).map(|index| 2 + 3 * index + 10 * (index / 10));
    let faults = kills.map(|at_s| fault(at_s, at_s + 1, FaultKind::KillLeader)).collect();
    let mut plan = Plan { faults, ..plan(3, 432) };
    plan.operations.push(operation(0, Action::SetAlertDelay, 0));
    let run = Run::of("leader-kills", &plan);

    let kills = run.texts("fault", "KillLeader ").len();
    assert!(kills >= 100, "{}\n\nonly {kills} leaders were killed", run.summary());
    run.expect("alerts", run.texts("alert", "").len(), 0);
    run.expect("attempts", run.texts("channel", "").len(), 0);
}

#[test]
fn failed_server_causes_one_message_with_its_store_points() {
    let mut plan = Plan { faults: vec![fault(2, 90, kill("storage-1"))], ..plan(1, 91) };
    plan.topology.hosts[1].disks.extend((2..=20).map(|number| disk("storage-1", number)));
    let run = Run::of("failed-server", &plan);

    run.expect("alerts about store points", run.texts("alert", "store_point_offline ").len(), 20);
    for receiver in RECEIVERS {
        run.expect("topics", run.topics(receiver), vec!["firing", "resolved"]);
        let arrivals = run.arrivals(receiver);
        run.expect("arrivals", arrivals.len(), 2);
        let content = arrivals[0].content;
        let digits = |rest: &str| rest.chars().take_while(char::is_ascii_digit).collect::<String>();
        let listed: Vec<String> = content.split("archives-").skip(1).map(digits).collect();
        let missing: Vec<u32> = (1..=20).filter(|number: &u32| !listed.contains(&number.to_string())).collect();
        assert!(content.contains("storage-1") && missing.is_empty(), "{receiver:?} lacks storage-1 or {missing:?}: {content}");
    }
}

#[test]
fn weekly_report_arrives_once_after_an_outage_and_a_restart() {
    let outage = FaultKind::FaultyChannel { receiver: Receiver::Mail, effect: ChannelFaultEffect::Down, per_mille: 1_000 };
    let mut plan = Plan { faults: vec![fault(1, 40, outage), fault(20, 22, FaultKind::KillLeader)], ..plan(1, 150) };
    plan.operations.push(operation(3, Action::EnableChannel, 0));
    let run = Run::of("weekly-report", &plan);

    let attempts = run.texts("history", " channel.report_failed ").len();
    assert!((2..=7).contains(&attempts), "{}\n\nthe pauses must grow, but {attempts} attempts failed", run.summary());
    run.expect("reports", run.arrivals(Receiver::Mail).iter().filter(|mail| mail.content.contains("Weekly report")).count(), 1);
}

/// Two problems begin and end during the outage, and the only node restarts.
#[test]
fn mail_outage_of_ten_minutes_loses_nothing() {
    let outage = FaultKind::FaultyChannel { receiver: Receiver::Mail, effect: ChannelFaultEffect::Down, per_mille: 1_000 };
    let faults = vec![
        fault(2, 602, outage),
        fault(10, 100, kill("storage-1")),
        fault(200, 300, pulled_disk()),
        fault(400, 402, FaultKind::KillLeader),
    ];
    let run = Run::of("mail-outage", &Plan { faults, ..plan(1, 603) });

    run.expect("topics of mails", run.topics(Receiver::Mail), vec!["firing", "resolved", "firing", "resolved"]);
    let mails = run.arrivals(Receiver::Mail);
    let subjects = ["storage-1", "storage-1", "archives-1", "archives-1"];
    run.expect("mails", mails.len(), subjects.len());
    for (mail, subject) in mails.iter().zip(subjects) {
        assert!(mail.at >= Duration::from_secs(602) && mail.content.contains(subject), "expected {subject} in {mail:?}");
    }
    // The webhook also reports the failing mail channel, and its recovery.
    run.expect("alerts about the channel", run.texts("alert", "channel_failing ").len(), 1);
    run.expect("requests to the webhook", run.arrivals(Receiver::Webhook).len(), 6);
}

/// Each failure is shorter than the delay. The acknowledgement ends the series.
#[test]
fn flapping_store_point_has_one_alert_with_a_count() {
    const FAILURES: usize = 8;
    let faults = (0..FAILURES as u64).map(|index| fault(2 + 30 * index, 17 + 30 * index, pulled_disk())).collect();
    let mut plan = Plan { faults, ..plan(1, 245) };
    plan.operations.push(operation(240, Action::AcknowledgeAlerts, 0));
    let run = Run::of("flapping", &plan);

    run.expect("firings", run.texts("alert", "").len(), FAILURES);
    run.expect("firings of the first alert", run.texts("alert", "store_point_offline critical alert 1 ").len(), FAILURES);
    for receiver in RECEIVERS {
        run.expect("topics", run.topics(receiver), vec!["flapping", "resolved"]);
        run.expect("arrivals", run.arrivals(receiver).len(), 2);
    }
    let last = run.arrivals(Receiver::Webhook)[1].content;
    assert!(last.contains(&format!("\"occurrences\":{FAILURES}")), "the count is missing: {last}");
}

/// The first node is still the leader when the first message is sent. The message of the other channel may be in flight, too.
#[test]
fn crash_before_the_record_repeats_the_message_once() {
    let crash =
        FaultKind::CrashAtPoint { host: "a1".to_owned(), point: NOTIFICATION_SENT.to_owned(), nth: 1, crash: Crash::Exit };
    let mut plan = Plan { faults: vec![fault(1, 3, crash), fault(2, 30, pulled_disk())], ..plan(3, 31) };
    plan.operations.push(operation(0, Action::SetAlertDelay, 0));
    let run = Run::of("crash", &plan);

    run.expect("crashes", run.texts("host", " ends at notification.sent").len(), 1);
    let mut duplicates = 0;
    for receiver in RECEIVERS {
        run.expect("topics", run.topics(receiver), vec!["firing", "resolved"]);
        let arrivals = run.arrivals(receiver);
        match &arrivals[..] {
            [firing, resolved] if firing.key != resolved.key => {}
            [firing, again, resolved]
                if (firing.key, firing.content) == (again.key, again.content) && again.key != resolved.key =>
            {
                duplicates += 1;
            }
            _ => panic!("{}\n\nexpected two messages and at most one duplicate of the first: {arrivals:?}", run.summary()),
        }
    }
    assert!(duplicates > 0, "{}\n\nthe message without a record was not sent again", run.summary());
}

#[test]
fn random_plans_deliver_over_lossy_channels() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(3), tls: Some(false) };
    let (mut arrived, mut faulty) = (0, 0);
    for seed in 0..4 {
        let run = Run::of(
            &format!("seed-{seed}"),
            &Plan::of_seed_filtered(seed, overrides, &FeatureFilter::only([Feature::Notifications])),
        );
        let arrivals = run.texts("channel", " arrived").len();
        arrived += arrivals;
        faulty += run.texts("channel", "").len() - arrivals;
        // In some seeds, no attempt coincides with a fault. The quick tier ends after the first one in which one does.
        if arrived > 0 && faulty > 0 && scaled(true, false) {
            break;
        }
    }
    assert!(arrived > 0 && faulty > 0, "{arrived} messages arrived, and {faulty} attempts had a fault");
}

/// Nodes on a1 and following, and two servers with one disk each on s1. Channel 1 sends mail, and channel 2 is the webhook.
fn plan(nodes: u64, duration_s: u64) -> Plan {
    let overrides = FleetOverrides { authority_nodes: Some(nodes), storage_servers: Some(2), tls: Some(false) };
    let mut plan = empty_plan(2, overrides, []);
    plan.topology.distances = Distances { latency_ms: vec![vec![1]], jitter_ms: 1, buffer_bytes: 64 << 10 };
    for host in &mut plan.topology.hosts {
        (host.site, host.clock_offset_ms, host.clock_drift_ppm) = (0, 0, 0);
    }
    plan.topology.hosts.last_mut().unwrap().disks = vec![disk("storage-1", 1), disk("storage-2", 1)];
    let knobs =
        Knobs { job_ms: 1, clients: 1, followers: 1, heartbeat_ms: 100, detection_window_ms: 8_000, ..plan.knobs.clone() };
    let operations = vec![operation(0, Action::AddChannel, 0), operation(0, Action::AddChannel, 1)];
    Plan { duration_ms: duration_s * 1_000, knobs, operations, ..plan }
}

fn disk(server: &str, number: u32) -> String {
    format!("/srv/{server}/disk-{number}")
}

fn pulled_disk() -> FaultKind {
    FaultKind::PulledDisk { host: "s1".to_owned(), path: disk("storage-2", 1) }
}

/// A run that has passed, with both channels.
struct Run {
    /// It stays for inspection, and so does the plan beside it.
    trace_file: PathBuf,
    /// The trace, from the beginning of the plan on.
    trace: String,
}

/// A message that has reached its receiver.
#[derive(Debug)]
struct Arrival<'r> {
    /// The time since the plan began.
    at: Duration,
    key: &'r str,
    content: &'r str,
}

impl Run {
    fn of(name: &str, plan: &Plan) -> Self {
        let (output, trace_file) = replay(&format!("notifications-{name}"), plan);
        let trace = fs::read_to_string(&trace_file).unwrap_or_default();
        let lines: Vec<&str> = trace.lines().skip_while(|line| !line.ends_with(" the plan begins")).collect();
        let run = Self { trace_file, trace: lines.join("\n") };
        assert!(output.succeeded, "{}\n\n{}", run.summary(), output.error);
        let channels = run.texts("history", " channel.created ").len();
        assert!(channels >= 2, "{}\n\nonly {channels} channels were created", run.summary());
        run
    }

    fn lines(&self) -> impl Iterator<Item = Line<'_>> {
        self.trace.lines().filter_map(Line::parse)
    }

    /// The lines of a kind that contain a pattern.
    fn texts(&self, kind: &str, pattern: &str) -> Vec<&str> {
        self.lines().filter(|line| line.kind == kind && line.text.contains(pattern)).map(|line| line.text).collect()
    }

    /// The topics of the messages that were enqueued for a receiver.
    fn topics(&self, receiver: Receiver) -> Vec<&str> {
        let enqueued = format!(" enqueued for channel {}: ", if receiver == Receiver::Mail { 1 } else { 2 });
        let texts = self.texts("history", &enqueued).into_iter();
        texts.filter_map(|text| text.split_once(enqueued.as_str())?.1.split(',').next()).collect()
    }

    fn arrivals(&self, receiver: Receiver) -> Vec<Arrival<'_>> {
        let (begun, prefix) = (self.lines().next().unwrap().at, format!("{receiver:?} "));
        let arrivals = self.lines().filter(|line| line.kind == "message").filter_map(|line| {
            let (key, content) = line.text.strip_prefix(prefix.as_str())?.split_once(' ')?;
            Some(Arrival { at: line.at - begun, key, content })
        });
        arrivals.collect()
    }

    #[track_caller]
    fn expect<T: PartialEq + std::fmt::Debug>(&self, what: &str, found: T, expected: T) {
        assert!(found == expected, "{}\n\n{what}: found {found:?}, expected {expected:?}", self.summary());
    }

    /// The faults, the operations, the events and the attempts to send, without the changes of destinations.
    fn summary(&self) -> String {
        let is_shown = |line: &Line<'_>| match line.kind {
            "history" => !line.text.contains(" destination."),
            "operation" => ["channel", "alert", "threshold", "outbox"].iter().any(|word| line.text.contains(word)),
            kind => ["world", "fault", "missed", "channel", "check"].contains(&kind),
        };
        let shown = self.lines().filter(is_shown).map(|line| format!("{:.3} {} {}", line.at.as_secs_f64(), line.kind, line.text));
        format!("{}\nthe whole trace is in {}", shown.collect::<Vec<_>>().join("\n"), self.trace_file.display())
    }
}
