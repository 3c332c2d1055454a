//! What a device knows of its repository, and one request to it.

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bursar_wire::repositories::IssuedCredential;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, HOST};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;

use crate::checks::secrets::Secrets;
use crate::system::fleet::ClientFactory;
use crate::workload::OFFSITE;

#[derive(Clone, Debug)]
pub(crate) struct Credential {
    pub(super) id: u32,
    destination: u64,
    path: String,
    authorization: String,
    pub(super) ca_certificates: String,
    /// Whether another copy has become its home.
    pub(super) is_fenced: bool,
    /// Whether the home has accepted it. Clones share that.
    has_worked: Arc<AtomicBool>,
}

impl Credential {
    /// Registers the secret, so that a leak is noticed.
    pub(crate) fn of(issued: &IssuedCredential, secrets: &Secrets) -> Self {
        let url = issued.repository_url.expose().strip_prefix("rest:https://").and_then(|url| url.split_once('@'));
        let (user_and_secret, location) = url.expect("the URL has a credential");
        let (_, secret) = user_and_secret.split_once(':').expect("the URL has a secret");
        secrets.text(format_args!("a credential for archive {}", issued.archive.id), secret, &[]);
        Self {
            id: issued.credential.id,
            destination: issued.archive.destination,
            path: location[location.find('/').expect("the URL has a path")..].to_owned(),
            authorization: format!("Basic {}", STANDARD.encode(user_and_secret)),
            ca_certificates: issued.ca_certificates.clone(),
            is_fenced: false,
            has_worked: Arc::default(),
        }
    }

    pub(super) fn has_worked(&self) -> bool {
        self.has_worked.load(Ordering::Relaxed)
    }

    pub(super) fn note_success(&self) {
        self.has_worked.store(true, Ordering::Relaxed);
    }

    pub(crate) fn request(&self, method: Method, path: &str, body: Bytes) -> Request<Full<Bytes>> {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.path));
        let request = request.header(HOST, "backup").header(AUTHORIZATION, &self.authorization);
        request.body(Full::new(body)).expect("a valid request")
    }

    /// Sends a request to the first server of the destination that takes a connection. `None` if that breaks.
    pub(crate) async fn send(
        &self,
        clients: &ClientFactory,
        first_server: usize,
        request: Request<Full<Bytes>>,
    ) -> Option<Response<Bytes>> {
        let stream = if self.destination == OFFSITE {
            clients.connect_to_offsite_server(first_server, &self.ca_certificates).await?
        } else {
            clients.connect_to_any_server(first_server, &self.ca_certificates).await?
        };
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
        let mut response = pin!(async {
            let (head, body) = sender.send_request(request).await.ok()?.into_parts();
            Some(Response::from_parts(head, body.collect().await.ok()?.to_bytes()))
        });
        tokio::select! {
            biased;
            response = &mut response => response,
            _ = connection => response.await,
        }
    }
}

/// Without its secret.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "credential {} for {}", self.id, self.path)
    }
}
