//! `revocations-hold`: a token, a session or a credential of restic is refused from its revocation on, for the rest of the run. So is
//! a read whose permission was withdrawn.

use bursar_domain::{Cursor, Epoch, Revision};
use bursar_wire::Secret;
use bursar_wire::client::{Answer, ClientError};
use bursar_wire::query::ReadQuery;
use futures_util::future::join_all;

use super::restic::Credential;
use super::{OperationOutcome, Worker, cursor_of};

const NAME: &str = "revocations-hold";

/// The tokens and sessions whose end or loss of a permission the authority has acknowledged.
#[derive(Default)]
pub(super) struct Revocations {
    secrets: Vec<Revoked>,
    /// The last epoch whose history was lost. Its responses can still arrive.
    lost: Option<Epoch>,
}

#[derive(Clone)]
struct Revoked {
    secret: Secret,
    /// What it may no longer read.
    path: &'static str,
    at: Cursor,
}

impl Revocations {
    /// An emergency loses the revocations after `kept`.
    pub fn end_epoch(&mut self, epoch: Epoch, kept: Revision) {
        self.secrets.retain(|revoked| revoked.at.revision <= kept);
        self.lost = Some(epoch);
    }
}

impl Worker {
    /// `response` is that of a request which ends these tokens or sessions.
    pub(super) fn note_revocation(&self, secrets: Vec<Secret>, response: &Result<Answer, ClientError>) {
        self.note_withdrawal(secrets, "sites", response);
    }

    /// `response` is that of a request which takes the permission to read `path` from these tokens or sessions.
    pub(super) fn note_withdrawal(&self, secrets: Vec<Secret>, path: &'static str, response: &Result<Answer, ClientError>) {
        let Ok(answer) = response else { return };
        let at = cursor_of(answer.revision.as_deref().expect("the response to a change has its revision"));
        let mut revocations = self.shared.revocations();
        if Some(at.epoch) > revocations.lost {
            for secret in secrets {
                if revocations.secrets.iter().all(|revoked| revoked.secret.expose() != secret.expose() || revoked.path != path) {
                    revocations.secrets.push(Revoked { secret, path, at });
                }
            }
        }
    }

    /// `choice` selects one, and wraps around.
    pub(super) async fn use_revoked(&self, choice: u32) -> OperationOutcome {
        let secrets = self.shared.revocations().secrets.clone();
        let credentials = self.revoked_credentials();
        let Some(index) = (choice as usize).checked_rem(secrets.len() + credentials.len()) else {
            return OperationOutcome::Skipped;
        };
        match secrets.get(index) {
            Some(revoked) => self.use_revoked_secret(revoked).await,
            None => self.use_revoked_credential(&credentials[index - secrets.len()], choice).await,
        }
    }

    /// For a fleet that has converged.
    pub(crate) async fn use_all_revoked(&self) {
        self.confirm_revocations();
        let secrets = self.shared.revocations().secrets.clone();
        join_all(secrets.iter().map(|revoked| self.use_revoked_secret(revoked))).await;
        let credentials = self.revoked_credentials();
        join_all(credentials.iter().zip(0..).map(|(credential, choice)| self.use_revoked_credential(credential, choice))).await;
    }

    async fn use_revoked_secret(&self, Revoked { secret, path, at }: &Revoked) -> OperationOutcome {
        let response = self.clients.client_with(Some(secret.clone())).get(path, &ReadQuery::default()).await;
        let is_kept = self.shared.revocations().secrets.iter().any(|revoked| revoked.at == *at);
        if response.is_ok() && is_kept {
            self.shared.report(NAME, format_args!("a token or a session still reads {path}, although its access ended at {at}"));
        }
        self.outcome_of(response)
    }

    async fn use_revoked_credential(&self, credential: &Credential, choice: u32) -> OperationOutcome {
        let outcome = self.try_credential(credential.clone(), choice).await;
        if outcome == OperationOutcome::Done {
            self.shared.report(NAME, format_args!("{credential} still works, although it was revoked"));
        }
        outcome
    }
}
