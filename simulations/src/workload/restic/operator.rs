//! The operator who adds the devices of restic clients, rolls their repositories back, and ends the delay of their trash.

use std::time::Duration;

use bursar_domain::{ArchiveId, DeviceId, Timestamp};
use bursar_wire::alerts::{Alert, AlertCondition};
use bursar_wire::certificates::Certificates;
use bursar_wire::client::{Answer, ClientError};
use bursar_wire::device_protection::{DeviceDetails, DeviceProtection};
use bursar_wire::query::{ListQuery, ReadQuery};
use bursar_wire::repositories::{
    AddDevice, CredentialAccess, CredentialList, CredentialStatus, IssuedCredential, RequestCredential, RollBack,
    SetResticSettings,
};
use bursar_wire::times::rfc3339;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::acknowledged::Repository;
use super::bounds::RollbackOutcome;
use super::{Attempt, Credential, REPOSITORIES};
use crate::workload::moves::DESTINATION;
use crate::workload::{OperationOutcome, Worker};

/// The trash expires during a plan.
pub(crate) const TRASH_SECONDS: u32 = 15;
/// They outlast all faults of a plan.
const ATTEMPTS: u32 = 600;
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Worker {
    pub async fn add_repositories(&mut self) -> Result<(), ClientError> {
        let settings = SetResticSettings { address: None, ca_certificate: None, trash_seconds: TRASH_SECONDS };
        for path in self.destination_paths() {
            let change = self.next_change();
            self.client.put(&format!("{path}/restic"), &settings, change).await?;
        }
        for number in 0..REPOSITORIES as usize {
            let device = AddDevice { name: device_name(number), destination: DESTINATION, group: None, access: None };
            let change = self.next_change();
            let (issued, credential) = self.credential_in(&self.client.post("devices", &device, change).await?);
            let known = self.credentials_of(issued.archive.id).await?;
            self.shared.backups().keeps_device_files = known.items.iter().any(|status| status.address.is_some());
            let device = DeviceId(issued.archive.device);
            self.shared.backups().devices.insert(device);
            self.shared.backups().repositories.push(Repository::new(ArchiveId(issued.archive.id), device, credential));
        }
        Ok(())
    }

    /// Sets the quota of the last repository.
    pub(crate) async fn limit_repository(&mut self, quota_bytes: u64) -> Result<(), ClientError> {
        let Some(archive) = self.shared.backups().repositories.last_mut().map(|repository| {
            repository.quota_bytes = Some(quota_bytes);
            repository.archive
        }) else {
            return Ok(());
        };
        let (quota, change) = (json!({ "quota_inherited": false, "quota_bytes": quota_bytes }), self.next_change());
        self.client.put(&format!("archives/{}/quota", archive.0), &quota, change).await.map(drop)
    }

    /// Gives the clients of all repositories the present certificate authorities, if the cluster responds. That is necessary only in a
    /// cluster that has begun below feature level 7: otherwise devices keep their first file.
    pub(crate) async fn distribute_ca(&self) {
        if !self.shared.backups().keeps_device_files {
            let count = self.shared.backups().repositories.len();
            for number in 0..count {
                self.replace_ca(number).await;
            }
        }
    }

    async fn replace_ca(&self, number: usize) {
        let response = self.client.get("cluster/certificates", &ReadQuery::default()).await;
        let Ok(Certificates { ca_certificate, .. }) = response.and_then(|answer| answer.json()) else { return };
        if let Some(credential) = &mut self.shared.backups().repositories[number].credential {
            credential.ca_certificates = ca_certificate;
        }
    }

    /// After a procedure that can lock devices out. Below feature level 7 no alert names them, so all get new credentials.
    pub(crate) async fn bring_devices_back(&mut self) {
        if self.shared.backups().keeps_device_files {
            self.follow_lockout_alert().await;
        } else {
            self.issue_credentials(|_| true).await;
        }
    }

    /// Carries out the remedy for the devices that the alert lists. All others must keep working with the files that they have.
    pub(crate) async fn follow_lockout_alert(&mut self) {
        let count = self.shared.backups().repositories.len();
        for number in 0..count {
            if self.is_listed_as_locked_out(number).await {
                let _repeated_later = self.remedy_lockout(number).await;
            }
        }
    }

    /// What the API shows for the device of a repository.
    pub(crate) async fn shown_protection(&self, number: usize) -> Option<DeviceProtection> {
        let query = ListQuery { filter: Some(format!("name={}", device_name(number))), ..ListQuery::default() };
        let devices = self.client.page::<DeviceDetails>("devices", &query).await.ok()?;
        devices.items.into_iter().next()?.protection
    }

    /// The model's prunes keep so few snapshots that most are mass deletions.
    pub(crate) async fn accept_mass_deletion(&mut self, number: usize) {
        let cause = self.shown_protection(number).await.and_then(|shown| shown.cause);
        if cause.is_some_and(|cause| cause.code == "mass_deletion") {
            let archive = self.shared.backups().repositories[number].archive.0;
            let _optional = self.act(&format!("archives/{archive}/accept-deletions")).await;
        }
    }

    pub(crate) async fn is_listed_as_locked_out(&self, number: usize) -> bool {
        let query = ListQuery { filter: Some("kind=devices_locked_out".into()), ..ListQuery::default() };
        let Ok(alerts) = self.client.page::<Alert>("alerts", &query).await else { return false };
        let mut firing = alerts.items.iter().filter(|alert| !matches!(alert.condition, AlertCondition::Resolved { .. }));
        firing.any(|alert| alert.text.contains(&device_name(number)))
    }

    async fn remedy_lockout(&mut self, number: usize) -> Result<(), ClientError> {
        let archive = self.shared.backups().repositories[number].archive.0;
        let known = self.credentials_of(archive).await?;
        let has_cause = |code: &str| known.items.iter().any(|status| status.locked_out.as_deref() == Some(code));
        if known.has_suspended() {
            let change = self.next_change();
            self.client.act(&format!("archives/{archive}/resume-credentials"), change).await?;
        }
        if has_cause("ca_retired") {
            self.replace_ca(number).await;
        }
        // It is needed until a new credential is used.
        let is_unused =
            |status: &CredentialStatus| status.credential.access == CredentialAccess::Backup && status.last_used_at.is_none();
        if known.needs_credential && !known.items.last().is_some_and(is_unused) {
            self.replace_credential(number, None).await;
        }
        Ok(())
    }

    /// A credential that no client has used still names one server, as after a lost response. If that is removed, its alert needs a
    /// person.
    pub(crate) async fn revoke_credentials_of_lost_servers(&mut self) {
        let count = self.shared.backups().repositories.len();
        for number in 0..count {
            let archive = self.shared.backups().repositories[number].archive.0;
            let in_use = self.shared.backups().repositories[number].credential.as_ref().map(|credential| credential.id);
            let Ok(known) = self.credentials_of(archive).await else { continue };
            for status in known.items {
                if Some(status.credential.id) != in_use && status.locked_out.as_deref() == Some("address_lost") {
                    self.delete(&format!("archives/{archive}/credentials/{}", status.credential.id)).await;
                }
            }
        }
    }

    async fn credentials_of(&self, archive: u64) -> Result<CredentialList, ClientError> {
        self.client.get(&format!("archives/{archive}/credentials"), &ReadQuery::default()).await?.json()
    }

    /// A client has no credential if a rollback has lasted longer than the operator has waited.
    pub(crate) async fn issue_missing_credentials(&mut self) {
        self.issue_credentials(|repository| repository.credential.is_none()).await;
    }

    async fn issue_credentials(&mut self, needs_one: impl Fn(&Repository) -> bool) {
        let number = |(number, repository): (usize, &Repository)| needs_one(repository).then_some(number);
        let numbers: Vec<_> = self.shared.backups().repositories.iter().enumerate().filter_map(number).collect();
        for number in numbers {
            self.replace_credential(number, None).await;
        }
    }

    /// Rolls a repository back by this many milliseconds, and gives its clients a new credential.
    pub(in crate::workload) async fn roll_back(&mut self, by_ms: u32) -> Attempt {
        let (number, to) = ((by_ms % REPOSITORIES) as usize, Timestamp(self.clients.now().0 - u64::from(by_ms)));
        let archive = {
            let mut backups = self.shared.backups();
            let repository = backups.repositories.get_mut(number).ok_or(OperationOutcome::Skipped)?;
            repository.begin_rollback(to, self.clients.now());
            repository.archive
        };
        // A rollback that took effect after the new credential would take its backups away, so its outcome must be known.
        let (path, body, change) = (format!("archives/{}/rollback", archive.0), RollBack { to: rfc3339(to) }, self.next_change());
        let (mut outcome, started) = (OperationOutcome::Unknown(None), Instant::now());
        for attempt in 1..=ATTEMPTS {
            let response = self.client.post(&path, &body, change.clone()).await;
            let may_have_delayed_attempt = started.elapsed() >= RETRY_DELAY && attempt < ATTEMPTS;
            let is_early = may_have_delayed_attempt && response.as_ref().is_err_and(is_ahead_of_the_ledger);
            let is_expired = response.as_ref().is_err_and(is_expired);
            outcome = response.map_or_else(OperationOutcome::of, |_| OperationOutcome::Done);
            if !is_early && !matches!(outcome, OperationOutcome::Unknown(_)) {
                let known = if outcome == OperationOutcome::Done { RollbackOutcome::Accepted } else { RollbackOutcome::Refused };
                self.shared.backups().repositories[number].note_rollback(known);
                self.replace_credential(number, None).await;
                if is_expired {
                    self.restic(number, by_ms)?.check_expiry(to);
                }
                break;
            }
            sleep(RETRY_DELAY).await;
        }
        outcome.into_result()
    }

    pub(crate) async fn replace_credential(&mut self, number: usize, access: Option<CredentialAccess>) {
        let (device, destination) = {
            let repository = &self.shared.backups().repositories[number];
            (repository.device, repository.destination)
        };
        let credential = self.issue_credential(device, request_for(destination, access)).await;
        let repository = &mut self.shared.backups().repositories[number];
        match credential {
            Some(credential) => repository.use_credential(credential, self.clients.now()),
            None => repository.credential = None,
        }
    }

    /// The request is refused until the rollback has ended.
    async fn issue_credential(&mut self, device: DeviceId, body: RequestCredential) -> Option<Credential> {
        let path = format!("devices/{}/credentials", device.0);
        for _ in 0..ATTEMPTS {
            let change = self.next_change();
            match self.client.post(&path, &body, change).await {
                Ok(answer) => return Some(self.credential_in(&answer).1),
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
        None
    }

    /// `choice` selects the repository, and whether a mass deletion is accepted or the trash is emptied.
    pub(in crate::workload) async fn release_trash(&mut self, choice: u32) -> Attempt {
        let number = (choice % REPOSITORIES) as usize;
        let archive = self.shared.backups().repositories.get(number).ok_or(OperationOutcome::Skipped)?.archive.0;
        if !(choice / REPOSITORIES).is_multiple_of(3) {
            return self.act(&format!("archives/{archive}/accept-deletions")).await;
        }
        let emptied = self.act(&format!("archives/{archive}/empty-trash")).await;
        let until = match emptied {
            Ok(()) => self.clients.now(),
            Err(OperationOutcome::Unknown(_)) => Timestamp(u64::MAX),
            Err(_) => return emptied,
        };
        self.shared.backups().repositories[number].bounds.give_up_past(until);
        emptied
    }

    /// Registers the secret of a credential that no client gets, so that a leak is noticed. Returns the ID of the credential.
    pub(crate) fn note_credential(&self, answer: &Answer) -> u32 {
        let (issued, _) = self.credential_in(answer);
        issued.credential.id
    }

    pub(super) fn credential_in(&self, answer: &Answer) -> (IssuedCredential, Credential) {
        let issued: IssuedCredential = answer.json().expect("the response contains a credential");
        let credential = Credential::of(&issued, &self.shared.secrets);
        (issued, credential)
    }
}

pub(crate) fn device_name(number: usize) -> String {
    format!("restic-{number}")
}

pub(super) fn request_for(destination: u64, access: Option<CredentialAccess>) -> RequestCredential {
    RequestCredential { destination: Some(destination), access, ..RequestCredential::default() }
}

/// Such a refusal is not final: a delayed attempt succeeds once ledger time has reached the time of the rollback.
fn is_ahead_of_the_ledger(error: &ClientError) -> bool {
    let ClientError::Problem { problem, .. } = error else { return false };
    problem.code == "outside_trash" && problem.detail.contains("it is only")
}

/// Whether the trash no longer reaches back to the time of a request.
pub(super) fn is_expired(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem { problem, .. } if problem.code == "outside_trash") && !is_ahead_of_the_ledger(error)
}
