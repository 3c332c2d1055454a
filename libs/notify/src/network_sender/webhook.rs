//! Webhooks in the format of Standard Webhooks (standardwebhooks.com).

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_net::{Address, TaskSet};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{
    Request, StatusCode, Uri,
    body::Incoming,
    client::conn::http1,
    header::{CONTENT_TYPE, HOST, USER_AGENT},
};
use hyper_util::rt::TokioIo;
use ring::hmac;
use tokio::time::{Instant, timeout_at};
use zeroize::Zeroizing;

use super::{
    CLOSING_TIMEOUT, NetworkSender,
    connect::{connect, connect_with_tls},
    quote,
};
use crate::{Message, Secret, SendError, Webhook};

/// The maximum size of a response head.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// The bytes of a response body that are read.
const BODY_BYTES_MAX: usize = 1 << 10;

/// Shorter parts of a path do not count as secrets.
const SECRET_BYTES_MIN: usize = 5;

/// The parts of a URL. Errors name only the server, because the path often contains a token.
struct Target {
    is_secure: bool,
    server: Address,
    /// The value of the `Host` header.
    authority: String,
    path: String,
}

impl Target {
    fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let (is_secure, default_port) = match uri.scheme_str()? {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return None,
        };
        let (host, port) = (uri.host()?, uri.port_u16());
        Some(Self {
            is_secure,
            server: Address::new(host.trim_matches(['[', ']']), port.unwrap_or(default_port)).ok()?,
            authority: port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
            path: uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path())),
        })
    }
}

pub(super) async fn send(sender: &NetworkSender, message: &Message, webhook: &Webhook) -> Result<String, SendError> {
    let invalid = || SendError::Retry("the URL is not a valid http or https URL. Correct the channel".to_owned());
    let Target { is_secure, server, authority, path } = Target::parse(webhook.url.expose()).ok_or_else(invalid)?;
    let timestamp = sender.clock.now_unix_ms() / 1_000;
    let request = Request::post(&path)
        .header(HOST, authority)
        .header(USER_AGENT, "bursar")
        .header(CONTENT_TYPE, "application/json")
        .header("webhook-id", message.key.as_str())
        .header("webhook-timestamp", timestamp)
        .header("webhook-signature", signature(&webhook.secret, &message.key, timestamp, &webhook.body))
        .header("idempotency-key", message.key.as_str())
        .body(Full::new(Bytes::from(webhook.body.clone())))
        .map_err(|_| invalid())?;

    let stream = if is_secure { connect_with_tls(sender, &server, message).await? } else { connect(sender, &server).await? };
    let broken = |error: hyper::Error| {
        SendError::Retry(format!("no HTTP response from {server}: {error}. Check the scheme and the port of the URL"))
    };
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX);
    let (mut client, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(broken)?;
    // Dropping the set closes the connection, also if the response never ends.
    let mut tasks = TaskSet::new();
    tasks.spawn(connection);
    let response = client.send_request(request).await.map_err(broken)?;
    let status = response.status();
    let body = without_secrets(start_of(response.into_body()).await, &path, &webhook.secret);
    let reason = status.canonical_reason().unwrap_or_default();
    let answer = quote(&format!("{} {reason}{}{body}", status.as_u16(), if body.trim().is_empty() { "" } else { ": " }));
    classify(&server, status, answer)
}

fn classify(server: &Address, status: StatusCode, answer: String) -> Result<String, SendError> {
    let remedy = match status.as_u16() {
        200..=299 => return Ok(answer),
        413 | 422 => return Err(SendError::Refused(format!("{server} refused the message: {answer}. Check the receiver's log"))),
        300..=399 => "Redirects are not followed: set the final URL",
        // Many receivers answer a wrong signature with 400.
        400 | 401 | 403 => "Check that the receiver has the channel's secret, and its clock",
        404 | 405 | 410 => "Check the path of the URL",
        _ => "Check the receiver's log",
    };
    Err(SendError::Retry(format!("{server} answered {answer}. {remedy}")))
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

/// Error pages often repeat the path, whose parts can be tokens. Answers are logged and stored.
fn without_secrets(body: String, path: &str, secret: &Secret) -> String {
    let parts = path.split(['/', '?', '&', '=']).chain([secret.expose()]);
    parts.filter(|part| part.len() >= SECRET_BYTES_MIN).fold(body, |body, part| body.replace(part, "…"))
}

/// A secret with the standard's prefix has its key in base64. Any other secret is the key itself.
fn signature(secret: &Secret, id: &str, timestamp: u64, body: &str) -> String {
    let decoded = secret.expose().strip_prefix("whsec_").and_then(|encoded| STANDARD.decode(encoded).ok());
    let key = Zeroizing::new(decoded.unwrap_or_else(|| secret.expose().as_bytes().to_vec()));
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), format!("{id}.{timestamp}.{body}").as_bytes());
    format!("v1,{}", STANDARD.encode(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_matches_the_example_of_the_standard() {
        let secret = Secret::new("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
        let signed = signature(&secret, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn url_is_split_into_server_and_path() {
        let parts =
            |url: &str| Target::parse(url).map(|target| format!("{} {} {}", target.server, target.authority, target.path));
        assert_eq!(parts("https://hooks.example").unwrap(), "hooks.example:443 hooks.example /");
        assert_eq!(parts("http://[::1]:81/a?b=c").unwrap(), "[::1]:81 [::1]:81 /a?b=c");
        assert_eq!(parts("ftp://hooks.example/"), None);
    }
}
