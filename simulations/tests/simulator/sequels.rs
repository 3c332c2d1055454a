//! All sequels in one run. A seed has only some of them.

use std::fs;

use bursar_simulations::faults::points::Crash;
use bursar_simulations::plan::{Action, Feature, FeatureFilter, FleetOverrides, Plan, Sequel};

use crate::support::plan_items::operation;
use crate::support::program::replay;

/// Eight seconds of backups without faults.
fn plan_with(sequels: Vec<Sequel>) -> Plan {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: Some(false) };
    let features = FeatureFilter::only([Feature::Archives, Feature::Repositories, Feature::Backups]);
    let drawn = Plan::of_seed_filtered(3, overrides, &features);
    let mut plan = Plan { duration_ms: 8_000, sequels, ..drawn.without_items() };
    plan.operations.extend(drawn.operations.iter().filter(|operation| operation.at_ms < 8_000));
    plan.operations.push(operation(8, Action::DownloadBackup, 0));
    plan.knobs.detection_window_ms = 8_000;
    plan
}

#[test]
fn all_sequels_take_effect_one_after_the_other() {
    let (sequels, evidence): (_, Vec<_>) = [
        (Sequel::NewDisk { choice: 0, point: "store-point.recorded".into(), crash: Crash::PowerLoss }, " store-point.recorded"),
        (Sequel::AbandonedDisk { choice: 0 }, " store_point.attached "),
        (Sequel::PurgedRepository, " archive.delay_overridden "),
        (Sequel::StrayServer, " server.withdrawn "),
        (Sequel::StrayNodes, " problem join_token_used"),
        (Sequel::NewPackage { choice: 0 }, " cluster.candidate_reported "),
        (Sequel::LostBackupDirectory, " cluster.backup_failed "),
        (Sequel::NewSetupSecret { choice: 0 }, " cluster.setup_secret_issued "),
        (Sequel::SingleSignOn { crash: Crash::Exit }, " user.confirmation_refused "),
        (Sequel::SecondFactor, " user.recovery_code_used "),
        (Sequel::DaysPass { days: 3_630 }, " cluster.ca_retired "),
        (Sequel::OlderCopies, " history_lost fires"),
        (Sequel::LastAdministrator, " problem last_administrator"),
    ]
    .into_iter()
    .unzip();
    let (output, trace_file) = replay("sequels", &plan_with(sequels));
    assert!(output.succeeded, "{}", output.error);
    let trace = fs::read_to_string(trace_file).unwrap();
    // Skips the first line of each sequel, which repeats its parameters.
    let parts: Vec<_> = trace.split(" sequel ").skip(1).map(|part| part.split_once('\n').unwrap().1).collect();
    assert_eq!(parts.len(), evidence.len());
    for (part, expected) in parts.into_iter().zip(evidence) {
        assert!(part.contains(expected), "{expected:?} is missing");
    }
}

#[test]
fn repository_heals_after_the_loss_of_a_pack() {
    let mut plan = plan_with(vec![Sequel::LostPack { choice: 0 }]);
    plan.knobs.quota_bytes = u64::MAX >> 8;
    let (output, trace_file) = replay("lost-pack", &plan);
    assert!(output.succeeded, "{}", output.error);
    let trace = fs::read_to_string(trace_file).unwrap();
    assert!(trace.contains(" archive.loss_accepted ") && trace.contains(" archive.loss_recorded "));
}

#[test]
fn join_token_admits_one_server() {
    let (output, trace_file) = replay("server-token", &plan_with(vec![Sequel::StrayServer]));
    assert!(output.succeeded, "{}", output.error);
    assert_eq!(fs::read_to_string(trace_file).unwrap().matches(" problem join_token_used_by_server").count(), 1);
}

#[test]
fn devices_outlast_a_change_of_the_address() {
    let (output, trace_file) = replay("new-address", &plan_with(vec![Sequel::NewAddress]));
    assert!(output.succeeded, "{}", output.error);
    assert!(fs::read_to_string(trace_file).unwrap().contains(" destination.former_addresses_set "));
}

#[test]
fn sequels_in_the_wrong_order_are_refused() {
    let plan = plan_with(vec![Sequel::OlderCopies, Sequel::StrayServer]);
    let error = Plan::from_json(&plan.to_json()).unwrap_err().to_string();
    assert!(error.contains(r#"the sequel "stray_server" must come before "older_copies""#), "{error}");
}
