//! Coverage: what runs have exercised, and what they have not.
//!
//! Coverage is computed from the trace. It counts the injected faults by kind, data losses, failed disk operations, failed
//! programs, call faults, events, alerts, problem codes, operations by outcome, code points that were passed or at which a process
//! was stopped, stages of leadership, checkpoints and snapshots, and used exemptions. Each item has a name with its category before a
//! dot: `fault.pause`, `event.server.added`. The lists of all items come from the enums themselves, so a new variant counts as missed
//! until a run exercises it, or until `simulations/uncovered.toml` gives a reason.
//!
//! Two features that both take effect in one run count as a pair: `pair.upgrades+archives`.

mod by_seed;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bursar_domain::{Event, Rejection, alert};
use serde::{Deserialize, Serialize};

pub(crate) use self::by_seed::{CoverageBySeed, Frequency};
use crate::checks::exemptions::Cause;
use crate::checks::variants;
use crate::faults::call_faults::CallFaultEffect;
use crate::faults::points::POINTS;
use crate::machine::disk::DiskOperation;
use crate::plan::{Action, FaultKind, Feature, Loss, ProgramFailure, Sequel};
use crate::trace::Line;
use crate::workload::OperationOutcome;

/// The items that no run exercises, by category and name, each with its reason.
const UNCOVERED: &str = include_str!("../../uncovered.toml");
/// The items that a sweep exercises only sometimes, in the same form.
const SELDOM: &str = include_str!("../../seldom.toml");
/// Counts the linearizability searches that ended without a result.
const UNKNOWN: &str = "search.unknown";

/// The fields of faults whose values are counted, each after its category.
const FAULT_FIELDS: [(&str, &str); 3] = [("loss", "loss: "), ("disk_operation", "operation: "), ("program_failure", "failure: ")];

/// Stages of leadership, checkpoints and snapshots, each with the log message that marks it. If a message changes, the next sweep
/// reports its stage as missed.
const STAGES: [(&str, &str); 8] = [
    ("leader_begins", "became leader, monitoring storage servers"),
    ("leader_ends", "lost leadership, dropping observations of storage servers"),
    ("membership_changes", "changing the membership"),
    ("checkpoint_written", "wrote a checkpoint"),
    ("snapshot_installed", "installed a snapshot"),
    ("snapshot_interrupted", "snapshot transfer interrupted"),
    ("unfinished_install_removed", "deleting records of an unfinished install"),
    ("unused_checkpoint_removed", "deleting an unused checkpoint"),
];

/// How often each item was exercised.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Coverage {
    counts: BTreeMap<String, u64>,
}

/// A mismatch between the coverage and `uncovered.toml`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Gap {
    #[error("{0} was never exercised: add it to the plans, or add a reason to simulations/uncovered.toml")]
    Missed(String),
    #[error("{0} was exercised: remove it from simulations/uncovered.toml, or move it to simulations/seldom.toml")]
    Excused(String),
    #[error("{0} does not exist: remove it from simulations/uncovered.toml or simulations/seldom.toml")]
    Unknown(String),
}

/// The exceptions from the coverage gate, with their reasons.
#[derive(Clone, Debug, Default)]
pub struct Uncovered {
    /// No run may exercise these.
    reasons: BTreeMap<String, String>,
    /// Any run may or may not exercise these.
    seldom: BTreeMap<String, String>,
}

impl Coverage {
    /// Counts the items that a line of the trace exercises.
    pub fn count_line(&mut self, line: &Line<'_>) {
        let mut words = line.text.split(' ');
        let mut word = || words.next().unwrap_or_default();
        match line.kind {
            "fault" => {
                // A fault begins with the name of its variant. Other lines of this kind begin with a lowercase word.
                let name = word().split('(').next().unwrap_or_default();
                if name.starts_with(char::is_uppercase) {
                    self.count(format!("fault.{}", snake_case(name)));
                    for (kind, field) in FAULT_FIELDS {
                        if let Some((_, value)) = line.text.split_once(field) {
                            self.count(format!("{kind}.{}", snake_case(first_name(value))));
                        }
                    }
                }
            }
            "call" => {
                let (_machine, _process, outcome) = (word(), word(), word());
                self.count(format!("call.{}", snake_case(outcome)));
            }
            "host" => {
                if let (_machine, _process, "ends", "at", point) = (word(), word(), word(), word(), word()) {
                    self.count(format!("crash_at.{point}"));
                }
            }
            "point" => {
                let (_machine, _process, point) = (word(), word(), word());
                self.count(format!("point.{point}"));
            }
            "history" => {
                let (_revision, kind) = (word(), word());
                self.count(format!("event.{kind}"));
            }
            "alert" => self.count(format!("alert.{}", word())),
            "problem" => self.count(format!("problem.{}", word())),
            "exemption" => self.count(format!("exemption.{}", snake_case(word()))),
            "sequel" => self.count(format!("sequel.{}", snake_case(word()))),
            "operation" => {
                let (_client, action, _subject, ended, code) = (word(), word(), word(), word(), word());
                self.count(format!("operation.{action}.{ended}"));
                if code != "after" {
                    self.count(format!("problem.{code}"));
                }
            }
            "check" if line.text.starts_with("UNKNOWN") => self.count(UNKNOWN.to_owned()),
            "log" => {
                if let Some((stage, _fields)) = line.logged().and_then(|logged| stage_of(logged.message)) {
                    self.count(format!("stage.{stage}"));
                }
            }
            _ => {}
        }
    }

    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &Self) {
        for (name, count) in &other.counts {
            *self.counts.entry(name.clone()).or_default() += count;
        }
    }

    /// The number of linearizability searches that ended without a result.
    pub fn undecided_searches(&self) -> u64 {
        self.counts.get(UNKNOWN).copied().unwrap_or_default()
    }

    /// Compares the coverage with `uncovered.toml`.
    pub fn gaps(&self, uncovered: &Uncovered) -> Vec<Gap> {
        let all_items = all_items();
        let missed = all_items.iter().filter(|name| uncovered.is_required(name) && !self.has(name)).cloned().map(Gap::Missed);
        let stale = uncovered.reasons.keys().filter(|name| self.has(name)).cloned().map(Gap::Excused);
        let unknown = uncovered.items().filter(|name| !self.has(name) && !all_items.contains(*name)).cloned().map(Gap::Unknown);
        missed.chain(stale).chain(unknown).collect()
    }

    /// Counts the pairs of features that have taken effect. For the coverage of one run.
    #[must_use]
    pub(crate) fn with_pairs(mut self) -> Self {
        let features: Vec<_> = Feature::all().filter(|feature| self.has(evidence_of(*feature))).collect();
        pairs_of(&features).into_iter().for_each(|pair| self.count(pair));
        self
    }

    fn has(&self, name: &str) -> bool {
        self.counts.contains_key(name)
    }

    fn count(&mut self, name: String) {
        *self.counts.entry(name).or_default() += 1;
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.counts.iter().try_for_each(|(name, count)| writeln!(f, "{count:>12}  {name}"))
    }
}

impl Uncovered {
    /// Parses `simulations/uncovered.toml` and `simulations/seldom.toml`.
    pub fn load() -> Self {
        Self::parse(UNCOVERED, SELDOM)
    }

    fn parse(uncovered: &str, seldom: &str) -> Self {
        let [reasons, seldom] = [uncovered, seldom].map(|text| {
            let kinds: BTreeMap<String, BTreeMap<String, String>> =
                toml::from_str(text).expect("the file has a table for each category, with a reason for each item");
            let items = |(kind, names): (String, BTreeMap<_, _>)| {
                names.into_iter().map(move |(name, reason)| (format!("{kind}.{name}"), reason))
            };
            kinds.into_iter().flat_map(items).collect()
        });
        Self { reasons, seldom }
    }

    fn items(&self) -> impl Iterator<Item = &String> {
        self.reasons.keys().chain(self.seldom.keys())
    }

    fn is_required(&self, name: &str) -> bool {
        !self.reasons.contains_key(name) && !self.seldom.contains_key(name)
    }
}

impl fmt::Display for Uncovered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reasons.iter().try_for_each(|(name, reason)| writeln!(f, "{:>12}  {name}: {reason}", "-"))
    }
}

/// Returns the stage that a log message marks, and the rest of the message.
pub(crate) fn stage_of(message: &str) -> Option<(&'static str, &str)> {
    STAGES.iter().find_map(|(stage, text)| Some((*stage, message.strip_prefix(text)?.trim_start())))
}

/// The names of all items that can be exercised.
fn all_items() -> BTreeSet<String> {
    let named =
        |kind: &'static str, names: &[&'static str]| names.iter().map(|name| format!("{kind}.{name}")).collect::<Vec<_>>();
    let operations = variants::of::<Action>()
        .into_iter()
        .flat_map(|action| OperationOutcome::SENT.map(|ended| format!("operation.{action}.{ended}")));
    [
        named("fault", &variants::of::<FaultKind>()),
        named("loss", &variants::of::<Loss>()),
        named("disk_operation", &variants::of::<DiskOperation>()),
        named("program_failure", &variants::of::<ProgramFailure>()),
        named("sequel", &variants::of::<Sequel>()),
        named("exemption", &variants::of::<Cause>()),
        named("call", &variants::of::<CallFaultEffect>()),
        named("event", &Event::kinds().collect::<Vec<_>>()),
        named("alert", &variants::of::<alert::Kind>()),
        named("problem", Rejection::CODES),
        named("point", &POINTS),
        named("crash_at", &POINTS),
        named("stage", &STAGES.map(|(stage, _)| stage)),
        operations.collect(),
        pairs_of(&Feature::all().collect::<Vec<_>>()),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The item that shows that a feature has taken effect.
const fn evidence_of(feature: Feature) -> &'static str {
    match feature {
        Feature::Users => "operation.use_service_token.done",
        Feature::Housekeeping => "operation.do_chore.done",
        Feature::Upgrades => "event.upgrade.started",
        Feature::Notifications => "event.notification.attempted",
        Feature::Archives => "operation.put_object.done",
        Feature::Repositories => "operation.back_up.done",
        Feature::Mirrors => "event.archive.mirror_placed",
        Feature::Retention => "event.cluster.floor_raised",
        Feature::Certificates => "event.cluster.ca_rotated",
        Feature::Backups => "operation.download_backup.done",
        Feature::Sites => "fault.kill_tolerated",
        Feature::Emergencies => "event.cluster.epoch_started",
        Feature::Sequels => "sequel.days_pass",
    }
}

fn pairs_of(features: &[Feature]) -> Vec<String> {
    let with_earlier =
        |(index, other): (usize, &Feature)| features[..index].iter().map(|one| format!("pair.{one}+{other}")).collect::<Vec<_>>();
    features.iter().enumerate().flat_map(with_earlier).collect()
}

/// Returns the identifier at the beginning of a text.
fn first_name(text: &str) -> &str {
    text.split(|character: char| !character.is_alphanumeric()).next().unwrap_or_default()
}

/// Converts `PowerLoss` to `power_loss`.
fn snake_case(name: &str) -> String {
    let mut text = String::new();
    for (index, character) in name.char_indices() {
        if index > 0 && character.is_uppercase() {
            text.push('_');
        }
        text.extend(character.to_lowercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn coverage_of(lines: &[(&str, &str)]) -> Coverage {
        let mut coverage = Coverage::default();
        for (kind, text) in lines {
            coverage.count_line(&Line { at: Duration::ZERO, kind, text });
        }
        coverage
    }

    #[test]
    fn coverage_is_counted_from_the_trace() {
        let coverage = coverage_of(&[
            ("fault", "FailingDisk { host: \"a3\", path: \"/\", operation: Sync } for 3685 ms"),
            ("fault", "IsolateLeader for 9986 ms"),
            ("fault", "IsolateLeader for 12 ms"),
            ("fault", "NodeDataLoss { process: \"authority-1\", loss: AllButKeys } for 7 ms"),
            ("fault", "NodeDataLoss { process: \"authority-1\", loss: Bit { place: 1, bit: 2 } } for 7 ms"),
            ("missed", "Kill { process: \"authority-1\" } for 7 ms"),
            ("fault", "all faults ended"),
            ("call", "a1 authority-1 Lost"),
            ("call", "a1 authority-1 Late { by: 7ms }"),
            ("point", "a1 authority-1 log.synced"),
            ("host", "a1 authority-1 ends at log.synced"),
            ("host", "a1 authority-1 ends: Failed(\"at log.purge\")"),
            ("history", "17 server.went_offline storage server 3 does not answer"),
            ("alert", "server_offline critical alert 1 “Server is offline”"),
            ("operation", "client-3 create 7 done after 12 ms"),
            ("operation", "client-3 change 7 refused not_found after 12 ms"),
            ("operation", "client-3 read 7 unknown after 12 ms"),
            ("check", "UNKNOWN: undecided after 0 steps whether the 7 operations on site 1 are linearizable"),
            ("check", "64 writes, 30 reads, 1 undecided"),
            ("log", "authority-1 DEBUG bursar_raft::snapshot wrote a checkpoint revision=10"),
            ("net", "a packet"),
        ]);
        let counted: Vec<_> = coverage.counts.iter().map(|(name, count)| (name.as_str(), *count)).collect();
        assert_eq!(
            counted,
            [
                ("alert.server_offline", 1),
                ("call.late", 1),
                ("call.lost", 1),
                ("crash_at.log.synced", 1),
                ("disk_operation.sync", 1),
                ("event.server.went_offline", 1),
                ("fault.failing_disk", 1),
                ("fault.isolate_leader", 2),
                ("fault.node_data_loss", 2),
                ("loss.all_but_keys", 1),
                ("loss.bit", 1),
                ("operation.change.refused", 1),
                ("operation.create.done", 1),
                ("operation.read.unknown", 1),
                ("point.log.synced", 1),
                ("problem.not_found", 1),
                ("search.unknown", 1),
                ("stage.checkpoint_written", 1),
            ]
        );
        assert_eq!(coverage.undecided_searches(), 1);
    }

    #[test]
    fn faults_have_the_same_name_in_plans_and_traces() {
        for kind in [FaultKind::IsolateLeader, FaultKind::Kill { process: "authority-1".into() }] {
            let named = coverage_of(&[("fault", &format!("{kind:?} for 0 ms"))]);
            let text = serde_json::to_value(&kind).unwrap();
            let text = text.as_str().or_else(|| text.as_object()?.keys().next().map(String::as_str)).unwrap();
            assert_eq!(named.counts.keys().collect::<Vec<_>>(), [&format!("fault.{text}")]);
        }
    }

    #[test]
    fn missed_items_need_a_reason_that_is_up_to_date() {
        let all = all_items();
        let [excused, exercised] = ["alert.server_offline", "event.site.created"].map(str::to_owned);
        assert!(all.contains(&excused) && all.contains(&exercised));
        let coverage = Coverage { counts: all.iter().filter(|name| **name != excused).map(|name| (name.clone(), 1)).collect() };
        assert_eq!(coverage.gaps(&Uncovered::default()), [Gap::Missed(excused.clone())]);
        let right = Uncovered::parse("[alert]\nserver_offline = \"a reason\"", "");
        assert_eq!(coverage.gaps(&right), []);
        let seldom = Uncovered::parse("", "[alert]\nserver_offline = \"it happens\"\n[event]\n\"site.created\" = \"too\"");
        assert_eq!(coverage.gaps(&seldom), []);
        let wrong = "[alert]\nserver_offline = \"\"\n[event]\n\"site.created\" = \"\"\n\"site.painted\" = \"\"";
        let wrong = Uncovered::parse(wrong, "");
        assert_eq!(coverage.gaps(&wrong), [Gap::Excused(exercised), Gap::Unknown("event.site.painted".to_owned())]);
    }

    #[test]
    fn features_that_take_effect_together_count_as_a_pair() {
        let upgrade = ("history", "7 upgrade.started upgrade 1 started");
        let [put, refused] =
            ["done", "refused quota_reached"].map(|outcome| format!("client-9 put_object 1 {outcome} after 2 ms"));
        let has_pair = |lines: &[(&str, &str)]| coverage_of(lines).with_pairs().has("pair.upgrades+archives");
        assert!(has_pair(&[upgrade, ("operation", &put)]));
        assert!(!has_pair(&[upgrade, ("operation", &refused)]));
        assert!(Feature::all().all(|feature| all_items().contains(evidence_of(feature))));
    }

    #[test]
    fn merge_adds_up_the_counts() {
        let mut sum = coverage_of(&[("point", "a1 authority-1 one"), ("point", "a1 authority-1 two")]);
        sum.merge(&coverage_of(&[("point", "a1 authority-1 two"), ("point", "a2 authority-2 three")]));
        assert_eq!(sum.to_string(), "           1  point.one\n           1  point.three\n           2  point.two\n");
    }

    #[test]
    fn uncovered_toml_lists_only_existing_items() {
        let all_items = all_items();
        let unknown: Vec<_> = Uncovered::load().items().filter(|name| !all_items.contains(*name)).cloned().collect();
        assert!(unknown.is_empty(), "{unknown:?}");
    }
}
