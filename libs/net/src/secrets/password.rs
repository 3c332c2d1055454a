//! Password hashing with Argon2id (RFC 9106).
//!
//! Each hash also depends on a key derived from the cluster key (a pepper). A copy of the journal alone is therefore not enough
//! to check guesses.

use std::{fmt, hint::black_box, sync::Arc};

use argon2::{Algorithm, Argon2, Params, PasswordHash, PasswordHasher as _, PasswordVerifier as _, Version};
use ring::hmac;
use zeroize::Zeroizing;

use crate::{ClusterKey, Entropy};

/// The purposes of the derived keys. They must never change, or no password is valid any more.
const PEPPER: &str = "bursar 2026 password hashes";
const FINGERPRINTS: &str = "bursar 2026 fingerprints of requests with passwords";

const LANES: u32 = 1;
const SALT_BYTES: usize = 16;
const HASH_BYTES: usize = 32;

/// The memory and time that a new hash needs. Existing hashes contain their own parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashCost {
    pub memory_kib: u32,
    pub passes: u32,
}

impl HashCost {
    /// The lowest possible cost, for tests.
    pub const LOWEST: Self = Self { memory_kib: Params::MIN_M_COST, passes: 1 };
}

impl Default for HashCost {
    fn default() -> Self {
        Self { memory_kib: 19 * 1024, passes: 2 }
    }
}

/// Hashes and verifies passwords. This takes a while, so do it outside the async tasks.
pub struct PasswordHasher {
    pepper: Zeroizing<[u8; 32]>,
    fingerprint_key: hmac::Key,
    entropy: Arc<dyn Entropy>,
    parameters: Params,
}

impl PasswordHasher {
    pub fn new(cluster_key: &ClusterKey, entropy: Arc<dyn Entropy>, cost: HashCost) -> Self {
        let HashCost { memory_kib, passes } = cost;
        Self {
            pepper: cluster_key.derive(PEPPER),
            fingerprint_key: hmac::Key::new(hmac::HMAC_SHA256, cluster_key.derive(FINGERPRINTS).as_slice()),
            entropy,
            parameters: Params::new(memory_kib, passes, LANES, Some(HASH_BYTES)).expect("the cost is within Argon2's bounds"),
        }
    }

    /// The hash of a password with a new salt, in the PHC string format.
    pub fn hash(&self, password: &str) -> String {
        let salt = self.entropy.array::<SALT_BYTES>();
        let hash: PasswordHash = self
            .argon2()
            .hash_password_with_salt(password.as_bytes(), &salt)
            .expect("password and salt are within Argon2's bounds");
        hash.to_string()
    }

    /// Whether a password has the hash `expected`. Without a hash, the answer is no, but takes as long.
    pub fn verify(&self, password: &str, expected: Option<&str>) -> bool {
        let Some(expected) = expected else {
            black_box(self.hash(password));
            return false;
        };
        self.argon2().verify_password(password.as_bytes(), expected).is_ok()
    }

    /// Converts the fingerprint of a request that contains a password, so that guesses cannot be checked against it without the
    /// cluster key.
    pub fn keyed_fingerprint(&self, fingerprint: &[u8; 32]) -> [u8; 32] {
        let tag = hmac::sign(&self.fingerprint_key, fingerprint);
        tag.as_ref().try_into().expect("the tag has 32 bytes")
    }

    fn argon2(&self) -> Argon2<'_> {
        let parameters = self.parameters.clone();
        Argon2::new_with_secret(self.pepper.as_slice(), Algorithm::Argon2id, Version::V0x13, parameters)
            .expect("the key has 32 bytes")
    }
}

impl fmt::Debug for PasswordHasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHasher(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SystemEntropy;

    fn hasher(key: u8, cost: HashCost) -> PasswordHasher {
        let key = ClusterKey::from_bytes(&[key; 32]).expect("32 bytes");
        PasswordHasher::new(&key, Arc::new(SystemEntropy::new()), cost)
    }

    #[test]
    fn hash_verifies_only_its_password() {
        let hasher = hasher(1, HashCost::LOWEST);
        let hash = hasher.hash("correct horse");
        assert!(hasher.verify("correct horse", Some(&hash)));
        assert!(!hasher.verify("correct horsE", Some(&hash)));
        assert!(!hasher.verify("correct horse", Some("no hash")) && !hasher.verify("correct horse", None));
        assert_ne!(hasher.hash("correct horse"), hash, "each hash has its own salt");
    }

    #[test]
    fn hash_depends_on_the_cluster_key() {
        let hash = hasher(1, HashCost::LOWEST).hash("correct horse");
        assert!(!hasher(2, HashCost::LOWEST).verify("correct horse", Some(&hash)));
        let fingerprint = |key| hasher(key, HashCost::LOWEST).keyed_fingerprint(&[7; 32]);
        assert_eq!(fingerprint(1), fingerprint(1));
        assert_ne!(fingerprint(1), fingerprint(2));
    }

    #[test]
    fn hashes_stay_valid_when_the_cost_changes() {
        let hash = hasher(1, HashCost::LOWEST).hash("correct horse");
        let hasher = hasher(1, HashCost::default());
        assert!(hasher.verify("correct horse", Some(&hash)));
        let hash = hasher.hash("correct horse");
        assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
    }
}
