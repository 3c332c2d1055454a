//! The session cookie of browsers, and the check that keeps other websites from using it.

use std::net::IpAddr;

use hyper::{
    HeaderMap,
    header::{self, HeaderName, HeaderValue},
    http::uri::Authority,
};

use crate::Secret;

/// Browsers accept this prefix only for cookies of the host itself over TLS.
const NAME: &str = "__Host-bursar";
const ATTRIBUTES: &str = "Path=/; Secure; HttpOnly; SameSite=Strict";

/// The secret in the session cookie, if it authenticates the request. An `Authorization` header takes precedence.
pub fn secret(headers: &HeaderMap) -> Option<&str> {
    if headers.contains_key(header::AUTHORIZATION) {
        return None;
    }
    let values = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut cookies = values.flat_map(|value| value.split(';')).filter_map(|cookie| cookie.trim().split_once('='));
    cookies.find(|(name, _)| *name == NAME).map(|(_, secret)| secret)
}

/// The value of `Set-Cookie` that stores the secret of a session.
pub fn with_secret(secret: &Secret) -> HeaderValue {
    let cookie = format!("{NAME}={}; {ATTRIBUTES}", secret.expose());
    let mut cookie = HeaderValue::try_from(cookie).expect("secrets are visible ASCII");
    cookie.set_sensitive(true);
    cookie
}

/// The value of `Set-Cookie` that deletes the cookie.
pub fn expired() -> HeaderValue {
    HeaderValue::try_from(format!("{NAME}=; Max-Age=0; {ATTRIBUTES}")).expect("visible ASCII")
}

/// Whether the `Origin` of a request is its host, with TLS, or without TLS on the client's own machine.
pub fn is_same_origin(headers: &HeaderMap) -> bool {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    match (text(header::ORIGIN).and_then(|origin| origin.split_once("://")), text(header::HOST)) {
        (Some(("https", origin)), Some(host)) => origin.eq_ignore_ascii_case(host),
        (Some(("http", origin)), Some(host)) => origin.eq_ignore_ascii_case(host) && is_loopback(host),
        _ => false,
    }
}

fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
