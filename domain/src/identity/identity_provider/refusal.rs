//! Why a sign-in through an identity provider, or the confirmation of a user, has failed.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::text::Text;

const DETAIL_CHARACTERS_MAX: usize = 500;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refusal {
    pub cause: Cause,
    /// The values that were found, or the provider's own words. Can be empty.
    pub detail: Text,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    Unreachable,
    InvalidResponse,
    /// The provider does not accept the settings of the client, such as its secret.
    ClientRefused,
    /// The provider does not accept the person, the code or the refresh token.
    Denied,
    WrongState,
    Expired,
    Reused,
    WrongIssuer,
    WrongAudience,
    WrongNonce,
    WrongSubject,
    TokenExpired,
    Unsigned,
    WrongSignature,
    /// The provider has left the groups out of the token.
    TooManyGroups,
    NoGroup,
    ProviderDisabled,
    UserDisabled,
    /// The groups of the person add up to more grants than a user can have. From feature level 7 on.
    TooManyGrants,
}

impl Cause {
    pub fn because(self, detail: impl fmt::Display) -> Refusal {
        Refusal { cause: self, detail: Text::of_output(&detail.to_string(), DETAIL_CHARACTERS_MAX) }
    }

    /// What an administrator should check after a failed test.
    pub const fn check(self) -> &'static str {
        match self {
            Self::Unreachable => "Check the issuer, DNS, the proxy and the certificate from the machine of the authority node.",
            Self::ClientRefused => "Check the client ID, its secret, the scopes and the flows that the provider allows.",
            Self::WrongIssuer => "Set the issuer exactly as the provider states it, including a final slash.",
            Self::WrongAudience => "Let the provider issue ID tokens for the client ID alone.",
            Self::Unsigned | Self::WrongSignature => "Let the provider sign with RSA, ECDSA (P-256 or P-384) or Ed25519.",
            Self::TooManyGroups => "Let the provider send only the groups that are assigned to Bursar.",
            Self::InvalidResponse | Self::WrongSubject | Self::Denied => "Check the issuer, and read the provider's log.",
            _ => self.remedy(),
        }
    }

    /// What the person who was refused should do next.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Unreachable => "Try again later, or sign in as a local user with a password.",
            Self::Denied | Self::WrongState | Self::Expired | Self::Reused | Self::WrongNonce => "Start the sign-in again.",
            Self::TokenExpired => {
                "Start the sign-in again. If it fails again, check the clocks of this node and of the provider."
            }
            Self::InvalidResponse
            | Self::ClientRefused
            | Self::WrongIssuer
            | Self::WrongAudience
            | Self::WrongSubject
            | Self::Unsigned
            | Self::WrongSignature => "Ask an administrator to check the settings with `bursar identity-provider test`.",
            Self::TooManyGroups => "Ask an administrator to let the provider send only the groups that are assigned to Bursar.",
            Self::NoGroup => "Ask an administrator to add you to a group, or to map one with `bursar identity-provider map`.",
            Self::ProviderDisabled => "Sign in as a local user, or ask an administrator to enable the identity provider.",
            Self::UserDisabled => "Ask an administrator to enable the user.",
            Self::TooManyGrants => "Ask an administrator to remove you from groups, or to replace their grants by wider ones.",
        }
    }
}

impl From<Cause> for Refusal {
    fn from(cause: Cause) -> Self {
        Self { cause, detail: Text::default() }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => "the identity provider is unreachable",
            Self::InvalidResponse => "the response of the identity provider is invalid",
            Self::ClientRefused => "the identity provider does not accept the settings of this client",
            Self::Denied => "the identity provider has refused",
            Self::WrongState => "the state in the response does not belong to a sign-in that this client has started",
            Self::Expired => "the sign-in was not finished in time",
            Self::Reused => "the code was used before",
            Self::WrongIssuer => "the response comes from another issuer",
            Self::WrongAudience => "the ID token is meant for another audience",
            Self::WrongNonce => "the ID token has the nonce of another sign-in",
            Self::WrongSubject => "the response is about another person",
            Self::TokenExpired => "the ID token has expired",
            Self::Unsigned => "the ID token is not signed",
            Self::WrongSignature => "the ID token is not signed with a key of the identity provider",
            Self::TooManyGroups => "the identity provider has left out the groups, because there are too many",
            Self::NoGroup => "the person is in no group that has a role",
            Self::ProviderDisabled => "the identity provider is disabled",
            Self::UserDisabled => "the user is disabled",
            Self::TooManyGrants => "the groups of the person have too many grants",
        })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.detail.as_str() {
            "" => self.cause.fmt(f),
            detail => write!(f, "{} ({detail})", self.cause),
        }
    }
}
