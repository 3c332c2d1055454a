//! Who gets a new certificate.

use std::sync::Arc;

use bursar_domain::{cluster, server};
use bursar_net::{Credentials, FRAME_BYTES_MAX, JoinDialer, NodeKey, StoreId, TlsPinnedConnector};
use bursar_protocol::{CertificateCheck, CertificateResponse, InstalledCertificate, ServerRequest, ServerResponse};
use bursar_testing::TIMEOUT;

use crate::{
    admission::add_machine,
    cluster::{Cluster, address_of},
    machine::{Joined, Machine},
};

fn installed(machine: &Machine, joined: &Joined) -> InstalledCertificate {
    let credentials = Credentials::new(&joined.membership.certificate, &joined.membership.ca_certificate, &machine.key);
    InstalledCertificate::of(&credentials.unwrap(), false)
}

/// Sends the check without a certificate. The error is why the connection was refused.
async fn recover(cluster: &Cluster, machine: &Machine, check: &CertificateCheck) -> Result<CertificateResponse, String> {
    let dialer = JoinDialer {
        network: Arc::new(cluster.network.clone()),
        connector: Arc::new(TlsPinnedConnector::new(cluster.clock.clone())),
        store: StoreId(machine.guid.0),
        frame_bytes_max: FRAME_BYTES_MAX,
    };
    let dialled = dialer.dial_pinned(&address_of(1, 4288), cluster.ca.authority.fingerprint(), TIMEOUT).await;
    let mut link = dialled.map_err(|error| error.to_string())?;
    link.writer.send(check).await.unwrap();
    Ok(link.reader.receive().await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn certificate_is_renewed_in_its_last_third() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (machine, joined) = add_machine(&cluster, &first).await;
    // The certificates of this cluster are valid for a year.
    for (days_left, is_due) in [(122, false), (121, true)] {
        let expires_at = cluster.clock.now().plus_ms(days_left * 24 * 3_600_000);
        let installed = InstalledCertificate { expires_at, ..installed(&machine, &joined) };
        let check = CertificateCheck { installed, request: machine.key.request().unwrap() };
        match joined.call(1, ServerRequest::Certificate(Box::new(check))).await {
            ServerResponse::Certificate(CertificateResponse::Renewed(_)) => assert!(is_due),
            ServerResponse::Certificate(CertificateResponse::Current { .. }) => assert!(!is_due),
            other => panic!("{other:?}"),
        }
    }
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn recovery_needs_a_request_and_the_key_of_a_member() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (machine, joined) = add_machine(&cluster, &first).await;
    let check = |key: &NodeKey| CertificateCheck { installed: installed(&machine, &joined), request: key.request().unwrap() };
    let (own, foreign) = (check(&machine.key), check(&NodeKey::generate().unwrap()));
    assert!(recover(&cluster, &machine, &own).await.unwrap_err().contains("renew --server 1"));

    first.administer(cluster::Command::RenewCertificates { machine: None }.into()).await;
    assert!(matches!(recover(&cluster, &machine, &foreign).await, Ok(CertificateResponse::Failed { .. })));
    assert!(matches!(recover(&cluster, &machine, &own).await, Ok(CertificateResponse::Renewed(_))));

    first.administer(server::Command::Remove { server: joined.server }.into()).await;
    assert!(recover(&cluster, &machine, &own).await.unwrap_err().contains("removed_node"));
    first.stop().await;
}
