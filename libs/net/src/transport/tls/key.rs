//! Private keys and certificate requests.

use rcgen::{CertificateParams, CertificateSigningRequestParams, KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};
use rustls::pki_types::{CertificateSigningRequestDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde::{Deserialize, Deserializer, Serialize};
use zeroize::Zeroizing;

use super::CertificateError;

/// Maximum size of a certificate request. Those of Bursar nodes have about 300 bytes.
const REQUEST_BYTES_MAX: usize = 8 * 1024;

/// An ECDSA P-256 key pair. It is always generated with the operating system's random generator, never from a simulation's seed.
pub struct NodeKey {
    pub(super) pair: KeyPair,
}

impl NodeKey {
    pub fn generate() -> Result<Self, CertificateError> {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
            .map_err(|error| CertificateError::unusable("generate a key", error))?;
        Ok(Self { pair })
    }

    pub fn from_pem(pem: &str) -> Result<Self, CertificateError> {
        let pair = KeyPair::from_pkcs8_pem_and_sign_algo(pem, &PKCS_ECDSA_P256_SHA256)
            .map_err(|error| CertificateError::unusable("read a private key", error))?;
        Ok(Self { pair })
    }

    /// The key as PEM (PKCS #8), wiped from memory when it is dropped.
    pub fn to_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.pair.serialize_pem())
    }

    /// Creates a certificate request for this key, signed with it.
    pub fn request(&self) -> Result<CertificateRequest, CertificateError> {
        let request = CertificateParams::default()
            .serialize_request(&self.pair)
            .map_err(|error| CertificateError::unusable("create a certificate request", error))?;
        Ok(CertificateRequest { der: request.der().to_vec() })
    }

    pub(super) fn to_der(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.pair.serialize_der()))
    }
}

/// A certificate signing request (PKCS #10). Only its key is used; the authority decides on the names in the certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct CertificateRequest {
    #[serde(with = "serde_bytes")]
    der: Vec<u8>,
}

impl CertificateRequest {
    /// Wraps a received request. Its contents are checked when the certificate is issued.
    pub fn from_der(der: Vec<u8>) -> Result<Self, CertificateError> {
        if der.len() > REQUEST_BYTES_MAX {
            return Err(CertificateError::RequestTooLarge { bytes: der.len(), bytes_max: REQUEST_BYTES_MAX });
        }
        Ok(Self { der })
    }

    pub fn as_der(&self) -> &[u8] {
        &self.der
    }

    /// The key to certify (SubjectPublicKeyInfo, DER). It is the same in all requests for a key, while their signatures differ.
    /// The signature proves that the requester has the private key.
    pub fn public_key(&self) -> Result<Vec<u8>, CertificateError> {
        Ok(self.verified()?.public_key.subject_public_key_info())
    }

    /// Parses the request and verifies its signature, which proves that the requester has the private key.
    pub(super) fn verified(&self) -> Result<CertificateSigningRequestParams, CertificateError> {
        CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(self.der.as_slice()))
            .map_err(|error| CertificateError::unusable("read a certificate request", error))
    }
}

impl<'de> Deserialize<'de> for CertificateRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let der = serde_bytes::ByteBuf::deserialize(deserializer)?;
        Self::from_der(der.into_vec()).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

    use super::*;

    #[test]
    fn requests_for_a_key_have_the_same_public_key() {
        let (key, other) = (NodeKey::generate().unwrap(), NodeKey::generate().unwrap());
        let again = NodeKey::from_pem(&key.to_pem()).unwrap();
        let requested_key = |key: &NodeKey| key.request().unwrap().public_key().unwrap();
        assert_eq!(requested_key(&key), requested_key(&again));
        assert_ne!(requested_key(&key), requested_key(&other));
    }
}
