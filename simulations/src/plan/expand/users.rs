//! Services and users with limited permissions, and the administrator who changes them.

use super::{DURATION_MS, random_times};
use crate::plan::clients::{ADMINISTRATOR, SERVICE_FOLLOWER};
use crate::plan::{Action, Operation, Plan};
use crate::runtime::random::RandomStream;

/// The maximum number of services. Each belongs to the client with its number.
const SERVICES: u32 = 3;
/// The number of commands that services and users send with limited permissions.
const LIMITED_COMMANDS: u64 = 3;
/// The maximum time between a change of permissions and such a command, in milliseconds.
const APART_MS: u64 = 250;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    let clients = plan.knobs.clients;
    let users = users(rng, clients);
    plan.operations.extend([permissions(rng, clients), sessions(rng, &users, clients), users].concat());
    for at_ms in random_times(rng, 0..DURATION_MS, 5_000..=15_000) {
        plan.add_operation(at_ms, SERVICE_FOLLOWER, Action::FollowAsService, rng.below(clients.min(SERVICES).into()));
    }
    add_uses_of_revoked(plan, rng);
}

/// Of tokens, sessions and the credentials of restic.
pub(super) fn add_uses_of_revoked(plan: &mut Plan, rng: &mut RandomStream) {
    for at_ms in random_times(rng, 0..DURATION_MS, 1_000..=5_000) {
        plan.add_operation(at_ms, SERVICE_FOLLOWER, Action::UseRevoked, rng.below(1_000));
    }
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
    const ACTIONS: [Action; 7] = [
        Action::CreateUser,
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
    let created = (0..2).map(|subject| Operation { at_ms: 0, client, action: Action::CreateUser, subject });
    created.chain(random_times.into_iter().map(changed)).collect()
}

/// Before each change of a user, a client signs in as this user. Around the change, clients send commands with their sessions.
fn sessions(rng: &mut RandomStream, changes: &[Operation], clients: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 7] = [
        Action::UseSession,
        Action::UseSession,
        Action::UseSession,
        Action::UseSession,
        Action::ChangeOwnPassword,
        Action::UseOwnToken,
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
