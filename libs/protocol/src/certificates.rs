//! Renewal of a storage server's certificate. Used from [`bursar_domain::Level::FIFTH`] on.

use bursar_domain::{Hash, Timestamp, cluster::own_certificates::OwnCertificate};
use bursar_net::{CertificateRequest, Credentials, Fingerprint, HostFacts};
use serde::{Deserialize, Serialize};

/// A storage server asks whether it needs a new certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateCheck {
    pub installed: InstalledCertificate,
    /// The request to certify the server's key, in case a certificate is due.
    pub request: CertificateRequest,
}

/// The certificate that a machine uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InstalledCertificate {
    /// The certificate authority that signed it.
    pub signer: Fingerprint,
    /// The certificate authorities that the machine trusts.
    pub trusted: Vec<Fingerprint>,
    pub valid_from: Timestamp,
    pub expires_at: Timestamp,
    /// Whether it was installed after the last completed check. It then fulfils an administrator's request for a renewal.
    pub is_new: bool,
    /// The host names and IP addresses in it. Storage servers send them from [`bursar_domain::Level::SIXTH`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<Vec<String>>,
}

impl InstalledCertificate {
    pub fn of(credentials: &Credentials, is_new: bool) -> Self {
        let timestamp = |unix_s: i64| Timestamp(u64::try_from(unix_s).unwrap_or_default().saturating_mul(1_000));
        Self {
            signer: credentials.authority_fingerprint(),
            trusted: credentials.trusted(),
            valid_from: timestamp(credentials.facts().not_before_unix_s),
            expires_at: timestamp(credentials.facts().not_after_unix_s),
            is_new,
            hosts: None,
        }
    }
}

/// What a machine reports of the operator's own certificate.
#[doc(hidden)]
pub fn own_certificate(facts: &HostFacts) -> OwnCertificate {
    OwnCertificate::new(&facts.hosts, Hash::of(&facts.issuer), Timestamp(facts.not_after_unix_ms))
}

/// The response to a [`CertificateCheck`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum CertificateResponse {
    /// The certificate stays, and the ledger has it.
    Current {
        /// The time until the next check, in milliseconds.
        again_ms: u64,
    },
    /// The server must install the files, and check again.
    Renewed(CertificateFiles),
    /// The server should retry later.
    Failed { detail: String },
}

/// The contents of a machine's certificate files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateFiles {
    /// The machine's certificate, followed by its issuers, PEM.
    pub certificate: String,
    /// The certificates of the trusted certificate authorities, PEM.
    pub ca_certificate: String,
}
