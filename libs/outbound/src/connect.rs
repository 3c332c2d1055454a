//! TCP and TLS.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bursar_net::{Address, BoxedStream, Trust};
use tokio::{net::lookup_host, time::timeout};

use crate::{OutboundError, Route, quote};

/// Timeout for each address of a host, so that a dead address leaves time for the next one.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const NOT_ALLOWED: &str = "link-local, multicast and unspecified addresses are not allowed";

/// Resolves the host once and connects to the result, so that DNS cannot change the address after it was checked.
pub async fn connect(route: Route<'_>, server: &Address) -> Result<BoxedStream, OutboundError> {
    let resolved = lookup_host((server.host(), server.port())).await.map_err(|error| {
        OutboundError(format!("cannot resolve {}: {error}. Check the host name, and DNS on every node", server.host()))
    })?;
    let allowed: Vec<SocketAddr> = resolved.filter(|address| is_allowed(address.ip())).collect();
    let mut cause = NOT_ALLOWED.to_owned();
    for address in allowed {
        match timeout(CONNECT_TIMEOUT, route.network.connect(&Address::from(address))).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => cause = error.to_string(),
            Err(_elapsed) => cause = format!("no answer within {} s", CONNECT_TIMEOUT.as_secs()),
        }
    }
    Err(OutboundError(format!("cannot connect to {server}: {cause}. Check the host, the port, and that the server runs")))
}

/// Performs the TLS handshake with `server` on a connection.
pub async fn secure(route: Route<'_>, server: &Address, stream: BoxedStream) -> Result<BoxedStream, OutboundError> {
    let (pem, clock) = (route.ca_certificate.map(str::to_owned), Arc::clone(route.clock));
    let loaded = route.blocking.run(move || Trust::in_system_and(pem.as_deref().map(str::as_bytes), clock)).await;
    let owner = route.owner;
    let trust =
        loaded.map_err(|error| unusable_authorities(error, owner))?.map_err(|error| unusable_authorities(error, owner))?;
    trust.secure(server, stream).await.map_err(|error| {
        let remedy = match Trust::is_unknown_issuer(&error) {
            true => format!(". Set the {owner}'s CA certificate to that of the issuer, or to the server's own certificate"),
            false => String::new(),
        };
        OutboundError(format!("TLS handshake with {server} failed: {}{remedy}", quote(&error.to_string())))
    })
}

fn unusable_authorities(error: impl ToString, owner: &str) -> OutboundError {
    let cause = quote(&error.to_string());
    OutboundError(format!("cannot load the certificate authorities: {cause}. Check the {owner}'s CA certificate"))
}

/// Link-local addresses include the metadata services of cloud providers. Private and loopback addresses are allowed: most mail
/// relays and receivers have one.
pub(crate) fn is_allowed(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(ip) => !(ip.is_link_local() || ip.is_multicast() || ip.is_broadcast() || ip.octets()[0] == 0),
        IpAddr::V6(ip) => !(ip.is_unicast_link_local() || ip.is_multicast() || ip.is_unspecified()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_routable_unicast_addresses_are_allowed() {
        for refused in
            ["169.254.7.7", "::ffff:169.254.7.7", "fe80::1", "224.0.0.1", "ff02::1", "255.255.255.255", "0.0.0.0", "::"]
        {
            assert!(!is_allowed(refused.parse().unwrap()), "{refused}");
        }
        for allowed in ["127.0.0.1", "::1", "10.0.0.7", "fd00::7", "192.0.2.1", "2001:db8::1"] {
            assert!(is_allowed(allowed.parse().unwrap()), "{allowed}");
        }
    }
}
