//! The join token of an authority node or a storage server: a single line with everything that a new machine needs to find and
//! authenticate the cluster, and to join it.
//!
//! ```text
//! bursar-join1.<base64url of JSON>.<first 8 hexadecimal digits of the BLAKE3 hash of the middle part>
//! ```
//!
//! The last part is a checksum that detects truncated or mistyped lines. The security depends on the secret: 256 random bits,
//! valid for one machine until the token expires. The ledger stores only its hash.

use std::{fmt, str::FromStr};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::Hash;
use bursar_net::{Address, Fingerprint, text::without_white_space};
use serde::{Deserialize, Serialize};

/// The command that uses a join token on the new machine, with placeholders.
pub const JOIN_COMMAND: &str =
    "bursar authority join --dir DIRECTORY --token-file FILE --peer-address HOST:4283 --api-address HOST:4285";

/// Like [`JOIN_COMMAND`], for a storage server that was installed from the package.
pub const SERVER_JOIN_COMMAND: &str = "bursar storage-server join --token-file FILE";

const PREFIX: &str = "bursar-join1";
const CHECK_DIGITS: usize = 8;
/// The maximum length of a join token, in bytes.
const INVITATION_BYTES_MAX: usize = 8 * 1024;

/// The contents of a join token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Invitation {
    /// The SHA-256 fingerprint of the cluster's certificate authority, which must have issued the certificates of the nodes.
    pub certificate_authority: Fingerprint,
    /// The peer addresses of the authority nodes.
    pub addresses: Vec<Address>,
    /// Valid for one machine.
    pub secret: String,
}

/// Why a join token is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvitationError {
    /// The text is not a join token.
    #[error(
        "not a join token: it must start with {PREFIX}. and have three parts. Copy the complete line from `bursar cluster invite` or \
         `bursar server invite`"
    )]
    Shape,
    /// The join token is truncated or has a typing error.
    #[error(
        "the join token is truncated or mistyped. Copy the complete line from `bursar cluster invite` or `bursar server invite`"
    )]
    Damaged,
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = serde_json::to_vec(self).expect("an invitation serializes to JSON");
        let payload = URL_SAFE_NO_PAD.encode(json);
        write!(f, "{PREFIX}.{payload}.{}", check(&payload))
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invitation").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}

impl FromStr for Invitation {
    type Err = InvitationError;

    fn from_str(text: &str) -> Result<Self, InvitationError> {
        let text = without_white_space(text);
        let mut parts = text.split('.');
        let (Some(PREFIX), Some(payload), Some(given), None) = (parts.next(), parts.next(), parts.next(), parts.next()) else {
            return Err(if text.starts_with(PREFIX) { InvitationError::Damaged } else { InvitationError::Shape });
        };
        if text.len() > INVITATION_BYTES_MAX || given != check(payload) {
            return Err(InvitationError::Damaged);
        }
        let json = URL_SAFE_NO_PAD.decode(payload).map_err(|_| InvitationError::Damaged)?;
        serde_json::from_slice(&json).map_err(|_| InvitationError::Damaged)
    }
}

fn check(payload: &str) -> String {
    let hash = Hash::of(payload.as_bytes()).to_string();
    hash[..CHECK_DIGITS].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invitation() -> Invitation {
        Invitation {
            certificate_authority: Fingerprint::from([7; 32]),
            addresses: vec!["auth-1.example:4283".parse().expect("an address")],
            secret: "s3cret".into(),
        }
    }

    #[test]
    fn invitation_round_trips_with_surrounding_white_space() {
        let line = format!(" {}\n", invitation());
        assert_eq!(line.parse(), Ok(invitation()));
        assert!(!format!("{:?}", invitation()).contains("s3cret"));
    }

    #[test]
    fn wrapped_invitation_is_accepted() {
        let line = invitation().to_string();
        let (first, rest) = line.split_at(76);
        assert_eq!(format!("\u{feff}{first}\r\n  {rest}\r\n").parse(), Ok(invitation()));
    }

    #[test]
    fn truncated_or_changed_invitation_is_rejected() {
        let line = invitation().to_string();
        for end in 0..line.len() {
            assert!(line[..end].parse::<Invitation>().is_err(), "cut after {end}");
        }
        for at in 0..line.len() {
            let mut bytes = line.clone().into_bytes();
            bytes[at] = if bytes[at] == b'x' { b'y' } else { b'x' };
            let changed = String::from_utf8(bytes).expect("ASCII");
            assert!(changed.parse::<Invitation>().is_err(), "changed at {at}");
        }
    }
}
