//! The client against a provider in memory, which behaves like one of the real ones in each test.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::{
    IdentityProviderId, Timestamp,
    channel::SealedSecret,
    identity_provider::{Cause, Client, ClientAuthentication, Configuration, Refusal, SEALED_CLIENT_SECRET},
    text::Name,
};
use bursar_net::{ClusterKey, HttpClient, HttpRequest, HttpResponse, SystemClock, SystemEntropy};
use ring::{
    digest::{SHA256, digest},
    signature::{Ed25519KeyPair, KeyPair},
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::{BACKGROUND_TIMEOUT, Callback, Identity, Parts, Progress, Provider};

const ISSUER: &str = "https://provider.invalid";
const SUBJECT: &str = "7f3a";

#[derive(Default)]
struct Behaviour {
    /// The claims besides the required ones. `None` omits the ID token.
    id_token: Option<Value>,
    /// Claims that are put into the ID token after it was signed.
    tampering: Option<Value>,
    /// `None` refuses the access token.
    user_info: Option<Value>,
    token_error: Option<(u16, Value)>,
    token_delay: Duration,
    user_info_hangs: bool,
    requires_pkce: bool,
    challenge: Option<String>,
    /// Where each request with the client's secret had it.
    secrets: BTreeSet<&'static str>,
}

struct Fixture {
    behaviour: Mutex<Behaviour>,
    configuration: Configuration,
    cluster_key: ClusterKey,
    entropy: SystemEntropy,
}

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

fn with(mut claims: Value, further: &Value) -> Value {
    claims.as_object_mut().unwrap().extend(further.as_object().unwrap().clone());
    claims
}

impl Behaviour {
    fn id_token(&self) -> Option<String> {
        let required = json!({ "iss": ISSUER, "aud": "bursar", "sub": SUBJECT, "iat": 0, "exp": 4_102_444_800_u64 });
        let claims = with(with(required, &json!({ "preferred_username": "ann" })), self.id_token.as_ref()?);
        let encode =
            |claims: &Value| [&json!({ "alg": "EdDSA" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = URL_SAFE_NO_PAD.encode(key().sign(encode(&claims).as_bytes()));
        let sent = with(claims, self.tampering.as_ref().unwrap_or(&json!({})));
        Some(format!("{}.{signature}", encode(&sent)))
    }

    fn respond(&mut self, request: &HttpRequest<'_>) -> (u16, Value) {
        let form: BTreeMap<_, _> = request.form.iter().copied().collect();
        self.secrets.extend(form.get("client_secret").map(|_| "form"));
        self.secrets.extend(request.authorization.filter(|value| value.starts_with("Basic ")).map(|_| "header"));
        match request.url.strip_prefix(ISSUER).unwrap() {
            "/keys" => {
                let x = URL_SAFE_NO_PAD.encode(key().public_key());
                (200, json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": x }] }))
            }
            "/device" if self.requires_pkce && form.get("code_challenge_method") != Some(&"S256") => {
                (400, json!({ "error": "invalid_request", "error_description": "Missing parameter: code_challenge_method" }))
            }
            "/device" => {
                self.challenge = form.get("code_challenge").map(ToString::to_string);
                (200, json!({ "device_code": "d3v1ce", "user_code": "ABCD", "verification_uri": ISSUER, "expires_in": 600 }))
            }
            "/token" => {
                let challenge = form.get("code_verifier").map(|text| URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes())));
                if form.contains_key("device_code") && challenge != self.challenge {
                    return (400, json!({ "error": "invalid_grant" }));
                }
                let tokens = json!({ "access_token": "a", "refresh_token": "r3fr3sh", "id_token": self.id_token() });
                self.token_error.clone().unwrap_or((200, tokens))
            }
            "/userinfo" => match &self.user_info {
                Some(claims) => (200, with(json!({ "sub": SUBJECT }), claims)),
                None => (401, json!({ "error": "invalid_token" })),
            },
            _ => {
                let url = |path: &str| format!("{ISSUER}/{path}");
                let metadata = json!({
                    "issuer": ISSUER, "authorization_endpoint": url("authorize"), "token_endpoint": url("token"),
                    "jwks_uri": url("keys"), "userinfo_endpoint": url("userinfo"), "device_authorization_endpoint": url("device"),
                    "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
                });
                (200, metadata)
            }
        }
    }
}

#[async_trait]
impl HttpClient for Fixture {
    async fn request(&self, request: HttpRequest<'_>) -> Result<HttpResponse, String> {
        let (status, body) = self.behaviour().respond(&request);
        if request.url.ends_with("/token") {
            let delay = self.behaviour().token_delay;
            sleep(delay).await;
        }
        if request.url.ends_with("/userinfo") && self.behaviour().user_info_hangs {
            std::future::pending::<()>().await;
        }
        Ok(HttpResponse { status, body: body.to_string().into_bytes() })
    }
}

impl Fixture {
    fn new(id_token: Value, user_info: Option<Value>) -> Self {
        let entropy = SystemEntropy::new();
        let cluster_key = ClusterKey::generate(&entropy);
        let sealed_secret = Some(SealedSecret(cluster_key.seal(SEALED_CLIENT_SECRET, b"s3cret", &entropy)));
        let configuration = Configuration {
            name: Name::parse("name", "Company").unwrap(),
            issuer: ISSUER.into(),
            client: Client { id: "bursar".into(), sealed_secret },
            device_client: None,
            scope: "openid".into(),
            parameters: BTreeMap::new(),
            name_claim: "preferred_username".into(),
            groups_claim: "groups".into(),
            groups: BTreeMap::new(),
            confirmation_seconds: 900,
            ca_certificate: None,
            proxy: None,
            enabled: true,
            client_authentication: ClientAuthentication::Auto,
            trusts_unverified_email: false,
        };
        let behaviour = Mutex::new(Behaviour { id_token: Some(id_token), user_info, ..Behaviour::default() });
        Self { behaviour, configuration, cluster_key, entropy }
    }

    fn behaviour(&self) -> MutexGuard<'_, Behaviour> {
        self.behaviour.lock().unwrap()
    }

    fn parts(&self) -> Parts<'_> {
        Parts { http: Some(self), clock: &SystemClock, entropy: &self.entropy, cluster_key: &self.cluster_key }
    }

    async fn sign_in(&self) -> Result<Identity, Refusal> {
        let provider = Provider::discover(self.parts(), &self.configuration).await?;
        let started = provider.start(IdentityProviderId(1), None, Timestamp(0)).await?;
        match provider.finish(&started.pending, Callback::default()).await? {
            Progress::Done(identity) => Ok(identity),
            Progress::Waiting { .. } => panic!("this provider does not wait"),
        }
    }

    async fn refresh_token(&self) -> SealedSecret {
        self.sign_in().await.unwrap().sealed_refresh_token.unwrap()
    }

    /// The groups after a refresh, separated by spaces.
    async fn refresh(&self, token: &mut SealedSecret) -> Result<String, Cause> {
        let provider = Provider::discover_within(self.parts(), &self.configuration, BACKGROUND_TIMEOUT).await.unwrap();
        let identity = provider.refresh(SUBJECT, token).await.map_err(|refusal| refusal.cause)?;
        Ok(Vec::from_iter(identity.groups(&self.configuration)).join(" "))
    }
}

fn admins() -> Value {
    json!({ "groups": ["admins"] })
}

#[tokio::test]
async fn user_info_overrules_the_old_groups_of_an_id_token() {
    for (user_info, expected) in [
        (Some(json!({ "groups": ["choir"] })), Ok("choir")),
        (Some(json!({ "groups": [] })), Ok("")),
        (Some(json!({ "groups": null })), Ok("")),
        (Some(json!({})), Ok("")),
        (Some(json!({ "sub": "other" })), Err(Cause::WrongSubject)),
        (Some(json!({ "sub": null })), Err(Cause::InvalidResponse)),
        (None, Err(Cause::InvalidResponse)),
    ] {
        let fixture = Fixture::new(admins(), Some(admins()));
        let mut token = fixture.refresh_token().await;
        fixture.behaviour().user_info = user_info.clone();
        for _ in 0..2 {
            assert_eq!(fixture.refresh(&mut token).await, expected.map(str::to_owned), "{user_info:?}");
        }
    }
}

#[tokio::test]
async fn null_in_user_info_ends_the_groups_of_an_earlier_sign_in() {
    let fixture = Fixture::new(admins(), None);
    let mut token = fixture.refresh_token().await;
    fixture.behaviour().user_info = Some(json!({ "groups": null }));
    assert_eq!(fixture.refresh(&mut token).await.unwrap(), "");
}

#[tokio::test]
async fn address_in_user_info_is_not_verified_by_that_of_the_id_token() {
    let own = json!({ "email": "ann@example.com", "email_verified": true });
    let mut fixture = Fixture::new(own.clone(), Some(own));
    fixture.configuration.groups_claim = "email".into();
    let mut token = fixture.refresh_token().await;
    assert_eq!(fixture.refresh(&mut token).await.unwrap(), "ann@example.com");
    fixture.behaviour().user_info = Some(json!({ "email": "admin@example.com" }));
    assert_eq!(fixture.refresh(&mut token).await.unwrap(), "");
}

#[tokio::test]
async fn id_token_counts_if_user_info_never_had_groups() {
    for user_info in [None, Some(json!({ "realm": { "name": "other" } })), Some(json!({ "sub": "other" }))] {
        let mut fixture = Fixture::new(json!({ "realm": admins() }), user_info);
        fixture.configuration.groups_claim = "realm.groups".into();
        assert_eq!(fixture.refresh(&mut fixture.refresh_token().await).await.unwrap(), "admins");
    }
}

#[tokio::test]
async fn refresh_without_an_id_token_needs_groups_in_user_info() {
    for (user_info, expected) in [(admins(), Ok("admins".to_owned())), (json!({}), Err(Cause::InvalidResponse))] {
        let fixture = Fixture::new(admins(), Some(user_info));
        let mut token = fixture.refresh_token().await;
        fixture.behaviour().id_token = None;
        assert_eq!(fixture.refresh(&mut token).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_background_waits_for_a_slow_response() {
    let fixture = Fixture::new(admins(), None);
    let mut token = fixture.refresh_token().await;
    fixture.behaviour().token_delay = Duration::from_secs(59);
    assert_eq!(fixture.refresh(&mut token).await.unwrap(), "admins");
    assert_eq!(fixture.sign_in().await.err().unwrap().cause, Cause::Unreachable);
}

#[tokio::test(start_paused = true)]
async fn blocked_user_info_leaves_time_for_the_sign_in() {
    let fixture = Fixture::new(admins(), None);
    fixture.behaviour().user_info_hangs = true;
    let signed_in = timeout(Duration::from_secs(3), fixture.sign_in()).await;
    assert!(signed_in.is_ok_and(|result| result.is_ok()));
}

#[tokio::test]
async fn device_flow_uses_pkce_where_it_is_required() {
    for requires_pkce in [false, true] {
        let fixture = Fixture::new(admins(), None);
        fixture.behaviour().requires_pkce = requires_pkce;
        fixture.sign_in().await.unwrap();
        assert_eq!(fixture.behaviour().challenge.is_some(), requires_pkce);
    }
}

#[tokio::test]
async fn secret_is_sent_where_the_settings_say() {
    use ClientAuthentication::{Auto, Basic, Post};
    for (method, place) in [(Auto, "header"), (Basic, "header"), (Post, "form")] {
        let mut fixture = Fixture::new(admins(), None);
        fixture.configuration.client_authentication = method;
        fixture.refresh(&mut fixture.refresh_token().await).await.unwrap();
        assert_eq!(fixture.behaviour().secrets, BTreeSet::from([place]));
    }
}

#[tokio::test]
async fn errors_of_a_refresh_tell_the_person_from_the_provider() {
    for (status, error, description, expected) in [
        (400, "invalid_grant", "", Cause::Denied),
        (400, "invalid_request", "Refresh token expired.", Cause::Denied),
        (400, "invalid_request", "", Cause::InvalidResponse),
        (500, "invalid_request", "", Cause::InvalidResponse),
        (401, "invalid_client", "", Cause::ClientRefused),
        (429, "invalid_grant", "", Cause::Unreachable),
        (503, "invalid_grant", "", Cause::Unreachable),
    ] {
        let fixture = Fixture::new(admins(), None);
        let mut token = fixture.refresh_token().await;
        fixture.behaviour().token_error = Some((status, json!({ "error": error, "error_description": description })));
        assert_eq!(fixture.refresh(&mut token).await, Err(expected), "{status} {error} {description}");
    }
}

#[tokio::test]
async fn unused_claims_can_have_any_type() {
    let odd = json!({
        "address": "Main Street 1", "updated_at": "yesterday", "amr": "pwd", "acr": 1, "locale": ["en"], "phone_number": 5,
        "email_verified": 1, "auth_time": "", "iat": "now", "nonce": 0, "name": {}, "azp": [],
    });
    let fixture = Fixture::new(with(admins(), &odd), None);
    assert_eq!(fixture.sign_in().await.unwrap().claims["address"], "Main Street 1");
}

#[tokio::test]
async fn signature_covers_all_claims() {
    for tampering in [json!({ "groups": ["root"] }), json!({ "sub": "other" }), json!({ "iat": 1 })] {
        let fixture = Fixture::new(admins(), None);
        fixture.behaviour().tampering = Some(tampering);
        assert_eq!(fixture.sign_in().await.err().unwrap().cause, Cause::WrongSignature);
    }
}

#[tokio::test]
async fn unverified_address_needs_trust_and_is_never_a_group() {
    for (is_trusted, email) in [(false, ""), (true, "ann@example.com")] {
        let mut fixture = Fixture::new(json!({ "email": "ann@example.com", "email_verified": false }), None);
        fixture.configuration.groups_claim = "email".into();
        fixture.configuration.trusts_unverified_email = is_trusted;
        let claims = fixture.sign_in().await.unwrap().for_ledger(&fixture.configuration, Timestamp(0));
        assert_eq!(claims.email, email);
        assert_eq!(claims.groups, BTreeSet::new());
    }
}
