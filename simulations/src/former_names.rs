//! Names from version 0.1.0 that saved plans and command lines may still use.

use serde::{Deserialize, Deserializer};

/// The aliases of kinds of faults. Serde lists them among the names of the variants.
pub(crate) const FAULTS: [&str; 2] = ["lost_copy", "troubled_calls"];

/// The former and the current names of injected bugs.
const BUGS: &[(&str, &str)] = &[
    ("vote-not-kept", "vote-not-persisted"),
    ("applied-apart-from-records", "non-atomic-apply"),
    ("snapshot-with-hole", "snapshot-with-gap"),
    ("requests-forgotten", "duplicate-request-executed"),
    ("ungated-reads", "read-before-apply"),
    ("half-a-decision", "partial-decision-published"),
    ("commit-amid-batch", "position-ahead-of-projection"),
    ("detector-without-grace", "no-grace-period-after-election"),
    ("detector-blind-to-gaps", "leader-pause-ignored"),
    ("laggard-promoted", "lagging-node-promoted"),
    ("leader-restored", "leader-without-election"),
];

/// The former and the current names of crash points.
const POINTS: &[(&str, &str)] = &[
    ("vote.found", "vote.loaded"),
    ("checkpoint.pointed", "checkpoint.activated"),
    ("checkpoint.made", "checkpoint.complete"),
    ("install.pointed", "install.activated"),
    ("join.welcomed", "join.accepted"),
    ("store-point.aside", "store-point.prepared"),
    ("store-point.noted", "store-point.recorded"),
    ("store-point.named", "store-point.renamed"),
];

pub(crate) fn current_bug_name(name: &str) -> &str {
    current_name(BUGS, name)
}

/// Reads the name of a crash point, and replaces a former name with the current one.
pub(crate) fn deserialize_point<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let name = String::deserialize(deserializer)?;
    Ok(current_name(POINTS, &name).to_owned())
}

fn current_name<'a>(renamed: &[(&'static str, &'static str)], name: &'a str) -> &'a str {
    match renamed.iter().find(|(former, _)| *former == name) {
        Some(&(_, current)) => current,
        None => name,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::injected_bugs::InjectedBug;
    use crate::plan::FaultKind;

    #[test]
    fn former_names_are_accepted() {
        let fault = |value: Value| serde_json::from_value::<FaultKind>(value).expect("a valid fault");
        for &(former, current) in BUGS {
            assert_eq!(InjectedBug::named(former).map(|bug| bug.name), Some(current));
        }
        for &(former, current) in POINTS {
            let crash = fault(json!({ "crash_at_point": { "host": "a1", "point": former, "nth": 1, "crash": "exit" } }));
            assert!(matches!(crash, FaultKind::CrashAtPoint { point, .. } if point == current), "{former}");
            assert!(crate::faults::points::POINTS.contains(&current), "{current}");
        }
        let loss = fault(json!({ "lost_copy": { "process": "authority-1", "loss": "stores" } }));
        assert!(matches!(loss, FaultKind::NodeDataLoss { .. }));
        let calls = fault(json!({ "troubled_calls": { "host": "a1", "trouble": "lost", "per_mille": 1 } }));
        assert!(matches!(calls, FaultKind::FaultyCalls { .. }));
    }
}
