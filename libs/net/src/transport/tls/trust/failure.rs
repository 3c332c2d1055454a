//! Why a handshake has failed, in plain words.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum HandshakeFailure {
    #[error("the server does not use TLS on this port: {remedy}")]
    Plaintext { remedy: &'static str },
    #[error("the server's certificate is not signed by a trusted certificate authority")]
    UnknownIssuer,
    #[error("the server's certificate has expired: renew it, or check the clock of this machine")]
    Expired,
    #[error("the server's certificate is not valid yet: check the clocks of both machines")]
    NotValidYet,
    #[error("the server's certificate is not valid for {host}: {names}")]
    OtherName { host: String, names: String },
    #[error("the server's certificate has the obsolete format X.509 v1: issue one with a subject alternative name")]
    ObsoleteFormat,
    #[error("the server has no protocol version or cipher in common with this program: enable TLS 1.2 or 1.3 with ECDHE there")]
    Incompatible,
    #[error("the server demands a client certificate, which is not supported")]
    ClientCertificate,
}

impl HandshakeFailure {
    pub(super) fn of(error: &Error, host: &str, plaintext_remedy: &'static str) -> Option<Self> {
        Some(match error {
            Error::InvalidMessage(InvalidMessage::InvalidContentType) => Self::Plaintext { remedy: plaintext_remedy },
            Error::InvalidCertificate(error) => Self::of_certificate(error, host)?,
            Error::PeerIncompatible(_)
            | Error::AlertReceived(AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure) => Self::Incompatible,
            Error::AlertReceived(AlertDescription::CertificateRequired) => Self::ClientCertificate,
            _ => return None,
        })
    }

    fn of_certificate(error: &CertificateError, host: &str) -> Option<Self> {
        Some(match error {
            CertificateError::UnknownIssuer => Self::UnknownIssuer,
            // A trusted authority has the issuer's name, but another key.
            CertificateError::BadSignature | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                Self::UnknownIssuer
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => Self::Expired,
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => Self::NotValidYet,
            CertificateError::NotValidForNameContext { presented, .. } => {
                Self::OtherName { host: host.to_owned(), names: alternative_names(presented) }
            }
            // The library has no types for these causes.
            CertificateError::Other(cause) if cause.to_string() == "CaUsedAsEndEntity" => Self::UnknownIssuer,
            CertificateError::Other(cause) if cause.to_string() == "UnsupportedCertVersion" => Self::ObsoleteFormat,
            _ => return None,
        })
    }
}

/// `presented` has entries such as `DnsName("a.example")`.
fn alternative_names(presented: &[String]) -> String {
    let names = presented.iter().filter_map(|name| name.split_once('(')).map(|(_, name)| name.trim_matches(['"', ')']));
    match names.take(5).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => "it has no subject alternative name".to_owned(),
        names => format!("use one of its names, {names}"),
    }
}
