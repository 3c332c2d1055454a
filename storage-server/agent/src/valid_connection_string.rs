//! The valid connection string: `connection-string.toml`. Only the hash of its secret is stored.

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::connection_string::ConnectionString;
use serde::{Deserialize, Serialize};

/// The connection string that was issued last; all earlier ones are revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ValidConnectionString {
    pub secret: Hash,
    pub issued_at: Timestamp,
    pub expires_at: Timestamp,
}

/// Why a connection string is refused. The refusal has no effect on the valid string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionStringRefusal {
    /// A newer string was issued, or the string belongs to another server.
    #[error("the connection string was revoked by a newer one: use the last one that the server printed")]
    Voided,
    #[error("the connection string expired at {0}: issue a new one with `bursar storage-server connection-string`")]
    Expired(Timestamp),
}

impl ValidConnectionString {
    pub(crate) fn of(says: &ConnectionString) -> Self {
        Self { secret: says.secret.hash(), issued_at: says.issued_at, expires_at: says.expires_at }
    }

    /// Checks that `secret` is the hash of the valid connection string's secret, and that the string has not expired at `now`.
    pub fn check(&self, secret: Hash, now: Timestamp) -> Result<(), ConnectionStringRefusal> {
        if secret != self.secret {
            Err(ConnectionStringRefusal::Voided)
        } else if now >= self.expires_at {
            Err(ConnectionStringRefusal::Expired(self.expires_at))
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_protocol::secret::Secret;

    use super::*;

    #[test]
    fn only_the_last_secret_is_valid_until_it_expires() {
        let secret = Secret::new("s3cret");
        let valid = ValidConnectionString { secret: secret.hash(), issued_at: Timestamp(1_000), expires_at: Timestamp(2_000) };
        assert_eq!(valid.check(secret.hash(), Timestamp(1_999)), Ok(()));
        assert_eq!(valid.check(secret.hash(), Timestamp(2_000)), Err(ConnectionStringRefusal::Expired(Timestamp(2_000))));
        assert_eq!(valid.check(Secret::new("another").hash(), Timestamp(1_000)), Err(ConnectionStringRefusal::Voided));
    }
}
