//! A machine that joins the fleet with the real protocol, and keeps its keys in memory.

use std::{
    future::ready,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bursar::program;
use bursar_domain::{ServerGuid, Timestamp};
use bursar_net::{
    Acceptor, Address, Entropy, Listener, MasterLicenseKey, Network, NodeKey, SelfSignedCertificate, SystemClock, SystemEntropy,
    TcpNetwork, TlsAcceptor, WallClock, answer, frame,
};
use bursar_protocol::{Introduced, JoinRequest, JoinResponse, Membership};
use bursar_wire::{
    ConnectionString, Secret,
    connection_string::{LIFETIME_MS, license_subject},
};
use bytes::Bytes;

/// One port has all three roles, so that a server needs three open files: this one and its two connections.
const PORT: u16 = 4289;
const FRAME_BYTES_MAX: usize = 64 << 10;

pub struct Machine {
    pub guid: ServerGuid,
    pub key: NodeKey,
    pub listener: Box<dyn Listener>,
    certificate: SelfSignedCertificate,
}

impl Machine {
    /// Creates a machine that listens on its own loopback address. Returns it with its connection string.
    pub async fn init(number: usize, license: &MasterLicenseKey) -> (Self, Secret) {
        let address = Address::new(&super::host_of(number), PORT).expect("an address");
        let listener = TcpNetwork.bind(&address).await.expect("its address is its own");
        let name = format!("server-{number}");
        let entropy: &dyn Entropy = &SystemEntropy::new();
        let (guid, key) = (ServerGuid(entropy.array()), NodeKey::generate().expect("a key"));
        let certificate = SelfSignedCertificate::create(&name, &key, Duration::from_millis(LIFETIME_MS), &SystemClock, entropy);
        let (certificate, program, issued_at) = (certificate.expect("a certificate"), program::facts(), now());
        let string = ConnectionString {
            guid,
            name,
            primary_address: address,
            secondary_address: None,
            peer_port: PORT,
            transfer_port: PORT,
            platform: program.platform,
            version: program.version,
            public_key: key.public_key(),
            certificate: certificate.fingerprint(),
            secret: Secret::new(format!("secret-of-{guid}")),
            issued_at,
            expires_at: issued_at.plus_ms(LIFETIME_MS),
            license: license.prove(&license_subject(guid, &key.public_key())),
        };
        let line = string.encode(&key);
        (Self { guid, key, listener, certificate }, line)
    }

    /// Answers one authority node at a time, until one has adopted the machine.
    pub async fn wait_for_adoption(&self) -> Membership {
        let acceptor =
            TlsAcceptor::for_self_signed(&self.certificate, &self.key, Arc::new(SystemClock)).expect("its certificate");
        let (request, mut adopted) = (self.key.request().expect("a certificate request"), OnceLock::new());
        loop {
            let (stream, _) = self.listener.accept().await.expect("a connection");
            // The node retries after a timeout.
            let Ok(secured) = acceptor.accept(stream).await else { continue };
            let (reader, writer) = frame::frames(secured.stream, FRAME_BYTES_MAX);
            let handler = |message: Bytes| {
                let response = match frame::decode::<JoinRequest>(&message).expect("a join request") {
                    JoinRequest::Introduce { .. } => JoinResponse::Introduced(Box::new(Introduced {
                        guid: self.guid,
                        program: program::facts(),
                        now: now(),
                        certificate_request: request.clone(),
                        probed: Vec::new(),
                    })),
                    JoinRequest::Adopt { membership, .. } => {
                        adopted.get_or_init(|| *membership);
                        JoinResponse::Adopted
                    }
                };
                ready(frame::encode(&response).expect("a response can be encoded"))
            };
            // The node closes the connection without ending the TLS session.
            let _ = answer(reader, writer, 1, handler).await;
            if let Some(membership) = adopted.take() {
                return membership;
            }
        }
    }
}

pub fn now() -> Timestamp {
    Timestamp(SystemClock.now_unix_ms())
}
