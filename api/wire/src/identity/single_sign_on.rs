//! Signing in through an identity provider. A client starts an authorization, sends the person to the provider, and finishes the
//! authorization at any node.

use std::collections::BTreeMap;

use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::{Secret, access::Grant, objects::NamedObject, session::StartedSession};

/// The ways to sign in besides a password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SignInOptions {
    /// The enabled identity providers.
    pub providers: Vec<NamedObject>,
}

/// A request to start a sign-in through an identity provider, or a test of one.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartAuthorization {
    /// ID of the identity provider.
    pub provider: u64,
    /// Where the provider sends the browser afterwards. Without it, the device flow is used.
    pub redirect_uri: Option<String>,
}

/// A sign-in that waits for the person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PendingAuthorization {
    /// The secret with which it is finished.
    pub authorization: Secret,
    /// Page of the provider at which the person signs in.
    pub url: String,
    /// In the device flow, the code to enter or compare on that page.
    pub user_code: Option<String>,
    /// In the device flow, the time between two attempts to finish, in seconds.
    pub interval_seconds: Option<u64>,
    /// Time in which it must be finished, in seconds.
    pub expires_in_seconds: u64,
}

/// A request to finish a sign-in. A browser adds the parameters with which the provider has redirected it.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FinishAuthorization {
    /// ID of the identity provider. A browser takes it from the path of the redirect URI.
    pub provider: u64,
    /// The secret from the start.
    pub authorization: Secret,
    /// The parameter `code`.
    pub code: Option<Secret>,
    /// The parameter `state`.
    pub state: Option<String>,
    /// The parameter `iss`.
    pub iss: Option<String>,
    /// The parameter `error`.
    pub error: Option<String>,
    /// The parameter `error_description`.
    pub error_description: Option<String>,
    /// Whether to return the secret of the session in a cookie for browsers instead of the body. The default is false.
    #[serde(default)]
    pub cookie: bool,
}

impl FinishAuthorization {
    /// A poll in the device flow.
    pub const fn poll(provider: u64, authorization: Secret) -> Self {
        Self { provider, authorization, code: None, state: None, iss: None, error: None, error_description: None, cookie: false }
    }
}

/// The result of an attempt to finish a sign-in. In the device flow, it has neither a session nor a test until the person has
/// signed in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuthorizationResult {
    /// The new session.
    pub session: Option<StartedSession>,
    /// The result of a test.
    pub test: Option<ProviderTest>,
    /// Whether the provider asks to wait 5 seconds longer between attempts.
    pub slow_down: bool,
}

/// The result of an attempt to finish a sign-in. In the device flow, it has neither a session nor a test until the person has
/// signed in.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuthorizationDetails {
    #[serde(flatten)]
    pub result: AuthorizationResult,
    /// Further results of a test; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub checks: Option<ProviderChecks>,
}

/// What a test has found about the time after a sign-in.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProviderChecks {
    /// Why a confirmation with the refresh token would fail, or would change the user's roles; null if it would not.
    pub confirmation_failure: Option<String>,
    /// Why the user would get no alert mails; null if the user would have an e-mail address.
    pub email_warning: Option<String>,
}

/// The claims that an identity provider sends, and what a sign-in with them would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProviderTest {
    /// All verified claims.
    pub claims: BTreeMap<String, Value>,
    /// Name of the user.
    pub user_name: String,
    /// Whether the user would be created.
    pub is_new_user: bool,
    /// The groups in the claims.
    pub groups: Vec<String>,
    /// The roles that the user would have.
    pub grants: Vec<Grant>,
    /// Whether the provider has sent a refresh token. Without one, a sign-in lasts only for `confirmation_seconds`.
    pub has_refresh_token: bool,
    /// Why the sign-in would be refused; null if it would succeed.
    pub refusal: Option<String>,
}
