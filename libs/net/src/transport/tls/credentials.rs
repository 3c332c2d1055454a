//! The credentials of a node and the contents of certificates.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::slice;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

use rcgen::PublicKeyData;

use super::{CertificateError, Fingerprint, NodeKey, PublicKey, SubjectName, VerifiedIdentity, configuration};
use crate::PeerIdentity;
use crate::peers::identity::IDENTITY_SUFFIX;

/// Marks the chain for devices in a certificate file. Other readers of the file skip it.
const DEVICE_LABEL: &str = " DEVICE CERTIFICATE-----";
const LABEL: &str = " CERTIFICATE-----";

/// A node's certificate and key, and the authorities that it trusts.
#[derive(Clone)]
pub struct Credentials {
    certificate: CertificateDer<'static>,
    /// The certificates that the node presents after its own: cross certificates, then authorities, for clients that pin one.
    issuers: Vec<CertificateDer<'static>>,
    /// The trusted authorities: two while one replaces the other, else one.
    pub(super) authorities: Vec<CertificateDer<'static>>,
    /// A second certificate for the same key, and the authority that signed it. Empty if devices get the first one.
    pub(super) for_devices: Vec<CertificateDer<'static>>,
    /// The authority that signed the certificate.
    signer: Fingerprint,
    key: Arc<PrivateKeyDer<'static>>,
    facts: CertificateFacts,
    public_key: PublicKey,
}

impl Credentials {
    /// Reads the certificates of the node and the trusted authorities, both PEM, and checks that the node's certificate is for
    /// `key`. After a rotation of the authority, the node's certificate is followed by its issuers.
    pub fn new(certificate_pem: &str, authorities_pem: &str, key: &NodeKey) -> Result<Self, CertificateError> {
        let mut issuers = certificates_from_pem(certificate_pem)?;
        let certificate = issuers.remove(0);
        let authorities = certificates_from_pem(authorities_pem)?;
        let facts = CertificateFacts::from_der(&certificate)?;
        if parse(&certificate)?.public_key().raw != key.pair.subject_public_key_info() {
            return Err(CertificateError::ForeignKey);
        }
        if issuers.is_empty() {
            issuers.clone_from(&authorities);
        }
        // From the end, because an authority comes after the cross certificate for its key.
        let signer = issuers.iter().rev().find(|issuer| {
            configuration::verify_signature(&certificate, &[], slice::from_ref(*issuer), facts.not_before_unix_s).is_ok()
        });
        let signer = Fingerprint::of(signer.unwrap_or(&authorities[0]));
        let for_devices = match certificate_pem.find(&format!("-----BEGIN{DEVICE_LABEL}")) {
            Some(start) => certificates_from_pem(&certificate_pem[start..].replace(DEVICE_LABEL, LABEL))?,
            None => Vec::new(),
        };
        let public_key = key.public_key();
        Ok(Self { certificate, issuers, authorities, for_devices, signer, key: Arc::new(key.to_der()), facts, public_key })
    }

    /// The end of a certificate file that has a second certificate for devices. Both arguments are PEM.
    pub fn section_for_devices(certificate: &str, authority: &str) -> String {
        [certificate, authority].concat().replace(LABEL, DEVICE_LABEL)
    }

    /// The fingerprint of the authority that devices must trust.
    pub fn authority_for_devices(&self) -> Fingerprint {
        self.for_devices.last().map_or(self.signer, Fingerprint::of)
    }

    /// Checks that a trusted authority signed the certificate, directly or through cross certificates; otherwise every peer would
    /// refuse it. The expiry is left to the peers.
    pub fn verify(&self) -> Result<(), CertificateError> {
        if let Some(unknown) = self.authorities.iter().find(|authority| !self.issuers.contains(authority)) {
            let reason = format!("authority {} is not among its issuers", Fingerprint::of(unknown));
            return Err(CertificateError::ForeignAuthority { reason });
        }
        configuration::verify_signature(&self.certificate, &self.issuers, &self.authorities, self.facts.not_before_unix_s)
    }

    pub fn facts(&self) -> &CertificateFacts {
        &self.facts
    }

    /// The identity and key that peers read from the node's certificate.
    pub fn attested(&self) -> VerifiedIdentity {
        VerifiedIdentity { identity: self.facts.identity.clone(), public_key: self.public_key.clone() }
    }

    /// The fingerprint of the authority that signed the certificate.
    pub fn authority_fingerprint(&self) -> Fingerprint {
        self.signer
    }

    /// The fingerprints of the trusted authorities.
    pub fn trusted(&self) -> Vec<Fingerprint> {
        self.authorities.iter().map(Fingerprint::of).collect()
    }

    /// The fingerprints of the certificates that the node presents after its own. A peer that trusts or pins one of them accepts
    /// the node. There are several only after a rotation of the authority.
    pub fn issuers(&self) -> Vec<Fingerprint> {
        self.issuers.iter().map(Fingerprint::of).collect()
    }

    /// Whether `authority_pem` is the certificate of the authority that signed the certificate, or of one that it has replaced.
    pub fn descends_from(&self, authority_pem: &str) -> Result<bool, CertificateError> {
        Ok(self.issuers.contains(&certificate_from_pem(authority_pem)?))
    }

    /// The certificates that peers may present after their own, as far as this node knows them.
    pub(super) fn known_issuers(&self) -> Vec<CertificateDer<'static>> {
        self.issuers.clone()
    }

    pub(super) fn chain(&self) -> Vec<CertificateDer<'static>> {
        [&self.certificate].into_iter().chain(&self.issuers).cloned().collect()
    }

    pub(super) fn chain_for_devices(&self) -> Vec<CertificateDer<'static>> {
        if self.for_devices.is_empty() { self.chain() } else { self.for_devices.clone() }
    }

    pub(super) fn key(&self) -> PrivateKeyDer<'static> {
        self.key.clone_key()
    }
}

/// Contents of an authority's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthorityFacts {
    pub fingerprint: Fingerprint,
    /// End of the validity as a Unix timestamp in seconds.
    pub not_after_unix_s: u64,
}

impl AuthorityFacts {
    /// Reads the first certificate in `pem` without verifying its signature.
    pub fn from_pem(pem: &str) -> Result<Self, CertificateError> {
        let certificate = certificate_from_pem(pem)?;
        let not_after_unix_s = *CertificateFacts::validity_of(&certificate)?.end();
        Ok(Self { fingerprint: Fingerprint::of(&certificate), not_after_unix_s })
    }
}

/// Contents of a node's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFacts {
    pub identity: PeerIdentity,
    /// All subject alternative names.
    pub names: Vec<SubjectName>,
    /// Start of the validity as a Unix timestamp in seconds.
    pub not_before_unix_s: i64,
    /// End of the validity as a Unix timestamp in seconds.
    pub not_after_unix_s: i64,
}

impl CertificateFacts {
    /// Reads a node's certificate from PEM without verifying its signature.
    pub fn from_pem(pem: &str) -> Result<Self, CertificateError> {
        Self::from_der(&certificate_from_pem(pem)?)
    }

    /// Reads a node's certificate from DER without verifying its signature.
    pub(super) fn from_der(der: &CertificateDer<'_>) -> Result<Self, CertificateError> {
        let certificate = parse(der)?;
        Ok(Self {
            identity: identity_of(&certificate)?,
            names: general_names(&certificate)?.iter().filter_map(subject_name).collect(),
            not_before_unix_s: certificate.validity().not_before.timestamp(),
            not_after_unix_s: certificate.validity().not_after.timestamp(),
        })
    }

    /// The validity of any certificate, as Unix timestamps in seconds.
    pub(super) fn validity_of(der: &CertificateDer<'_>) -> Result<RangeInclusive<u64>, CertificateError> {
        let certificate = parse(der)?;
        let [from, until] = [certificate.validity().not_before, certificate.validity().not_after]
            .map(|time| u64::try_from(time.timestamp()).map_err(|_negative| CertificateError::TimeRange));
        Ok(from?..=until?)
    }

    /// The identity and key in a certificate that TLS has verified.
    pub(super) fn verified_identity(der: &CertificateDer<'_>) -> Result<VerifiedIdentity, CertificateError> {
        let certificate = parse(der)?;
        let public_key = PublicKey::from_der(certificate.public_key().raw)?;
        Ok(VerifiedIdentity { identity: identity_of(&certificate)?, public_key })
    }
}

pub(super) fn certificate_from_pem(pem: &str) -> Result<CertificateDer<'static>, CertificateError> {
    CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|error| CertificateError::unusable("read a certificate", error))
}

/// All certificates in `pem`, at least one.
pub(super) fn certificates_from_pem(pem: &str) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let mut certificates = vec![certificate_from_pem(pem)?];
    for further in CertificateDer::pem_slice_iter(pem.as_bytes()).skip(1) {
        certificates.push(further.map_err(|error| CertificateError::unusable("read a certificate", error))?);
    }
    Ok(certificates)
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    let (_, certificate) =
        X509Certificate::from_der(der).map_err(|error| CertificateError::unusable("read a certificate", error))?;
    Ok(certificate)
}

fn general_names<'c>(certificate: &'c X509Certificate<'_>) -> Result<&'c [GeneralName<'c>], CertificateError> {
    let extension = certificate
        .subject_alternative_name()
        .map_err(|error| CertificateError::unusable("read the names of a certificate", error))?;
    Ok(extension.map(|extension| extension.value.general_names.as_slice()).unwrap_or_default())
}

fn subject_name(name: &GeneralName<'_>) -> Option<SubjectName> {
    match name {
        GeneralName::DNSName(name) => Some(SubjectName::Dns((*name).to_owned())),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok().map(SubjectName::Ip)
        }
        _ => None,
    }
}

/// The only node identity in the certificate. With two, the holder could choose between them.
fn identity_of(certificate: &X509Certificate<'_>) -> Result<PeerIdentity, CertificateError> {
    let names = general_names(certificate)?;
    let identities: Vec<&str> = names
        .iter()
        .filter_map(|name| match name {
            GeneralName::DNSName(name) if name.ends_with(IDENTITY_SUFFIX) => Some(*name),
            _ => None,
        })
        .collect();
    match identities.as_slice() {
        [identity] => Ok(identity.parse()?),
        _ => Err(CertificateError::IdentityCount { count: identities.len() }),
    }
}
