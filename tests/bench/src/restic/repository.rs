//! The address of a repository, and the part of restic's REST protocol that the benchmark speaks itself.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use hyper::{Method, StatusCode, header::ACCEPT};
use ring::digest::{SHA256, digest};
use serde::de::IgnoredAny;
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore,
        pki_types::{CertificateDer, pem::PemObject},
    },
};

use crate::{
    http::Client,
    system::{TIMEOUT, dial, until_ok, within},
};

/// Longer than a storage server holds a request, so that its refusal is reported.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(150);

/// A repository on a server with TLS.
pub struct Repository {
    /// `user:password`.
    credential: String,
    /// `host:port`, with an IP address as the host.
    pub address: String,
    /// Without the first slash; empty, or with a slash at its end.
    path: String,
    /// The file with the certificate authorities of the server.
    pub ca_file: PathBuf,
}

impl Repository {
    /// Parses a value of `RESTIC_REPOSITORY`.
    pub fn parse(url: &str, ca_file: &Path) -> Option<Self> {
        let (credential, rest) = url.strip_prefix("rest:https://")?.split_once('@')?;
        let (address, path) = rest.split_once('/')?;
        Some(Self { credential: credential.into(), address: address.into(), path: path.into(), ca_file: ca_file.into() })
    }

    /// The value for `RESTIC_REPOSITORY`.
    pub fn url(&self) -> String {
        format!("rest:https://{}@{}/{}", self.credential, self.address, self.path)
    }

    /// Opens a connection. Waits for a server that is still starting.
    pub async fn connect(&self) -> Result<Connection> {
        let mut roots = RootCertStore::empty();
        let certificates = CertificateDer::pem_file_iter(&self.ca_file);
        for certificate in certificates.with_context(|| format!("cannot read {}", self.ca_file.display()))? {
            roots.add(certificate?)?;
        }
        #[expect(deprecated, reason = "ring is the provider of the product")]
        let provider = tokio_rustls::rustls::crypto::ring::default_provider();
        let config = ClientConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions()?;
        let tls = TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth()));
        let host = self.address.parse::<SocketAddr>().with_context(|| format!("{} has no IP address", self.address))?.ip();
        let handshake = async || Ok(tls.connect(host.into(), dial(&self.address).await?).await?);
        let stream = until_ok(&format!("{} accepts a connection", self.address), TIMEOUT, handshake).await?;
        let authorization = format!("Basic {}", STANDARD.encode(&self.credential));
        let client = Client::over(stream, &self.address, &authorization, (ACCEPT, "application/vnd.x.restic.rest.v2")).await?;
        Ok(Connection { client, root: format!("/{}", self.path) })
    }
}

/// One connection to a repository.
pub struct Connection {
    client: Client,
    root: String,
}

/// The response to a listing.
pub struct Listed {
    pub objects: usize,
    /// When its last byte arrived.
    pub received: Instant,
}

impl Connection {
    /// Creates the repository, without its `config`.
    pub async fn create(&mut self) -> Result<()> {
        self.send(Method::POST, "?create=true", Bytes::new()).await.map(drop)
    }

    /// Uploads the `config`.
    pub async fn put_config(&mut self, contents: Bytes) -> Result<()> {
        self.send(Method::POST, "config", contents).await.map(drop)
    }

    /// Uploads an object of a type, such as `data`.
    pub async fn put(&mut self, kind: &str, contents: Bytes) -> Result<()> {
        self.send(Method::POST, &format!("{kind}/{}", object_name(&contents)), contents).await.map(drop)
    }

    /// Lists the objects of a type.
    pub async fn list(&mut self, kind: &str) -> Result<Listed> {
        let body = self.send(Method::GET, &format!("{kind}/"), Bytes::new()).await?;
        let received = Instant::now();
        let entries: Vec<IgnoredAny> = serde_json::from_slice(&body).with_context(|| format!("cannot parse {kind}/"))?;
        Ok(Listed { objects: entries.len(), received })
    }

    async fn send(&mut self, method: Method, name: &str, body: Bytes) -> Result<Bytes> {
        let path = format!("{}{name}", self.root);
        let response = within(REQUEST_TIMEOUT, self.client.send(method.clone(), &path, body)).await;
        let response = response.and_then(|response| response.expect(StatusCode::OK));
        Ok(response.with_context(|| format!("{method} {path} failed"))?.body)
    }
}

fn object_name(contents: &[u8]) -> String {
    digest(&SHA256, contents).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_address_keeps_the_path_and_the_credential() {
        let parse = |url| Repository::parse(url, Path::new("ca.crt"));
        let mut repository = parse("rest:https://credential-1:secret@127.0.0.1:1/restic/name/").unwrap();
        repository.address = "127.0.0.1:2".into();
        assert_eq!(repository.url(), "rest:https://credential-1:secret@127.0.0.1:2/restic/name/");
        assert!(parse("rest:http://user:secret@127.0.0.1:1/").is_none());
    }

    #[test]
    fn object_is_named_by_its_sha_256() {
        assert_eq!(object_name(b"abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }
}
