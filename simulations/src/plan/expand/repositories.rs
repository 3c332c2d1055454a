//! restic clients, and an operator who rolls their repositories back.

use super::archives::outages;
use super::users::add_uses_of_revoked;
use super::{DURATION_MS, FAULTS_UNTIL_MS, random_times};
use crate::faults::points::Crash;
use crate::plan::clients::{ARCHIVE_OPERATOR, REPOSITORY_OPERATOR, RESTIC_CLIENTS};
use crate::plan::{Action, Fault, FaultKind, Plan, Role};
use crate::runtime::random::{CERTAIN, RandomStream};

/// Some rollbacks reach beyond the trash.
const SUBJECT_MAX: u64 = 20_000;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    const COMMANDS: [Action; 5] = [Action::BackUp, Action::BackUp, Action::BackUp, Action::Prune, Action::CheckRepository];
    const OF_OPERATOR: [Action; 3] = [Action::RollBack, Action::ReleaseTrash, Action::DeleteWithoutAccess];
    if plan.processes(Role::StorageServer).next().is_none() {
        return;
    }
    let clients = RESTIC_CLIENTS.map(|client| (client, &COMMANDS[..], 1_000..=5_000));
    for (client, actions, pauses_ms) in clients.chain([(REPOSITORY_OPERATOR, &OF_OPERATOR[..], 3_000..=12_000)]) {
        for at_ms in random_times(rng, 0..DURATION_MS, pauses_ms) {
            plan.add_operation(at_ms, client, *rng.one_of(actions), rng.within(0..=SUBJECT_MAX));
        }
    }
    for at_ms in random_times(rng, SUBJECT_MAX / 2..DURATION_MS, 4_000..=16_000) {
        plan.add_operation(at_ms, REPOSITORY_OPERATOR, Action::RestorePast, rng.within(0..=SUBJECT_MAX));
    }
    add_uses_of_revoked(plan, rng);
    if rng.happens(CERTAIN / 2) {
        add_cancellation_after_seal(plan, rng);
    }
    if rng.happens(CERTAIN / 2) {
        // Requests wait in a paused server, while their clients give up and try again.
        let pauses = outages(rng, &plan.topology, 3_000..=5_000, |process| FaultKind::Pause { process });
        plan.faults.extend(pauses);
    }
}

/// The last move of the plan is cancelled while its target is down, and its source has stopped serving.
fn add_cancellation_after_seal(plan: &mut Plan, rng: &mut RandomStream) {
    let at_ms = FAULTS_UNTIL_MS - 1;
    plan.operations.retain(|operation| operation.action != Action::MoveArchive || operation.at_ms < at_ms);
    let hosts: Vec<String> = plan.processes(Role::StorageServer).map(|(host, _)| host.name.clone()).collect();
    let store_points = plan.topology.hosts.iter().map(|host| host.disks.len() as u64).sum();
    for host in hosts {
        let kind = FaultKind::CrashAtPoint { host, point: "archive.copy.sealed".to_owned(), nth: 1, crash: Crash::Exit };
        plan.faults.push(Fault { at_ms, for_ms: DURATION_MS - at_ms, kind });
    }
    plan.add_operation(at_ms + 1, ARCHIVE_OPERATOR, Action::MoveArchive, rng.within(1..=store_points));
    plan.add_operation(at_ms + 4_000, ARCHIVE_OPERATOR, Action::CancelMove, 0);
}
