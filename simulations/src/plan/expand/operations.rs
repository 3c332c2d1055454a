//! Draws the operations of the ordinary clients, and of the operator of storage servers.

use super::topology::processes_of;
use super::{DURATION_MS, random_times};
use crate::plan::clients::STORAGE_OPERATOR;
use crate::plan::{Action, Operation, Role, Topology};
use crate::runtime::random::{CERTAIN, RandomStream, RandomStreams};

/// The shortest average pause of a client, and what each feature after the second adds to it. Only plans with few features
/// have a heavy load.
const PAUSE_MS_MIN: u64 = 20;
const PAUSE_MS_PER_FEATURE: u64 = 60;

/// Draws the operations, not sorted by time. Every kind has its own random stream.
pub(super) fn draw(random: &RandomStreams, fleet: &Topology, clients: u32, features: u64) -> Vec<Operation> {
    let mut operations = client_operations(&mut random.stream("plan/operations"), clients, features);
    let if_match = additional_changes(&operations, &mut random.stream("plan/if-match"), Action::ChangeIfMatch);
    let reused_keys = additional_changes(&operations, &mut random.stream("plan/reused-keys"), Action::ReuseKey);
    let impatient = additional_changes(&operations, &mut random.stream("plan/impatient"), Action::ChangeImpatiently);
    operations.extend([if_match, reused_keys, impatient].concat());
    let operator = clients + STORAGE_OPERATOR;
    operations.extend(storage_operations(&mut random.stream("plan/orders"), fleet, operator));
    operations.extend(unknown_alerts(&mut random.stream("plan/unknown-alerts"), fleet, operator));
    operations.extend(server_names(&mut random.stream("plan/server-names"), fleet, operator));
    operations.extend(removals(&mut random.stream("plan/removals"), fleet, operator));
    operations
}

fn client_operations(rng: &mut RandomStream, clients: u32, features: u64) -> Vec<Operation> {
    const ACTIONS: [Action; 9] = [
        Action::Create,
        Action::Create,
        Action::Change,
        Action::Change,
        Action::Remove,
        Action::Read,
        Action::Read,
        Action::Read,
        Action::ReadStale,
    ];
    let subjects = *rng.one_of(&[1, 4, 16]);
    let every_ms = rng.within(PAUSE_MS_MIN..=1_000) + PAUSE_MS_PER_FEATURE * features.saturating_sub(2);
    let mut operations = Vec::new();
    for client in 0..clients {
        let mut at_ms = 0;
        loop {
            at_ms += rng.within(1..=2 * every_ms);
            if at_ms >= DURATION_MS {
                break;
            }
            let subject = u32::try_from(rng.below(subjects)).expect("few");
            operations.push(Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject });
        }
    }
    operations
}

/// Adds operations of another kind, by the same clients and on the same objects as the existing ones.
fn additional_changes(operations: &[Operation], rng: &mut RandomStream, action: Action) -> Vec<Operation> {
    if operations.is_empty() {
        return Vec::new();
    }
    let random_times = random_times(rng, 0..DURATION_MS, 200..=3_000);
    let additional = |at_ms| Operation { at_ms, action, ..*rng.one_of(operations) };
    random_times.into_iter().map(additional).collect()
}

/// The operator of storage servers acknowledges lists of alerts that contain one unknown alert.
fn unknown_alerts(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    if processes_of(fleet, Role::StorageServer).is_empty() {
        return Vec::new();
    }
    let operation = |at_ms| Operation { at_ms, client, action: Action::AcknowledgeUnknown, subject: 0 };
    random_times(rng, 0..DURATION_MS, 1_000..=5_000).into_iter().map(operation).collect()
}

/// The operator of storage servers renames them. Every server of the fleet has to learn the new names.
fn server_names(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    if servers == 0 {
        return Vec::new();
    }
    let random_times = random_times(rng, 0..DURATION_MS, 500..=5_000);
    let renamed = |at_ms| {
        let subject = u32::try_from(rng.within(1..=servers)).expect("few");
        Operation { at_ms, client, action: Action::RenameServer, subject }
    };
    random_times.into_iter().map(renamed).collect()
}

/// In half of the plans, the operator of storage servers removes up to a quarter of the store points and of the servers.
fn removals(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    let store_points = fleet.hosts.iter().map(|host| host.disks.len() as u64).sum::<u64>();
    let mut removals = Vec::new();
    if servers == 0 || rng.happens(CERTAIN / 2) {
        return removals;
    }
    for (action, count) in [(Action::RemoveStorePoint, store_points), (Action::RemoveServer, servers)] {
        for _ in 0..rng.within(1..=1 + count / 4) {
            let (at_ms, subject) = (rng.below(DURATION_MS), u32::try_from(rng.within(1..=count)).expect("few"));
            removals.push(Operation { at_ms, client, action, subject });
        }
    }
    removals
}

/// The operations of the operator of storage servers, a separate client.
fn storage_operations(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 6] = [
        Action::Maintain,
        Action::Activate,
        Action::CloseStorePoint,
        Action::OpenStorePoint,
        Action::AcknowledgeAlerts,
        Action::AcknowledgeAlerts,
    ];
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    let store_points = fleet.hosts.iter().map(|host| host.disks.len() as u64).sum::<u64>();
    let mut storage_operations = Vec::new();
    if servers == 0 {
        return storage_operations;
    }
    let every_ms = rng.within(500..=5_000);
    let mut at_ms = rng.within(1..=2 * every_ms);
    while at_ms < DURATION_MS {
        let action = *rng.one_of(&ACTIONS);
        // The object may not exist.
        let subject = rng.within(match action {
            Action::AcknowledgeAlerts => 0..=4,
            Action::CloseStorePoint | Action::OpenStorePoint => 1..=store_points + 2,
            _ => 1..=servers + 2,
        });
        storage_operations.push(Operation { at_ms, client, action, subject: u32::try_from(subject).expect("few") });
        at_ms += rng.within(1..=2 * every_ms);
    }
    storage_operations
}
