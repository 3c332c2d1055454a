//! Webhooks, signed as Standard Webhooks (standardwebhooks.com) specifies.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{channel::Format, notification::AttemptDetails};
use bursar_outbound::http::{self, Target};
use hyper::{
    Request, StatusCode,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use ring::hmac;
use zeroize::Zeroizing;

use super::Sending;
use crate::{Attempt, Options, Secret, SendError, Webhook};

pub(super) async fn send(sending: Sending<'_>, webhook: &Webhook) -> Result<Attempt, SendError> {
    let Sending { sender, message, options } = sending;
    let target = Target::parse("URL", webhook.url.expose())?;
    let timestamp = sender.clock.now_unix_ms() / 1_000;
    let mut request = Request::builder()
        .header(CONTENT_TYPE, "application/json")
        .header("webhook-id", message.key.as_str())
        .header("webhook-timestamp", timestamp)
        .header("idempotency-key", message.key.as_str());
    if !webhook.secret.expose().is_empty() {
        request = request.header("webhook-signature", signature(&webhook.secret, &message.key, timestamp, &webhook.body));
    }
    if let Some(authorization) = &options.authorization {
        request = request.header(AUTHORIZATION, authorization.expose());
    }
    let response = http::post(sending.route(), &target, request, webhook.body.clone()).await?;
    let secrets = options.hidden.iter().chain(&options.authorization).chain([&webhook.secret]);
    let answer = response.quoted(&target, secrets.map(Secret::expose));
    let server = &target.server;
    let outcome = match response.status.as_u16() {
        200..=299 => return Ok(Ok(answer).into()),
        413 | 422 => SendError::Refused(format!("{server} refused the message: {answer}. Check the receiver's log")),
        _ => SendError::Retry(format!("{server} answered {answer}. {}", remedy(response.status, options))),
    };
    let retry_after_ms = response.retry_after.map(|wait| wait.as_millis().try_into().unwrap_or(u64::MAX));
    Ok(Attempt { outcome: Err(outcome), details: AttemptDetails { retry_after_ms, recipients: Vec::new() } })
}

const fn remedy(status: StatusCode, options: &Options) -> &'static str {
    match (status.as_u16(), options.format) {
        (300..=399, _) => "Redirects are not followed: set the final URL",
        // Many receivers of the standard format answer a wrong signature with 400.
        (400, Format::Standard) => "Set the channel's format to that of the receiver, or check the receiver's secret and clock",
        (400, Format::Pagerduty) => "Check the channel's routing key and format",
        (400, _) => "Check the channel's format and URL",
        (401 | 403, Format::Standard) => "Check the channel's Authorization header, and the receiver's secret and clock",
        (401 | 403, _) => "Check the channel's URL and Authorization header",
        (404 | 405 | 410, _) => "Check the path of the URL",
        (407, _) => "Check the user and the password of the proxy",
        (429, _) => "The receiver limits the rate of messages. If that lasts, raise its limit",
        _ => "Check the receiver's log",
    }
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
}
