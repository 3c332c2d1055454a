//! The requests of one restic command. Each response is compared with the [bounds](super::bounds) of the repository.

use std::ops::Range;

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;
use futures_util::future::join_all;
use hyper::header::CONTENT_LENGTH;
use hyper::{Method, Response, StatusCode};
use ring::digest::{SHA256, digest};

use super::acknowledged::{Object, Repository};
use super::bounds::{Bounds, Expected, Keys};
use super::transport::{Call, Delivered, Failure, Patience, Transport};
use super::{Attempt, Credential, REPOSITORIES};
use crate::checks::copies::Key;
use crate::checks::exemptions::Cause;
use crate::runtime::random::{RandomStream, RandomStreams};
use crate::workload::{OperationOutcome, Shared, Worker};

/// Of one command of restic.
const CONNECTIONS: usize = 5;

#[derive(Clone, Copy)]
pub(super) enum Request {
    Put,
    Delete,
}

pub(super) struct Backend<'w> {
    shared: &'w Shared,
    transport: Transport<'w>,
    repository: usize,
    /// The time in the past that its credential shows.
    past: Option<Timestamp>,
    pub era: usize,
    pub rng: RandomStream,
}

impl<'w> Backend<'w> {
    /// `None` while the repository has no credential.
    pub fn open(worker: &'w Worker, repository: usize, rng: RandomStream) -> Option<Self> {
        let backups = worker.shared.backups();
        let model = backups.repositories.get(repository)?;
        let transport = Transport {
            clients: &worker.clients,
            secrets: &worker.shared.secrets,
            credential: model.credential.clone()?,
            is_current: (worker.number / REPOSITORIES).is_multiple_of(2),
            patience: Patience::OF_RESTIC,
        };
        Some(Self { shared: &worker.shared, transport, repository, past: None, era: model.rollbacks.len(), rng })
    }

    /// Continues with another credential, which may show a time in the past. It retries, because the home may not know it yet.
    pub fn with_credential(mut self, credential: Credential, past: Option<Timestamp>) -> Self {
        self.transport.credential = credential;
        self.transport.is_current = false;
        Self { past, ..self }
    }

    pub const fn impatient(mut self) -> Self {
        self.transport.patience = Patience::SHORT;
        self
    }

    /// Sends a request for each key, several at a time, as restic does with packs. It starts no further ones after a failure.
    pub async fn in_parallel(&mut self, request: Request, keys: &Keys) -> Attempt {
        for group in Vec::from_iter(keys.iter().copied()).chunks(CONNECTIONS) {
            let mut requests = Vec::new();
            for &key in group {
                let rng = RandomStreams::of_seed(self.rng.next_u64()).stream("connection");
                let mut connection = Self { transport: self.transport.clone(), rng, ..*self };
                requests.push(async move {
                    match request {
                        Request::Put => connection.put(key).await,
                        Request::Delete => connection.delete(key).await,
                    }
                });
            }
            for outcome in join_all(requests).await {
                outcome?;
            }
        }
        Ok(())
    }

    pub fn model<T>(&self, work: impl FnOnce(&mut Repository) -> T) -> T {
        work(&mut self.shared.backups().repositories[self.repository])
    }

    fn now(&self) -> Timestamp {
        self.transport.clients.now()
    }

    fn record(&self, change: impl FnOnce(&mut Bounds, Timestamp)) {
        self.model(|model| model.bounds_of(self.era).map(|bounds| change(bounds, self.now())));
    }

    /// What the response to a request may show, if that began at this time and ends now.
    fn expected(&self, began: Timestamp) -> Expected {
        self.model(|model| match self.past {
            Some(time) => model.bounds.recorded_at(time, self.now()),
            None => model.bounds.during(began..=self.now()),
        })
    }

    fn is_excused(&self) -> bool {
        let device = self.model(|model| model.device);
        self.shared.backups().exemptions.excuse_home(device)
    }

    fn excuse_if(&self, applies: bool, cause: Cause) -> bool {
        let device = self.model(|model| model.device);
        self.shared.backups().exemptions.excuse_if(applies, device, cause)
    }

    fn fail(&self, detail: String) {
        let shown = self.past.map(|time| format!(", for the state of {time}")).unwrap_or_default();
        self.model(|model| _ = model.violation.get_or_insert(detail + &shown));
    }

    /// Fails unless the home may lack objects or deletions.
    fn report(&self, detail: String) {
        if !self.is_excused() {
            self.fail(detail);
        }
    }

    /// For what follows from several responses. A rollback between them explains it.
    pub fn report_unless_rolled_back(&self, detail: String) {
        if !self.has_met_rollback() {
            self.report(detail);
        }
    }

    fn has_met_rollback(&self) -> bool {
        self.model(|model| model.rollbacks.len() != self.era)
    }

    /// A new object with random contents, of at least this size.
    pub fn create(&mut self, kind: ObjectKind, packs: Keys, bytes: u64) -> ObjectKey {
        let mut contents = vec![0; 16 + bytes as usize];
        self.rng.fill(&mut contents);
        let id = Hash(digest(&SHA256, &contents).as_ref().try_into().expect("32 bytes"));
        let key = if kind == ObjectKind::Config { ObjectKey::CONFIG } else { ObjectKey { kind, id } };
        // An earlier upload of the configuration can still arrive, so its contents stay.
        self.model(|model| {
            let number = model.objects.len();
            model.objects.entry(key).or_insert(Object { number, contents: contents.into(), packs });
        });
        key
    }

    pub async fn put(&mut self, key: ObjectKey) -> Attempt {
        let began = self.now();
        self.record(|bounds, now| bounds.begin_put(key, now));
        let delivered = self.send(&self.upload(key)).await?;
        if key.kind == ObjectKind::Snapshots {
            self.check_quota(key, began);
        }
        self.record(|bounds, now| bounds.acknowledge_put(key, delivered.was_retried, now));
        self.model(|model| model.acknowledge(key, self.era));
        Ok(())
    }

    fn upload(&self, key: ObjectKey) -> Call {
        Call { body: self.contents_of(key), ..Call::new(Method::POST, key) }
    }

    fn contents_of(&self, key: ObjectKey) -> Bytes {
        self.model(|model| model.objects[&key].contents.clone())
    }

    /// A prune may exceed the quota, but a backup may not.
    fn check_quota(&self, snapshot: ObjectKey, began: Timestamp) {
        let Some(quota) = self.model(|model| model.quota_bytes) else { return };
        let counted = self.expected(began).least.into_iter().filter(|key| key.kind != ObjectKind::Locks);
        let used: u64 = counted.map(|key| self.contents_of(key).len() as u64).sum();
        if used > quota && !self.is_excused() {
            self.shared.report("quotas-hold", format_args!("{snapshot} was accepted with {used} bytes, and a quota of {quota}"));
        }
    }

    pub async fn delete(&mut self, key: ObjectKey) -> Attempt {
        self.model(|model| model.begin_deletion(key, self.era, self.now()));
        self.send(&Call::new(Method::DELETE, key)).await?;
        self.record(|bounds, now| bounds.acknowledge_deletion(key, now));
        Ok(())
    }

    /// The bounds do not learn of it, so a later response is wrong if it succeeds.
    pub async fn try_to_delete(&mut self, key: ObjectKey) -> Attempt {
        self.transport.retry(&Call::new(Method::DELETE, key), &mut self.rng).await?;
        Ok(())
    }

    /// Like [`try_to_delete`](Self::try_to_delete).
    pub async fn try_to_put(&mut self, key: ObjectKey) -> Attempt {
        self.transport.retry(&self.upload(key), &mut self.rng).await?;
        Ok(())
    }

    /// Reads all of an object, a part of it or only its size. Returns whether it exists.
    pub async fn inspect(&mut self, key: ObjectKey) -> Attempt<bool> {
        let size = self.contents_of(key).len();
        match self.rng.below(4) {
            0 => self.stat(key).await,
            1 => self.read(key, None).await,
            _ => {
                let start = self.rng.index(size);
                let end = start + 1 + self.rng.index(size - start);
                self.read(key, Some(start..end)).await
            }
        }
    }

    async fn stat(&mut self, key: ObjectKey) -> Attempt<bool> {
        let Some(response) = self.fetch(key, &Call::new(Method::HEAD, key)).await? else { return Ok(false) };
        let size = self.contents_of(key).len().to_string();
        if response.headers().get(CONTENT_LENGTH).is_none_or(|length| *length != size) {
            self.fail(format!("HEAD does not give the {size} bytes of {key}"));
        }
        Ok(true)
    }

    /// Returns whether the object exists.
    pub async fn read(&mut self, key: ObjectKey, range: Option<Range<usize>>) -> Attempt<bool> {
        let contents = self.contents_of(key);
        let expected = contents.slice(range.clone().unwrap_or(0..contents.len()));
        let Some(response) = self.fetch(key, &Call { range, ..Call::new(Method::GET, key) }).await? else { return Ok(false) };
        if *response.body() != expected {
            // restic authenticates what it reads, so it gets the remains of a damaged pack, and parts of an object without a check.
            let device = self.model(|model| model.device);
            if self.shared.backups().exemptions.excuse_damage(device, &Key::Restic(key)) {
                return Err(OperationOutcome::Unknown(None));
            }
            self.fail(format!("a read of {key} returned other bytes than were put"));
        }
        Ok(true)
    }

    /// `None` if the object is not found.
    async fn fetch(&mut self, key: ObjectKey, call: &Call) -> Attempt<Option<Response<Bytes>>> {
        let began = self.now();
        let response = match self.send(call).await {
            Ok(delivered) => Some(delivered.response),
            Err(failure) if failure.is_not_found() => None,
            Err(failure) => return Err(failure.into()),
        };
        self.compare(began, &response.iter().map(|_| key).collect(), |other| *other == key);
        Ok(response)
    }

    pub async fn list(&mut self, kind: ObjectKind) -> Attempt<Keys> {
        let began = self.now();
        let call = Call::new(Method::GET, format_args!("{}/", kind.name()));
        let names: Vec<String> = match self.send(&call).await {
            Ok(delivered) => serde_json::from_slice(delivered.response.body()).expect("a listing is an array of names"),
            Err(failure) if failure.is_not_found() && self.transport.is_current => Vec::new(),
            Err(failure) => return Err(failure.into()),
        };
        let listed = names.iter().map(|name| ObjectKey::parse(kind.name(), name).expect("a listing has IDs")).collect();
        self.compare(began, &listed, |key| key.kind == kind);
        Ok(listed)
    }

    fn compare(&self, began: Timestamp, shown: &Keys, is_requested: impl Fn(&ObjectKey) -> bool) {
        let Expected { least, most } = self.expected(began);
        if let Some(missing) = least.difference(shown).find(|key| is_requested(key)) {
            self.report(format!("{missing} was acknowledged, but is not found"));
        }
        if let Some(surplus) = shown.difference(&most).next() {
            self.report(format!("{surplus} is found, although it was deleted, rolled back or refused"));
        }
    }

    /// For a request that its credential allows.
    async fn send(&mut self, call: &Call) -> Result<Delivered, Failure> {
        let has_worked = self.transport.credential.has_worked();
        let delivered = self.transport.retry(call, &mut self.rng).await;
        if let Err(Failure::Status(status, code)) = &delivered
            && status.is_client_error()
            && !self.is_explained(call, *status, code, has_worked)
        {
            self.fail(format!("nothing explains that {} {} is refused with {status}, {code}", call.method, call.path));
        }
        delivered
    }

    /// `has_worked` is that of the credential before the request.
    fn is_explained(&self, call: &Call, status: StatusCode, code: &str, has_worked: bool) -> bool {
        let device = self.model(|model| model.device);
        let is_excused = || self.shared.backups().exemptions.excuse_refusal(device);
        let is_fenced = self.transport.credential.is_fenced && call.method == Method::POST && call.path.starts_with("locks/");
        match (status, code) {
            // Other checks judge what exists, and what is damaged. Operators close store points at any time.
            (StatusCode::NOT_FOUND, _) | (_, "object_damaged" | "inbound_backup_off") => true,
            (StatusCode::UNAUTHORIZED, _) => !has_worked || self.has_met_rollback() || is_excused(),
            (StatusCode::FORBIDDEN, _) => match self.past {
                Some(time) => self.may_have_expired(time) || is_excused(),
                None => is_excused() || self.excuse_if(is_fenced, Cause::FencedCredential),
            },
            _ => false,
        }
    }

    fn may_have_expired(&self, time: Timestamp) -> bool {
        self.model(|model| model.bounds.may_have_expired(time, self.now()))
    }

    /// The authority says that the trash no longer has the state of this time.
    pub fn check_expiry(&self, time: Timestamp) {
        if !self.may_have_expired(time) {
            self.report(format!("at {}, the state of {time} has left the trash before its delay has ended", self.now()));
        }
    }
}
