//! Takes the place of the ledger and the agents: it issues terms and links, and calls the procedures of the data path.
//!
//! A method that takes `&mut self` decides something. One that takes `&self` works on the machines, and can be repeated after a fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    sync::Arc,
    time::Duration,
};

use bursar_archives::{OnDamage, Pair, copy_with, merge_at, read_back, repair};
use bursar_domain::{
    ArchiveGuid, Cursor, Epoch, MoveId, Revision, ServerId, StorePointId, Timestamp,
    archive::{CopyId, DAY_MS, Damage, Location},
    archive_move::{Progress, Route, digest_with_damage},
    mirror::{Link, Pairing, Role},
    repository::{Acceptance, Access, Correction, Credential, ExpiryRules, RestorePolicy, Rollback, Terms, Usage},
    server::{Addresses, Ports},
    store_point::Quota,
    text::Address,
};
use bursar_protocol::{ArchiveRefusal, Comparison, MergeTerms};
use tokio::time::{Instant, sleep_until};

use super::{
    device::{Device, REPOSITORY, SECRETS},
    history::{LAST_MOMENT, Side},
    machine::{Machine, Process, SERVERS, World, address_of, index_of},
    model::{Client, Moment, Objects},
};

/// Longer than all timeouts of a step together.
const STEP_MS: u64 = 60 * 60 * 1_000;
const MOVE: MoveId = MoveId(1);

/// The IDs of credentials. Those up to [`LAST_MOMENT`] read the past, and each new one for backups takes the next ID.
const APPEND: u32 = LAST_MOMENT + 1;
const RESTORE: u32 = LAST_MOMENT + 2;
const FIRST_BACKUP: u32 = LAST_MOMENT + 4;
/// Followed by one for each moment.
const FIRST_POINT: u32 = FIRST_BACKUP + LAST_MOMENT + 1;

pub const RESTORE_POLICY: RestorePolicy = RestorePolicy { weeks: 2, months: 0 };

pub type Attempt<T = ()> = Result<T, Box<dyn Error>>;

/// What the ledger knows of a copy.
#[derive(Clone, Copy)]
pub struct Archive {
    pub location: Location,
    pub horizon: Moment,
    pub rollback: Option<Rollback>,
    pub acceptance: Option<Acceptance>,
}

pub struct Fleet {
    pub world: Arc<World>,
    pub machines: Vec<Machine>,
    pub home: Archive,
    pub mirror: Archive,
    pub refuses_deletions: bool,
    pub keeps_journals: bool,
    pub keeps_restore_points: bool,
    pub points_due_at: Timestamp,
    /// See [`History::weeks`](super::history::History::weeks).
    weeks: Vec<Moment>,
    /// The times of the restore points that the home has last reported.
    points: BTreeMap<Moment, Timestamp>,
    correction: Option<Correction>,
    backup_credential: u32,
    backup_credential_issued: Cursor,
    cursor: Cursor,
    started: Instant,
    started_at: Timestamp,
}

const fn cursor(revision: u64) -> Cursor {
    Cursor { epoch: Epoch(1), revision: Revision(revision) }
}

const fn location(server: ServerId, guid: ArchiveGuid, generation: Cursor) -> Location {
    Location { server, store_point: StorePointId(server.0), copy: CopyId { guid, generation } }
}

impl Archive {
    const fn new(server: ServerId, generation: Cursor, horizon: Moment) -> Self {
        let guid = ArchiveGuid([generation.revision.0 as u8; 16]);
        Self { location: location(server, guid, generation), horizon, rollback: None, acceptance: None }
    }
}

impl Fleet {
    pub async fn start(weeks: Vec<Moment>) -> Self {
        let world = Arc::default();
        let mut machines = Vec::new();
        for server in SERVERS {
            machines.push(Machine::start(server, &world).await);
        }
        let fleet = Self {
            home: Archive::new(SERVERS[0], cursor(2), 0),
            mirror: Archive::new(SERVERS[1], cursor(3), 0),
            refuses_deletions: false,
            keeps_journals: false,
            keeps_restore_points: !weeks.is_empty(),
            points_due_at: Timestamp(0),
            weeks,
            points: BTreeMap::new(),
            correction: None,
            backup_credential: FIRST_BACKUP,
            backup_credential_issued: cursor(1),
            cursor: cursor(4),
            started: Instant::now(),
            started_at: machines[0].clock.now(),
            world,
            machines,
        };
        fleet.machine(Side::Home).process.store.create(fleet.copy(Side::Home)).await.unwrap();
        fleet.pair().await.unwrap();
        fleet
    }

    /// Advances the paused clock.
    pub async fn begin_step(&self, moment: Moment) {
        sleep_until(self.started + Duration::from_millis(self.start_of(moment).since_ms(self.started_at))).await;
    }

    pub fn start_of(&self, moment: Moment) -> Timestamp {
        let weeks = self.weeks.iter().filter(|week| **week <= moment).count() as u64;
        self.started_at.plus_ms(u64::from(moment) * STEP_MS + weeks * 7 * DAY_MS)
    }

    fn time_of(&self, moment: Moment) -> Timestamp {
        self.start_of(moment).plus_ms(STEP_MS - 1)
    }

    /// Returns the steps in which the restore points of the home lie.
    pub async fn issue_credentials_for_points(&mut self) -> Attempt<Vec<Moment>> {
        let reported = self.machine(Side::Home).process.store.restore_points(&self.terms(Side::Home)).await?;
        let mut points = BTreeMap::new();
        for at in reported.points.iter().map(|kept| kept.point.at) {
            let moment =
                (0..=LAST_MOMENT).find(|moment| at <= self.time_of(*moment)).ok_or("a restore point lies in the future")?;
            points.insert(moment, at);
        }
        if points != self.points {
            self.points = points;
            self.machine(Side::Home).process.terms.store(self.terms(Side::Home)).await?;
        }
        Ok(self.points.keys().copied().collect())
    }

    const fn archive(&self, side: Side) -> &Archive {
        match side {
            Side::Home => &self.home,
            Side::Mirror => &self.mirror,
        }
    }

    pub const fn copy(&self, side: Side) -> CopyId {
        self.archive(side).location.copy
    }

    pub fn machine(&self, side: Side) -> &Machine {
        self.machine_at(self.archive(side).location)
    }

    fn machine_at(&self, location: Location) -> &Machine {
        &self.machines[index_of(location.server)]
    }

    fn third_server(&self) -> ServerId {
        SERVERS.into_iter().find(|server| ![self.home.location.server, self.mirror.location.server].contains(server)).unwrap()
    }

    pub fn intact_objects(&self, side: Side) -> Objects {
        self.machine(side).intact_objects(self.copy(side))
    }

    pub fn device(&self, side: Side, client: Client) -> Device<'_> {
        let credential = match client {
            Client::Backup => self.backup_credential,
            Client::Revoked => self.backup_credential - 1,
            Client::Append => APPEND,
            Client::Restore => RESTORE,
            Client::RestoreAt(moment) => moment,
            Client::RestorePoint(moment) => FIRST_POINT + moment,
        };
        Device { server: &self.machine(side).process.repositories, credential }
    }

    /// The position of a new event.
    pub const fn next_cursor(&mut self) -> Cursor {
        self.cursor = cursor(self.cursor.revision.0 + 1);
        self.cursor
    }

    pub const fn replace_credential(&mut self) {
        self.backup_credential += 1;
        self.backup_credential_issued = self.next_cursor();
    }

    pub fn order_rollback(&mut self, to: Moment) {
        self.home.rollback = Some(Rollback { to: self.time_of(to), requested: self.next_cursor() });
    }

    /// The home has reported a time in the future.
    pub fn order_correction(&mut self, reported: Timestamp) {
        self.correction = Some(Correction { reported, at: self.machine(Side::Home).clock.now(), requested: self.next_cursor() });
    }

    pub const fn accept_loss(&mut self, side: Side, objects: u64) {
        let acceptance = Some(Acceptance { objects, needs_other_copy: false, requested: self.next_cursor() });
        match side {
            Side::Home => self.home.acceptance = acceptance,
            Side::Mirror => self.mirror.acceptance = acceptance,
        }
    }

    /// The receipt for the terms has arrived.
    pub const fn end_orders(&mut self) {
        self.correction = None;
        self.home.rollback = None;
        self.home.acceptance = None;
        self.mirror.acceptance = None;
    }

    /// Returns the former home.
    pub fn promote(&mut self) -> Location {
        let former = self.home.location;
        let mirror = Archive::new(self.third_server(), self.next_cursor(), self.mirror.horizon);
        self.home = std::mem::replace(&mut self.mirror, mirror);
        self.next_cursor();
        former
    }

    pub fn plan_move(&mut self) -> Route {
        let from = self.home.location;
        let to = location(self.third_server(), from.copy.guid, self.next_cursor());
        let route = Route { from, to, bytes: 0, rate_bytes_per_second: None, reserve_percent: 0 };
        *self.world.active_move.lock().unwrap() = Some(route);
        route
    }

    pub fn switch_home(&mut self, route: Route) {
        *self.world.active_move.lock().unwrap() = None;
        self.home.location = route.to;
        self.next_cursor();
    }

    fn terms(&self, side: Side) -> Terms {
        let archive = self.archive(side);
        let credential = |id: u32, access, issued| Credential {
            id,
            access,
            secret: SECRETS[id as usize].hash(),
            issued,
            issued_at: self.started_at,
            restriction: None,
            resumed: None,
        };
        let mut credentials = vec![
            credential(self.backup_credential, Access::Backup, self.backup_credential_issued),
            credential(APPEND, Access::Append, cursor(1)),
            credential(RESTORE, Access::Restore, cursor(1)),
        ];
        credentials
            .extend((0..=LAST_MOMENT).map(|moment| credential(moment, Access::RestoreAt(self.time_of(moment)), cursor(1))));
        // Each moment has its credential from the start, so that none counts as one that a restored ledger has brought back.
        for moment in (0..=LAST_MOMENT).filter(|_| self.keeps_restore_points) {
            let at = self.points.get(&moment).copied().unwrap_or_default();
            credentials.push(credential(FIRST_POINT + moment, Access::RestoreAt(at), cursor(1)));
        }
        let restore_policy = if self.keeps_restore_points { RESTORE_POLICY } else { RestorePolicy::NONE };
        Terms {
            repository: REPOSITORY,
            home: archive.location,
            issued: self.cursor,
            fence: self.cursor,
            accepts_backups: side == Side::Home,
            refuses_deletions: self.refuses_deletions && side == Side::Home,
            credentials,
            quota: Quota::Unlimited,
            reserve_percent: 0,
            trash_horizon: self.time_of(archive.horizon),
            last_deletion: self.time_of(archive.horizon),
            accepted_until: Timestamp(0),
            rollback: archive.rollback,
            earlier_locks: Vec::new(),
            lost: Vec::new(),
            acceptance: archive.acceptance,
            loss: None,
            correction: self.correction.filter(|_| side == Side::Home),
            expiry: ExpiryRules {
                restore_policy,
                points_due_at: self.points_due_at,
                last_known_point: self.points_due_at,
                new_expiry: None,
            },
            late_points: Vec::new(),
        }
    }

    pub async fn deliver_terms(&self, side: Side) -> Attempt {
        let Machine { process, clock, .. } = self.machine(side);
        let terms = process.terms.store(self.terms(side)).await?;
        if self.keeps_journals {
            process.store.convert_to_journal(&terms).await?;
        }
        let terms = process.store.carry_out(&process.terms, terms, &BTreeSet::new(), clock.now()).await?;
        process.store.expire_trash(&terms).await?;
        Ok(())
    }

    /// Creates the mirror if it is new, and gives both copies their links and terms.
    pub async fn pair(&self) -> Attempt {
        self.machine(Side::Mirror).process.store.create(self.copy(Side::Mirror)).await?;
        for (side, role, partner) in [(Side::Home, Role::Source, self.mirror), (Side::Mirror, Role::Mirror, self.home)] {
            let primary = Address::parse("address", &address_of(partner.location.server).to_string()).unwrap();
            let pairing = Pairing {
                role,
                partner: partner.location,
                addresses: Addresses { primary, secondary: None, ports: Ports { peer: 4283, transfer: 4286 } },
                is_repository: true,
                reserve_percent: 0,
                defers_deletions: false,
                seal: None,
            };
            let link = Link { own: self.archive(side).location, issued: self.cursor, fence: self.cursor, pairing: Some(pairing) };
            self.machine(side).process.links.store(link).await?;
            self.deliver_terms(side).await?;
        }
        Ok(())
    }

    /// As an agent does at its start.
    pub async fn open_copies(&self) -> Attempt {
        for machine in &self.machines {
            machine.process.store.inventory().await?;
        }
        // The ledger issues again what a server could not read.
        for side in [Side::Home, Side::Mirror] {
            let Process { terms, links, .. } = &self.machine(side).process;
            terms.load().await?;
            links.load().await?;
            if terms.all().is_empty() || links.of_copy(self.copy(side)).is_none() {
                return self.pair().await;
            }
        }
        Ok(())
    }

    pub async fn usage(&self) -> Result<Usage, ArchiveRefusal> {
        self.machine(Side::Home).process.store.usage(&self.terms(Side::Home)).await
    }

    pub async fn scrub(&self, side: Side) -> Attempt<Option<Damage>> {
        Ok(self.machine(side).process.store.scrub(self.copy(side), None).await?)
    }

    /// Repairs the known damage of both copies, for as long as that makes progress.
    pub async fn repair(&self) -> Attempt {
        let mut has_repaired = true;
        while std::mem::take(&mut has_repaired) {
            for side in [Side::Home, Side::Mirror] {
                let process = &self.machine(side).process;
                let copy = self.copy(side);
                has_repaired |= process.store.repair_locally(copy).await > 0;
                if process.store.has_damage(copy) {
                    has_repaired |= process.mirrors.repair(copy).await?.objects.is_some();
                }
            }
        }
        Ok(())
    }

    /// Returns whether the mirror has caught up. Otherwise it has deferred deletions.
    pub async fn sync(&self) -> Attempt<bool> {
        self.repair().await?;
        let mirrors = &self.machine(Side::Home).process.mirrors;
        let copy = self.copy(Side::Home);
        let mut comparison = mirrors.compare(copy).await?;
        if comparison == Comparison::Different {
            comparison = mirrors.send(copy).await?;
        }
        if comparison == Comparison::SourceLacksObjects {
            mirrors.take_back(copy).await?;
            comparison = mirrors.send(copy).await?;
        }
        match comparison {
            Comparison::Equal { .. } => Ok(true),
            Comparison::DeletionsDeferred => Ok(false),
            Comparison::Different | Comparison::SourceLacksObjects => Err(format!("the pass ends with {comparison:?}").into()),
        }
    }

    pub async fn transfer(&self, route: Route) -> Attempt {
        let target = self.machine_at(route.to);
        let source = target.reach(route.from);
        let copied = copy_with(OnDamage::Carry, MOVE, route, source, &target.process.store, Quota::Unlimited, |_| {}).await?;
        match self.machine_at(route.from).process.store.confirm_with(OnDamage::Carry, &route).await? {
            Progress::Confirmed { digest } if [digest, digest_with_damage(digest)].contains(&copied.digest) => Ok(()),
            progress => Err(format!("the source reports {progress:?}, and the target {copied:?}").into()),
        }
    }

    fn pair_with(&self, leftover: Location) -> Pair {
        let pair = Pair { id: MOVE, leftover, home: self.home.location };
        *self.world.leftover.lock().unwrap() = Some(pair);
        pair
    }

    pub async fn merge(&self, former: Location) -> Attempt {
        let machine = self.machine_at(former);
        let terms = MergeTerms { fence: self.cursor, reserve_percent: 0 };
        let pair = self.pair_with(former);
        Ok(merge_at(pair, terms, machine.reach(pair.home), &machine.process.store, machine.clock.now()).await?)
    }

    /// Repairs the home from a leftover, and deletes that unless the home stays damaged.
    pub async fn clean_up(&self, leftover: Location) -> Attempt {
        let pair = self.pair_with(leftover);
        let home = self.machine(Side::Home);
        let machine = self.machine_at(leftover);
        if home.process.store.damage(pair.home.copy).await?.is_some() {
            repair(pair, home.reach(leftover), &home.process.store).await?;
        }
        if home.process.store.has_damage(pair.home.copy) {
            return Ok(());
        }
        read_back(pair, machine.reach(pair.home), &machine.process.store).await?;
        Ok(machine.process.store.delete(leftover.copy).await?)
    }
}
