//! Carries out a request at the home of its repository.
//!
//! Each step checks the terms and the seal in the job that holds the lock of the copy. So no step takes effect after the
//! revocation of its credential, or after a move has sealed the copy, however long it has waited.

mod batches;
mod locks;
mod loss;
mod orders;
mod queues;
mod reads;
mod trash;
mod writes;

use std::sync::Arc;

use bursar_domain::{
    ArchiveGuid, Hash, RepositoryName, Timestamp,
    archive::{AccessSummary, CopyId, ObjectSummary},
    repository::{Access, ClientReport, Credential, Restriction, Terms},
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey, RepositoryOperation, RepositoryRequest};

use super::{
    Contents, Repositories,
    runs::{Fence, Finding},
};
use crate::{
    ArchiveStore, HostedStorePoint,
    store::{LockedCopy, StoreError},
};
pub(crate) use queues::WriteQueues;
pub(super) use writes::Write;

/// The first step of a request.
pub(super) enum Begun {
    Done(Contents),
    /// It needs the data of the client.
    Write(Box<Write>),
}

/// The way of one request to the copy that seemed to be the home when it began.
#[derive(Clone)]
pub(super) struct Gate {
    repositories: Repositories,
    repository: RepositoryName,
    secret: Hash,
    hosted: HostedStorePoint,
    copy: CopyId,
}

/// What a request may do.
struct Pass {
    terms: Arc<Terms>,
    credential: Credential,
}

impl Pass {
    /// The time in the past that the credential shows.
    const fn at(&self) -> Option<Timestamp> {
        if let Access::RestoreAt(time) = self.credential.access { Some(time) } else { None }
    }
}

fn not_here() -> ArchiveRefusal {
    Code::ArchiveNotHere.because("the server is not the home of the repository")
}

impl Repositories {
    /// `None` if the server has no current terms for the repository.
    async fn gate(&self, request: &RepositoryRequest) -> Option<Result<Gate, ArchiveRefusal>> {
        if let Err(error) = self.0.terms.load().await {
            return Some(Err(Code::ServerBusy.because(format!("cannot read the credentials of repositories: {error}"))));
        }
        let home = self.current_terms(request.repository)?.home;
        let hosted = self.0.host.store_point(home.store_point)?;
        if !hosted.is_online {
            return Some(Err(self.0.host.offline_refusal(home.store_point)));
        }
        let (repository, secret) = (request.repository, request.secret.hash());
        Some(Ok(Gate { repositories: self.clone(), repository, secret, hosted, copy: home.copy }))
    }

    /// After a restore of the authority, the ledger may have another home.
    fn current_terms(&self, repository: RepositoryName) -> Option<Arc<Terms>> {
        let (_, epoch) = self.0.host.membership()?;
        // A mirror is named after its GUID. Its credentials stay valid when it takes over, and gets the name of its source.
        let terms = self.0.terms.get(repository).or_else(|| self.0.terms.of_archive(ArchiveGuid(repository.0)));
        terms.filter(|terms| terms.issued.epoch == epoch && terms.home.server == self.0.server)
    }

    pub(super) async fn begin(&self, request: &RepositoryRequest) -> Result<Begun, ArchiveRefusal> {
        let gate = self.gate(request).await.ok_or_else(not_here)??;
        match request.operation {
            RepositoryOperation::Check => gate.enter(|_, _, _| Ok(Contents::without_data(0))).await.map(Begun::Done),
            RepositoryOperation::Stat(key) => gate.stat(key).await.map(Begun::Done),
            RepositoryOperation::List(kind) => gate.list(kind).await.map(Begun::Done),
            RepositoryOperation::Get { key, range } => gate.get(key, range).await.map(Begun::Done),
            RepositoryOperation::Put { key, size } => gate.begin_put(key, size).await.map(|write| Begun::Write(Box::new(write))),
            RepositoryOperation::Delete(key) => gate.begin_delete(key).await.map(|write| Begun::Write(Box::new(write))),
        }
    }
}

impl Gate {
    fn store(&self) -> &ArchiveStore {
        &self.hosted.store
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.repositories.0.clock.now_unix_ms())
    }

    /// Runs a job with the lock of the copy, if that is the home and accepts the credential.
    async fn enter<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self, &mut LockedCopy<'_>, Pass) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        self.enter_then(work, |_, value| value).await
    }

    /// See [`ArchiveStore::in_copy_then`].
    async fn enter_then<T, U: Send + 'static>(
        &self,
        work: impl FnOnce(&Self, &mut LockedCopy<'_>, Pass) -> Result<T, StoreError> + Send + 'static,
        unlocked: impl FnOnce(&dyn Folder, T) -> U + Send + 'static,
    ) -> Result<U, ArchiveRefusal> {
        let gate = self.clone();
        self.store().note_client();
        let work = move |copy: &mut LockedCopy<'_>| {
            let pass = gate.check(copy)?;
            work(&gate, copy, pass)
        };
        self.store().in_copy_then(self.copy, work, unlocked).await
    }

    fn check(&self, copy: &LockedCopy<'_>) -> Result<Pass, ArchiveRefusal> {
        let terms = self.repositories.current_terms(self.repository).filter(|terms| terms.home.copy == self.copy);
        let terms = terms.ok_or_else(not_here)?;
        // A sealed copy may not know that another one is the home, with other objects and credentials. It answers nothing.
        self.store().check_seal(self.copy, terms.fence)?;
        let Some(&credential) = terms.credentials.iter().find(|credential| credential.secret == self.secret) else {
            return Err(Code::TicketInvalid.because("the credential was revoked, or is not in force yet"));
        };
        if credential.restriction == Some(Restriction::Unconfirmed) {
            return Err(Code::TicketInvalid.because(format!("the credential is {}", Restriction::Unconfirmed)));
        }
        if terms.rollback.is_some() {
            return Err(Code::ServerBusy.because("the repository is being rolled back"));
        }
        match credential.access {
            Access::RestoreAt(time) if !copy.state().expiry(&terms).has_state_at(time) => {
                Err(Code::AccessDenied.because(format!("neither the trash nor a restore point has the state of {time} any more")))
            }
            _ => Ok(Pass { terms, credential }),
        }
    }

    fn report(&self, pass: &Pass, finding: Finding) {
        self.repositories.0.host.report(match finding {
            Finding::EarlierRunsEnded => ClientReport::EarlierRunsEnded { copy: self.copy },
            Finding::RunWithoutLock => ClientReport::RunWithoutLock { copy: self.copy, credential: pass.credential.id },
        });
    }

    /// `None` if the credential has no restriction.
    fn fence<'p>(&self, pass: &'p Pass, copy: &LockedCopy<'_>) -> Option<Fence<'p>> {
        let restriction = pass.credential.restriction?;
        let is_locked = copy.session.runs.is_locked(copy.catalogue(), self.now());
        Some(Fence { restriction, earlier_locks: &pass.terms.earlier_locks, is_locked })
    }

    fn record_access(&self, pass: &Pass, read: Option<ObjectKey>, deleted: Option<ObjectKey>) {
        let [read, deleted] = [read, deleted].map(|key| key.map(|key| ObjectSummary { count: 1, first: key.to_string() }));
        let summary = AccessSummary { by: None, credential: Some(pass.credential.id), read, deleted };
        self.repositories.0.host.record_access(self.copy.guid, summary);
    }
}
