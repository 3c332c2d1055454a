//! Requests to a provider, and its discovery document.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{
    channel::{SEALED_SECRET, SealedSecret, Url},
    identity_provider::{Cause, Client, ClientAuthentication, Configuration, Refusal, SEALED_CLIENT_SECRET},
};
use bursar_net::{ClusterKey, Entropy, HttpClient, HttpRequest, HttpResponse, WallClock};
use serde::{Deserialize, de::DeserializeOwned};
use tokio::time::timeout;

/// A sign-in makes several requests, and must fail with their cause before its own request times out.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
/// The timeout if no person waits. A late response can have the only copy of a new refresh token.
#[doc(hidden)]
pub const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(60);

/// Unlike the other statuses from 500 on, it can concern a single request.
const INTERNAL_SERVER_ERROR: u16 = 500;

const SECRET_FIELDS: [&str; 4] = ["code", "code_verifier", "device_code", "refresh_token"];

/// What the client needs from its node.
#[derive(Clone, Copy)]
pub struct Parts<'p> {
    pub http: Option<&'p dyn HttpClient>,
    pub clock: &'p dyn WallClock,
    pub entropy: &'p dyn Entropy,
    pub cluster_key: &'p ClusterKey,
}

/// A provider whose endpoints are known.
pub struct Provider<'p> {
    pub(crate) parts: Parts<'p>,
    pub(crate) configuration: &'p Configuration,
    pub(crate) metadata: Metadata,
    pub(crate) timeout: Duration,
}

#[derive(Default, Deserialize)]
pub(crate) struct Metadata {
    issuer: String,
    pub(crate) authorization_endpoint: String,
    pub(crate) token_endpoint: String,
    pub(crate) jwks_uri: String,
    pub(crate) userinfo_endpoint: Option<String>,
    pub(crate) device_authorization_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    #[serde(default)]
    pub(crate) authorization_response_iss_parameter_supported: bool,
}

/// An error response of OAuth.
#[derive(Deserialize)]
pub(crate) struct OAuthError {
    pub(crate) error: String,
    pub(crate) error_description: Option<String>,
}

impl From<OAuthError> for Refusal {
    fn from(OAuthError { error, error_description }: OAuthError) -> Self {
        let cause = match error.as_str() {
            "invalid_grant" | "access_denied" | "authorization_declined" => Cause::Denied,
            "login_required" | "consent_required" | "interaction_required" => Cause::Denied,
            "expired_token" => Cause::Expired,
            "server_error" | "temporarily_unavailable" => Cause::Unreachable,
            _ => Cause::ClientRefused,
        };
        cause.because(error_description.map_or_else(|| error.clone(), |description| format!("{error}: {description}")))
    }
}

impl<'p> Provider<'p> {
    pub async fn discover(parts: Parts<'p>, configuration: &'p Configuration) -> Result<Self, Refusal> {
        Self::discover_within(parts, configuration, REQUEST_TIMEOUT).await
    }

    /// Like [`Self::discover`], with another timeout for this request and each later one.
    #[doc(hidden)]
    pub async fn discover_within(parts: Parts<'p>, configuration: &'p Configuration, timeout: Duration) -> Result<Self, Refusal> {
        let provider = Self { parts, configuration, metadata: Metadata::default(), timeout };
        let url = format!("{}/.well-known/openid-configuration", configuration.issuer.trim_end_matches('/'));
        let metadata: Metadata = provider.get(&url, None).await?;
        if metadata.issuer != configuration.issuer {
            let detail = format!("the provider calls itself {}, but the settings have {}", metadata.issuer, configuration.issuer);
            return Err(Cause::WrongIssuer.because(detail));
        }
        Ok(Self { metadata, ..provider })
    }

    /// The client that a flow uses.
    pub(crate) fn client(&self, is_device: bool) -> &Client {
        self.configuration.device_client.as_ref().filter(|_| is_device).unwrap_or(&self.configuration.client)
    }

    /// Checks a URL from the provider. Only a provider on this machine may do without TLS.
    pub(crate) fn checked_url(&self, text: &str) -> Result<Url, Refusal> {
        let needs_tls = self.configuration.issuer.starts_with("https:");
        let is_secure = |url: &Url| if needs_tls { url.as_str().starts_with("https:") } else { url.is_confidential() };
        Url::parse("url", text)
            .ok()
            .filter(is_secure)
            .ok_or_else(|| Cause::InvalidResponse.because(format!("{text} is no https URL")))
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, url: &str, authorization: Option<&str>) -> Result<T, Refusal> {
        let response = self.request(url, authorization, &[]).await?;
        if response.status == INTERNAL_SERVER_ERROR {
            return Err(Cause::Unreachable.because(self.status_of(url, response.status)?));
        }
        parse(url, &response)
    }

    /// Posts a form as a client. The inner error is one that the provider has stated.
    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        url: &str,
        client: &Client,
        fields: &[(&str, &str)],
    ) -> Result<Result<T, OAuthError>, Refusal> {
        let secret = client.sealed_secret.as_ref().map(|sealed| self.open(SEALED_CLIENT_SECRET, sealed)).transpose()?;
        let methods = &self.metadata.token_endpoint_auth_methods_supported;
        let has_basic = match self.configuration.client_authentication {
            ClientAuthentication::Auto => methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic"),
            ClientAuthentication::Basic => true,
            ClientAuthentication::Post => false,
        };
        let mut form = fields.to_vec();
        // Some providers refuse a request for tokens that names the client twice, and others need the ID for a device code.
        if secret.is_none() || !has_basic || url != self.metadata.token_endpoint {
            form.push(("client_id", &client.id));
        }
        form.extend(secret.as_deref().filter(|_| !has_basic).map(|secret| ("client_secret", secret)));
        let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
        let basic = |secret: &str| format!("Basic {}", STANDARD.encode(format!("{}:{}", encode(&client.id), encode(secret))));
        let response = self.request(url, secret.as_deref().filter(|_| has_basic).map(basic).as_deref(), &form).await?;
        if response.status == INTERNAL_SERVER_ERROR {
            let error_description = Some(self.status_of(url, response.status)?);
            return Ok(Err(OAuthError { error: "server_error".to_owned(), error_description }));
        }
        match serde_json::from_slice::<OAuthError>(&response.body) {
            Ok(mut stated) => {
                // The text is shown to strangers and stored, and a provider may quote the request.
                let hide = |text: String, (_, value): &(&str, &str)| text.replace(value, "…");
                let own = secret.as_deref().map(|secret| ("client_secret", secret));
                let secrets = fields.iter().filter(|(name, _)| SECRET_FIELDS.contains(name)).chain(&own);
                stated.error_description = stated.error_description.map(|text| secrets.fold(text, hide));
                Ok(Err(stated))
            }
            Err(_) => parse(url, &response).map(Ok),
        }
    }

    async fn request(&self, url: &str, authorization: Option<&str>, form: &[(&str, &str)]) -> Result<HttpResponse, Refusal> {
        let url = self.checked_url(url)?;
        let proxy = self.configuration.proxy.as_ref().map(|proxy| self.open(SEALED_SECRET, &proxy.sealed)).transpose()?;
        let ca_certificate = self.configuration.ca_certificate.as_deref();
        let request = HttpRequest { url: url.as_str(), authorization, form, ca_certificate, proxy: proxy.as_deref() };
        let http = self.parts.http.ok_or_else(|| Cause::Unreachable.because("this node has no HTTP client"))?;
        let timed_out = |_| Err(format!("no response from {} within {} s", url.origin(), self.timeout.as_secs()));
        let response = timeout(self.timeout, http.request(request)).await.unwrap_or_else(timed_out);
        match response.map_err(|error| Cause::Unreachable.because(error))? {
            HttpResponse { status: status @ (429 | 501..), .. } => {
                Err(Cause::Unreachable.because(self.status_of(url.as_str(), status)?))
            }
            response => Ok(response),
        }
    }

    fn status_of(&self, url: &str, status: u16) -> Result<String, Refusal> {
        Ok(format!("{} responds with status {status}", self.checked_url(url)?.origin()))
    }

    pub(crate) fn open(&self, purpose: &str, sealed: &SealedSecret) -> Result<String, Refusal> {
        let opened = self.parts.cluster_key.open(purpose, &sealed.0).map_err(|error| Cause::ClientRefused.because(error))?;
        Ok(String::from_utf8_lossy(&opened).into_owned())
    }
}

/// Errors do not quote the body, which can contain tokens.
fn parse<T: DeserializeOwned>(url: &str, response: &HttpResponse) -> Result<T, Refusal> {
    if response.status != 200 {
        return Err(Cause::InvalidResponse.because(format!("{url} responds with status {}", response.status)));
    }
    serde_json::from_slice(&response.body).map_err(|error| {
        let fault = Some(error.to_string()).filter(|fault| fault.starts_with("missing field"));
        Cause::InvalidResponse.because(format!("{url}: {}", fault.as_deref().unwrap_or("not the expected JSON document")))
    })
}
