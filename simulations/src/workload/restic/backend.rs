//! The requests of one restic command. Each goes to any server of the destination, and its response is checked.

use std::collections::BTreeSet;
use std::time::Duration;

use bursar_domain::Hash;
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;
use hyper::{Method, StatusCode};
use ring::digest::{SHA256, digest};
use tokio::time::{sleep, timeout};

use super::acknowledged::{Object, Repository};
use super::{Attempt, Credential, REPOSITORIES};
use crate::runtime::random::RandomStream;
use crate::system::fleet::ClientFactory;
use crate::workload::{OperationOutcome, Shared, Worker};

const ATTEMPTS: u32 = 5;
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);
/// restic gives up a request without progress after this time.
const STUCK_AFTER: Duration = Duration::from_secs(300);
/// A quarter of the connections break within this time, unless their request has ended.
const BREAKS_WITHIN_MS: u64 = 1_500;

pub(super) struct Backend<'w> {
    shared: &'w Shared,
    clients: &'w ClientFactory,
    repository: usize,
    credential: Credential,
    /// Whether it behaves like restic 0.18, or else like 0.14.
    is_current: bool,
    pub era: usize,
    pub rng: RandomStream,
}

enum Failure {
    Broken,
    /// With the code at the start of its reason.
    Status(StatusCode, String),
}

impl Failure {
    fn is_not_found(&self) -> bool {
        matches!(self, Self::Status(StatusCode::NOT_FOUND, _))
    }

    fn is_refusal(&self) -> bool {
        matches!(self, Self::Status(status, _) if [401, 403, 404, 507].contains(&status.as_u16()))
    }
}

impl From<Failure> for OperationOutcome {
    fn from(failure: Failure) -> Self {
        match (failure.is_refusal(), failure) {
            (_, Failure::Broken) => Self::Unknown(None),
            (true, Failure::Status(_, code)) => Self::Refused(code),
            (false, Failure::Status(_, code)) => Self::Unknown(Some(code)),
        }
    }
}

impl<'w> Backend<'w> {
    /// `None` while the repository has no credential.
    pub fn open(worker: &'w Worker, rng: RandomStream) -> Option<Self> {
        let (repository, is_current) =
            ((worker.number % REPOSITORIES) as usize, (worker.number / REPOSITORIES).is_multiple_of(2));
        let backups = worker.shared.backups();
        let model = backups.repositories.get(repository)?;
        let (credential, era) = (model.credential.clone()?, model.rollbacks.len());
        Some(Self { shared: &worker.shared, clients: &worker.clients, repository, credential, is_current, era, rng })
    }

    pub fn model<T>(&self, work: impl FnOnce(&mut Repository) -> T) -> T {
        work(&mut self.shared.backups().repositories[self.repository])
    }

    pub fn report(&self, detail: String) {
        self.model(|model| model.report(self.era, detail));
    }

    /// A new object with random contents, of at least this size.
    pub fn create(&mut self, kind: ObjectKind, packs: BTreeSet<ObjectKey>, bytes: u64) -> ObjectKey {
        let mut contents = vec![0; 16 + bytes as usize];
        self.rng.fill(&mut contents);
        let key = ObjectKey { kind, id: Hash(digest(&SHA256, &contents).as_ref().try_into().expect("32 bytes")) };
        self.model(|model| model.objects.insert(key, Object { number: model.objects.len(), contents: contents.into(), packs }));
        key
    }

    pub async fn put(&mut self, key: ObjectKey) -> Attempt {
        let contents = self.model(|model| model.objects[&key].contents.clone());
        let before = self.model(|model| model.stored.clone());
        self.retry(Method::POST, &key.to_string(), contents).await?;
        self.model(|model| model.acknowledge(key, self.era, self.clients.now()));
        if key.kind == ObjectKind::Snapshots {
            self.check_quota(key, &before);
        }
        Ok(())
    }

    /// A prune may exceed the quota, but a backup may not. `before` was stored when the upload of its snapshot began.
    fn check_quota(&self, snapshot: ObjectKey, before: &BTreeSet<ObjectKey>) {
        let (used, quota) = self.model(|model| (model.bytes_still_stored(before), model.quota_bytes));
        // A restored home may lack objects.
        if let Some(quota) = quota.filter(|quota| used > *quota && !self.shared.backups().has_emergencies) {
            self.shared.report("quotas-hold", format_args!("{snapshot} was accepted with {used} bytes, and a quota of {quota}"));
        }
    }

    pub async fn delete(&mut self, key: ObjectKey) -> Attempt {
        self.model(|model| model.begin_deletion(key, self.clients.now()));
        self.retry(Method::DELETE, &key.to_string(), Bytes::new()).await?;
        Ok(())
    }

    /// Sends the deletion with another credential, which does not allow it.
    pub async fn try_to_delete_a_snapshot(mut self, credential: Credential) -> Attempt {
        let snapshot = self.model(|model| model.stored.iter().find(|key| key.kind == ObjectKind::Snapshots).copied());
        self.credential = credential;
        self.retry(Method::DELETE, &snapshot.ok_or(OperationOutcome::Skipped)?.to_string(), Bytes::new()).await?;
        Ok(())
    }

    /// The object must exist.
    pub async fn read(&mut self, key: ObjectKey) -> Attempt {
        match self.retry(Method::GET, &key.to_string(), Bytes::new()).await {
            Ok(read) if self.model(|model| model.objects[&key].contents == read) => {}
            // restic authenticates the remains of a damaged pack.
            Ok(_) if self.model(|model| model.damaged.contains(&key)) => return Err(OperationOutcome::Unknown(None)),
            Ok(_) => self.report(format!("a read of {key} returned other bytes than were put")),
            Err(failure) if failure.is_not_found() => self.report(format!("a snapshot uses {key}, which is not found")),
            Err(failure) => return Err(failure.into()),
        }
        Ok(())
    }

    /// A listing must have every object that was acknowledged before it began, and that no client has deleted.
    pub async fn list(&mut self, kind: ObjectKind) -> Attempt<BTreeSet<ObjectKey>> {
        let before = self.model(|model| model.stored.clone());
        let names: Vec<String> = match self.retry(Method::GET, &format!("{}/", kind.name()), Bytes::new()).await {
            Err(failure) if failure.is_not_found() && self.is_current => Vec::new(),
            listing => serde_json::from_slice(&listing?).expect("a listing is an array of names"),
        };
        let listed = names.iter().map(|name| ObjectKey::parse(kind.name(), name).expect("a listing has IDs")).collect();
        let expected = self.model(|model| &before & &model.stored);
        if let Some(missing) = expected.difference(&listed).find(|key| key.kind == kind) {
            self.report(format!("{missing} was acknowledged, but is not listed"));
        }
        Ok(listed)
    }

    /// After each failed upload, restic deletes the object and ignores the result.
    async fn retry(&mut self, method: Method, path: &str, body: Bytes) -> Result<Bytes, Failure> {
        let mut attempt = 0;
        loop {
            let breaks = self.rng.below(4) == 0;
            let failure = match self.send(method.clone(), path, body.clone(), breaks).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            if method == Method::POST {
                // What has broken the upload often lasts, so the deletion may arrive after the next attempt.
                let _ignored = self.send(Method::DELETE, path, Bytes::new(), breaks).await;
            }
            attempt += 1;
            if attempt == ATTEMPTS || (self.is_current && failure.is_refusal()) {
                return Err(failure);
            }
            sleep(FIRST_RETRY_DELAY * 2_u32.pow(attempt)).await;
        }
    }

    async fn send(&mut self, method: Method, path: &str, body: Bytes, breaks: bool) -> Result<Bytes, Failure> {
        let lifetime = if breaks { Duration::from_millis(self.rng.below(BREAKS_WITHIN_MS)) } else { STUCK_AFTER };
        let first_server = self.rng.index(1 << 10);
        let exchange = self.credential.send(self.clients, first_server, self.credential.request(method, path, body));
        let response = timeout(lifetime, exchange).await.ok().flatten().ok_or(Failure::Broken)?;
        let status = response.status();
        let body = response.into_body();
        if status == StatusCode::OK {
            return Ok(body);
        }
        self.shared.secrets.check_for_leaks("a refusal for restic", &body);
        Err(Failure::Status(status, String::from_utf8_lossy(&body).split(':').next().unwrap_or_default().to_owned()))
    }
}
