//! Generates correct histories: the clients of a cluster get responses that are late, from lagging nodes, or missing.

use bursar_domain::{Decision, ObjectRef, Reply, Revision, Sealed, SiteId, State, Submission, site};
use bursar_testing::Dice;

use super::{
    super::{Change, Client, History, Moment, Read, ReadConsistency, Write, WriteEnd, WriteResponse, journal::object_at},
    authority::{ADMINISTRATOR, Authority, site_submission},
};

const CLIENTS: usize = 6;
/// The number of sites in use at a time.
const SITES: u64 = 6;

/// A cluster, its clients, and their history.
pub struct Model {
    dice: Dice,
    now: u64,
    pub authority: Authority,
    /// The state after each decision, oldest first. A lagging node may return any of them.
    pub states: Vec<State>,
    pub history: History,
    clients: Vec<Option<Call>>,
    /// Requests in transit whose clients have given up.
    in_transit: Vec<Submission>,
    names: u64,
}

/// A pending request of a client.
struct Call {
    called: Moment,
    request: Request,
}

enum Request {
    Write {
        submission: Box<Submission>,
        change: Change,
        decided: Option<Box<Decision>>,
    },
    /// `found` is the index of the returned state.
    Read {
        object: ObjectRef,
        consistency: ReadConsistency,
        found: Option<usize>,
    },
}

impl Model {
    /// Generates the history of a seed.
    pub fn generate(seed: u64, steps: usize) -> Self {
        let authority = Authority::founded();
        let states = vec![authority.ledger.state.clone()];
        let clients = (0..CLIENTS).map(|_| None).collect();
        let mut model = Self {
            dice: Dice::new(seed),
            now: 0,
            authority,
            states,
            history: History::default(),
            clients,
            in_transit: Vec::new(),
            names: 0,
        };
        for _ in 0..steps {
            model.step();
        }
        for client in 0..CLIENTS {
            model.give_up(client);
        }
        model
    }

    pub fn journal(&self) -> &[Sealed] {
        &self.authority.ledger.journal
    }

    fn step(&mut self) {
        // Sometimes two events happen at the same time.
        self.now += self.dice.below(3);
        if self.dice.chance(5) && !self.in_transit.is_empty() {
            let arriving = usize::try_from(self.dice.below(self.in_transit.len() as u64)).expect("an index fits");
            let submission = self.in_transit.swap_remove(arriving);
            self.decide(submission);
            return;
        }
        let client = usize::try_from(self.dice.below(CLIENTS as u64)).expect("an index fits");
        match &self.clients[client] {
            None => self.call(client),
            Some(Call { request: Request::Write { decided: None, .. } | Request::Read { found: None, .. }, .. }) => {
                if self.dice.chance(5) { self.give_up(client) } else { self.carry_out(client) }
            }
            Some(_) if self.dice.chance(5) => self.give_up(client),
            Some(_) => self.respond(client),
        }
    }

    fn call(&mut self, client: usize) {
        // One of the newest sites, or the next one that will be created.
        let next = self.authority.ledger.state.next().site;
        let object = SiteId(next - self.dice.below(next.min(SITES)));
        let request = if self.dice.chance(60) {
            let consistency = if self.dice.chance(70) {
                ReadConsistency::Linearizable
            } else {
                let seen_before = self.dice.pick(&self.states).revision();
                ReadConsistency::Stale { min_revision: self.dice.perhaps(50, |_| seen_before) }
            };
            Request::Read { object: object.into(), consistency, found: None }
        } else {
            self.names += 1;
            let name = format!("name-{}", self.names);
            let (change, command) = match self.dice.below(10) {
                0..=3 => (Change::Make { name: name.clone() }, site::Command::Create { name, expected_latency_ms: 1 }),
                4..=7 => (
                    Change::Rename { object: object.into(), name: name.clone() },
                    site::Command::Edit { site: object, name: Some(name), expected_latency_ms: None },
                ),
                8 => {
                    let latency = u32::try_from(self.dice.below(3)).expect("it fits");
                    let edit = site::Command::Edit { site: object, name: None, expected_latency_ms: Some(latency) };
                    (Change::Other(edit.to_string()), edit)
                }
                _ => (Change::Remove { object: object.into() }, site::Command::Remove { site: object }),
            };
            let submission = Box::new(site_submission(&format!("request-{}", self.names), command));
            Request::Write { submission, change, decided: None }
        };
        self.clients[client] = Some(Call { called: Moment(self.now), request });
    }

    fn decide(&mut self, submission: Submission) -> Decision {
        let decision = self.authority.submit(submission);
        self.states.push(self.authority.ledger.state.clone());
        decision
    }

    /// Processes the pending request of a client. The response is returned later.
    fn carry_out(&mut self, client: usize) {
        let Some(mut call) = self.clients[client].take() else { return };
        match &mut call.request {
            Request::Write { submission, decided, .. } => {
                *decided = Some(Box::new(self.decide(Submission::clone(submission))));
            }
            Request::Read { consistency: ReadConsistency::Linearizable, found, .. } => *found = Some(self.states.len() - 1),
            Request::Read { consistency: ReadConsistency::Stale { min_revision }, found, .. } => {
                *found = Some(self.some_state_from(min_revision.unwrap_or_default()));
            }
        }
        self.clients[client] = Some(call);
    }

    /// A random state that is not older than the given revision.
    fn some_state_from(&mut self, least: Revision) -> usize {
        let stale = self.states.partition_point(|state| state.revision() < least);
        let fresh = (self.states.len() - stale) as u64;
        stale + usize::try_from(self.dice.below(fresh)).expect("an index fits")
    }

    fn respond(&mut self, client: usize) {
        let at = Moment(self.now);
        let Some(Call { called, request }) = self.clients[client].take() else { return };
        let client = Client(client as u64);
        match request {
            Request::Write { submission, change, decided: Some(decided) } => {
                let found = self.some_state_from(decided.revision);
                let state = &self.states[found];
                let shown = state.revision();
                let end = match decided.outcome {
                    Ok(Reply { effect, object }) => {
                        let returned = object_at(state, object).filter(|_| self.dice.chance(70));
                        WriteEnd::Done(WriteResponse { at, effect, object, shown, returned })
                    }
                    Err(rejection) => WriteEnd::Refused { at, code: rejection.code().into(), shown: Some(shown) },
                };
                self.record_write(client, called, *submission, change, end);
            }
            Request::Read { object, consistency, found: Some(found) } => {
                let state = &self.states[found];
                let (shown, returned) = (state.revision(), object_at(state, object));
                self.history.reads.push(Read { client, called, object, consistency, at, shown, returned });
            }
            Request::Write { decided: None, .. } | Request::Read { found: None, .. } => {}
        }
    }

    /// Makes a client give up. Its write may have been applied, or may still be.
    fn give_up(&mut self, client: usize) {
        let Some(Call { called, request }) = self.clients[client].take() else { return };
        if let Request::Write { submission, change, decided } = request {
            if decided.is_none() && self.dice.chance(50) {
                self.in_transit.push(Submission::clone(&submission));
            }
            self.record_write(Client(client as u64), called, *submission, change, WriteEnd::Unknown);
        }
    }

    fn record_write(&mut self, client: Client, called: Moment, submission: Submission, change: Change, end: WriteEnd) {
        let request = submission.request;
        self.history.writes.push(Write { client, called, actor: ADMINISTRATOR, request, change, end });
    }
}
