//! The ordinary clients, who create, rename, read and remove destinations. Their requests form the history that must be
//! linearizable.

use std::time::Duration;

use bursar_domain::{Cursor, DestinationId, Effect, ObjectRef, Revision};
use bursar_wire::client::{self, Client, ClientError};
use bursar_wire::destinations::{CreateDestination, Destination, EditDestination};
use bursar_wire::query::ReadQuery;

use super::{Claim, OperationOutcome, Worker, cursor_of, path_of, request};
use crate::checks::history::{
    Change, Client as ClientId, NOT_FOUND, Read, ReadConsistency, ReturnedObject, Write, WriteEnd, WriteResponse,
};

/// The site of all destinations.
const SITE: u64 = 1;
/// Shorter than an election, so that nodes must say what has become of a request before they know it.
const IMPATIENT_TIMEOUT: Duration = Duration::from_millis(700);

impl Worker {
    pub(super) async fn create(&mut self, subject: u32) -> OperationOutcome {
        let name = self.next_name();
        let body = CreateDestination { name: name.clone(), site: Some(SITE), ..CreateDestination::default() };
        let client = self.client.clone();
        let (made, outcome) = self
            .write(Change::Make { name }, Effect::Created, None, async |change| client.post("destinations", &body, change).await)
            .await;
        if let Some(id) = made {
            self.shared.objects().insert(subject, id);
        }
        outcome
    }

    /// Renames an object. With a version, only if the object still has it.
    pub(super) async fn rename(&mut self, id: u64, version: Option<Cursor>) -> OperationOutcome {
        self.rename_with(self.client.clone(), id, version).await
    }

    /// The nodes take turns.
    pub(super) async fn rename_impatiently(&mut self, id: u64) -> OperationOutcome {
        self.rename_with(self.clients.client_of_one_node(self.writes_sent, IMPATIENT_TIMEOUT), id, None).await
    }

    async fn rename_with(&mut self, client: Client, id: u64, version: Option<Cursor>) -> OperationOutcome {
        let name = self.next_name();
        let body = EditDestination { name: Some(name.clone()), ..EditDestination::default() };
        let change = Change::Rename { object: object(id), name };
        let (path, if_match) = (path_of(id), version.map(|version| version.to_string()));
        let send = async |change| client.patch(&path, &body, client::Change { if_match, ..change }).await;
        self.write(change, Effect::Changed, Some(id), send).await.1
    }

    /// Renames an object if it is unchanged since this client last read it, which may be long ago.
    pub(super) async fn rename_if_match(&mut self, id: u64) -> OperationOutcome {
        if !self.versions.contains_key(&id) {
            let read = self.read(id, ReadConsistency::Linearizable).await;
            if read != OperationOutcome::Done {
                return read;
            }
        }
        let version = self.versions.remove(&id).expect("it was read");
        self.shared.claims().push(Claim::IfMatch {
            request: request(&self.next_key()),
            object: object(id),
            version: version.revision,
        });
        self.rename(id, Some(version)).await
    }

    /// Renames an object, and after a success sends another rename with the same idempotency key.
    pub(super) async fn reuse_key(&mut self, id: u64) -> OperationOutcome {
        let key = self.next_key();
        let renamed = self.rename(id, None).await;
        if renamed != OperationOutcome::Done {
            return renamed;
        }
        let body = EditDestination { name: Some(self.next_name()), ..EditDestination::default() };
        self.writes_sent += 1;
        let reused = client::Change { request_id: Some(key.clone()), ..client::Change::default() };
        let response = self.client.patch(&path_of(id), &body, reused).await;
        self.shared.check_for_leaks(&response);
        let epoch = self.last_shown.map(|shown| shown.epoch);
        match response {
            // The first rename may be lost.
            Ok(answer) if answer.revision.as_deref().map(|shown| cursor_of(shown).epoch) != epoch => OperationOutcome::Skipped,
            response => self.must_be_refused(&key, response.map_or_else(OperationOutcome::of, |_| OperationOutcome::Done)),
        }
    }

    pub(super) async fn remove(&mut self, subject: u32, id: u64) -> OperationOutcome {
        let (client, path) = (self.client.clone(), path_of(id));
        let change = Change::Remove { object: object(id) };
        let (removed, outcome) =
            self.write(change, Effect::Removed, Some(id), async |change| client.delete(&path, change).await).await;
        let mut objects = self.shared.objects();
        if removed.is_some() && objects.get(&subject) == Some(&id) {
            objects.remove(&subject);
        }
        outcome
    }

    /// Sends one write with its own idempotency key; the API client behind it retries on other nodes. Returns the changed object
    /// and the outcome.
    async fn write(
        &mut self,
        change: Change,
        effect: Effect,
        id: Option<u64>,
        send: impl AsyncFnOnce(client::Change) -> Result<client::Answer, ClientError>,
    ) -> (Option<u64>, OperationOutcome) {
        let key = self.next_key();
        self.writes_sent += 1;
        let request = request(&key);
        let called = self.shared.now();
        let response = send(client::Change { request_id: Some(key), ..client::Change::default() }).await;
        let at = self.shared.now();
        self.shared.check_response(&response);
        let mut changed = None;
        let (end, outcome) = match response {
            Ok(answer) => {
                let shown = self.shown(&answer);
                let returned = (effect != Effect::Removed).then(|| returned(&answer));
                let id = id.unwrap_or_else(|| destination(&answer).id);
                changed = Some(id);
                (WriteEnd::Done(WriteResponse { at, effect, object: object(id), shown, returned }), OperationOutcome::Done)
            }
            Err(error) => {
                let shown = self.shown_by(&error);
                match OperationOutcome::of(error) {
                    OperationOutcome::Refused(code) => {
                        (WriteEnd::Refused { at, code: code.clone(), shown }, OperationOutcome::Refused(code))
                    }
                    outcome => (WriteEnd::Unknown, outcome),
                }
            }
        };
        let write = Write { client: ClientId(self.number.into()), called, actor: self.shared.actor, request, change, end };
        self.shared.history().writes.push(write);
        (changed, outcome)
    }

    pub(super) async fn read(&mut self, id: u64, consistency: ReadConsistency) -> OperationOutcome {
        let query = match consistency {
            ReadConsistency::Linearizable => ReadQuery::default(),
            ReadConsistency::Stale { .. } => ReadQuery {
                consistency: Some(bursar_wire::query::Consistency::Stale),
                min_revision: self.last_shown.map(|shown| shown.to_string()),
                ..ReadQuery::default()
            },
        };
        let called = self.shared.now();
        let response = self.client.get(&path_of(id), &query).await;
        let at = self.shared.now();
        self.shared.check_response(&response);
        let (shown, returned, outcome) = match response {
            Ok(answer) => {
                self.versions.insert(id, version_of(&answer));
                (self.shown(&answer), Some(returned(&answer)), OperationOutcome::Done)
            }
            Err(error) => match (self.shown_by(&error), OperationOutcome::of(error)) {
                (Some(shown), outcome) if outcome == OperationOutcome::Refused(NOT_FOUND.to_owned()) => (shown, None, outcome),
                (_, outcome) => return outcome,
            },
        };
        let client = ClientId(self.number.into());
        self.shared.history().reads.push(Read { client, called, object: object(id), consistency, at, shown, returned });
        outcome
    }

    /// The revision of the state that a problem is based on, if it has one.
    fn shown_by(&mut self, error: &ClientError) -> Option<Revision> {
        let ClientError::Problem { problem, .. } = error else { return None };
        Some(self.note_shown(problem.revision.as_deref()?))
    }

    /// The revision of the state that a response shows.
    fn shown(&mut self, answer: &client::Answer) -> Revision {
        self.note_shown(answer.revision.as_deref().expect("every response has a revision"))
    }

    fn note_shown(&mut self, cursor: &str) -> Revision {
        let shown = cursor_of(cursor);
        self.last_shown = self.last_shown.max(Some(shown));
        shown.revision
    }
}

fn object(id: u64) -> ObjectRef {
    ObjectRef::Destination(DestinationId(id))
}

fn destination(answer: &client::Answer) -> Destination {
    answer.json().expect("the response contains a destination")
}

fn returned(answer: &client::Answer) -> ReturnedObject {
    ReturnedObject { version: version_of(answer).revision, name: Some(destination(answer).name) }
}

fn version_of(answer: &client::Answer) -> Cursor {
    cursor_of(answer.etag.as_deref().expect("a destination has an entity tag"))
}
