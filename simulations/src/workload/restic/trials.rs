//! An operator uses further credentials: to restore a state of the past, to exceed their access, and after their revocation.

use bursar_domain::{DeviceId, Timestamp};
use bursar_protocol::ObjectKind;
use bursar_wire::client::ClientError;
use bursar_wire::repositories::{CredentialAccess, RequestCredential};
use bursar_wire::times::rfc3339;
use hyper::Method;
use tokio::time::sleep;

use super::backend::Backend;
use super::bounds::Keys;
use super::operator::{RETRY_DELAY, is_expired, request_for};
use super::transport::{Call, Patience, Transport};
use super::{Attempt, Credential, REPOSITORIES};
use crate::runtime::random::RandomStreams;
use crate::workload::{DESTINATION, OperationOutcome, Worker};

/// A credential for one trial.
struct Borrowed {
    credential: Credential,
    /// In the REST API.
    path: String,
}

impl Worker {
    /// `choice` selects the repository and the access.
    pub(in crate::workload) async fn exceed_access(&mut self, choice: u32) -> Attempt {
        let repository = (choice / 2 % REPOSITORIES) as usize;
        let access = if choice.is_multiple_of(2) { CredentialAccess::Append } else { CredentialAccess::Restore };
        let device = self.device_of(repository)?;
        let borrowed = self.borrow(device, request_for(DESTINATION, Some(access))).await.map_err(OperationOutcome::of)?;
        let attempt = async {
            let mut restic = self.restic(repository, choice)?.with_credential(borrowed.credential.clone(), None);
            if access == CredentialAccess::Restore {
                let index = restic.create(ObjectKind::Index, Keys::new(), 0);
                let _refused = restic.try_to_put(index).await;
            }
            let snapshot = restic.model(|model| model.bounds.least()).into_iter().find(|key| key.kind == ObjectKind::Snapshots);
            restic.try_to_delete(snapshot.ok_or(OperationOutcome::Skipped)?).await
        };
        let attempt = attempt.await;
        self.revoke(repository, borrowed).await;
        attempt
    }

    /// Restores the state of this many milliseconds ago. The number also selects the repository.
    pub(in crate::workload) async fn restore_past(&mut self, by_ms: u32) -> Attempt {
        let repository = (by_ms % REPOSITORIES) as usize;
        let time = Timestamp(self.clients.now().0 - u64::from(by_ms));
        let request = RequestCredential { at: Some(rfc3339(time)), ..request_for(DESTINATION, None) };
        let borrowed = match self.borrow(self.device_of(repository)?, request).await {
            Ok(borrowed) => borrowed,
            Err(error) => {
                if is_expired(&error) {
                    self.restic(repository, by_ms)?.check_expiry(time);
                }
                return Err(OperationOutcome::of(error));
            }
        };
        let attempt = match self.restic(repository, by_ms) {
            Ok(restic) => restore(restic.with_credential(borrowed.credential.clone(), Some(time))).await,
            Err(skipped) => Err(skipped),
        };
        self.revoke(repository, borrowed).await;
        attempt
    }

    fn device_of(&self, repository: usize) -> Attempt<DeviceId> {
        Ok(self.shared.backups().repositories.get(repository).ok_or(OperationOutcome::Skipped)?.device)
    }

    async fn borrow(&mut self, device: DeviceId, request: RequestCredential) -> Result<Borrowed, ClientError> {
        let change = self.next_change();
        let answer = self.client.post(&format!("devices/{}/credentials", device.0), &request, change).await?;
        let (issued, credential) = self.credential_in(&answer);
        // The home needs a moment to learn of it.
        sleep(RETRY_DELAY).await;
        Ok(Borrowed { credential, path: format!("archives/{}/credentials/{}", issued.archive.id, issued.credential.id) })
    }

    async fn revoke(&mut self, repository: usize, Borrowed { credential, path }: Borrowed) {
        if self.delete(&path).await == OperationOutcome::Done {
            self.shared.backups().repositories[repository].ending_credentials.push(credential);
        }
    }

    /// The credentials whose revocation has reached their home.
    pub(in crate::workload) fn revoked_credentials(&self) -> Vec<Credential> {
        self.shared.backups().repositories.iter().flat_map(|repository| repository.revoked_credentials.clone()).collect()
    }

    /// For a fleet that has converged, so that each home has its terms.
    pub(in crate::workload) fn confirm_revocations(&self) {
        for repository in &mut self.shared.backups().repositories {
            repository.revoked_credentials.append(&mut repository.ending_credentials);
        }
    }

    /// `choice` selects the server.
    pub(in crate::workload) async fn try_credential(&self, credential: Credential, choice: u32) -> OperationOutcome {
        let transport = Transport {
            clients: &self.clients,
            secrets: &self.shared.secrets,
            credential,
            is_current: true,
            patience: Patience::OF_RESTIC,
        };
        let mut rng = RandomStreams::of_seed(choice.into()).stream("revoked");
        match transport.send(&Call::new(Method::GET, "snapshots/"), false, &mut rng).await {
            Ok(_) => OperationOutcome::Done,
            Err(failure) => failure.into(),
        }
    }
}

async fn restore(mut restic: Backend<'_>) -> Attempt {
    let mut listed = Vec::new();
    for kind in [ObjectKind::Snapshots, ObjectKind::Index, ObjectKind::Data] {
        listed.extend(restic.list(kind).await?);
    }
    // Those in the trash are the most likely to be gone.
    let visible = restic.model(|model| model.bounds.least());
    listed.retain(|key| !visible.contains(key));
    restic.rng.shuffle(&mut listed);
    for key in listed.into_iter().take(3) {
        restic.read(key, None).await?;
    }
    Ok(())
}
