//! Access tokens for mail servers, by the client credentials grant (RFC 6749, 4.4).

use bursar_domain::channel::OAuthClient;
use bursar_outbound::http::{self, Response, Target};
use hyper::{
    Request,
    header::{ACCEPT, CONTENT_TYPE},
};
use serde_json::Value;

use super::Sending;
use crate::{Secret, SendError};

/// Requests a new token for each attempt. A channel sends too few messages to gain from a cache.
pub(super) async fn access_token(sending: Sending<'_>, client: &OAuthClient, secret: &Secret) -> Result<Secret, SendError> {
    let target = Target::parse("token URL", &client.token_url)?;
    let fields = [
        ("grant_type", "client_credentials"),
        ("client_id", client.client_id.as_str()),
        ("client_secret", secret.expose()),
        ("scope", client.scope.as_str()),
    ];
    let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    let request = Request::builder().header(CONTENT_TYPE, "application/x-www-form-urlencoded").header(ACCEPT, "application/json");
    let response = http::post(sending.route(), &target, request, form).await?;
    let document: Value = serde_json::from_str(&response.body).unwrap_or_default();
    if let Some(token) = document["access_token"].as_str().filter(|_| response.status.is_success()) {
        return Ok(Secret::new(token));
    }
    // The rest of the body can contain a part of a token.
    let body = document["error_description"].as_str().or(document["error"].as_str()).unwrap_or_default().to_owned();
    let (server, answer) = (&target.server, Response { body, ..response }.quoted(&target, [secret.expose()]));
    Err(SendError::Retry(format!("no access token from {server}: {answer}. Check the token URL, the client ID and its secret")))
}
