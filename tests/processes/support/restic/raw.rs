//! Single requests of restic's protocol, for the orders and interruptions that restic cannot be made to produce.

use std::{fs, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_net::{BoxedStream, Network, SystemClock, TcpNetwork, TlsTransport, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Laptop;
use crate::support::{shell::Shell, until, within_timeout};

pub struct Raw {
    shell: Shell,
    address: String,
    path: String,
    authorization: String,
    ca_certificates: String,
    pub user_agent: &'static str,
}

/// A request on a connection of its own.
pub struct Request(pub BoxedStream);

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Laptop {
    pub fn raw(&self, credential: &str) -> Raw {
        let url =
            self.shell.output_of(&format!(". {credential}/restic.env && printf %s \"${{RESTIC_REPOSITORY#rest:https://}}\""));
        let (user_and_secret, location) = url.split_once('@').expect("a credential");
        let (address, path) = location.split_once('/').expect("a path");
        Raw {
            shell: Shell::in_folder(self.vault.fleet.folder()),
            address: address.into(),
            path: path.into(),
            authorization: STANDARD.encode(user_and_secret),
            ca_certificates: fs::read_to_string(self.path("laptop/ca.crt")).expect("the certificates"),
            user_agent: "test",
        }
    }
}

impl Raw {
    /// The path of an object with these contents.
    pub fn path_of(&self, kind: &str, contents: &str) -> String {
        format!("{kind}/{}", &self.shell.output_of(&format!("printf %s '{contents}' | sha256sum"))[..64])
    }

    /// Sends the head of a request, as soon as the server listens. HTTP/1.0 has no chunks, and closes the connection.
    pub async fn begin(&self, method: &str, path: &str, bytes: usize) -> Request {
        let address = self.address.parse().expect("an address");
        let connector = TlsTransport::new(Arc::new(SystemClock)).connect_as_device(&self.ca_certificates).expect("a CA");
        let connect = async || connector.connect_to_any(TcpNetwork.connect(&address).await.ok()?).await.ok();
        let (stream, _) = until("the server listens", connect).await;
        let Self { path: repository, authorization, user_agent, .. } = self;
        let mut request = Request(stream);
        let headers = format!("Authorization: Basic {authorization}\r\nUser-Agent: {user_agent}\r\nContent-Length: {bytes}");
        request.write(&format!("{method} /{repository}{path} HTTP/1.0\r\n{headers}\r\n\r\n")).await;
        request
    }

    pub async fn send(&self, method: &str, path: &str, body: &str) -> Response {
        let mut request = self.begin(method, path, body.len()).await;
        request.write(body).await;
        request.response().await
    }

    /// Returns the path of the object, and the status.
    pub async fn put(&self, kind: &str, contents: &str) -> (String, u16) {
        let path = self.path_of(kind, contents);
        let status = self.send("POST", &path, contents).await.status;
        (path, status)
    }

    pub async fn list(&self, kind: &str) -> Vec<String> {
        self.send("GET", &format!("{kind}/"), "").await.paths(kind)
    }
}

impl Request {
    pub async fn write(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.expect("the request is sent");
        self.0.flush().await.expect("the request is sent");
    }

    /// All that the server sends until it closes the connection.
    pub async fn rest(mut self) -> String {
        let mut received = Vec::new();
        let _closed_with_or_without_notice = within_timeout("the end of the response", self.0.read_to_end(&mut received)).await;
        String::from_utf8_lossy(&received).into_owned()
    }

    pub async fn response(self) -> Response {
        let text = self.rest().await;
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("a response: {text:?}"));
        Response { status: head[9..12].parse().expect("a status"), head: head.into(), body: body.into() }
    }
}

impl Response {
    /// The objects in a listing, sorted.
    pub fn paths(&self, kind: &str) -> Vec<String> {
        assert_eq!(self.status, 200, "{self:?}");
        let mut names: Vec<String> = serde_json::from_str(&self.body).expect("a listing");
        names.sort();
        names.into_iter().map(|name| format!("{kind}/{name}")).collect()
    }
}
