//! Runs plans with each kind of fault.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, Mutex};

use bursar_simulations::checks::variants;
use bursar_simulations::faults::call_faults::CallFaultEffect;
use bursar_simulations::faults::points::Crash;
use bursar_simulations::machine::disk::DiskOperation;
use bursar_simulations::plan::{CLIENT_HOST, Fault, FaultKind, FeatureFilter, FleetOverrides, Loss, Plan, ProgramFailure, Role};
use bursar_simulations::simulation::{Outcome, run};
use bursar_simulations::system::receivers::{ChannelFaultEffect, Receiver};
use bursar_simulations::trace::Line;
use bursar_testing::scaled;

use crate::support::callers::Callers;

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Runs a plan. Returns the outcome and the trace.
fn run_traced(plan: &Plan) -> (Outcome, String) {
    let lines = Lines::default();
    let outcome = run(plan.clone(), Arc::<Callers>::default(), Some(Box::new(lines.clone())));
    let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
    (outcome, text)
}

/// A small fleet with all kinds of processes and several disks, without faults.
fn plan_without_faults() -> Plan {
    let plans = (0..100).map(|seed| Plan::of_seed_filtered(seed, FleetOverrides::default(), &FeatureFilter::only([])));
    let is_suitable = |plan: &Plan| {
        plan.processes(Role::Authority).count() > 1
            && (2..6).contains(&plan.processes(Role::StorageServer).count())
            && plan.topology.hosts.iter().any(|host| host.disks.len() > 1)
    };
    Plan { faults: Vec::new(), left_broken: Vec::new(), ..plans.into_iter().find(is_suitable).expect("one of a hundred fleets") }
}

/// A trace.
struct TraceText(String);

/// Time windows before, during and after the first fault of a plan, in milliseconds.
const BEFORE: Range<u128> = 6_000..9_000;
const DURING: Range<u128> = 10_100..12_900;
const AFTER: Range<u128> = 14_500..17_500;

impl TraceText {
    /// Counts the lines of a kind that contain `pattern` within a time window.
    fn count(&self, what: &str, pattern: &str, within: Range<u128>) -> usize {
        let lines = self.0.lines().filter_map(Line::parse);
        lines.filter(|line| line.kind == what && within.contains(&line.at.as_millis()) && line.text.contains(pattern)).count()
    }

    /// Reports whether such lines occur during the fault, but not before.
    fn begins(&self, what: &str, pattern: &str) -> bool {
        self.count(what, pattern, BEFORE) == 0 && self.count(what, pattern, DURING) > 0
    }

    /// Reports whether such lines occur before the fault, but not during it.
    fn ends(&self, what: &str, pattern: &str) -> bool {
        self.count(what, pattern, BEFORE) > 0 && self.count(what, pattern, DURING) == 0
    }

    /// Reports whether such lines occur less than half as often during the fault as before.
    fn slows(&self, what: &str, pattern: &str) -> bool {
        2 * self.count(what, pattern, DURING) < self.count(what, pattern, BEFORE)
    }

    /// When the response to a `syn` first took half a second on a link, in milliseconds.
    fn first_slow_handshake(&self, link: &str, back: &str) -> Option<u128> {
        let mut begun = BTreeMap::new();
        self.0.lines().filter_map(Line::parse).filter(|line| line.kind == "net").find_map(|line| {
            let at = line.at.as_millis();
            match line.text.split(' ').collect::<Vec<_>>()[..] {
                [on, connection, "syn"] if on == link => _ = begun.entry(connection.to_owned()).or_insert(at),
                [on, connection, "syn-ack"] if on == back && at >= begun.get(connection)? + 500 => return Some(at),
                _ => {}
            }
            None
        })
    }

    /// The change of the clock of a process relative to virtual time, from before the fault until after it, in milliseconds.
    fn clock_moved(&self, process: &str) -> i64 {
        let shown = |within: Range<u128>| {
            let mut lines = self.0.lines().filter_map(Line::parse).filter(|line| within.contains(&line.at.as_millis()));
            lines.find_map(|line| {
                let at = line.text.strip_prefix(&format!("{process} DEBUG bursar_caller answered at="))?;
                Some(at.parse::<i64>().unwrap() - i64::try_from(line.at.as_millis()).unwrap())
            })
        };
        shown(AFTER).unwrap() - shown(BEFORE).unwrap()
    }

    fn has(&self, pattern: &str) -> bool {
        self.0.contains(pattern)
    }
}

/// The name of a kind of fault in a plan.
fn kind_name(kind: &FaultKind) -> String {
    let value = serde_json::to_value(kind).unwrap();
    let name = value.as_str().or_else(|| value.as_object()?.keys().next().map(String::as_str));
    name.unwrap().to_owned()
}

/// Checks that a fault has an effect.
type EffectCheck = Box<dyn Fn(&TraceText) -> bool>;

fn shows(check: impl Fn(&TraceText) -> bool + 'static) -> EffectCheck {
    Box::new(check)
}

/// All kinds of faults with a duration, each with a check for its effect.
fn kinds(plan: &Plan) -> Vec<(FaultKind, EffectCheck)> {
    let hosts: Vec<String> = plan.topology.hosts.iter().map(|host| host.name.clone()).collect();
    let (first, second, process) = (hosts[0].clone(), hosts[1].clone(), plan.topology.hosts[0].processes[0].name.clone());
    let server = plan.topology.hosts.iter().find(|host| host.disks.len() > 1).unwrap();
    let (storage, one, other) = (server.name.clone(), server.disks[0].clone(), server.disks[1].clone());
    let (host, process, storage, one) = (|| first.clone(), || process.clone(), || storage.clone(), || one.clone());
    let client_host = || CLIENT_HOST.to_owned();
    // The network numbers machines as in the plan. The machine of the API clients is the last.
    let desk_id = hosts.len();
    let between = |isolated: usize, others: Range<usize>| {
        let links = others.filter(move |other| *other != isolated).flat_map(move |other| [(isolated, other), (other, isolated)]);
        links.map(|(from, to)| format!("h{from}>h{to} ")).collect::<Vec<_>>()
    };
    let cut = |links: Vec<String>| {
        shows(move |text| {
            let count = |within: Range<u128>| links.iter().map(|link| text.count("net", link, within.clone())).sum::<usize>();
            count(BEFORE) > 0 && count(DURING) == 0
        })
    };
    let text = |what: &'static str, pattern: String| shows(move |text| text.begins(what, &pattern));
    let ended = |what: &'static str, pattern: String| shows(move |text| text.ends(what, &pattern));
    let slows = |what: &'static str, pattern: String| shows(move |text| text.slows(what, &pattern));
    let has = |pattern: String| shows(move |text| text.has(&pattern));
    let (answered, failed) = (format!("{} DEBUG bursar_caller answered", process()), format!("{} ends: Failed", process()));
    let moved = |by_ms: RangeInclusive<i64>| {
        let process = process();
        shows(move |text| by_ms.contains(&text.clock_moved(&process)))
    };
    let slow = |one: String, other: String| FaultKind::SlowLink { one, other, added_ms: 500, bytes_per_second: 2_000 };
    let crash = FaultKind::CrashAtPoint { host: host(), point: "log.synced".to_owned(), nth: 1, crash: Crash::Exit };
    let no_power = || has(format!(" host {first} loses its power"));
    let everywhere = hosts.clone();
    vec![
        (FaultKind::PowerLoss { host: host() }, no_power()),
        (
            FaultKind::PowerLossEverywhere,
            shows(move |text| everywhere.iter().all(|host| text.has(&format!(" host {host} loses its power")))),
        ),
        (FaultKind::PowerLossAtSync { host: host(), nth: 2 }, no_power()),
        (crash, has(format!("{} ends at log.synced", process()))),
        (
            FaultKind::FaultyCalls { host: host(), effect: CallFaultEffect::Lost, per_mille: 1_000 },
            text("call", format!("{} Lost", process())),
        ),
        (FaultKind::Kill { process: process() }, ended("log", answered.clone())),
        (FaultKind::KillLeader, ended("log", answered.clone())),
        (FaultKind::KillAtWrite { process: process(), nth: 2 }, has(format!("{} ends at file.write", process()))),
        (FaultKind::NodeDataLoss { process: process(), loss: Loss::Everything }, ended("log", answered.clone())),
        (FaultKind::RetiredNode { process: process() }, ended("log", answered.clone())),
        (FaultKind::LostServer { process: process() }, ended("log", answered.clone())),
        (FaultKind::LateNode { process: process() }, has("LateNode".to_owned())),
        // It affects only processes that run another version.
        (FaultKind::BrokenProgram { process: process(), failure: ProgramFailure::Start }, has("BrokenProgram".to_owned())),
        // It affects only processes that send notifications.
        (
            FaultKind::FaultyChannel { receiver: Receiver::Mail, effect: ChannelFaultEffect::Down, per_mille: 1_000 },
            has("FaultyChannel".to_owned()),
        ),
        (FaultKind::Pause { process: process() }, ended("log", answered.clone())),
        (FaultKind::Partition { hosts: [host()].into() }, cut(between(0, 0..desk_id))),
        (FaultKind::Partition { hosts: [client_host()].into() }, cut(between(desk_id, 0..desk_id))),
        (FaultKind::OneWay { from: host(), to: second.clone() }, cut(vec!["h0>h1 ".to_owned()])),
        (FaultKind::OneWay { from: host(), to: client_host() }, cut(vec![format!("h0>h{desk_id} ")])),
        (FaultKind::IsolateLeader, cut(between(0, 0..desk_id))),
        (FaultKind::PartiallyIsolateLeader { reached: second.clone(), away: storage() }, cut(between(0, 2..desk_id))),
        (slow(host(), second), shows(|text| text.first_slow_handshake("h0>h1", "h1>h0") >= Some(DURING.start))),
        (slow(client_host(), host()), text("operation", "Err(Elapsed".to_owned())),
        (FaultKind::ClockJump { host: host(), by_ms: -60_000 }, moved(-60_050..=-59_950)),
        (FaultKind::ClockDrift { host: host(), ppm: 50_000 }, moved(100..=200)),
        (FaultKind::SlowDisk { host: host(), within_ms: 2_000 }, slows("log", answered.clone())),
        (FaultKind::HangingSystemDisk { host: host() }, ended("log", answered)),
        (FaultKind::HangingDisks { host: storage() }, ended("log", format!("read the disk label disk={} ", one()))),
        (FaultKind::FullDisk { host: host(), path: "/".to_owned() }, text("host", failed.clone())),
        (FaultKind::ReadOnlyDisk { host: host(), path: "/".to_owned() }, text("host", failed.clone())),
        (FaultKind::FailingDisk { host: host(), path: "/".to_owned(), operation: DiskOperation::Sync }, text("host", failed)),
        (
            FaultKind::PulledDisk { host: storage(), path: one() },
            text("log", format!("read the disk label disk={} label=None", one())),
        ),
        (
            FaultKind::SwappedDisks { host: storage(), one: one(), other: other.clone() },
            text("log", format!("read the disk label disk={} label=Some({other:?})", one())),
        ),
    ]
}

#[test]
fn each_fault_takes_effect_and_ends() {
    let plan = plan_without_faults();
    assert_eq!(run_traced(&plan).0.result, Ok(()));
    let kinds = kinds(&plan);
    // These have no duration or need the production fleet, and have tests of their own.
    let instant = [
        "reset",
        "damaged_copy",
        "damaged_home",
        "damaged_log_of_majority",
        "damaged_log_tail",
        "damaged_release",
        "non_voting_node",
        "preferred_leader",
        "kill_tolerated",
        "refused_leader",
    ]
    .map(str::to_owned);
    let tried: BTreeSet<String> = kinds.iter().map(|(kind, _)| kind_name(kind)).chain(instant).collect();
    assert_eq!(tried, variants::of::<FaultKind>().iter().map(|name| (*name).to_owned()).collect());
    for (kind, shows) in kinds.into_iter().step_by(scaled(4, 1)) {
        // The first fault ends by itself. The second one is still in effect when the plan ends.
        let faults = [(10_000, 3_000), (50_000, 60_000)].map(|(at_ms, for_ms)| Fault { at_ms, for_ms, kind: kind.clone() });
        let (outcome, text) = run_traced(&Plan { faults: faults.into(), ..plan.clone() });
        assert_eq!(outcome.result, Ok(()), "{kind:?}");
        assert_eq!(text.matches(" fault ").count(), 3, "{kind:?}");
        assert!(text.contains(&format!(" fault {kind:?} for 3000 ms")) && !text.contains(" missed "), "{kind:?}");
        assert!(shows(&TraceText(text)), "{kind:?} has no visible effect");
    }
}

#[test]
fn reset_breaks_existing_connections() {
    let plan = plan_without_faults();
    let host = |index: usize| plan.topology.hosts[index].name.clone();
    for (one, other, what) in [(host(0), host(1), "log"), (host(0), CLIENT_HOST.to_owned(), "operation")] {
        let kind = FaultKind::Reset { one, other };
        let faults = (0..250).map(|index| Fault { at_ms: 10_000 + 11 * index, for_ms: 0, kind: kind.clone() }).collect();
        let (outcome, text) = run_traced(&Plan { faults, ..plan.clone() });
        assert_eq!(outcome.result, Ok(()));
        let [injected, missed] = ["fault", "missed"].map(|word| text.matches(&format!(" {word} Reset ")).count());
        assert!(injected > 0 && missed > 0 && injected + missed == 250, "{injected} injected, {missed} missed");
        assert!(TraceText(text).begins(what, "ConnectionReset"), "{kind:?}");
    }
}

#[test]
fn fault_without_effect_is_traced_as_missed() {
    let plan = plan_without_faults();
    let (host, process) = (plan.topology.hosts[0].name.clone(), plan.topology.hosts[0].processes[0].name.clone());
    let server = plan.topology.hosts.iter().find(|host| host.disks.len() > 1).unwrap();
    let (storage, one, other) = (server.name.clone(), server.disks[0].clone(), server.disks[1].clone());
    let fault = |at_ms, kind| Fault { at_ms, for_ms: 3_000, kind };
    let never = FaultKind::CrashAtPoint { host: host.clone(), point: "install.chunk".to_owned(), nth: 1, crash: Crash::Exit };
    let faults = vec![
        fault(10_000, never),
        fault(10_000, FaultKind::PowerLossAtSync { host, nth: u64::MAX }),
        fault(10_000, FaultKind::Kill { process: process.clone() }),
        fault(11_000, FaultKind::Pause { process }),
        fault(11_000, FaultKind::PulledDisk { host: storage.clone(), path: one.clone() }),
        fault(12_000, FaultKind::SwappedDisks { host: storage, one, other }),
    ];
    let (outcome, text) = run_traced(&Plan { faults, ..plan });
    assert_eq!(outcome.result, Ok(()));
    for (kind, is_injected) in [
        ("CrashAtPoint", false),
        ("PowerLossAtSync", false),
        ("Kill", true),
        ("Pause", false),
        ("PulledDisk", true),
        ("SwappedDisks", false),
    ] {
        let word = if is_injected { "fault" } else { "missed" };
        assert!(text.contains(&format!(" {word} {kind} ")), "{kind}");
    }
    let counted = outcome.coverage.to_string();
    let counted: Vec<&str> = counted.split_whitespace().filter(|word| word.starts_with("fault.")).collect();
    assert_eq!(counted, ["fault.kill", "fault.pulled_disk"]);
}

#[test]
fn log_lines_have_the_name_of_their_process() {
    let plan = plan_without_faults();
    let host = plan.topology.hosts[0].name.clone();
    let fault = Fault { at_ms: 5_000, for_ms: 5_000, kind: FaultKind::Partition { hosts: [host].into() } };
    let (_, text) = run_traced(&Plan { faults: vec![fault], ..plan });
    assert!(text.contains(" log authority-1 DEBUG ") && text.contains(" not answered other="), "{text:.2000}");
}
