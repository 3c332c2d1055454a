//! One HTTP/1.1 request, directly or through a proxy.

use std::time::{Duration, UNIX_EPOCH};

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_net::{Address, BoxedStream, HttpRequest, HttpResponse, TaskSet};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Request, StatusCode, Uri,
    body::Incoming,
    client::conn::http1,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, PROXY_AUTHORIZATION, RETRY_AFTER, USER_AGENT},
    http::request::Builder,
    upgrade,
};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use tokio::time::{Instant, timeout_at};
use zeroize::Zeroizing;

use crate::{
    CLOSING_TIMEOUT, OutboundError, Route,
    connect::{NOT_ALLOWED, connect, is_allowed, secure},
    quote,
};

/// The maximum size of a response head.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// The bytes of a response body that are read. Access tokens have a few KiB.
const BODY_BYTES_MAX: usize = 64 << 10;
/// The maximum size of a document that is read whole.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
/// Shorter parts of a path do not count as secrets.
const SECRET_BYTES_MIN: usize = 5;

/// The parts of a URL. Errors name only the server, because the path often contains a token.
pub struct Target {
    is_secure: bool,
    pub server: Address,
    /// The value of the `Host` header.
    authority: String,
    path: String,
    /// The user and the password, as the value of a header.
    credentials: Option<Zeroizing<String>>,
}

impl Target {
    pub fn parse(what: &str, url: &str) -> Result<Self, OutboundError> {
        let invalid = || OutboundError(format!("the {what} is not a valid http or https URL. Correct it"));
        let uri: Uri = url.parse().map_err(|_| invalid())?;
        let (is_secure, default_port) = match uri.scheme_str() {
            Some("https") => (true, 443),
            Some("http") => (false, 80),
            _ => return Err(invalid()),
        };
        let (host, port) = (uri.host().ok_or_else(invalid)?, uri.port_u16());
        let login = uri.authority().and_then(|authority| authority.as_str().rsplit_once('@'));
        let basic = |login: &str| format!("Basic {}", STANDARD.encode(percent_decode_str(login).collect::<Vec<_>>()));
        Ok(Self {
            is_secure,
            server: Address::new(host.trim_matches(['[', ']']), port.unwrap_or(default_port)).map_err(|_| invalid())?,
            authority: port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
            path: uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path())),
            credentials: login.map(|(login, _)| Zeroizing::new(basic(login))),
        })
    }

    async fn open(&self, route: Route<'_>) -> Result<BoxedStream, OutboundError> {
        let stream = connect(route, &self.server).await?;
        if self.is_secure { secure(route, &self.server, stream).await } else { Ok(stream) }
    }

    /// Adds the credentials of this proxy to a request.
    fn authorize(&self, request: Builder) -> Builder {
        self.credentials.iter().fold(request, |request, credentials| request.header(PROXY_AUTHORIZATION, credentials.as_str()))
    }
}

pub struct Response {
    pub status: StatusCode,
    pub retry_after: Option<Duration>,
    /// The start of the body.
    pub body: String,
}

impl Response {
    /// The status and the body in one line. Error pages often repeat the path and headers, and responses are logged and stored.
    pub fn quoted<'s>(&self, target: &'s Target, secrets: impl IntoIterator<Item = &'s str>) -> String {
        let texts = secrets.into_iter().chain([target.path.as_str()]);
        let parts = texts.flat_map(|text| [text].into_iter().chain(text.split(['/', '?', '&', '=', ' '])));
        let parts = parts.filter(|part| part.len() >= SECRET_BYTES_MIN && !part.starts_with('/'));
        let body = parts.fold(self.body.clone(), |body, part| body.replace(part, "…"));
        let reason = self.status.canonical_reason().unwrap_or_default();
        quote(&format!("{} {reason}{}{body}", self.status.as_u16(), if body.trim().is_empty() { "" } else { ": " }))
    }
}

/// Posts `body` with the headers of `request`.
pub async fn post(route: Route<'_>, target: &Target, request: Builder, body: String) -> Result<Response, OutboundError> {
    let (response, _connections) = send(route, target, request.method("POST"), body).await?;
    let now = UNIX_EPOCH + Duration::from_millis(route.clock.now_unix_ms());
    let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()).and_then(|value| {
        value.parse().map(Duration::from_secs).ok().or_else(|| httpdate::parse_http_date(value).ok()?.duration_since(now).ok())
    });
    Ok(Response { status: response.status(), retry_after, body: start_of(response.into_body()).await })
}

/// Requests a JSON document, and reads all of it.
pub async fn fetch(route: Route<'_>, request: HttpRequest<'_>) -> Result<HttpResponse, OutboundError> {
    let target = Target::parse("URL", request.url)?;
    let mut head = Request::builder().header(ACCEPT, "application/json");
    if let Some(authorization) = request.authorization {
        head = head.header(AUTHORIZATION, authorization);
    }
    if !request.form.is_empty() {
        head = head.method("POST").header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    }
    let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(request.form).finish();
    let (response, _connections) = send(route, &target, head, form).await?;
    let status = response.status().as_u16();
    let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX).collect().await;
    let body = body.map_err(|error| OutboundError(format!("cannot read the response of {}: {error}", target.server)))?;
    Ok(HttpResponse { status, body: body.to_bytes().into() })
}

/// Dropping it closes the connections, also if a response never ends.
type Connections = TaskSet<hyper::Result<()>>;

/// Redirects are not followed.
async fn send(
    route: Route<'_>,
    target: &Target,
    request: Builder,
    body: String,
) -> Result<(hyper::Response<Incoming>, Connections), OutboundError> {
    let request = request.header(HOST, &target.authority).header(USER_AGENT, "bursar");
    let mut connections = TaskSet::new();
    let proxy = route.proxy.map(|url| Target::parse("proxy", url)).transpose()?;
    let (stream, request) = match &proxy {
        None => (target.open(route).await?, request.uri(&target.path)),
        Some(_) if target.server.host().parse().is_ok_and(|address| !is_allowed(address)) => {
            return Err(OutboundError(format!(
                "cannot connect to {}: {NOT_ALLOWED}. Correct the {}",
                target.server, route.owner
            )));
        }
        Some(proxy) if target.is_secure => {
            let tunnel = tunnel(route, proxy, &target.server, &mut connections).await?;
            (secure(route, &target.server, tunnel).await?, request.uri(&target.path))
        }
        Some(proxy) => {
            (proxy.open(route).await?, proxy.authorize(request).uri(format!("http://{}{}", target.authority, target.path)))
        }
    };
    Ok((exchange(stream, &target.server, request, body, &mut connections).await?, connections))
}

/// A connection to `server` through a proxy.
async fn tunnel(
    route: Route<'_>,
    proxy: &Target,
    server: &Address,
    connections: &mut Connections,
) -> Result<BoxedStream, OutboundError> {
    let request = proxy.authorize(Request::connect(server.to_string()).header(HOST, server.to_string()));
    let response = exchange(proxy.open(route).await?, &proxy.server, request, String::new(), connections).await?;
    let failed = |cause: String| {
        let proxy = &proxy.server;
        OutboundError(format!("the proxy {proxy} cannot connect to {server}: {cause}. Check its user, password and rules"))
    };
    if !response.status().is_success() {
        return Err(failed(response.status().to_string()));
    }
    let upgraded = upgrade::on(response).await.map_err(|error| failed(error.to_string()))?;
    Ok(Box::new(TokioIo::new(upgraded)))
}

async fn exchange(
    stream: BoxedStream,
    server: &Address,
    request: Builder,
    body: String,
    connections: &mut Connections,
) -> Result<hyper::Response<Incoming>, OutboundError> {
    let request = request.body(Full::new(Bytes::from(body)));
    let request = request.map_err(|error| OutboundError(format!("cannot build the request: {error}. Correct the settings")))?;
    let broken = |error: hyper::Error| {
        OutboundError(format!("no HTTP response from {server}: {error}. Check the scheme and the port of the URL"))
    };
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX);
    let (mut client, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(broken)?;
    connections.spawn(connection.with_upgrades());
    client.send_request(request).await.map_err(broken)
}

/// The start of a response body. The status alone decides, so a slow, broken or endless body is no error.
async fn start_of(mut body: Incoming) -> String {
    let (mut bytes, deadline) = (Vec::new(), Instant::now() + CLOSING_TIMEOUT);
    while bytes.len() < BODY_BYTES_MAX {
        let Ok(Some(Ok(frame))) = timeout_at(deadline, body.frame()).await else { break };
        if let Some(data) = frame.data_ref() {
            bytes.extend_from_slice(&data[..data.len().min(BODY_BYTES_MAX - bytes.len())]);
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_split_into_server_and_path() {
        let parts =
            |url: &str| Target::parse("URL", url).map(|target| format!("{} {} {}", target.server, target.authority, target.path));
        assert_eq!(parts("https://hooks.example").unwrap(), "hooks.example:443 hooks.example /");
        assert_eq!(parts("http://[::1]:81/a?b=c").unwrap(), "[::1]:81 [::1]:81 /a?b=c");
        assert!(parts("ftp://hooks.example/").is_err());
    }

    #[test]
    fn password_of_a_proxy_is_percent_decoded() {
        let proxy = Target::parse("proxy", "http://a:b%40c@proxy.example:3128").unwrap();
        assert_eq!(proxy.credentials.unwrap().as_str(), format!("Basic {}", STANDARD.encode("a:b@c")));
    }
}
