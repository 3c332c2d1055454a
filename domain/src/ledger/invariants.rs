//! Invariants of the state. Tests, the simulator and `bursar doctor` check them.

mod archives;

use std::{collections::BTreeMap, fmt::Debug};

use crate::{
    alert::{Alert, AlertStatus, Kind as AlertKind, alert_status},
    authority_node::Intent,
    digest::Digest,
    level::Level,
    notification,
    nouns::{ObjectRef, UserId},
    operation::{Status, Task},
    server::{self, ServerIndex},
    state::State,
    store_point,
    table::{Row, Table},
    upgrade::{self, MachineStatus, Upgrade},
};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// The incremental digest differs from the recomputed one.
    #[error("the digest is {stored}, but {recomputed} was recomputed from the state")]
    Digest { stored: Digest, recomputed: Digest },
    /// An index does not match the rows of its table.
    #[error("the index of the {table} does not match its rows")]
    Index { table: &'static str },
    /// The counter for new ids is not above an existing id.
    #[error("{object} exists, but the next id is {next}")]
    Counter { object: ObjectRef, next: u64 },
    /// A reference to an object that does not exist, or from a token to a removed user.
    #[error("{from} refers to {to}, which does not exist")]
    Dangling { from: ObjectRef, to: ObjectRef },
    /// A node or server and its operation contradict each other.
    #[error("the intent of {node} and the status of {operation} contradict each other")]
    Operation { node: ObjectRef, operation: ObjectRef },
    /// A node or server does not support the cluster's feature level.
    #[error("{node} supports only {supported}, but the cluster is at {required}")]
    Level { node: ObjectRef, supported: Level, required: Level },
    /// Two servers have the same name or identity.
    #[error("{one} and {other} have the same name or identity")]
    Ambiguous { one: ObjectRef, other: ObjectRef },
    /// The condition of an object contradicts its intent, or the condition of its server.
    #[error("the condition of {object} contradicts its intent or its server")]
    Condition { object: ObjectRef },
    /// An alert should fire but does not, fires without cause, or has the wrong reason or inhibiting object.
    #[error("the {} alert of {subject} does not match the state", kind.code())]
    Alert { kind: AlertKind, subject: ObjectRef },
    /// The cluster exists, but has no voter.
    #[error("no authority node is a voter")]
    NoVoter,
    /// An upgrade contradicts another one, or the fleet.
    #[error("{upgrade} {problem}")]
    Upgrade { upgrade: ObjectRef, problem: &'static str },
    /// A channel has more messages than the limits allow.
    #[error("{channel} has too many messages in the outbox")]
    Outbox { channel: ObjectRef },
    /// An archive, a move or a drain contradicts another object.
    #[error("{object} {problem}")]
    Storage { object: ObjectRef, problem: &'static str },
}

/// Returns all violated invariants. Takes time proportional to the size of the state.
pub fn violations(state: &State) -> Vec<Violation> {
    let mut found = Vec::new();
    recompute(state, &mut found);
    counters(state, &mut found);
    references(state, &mut found);
    operations(state, &mut found);
    members(state, &mut found);
    servers(state, &mut found);
    store_points(state, &mut found);
    upgrades(state, &mut found);
    alerts(state, &mut found);
    outbox(state, &mut found);
    archives::check(state, &mut found);
    found
}

fn recompute(state: &State, found: &mut Vec<Violation>) {
    let recomputed = state
        .digest_of_scalars()
        .plus(state.tables.recompute(found))
        .plus(recompute_table("requests with a key", state.requests().given(), found))
        .plus(recompute_table("requests with a minted id", state.requests().minted(), found));
    if !state.requests().indexes_match() {
        found.push(Violation::Index { table: "requests by actor" });
    }
    if state.tables.server_index != ServerIndex::of(&state.tables) {
        found.push(Violation::Index { table: "servers and store points" });
    }
    if state.tables.archive_index != crate::archive::ArchiveIndex::of(&state.tables) {
        found.push(Violation::Index { table: "archives and moves" });
    }
    if recomputed != state.digest() {
        found.push(Violation::Digest { stored: state.digest(), recomputed });
    }
}

/// Recomputes the digest of a table from its rows, and checks its indexes.
pub(crate) fn recompute_table<R: Row<Key: PartialEq + Debug, Id: PartialEq>>(
    name: &'static str,
    table: &Table<R>,
    found: &mut Vec<Violation>,
) -> Digest {
    let (digest, index) = table.recomputed();
    if !table.indexes_match(&index) {
        found.push(Violation::Index { table: name });
    }
    digest
}

fn counters(state: &State, found: &mut Vec<Violation>) {
    let exceeded = state.tables.last(state.next()).filter(|(last, next)| last.number() >= *next);
    found.extend(exceeded.map(|(object, next)| Violation::Counter { object, next }));
}

fn references(state: &State, found: &mut Vec<Violation>) {
    let mut check = |from: ObjectRef, to: ObjectRef| {
        if state.changed_at(to).is_none() {
            found.push(Violation::Dangling { from, to });
        }
    };
    for destination in state.destinations().iter() {
        check(destination.id.into(), destination.site.into());
    }
    for node in state.authority_nodes().iter().filter(|node| node.intent.is_present()) {
        if let Some(site) = node.site {
            check(node.id.into(), site.into());
        }
    }
    for server in state.servers().iter().filter(|server| server.is_present()) {
        check(server.id.into(), server.destination.into());
    }
    for store_point in state.store_points().iter() {
        check(store_point.id.into(), store_point.server.into());
    }
    for alert in state.alerts().iter() {
        if let Some(by) = alert.inhibited_by {
            check(alert.id.into(), by);
        }
    }
    for token in state.join_tokens().iter() {
        if let Some(node) = token.used_by {
            check(token.id.into(), node.into());
        }
    }
    for user in state.users().iter() {
        user.grants.iter().for_each(|grant| check(user.id.into(), grant.role.into()));
        user.external.iter().for_each(|external| check(user.id.into(), external.provider.into()));
    }
    for provider in state.identity_providers().iter() {
        provider.configuration.groups.values().flatten().for_each(|grant| check(provider.id.into(), grant.role.into()));
    }
    for token in state.tokens().iter() {
        token.grants.iter().flatten().for_each(|grant| check(token.id.into(), grant.role.into()));
    }
    for release in state.releases().iter().filter(|release| release.is_offered()) {
        check(release.id.into(), release.key.into());
    }
    for upgrade in state.upgrades().iter() {
        check(upgrade.id.into(), upgrade.release.into());
    }
    for device in state.devices().iter() {
        check(device.id.into(), device.group.into());
    }
    for (group, rollout) in state.device_groups().iter().filter_map(|group| Some((group.id, group.rollout.as_ref()?))) {
        check(group.into(), rollout.release.into());
        rollout.in_progress.keys().for_each(|device| check(group.into(), (*device).into()));
    }
    for channel in state.channels().iter() {
        channel.recipients.roles.iter().for_each(|role| check(channel.id.into(), (*role).into()));
    }
    for notification in state.notifications().iter() {
        check(notification.id.into(), notification.channel.into());
    }
    // The tokens of a removed user are revoked.
    let is_removed = |user: UserId| state.users().get(user).is_none_or(|user| user.removed);
    for token in state.tokens().iter() {
        if let Some(user) = token.user.filter(|user| is_removed(*user)) {
            found.push(Violation::Dangling { from: token.id.into(), to: user.into() });
        }
    }
}

/// An operation runs exactly while its node joins or leaves, or its server joins.
fn operations(state: &State, found: &mut Vec<Violation>) {
    let intent = |node| state.authority_nodes().get(node).map(|node| node.intent);
    let condition = |server| state.servers().get(server).map(|server| server.condition);
    for operation in state.operations().iter().filter(|operation| operation.status == Status::Running) {
        let id = operation.id;
        let (node, is_matching) = match operation.task {
            Task::AddAuthorityNode { node } => (node.into(), intent(node) == Some(Intent::Joining { operation: id })),
            Task::RemoveAuthorityNode { node } => (node.into(), intent(node) == Some(Intent::Leaving { operation: id })),
            Task::JoinServer { server } => {
                (server.into(), condition(server) == Some(server::Condition::Joining { operation: id }))
            }
        };
        if !is_matching {
            found.push(Violation::Operation { node, operation: id.into() });
        }
    }
    let is_running =
        |id, task| state.operations().get(id).is_some_and(|known| known.status == Status::Running && known.task == task);
    for server in state.servers().iter() {
        if let server::Condition::Joining { operation } = server.condition
            && !is_running(operation, Task::JoinServer { server: server.id })
        {
            found.push(Violation::Operation { node: server.id.into(), operation: operation.into() });
        }
    }
    for node in state.authority_nodes().iter() {
        let (operation, task) = match node.intent {
            Intent::Joining { operation } => (operation, Task::AddAuthorityNode { node: node.id }),
            Intent::Leaving { operation } => (operation, Task::RemoveAuthorityNode { node: node.id }),
            Intent::Voting | Intent::Removed => continue,
        };
        if !is_running(operation, task) {
            found.push(Violation::Operation { node: node.id.into(), operation: operation.into() });
        }
    }
}

/// At least one node is a voter, and every node supports the cluster's feature level.
fn members(state: &State, found: &mut Vec<Violation>) {
    let present = || state.authority_nodes().iter().filter(|node| node.intent.is_present());
    if state.cluster().is_some() && !present().any(|node| node.is_voter()) {
        found.push(Violation::NoVoter);
    }
    let required = state.level();
    found.extend(present().filter(|node| node.supported < required).map(|node| Violation::Level {
        node: node.id.into(),
        supported: node.supported,
        required,
    }));
}

/// No two servers have the same name or identity. Exactly the removed servers are excluded. Only a joining server can have a
/// predecessor. Every server supports the cluster's feature level, unless it has missed an upgrade.
fn servers(state: &State, found: &mut Vec<Violation>) {
    let mut names = BTreeMap::new();
    let mut identities = BTreeMap::new();
    for server in state.servers().iter() {
        let name = server.is_present().then(|| names.insert(server.name.folded(), server.id)).flatten();
        let identity =
            server.former.iter().copied().chain([server.facts.guid]).find_map(|guid| identities.insert(guid, server.id));
        if let Some(other) = name.or(identity) {
            found.push(Violation::Ambiguous { one: server.id.into(), other: other.into() });
        }
        let joins = matches!(server.condition, server::Condition::Joining { .. });
        if server.is_present() == (server.condition == server::Condition::Excluded) || (server.is_replacement() && !joins) {
            found.push(Violation::Condition { object: server.id.into() });
        }
        let required = state.level();
        if let Some(supported) = server.insufficient_level(state, required).filter(|_| server.is_present()) {
            found.push(Violation::Level { node: server.id.into(), supported, required });
        }
    }
}

/// Store points belong to servers of the fleet, and their directories are named after both. The condition is unknown while the
/// server is offline.
fn store_points(state: &State, found: &mut Vec<Violation>) {
    for store_point in state.store_points().iter() {
        let server = state.servers().get(store_point.server);
        let is_known = matches!(store_point.condition, store_point::Condition::Online | store_point::Condition::Offline(_));
        let is_valid = match server {
            None => false,
            Some(_) if !store_point.is_present() => true,
            Some(server) => server.is_present() && (!is_known || server.condition == server::Condition::Online),
        };
        let is_named =
            store_point.is_attached || store_point.directory == store_point::directory_name(store_point.server, store_point.id);
        if !is_valid || !is_named {
            found.push(Violation::Condition { object: store_point.id.into() });
        }
    }
}

/// Only the last upgrade can be unfinished. It knows only machines of the fleet, and at most one authority node is down because of
/// it.
fn upgrades(state: &State, found: &mut Vec<Violation>) {
    let current = upgrade::current(state);
    let mut violation = |upgrade: &Upgrade, problem| found.push(Violation::Upgrade { upgrade: upgrade.id.into(), problem });
    for upgrade in state.upgrades().iter() {
        if upgrade.phase.is_active() && Some(upgrade.id) != current.map(|current| current.id) {
            violation(upgrade, "is not finished, although there is a later one");
        }
    }
    let Some(current) = current else { return };
    let is_known = |status: &&MachineStatus| upgrade::members(state).any(|machine| machine == status.machine);
    if current.machines.iter().filter(is_known).count() < current.machines.len() {
        violation(current, "knows machines that are not part of the fleet");
    }
    let is_open_node = |status: &&MachineStatus| status.machine.is_node() && status.step.is_open();
    if current.machines.iter().filter(is_open_node).count() > 1 {
        violation(current, "restarts several authority nodes at the same time");
    }
}

fn outbox(state: &State, found: &mut Vec<Violation>) {
    for channel in state.channels().iter() {
        let pending = notification::pending(state, channel.id).count();
        let finished = notification::of_channel(state, channel.id).count() - pending;
        if pending > notification::PENDING_MAX || finished > notification::FINISHED_MAX {
            found.push(Violation::Outbox { channel: channel.id.into() });
        }
    }
}

/// An alert fires exactly while its condition is met.
fn alerts(state: &State, found: &mut Vec<Violation>) {
    let servers = || state.servers().iter().map(|row| ObjectRef::from(row.id));
    let store_points = || state.store_points().iter().map(|row| ObjectRef::from(row.id));
    let destinations = state.destinations().iter().map(|row| ObjectRef::from(row.id));
    let subjects = store_points().map(|subject| (AlertKind::StorePointOffline, subject));
    let subjects = subjects.chain(store_points().map(|subject| (AlertKind::FreeSpaceLow, subject)));
    let subjects = subjects.chain(store_points().map(|subject| (AlertKind::UnknownCopies, subject)));
    let subjects = subjects.chain(store_points().map(|subject| (AlertKind::StorePointUnwritable, subject)));
    let subjects = subjects.chain(store_points().map(|subject| (AlertKind::ScrubOverdue, subject)));
    let subjects = subjects.chain(destinations.map(|subject| (AlertKind::DestinationOffline, subject)));
    let subjects = subjects.chain(servers().map(|subject| (AlertKind::ServerOffline, subject)));
    let subjects = subjects.chain(servers().map(|subject| (AlertKind::VersionConflict, subject)));
    let subjects = subjects.chain(servers().map(|subject| (AlertKind::ProjectionMismatch, subject)));
    let upgrades = || state.upgrades().iter().map(|row| ObjectRef::from(row.id));
    let subjects = subjects.chain(upgrades().map(|subject| (AlertKind::UpgradeFailed, subject)));
    let subjects = subjects.chain(upgrades().map(|subject| (AlertKind::UpgradeInstalled, subject)));
    let subjects = subjects.chain(upgrades().map(|subject| (AlertKind::UpgradeStalled, subject)));
    let nodes = || state.authority_nodes().iter().map(|row| ObjectRef::from(row.id));
    let subjects = subjects.chain(nodes().map(|subject| (AlertKind::AuthorityNodeDown, subject)));
    let subjects = subjects.chain(nodes().map(|subject| (AlertKind::AuthorityDiskLow, subject)));
    let subjects = subjects.chain(nodes().map(|subject| (AlertKind::AuthorityNodeStalled, subject)));
    let subjects = subjects.chain(nodes().chain(servers()).map(|subject| (AlertKind::ClockSkew, subject)));
    let subjects =
        subjects.chain([AlertKind::NoFailureTolerance, AlertKind::MixedVersions].map(|kind| (kind, ObjectRef::Cluster)));
    let groups = state.device_groups().iter().map(|row| ObjectRef::from(row.id));
    let subjects = subjects.chain(groups.map(|subject| (AlertKind::DeviceUpgradePaused, subject)));
    let subjects = subjects.chain([AlertKind::BackupOverdue, AlertKind::BackupUnverified].map(|kind| (kind, ObjectRef::Cluster)));
    let subjects = subjects.chain([AlertKind::CertificateExpiring, AlertKind::CaExpiring].map(|kind| (kind, ObjectRef::Cluster)));
    let subjects =
        subjects.chain([AlertKind::OwnCertificateExpiring, AlertKind::DevicesLockedOut].map(|kind| (kind, ObjectRef::Cluster)));
    let subjects = subjects.chain(state.channels().iter().map(|row| (AlertKind::ChannelFailing, ObjectRef::from(row.id))));
    let providers = state.identity_providers().iter().map(|row| ObjectRef::from(row.id));
    let subjects = subjects.chain(providers.map(|subject| (AlertKind::IdentityProviderFailing, subject)));
    let subjects = subjects
        .chain(state.archives().iter().flat_map(|row| crate::alert::ARCHIVE_KINDS.map(|kind| (kind, ObjectRef::from(row.id)))));
    let subjects = subjects.chain(state.destinations().iter().flat_map(|row| {
        [AlertKind::MirrorBehind, AlertKind::PromotionNeeded, AlertKind::FailbackNeeded, AlertKind::TrashUnlocking]
            .map(|kind| (kind, ObjectRef::from(row.id)))
    }));
    // Include alerts whose subject no longer exists: they must be resolved.
    let subjects = subjects.chain(state.alerts().iter().map(|alert| (alert.kind, alert.subject)));
    for (kind, subject) in subjects {
        let firing = state.alerts().find(&(kind, subject)).filter(|alert| alert.is_firing());
        if !is_correct(alert_status(state, kind, subject), firing.map(|alert| &**alert)) {
            found.push(Violation::Alert { kind, subject });
        }
    }
}

fn is_correct(alert_status: AlertStatus, firing: Option<&Alert>) -> bool {
    match (alert_status, firing) {
        (AlertStatus::Undetermined, _) | (AlertStatus::Inactive, None) => true,
        (AlertStatus::Fires { reason, extent, inhibited_by }, Some(alert)) => {
            let is_same = alert.reason == reason && alert.inhibited_by == inhibited_by;
            is_same && (inhibited_by.is_some() || alert.extent >= extent)
        }
        (AlertStatus::Inactive, Some(_)) | (AlertStatus::Fires { .. }, None) => false,
    }
}
