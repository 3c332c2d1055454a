//! A cache of verified certificates.
//!
//! A client that reconnects often always presents the same certificate, and the authority's signature on it does not change. What
//! can change is checked in each handshake: the validity period and the proof that the client has the private key.

use std::{
    collections::HashMap,
    ops::RangeInclusive,
    sync::{Arc, Mutex, PoisonError},
};

use ring::digest::{Context, SHA256};
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};

use super::credentials::CertificateFacts;

/// Maximum number of cached certificates: more than most fleets have, and one or two megabytes. Only certificates signed by the
/// authority are cached, so clients cannot fill it.
const CACHED_MAX: usize = 16_384;

/// A certificate verifier that caches the successful results of another one.
#[derive(Debug)]
pub(super) struct CachingVerifier<V: ?Sized> {
    verified: Mutex<HashMap<CacheKey, RangeInclusive<u64>>>,
    issuers: Vec<CertificateDer<'static>>,
    verifier: Arc<V>,
}

/// SHA-256 of a certificate and the name that it was verified for.
type CacheKey = [u8; 32];

impl<V: ?Sized> CachingVerifier<V> {
    /// Caches the results of `verifier`, which must trust only authorities among `issuers`.
    pub(super) fn new(verifier: Arc<V>, issuers: Vec<CertificateDer<'static>>) -> Self {
        Self { verified: Mutex::default(), issuers, verifier }
    }

    /// Checks that `certificate` is valid for `name`. Calls `verify` if the result is not cached or has expired. Certificates
    /// presented with intermediates other than `issuers` are verified each time, because an intermediate may expire first.
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        other_certificates: &[CertificateDer<'_>],
        name: &str,
        now: UnixTime,
        verify: impl FnOnce(&V) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if other_certificates.iter().any(|other| self.issuers.iter().all(|issuer| issuer.as_ref() != other.as_ref())) {
            return verify(&self.verifier);
        }
        let cache_key = cache_key(certificate, name);
        if self.with(|verified| verified.get(&cache_key).is_some_and(|valid| valid.contains(&now.as_secs()))) {
            return Ok(());
        }
        verify(&self.verifier)?;
        if let Ok(valid) = CertificateFacts::validity_of(certificate) {
            self.with(|verified| {
                if verified.len() >= CACHED_MAX {
                    verified.clear();
                }
                verified.insert(cache_key, valid);
            });
        }
        Ok(())
    }

    fn with<T>(&self, work: impl FnOnce(&mut HashMap<CacheKey, RangeInclusive<u64>>) -> T) -> T {
        work(&mut self.verified.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The length of the name makes the hash input unambiguous.
fn cache_key(certificate: &CertificateDer<'_>, name: &str) -> CacheKey {
    let mut hash = Context::new(&SHA256);
    for part in [&name.len().to_be_bytes(), name.as_bytes(), certificate] {
        hash.update(part);
    }
    hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

impl<V: ServerCertVerifier + ?Sized> ServerCertVerifier for CachingVerifier<V> {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity, intermediates, &server_name.to_str(), now, |verifier| {
            verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now).map(|_verified| ())
        })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

impl<V: ClientCertVerifier + ?Sized> ClientCertVerifier for CachingVerifier<V> {
    fn client_auth_mandatory(&self) -> bool {
        self.verifier.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // The server reads the identity from the certificate, so there is no name to verify.
        self.verify(end_entity, intermediates, "", now, |verifier| {
            verifier.verify_client_cert(end_entity, intermediates, now).map(|_verified| ())
        })?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicU32, Ordering},
        time::Duration,
    };

    use super::*;
    use crate::{CertificateAuthority, ClusterId, SystemClock, SystemEntropy, WallClock, tls::credentials::certificate_from_pem};

    const DAY: Duration = Duration::from_hours(24);

    fn authority() -> CertificateDer<'static> {
        let cluster = ClusterId::new("c1").unwrap();
        let authority = CertificateAuthority::create(&cluster, 10 * DAY, &SystemClock, &SystemEntropy::new()).unwrap();
        certificate_from_pem(authority.certificate_pem()).unwrap()
    }

    fn after_days(days: u32) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_millis(SystemClock.now_unix_ms()) + days * DAY)
    }

    /// Verifies the certificate and returns how often the inner verifier was called so far.
    fn verifications(
        cache: &CachingVerifier<AtomicU32>,
        certificate: &CertificateDer<'_>,
        other_certificates: &[CertificateDer<'_>],
        name: &str,
        now: UnixTime,
    ) -> u32 {
        let accept = |count: &AtomicU32| {
            count.fetch_add(1, Ordering::Relaxed);
            Ok(())
        };
        cache.verify(certificate, other_certificates, name, now, accept).unwrap();
        cache.verifier.load(Ordering::Relaxed)
    }

    #[test]
    fn verified_certificate_is_cached_while_valid() {
        let (certificate, trusted, unknown) = (authority(), [authority()], [authority()]);
        let cache = CachingVerifier::new(Arc::default(), trusted.to_vec());
        assert_eq!(verifications(&cache, &certificate, &[], "a", after_days(0)), 1);
        assert_eq!(verifications(&cache, &certificate, &trusted, "a", after_days(9)), 1, "same certificate, still valid");
        assert_eq!(verifications(&cache, &certificate, &[], "b", after_days(9)), 2, "another name");
        assert_eq!(verifications(&cache, &certificate, &unknown, "a", after_days(9)), 3, "with an unknown intermediate");
        assert_eq!(
            verifications(&cache, &certificate, &unknown, "a", after_days(9)),
            4,
            "an unknown intermediate is never cached"
        );
        assert_eq!(verifications(&cache, &certificate, &[], "a", after_days(11)), 5, "expired");
        assert_eq!(
            verifications(&cache, &certificate, &[], "a", after_days(11)),
            6,
            "an expired certificate is not cached again"
        );
    }

    #[test]
    fn refused_certificate_is_verified_again() {
        let (cache, certificate) = (CachingVerifier::new(Arc::<AtomicU32>::default(), vec![authority()]), authority());
        let refused = cache.verify(&certificate, &[], "a", after_days(0), |_| Err(Error::General("no".to_owned())));
        assert!(refused.is_err());
        assert_eq!(verifications(&cache, &certificate, &[], "a", after_days(0)), 1);
    }
}
