//! Identity providers: OpenID Connect servers at which people sign in.

use std::{collections::BTreeMap, ops::Deref};

use bursar_domain::{
    State,
    identity_provider::{self, Change},
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError, Secret,
    access::{Grant, GrantRequest},
    channels::missed_users,
    objects::{Stamp, etag},
};

/// An OpenID Connect server at which people sign in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IdentityProvider {
    /// ID of the provider.
    pub id: u64,
    /// Name, which the sign-in page shows.
    pub name: String,
    /// URL of the issuer.
    pub issuer: String,
    /// Bursar's client ID at the provider.
    pub client_id: String,
    /// Whether the client has a secret.
    pub has_client_secret: bool,
    /// Client ID for the device flow of the command line; null if it uses `client_id`.
    pub device_client_id: Option<String>,
    /// Path of the redirect URI. Register it at the provider, with each origin at which people open the console.
    pub redirect_path: String,
    /// Requested scopes, separated by spaces.
    pub scope: String,
    /// Further parameters of the authorization request.
    pub parameters: BTreeMap<String, String>,
    /// Claim from which new users get their name.
    pub name_claim: String,
    /// Claim with the groups.
    pub groups_claim: String,
    /// Roles of each group.
    pub groups: BTreeMap<String, Vec<Grant>>,
    /// Time within which a change at the provider takes effect, in seconds.
    pub confirmation_seconds: u32,
    /// Certificates that are trusted besides those of the system, in PEM format.
    pub ca_certificate: Option<String>,
    /// Scheme, host and port of the HTTP proxy; null if there is none.
    pub proxy: Option<String>,
    /// Whether its users can sign in and use tokens.
    pub enabled: bool,
    /// Why the leader cannot confirm its users at present; null if it can.
    pub failure: Option<String>,
    /// When and by whom the provider was created.
    pub created: Stamp,
    /// When and by whom the provider was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the provider only if it has not changed since.
    pub etag: String,
}

/// Each provider has its own path, so that a response of one cannot be passed off as that of another.
pub fn redirect_path(provider: u64) -> String {
    format!("/console/sign-in/callback/{provider}")
}

impl IdentityProvider {
    pub fn of(state: &State, provider: &identity_provider::IdentityProvider) -> Self {
        let settings = provider.configuration.clone();
        let shown = |grants: Vec<_>| grants.into_iter().map(|grant| Grant::of(state, grant)).collect();
        Self {
            id: provider.id.0,
            name: settings.name.to_string(),
            issuer: settings.issuer,
            client_id: settings.client.id,
            has_client_secret: settings.client.sealed_secret.is_some(),
            device_client_id: settings.device_client.map(|client| client.id),
            redirect_path: redirect_path(provider.id.0),
            scope: settings.scope,
            parameters: settings.parameters,
            name_claim: settings.name_claim,
            groups_claim: settings.groups_claim,
            groups: settings.groups.into_iter().map(|(group, grants)| (group, shown(grants))).collect(),
            confirmation_seconds: settings.confirmation_seconds,
            ca_certificate: settings.ca_certificate,
            proxy: settings.proxy.map(|proxy| proxy.origin),
            enabled: settings.enabled,
            failure: provider.failure.as_ref().map(ToString::to_string),
            created: Stamp::of(state, provider.created),
            changed: Stamp::of(state, provider.changed),
            etag: etag(state, provider.changed),
        }
    }
}

/// An OpenID Connect server at which people sign in.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IdentityProviderDetails {
    #[serde(flatten)]
    pub provider: IdentityProvider,
    /// How the clients send their secrets.
    #[serde(default)]
    pub client_authentication: ClientAuthentication,
    /// Whether users get an e-mail address that the provider marks as unverified.
    #[serde(default)]
    pub trusts_unverified_email: bool,
    /// Number of its users who have a role to which a mail channel sends alerts, but no usable e-mail address.
    #[serde(default)]
    pub users_without_address: u64,
}

impl IdentityProviderDetails {
    pub fn of(state: &State, provider: &identity_provider::IdentityProvider) -> Self {
        let is_missed =
            |user| state.channels().iter().any(|channel| channel.enabled && channel.recipients.cannot_reach(state, user));
        let users = identity_provider::users_of(state, provider.id).map(|(user, _)| user);
        Self {
            provider: IdentityProvider::of(state, provider),
            client_authentication: ClientAuthentication::of(provider.configuration.client_authentication),
            trusts_unverified_email: provider.configuration.trusts_unverified_email,
            users_without_address: users.filter(|user| is_missed(*user)).count() as u64,
        }
    }

    pub fn warning(&self) -> Option<String> {
        let missed = missed_users(self.users_without_address)?;
        Some(format!("{missed} Check the claims email and email_verified with a test of the provider."))
    }
}

impl Deref for IdentityProviderDetails {
    type Target = IdentityProvider;

    fn deref(&self) -> &IdentityProvider {
        &self.provider
    }
}

/// How a client sends its secret to the provider: `basic` in the `Authorization` header, `post` in the form, and `auto` in the
/// header unless the provider's discovery document excludes that.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum ClientAuthentication {
    #[default]
    Auto,
    Basic,
    Post,
}

impl ClientAuthentication {
    pub const ALL: [Self; 3] = [Self::Auto, Self::Basic, Self::Post];

    const fn of(stored: identity_provider::ClientAuthentication) -> Self {
        match stored {
            identity_provider::ClientAuthentication::Auto => Self::Auto,
            identity_provider::ClientAuthentication::Basic => Self::Basic,
            identity_provider::ClientAuthentication::Post => Self::Post,
        }
    }

    const fn stored(self) -> identity_provider::ClientAuthentication {
        match self {
            Self::Auto => identity_provider::ClientAuthentication::Auto,
            Self::Basic => identity_provider::ClientAuthentication::Basic,
            Self::Post => identity_provider::ClientAuthentication::Post,
        }
    }
}

/// Declares a request with the released fields and further ones. `serde(flatten)` would accept unknown fields, and lose the place
/// of an error.
macro_rules! values {
    ($(#[$($attribute:tt)*])* $name:ident { $($further:tt)* }) => {
        /// The settings of a new identity provider, or changes to one. Absent fields keep their value, and an empty text removes an
        /// optional one. A secret must be given again when the issuer, its client ID, the CA certificate or the proxy changes.
        #[omit_none(refuse_null)]
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(deny_unknown_fields)]
        $(#[$($attribute)*])*
        pub struct $name {
            /// Name: 1 to 128 characters, unique. Required for a new provider.
            pub name: Option<String>,
            /// URL of the issuer, exactly as its tokens state it. Required for a new provider. It cannot change while there are users.
            pub issuer: Option<String>,
            /// Bursar's client ID at the provider. Required for a new provider.
            pub client_id: Option<String>,
            /// Secret of the client. Without one, it is a public client.
            pub client_secret: Option<Secret>,
            /// Client ID for the device flow, if the provider requires another client for it.
            pub device_client_id: Option<String>,
            /// Secret of the client for the device flow.
            pub device_client_secret: Option<Secret>,
            /// Scopes, separated by spaces. The default is `openid profile email offline_access`.
            pub scope: Option<String>,
            /// Further parameters of the authorization request. They replace the current ones. With the scope `offline_access`, `prompt`
            /// is `consent` by default.
            pub parameters: Option<BTreeMap<String, String>>,
            /// Claim from which new users get their name. The default is `preferred_username`.
            pub name_claim: Option<String>,
            /// Claim with the groups, or a path to it such as `realm_access.roles`. The default is `groups`.
            pub groups_claim: Option<String>,
            /// New roles of groups, which must not exceed the caller's own permissions. An empty list removes a group. Other groups keep
            /// their roles.
            pub groups: Option<BTreeMap<String, Vec<GrantRequest>>>,
            /// Time within which a change at the provider takes effect: 10 to 86,400 seconds. The default is 900.
            pub confirmation_seconds: Option<u32>,
            /// Certificates to trust besides those of the system, in PEM format.
            pub ca_certificate: Option<String>,
            /// HTTP proxy, as `http://HOST:PORT` or `http://USER:PASSWORD@HOST:PORT`.
            pub proxy: Option<Secret>,
            /// Whether its users can sign in and use tokens. The default is true.
            pub enabled: Option<bool>,
            $($further)*
        }

        impl $name {
            fn released_change(self) -> Result<Change, FieldError> {
                let grants = |(group, grants): (String, Vec<_>)| match GrantRequest::grants(&grants) {
                    Ok(grants) => Ok((group, grants)),
                    Err(_) => Err(FieldError::new("/groups", "must have a site or a destination in each grant, not both")),
                };
                Ok(Change {
                    name: self.name,
                    issuer: self.issuer,
                    client_id: self.client_id,
                    device_client_id: self.device_client_id,
                    scope: self.scope,
                    parameters: self.parameters,
                    name_claim: self.name_claim,
                    groups_claim: self.groups_claim,
                    groups: self.groups.unwrap_or_default().into_iter().map(grants).collect::<Result<_, _>>()?,
                    confirmation_seconds: self.confirmation_seconds,
                    ca_certificate: self.ca_certificate,
                    enabled: self.enabled,
                    ..Change::default()
                })
            }
        }
    };
}

values! { IdentityProviderValues {} }

values! {
    #[doc(hidden)]
    #[schema(as = IdentityProviderValues)]
    AllProviderValues {
        /// How the clients send their secrets. The default is `auto`. Requires feature level 7.
        pub client_authentication: Option<ClientAuthentication>,
        /// Whether users get an e-mail address that the provider marks as unverified. The default is false. Requires feature level 7.
        pub trusts_unverified_email: Option<bool>,
    }
}

impl IdentityProviderValues {
    /// The change without the secrets and the proxy, which the caller seals.
    pub fn change(self) -> Result<Change, FieldError> {
        self.released_change()
    }
}

impl AllProviderValues {
    /// See [`IdentityProviderValues::change`].
    pub fn change(self) -> Result<Change, FieldError> {
        Ok(Change {
            client_authentication: self.client_authentication.map(ClientAuthentication::stored),
            trusts_unverified_email: self.trusts_unverified_email,
            ..self.released_change()?
        })
    }
}
