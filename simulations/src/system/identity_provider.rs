//! The OpenID Connect provider of a simulation. Its requests do not cross the simulated network.
//!
//! It is as careless as the standard allows, or more: it accepts a code twice, so that only the ledger prevents a second session.
//! It replaces its signing key and the refresh token with each response.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_net::{HttpClient, HttpRequest, HttpResponse};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tokio::time::sleep;

pub const ISSUER: &str = "https://provider.invalid";
pub const CLIENT_ID: &str = "bursar";
pub const CLIENT_SECRET: &str = "Tr8mKc3XwB6nLq1ZdH9vGs4Y";
/// All refresh tokens begin with it.
pub const REFRESH_TOKEN: &str = "Wp2fNe7UyA5jRb0MxC8kDt3Q";
const LATENCY: Duration = Duration::from_millis(20);
const SLOW_RESPONSE: Duration = Duration::from_secs(1);
/// In 2100. The provider has no clock.
const EXPIRY: u64 = 4_102_444_800;

/// Clones refer to the same provider.
#[derive(Clone, Default)]
pub struct IdentityProvider(Arc<Mutex<Directory>>);

#[derive(Default)]
pub struct Directory {
    /// The groups of each subject.
    pub people: BTreeMap<String, Vec<&'static str>>,
    pub is_down: bool,
    /// The subject and the nonce of each code.
    codes: BTreeMap<String, (String, String)>,
    /// The subject of each unused refresh token.
    refresh_tokens: BTreeMap<String, String>,
    responses: u64,
    /// See [`IdentityProvider::slow_refresh`].
    is_next_refresh_slow: bool,
}

impl IdentityProvider {
    pub fn directory(&self) -> MutexGuard<'_, Directory> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when the next refresh token has been used. The response with its replacement follows a second later.
    pub(crate) async fn slow_refresh(&self) {
        self.directory().is_next_refresh_slow = true;
        while self.directory().is_next_refresh_slow {
            sleep(LATENCY).await;
        }
    }

    /// Lets a person sign in at the URL of an authorization request. Returns the state and the code for the callback.
    pub fn authorize(&self, url: &str, subject: &str) -> (String, String) {
        let parameter =
            |name: &str| url.split(['?', '&']).find_map(|pair| pair.strip_prefix(name)).unwrap_or_default().to_owned();
        let codes = &mut self.directory().codes;
        let code = format!("code-{}", codes.len());
        codes.insert(code.clone(), (subject.to_owned(), parameter("nonce=")));
        (parameter("state="), code)
    }
}

fn key(number: u64) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(blake3::hash(&number.to_be_bytes()).as_bytes()).expect("the seed has 32 bytes")
}

impl Directory {
    /// The recent keys, so that concurrent sign-ins find theirs.
    fn keys(&self) -> Value {
        let public = |number| URL_SAFE_NO_PAD.encode(key(number).public_key());
        let jwk = |number: u64| json!({ "kty": "OKP", "crv": "Ed25519", "kid": number.to_string(), "x": public(number) });
        json!({ "keys": (self.responses.saturating_sub(8)..=self.responses).map(jwk).collect::<Vec<_>>() })
    }

    fn tokens(&mut self, form: &[(&str, &str)]) -> Option<Value> {
        let field = |wanted| form.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
        let (subject, nonce) = match field("code") {
            Some(code) => self.codes.get(code).map(|(subject, nonce)| (subject.clone(), Some(nonce.clone())))?,
            None => (self.refresh_tokens.remove(field("refresh_token")?)?, None),
        };
        let (groups, number) = (self.people.get(&subject)?, self.responses + 1);
        let header = json!({ "alg": "EdDSA", "kid": number.to_string() });
        let claims =
            json!({ "iss": ISSUER, "aud": CLIENT_ID, "sub": subject, "iat": 0, "exp": EXPIRY, "nonce": nonce, "groups": groups });
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let id_token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key(number).sign(signed.as_bytes())));
        let refresh_token = format!("{REFRESH_TOKEN}.{number}");
        self.responses = number;
        self.refresh_tokens.insert(refresh_token.clone(), subject);
        Some(json!({ "access_token": "unused", "id_token": id_token, "refresh_token": refresh_token }))
    }
}

#[async_trait]
impl HttpClient for IdentityProvider {
    async fn request(&self, request: HttpRequest<'_>) -> Result<HttpResponse, String> {
        sleep(LATENCY).await;
        let is_refresh = request.form.iter().any(|(name, _)| *name == "refresh_token");
        let response = self.respond(&request);
        let is_slow = is_refresh && std::mem::take(&mut self.directory().is_next_refresh_slow);
        if is_slow {
            sleep(SLOW_RESPONSE).await;
        }
        response
    }
}

impl IdentityProvider {
    fn respond(&self, request: &HttpRequest<'_>) -> Result<HttpResponse, String> {
        let mut directory = self.directory();
        let (status, body) = match request.url.strip_prefix(ISSUER) {
            _ if directory.is_down => return Err("connection refused".to_owned()),
            Some("/keys") => (200, directory.keys()),
            Some("/token") => {
                directory.tokens(request.form).map_or_else(|| (400, json!({ "error": "invalid_grant" })), |body| (200, body))
            }
            _ => {
                let [authorize, token, keys] = ["authorize", "token", "keys"].map(|path| format!("{ISSUER}/{path}"));
                (200, json!({ "issuer": ISSUER, "authorization_endpoint": authorize, "token_endpoint": token, "jwks_uri": keys }))
            }
        };
        Ok(HttpResponse { status, body: body.to_string().into_bytes() })
    }
}
