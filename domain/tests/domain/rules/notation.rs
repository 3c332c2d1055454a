//! The notation for rules, and the objects in them.

use std::{cell::RefCell, collections::BTreeSet};

use bursar_domain::{
    Actor, AuthorityNodeId, ClusterId, Command, Cursor, Decision, DestinationId, Duty, Effect, Epoch, Event, ExpectedRevision,
    FieldFault, Hash, JoinTokenId, Level, Name, ObjectRef, OperationId, Proposal, Rejection, Reply, RequestId, Revision, SiteId,
    State, StoreId, Submission, Text, Timestamp, TokenId,
    authority_node::{self, CheckedFacts, Facts},
    cluster, decide,
    destination::{self, Balancing, FreeSpaceThresholds},
    evolve, invariants, join_token,
    operation::{self, End, Step, Task},
    seal,
    server::{self, Program},
    site,
    text::Address,
    token,
};
use bursar_testing::Fleet;

thread_local! {
    static COVERED: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
}

/// The event kinds and rejection codes that the cases on this thread have covered.
pub fn covered_cases() -> BTreeSet<&'static str> {
    COVERED.with_borrow(Clone::clone)
}

/// Defines each case as a test, and lists all of them in `CASES`.
macro_rules! rules {
    ($($(#[$doc:meta])* fn $case:ident() $body:block)*) => {
        $(
            $(#[$doc])*
            #[test]
            fn $case() $body
        )*

        /// All cases of this file.
        pub const CASES: &[fn()] = &[$($case),*];
    };
}
pub(crate) use rules;

/// The time after the given events.
pub const START: Timestamp = Timestamp(1_000_000);
pub const MINUTE_MS: u64 = 60_000;

/// The events before the command.
pub struct Given {
    state: State,
    now: Timestamp,
}

/// An empty ledger.
pub fn empty_ledger() -> Given {
    Given { state: State::default(), now: START }
}

/// A cluster with its first node and one administrator, whose token never expires.
pub fn a_cluster() -> Given {
    empty_ledger().and([
        cluster_founded().into(),
        authority_node::Event::Founded { node: AuthorityNodeId(1), facts: checked_facts(1) }.into(),
        cluster::Event::SetupClaimed.into(),
        token_issued(1, "first", None),
    ])
}

/// Like [`a_cluster`], at the second feature level.
pub fn a_cluster_at_second_level() -> Given {
    named_at_first_level([])
}

/// Like [`a_cluster_at_second_level`], with events from before the level was raised.
pub fn named_at_first_level(events: impl IntoIterator<Item = Event>) -> Given {
    let facts = CheckedFacts { supported: Level::SECOND, ..checked_facts(1) };
    empty_ledger()
        .and([
            cluster_founded().into(),
            authority_node::Event::Founded { node: AuthorityNodeId(1), facts }.into(),
            cluster::Event::SetupClaimed.into(),
            token_issued(1, "first", None),
        ])
        .and(events)
        .and([cluster::Event::LevelRaised { level: Level::SECOND }.into()])
}

impl Given {
    /// The history of a fleet.
    pub fn of(fleet: &Fleet) -> Self {
        Self { state: fleet.state().clone(), now: fleet.now }
    }

    /// Adds events, each from its own decision.
    pub fn and(mut self, events: impl IntoIterator<Item = Event>) -> Self {
        for event in events {
            let number = self.state.revision().next();
            let submission = Submission {
                actor: Actor::Founder,
                request: RequestId::parse(&format!("given-{number}")).expect("visible ASCII"),
                fingerprint: Hash::ZERO,
                expected: None,
                planned_on: None,
                command: remove_site(0),
            };
            let proposal = Proposal { time: self.now, submission };
            let decision = Decision {
                events: vec![event],
                outcome: Ok(Reply::changed(ObjectRef::Cluster)),
                revision: number,
                time: self.now,
                repeated: false,
                defect: None,
            };
            self.apply(&proposal, &decision);
        }
        assert_eq!(invariants::violations(&self.state), [], "the given events must lead to a valid state");
        self
    }

    /// Raises the feature level, after all nodes and servers have announced that they support it.
    pub fn at_level(self, level: Level) -> Self {
        let nodes = self.state.authority_nodes().iter().map(|node| {
            let facts = CheckedFacts { supported: level, ..node.facts() };
            Event::from(authority_node::Event::Announced { node: node.id, facts })
        });
        let servers = self.state.servers().iter().map(|server| {
            let program = Program { supported: level, ..server.facts.program.clone() };
            Event::from(server::Event::Announced { server: server.id, program })
        });
        let raised = Event::from(cluster::Event::LevelRaised { level });
        let events: Vec<_> = nodes.chain(servers).chain([raised]).collect();
        self.and(events)
    }

    /// Advances the clock.
    pub fn later(mut self, milliseconds: u64) -> Self {
        self.now = self.now.plus_ms(milliseconds);
        self
    }

    /// Sets the leader's clock.
    pub fn at(mut self, now: Timestamp) -> Self {
        self.now = now;
        self
    }

    /// The resulting state.
    pub fn into_state(self) -> State {
        self.state
    }

    pub fn revision(&self) -> Revision {
        self.state.revision()
    }

    /// Submits a command.
    pub fn when(self, actor: Actor, command: Command) -> When {
        let submission = Submission {
            actor,
            request: RequestId::parse("a-key").expect("visible ASCII"),
            fingerprint: Hash::of(format!("{command:?}").as_bytes()),
            expected: None,
            planned_on: matches!(actor, Actor::Duty(_)).then_some(self.state.revision()),
            command,
        };
        When { given: self, submission }
    }

    fn apply(&mut self, proposal: &Proposal, decision: &Decision) {
        for sealed in seal(&self.state, proposal, decision) {
            evolve(&mut self.state, &sealed);
        }
    }
}

/// A submitted command.
pub struct When {
    given: Given,
    submission: Submission,
}

impl When {
    /// Expects `object` to be at `revision` of the first epoch (`If-Match`).
    pub fn if_match(self, object: impl Into<ObjectRef>, revision: u64) -> Self {
        self.if_match_at(object, Cursor { epoch: Epoch::FIRST, revision: Revision(revision) })
    }

    /// Expects `object` to be at a cursor (`If-Match`).
    pub fn if_match_at(mut self, object: impl Into<ObjectRef>, at: Cursor) -> Self {
        self.submission.expected = Some(ExpectedRevision { object: object.into(), at });
        self
    }

    /// Sets the revision on which the duty planned the command.
    pub fn planned_on(mut self, revision: Option<Revision>) -> Self {
        self.submission.planned_on = revision;
        self
    }

    /// Sets a minted request id, as for a request without a key.
    pub fn without_a_key(mut self, minted: &str) -> Self {
        self.submission.request = RequestId::minted(minted).expect("visible ASCII");
        self
    }

    /// Sets the caller's key.
    pub fn with_key(mut self, key: &str) -> Self {
        self.submission.request = RequestId::parse(key).expect("visible ASCII");
        self
    }

    /// Expects success with exactly these events.
    pub fn then(self, events: impl IntoIterator<Item = Event>) -> Success {
        let events: Vec<_> = events.into_iter().collect();
        let decision = self.decide();
        let reply = decision.outcome.clone().unwrap_or_else(|rejection| panic!("refused: {rejection}"));
        assert_eq!(decision.events, events, "{reply}");
        COVERED.with_borrow_mut(|covered_cases| covered_cases.extend(events.iter().map(Event::kind)));
        let Self { mut given, submission } = self;
        assert_eq!(decision.revision, given.state.revision().plus(events.len() as u64));
        given.apply(&Proposal { time: given.now, submission }, &decision);
        assert_eq!(invariants::violations(&given.state), []);
        Success { given, reply }
    }

    /// Expects success with events of these kinds, in this order. Events of alerts are left out of the comparison.
    pub fn then_kinds(self, kinds: &[&str]) -> Success {
        let events = self.decide().events;
        let found: Vec<_> = events.iter().map(Event::kind).filter(|kind| !kind.starts_with("alert.")).collect();
        assert_eq!(found, kinds);
        self.then(events)
    }

    /// Expects the stored outcome of an earlier, equal request, without events.
    pub fn repeats(self, reply: Reply, revision: Revision) -> Given {
        let decision = self.decide();
        assert!(decision.repeated, "the request was executed again: {:?}", decision.outcome);
        assert_eq!(decision.events, []);
        assert_eq!((decision.outcome, decision.revision), (Ok(reply), revision));
        self.given
    }

    /// Expects a rejection with this code, without events.
    pub fn refused(self, code: &str) -> Refused {
        let decision = self.decide();
        let rejection = decision.outcome.expect_err("expected a rejection");
        assert_eq!(rejection.code(), code, "{rejection}");
        assert_eq!(decision.events, [], "a rejection must not change the state");
        assert_eq!(decision.revision, self.given.state.revision());
        COVERED.with_borrow_mut(|covered_cases| covered_cases.insert(rejection.code()));
        Refused { given: self.given, rejection }
    }

    fn decide(&self) -> Decision {
        let decision = decide(&self.given.state, &Proposal { time: self.given.now, submission: self.submission.clone() });
        assert_eq!(decision.defect, None, "a rule panicked");
        decision
    }
}

/// A successful command.
pub struct Success {
    given: Given,
    reply: Reply,
}

impl Success {
    /// Expects this reply.
    pub fn returns(self, effect: Effect, object: impl Into<ObjectRef>) -> Given {
        assert_eq!(self.reply, Reply { effect, object: object.into() });
        self.given
    }
}

/// A rejected command.
pub struct Refused {
    given: Given,
    rejection: Rejection,
}

impl Refused {
    /// Expects exactly this rejection.
    pub fn because(self, rejection: Rejection) -> Given {
        assert_eq!(self.rejection, rejection);
        self.given
    }

    /// Expects an invalid field.
    pub fn for_field(self, field: &str, fault: FieldFault) -> Given {
        self.because(Rejection::InvalidField { field: field.into(), fault })
    }
}

// Actors.

pub const ADMINISTRATOR: Actor = Actor::Token(TokenId(1));
pub const MEMBERSHIP: Actor = Actor::Duty(Duty::Membership);

// Objects.

pub const SETUP_SECRET: Hash = Hash([2; 32]);

pub fn cluster_founded() -> cluster::Event {
    cluster::Event::Founded {
        cluster: ClusterId([1; 16]),
        license_key: vec![1; 32],
        ca_certificate: "certificate".into(),
        sealed_ca_key: vec![2; 48],
        setup_secret: SETUP_SECRET,
    }
}

pub fn store(number: u8) -> StoreId {
    StoreId([number; 16])
}

/// The facts of a machine.
pub fn facts(number: u8) -> Facts {
    Facts {
        store: store(number),
        peer_address: format!("n{number}.example:4283"),
        api_address: format!("n{number}.example:4285"),
        control_address: format!("n{number}.example:4288"),
        version: "0.1.0".into(),
        supported: Level(1),
        platform: None,
    }
}

/// The hash of a machine's public key.
pub fn public_key(number: u8) -> Hash {
    Hash::of(&[b'k', number])
}

pub fn checked_facts(number: u8) -> CheckedFacts {
    checked(&facts(number))
}

pub fn checked(facts: &Facts) -> CheckedFacts {
    let address = |text: &str| Address::parse("address", text).expect("valid address");
    CheckedFacts {
        store: facts.store,
        peer_address: address(&facts.peer_address),
        api_address: address(&facts.api_address),
        control_address: address(&facts.control_address),
        version: name(&facts.version),
        supported: facts.supported,
        platform: facts.platform.as_deref().map(name),
    }
}

pub fn name(text: &str) -> Name {
    Name::parse("name", text).expect("valid name")
}

pub fn description(text: &str) -> Text {
    Text::parse("description", text).expect("valid text")
}

/// The hash of a token's secret. Each number has its own secret.
pub fn secret(number: u8) -> Hash {
    Hash([100 + number; 32])
}

pub fn token_issued(token: u64, name: &str, expires_at: Option<Timestamp>) -> Event {
    let secret = secret(u8::try_from(token).expect("few tokens"));
    let (token, name) = (TokenId(token), self::name(name));
    token::Event::Issued { token, name, secret, expires_at, user: None, grants: None }.into()
}

/// A join token that is valid for an hour.
pub fn join_token_issued(token: u64) -> Event {
    let secret = secret(u8::try_from(token).expect("few tokens"));
    join_token::Event::Issued { token: JoinTokenId(token), secret, expires_at: START.plus_ms(60 * MINUTE_MS) }.into()
}

/// A node was admitted, tracked by `operation`.
pub fn admitted(node: u64, operation: u64) -> [Event; 2] {
    let machine = u8::try_from(node).expect("few nodes");
    let (public_key, facts) = (public_key(machine), checked_facts(machine));
    let (node, operation) = (AuthorityNodeId(node), OperationId(operation));
    let admitted = authority_node::Event::Admitted { node, public_key, facts, operation };
    [started(operation.0, Task::AddAuthorityNode { node }), admitted.into()]
}

/// An admitted node became a voter.
pub fn joined(node: u64, operation: u64) -> [Event; 2] {
    [authority_node::Event::Joined { node: AuthorityNodeId(node) }.into(), ended(operation, End::Succeeded)]
}

/// The removal of a node started, tracked by `operation`.
pub fn leaving(node: u64, operation: u64) -> [Event; 2] {
    let (node, operation) = (AuthorityNodeId(node), OperationId(operation));
    [started(operation.0, Task::RemoveAuthorityNode { node }), authority_node::Event::RemovalStarted { node, operation }.into()]
}

/// The removal of a node finished.
pub fn left(node: u64, operation: u64) -> [Event; 2] {
    [authority_node::Event::Removed { node: AuthorityNodeId(node) }.into(), ended(operation, End::Succeeded)]
}

/// A cluster with two voters. Operation 1 added the second one.
pub fn two_nodes() -> Given {
    a_cluster().and(admitted(2, 1)).and(joined(2, 1))
}

pub fn started(operation: u64, task: Task) -> Event {
    operation::Event::Started { operation: OperationId(operation), task }.into()
}

pub fn advanced(operation: u64, step: Step) -> Event {
    operation::Event::Advanced { operation: OperationId(operation), step }.into()
}

pub fn ended(operation: u64, end: End) -> Event {
    operation::Event::Ended { operation: OperationId(operation), end }.into()
}

pub fn site_created(site: u64, name: &str) -> Event {
    site::Event::Created { site: SiteId(site), name: self::name(name), expected_latency_ms: 5 }.into()
}

pub fn create_site(name: &str) -> Command {
    Command::Site(site::Command::Create { name: name.into(), expected_latency_ms: 5 })
}

pub fn remove_site(site: u64) -> Command {
    Command::Site(site::Command::Remove { site: SiteId(site) })
}

pub fn destination_created(destination: u64, name: &str, site: u64) -> Event {
    destination::Event::Created {
        destination: DestinationId(destination),
        name: self::name(name),
        description: Text::default(),
        site: SiteId(site),
        offered: true,
        balancing: Balancing::default(),
        free_space: FreeSpaceThresholds::default(),
    }
    .into()
}
