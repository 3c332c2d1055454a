//! Draws the operations of the API clients, the operator of storage servers, and the administrator.

use super::topology::processes_of;
use super::{DURATION_MS, random_times};
use crate::plan::{ADMINISTRATOR, Action, Operation, Role, Topology};
use crate::runtime::random::{CERTAIN, RandomStream, RandomStreams};

/// The number of commands that services and users send with limited permissions.
const LIMITED_COMMANDS: u64 = 3;
/// The maximum time between a change of permissions and such a command, in milliseconds.
const APART_MS: u64 = 250;

/// Draws the operations, not sorted by time. Every kind has its own random stream.
pub(super) fn draw(random: &RandomStreams, fleet: &Topology, clients: u32) -> Vec<Operation> {
    let mut operations = client_operations(&mut random.stream("plan/operations"), clients);
    let if_match = additional_changes(&operations, &mut random.stream("plan/if-match"), Action::ChangeIfMatch);
    let reused_keys = additional_changes(&operations, &mut random.stream("plan/reused-keys"), Action::ReuseKey);
    operations.extend(if_match.into_iter().chain(reused_keys));
    operations.extend(storage_operations(&mut random.stream("plan/orders"), fleet, clients));
    operations.extend(unknown_alerts(&mut random.stream("plan/unknown-alerts"), fleet, clients));
    operations.extend(server_names(&mut random.stream("plan/server-names"), fleet, clients));
    operations.extend(removals(&mut random.stream("plan/removals"), fleet, clients));
    operations.extend(permissions(&mut random.stream("plan/permissions"), clients));
    let users = users(&mut random.stream("plan/users"), clients);
    operations.extend(sessions(&mut random.stream("plan/sessions"), &users, clients));
    operations.extend(users);
    operations
}

fn client_operations(rng: &mut RandomStream, clients: u32) -> Vec<Operation> {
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
    let every_ms = rng.within(20..=1_000);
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
pub(super) fn removals(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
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

/// The administrator changes the permissions of services. Around each change, the services send commands that need them: some
/// arrive before it, some after it, and some while the nodes have different versions of the state.
fn permissions(rng: &mut RandomStream, clients: u32) -> Vec<Operation> {
    const CHANGES: [Action; 8] = [
        Action::ExtendRole,
        Action::ExtendRole,
        Action::ReduceRole,
        Action::ReduceRole,
        Action::RemoveRole,
        Action::IssueServiceToken,
        Action::IssueServiceToken,
        Action::MoveDestination,
    ];
    /// The maximum number of services. Each belongs to the client with its number.
    const SERVICES: u32 = 3;
    let (administrator, services) = (clients + ADMINISTRATOR, clients.min(SERVICES));
    let issued = |subject| Operation { at_ms: 0, client: administrator, action: Action::IssueServiceToken, subject };
    let mut operations: Vec<Operation> = (0..services).map(issued).collect();
    for changed_ms in random_times(rng, APART_MS..DURATION_MS, 1_000..=5_000) {
        let action = *rng.one_of(&CHANGES);
        // There are two sites.
        let subject = if action == Action::MoveDestination { rng.within(1..=2) } else { rng.below(services.into()) };
        let subject = u32::try_from(subject).expect("few");
        operations.push(Operation { at_ms: changed_ms, client: administrator, action, subject });
        for client in 0..services {
            let at_ms = changed_ms - APART_MS + rng.within(0..=2 * APART_MS);
            let subject = u32::try_from(rng.below(LIMITED_COMMANDS)).expect("few");
            operations.push(Operation { at_ms, client, action: Action::UseServiceToken, subject });
        }
    }
    operations
}

/// The administrator also creates, changes and removes two users.
fn users(rng: &mut RandomStream, clients: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 6] = [
        Action::CreateUser,
        Action::ChangeGrants,
        Action::ChangeGrants,
        Action::DisableUser,
        Action::RemoveUser,
        Action::ChangePassword,
    ];
    let client = clients + ADMINISTRATOR;
    let random_times = random_times(rng, 0..DURATION_MS, 1_000..=5_000);
    let changed = |at_ms| {
        let subject = u32::try_from(rng.below(2)).expect("few");
        Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject }
    };
    random_times.into_iter().map(changed).collect()
}

/// Before each change of a user, a client signs in as this user. Around the change, clients send commands with their sessions.
fn sessions(rng: &mut RandomStream, changes: &[Operation], clients: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 6] = [
        Action::UseSession,
        Action::UseSession,
        Action::UseSession,
        Action::UseSession,
        Action::ChangeOwnPassword,
        Action::UseOwnToken,
    ];
    /// The maximum number of clients that sign in.
    const CLIENTS: u32 = 3;
    /// The maximum time between signing in and the change, in milliseconds.
    const BEFORE_MS: u64 = 2_000;
    let clients = clients.min(CLIENTS);
    let mut operations = Vec::new();
    for change in changes {
        let client = u32::try_from(rng.below(clients.into())).expect("few");
        let at_ms = change.at_ms.saturating_sub(rng.within(APART_MS..=BEFORE_MS));
        operations.push(Operation { at_ms, client, action: Action::SignIn, subject: change.subject });
        for client in 0..clients {
            let at_ms = change.at_ms.saturating_sub(APART_MS) + rng.within(0..=2 * APART_MS);
            let subject = u32::try_from(rng.below(LIMITED_COMMANDS)).expect("few");
            operations.push(Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject });
        }
    }
    operations
}

/// The operations of the operator of storage servers, a separate client.
pub(super) fn storage_operations(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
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
