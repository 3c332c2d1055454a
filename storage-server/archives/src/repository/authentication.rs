//! Tells a credential from garbage, before its request is held for minutes.
//!
//! The signature usually decides that. But a server that is cut off from the authority can lack the newest key, so it asks the home
//! about a signature that it cannot verify.

use std::time::Duration;

use bursar_domain::RepositoryName;
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, RepositoryRequest, RepositorySecret};
use tokio::{sync::Semaphore, time::timeout};

use super::Repositories;

const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
/// Unauthenticated clients can start confirmations, so these must leave room for the searches of other requests.
const CONFIRMATIONS_MAX: usize = 2;

pub(super) struct Confirmations(Semaphore);

impl Default for Confirmations {
    fn default() -> Self {
        Self(Semaphore::new(CONFIRMATIONS_MAX))
    }
}

impl Repositories {
    /// Refuses a secret that the authority has not issued. Call it before [`execute`](Self::execute), which can wait for minutes.
    #[boxed]
    pub async fn authenticate(&self, request: &RepositoryRequest) -> Result<(), ArchiveRefusal> {
        match self.check_signature(request.repository, &request.secret) {
            Err(refusal) if refusal.code == Code::TicketInvalid && request.secret.is_complete() => {}
            checked => return checked,
        }
        let ask_home = async {
            let _permit = self.0.confirmations.0.acquire().await;
            self.ask_home(request).await
        };
        // The client is still unknown, so it gets no details of the home.
        match timeout(CONFIRMATION_TIMEOUT, ask_home).await {
            Ok(Ok(()) | Err(Code::AccessDenied)) => Ok(()),
            Ok(Err(Code::TicketInvalid)) => {
                Err(Code::TicketInvalid
                    .because("the credential belongs to another repository or destination, or is not in force"))
            }
            Ok(Err(_)) | Err(_) => {
                Err(Code::ServerBusy.because("the server cannot verify the credential, and the home does not respond"))
            }
        }
    }

    /// Refuses a secret that is not signed with a key which the server knows.
    pub fn check_signature(&self, repository: RepositoryName, secret: &RepositorySecret) -> Result<(), ArchiveRefusal> {
        let Some(((destination, _), key)) = self.0.host.membership().zip(self.0.host.ticket_key()) else {
            return Err(Code::ServerBusy.because("the server has no key for credentials yet"));
        };
        let is_signed = |key| secret.is_signed(key, repository, destination);
        if is_signed(key) || self.0.host.former_ticket_keys().into_iter().any(is_signed) {
            return Ok(());
        }
        Err(Code::TicketInvalid.because("the credential is incomplete, or belongs to another repository or destination"))
    }
}
