//! Random histories of a fleet, generated from a seed. Most proposals are valid in the current state. Others are retries, have
//! outdated preconditions, decreasing clocks, or invalid values. The same seed always gives the same history.

use bursar_domain::{
    Actor, AuthorityNodeId, ClusterId, Command, Cursor, DestinationId, Duty, Epoch, ExpectedRevision, Hash, JoinTokenId, Level,
    ObjectRef, OperationId, Proposal, RequestId, Revision, ServerId, SiteId, State, StoreId, Submission, Timestamp, TokenId,
    authority_node::{self, Facts, Intent},
    cluster,
    destination::{self, Balancing, Change, DailyWindow, FreeSpaceThresholds},
    join_token,
    operation::{self, Status, Step, WaitCode},
    site, token, upgrade,
};

use crate::dice::Dice;

mod access;
mod archives;
mod backups;
mod builder;
mod certificates;
mod devices;
mod fleet;
mod health;
mod notifications;
mod releases;
mod retention;
mod upgrades;

pub use builder::Fleet;

/// The secret with which the first administrator logs in.
pub const SETUP_SECRET: &[u8] = b"setup secret";

/// The time of the first proposal.
const BEGINNING: Timestamp = Timestamp(1_760_000_000_000);
/// How many earlier submissions may be repeated.
const REPEATABLE_MAX: usize = 32;
const MINUTE_MS: u64 = 60_000;

/// A generator for the proposals of a history.
#[derive(Clone, Debug)]
pub struct History {
    dice: Dice,
    now: Timestamp,
    /// The revision at which the history continues. It keeps request ids different from those of the history before.
    continued_at: Revision,
    requests: u64,
    earlier: Vec<Submission>,
    /// The proposals that come first, in reverse order.
    setup: Vec<Proposal>,
    has_archives: bool,
}

impl History {
    /// The history of a seed, from the creation of the cluster.
    pub fn new(seed: u64) -> Self {
        Self::behind(&State::default(), seed)
    }

    /// A history that builds a [`Fleet`] first. Most of its further commands concern archives, moves and drains.
    pub fn with_archives(seed: u64) -> Self {
        let mut fleet = Fleet::new(3, 2);
        for _ in 0..8 {
            fleet.add_device();
        }
        let history = Self::behind(fleet.state(), seed);
        Self { setup: fleet.proposals.into_iter().rev().collect(), has_archives: true, ..history }
    }

    /// A history that continues from `state`.
    pub fn behind(state: &State, seed: u64) -> Self {
        let now = state.time().max(BEGINNING);
        Self {
            dice: Dice::new(seed),
            now,
            continued_at: state.revision(),
            requests: 0,
            earlier: Vec::new(),
            setup: Vec::new(),
            has_archives: false,
        }
    }

    /// Generates the rest of the history from another seed.
    pub const fn reseed(&mut self, seed: u64) {
        self.dice = Dice::new(seed);
    }

    /// Advances the clock.
    pub const fn wait_ms(&mut self, milliseconds: u64) {
        self.now = self.now.plus_ms(milliseconds);
    }

    /// The next proposal. `state` is the result of the previous ones.
    pub fn next(&mut self, state: &State) -> Proposal {
        if let Some(proposal) = self.setup.pop() {
            return proposal;
        }
        let time = self.clock();
        let submission = match self.repeated() {
            Some(earlier) => earlier,
            None => self.submission(state),
        };
        self.earlier.push(submission.clone());
        if self.earlier.len() > REPEATABLE_MAX {
            self.earlier.remove(0);
        }
        Proposal { time, submission }
    }

    /// The next proposal with a given actor and command.
    pub fn ask(&mut self, state: &State, actor: Actor, command: Command) -> Proposal {
        self.wait_ms(1);
        Proposal { time: self.now, submission: self.new_submission(actor, command, Some(state.revision())) }
    }

    /// Advances the clock, sometimes by hours. The clock of a new leader may be behind.
    const fn clock(&mut self) -> Timestamp {
        let passed = match self.dice.below(100) {
            0 => 61 * MINUTE_MS,
            1..=3 => 7 * MINUTE_MS,
            4..=50 => self.dice.below(2_000),
            _ => 0,
        };
        self.wait_ms(passed);
        let behind_ms = if self.dice.chance(3) { self.dice.below(5_000) } else { 0 };
        Timestamp(self.now.0 - behind_ms)
    }

    /// Repeats an earlier request as a retry, or reuses its key for another request.
    fn repeated(&mut self) -> Option<Submission> {
        if self.earlier.is_empty() || !self.dice.chance(6) {
            return None;
        }
        let mut submission = self.dice.pick(&self.earlier);
        if self.dice.chance(30) {
            submission.fingerprint = Hash::of(&self.dice.number().to_be_bytes());
        }
        Some(submission)
    }

    fn submission(&mut self, state: &State) -> Submission {
        let (actor, command) = self.actor_and_command(state);
        let actor = if self.dice.chance(3) { self.any_actor(state) } else { actor };
        let expected = self.expectation(state, &command);
        let planned_on = match actor {
            Actor::Duty(_) if self.dice.chance(90) => Some(state.revision()),
            Actor::Duty(_) => self.dice.perhaps(50, |dice| Revision(dice.below(state.revision().0 + 1))),
            _ => None,
        };
        Submission { expected, ..self.new_submission(actor, command, planned_on) }
    }

    /// A new request, with or without a key from the caller.
    fn new_submission(&mut self, actor: Actor, command: Command, planned_on: Option<Revision>) -> Submission {
        self.requests += 1;
        let name = format!("request-{}-{}", self.continued_at, self.requests);
        let request = if self.dice.chance(50) { RequestId::parse(&name) } else { RequestId::minted(&name) };
        Submission {
            actor,
            request: request.expect("visible ASCII"),
            fingerprint: Hash::of(command.to_string().as_bytes()),
            expected: None,
            planned_on,
            command,
        }
    }

    fn expectation(&mut self, state: &State, command: &Command) -> Option<ExpectedRevision> {
        let object = command.subject().filter(|_| self.dice.chance(15))?;
        let current = state.changed_at(object).unwrap_or_default();
        let (epoch, revision) = match self.dice.below(5) {
            0 => (Epoch(2), current),
            1 => (state.epoch(), Revision(self.dice.below(state.revision().0 + 2))),
            _ => (state.epoch(), current),
        };
        Some(ExpectedRevision { object, at: Cursor { epoch, revision } })
    }

    /// An actor and its command.
    fn actor_and_command(&mut self, state: &State) -> (Actor, Command) {
        let dice = &mut self.dice;
        if state.cluster().is_none() && dice.chance(90) {
            return (Actor::Founder, Command::Cluster(self.create_cluster()));
        }
        let now = self.now;
        // Rarely choose an expired token, because its requests are rejected.
        let include_expired = dice.chance(5);
        let usable = |token: &&std::sync::Arc<token::Token>| include_expired || token.check(state, now).is_ok();
        let mut clients: Vec<_> = state.tokens().iter().filter(usable).map(|token| token.actor()).collect();
        // Rarely choose a client with few rights.
        if clients.iter().any(|client| access::is_administrator(state, *client)) && dice.chance(85) {
            clients.retain(|client| access::is_administrator(state, *client));
        }
        // Nearly all such commands are rejected before the third level.
        let access_percent = if state.level() < Level::THIRD { 1 } else { 18 };
        // Without a client, only an administrator who signs in or the unused setup secret helps.
        let is_claimed = state.cluster().is_some_and(|cluster| cluster.setup_secret.is_none());
        let is_lost = is_claimed && state.users().is_empty();
        if clients.is_empty() && dice.chance(if is_lost { 5 } else { 80 }) {
            if !state.users().is_empty() && dice.chance(80) {
                return self.sign_in(state);
            }
            let setup_secret = Some(if dice.chance(75) { Hash::of(SETUP_SECRET) } else { Hash::ZERO });
            return (Actor::Founder, Command::Token(self.issue(state, setup_secret)));
        }
        let administrator = if clients.is_empty() { Actor::Founder } else { dice.pick(&clients) };
        if self.has_archives && dice.chance(75) {
            return self.archives(state, administrator);
        }
        if dice.chance(access_percent) {
            return self.access(state, administrator);
        }
        if let Some(current) = upgrade::current(state)
            && self.dice.chance(if state.level() >= Level::FIFTH { 70 } else { 40 })
        {
            return self.upgrade(state, current, administrator);
        }
        if let Some(last) = state.upgrades().iter().next_back().filter(|last| last.phase == upgrade::Phase::Finalized)
            && self.dice.chance(10)
        {
            return (administrator, upgrade::Command::RecordRefusal { release: last.release }.into());
        }
        if state.level() >= Level::FIFTH && self.dice.chance(6) {
            return self.backup_or_epoch(state, administrator);
        }
        if state.level() >= Level::FIFTH && self.dice.chance(3) {
            return self.retention(state, administrator);
        }
        if state.level() >= Level::FIFTH && self.dice.chance(4) {
            return self.certificate(state, administrator);
        }
        if state.level() >= Level::FIFTH && self.dice.chance(8) {
            return self.notification(state, administrator);
        }
        if state.level() >= Level::FIFTH && self.dice.chance(if upgrade::current(state).is_some() { 20 } else { 4 }) {
            return self.health(state);
        }
        // Otherwise upgrades of devices would rarely end.
        let is_upgrading = state.device_groups().iter().any(|group| group.is_paused().is_some());
        if state.level() >= Level::FOURTH && self.dice.chance(if is_upgrading { 40 } else { 20 }) {
            return self.device(state, administrator);
        }
        match self.dice.below(100) {
            0..=4 if state.level() >= Level::THIRD => (administrator, self.release(state)),
            0..=9 => (administrator, Command::Site(self.site(state))),
            10..=20 => (administrator, Command::Destination(self.destination(state))),
            21..=26 => (administrator, Command::Token(self.token(state))),
            27..=32 => (administrator, Command::JoinToken(self.join_token(state))),
            33..=50 => self.authority_node(state, administrator),
            51..=94 => self.fleet(state, administrator),
            95..=96 => (administrator, Command::Operation(operation::Command::Cancel { operation: self.operation_id(state) })),
            97..=98 => {
                let level = if self.dice.chance(60) { state.level().next() } else { Level(self.any_u16()) };
                (administrator, Command::Cluster(cluster::Command::RaiseLevel { level }))
            }
            _ => (Actor::Founder, Command::Cluster(self.create_cluster())),
        }
    }

    fn create_cluster(&mut self) -> cluster::Command {
        let level =
            self.dice.perhaps(70, |dice| dice.pick(&[Level::SECOND, Level::THIRD, Level::FOURTH, Level::FOURTH, Level::FIFTH]));
        let founded_at = level.unwrap_or(Level::FIRST);
        let mut node = self.facts_at(founded_at);
        if self.dice.chance(90) {
            node.supported = node.supported.max(founded_at);
        }
        cluster::Command::Found {
            cluster: ClusterId([7; 16]),
            license_key: vec![1; 32],
            ca_certificate: "-----BEGIN CERTIFICATE-----".into(),
            sealed_ca_key: vec![2; 48],
            setup_secret: Hash::of(SETUP_SECRET),
            level,
            node,
        }
    }

    fn site(&mut self, state: &State) -> site::Command {
        let expected_latency_ms = |dice: &mut Dice| u32::try_from(dice.below(64_000)).expect("in range");
        match self.dice.below(10) {
            0..=4 => site::Command::Create { name: self.name(), expected_latency_ms: expected_latency_ms(&mut self.dice) },
            5..=7 => site::Command::Edit {
                site: self.site_id(state),
                name: self.dice.chance(60).then(|| self.name()),
                expected_latency_ms: self.dice.perhaps(60, expected_latency_ms),
            },
            _ => site::Command::Remove { site: self.site_id(state) },
        }
    }

    fn destination(&mut self, state: &State) -> destination::Command {
        match self.dice.below(10) {
            0..=3 => destination::Command::Create {
                name: self.name(),
                description: self.name(),
                site: Some(self.site_id(state)),
                offered: self.dice.chance(80),
                balancing: self.balancing(),
                free_space: self.thresholds(),
            },
            4..=8 => {
                let change = Change {
                    name: self.dice.chance(30).then(|| self.name()),
                    description: self.dice.chance(50).then(|| self.name()),
                    site: self.dice.chance(20).then(|| self.site_id(state)),
                    offered: self.dice.perhaps(20, |dice| dice.chance(50)),
                    balancing: self.dice.chance(20).then(|| self.balancing()),
                    free_space: self.dice.chance(20).then(|| self.thresholds()),
                };
                destination::Command::Edit { destination: self.destination_id(state), change }
            }
            _ => destination::Command::Remove { destination: self.destination_id(state) },
        }
    }

    fn balancing(&mut self) -> Balancing {
        let dice = &mut self.dice;
        let minute = |dice: &mut Dice| u16::try_from(dice.below(1_445)).expect("in range");
        Balancing {
            enabled: dice.chance(80),
            allowed_variance_percent: u8::try_from(dice.below(105)).expect("in range"),
            window: dice.perhaps(40, |dice| DailyWindow { from_minute: minute(dice), to_minute: minute(dice) }),
            rate_bytes_per_second: dice.perhaps(40, |dice| dice.below(20) * 1_000_000),
            concurrency: u16::try_from(dice.below(66)).expect("in range"),
        }
    }

    fn thresholds(&mut self) -> FreeSpaceThresholds {
        let percent = |dice: &mut Dice| u8::try_from(dice.below(50)).expect("in range");
        FreeSpaceThresholds { warning_percent: 50 + percent(&mut self.dice), critical_percent: percent(&mut self.dice) }
    }

    fn token(&mut self, state: &State) -> token::Command {
        if self.dice.chance(60) { self.issue(state, None) } else { token::Command::Revoke { token: self.token_id(state) } }
    }

    fn issue(&mut self, state: &State, setup_secret: Option<Hash>) -> token::Command {
        let used: Vec<_> = state.tokens().iter().map(|token| token.secret).collect();
        let now = self.now;
        // The first token rarely expires, because nobody could change anything afterwards.
        let expiring_percent = if setup_secret.is_some() { 5 } else { 30 };
        token::Command::Issue {
            name: self.name(),
            secret: self.secret(&used),
            expires_at: self.dice.perhaps(expiring_percent, |dice| now.plus_ms(dice.below(120) * MINUTE_MS)),
            setup_secret,
            service: false,
            grants: None,
        }
    }

    fn join_token(&mut self, state: &State) -> join_token::Command {
        if self.dice.chance(70) {
            let used: Vec<_> = state.join_tokens().iter().map(|token| token.secret).collect();
            let expires_at = self.now.plus_ms(self.dice.below(120) * MINUTE_MS);
            return join_token::Command::Issue { secret: self.secret(&used), expires_at };
        }
        let known: Vec<_> = state.join_tokens().iter().map(|token| token.id).collect();
        join_token::Command::Revoke { token: self.known_or_any(&known, JoinTokenId) }
    }

    /// A new secret, or sometimes a used one.
    fn secret(&mut self, used: &[Hash]) -> Hash {
        if !used.is_empty() && self.dice.chance(3) { self.dice.pick(used) } else { Hash::of(&self.dice.number().to_be_bytes()) }
    }

    fn authority_node(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let open: Vec<_> = state.join_tokens().iter().filter(|token| token.used_by.is_none()).map(|token| token.secret).collect();
        let (actor, command) = match self.dice.below(10) {
            0..=2 => {
                let used: Vec<_> = state.join_tokens().iter().map(|token| token.secret).collect();
                let secrets = if open.is_empty() || self.dice.chance(10) { used } else { open };
                let secret = if secrets.is_empty() { Hash::ZERO } else { self.dice.pick(&secrets) };
                let facts = self.facts_at(state.level());
                (Actor::Joiner, authority_node::Command::Admit { secret, public_key: Hash::of(&facts.store.0), facts })
            }
            3 => {
                let node = self.node_id(state);
                let store = state.authority_nodes().get(node).map(|node| node.store);
                let facts = Facts { store: store.unwrap_or(StoreId([9; 16])), ..self.facts_at(state.level()) };
                (Actor::AuthorityNode(node), authority_node::Command::Announce { node, facts })
            }
            4 => {
                let site = self.dice.chance(80).then(|| self.site_id(state));
                (administrator, authority_node::Command::Edit { node: self.node_id(state), site })
            }
            5 => (administrator, authority_node::Command::Remove { node: self.node_id(state) }),
            6..=7 => {
                let moving: Vec<_> = state
                    .authority_nodes()
                    .iter()
                    .filter(|node| matches!(node.intent, Intent::Joining { .. } | Intent::Leaving { .. }))
                    .map(|node| node.id)
                    .collect();
                let node = if moving.is_empty() { self.node_id(state) } else { self.dice.pick(&moving) };
                (Actor::Duty(Duty::Membership), authority_node::Command::Settle { node })
            }
            _ => return (Actor::Duty(Duty::Membership), Command::Operation(self.report(state))),
        };
        (actor, Command::AuthorityNode(command))
    }

    fn report(&mut self, state: &State) -> operation::Command {
        let codes = [WaitCode::NodeUnreachable, WaitCode::NodeCatchingUp, WaitCode::MembershipChange];
        let waits = self.dice.below(3);
        operation::Command::Report {
            operation: self.operation_id(state),
            step: self.dice.perhaps(50, |dice| dice.pick(&[Step::Learning, Step::CaughtUp])),
            waiting_on: (0..waits)
                .map(|_| (self.dice.pick(&codes), ObjectRef::from(AuthorityNodeId(self.dice.below(4) + 1))))
                .collect(),
        }
    }

    /// Machines report their platform from the third feature level on.
    fn facts_at(&mut self, level: Level) -> Facts {
        Facts { platform: (level >= Level::THIRD).then(|| "x86_64-linux".into()), ..self.facts() }
    }

    fn facts(&mut self) -> Facts {
        let dice = &mut self.dice;
        let store = u8::try_from(dice.below(60)).expect("in range");
        let address = |dice: &mut Dice| match dice.below(30) {
            0 => "nowhere".to_owned(),
            1 => "[2001:db8::1]:4283".to_owned(),
            number => format!("node-{number}.example:4283"),
        };
        Facts {
            store: StoreId([store; 16]),
            peer_address: address(dice),
            api_address: address(dice),
            control_address: address(dice),
            version: if dice.chance(85) { "0.1.0".to_owned() } else { format!("0.{}.0", dice.below(3)) },
            supported: Level(dice.pick(&[1, 2, 3, 5, 5, 5, 5, 0])),
            platform: None,
        }
    }

    /// Names often collide, also because of case folding, and some are invalid.
    fn name(&mut self) -> String {
        match self.dice.below(40) {
            0 => String::new(),
            1 => "x".repeat(129),
            2 => "a\u{7}b".into(),
            3 => " blank".into(),
            4 => "ÄÖÜ 東京 🗄".into(),
            5..=12 => self.dice.pick(&["dublin", "Dublin", "DUBLIN", "Paris"]).into(),
            number => format!("Name {number}-{}", self.dice.below(50)),
        }
    }

    fn any_actor(&mut self, state: &State) -> Actor {
        match self.dice.below(if state.level() < Level::THIRD { 6 } else { 7 }) {
            6 => self.any_user(),
            0 => Actor::Founder,
            1 => Actor::Joiner,
            2 => Actor::AuthorityNode(AuthorityNodeId(self.dice.below(4))),
            3 => Actor::Duty(self.dice.pick(&[Duty::Membership, Duty::Join, Duty::FailureDetection])),
            4 => Actor::Server(ServerId(self.dice.below(4))),
            _ => Actor::Token(TokenId(self.dice.below(6))),
        }
    }

    fn site_id(&mut self, state: &State) -> SiteId {
        let known: Vec<_> = state.sites().iter().map(|site| site.id).collect();
        self.known_or_any(&known, SiteId)
    }

    fn destination_id(&mut self, state: &State) -> DestinationId {
        let known: Vec<_> = state.destinations().iter().map(|destination| destination.id).collect();
        self.known_or_any(&known, DestinationId)
    }

    fn node_id(&mut self, state: &State) -> AuthorityNodeId {
        let known: Vec<_> = state.authority_nodes().iter().map(|node| node.id).collect();
        self.known_or_any(&known, AuthorityNodeId)
    }

    fn token_id(&mut self, state: &State) -> TokenId {
        let known: Vec<_> = state.tokens().iter().map(|token| token.id).collect();
        self.known_or_any(&known, TokenId)
    }

    fn operation_id(&mut self, state: &State) -> OperationId {
        let all = || state.operations().iter();
        let running: Vec<_> = all().filter(|operation| operation.status == Status::Running).map(|row| row.id).collect();
        let known = if running.is_empty() || self.dice.chance(20) { all().map(|row| row.id).collect() } else { running };
        self.known_or_any(&known, OperationId)
    }

    fn known_or_any<T: Clone>(&mut self, known: &[T], any: fn(u64) -> T) -> T {
        if known.is_empty() || self.dice.chance(5) { any(self.dice.below(1_000)) } else { self.dice.pick(known) }
    }

    fn any_u16(&mut self) -> u16 {
        u16::try_from(self.dice.below(1 << 16)).expect("in range")
    }
}
