//! Specimens of certificates.

use bursar_domain::cluster::{
    certificates::{Certificate, Certificates, Expiring, FormerCa, Urgency},
    device_ca::RequiredCa,
    keys::{Envelope, NewKey, Recipient},
    own_certificates::OwnCertificate,
};

use super::*;

pub(super) const EXPIRING: Expiring = Expiring { machines: Some(Urgency::Imminent), ca: Some(Urgency::Soon), own: None };
pub(super) const RECORDED: Certificate = Certificate { ca: 2, expires_at: LATER, renewal_requested: true };

pub(super) fn status() -> Certificates {
    let former = vec![FormerCa { certificate: CERTIFICATE.into(), cross_certificate: CERTIFICATE.into() }];
    Certificates {
        rotations: 1,
        ca_expires_at: Some(LATER),
        former,
        overlap_since: Some(NOW),
        expiring: EXPIRING,
        ..Certificates::default()
    }
}

pub(super) fn rotate() -> cluster::Command {
    let (ca_certificate, cross_certificate) = (CERTIFICATE.into(), CERTIFICATE.into());
    cluster::Command::RotateCa {
        replaces: 1,
        ca_certificate,
        cross_certificate,
        sealed_ca_key: vec![0xfe; 300],
        expires_at: LATER,
    }
}

pub(super) fn rotated() -> cluster::Event {
    let (ca_certificate, cross_certificate) = (CERTIFICATE.into(), CERTIFICATE.into());
    cluster::Event::CaRotated { ca_certificate, cross_certificate, sealed_ca_key: vec![0xfe; 300], expires_at: LATER }
}

pub(super) const RECIPIENT: Recipient = Recipient([0x3c; 32]);

pub(super) fn new_key() -> NewKey {
    NewKey { envelopes: vec![Envelope { recipient: RECIPIENT, sealed: vec![0xfe; 40] }], ticket_key: super::archives::KEY }
}

pub(super) const REQUIRED_CA: RequiredCa =
    RequiredCa { number: 2, fingerprint: Hash([5; 32]), lost_successor: Some(Hash([6; 32])) };

pub(super) fn own() -> OwnCertificate {
    OwnCertificate { hosts: vec!["*.backup.example".into()], issuer: Hash([7; 32]), expires_at: LATER }
}
