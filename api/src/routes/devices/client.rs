//! Authentication of devices.

use axum::http::{HeaderMap, header};
use bursar_domain::{DeviceId, Hash, State, device::Device};
use bursar_wire::Secret;
use tokio::time::Instant;

use crate::{api::Service, http::failure::Failure};

/// An authenticated device.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DeviceClient {
    pub(crate) device: DeviceId,
    secret: Hash,
    /// The deadline of the request.
    pub(crate) deadline: Instant,
}

impl DeviceClient {
    /// The device in a version of the state, unless it was removed since.
    pub(crate) fn find<'s>(&self, state: &'s State) -> Result<&'s Device, Failure> {
        let device =
            state.devices().get(self.device).filter(|device| device.secret == self.secret && device.revocation.is_none());
        device
            .map(|device| &**device)
            .ok_or_else(|| Failure::unauthenticated("The device is unknown: it was removed, or its secret is wrong or revoked."))
    }
}

impl Service {
    /// Authenticates a device by the header `Authorization: Bearer <number>.<secret>`.
    pub(in crate::routes) async fn authenticate_device(&self, headers: &HeaderMap) -> Result<DeviceClient, Failure> {
        let deadline = self.deadline_of(headers)?;
        let credential = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).and_then(parse);
        let (device, secret) = credential.ok_or_else(|| {
            Failure::unauthenticated("The Authorization header does not have the form Bearer <device number>.<secret>.")
        })?;
        let client = DeviceClient { device, secret, deadline };
        if client.find(&self.authority.latest()).is_err() {
            // The device may have just been enrolled at another node.
            self.token_refresh.refresh(self, deadline).await?;
            client.find(&self.authority.latest())?;
        }
        Ok(client)
    }
}

fn parse(value: &str) -> Option<(DeviceId, Hash)> {
    let (scheme, credential) = value.split_once(' ')?;
    let (device, secret) = credential.trim().split_once('.').filter(|_| scheme.eq_ignore_ascii_case("bearer"))?;
    // As when it was enrolled.
    Some((DeviceId(device.parse().ok()?), Secret::pasted(secret).hash()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_is_the_number_and_the_secret() {
        for credential in ["bearer 17.a.b ", "Bearer 17.a .b"] {
            assert_eq!(parse(credential), Some((DeviceId(17), Hash::of(b"a.b"))), "{credential}");
        }
        for wrong in ["Bearer 17", "Basic 17.a", "Bearer x.a", "17.a", ""] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
