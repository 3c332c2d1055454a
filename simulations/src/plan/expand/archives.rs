//! Plans with devices that use their archives, an operator who moves them, crashes at the steps of moves, and damaged homes.

use super::operations::{removals, storage_operations};
use super::topology::{self, processes_of};
use super::{DURATION_MS, FAULTS_FROM_MS, FAULTS_UNTIL_MS, expand_on, random_times};
use crate::faults::points::{Crash, with_archives};
use crate::plan::{
    ADMINISTRATOR, Accident, Action, Fault, FaultKind, FleetOverrides, Operation, Plan, Role, Topology, UPGRADE_OPERATOR,
};
use crate::runtime::random::{CERTAIN, RandomStream, RandomStreams};
use crate::workload::restic::REPOSITORIES;

/// The first clients are devices with tickets, and the others use restic.
const DEVICES: u32 = 6;
const CLIENTS: u32 = DEVICES + 2 * REPOSITORIES;
/// With more servers, few faults would affect a move.
const STORAGE_SERVERS_DRAWN: u64 = 4;
/// The maximum size of an object. It exceeds the smallest buffer of a connection.
const OBJECT_BYTES_MAX: u64 = 12 << 10;

impl Plan {
    /// Like [`of_seed_as`](Self::of_seed_as), at the highest feature level, with one machine for each storage server, and with
    /// devices in place of the other clients.
    pub fn of_seed_with_archives(seed: u64, overrides: FleetOverrides) -> Self {
        let random = RandomStreams::of_seed(seed);
        let servers = random.stream("plan/archives/servers").within(2..=STORAGE_SERVERS_DRAWN);
        let overrides = FleetOverrides { storage_servers: overrides.storage_servers.or(Some(servers)), ..overrides };
        let mut plan = expand_on(seed, topology::draw(&mut random.stream("plan/topology"), overrides, 1), overrides.tls);
        (plan.knobs.first_release, plan.knobs.clients) = (1, CLIENTS);
        let fleet = &plan.topology;
        plan.operations = [
            backups(&mut random.stream("plan/archives/backups")),
            restic(&mut random.stream("plan/archives/restic")),
            moves(&mut random.stream("plan/archives/moves"), fleet),
            storage_operations(&mut random.stream("plan/orders"), fleet, CLIENTS),
            removals(&mut random.stream("plan/removals"), fleet, CLIENTS),
        ]
        .concat();
        plan.operations.sort_by_key(|operation| (operation.at_ms, operation.client));
        plan.faults.extend(crashes(&mut random.stream("plan/faults/archives"), fleet));
        plan.faults.extend(accidents(&mut random.stream("plan/faults/accidents")));
        plan.faults.sort_by(|one, other| (one.at_ms, &one.kind).cmp(&(other.at_ms, &other.kind)));
        plan
    }
}

/// Each device has its own pace, so that the archives differ in size.
fn backups(rng: &mut RandomStream) -> Vec<Operation> {
    const ACTIONS: [Action; 8] = [
        Action::PutObject,
        Action::PutObject,
        Action::PutObject,
        Action::PutObject,
        Action::PutWithOldTicket,
        Action::GetObject,
        Action::DeleteObject,
        Action::DeleteObject,
    ];
    let mut operations = Vec::new();
    for client in 0..DEVICES {
        operations.push(Operation { at_ms: 0, client, action: Action::PutObject, subject: 1 });
        for at_ms in random_times(rng, 0..DURATION_MS, 300..=2_000) {
            let subject = u32::try_from(rng.within(0..=OBJECT_BYTES_MAX)).expect("small");
            operations.push(Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject });
        }
    }
    operations
}

fn restic(rng: &mut RandomStream) -> Vec<Operation> {
    const COMMANDS: [Action; 5] = [Action::BackUp, Action::BackUp, Action::BackUp, Action::Prune, Action::CheckRepository];
    const OF_OPERATOR: [Action; 2] = [Action::RollBack, Action::ReleaseTrash];
    /// Some rollbacks reach beyond the trash.
    const SUBJECT_MAX: u64 = 20_000;
    let clients = (DEVICES..CLIENTS).map(|client| (client, &COMMANDS[..], 1_000..=5_000));
    let mut operations = Vec::new();
    for (client, actions, pauses_ms) in clients.chain([(CLIENTS + ADMINISTRATOR, &OF_OPERATOR[..], 5_000..=20_000)]) {
        for at_ms in random_times(rng, 0..DURATION_MS, pauses_ms) {
            let subject = u32::try_from(rng.within(0..=SUBJECT_MAX)).expect("small");
            operations.push(Operation { at_ms, client, action: *rng.one_of(actions), subject });
        }
    }
    operations
}

/// Most moves take a few seconds, so a cancellation follows closely on what it cancels.
fn moves(rng: &mut RandomStream, fleet: &Topology) -> Vec<Operation> {
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    let store_points = fleet.hosts.iter().map(|host| host.disks.len() as u64).sum::<u64>();
    let mut operations = Vec::new();
    if servers == 0 {
        return operations;
    }
    let client = CLIENTS + UPGRADE_OPERATOR;
    for at_ms in random_times(rng, 2_000..DURATION_MS, 1_000..=4_000) {
        // Without cancellations, drains would soon leave no target.
        let (action, subjects, cancel, probability, within_ms) = match rng.below(10) {
            0 => (Action::DrainServer, servers, Action::CancelDrain, CERTAIN, 10_000),
            1 => (Action::DrainStorePoint, store_points, Action::CancelDrain, CERTAIN / 4 * 3, 5_000),
            _ => (Action::MoveArchive, store_points, Action::CancelMove, CERTAIN / 4, 2_000),
        };
        let subject = u32::try_from(rng.within(1..=subjects)).expect("few");
        operations.push(Operation { at_ms, client, action, subject });
        if rng.happens(probability) {
            operations.push(Operation { at_ms: at_ms + rng.within(1..=within_ms), client, action: cancel, subject: 0 });
        }
    }
    operations
}

/// Any machine can be the source, the target or the leader when the point is passed.
fn crashes(rng: &mut RandomStream, fleet: &Topology) -> Vec<Fault> {
    let mut faults = Vec::new();
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 2_000..=8_000) {
        let host = rng.one_of(&fleet.hosts);
        let (role, crash) = (host.processes[0].role, *rng.one_of(&[Crash::Exit, Crash::PowerLoss]));
        let kind = if role == Role::Authority && rng.happens(CERTAIN / 2) {
            FaultKind::KillLeader
        } else {
            let point = (*rng.one_of(with_archives(role))).to_owned();
            FaultKind::CrashAtPoint { host: host.name.clone(), point, nth: rng.within(1..=2), crash }
        };
        faults.push(Fault { at_ms, for_ms: rng.within(100..=3_000), kind });
    }
    faults
}

/// Only those that fall into a cleanup delay take effect.
fn accidents(rng: &mut RandomStream) -> Vec<Fault> {
    let times = random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 1_000..=6_000);
    let accident = |at_ms| {
        let (accident, choice) = (*rng.one_of(&[Accident::FlippedBit, Accident::VanishedFile]), rng.below(1 << 20));
        Fault { at_ms, for_ms: 0, kind: FaultKind::DamagedHome { accident, choice } }
    };
    times.into_iter().map(accident).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_with_archives_are_valid() {
        for seed in 0..20 {
            let plan = Plan::of_seed_with_archives(seed, FleetOverrides::default());
            assert!(plan.has_archives() && !Plan::of_seed(seed).has_archives());
            assert_eq!(Plan::from_json(&plan.to_json()).unwrap(), plan);
        }
    }
}
