//! Certificates after rotations of the authority, and their replacement while they are in use.

use std::sync::Arc;
use std::time::Duration;

use bursar_net::{
    Acceptor, ActiveCredentials, BoxedStream, CertificateAuthority, Connector, Credentials, Member, PeerIdentity,
    PinnedConnector, SystemClock, SystemEntropy, TlsTransport,
};

use crate::support::Cluster;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// The authorities of a cluster, oldest first. Each has replaced the one before.
struct Authorities(Vec<Cluster>);

impl Authorities {
    fn new(count: usize) -> Self {
        Self((0..count).map(|_| Cluster::new("c1")).collect())
    }

    fn authority(&self, number: usize) -> &CertificateAuthority {
        &self.0[number].authority
    }

    /// The credentials of node 1, with a certificate from `signer`.
    fn credentials(&self, signer: usize, trusted: &[usize]) -> Credentials {
        let (key, issued) = self.0[signer].certify(&SystemClock, 1);
        let mut chain = issued.pem;
        for number in (0..signer).rev() {
            let cross = self.authority(number).cross_sign(self.authority(number + 1), YEAR, &SystemClock, &SystemEntropy::new());
            chain.push_str(&cross.unwrap());
        }
        chain.extend((0..=signer).rev().map(|number| self.authority(number).certificate_pem()));
        let trusted: String = trusted.iter().map(|number| self.authority(*number).certificate_pem()).collect();
        Credentials::new(&chain, &trusted, &key).unwrap()
    }

    fn active(&self, signer: usize, trusted: &[usize]) -> ActiveCredentials {
        ActiveCredentials::new(Arc::new(TlsTransport::new(Arc::new(SystemClock))), self.credentials(signer, trusted)).unwrap()
    }

    /// Whether both sides accept the handshake.
    async fn connects(&self, connector: &dyn Connector, acceptor: &dyn Acceptor) -> bool {
        let peer = PeerIdentity { member: Member::authority(1), cluster: self.0[0].id.clone() };
        let (here, there) = streams();
        let (connected, accepted) = tokio::join!(connector.connect(here, &peer), acceptor.accept(there));
        connected.is_ok() && accepted.is_ok()
    }
}

fn streams() -> (BoxedStream, BoxedStream) {
    let (here, there) = tokio::io::duplex(64 * 1024);
    (Box::new(here), Box::new(there))
}

#[tokio::test]
async fn former_authority_works_until_it_is_retired() {
    let authorities = Authorities::new(2);
    let (behind, renewed) = (authorities.active(0, &[0]), authorities.active(1, &[1, 0]));
    let (connector, acceptor) = (behind.connector(), renewed.member_acceptor());
    assert!(authorities.connects(&*connector, &*acceptor).await);
    assert!(authorities.connects(&renewed, &*behind.member_acceptor()).await);

    renewed.replace(authorities.credentials(1, &[1])).unwrap();
    assert!(!authorities.connects(&*connector, &*acceptor).await);
    assert!(!authorities.connects(&renewed, &*behind.member_acceptor()).await);

    behind.replace(authorities.credentials(1, &[1])).unwrap();
    assert!(authorities.connects(&*connector, &*acceptor).await);
}

#[tokio::test]
async fn every_former_authority_can_be_pinned() {
    let authorities = Authorities::new(4);
    let node = authorities.active(3, &[3]);
    let connector: Arc<dyn PinnedConnector> = node.pinned_connector();
    let acceptor = node.member_acceptor();
    for number in 0..4 {
        let (here, there) = streams();
        let pin = authorities.authority(number).fingerprint();
        let (connected, accepted) = tokio::join!(connector.connect_pinned(here, pin), acceptor.accept(there));
        assert!(connected.is_ok() && accepted.is_ok(), "authority {number}");
    }
}

/// A crash after the certificate was stored leaves the former file of trusted authorities.
#[test]
fn new_certificate_matches_the_former_trust() {
    let authorities = Authorities::new(3);
    let credentials = authorities.credentials(2, &[0]);
    credentials.verify().unwrap();
    assert_eq!(credentials.authority_fingerprint(), authorities.authority(2).fingerprint());
    assert!(authorities.credentials(0, &[1]).verify().is_err());
}
