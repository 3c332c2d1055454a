//! Sessions: signing in with a name and a password.

use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Secret, objects::NamedObject, password::Password};

/// A request to sign in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignIn {
    /// Name of the user.
    pub user: String,
    /// Password of the user.
    pub password: Password,
    /// Whether to return the secret in a cookie for browsers instead of the body. The default is false.
    #[serde(default)]
    pub cookie: bool,
}

/// A session that was started.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StartedSession {
    /// ID of the token that the session uses.
    pub token: u64,
    /// The user.
    pub user: NamedObject,
    /// The secret. Send it as `Authorization: Bearer <secret>`. Absent if it is in a cookie.
    pub secret: Option<Secret>,
    /// When the session expires in any case, RFC 3339 in UTC.
    pub expires_at: String,
    /// The session also expires after this time without a request, in seconds.
    pub idle_seconds: u64,
}

/// A request to change the caller's password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangePassword {
    /// Current password.
    pub password: Password,
    /// New password: 10 to 256 characters. All other sessions end.
    pub new_password: Password,
}
