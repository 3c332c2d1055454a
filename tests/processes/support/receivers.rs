//! A mail server and a webhook receiver on loopback.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
    time::Duration,
};

use bursar_net::{
    CertificateAuthority, ClusterId, LeafProfile, Member, NodeKey, PeerIdentity, Role, SubjectName, SystemClock, SystemEntropy,
};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use super::{free_addresses, program::Background, until, write_private};

/// aiosmtpd with STARTTLS and TLS. Its folder has `ca.crt`, and the `password` of the user `bursar`.
pub struct MailServer {
    /// The interpreter that has the package.
    pub python: PathBuf,
    pub starttls_port: String,
    pub tls_port: String,
    folder: PathBuf,
    process: Option<Background>,
}

/// A mail as the server has parsed it.
#[derive(Clone, Debug, Deserialize)]
pub struct ReceivedMail {
    pub recipients: Vec<String>,
    pub id: String,
    pub subject: String,
    pub text: String,
    pub html: String,
}

impl MailServer {
    /// Creates the folder `mail` in `parent`, and installs the package if it is missing.
    pub fn create(parent: &Path) -> Self {
        let python = super::installed("contract").join("bin/python");
        let folder = parent.join("mail");
        fs::create_dir(&folder).expect("a directory");
        write_certificates(&folder);
        write_private(&folder.join("password"), "correct horse\n");
        let [starttls_port, tls_port, _] = free_addresses(parent).map(|address| address.replace("127.0.0.1:", ""));
        Self { python, starttls_port, tls_port, folder, process: None }
    }

    pub async fn start(&mut self) {
        let mut command = Command::new(&self.python);
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/support/mail_server.py"));
        command.arg(&self.folder).args([&self.starttls_port, &self.tls_port]);
        let process = self.process.insert(Background::start_with_empty_log(&mut command, &self.folder.join("log")));
        until("the mail server listens", async || {
            process.expect_running();
            process.messages().contains("listening").then_some(())
        })
        .await;
    }

    pub fn kill(&mut self) {
        self.process = None;
    }

    /// All mails so far whose subject contains `subject`.
    pub fn mails(&self, subject: &str) -> Vec<ReceivedMail> {
        let lines = fs::read_to_string(self.folder.join("messages")).unwrap_or_default();
        let complete = lines.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        let mails = complete.map(|line| serde_json::from_str::<ReceivedMail>(line).expect("a line of JSON"));
        mails.filter(|mail| mail.subject.contains(subject)).collect()
    }
}

/// Writes a new certificate authority, and a certificate for 127.0.0.1 with its key.
fn write_certificates(folder: &Path) {
    let (cluster, lifetime) = (ClusterId::new("mail").expect("an id"), Duration::from_secs(24 * 3_600));
    let authority = CertificateAuthority::create(&cluster, lifetime, &SystemClock, &SystemEntropy::new()).expect("an authority");
    let key = NodeKey::generate().expect("a key");
    let identity = PeerIdentity { member: Member { role: Role::Authority, id: 1 }, cluster };
    let profile = LeafProfile { identity, further_names: vec![SubjectName::from_host("127.0.0.1")], lifetime };
    let issued = authority.issue(&key.request().expect("a request"), &profile, &SystemClock, &SystemEntropy::new());
    write_private(&folder.join("ca.crt"), authority.certificate_pem());
    write_private(&folder.join("server.crt"), &issued.expect("a certificate").pem);
    write_private(&folder.join("server.key"), &key.to_pem());
}

/// Receives webhooks until the test ends.
#[derive(Default)]
pub struct WebhookReceiver {
    requests: Mutex<Vec<ReceivedWebhook>>,
    withheld: Mutex<Option<&'static str>>,
}

#[derive(Clone, Debug, Serialize)]
pub struct ReceivedWebhook {
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

impl WebhookReceiver {
    /// Returns the receiver and its address.
    pub async fn start() -> (Arc<Self>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let receiver = Arc::new(Self::default());
        let serving = Arc::clone(&receiver);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&serving).serve(stream));
            }
        });
        (receiver, address)
    }

    /// Accepts the next request whose body contains `text`, but never answers it.
    pub fn withhold_answer(&self, text: &'static str) {
        *self.withheld.lock().expect("no panic") = Some(text);
    }

    /// All requests so far whose body contains `text`.
    pub fn requests(&self, text: &str) -> Vec<ReceivedWebhook> {
        self.requests.lock().expect("no panic").iter().filter(|request| request.body.contains(text)).cloned().collect()
    }

    /// Returns `None` if the connection has failed.
    async fn serve(self: Arc<Self>, stream: TcpStream) -> Option<()> {
        let mut lines = BufReader::new(stream).lines();
        let _request_line = lines.next_line().await.ok()??;
        let mut headers = BTreeMap::new();
        loop {
            let line = lines.next_line().await.ok()??;
            let Some((name, value)) = line.split_once(": ") else { break };
            headers.insert(name.to_ascii_lowercase(), value.to_owned());
        }
        let (mut stream, mut body) = (lines.into_inner(), vec![0; headers.get("content-length")?.parse().ok()?]);
        stream.read_exact(&mut body).await.ok()?;
        let body = String::from_utf8(body).ok()?;
        let is_withheld = self.withheld.lock().expect("no panic").take_if(|text| body.contains(*text)).is_some();
        self.requests.lock().expect("no panic").push(ReceivedWebhook { headers, body });
        if is_withheld {
            // Until the sender closes the connection.
            return stream.read_u8().await.ok().map(drop);
        }
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.ok()
    }
}
