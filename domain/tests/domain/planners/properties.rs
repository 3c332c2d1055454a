//! Random fleets. Moves finish in a random order, and some fail.

use bursar_domain::{
    ServerId, State,
    archive::Report,
    archive_move::{Cleanup, End, Failure, Progress, Reason},
    plan::capacity,
    store_point::{Space, StorePoint},
};
use bursar_testing::Dice;

use super::*;

const SEEDS: u64 = 24;
const STORE_POINTS: u64 = 6;
const ROUNDS_MAX: usize = 1_000;

/// Three servers with two store points each, and an empty store point in another destination.
struct World {
    fleet: Fleet,
    dice: Dice,
    /// For each store point: the id and the size of its file system.
    disks: Vec<(u64, u64)>,
    variance_percent: u8,
}

fn ids() -> impl Iterator<Item = StorePointId> {
    (1..=STORE_POINTS).map(StorePointId)
}

impl World {
    /// Fills each store point to at most `fill_percent`, with archives of at most `size_percent` of the smallest capacity.
    fn new(seed: u64, fill_percent: u64, size_percent: u64, variance_percent: u8) -> Self {
        let (mut fleet, mut dice, mut disks) = (Fleet::new(STORE_POINTS / 2, 2), Dice::new(seed), Vec::new());
        let other = fleet.add_destination();
        let server = fleet.add_server(other);
        let outsider = fleet.add_store_point(server);
        set_quota(&mut fleet, outsider, 1_000_000);
        let concurrency = dice.pick(&[1, 2, 8]);
        set_balancing(&mut fleet, Balancing { allowed_variance_percent: variance_percent, concurrency, ..Balancing::default() });
        for _ in 0..STORE_POINTS / 2 {
            let total = 10_000 + 100 * dice.below(100);
            disks.extend(if dice.chance(50) { [(1, 2 * total); 2] } else { [(1, total), (2, 10_000)] });
        }
        for id in ids().filter(|_| dice.chance(30)) {
            set_quota(&mut fleet, id, 10_000);
        }
        let mut world = Self { fleet, dice, disks, variance_percent };
        world.report_space();
        for id in ids() {
            let fill_percent = world.dice.pick(&[0, fill_percent / 2, fill_percent, fill_percent]);
            let mut left = world.usage(id).capacity.unwrap() * fill_percent / 100;
            while left > 0 {
                let bytes = world.dice.below(100 * size_percent + 1).min(left);
                world.fleet.add_archive(id, bytes);
                left -= bytes;
            }
        }
        world.report_space();
        world
    }

    fn row(&self, id: StorePointId) -> &StorePoint {
        self.fleet.state().store_points().get(id).unwrap()
    }

    fn usage(&self, id: StorePointId) -> capacity::Usage {
        capacity::of(self.fleet.state(), self.row(id))
    }

    /// The file system of a store point, on which `bytes` tells what each store point takes.
    fn space(&self, id: StorePointId, bytes: impl Fn(archive::Holdings) -> u64) -> Space {
        let disk = |id: StorePointId| (self.row(id).server, self.disks[id.0 as usize - 1]);
        let used: u64 =
            ids().filter(|other| disk(*other) == disk(id)).map(|id| bytes(archive::holdings(self.fleet.state(), id))).sum();
        let (_, (file_system, total_bytes)) = disk(id);
        Space { total_bytes, free_bytes: total_bytes.checked_sub(used).expect("the disk is overfilled"), file_system }
    }

    fn report_space(&mut self) {
        for store_point in ids() {
            let space = self.space(store_point, |holdings| holdings.stored.bytes + holdings.leftovers.bytes);
            if self.row(store_point).is_present() && self.row(store_point).inventory.space != Some(space) {
                self.fleet.report(self.row(store_point).server, Report::Space { store_point, space });
            }
        }
    }

    /// The sum of bytes² / capacity, scaled so that rounding is far below the effect of a move.
    fn potential(&self) -> u128 {
        let terms = ids()
            .map(|id| self.usage(id))
            .map(|usage| (u128::from(usage.bytes).pow(2) << 64) / u128::from(usage.capacity.unwrap()));
        terms.sum()
    }

    fn run(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let has_planned = self.lead();
            let unfinished = self.fleet.state().moves().iter().filter(|row| row.stage.is_active() || row.cleanup.is_some());
            let unfinished: Vec<_> = unfinished.map(|row| row.id).collect();
            // Pauses after failures end only with time.
            if !has_planned && unfinished.is_empty() {
                self.fleet.wait_ms(timeout_ms());
                if dry_run(&self.fleet).moves.is_empty() {
                    assert_eq!(bursar_domain::invariants::violations(self.fleet.state()), []);
                    return;
                }
            }
            unfinished.into_iter().for_each(|id| self.play_servers(id));
            self.report_space();
            self.fleet.wait_ms(HOUR_MS / 2);
        }
        panic!("balancing does not end");
    }

    /// One round of the leader, which must start exactly what the dry run shows.
    fn lead(&mut self) -> bool {
        let (plan, potential, next) = (dry_run(&self.fleet), self.potential(), self.fleet.state().next().archive_move);
        let has_planned = lead(&mut self.fleet);
        let started: Vec<_> = self.fleet.state().moves().after(MoveId(next - 1)).collect();
        let expected: Vec<_> = plan.moves.iter().filter(|row| row.starts_now).map(|row| (row.archive, row.to)).collect();
        assert_eq!(started.iter().map(|row| (row.archive, row.route.to.store_point)).collect::<Vec<_>>(), expected);
        if !started.is_empty() && started.iter().all(|row| row.reason == Reason::Balance) {
            assert!(self.potential() + (1 << 8) < potential);
        }
        for row in started {
            let target = row.route.to.store_point;
            assert!(target.0 <= STORE_POINTS, "{target} is in another destination");
            let space = self.space(target, |holdings| holdings.reserved_bytes());
            let reserve_percent = if row.reason == Reason::Balance { 10 } else { 5 };
            assert!(space.free_bytes * 100 >= space.total_bytes * reserve_percent, "{space:?} after {row:?}");
            if let Quota::Bytes(quota) = self.row(target).quota {
                assert!(archive::holdings(self.fleet.state(), target).reserved_bytes() <= quota);
            }
        }
        has_planned
    }

    fn play_servers(&mut self, id: MoveId) {
        let row = self.fleet.archive_move(id);
        if row.cleanup == Some(Cleanup::Requested) {
            self.fleet
                .report(row.leftover().server, Report::Move { id, generation: row.generation(), progress: Progress::Cleaned });
        } else if row.stage.is_active() && self.dice.chance(70) {
            let failure = self.dice.perhaps(10, |dice| dice.pick(&[Failure::TargetFull, Failure::SourceUnavailable]));
            self.fleet.advance_move(id, failure.map_or(Stage::Switched, |failure| Stage::Ended(End::Failed(failure))));
        }
    }
}

/// The variance is reachable if no archive is larger than that share of the smallest capacity, and the emptiest store point has
/// room for any archive. Then a move from the fullest to the emptiest helps as long as they differ by more.
#[test]
fn balancing_ends_within_a_reachable_variance() {
    let mut moves = 0;
    for seed in 0..SEEDS {
        let variance = [10, 20][seed as usize % 2];
        let mut world = World::new(seed, 50, variance.into(), variance);
        world.run();
        let usages: Vec<_> = ids().map(|id| world.usage(id).ppm().unwrap()).collect();
        let spread = usages.iter().max().unwrap() - usages.iter().min().unwrap();
        assert!(spread <= u64::from(world.variance_percent) * capacity::PERCENT_PPM, "seed {seed}: {usages:?}");
        moves += world.fleet.state().moves().len() as u64;
    }
    assert!(moves > 3 * SEEDS, "the fleets are too even for this test");
}

#[test]
fn tight_fleets_settle_and_never_overfill() {
    for seed in 0..SEEDS {
        let mut world = World::new(seed, 90, 60, 1);
        if seed % 2 == 0 {
            start_drain(&mut world.fleet, A, None);
        }
        world.run();
        let plan = dry_run(&world.fleet);
        assert!(plan.idle == Some(plan::balance::Idle::Balanced) || !plan.rejected.is_empty(), "seed {seed}: {plan:?}");
    }
}

#[test]
fn drains_empty_their_source() {
    for seed in 0..SEEDS {
        let mut world = World::new(seed, 25, 10, 20);
        let source = world.dice.pick(&[Storage::StorePoint(A), Storage::Server(ServerId(1))]);
        let successor = world.dice.perhaps(50, |_| Storage::Server(ServerId(2)));
        world.fleet.run(ADMINISTRATOR, drain::Command::Start { source, options: Options { successor, retire: false } });
        world.run();
        let state = world.fleet.state();
        assert!(source.holdings(state).is_empty() && drain::running(state).next().is_none(), "seed {seed}");
        let mut drained = state.moves().iter().filter(|row| row.reason == Reason::Drain);
        assert!(successor.is_none() || drained.all(|row| row.route.to.server == ServerId(2)), "seed {seed}");
    }
}

#[test]
fn plans_depend_only_on_the_state() {
    for seed in 0..SEEDS / 6 {
        let [mut first, mut second] = [(); 2].map(|()| World::new(seed, 70, 20, 10));
        second.fleet.ledger.state = State::import(second.fleet.state().export()).unwrap();
        assert_eq!(dry_run(&first.fleet), dry_run(&second.fleet));
        first.run();
        second.run();
        assert_eq!(first.fleet.state().digest(), second.fleet.state().digest());
    }
}
