//! The identity of a data directory: `identity.toml`.

use bursar_domain::{ServerGuid, StoreId, hash::hex};
use bursar_net::{Entropy, Fingerprint, LicenseProof, PublicKey};
use bursar_protocol::connection_string::license_subject;
use serde::{Deserialize, Serialize};

/// The identity of a storage server. The file is written once, after all others in the directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// Random id of the server, known to the authority. It stays the same if the server is moved to another disk.
    pub guid: ServerGuid,
    /// Random id of the data directory, repeated in the files that belong to it.
    pub store: StoreId,
    /// SHA-256 of the self-signed certificate.
    pub certificate: Fingerprint,
    /// Proof that the server was created with the fleet's master license key.
    #[serde(with = "proof")]
    pub license: LicenseProof,
}

impl Identity {
    /// Generates random ids for a new server.
    pub(crate) fn generate_ids(entropy: &dyn Entropy) -> (ServerGuid, StoreId) {
        (ServerGuid(entropy.array()), StoreId(entropy.array()))
    }

    /// Whether the license proof is valid for this guid and `key`. It also detects a flipped bit in any of them.
    pub(crate) fn has_valid_license(&self, key: &PublicKey) -> bool {
        self.license.attests(&license_subject(self.guid, key))
    }
}

/// The license proof in hexadecimal.
mod proof {
    use serde::{Deserializer, Serializer};

    use super::{Deserialize, LicenseProof, Serialize, hex};

    #[derive(Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct HexProof {
        #[serde(with = "hex")]
        public_key: [u8; 32],
        #[serde(with = "hex")]
        signature: [u8; 64],
    }

    pub(super) fn serialize<S: Serializer>(proof: &LicenseProof, serializer: S) -> Result<S::Ok, S::Error> {
        HexProof { public_key: proof.public_key, signature: proof.signature }.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<LicenseProof, D::Error> {
        let HexProof { public_key, signature } = HexProof::deserialize(deserializer)?;
        Ok(LicenseProof { public_key, signature })
    }
}
