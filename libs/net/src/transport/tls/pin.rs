//! Trust that does not depend on a server's name: by fingerprint, for nodes that have not joined a cluster yet, or by authority.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use data_encoding::HEXLOWER_PERMISSIVE;
use ring::digest::{SHA256, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError as VerifyError, DigitallySignedStruct, OtherError, RootCertStore, SignatureScheme};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::CertificateError;
use super::credentials::{certificate_from_pem, certificates_from_pem};

/// SHA-256 of a certificate in DER form. The text form is 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint([u8; 32]);

/// Why a text is not a valid [`Fingerprint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a fingerprint has 64 hexadecimal digits")]
pub struct FingerprintError;

impl Fingerprint {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Self {
        let hash = digest(&SHA256, certificate);
        Self(hash.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// The fingerprint of the first certificate in `pem`.
    pub fn from_pem(pem: &str) -> Result<Self, CertificateError> {
        Ok(Self::of(&certificate_from_pem(pem)?))
    }

    /// The fingerprints of all certificates in `pem`.
    pub fn all_from_pem(pem: &str) -> Result<Vec<Self>, CertificateError> {
        Ok(certificates_from_pem(pem)?.iter().map(Self::of).collect())
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl From<[u8; 32]> for Fingerprint {
    fn from(hash: [u8; 32]) -> Self {
        Self(hash)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", HEXLOWER_PERMISSIVE.encode_display(&self.0))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Fingerprint({self})")
    }
}

impl FromStr for Fingerprint {
    type Err = FingerprintError;

    fn from_str(text: &str) -> Result<Self, FingerprintError> {
        let mut hash = [0; 32];
        // `decode_mut` panics if the lengths do not match.
        if text.len() != 2 * hash.len() || HEXLOWER_PERMISSIVE.decode_mut(text.as_bytes(), &mut hash).is_err() {
            return Err(FingerprintError);
        }
        Ok(Self(hash))
    }
}

impl Serialize for Fingerprint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Fingerprint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// Accepts servers by fingerprint, independent of their names.
#[derive(Debug)]
pub(super) struct Pinned {
    pub(super) pin: Pin,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

/// What a server must present.
#[derive(Debug)]
pub(super) enum Pin {
    /// The authority's certificate, which the server must include in its chain. The caller reads the server's identity from its
    /// own certificate.
    Authority(Fingerprint),
    /// The server's own certificate. Its issuer and validity are not checked.
    Server(Fingerprint),
    /// A certificate from one of these authorities.
    Trusted(RootCertStore),
}

/// The server has no certificate with the pinned fingerprint.
#[derive(Debug, thiserror::Error)]
#[error("no certificate of the server has the fingerprint {0}")]
struct PinNotFound(Fingerprint);

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let not_found = |fingerprint| VerifyError::Other(OtherError(Arc::new(PinNotFound(fingerprint))));
        match self.pin {
            Pin::Server(fingerprint) if Fingerprint::of(end_entity) == fingerprint => {}
            Pin::Server(fingerprint) => return Err(not_found(fingerprint).into()),
            Pin::Authority(fingerprint) => {
                let authority = intermediates.iter().find(|certificate| Fingerprint::of(certificate) == fingerprint);
                let mut roots = RootCertStore::empty();
                roots.add(authority.ok_or_else(|| not_found(fingerprint))?.clone().into_owned())?;
                let server = ParsedCertificate::try_from(end_entity)?;
                verify_server_cert_signed_by_trust_anchor(&server, &roots, intermediates, now, self.algorithms.all)?;
            }
            Pin::Trusted(ref roots) => {
                let server = ParsedCertificate::try_from(end_entity)?;
                verify_server_cert_signed_by_trust_anchor(&server, roots, intermediates, now, self.algorithms.all)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_reads_back_from_its_text() {
        let fingerprint = Fingerprint::from([0x5a; 32]);
        assert_eq!(fingerprint.to_string().parse(), Ok(fingerprint));
        assert_eq!(fingerprint.to_string().to_uppercase().parse(), Ok(fingerprint));
        for text in ["", "5a", &"5g".repeat(32), &"+a".repeat(32), &"5a".repeat(33), &"é".repeat(32)] {
            assert_eq!(text.parse::<Fingerprint>(), Err(FingerprintError), "{text}");
        }
    }
}
