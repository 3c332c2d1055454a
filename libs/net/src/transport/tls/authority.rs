//! The cluster's certificate authority.

use std::net::IpAddr;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};
use rustls::pki_types::CertificateDer;
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;
use zeroize::Zeroizing;

use super::credentials::{CertificateFacts, certificate_from_pem};
use super::{CertificateError, CertificateRequest, Fingerprint, NodeKey};
use crate::peers::identity::IDENTITY_SUFFIX;
use crate::{ClusterId, Entropy, PeerIdentity, WallClock};

/// Certificates are valid from this long before their issue, so that a node whose clock is behind accepts them at once.
const BACKDATED: Duration = Duration::from_secs(5 * 60);

/// Issues the certificates of one cluster.
pub struct CertificateAuthority {
    cluster: ClusterId,
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// Contents of a node's certificate.
#[derive(Clone, Debug)]
pub struct LeafProfile {
    /// The certified node.
    pub identity: PeerIdentity,
    /// Further names of the node's HTTP port, as API clients and devices use them.
    pub further_names: Vec<SubjectName>,
    /// Validity from now.
    pub lifetime: Duration,
}

/// A subject alternative name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubjectName {
    Dns(String),
    Ip(IpAddr),
}

impl SubjectName {
    /// Parses the host part of an address.
    pub fn from_host(host: &str) -> Self {
        match host.parse() {
            Ok(address) => SubjectName::Ip(address),
            Err(_) => SubjectName::Dns(host.to_owned()),
        }
    }

    /// Whether a certificate can have it as a further name.
    pub fn is_certifiable(&self) -> bool {
        further_name(self).is_ok()
    }
}

impl std::fmt::Display for SubjectName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Dns(name) => name.fmt(f),
            Self::Ip(address) => address.fmt(f),
        }
    }
}

/// An issued certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedCertificate {
    pub pem: String,
    pub facts: CertificateFacts,
}

impl CertificateAuthority {
    /// Creates a certificate authority with a new key, valid for `lifetime` from now.
    pub fn create(
        cluster: &ClusterId,
        lifetime: Duration,
        clock: &dyn WallClock,
        entropy: &dyn Entropy,
    ) -> Result<Self, CertificateError> {
        let key = NodeKey::generate()?;
        let mut params = parameters(lifetime, clock, entropy)?;
        params.distinguished_name.push(DnType::CommonName, authority_name(cluster));
        // Go counts the cross certificates of later rotations against the length of the path.
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate =
            params.self_signed(&key.pair).map_err(|error| CertificateError::unusable("sign the authority", error))?;
        Self::from_pem(&certificate.pem(), &key.to_pem())
    }

    /// Loads a certificate authority from its certificate and private key.
    pub fn from_pem(certificate_pem: &str, key_pem: &str) -> Result<Self, CertificateError> {
        let key = NodeKey::from_pem(key_pem)?.pair;
        let certificate = certificate_from_pem(certificate_pem)?;
        let (_, parsed) = X509Certificate::from_der(&certificate)
            .map_err(|error| CertificateError::unusable("read the authority's certificate", error))?;
        if parsed.public_key().raw != key.subject_public_key_info() {
            return Err(CertificateError::ForeignKey);
        }
        let cluster = cluster_of(&parsed)?;
        let issuer = Issuer::from_ca_cert_der(&certificate, key)
            .map_err(|error| CertificateError::unusable("read the authority's certificate", error))?;
        Ok(Self { cluster, certificate, certificate_pem: certificate_pem.to_owned(), issuer })
    }

    pub fn cluster(&self) -> &ClusterId {
        &self.cluster
    }

    /// The authority's certificate as PEM, to verify the certificates of the cluster's nodes.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The authority's private key as PEM. Seal it before it is stored or sent, see [`super::ClusterKey`].
    pub fn key_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.issuer.key().serialize_pem())
    }

    /// The fingerprint that a joining node pins.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.certificate)
    }

    /// Certifies the key of the authority that replaces this one, for `lifetime` from now. Returns the cross certificate as PEM.
    ///
    /// Both authorities have the same name. The certificate is therefore self-issued, and does not count against the path length
    /// of this authority (RFC 5280, section 4.2.1.9), which was 0 up to version 0.2.0. Go counts it all the same.
    pub fn cross_sign(
        &self,
        successor: &Self,
        lifetime: Duration,
        clock: &dyn WallClock,
        entropy: &dyn Entropy,
    ) -> Result<String, CertificateError> {
        let mut params = parameters(lifetime, clock, entropy)?;
        // It must be valid whenever a certificate of the successor is, whichever clock that was issued by.
        params.not_before = OffsetDateTime::UNIX_EPOCH;
        params.distinguished_name.push(DnType::CommonName, authority_name(&successor.cluster));
        // Further cross certificates follow it after later rotations.
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(successor.issuer.key(), &self.issuer);
        Ok(certificate.map_err(|error| CertificateError::unusable("sign the new authority", error))?.pem())
    }

    /// Issues a certificate for the key in `request` with the contents of `profile`. Names in the request are ignored.
    pub fn issue(
        &self,
        request: &CertificateRequest,
        profile: &LeafProfile,
        clock: &dyn WallClock,
        entropy: &dyn Entropy,
    ) -> Result<IssuedCertificate, CertificateError> {
        if profile.identity.cluster != self.cluster {
            return Err(CertificateError::ForeignCluster {
                own: self.cluster.to_string(),
                asked: profile.identity.cluster.to_string(),
            });
        }
        let mut params = parameters(profile.lifetime, clock, entropy)?;
        params.distinguished_name.push(DnType::CommonName, profile.identity.member.to_string());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        params.subject_alt_names.push(dns_name(&profile.identity.to_string())?);
        for name in &profile.further_names {
            params.subject_alt_names.push(further_name(name)?);
        }
        let mut approved = request.verified()?;
        approved.params = params;
        let certificate =
            approved.signed_by(&self.issuer).map_err(|error| CertificateError::unusable("sign a certificate", error))?;
        Ok(IssuedCertificate { pem: certificate.pem(), facts: CertificateFacts::from_der(certificate.der())? })
    }
}

/// Parameters that all certificates share.
pub(super) fn parameters(
    lifetime: Duration,
    clock: &dyn WallClock,
    entropy: &dyn Entropy,
) -> Result<CertificateParams, CertificateError> {
    let mut serial = entropy.array::<16>();
    // A serial number must be positive; the second bit fixes its length.
    serial[0] = serial[0] & 0x7f | 0x40;
    let now = i64::try_from(clock.now_unix_ms() / 1000)
        .ok()
        .and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok())
        .ok_or(CertificateError::TimeRange)?;
    let backdated = time::Duration::try_from(BACKDATED).map_err(|_| CertificateError::TimeRange)?;
    let lifetime = time::Duration::try_from(lifetime).map_err(|_| CertificateError::TimeRange)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    // Peers refuse a certificate with a time before 1970.
    params.not_before = now.checked_sub(backdated).ok_or(CertificateError::TimeRange)?.max(OffsetDateTime::UNIX_EPOCH);
    params.not_after = now.checked_add(lifetime).ok_or(CertificateError::TimeRange)?;
    Ok(params)
}

fn authority_name(cluster: &ClusterId) -> String {
    format!("{cluster}{IDENTITY_SUFFIX}")
}

fn cluster_of(authority: &X509Certificate<'_>) -> Result<ClusterId, CertificateError> {
    let name = authority.subject().iter_common_name().next().and_then(|name| name.as_str().ok()).unwrap_or_default();
    Ok(ClusterId::new(name.strip_suffix(IDENTITY_SUFFIX).unwrap_or(name))?)
}

fn further_name(name: &SubjectName) -> Result<SanType, CertificateError> {
    match name {
        SubjectName::Ip(address) => Ok(SanType::IpAddress(*address)),
        SubjectName::Dns(name) => {
            // DNS names are case-insensitive and may end with a dot, so normalise before comparing with the reserved suffix.
            let folded = name.trim_end_matches('.').to_ascii_lowercase();
            if folded.ends_with(IDENTITY_SUFFIX) {
                return Err(CertificateError::ReservedName { name: name.clone() });
            }
            dns_name(name)
        }
    }
}

fn dns_name(name: &str) -> Result<SanType, CertificateError> {
    let name = name.try_into().map_err(|error| CertificateError::unusable("put a name into a certificate", error))?;
    Ok(SanType::DnsName(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Member, SystemClock, SystemEntropy};

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn cluster(name: &str) -> ClusterId {
        ClusterId::new(name).unwrap()
    }

    fn authority(name: &str) -> CertificateAuthority {
        CertificateAuthority::create(&cluster(name), DAY, &SystemClock, &SystemEntropy::new()).unwrap()
    }

    fn profile(cluster_name: &str, further_names: Vec<SubjectName>) -> LeafProfile {
        let identity = PeerIdentity { member: Member::authority(3), cluster: cluster(cluster_name) };
        LeafProfile { identity, further_names, lifetime: DAY }
    }

    fn issue(authority: &CertificateAuthority, profile: &LeafProfile) -> Result<IssuedCertificate, CertificateError> {
        let request = NodeKey::generate().unwrap().request().unwrap();
        authority.issue(&request, profile, &SystemClock, &SystemEntropy::new())
    }

    #[test]
    fn certificate_matches_its_profile_and_is_backdated() {
        struct Noon;
        impl WallClock for Noon {
            fn now_unix_ms(&self) -> u64 {
                1_800_000_000_000
            }
        }
        let authority = authority("c1");
        let request = NodeKey::generate().unwrap().request().unwrap();
        let names = vec![SubjectName::from_host("bursar.example.org"), SubjectName::from_host("10.0.0.7")];
        let issued = authority.issue(&request, &profile("c1", names), &Noon, &SystemEntropy::new()).unwrap();
        assert_eq!(issued.facts.identity, profile("c1", vec![]).identity);
        assert_eq!(issued.facts.names[1..], ["bursar.example.org", "10.0.0.7"].map(SubjectName::from_host));
        assert_eq!(issued.facts.not_before_unix_s, 1_800_000_000 - 300);
        assert_eq!(issued.facts.not_after_unix_s, 1_800_000_000 + 86_400);
        assert_eq!(CertificateFacts::from_pem(&issued.pem).unwrap(), issued.facts);
    }

    #[test]
    fn authority_loads_from_its_pem_files() {
        let made = authority("c1");
        let read = CertificateAuthority::from_pem(made.certificate_pem(), &made.key_pem()).unwrap();
        assert_eq!(read.cluster(), made.cluster());
        assert_eq!(read.fingerprint(), made.fingerprint());
        let other = authority("c1");
        let mixed = CertificateAuthority::from_pem(made.certificate_pem(), &other.key_pem());
        assert!(matches!(mixed, Err(CertificateError::ForeignKey)));
    }

    #[test]
    fn foreign_cluster_and_reserved_names_are_not_certified() {
        let authority = authority("c1");
        assert!(matches!(issue(&authority, &profile("c2", vec![])), Err(CertificateError::ForeignCluster { .. })));
        for name in ["authority-1.c1.bursar", "AUTHORITY-1.C1.BURSAR", "authority-1.c1.bursar.", "x.bursar"] {
            let refused = issue(&authority, &profile("c1", vec![SubjectName::Dns(name.to_owned())]));
            assert!(matches!(refused, Err(CertificateError::ReservedName { .. })), "{name} was certified");
        }
    }

    #[test]
    fn oversized_truncated_and_forged_requests_are_refused() {
        let authority = authority("c1");
        let attempt = |der: Vec<u8>| {
            let request = CertificateRequest::from_der(der)?;
            authority.issue(&request, &profile("c1", vec![]), &SystemClock, &SystemEntropy::new())
        };
        let whole = NodeKey::generate().unwrap().request().unwrap().as_der().to_vec();
        let mut forged = whole.clone();
        *forged.last_mut().unwrap() ^= 1;
        assert!(attempt(whole.clone()).is_ok());
        assert!(matches!(attempt(forged), Err(CertificateError::Unusable { .. })));
        assert!(matches!(attempt(whole[..whole.len() / 2].to_vec()), Err(CertificateError::Unusable { .. })));
        assert!(matches!(attempt(vec![0; 8193]), Err(CertificateError::RequestTooLarge { bytes: 8193, .. })));
    }
}
