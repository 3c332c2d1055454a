//! Mirrors in a small fleet, with all accidents in one run. A seed has only some of them.

use std::fs;

use bursar_simulations::faults::points::{Crash, with_mirrors};
use bursar_simulations::plan::{Accident, Action, FaultKind, Feature, FeatureFilter, FleetOverrides, Plan, Sequel, Side};

use crate::support::plan_items::{fault, operation};
use crate::support::program::replay;

/// Devices and restic clients whose archives are mirrored from s1 to s2, without faults or moves.
fn plan(duration_s: u64) -> Plan {
    let overrides = FleetOverrides { authority_nodes: Some(1), storage_servers: Some(2), tls: Some(false) };
    let drawn =
        Plan::of_seed_filtered(3, overrides, &FeatureFilter::only([Feature::Archives, Feature::Repositories, Feature::Mirrors]));
    let mut plan = Plan { duration_ms: duration_s * 1_000, ..drawn.without_items() };
    plan.operations.push(operation(0, Action::StartMirroring, 0));
    let writes = [Action::PutObject, Action::DeleteObject, Action::BackUp, Action::Prune];
    plan.operations.extend(drawn.operations.iter().filter(|it| it.at_ms < plan.duration_ms && writes.contains(&it.action)));
    (plan.knobs.detection_window_ms, plan.knobs.quota_bytes) = (8_000, 4 << 20);
    plan
}

fn trace_of(name: &str, plan: &Plan) -> String {
    let (output, trace_file) = replay(name, plan);
    assert!(output.succeeded, "{}", output.error);
    fs::read_to_string(trace_file).unwrap()
}

#[test]
fn mirrors_survive_a_crash_at_every_point_of_a_pass() {
    let mut plan = plan(40);
    let points = with_mirrors().iter().filter(|point| point.starts_with("mirror.objects."));
    let crashes: Vec<_> = points.flat_map(|point| [(point, Crash::Exit), (point, Crash::PowerLoss)]).collect();
    for (at_s, (point, crash)) in (5..).step_by(5).zip(&crashes) {
        let kind = FaultKind::CrashAtPoint { host: "s2".into(), point: (**point).into(), nth: 1, crash: *crash };
        plan.faults.push(fault(at_s, at_s + 1, kind));
    }
    let trace = trace_of("mirror-crashes", &plan);
    assert_eq!(trace.matches(" ends at mirror.objects.").count(), crashes.len());
}

#[test]
fn each_copy_is_repaired_from_the_other() {
    let mut plan = plan(20);
    let accidents =
        [Side::Source, Side::Mirror].map(|side| [(side, Accident::FlippedBit), (side, Accident::VanishedFile)]).concat();
    for (at_s, (side, accident)) in (8..20).zip(accidents.into_iter().cycle()) {
        plan.faults.push(fault(at_s, at_s, FaultKind::DamagedCopy { side, accident, choice: 7_919 * at_s }));
    }
    let trace = trace_of("mirror-repairs", &plan);
    assert_eq!(trace.matches(" fault DamagedCopy ").count(), plan.faults.len());
    assert!(trace.contains(" archive.repaired ") && !trace.contains(" alert archive_damaged "));
}

#[test]
fn restore_points_withstand_an_attack_in_both_copies() {
    let trace = trace_of("attack", &Plan { sequels: vec![Sequel::Attack { choice: 0 }], ..plan(8) });
    assert!(trace.contains(" is wrong by ") && trace.contains(" (trash_locked)"));
}

#[test]
fn backups_survive_the_loss_of_either_copy() {
    let (sequels, evidence): (_, Vec<_>) = [
        (Sequel::OlderDisk { side: Side::Source, choice: 0, with_inventories: false }, " archive.repaired "),
        (Sequel::OlderDisk { side: Side::Source, choice: 0, with_inventories: true }, "taking them back"),
        (Sequel::LostMirror { choice: 0 }, " archive.mirror_placed "),
        (Sequel::LostHome { choice: 0, returns: false }, " archive.rebuilt "),
        (Sequel::LostHome { choice: 0, returns: true }, " move.cleaned "),
        (Sequel::LostSite, " archive.returned "),
    ]
    .into_iter()
    .unzip();
    let trace = trace_of("mirror-losses", &Plan { sequels, ..plan(8) });
    let parts: Vec<_> = trace.split(" sequel ").skip(1).collect();
    assert_eq!(parts.len(), evidence.len());
    for (part, expected) in parts.into_iter().zip(evidence) {
        assert!(part.contains(expected), "{expected:?} is missing");
    }
}
