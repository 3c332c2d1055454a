//! API tokens and sessions.

use std::ops::Not;

use bursar_domain::{Command, Hash, State, TokenId, token};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError, Secret,
    access::{Grant, GrantRequest},
    objects::{Actor, NamedObject, Stamp},
    times::{rfc3339, timestamp},
    users::User,
};

/// An API token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Token {
    /// ID of the token.
    pub id: u64,
    /// Name of the token, for example its owner or purpose.
    pub name: String,
    /// Expiry time of the token, RFC 3339 in UTC; null if it never expires.
    pub expires_at: Option<String>,
    /// User that the token belongs to; absent if it belongs to a service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<NamedObject>,
    /// Roles that limit the token. Absent if there is no limit: then a token of a user has all rights of the user, and any other
    /// token has all permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grants: Option<Vec<Grant>>,
    /// Present if the token is a session, which the user started by signing in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<Session>,
    /// When and by whom the token was issued.
    pub created: Stamp,
    /// When and by whom the token was last changed.
    pub changed: Stamp,
}

impl Token {
    pub fn of(state: &State, token: &token::Token) -> Self {
        Self {
            id: token.id.0,
            name: token.name.to_string(),
            expires_at: token.expires_at.map(rfc3339),
            user: token.user.map(|user| NamedObject::of(state, user.into())),
            grants: token.grants.as_ref().map(|grants| grants.iter().map(|grant| Grant::of(state, *grant)).collect()),
            session: token.session.as_ref().map(Session::from),
            created: Stamp::of(state, token.created),
            changed: Stamp::of(state, token.changed),
        }
    }
}

/// The part of a token that only sessions have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    /// Network address of the client that signed in.
    pub address: String,
    /// Last recorded use, RFC 3339 in UTC. It is updated every few minutes.
    pub used_at: String,
    /// The session expires after this time without use, in seconds.
    pub idle_seconds: u64,
}

impl From<&token::Session> for Session {
    fn from(session: &token::Session) -> Self {
        let token::Session { idle_ms, used_at, address } = session;
        Self { address: address.clone(), used_at: rfc3339(*used_at), idle_seconds: idle_ms / 1_000 }
    }
}

/// A new API token.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IssueToken {
    /// Name of the token, for example its owner or purpose: 1 to 128 characters, without control characters or surrounding
    /// spaces.
    pub name: String,
    /// Expiry time, RFC 3339. Must not be later than the expiry of the token that issues it, which is the default.
    pub expires_at: Option<String>,
    /// The setup secret printed when the cluster was created. It replaces the credential of the first request for a token, and
    /// can be used only once.
    pub setup_secret: Option<Secret>,
    /// Whether the token belongs to a service instead of the user who issues it. It then stays valid if the user is removed. The
    /// default is false.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub service: bool,
    /// Roles that limit the token, at most the caller's own permissions. A user who issues a token for a service must set them.
    pub grants: Option<Vec<GrantRequest>>,
}

impl IssueToken {
    /// `secret` is the hash of the new token's secret.
    pub fn command(self, secret: Hash) -> Result<Command, FieldError> {
        let expires_at = self.expires_at.map(|text| timestamp("/expires_at", &text)).transpose()?;
        let setup_secret = self.setup_secret.map(|secret| secret.hash());
        let grants = self.grants.as_deref().map(GrantRequest::grants).transpose()?;
        let Self { name, service, .. } = self;
        Ok(token::Command::Issue { name, secret, expires_at, setup_secret, service, grants }.into())
    }
}

/// A new API token with its secret. This is the only response that contains the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IssuedToken {
    /// ID of the token.
    pub id: u64,
    /// Name of the token.
    pub name: String,
    /// Expiry time of the token, RFC 3339 in UTC; null if it never expires.
    pub expires_at: Option<String>,
    /// When and by whom the token was issued.
    pub created: Stamp,
    /// The secret. Send it as `Authorization: Bearer <secret>`. It is shown only once.
    pub secret: Secret,
}

impl IssuedToken {
    pub fn of(state: &State, token: &token::Token, secret: Secret) -> Self {
        let Token { id, name, expires_at, created, .. } = Token::of(state, token);
        Self { id, name, expires_at, created, secret }
    }
}

/// The caller of the request.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoAmI {
    /// The actor that changes by this caller are recorded with.
    pub actor: Actor,
    /// The token used by the request.
    pub token: Token,
    /// The user that the token belongs to; absent if it belongs to a service.
    pub user: Option<User>,
    /// Permissions that the caller has for the fleet, or at any site or destination.
    #[serde(default)]
    pub permissions: Vec<String>,
}

pub fn revoke(token: TokenId) -> Command {
    Command::Token(token::Command::Revoke { token })
}
