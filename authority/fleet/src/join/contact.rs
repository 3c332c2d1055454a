//! Contacts the machine of a connection string at its addresses, and checks its identity.

use std::time::Duration;

use bursar_domain::Hash;
use bursar_net::Address;
use bursar_protocol::{
    Introduced, JoinRequest, JoinResponse,
    connection_string::ConnectionString,
    servers::{AddressFound, ContactError},
};
use tokio::time::Instant;

use super::client::ContactFailure;
use crate::fleet::Shared;

/// The result of contacting one address of a machine.
pub(super) struct AddressContact {
    pub address: Address,
    /// Time until the machine had authenticated; `None` if it did not.
    pub latency: Option<Duration>,
    /// The machine's response: its introduction with probe results, or why the connection string is not valid.
    pub response: Result<JoinResponse, ContactFailure>,
}

/// Contacts the machine at its primary address, then at the secondary one.
pub(crate) async fn contact(fleet: &Shared, string: &ConnectionString, deadline: Instant) -> Result<(), ContactError> {
    let mut failures = Vec::new();
    for address in addresses_of(string) {
        match contact_address(fleet, string, &address, Vec::new(), deadline).await.response {
            // The ledger decides whether a string has expired, by the authority's clock.
            Ok(JoinResponse::Introduced(_) | JoinResponse::Expired) => return Ok(()),
            Ok(JoinResponse::Voided) => return Err(ContactError::Voided),
            Ok(JoinResponse::Adopted | JoinResponse::Failed { .. }) => {
                return Err(ContactError::Unreachable { detail: "unexpected response type".to_owned() });
            }
            Err(failure) => failures.push(failure),
        }
    }
    Err(contact_error(&failures))
}

/// Reports an identity mismatch only if all addresses have one: an unreachable address may still belong to the right machine.
fn contact_error(failures: &[ContactFailure]) -> ContactError {
    let is_another = |failure: &ContactFailure| matches!(failure, ContactFailure::AnotherIdentity { .. });
    if !failures.is_empty() && failures.iter().all(is_another) {
        return ContactError::AnotherIdentity;
    }
    let details: Vec<_> = failures.iter().map(ToString::to_string).collect();
    ContactError::Unreachable { detail: details.join("; ") }
}

/// Contacts the machine at one of its addresses, and asks it to probe the addresses in `probe`.
pub(super) async fn contact_address(
    fleet: &Shared,
    string: &ConnectionString,
    address: &Address,
    probe: Vec<Address>,
    deadline: Instant,
) -> AddressContact {
    let began = Instant::now();
    let connection = fleet.joining_servers.connect(address, Hash(*string.certificate.as_bytes()), deadline).await;
    let latency = connection.is_ok().then(|| began.elapsed());
    let response = match connection {
        Ok(connection) => {
            let introduce = JoinRequest::Introduce { secret: string.secret.hash(), probe };
            connection.call(&introduce, deadline).await.and_then(|response| check_identity(string, address, response))
        }
        Err(failure) => Err(failure),
    };
    AddressContact { address: address.clone(), latency, response }
}

/// The addresses in a connection string, the primary first.
pub(super) fn addresses_of(string: &ConnectionString) -> Vec<Address> {
    [Some(&string.primary_address), string.secondary_address.as_ref()].into_iter().flatten().cloned().collect()
}

/// The certificate was verified by TLS. This checks that the GUID and the public key match the connection string too.
fn check_identity(string: &ConnectionString, address: &Address, response: JoinResponse) -> Result<JoinResponse, ContactFailure> {
    match response {
        JoinResponse::Introduced(introduced) if !is_machine_of(string, &introduced) => {
            let detail = format!("it identifies itself as {}", introduced.guid);
            Err(ContactFailure::AnotherIdentity { address: address.clone(), detail })
        }
        response => Ok(response),
    }
}

fn is_machine_of(string: &ConnectionString, introduced: &Introduced) -> bool {
    let key = introduced.certificate_request.public_key();
    introduced.guid == string.guid && key.is_ok_and(|key| key == string.public_key.as_der())
}

impl AddressContact {
    /// The result as the API shows it at `now_ms`.
    pub(super) fn found(&self, now_ms: u64) -> AddressFound {
        let (reachable, fingerprint_matches, detail) = match &self.response {
            Ok(_) => (true, Some(true), None),
            Err(failure @ ContactFailure::AnotherIdentity { .. }) => (true, Some(false), Some(failure.to_string())),
            Err(ContactFailure::Unreachable { detail, .. }) => (false, None, Some(detail.clone())),
        };
        let machine_clock = match &self.response {
            Ok(JoinResponse::Introduced(introduced)) => Some(introduced.now.0),
            _ => None,
        };
        AddressFound {
            address: self.address.to_string(),
            reachable,
            detail,
            fingerprint_matches,
            latency_ms: self.latency.map(|latency| u64::try_from(latency.as_millis()).unwrap_or(u64::MAX)),
            clock_skew_ms: machine_clock.and_then(|clock| i64::try_from(i128::from(clock) - i128::from(now_ms)).ok()),
        }
    }
}
