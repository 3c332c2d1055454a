//! The flow for a browser on this machine (RFC 8252): the provider redirects it to a listener on loopback.
//!
//! The listener gets only the code. The authority redeems it, with the PKCE verifier that is sealed in the pending sign-in.

use std::{collections::BTreeMap, net::Ipv4Addr, sync::OnceLock, time::Duration};

use bursar_wire::{
    Client, Secret,
    client::Change,
    single_sign_on::{AuthorizationDetails, FinishAuthorization, PendingAuthorization, StartAuthorization},
};
use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use http_body_util::Full;
use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    header::{CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use tokio::{
    net::{TcpListener, TcpStream},
    select,
    time::timeout,
};

use super::redirect_uri;
use crate::{
    Console,
    failure::{Exit, Failure, Next},
};

/// Browsers open connections in advance, and may never use them.
const CONNECTIONS_MAX: usize = 32;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
const HEAD_BYTES_MAX: usize = 64 << 10;

type Parameters = BTreeMap<String, String>;

pub(super) async fn authorize(
    client: &Client,
    path: &str,
    provider: u64,
    port: u16,
    console: &mut Console,
) -> Result<AuthorizationDetails, Failure> {
    let cannot_listen = |error| {
        Failure::new(Exit::Failed, format!("Cannot listen on 127.0.0.1:{port}: {error}."), Next::Help)
            .with_hint("Stop the other process, or set another port with --browser=PORT. The provider must know that port.")
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot_listen)?;
    let redirect_uri = redirect_uri(listener.local_addr().map_err(cannot_listen)?.port(), provider);
    let start = StartAuthorization { provider, redirect_uri: Some(redirect_uri.clone()) };
    let pending: PendingAuthorization = client.post(path, &start, Change::default()).await?.json()?;
    console.eprintln(&format!(
        "open {} in a browser on this machine\nsign in there; the provider then redirects to {redirect_uri}",
        pending.url
    ))?;

    let state = parameters(&pending.url).remove("state").unwrap_or_default();
    let expected = Expected { path: &format!("/callback/{provider}"), state: &state };
    let Ok(received) = timeout(Duration::from_secs(pending.expires_in_seconds), receive(&listener, expected)).await else {
        let message = format!("No browser has returned to {redirect_uri} within {} s.", pending.expires_in_seconds);
        return Err(Failure::new(Exit::Authentication, message, Next::Help)
            .with_hint("Register this redirect URI at the provider, and open the link on this machine."));
    };
    let mut callback = received.map_err(cannot_listen)?;
    let finish = FinishAuthorization {
        code: callback.remove("code").map(Secret::new),
        state: callback.remove("state"),
        iss: callback.remove("iss"),
        error: callback.remove("error"),
        error_description: callback.remove("error_description"),
        ..FinishAuthorization::poll(provider, pending.authorization)
    };
    Ok(client.post("session/finish", &finish, Change::default()).await?.json()?)
}

#[derive(Clone, Copy)]
struct Expected<'e> {
    path: &'e str,
    state: &'e str,
}

fn parameters(url: &str) -> Parameters {
    let (_, query) = url.split_once('?').unwrap_or_default();
    form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}

/// Waits for the callback of this sign-in. Every website can send others, so they must not end the wait.
async fn receive(listener: &TcpListener, expected: Expected<'_>) -> std::io::Result<Parameters> {
    let mut connections = FuturesUnordered::new();
    loop {
        select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => connections.push(serve(accepted?.0, expected)),
            Some(callback) = connections.next() => {
                if let Some(callback) = callback {
                    return Ok(callback);
                }
            }
        }
    }
}

/// Responds to one request, and returns its parameters if it is the callback.
async fn serve(stream: TcpStream, expected: Expected<'_>) -> Option<Parameters> {
    let callback = OnceLock::new();
    let respond = |request: Request<Incoming>| {
        let found = parameters(&request.uri().to_string());
        let is_callback =
            request.uri().path() == expected.path && found.get("state").is_some_and(|state| state == expected.state);
        let response = if is_callback {
            callback.get_or_init(|| found);
            page(StatusCode::OK, "Close this tab. The terminal shows the result.")
        } else {
            page(StatusCode::NOT_FOUND, "This page does not belong to the waiting command. Open the link that it has printed.")
        };
        std::future::ready(Ok::<_, !>(response))
    };
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).max_buf_size(HEAD_BYTES_MAX);
    // The callback counts even if the browser does not read the response.
    let _served = timeout(CONNECTION_TIMEOUT, builder.serve_connection(TokioIo::new(stream), service_fn(respond))).await;
    callback.get().cloned()
}

fn page(status: StatusCode, text: &str) -> Response<Full<Bytes>> {
    let html =
        format!(r#"<!DOCTYPE html><html lang="en"><title>Bursar</title><link rel="icon" href="data:,"><p>{text}</p></html>"#);
    let mut response = Response::new(Full::from(html));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    response
}
