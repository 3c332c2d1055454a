//! Tests for every rule of the domain: given some events, a command leads to new events or a rejection.

mod access;
mod alerts;
mod archives;
mod audiences;
mod backups;
mod certificates;
mod clones;
mod cluster;
mod cluster_key;
mod credentials;
mod destinations;
mod detection;
mod device_files;
mod devices;
mod drains;
mod epochs;
mod fleet;
mod health;
mod license_key;
mod losses;
mod mirrors;
mod moves;
mod node_profiles;
mod nodes;
mod notation;
mod notifications;
mod operations;
mod preconditions;
mod releases;
mod repositories;
mod retention;
mod safeguards;
mod server_tokens;
mod servers;
mod sign_in;
mod sites;
mod store_points;
mod texts;
mod unknown_copies;
mod upgrades;
mod versions;

use std::collections::BTreeSet;

use crate::specimens;

/// Rejections that no command can cause, only a bug or the planner.
const BEYOND_COMMANDS: [&str; 2] = ["internal_error", "no_store_point"];

#[test]
fn every_event_and_rejection_has_a_case() {
    let cases_by_file = [
        access::CASES,
        alerts::CASES,
        archives::CASES,
        backups::CASES,
        certificates::CASES,
        clones::CASES,
        cluster::CASES,
        cluster_key::CASES,
        credentials::CASES,
        destinations::CASES,
        device_files::CASES,
        devices::CASES,
        drains::CASES,
        epochs::CASES,
        health::CASES,
        license_key::CASES,
        losses::CASES,
        mirrors::CASES,
        mirrors::failbacks::CASES,
        mirrors::promotions::CASES,
        moves::CASES,
        node_profiles::CASES,
        nodes::CASES,
        notifications::CASES,
        operations::CASES,
        preconditions::CASES,
        releases::CASES,
        repositories::CASES,
        retention::CASES,
        safeguards::CASES,
        server_tokens::CASES,
        servers::CASES,
        sign_in::CASES,
        sites::CASES,
        store_points::CASES,
        texts::CASES,
        unknown_copies::CASES,
        upgrades::CASES,
        versions::CASES,
    ];
    for case in cases_by_file.into_iter().flatten() {
        case();
    }
    let covered_cases = notation::covered_cases();
    let expected = specimens::all().into_iter().filter(|specimen| ["event", "rejection"].contains(&specimen.family));
    let expected: BTreeSet<_> = expected.map(|specimen| specimen.variant).collect();
    let without_case: Vec<_> =
        expected.iter().filter(|name| !covered_cases.contains(**name) && !BEYOND_COMMANDS.contains(name)).collect();
    assert!(without_case.is_empty(), "not covered by any case: {without_case:?}");
}
