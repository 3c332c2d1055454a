//! The archive, reached with the REST protocol of restic.

use std::{
    collections::BTreeSet,
    io,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::Hash;
use bursar_net::{Address, Network, SystemClock, TcpNetwork, Trust};
use bursar_protocol::{ObjectKey, ObjectKind};
use bursar_wire::repositories::IssuedCredential;
use bytes::Bytes;
use futures_util::stream;
use http_body_util::{BodyExt, Empty, Limited, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Method, Request, StatusCode,
    body::Frame,
    client::conn::http1::{self, SendRequest},
    header::{AUTHORIZATION, CONTENT_LENGTH, HOST},
};
use hyper_util::rt::TokioIo;
use tokio::{
    fs::File,
    io::AsyncReadExt,
    time::{Instant, sleep, timeout},
};

use super::{REPEAT, source::SourceFile};
use crate::failure::{Exit, Failure};

/// How long a request is repeated while the server is unavailable, as during a restart or a move.
const RETRY_DURATION: Duration = Duration::from_secs(300);
/// How long the first connection is tried. Its failure is rather a wrong address than a restart.
const FIRST_RETRY_DURATION: Duration = Duration::from_secs(10);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// A server holds a request for up to two minutes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(180);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// An upload gets the time that it needs at this rate.
const SLOWEST_BYTES_PER_SECOND: u64 = 16 << 10;
/// Enough for the listing of an archive at its limit of objects.
const RESPONSE_BYTES_MAX: usize = 400 << 20;
const CHUNK_BYTES: usize = 256 << 10;

type Body = UnsyncBoxBody<Bytes, io::Error>;

pub(super) struct Target {
    address: Address,
    /// The path of the repository, which ends with a slash.
    base: String,
    authorization: String,
    trust: Trust,
    /// The command that shows the archive.
    show: String,
    /// `None` until the first response.
    idle: Mutex<Option<Vec<SendRequest<Body>>>>,
}

struct Response {
    status: StatusCode,
    body: Bytes,
}

/// A file to send.
#[derive(Clone, Copy)]
struct Upload<'u> {
    path: &'u Path,
    size: u64,
}

impl Target {
    pub fn new(issued: &IssuedCredential) -> Result<Self, Failure> {
        let show = super::show(&issued.archive);
        let parse = || {
            let (user_and_secret, location) = issued.repository_url.expose().strip_prefix("rest:https://")?.split_once('@')?;
            let (address, path) = location.split_once('/')?;
            Some(Self {
                address: address.parse().ok()?,
                base: format!("/{path}"),
                authorization: format!("Basic {}", STANDARD.encode(user_and_secret)),
                trust: Trust::in_authorities(issued.ca_certificates.as_bytes(), Arc::new(SystemClock)).ok()?,
                show: show.clone(),
                idle: Mutex::default(),
            })
        };
        parse().ok_or_else(|| Failure::new(Exit::Failed, "The new credential has an unknown form.", "bursar --version"))
    }

    /// `None` if the repository has no config yet.
    pub async fn config(&self) -> Result<Option<Bytes>, Failure> {
        match self.send(Method::GET, "config", None).await? {
            Response { status: StatusCode::NOT_FOUND, .. } => Ok(None),
            response => self.accept("read the config", response).map(Some),
        }
    }

    pub async fn list(&self, kind: ObjectKind) -> Result<BTreeSet<Hash>, Failure> {
        let action = format!("list {}/", kind.name());
        let body = self.accept(&action, self.send(Method::GET, &format!("{}/", kind.name()), None).await?)?;
        let names: Option<Vec<&str>> = serde_json::from_slice(&body).ok();
        let ids = names.and_then(|names| names.iter().map(|name| Some(ObjectKey::parse(kind.name(), name)?.id)).collect());
        ids.ok_or_else(|| Failure::new(Exit::Failed, format!("Cannot {action}: the response is no listing."), self.show.clone()))
    }

    pub async fn put(&self, path: &Path, file: &SourceFile) -> Result<(), Failure> {
        let name = match file.key.kind {
            ObjectKind::Config => "config".to_owned(),
            kind => format!("{}/{}", kind.name(), file.key.id),
        };
        let response = self.send(Method::POST, &name, Some(Upload { path, size: file.size })).await?;
        if response.body.starts_with(b"hash_mismatch") {
            let message = format!("{} is damaged: its contents do not match its name.", path.display());
            let hint = format!("Repair the source with restic, or restore the file. {REPEAT}");
            return Err(Failure::new(Exit::Failed, message, "restic help repair").with_hint(hint));
        }
        self.accept(&format!("upload {}", path.display()), response).map(drop)
    }

    fn accept(&self, action: &str, Response { status, body }: Response) -> Result<Bytes, Failure> {
        if status == StatusCode::OK {
            return Ok(body);
        }
        let reason: String = String::from_utf8_lossy(&body).trim().chars().take(300).collect();
        let exit = if status == StatusCode::INSUFFICIENT_STORAGE { Exit::Conflict } else { Exit::Failed };
        Err(Failure::new(exit, format!("Cannot {action}: {} {reason}.", status.as_u16()), self.show.clone()).with_hint(REPEAT))
    }

    /// Repeats a request after a temporary failure. A second upload of a file is harmless.
    async fn send(&self, method: Method, name: &str, upload: Option<Upload<'_>>) -> Result<Response, Failure> {
        let size = upload.map_or(0, |upload| upload.size);
        let time_limit = REQUEST_TIMEOUT + Duration::from_secs(size / SLOWEST_BYTES_PER_SECOND);
        let mut first_failure = None;
        let mut delay = Duration::from_millis(100);
        loop {
            let body = match upload {
                Some(upload) => file_body(upload).await?,
                None => Empty::new().map_err(io::Error::other).boxed_unsync(),
            };
            let request = Request::builder()
                .method(method.clone())
                .uri(format!("{}{name}", self.base))
                .header(HOST, self.address.to_string())
                .header(AUTHORIZATION, &self.authorization)
                .header(CONTENT_LENGTH, size)
                .body(body)
                .expect("the URL of a credential has only valid characters");
            let problem = match timeout(time_limit, self.exchange(request)).await {
                Ok(Ok(response)) if !matches!(response.status.as_u16(), 502..=504) => return Ok(response),
                Ok(Ok(response)) => String::from_utf8_lossy(&response.body).trim().chars().take(300).collect(),
                Ok(Err(error)) => match error.downcast::<hyper::Error>().map(|error| read_error(&error)) {
                    Ok(Ok(cause)) => return Err(Failure::file("read", upload.map_or(Path::new(name), |it| it.path), &cause)),
                    Ok(Err(text)) => text,
                    Err(error) => error.to_string(),
                },
                Err(_elapsed) => "no response in time".to_owned(),
            };
            let has_responded = self.idle.lock().expect("the lock is not poisoned").is_some();
            if first_failure.get_or_insert_with(Instant::now).elapsed()
                >= if has_responded { RETRY_DURATION } else { FIRST_RETRY_DURATION }
            {
                let message = format!("Cannot reach the archive at {}: {problem}.", self.address);
                let hint = format!("This machine must reach that address, like the device. {REPEAT}");
                return Err(Failure::new(Exit::Failed, message, self.show.clone()).with_hint(hint));
            }
            sleep(delay).await;
            delay = (delay * 2).min(RETRY_DELAY_MAX);
        }
    }

    async fn exchange(&self, request: Request<Body>) -> io::Result<Response> {
        let idle = self.idle.lock().expect("the lock is not poisoned").as_mut().and_then(Vec::pop);
        let mut sender = match idle.filter(|sender| !sender.is_closed()) {
            Some(sender) => sender,
            None => timeout(CONNECT_TIMEOUT, self.connect()).await??,
        };
        sender.ready().await.map_err(io::Error::other)?;
        let (head, body) = sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(io::Error::other)?.to_bytes();
        self.idle.lock().expect("the lock is not poisoned").get_or_insert_default().push(sender);
        Ok(Response { status: head.status, body })
    }

    async fn connect(&self) -> io::Result<SendRequest<Body>> {
        let stream = self.trust.secure(&self.address, TcpNetwork.connect(&self.address).await?).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        // The task ends when the sender is dropped. The sender reports its errors.
        bursar_net::tasks::spawn(connection);
        Ok(sender)
    }
}

/// The error of the file if that has ended an upload, and otherwise the text of the error.
fn read_error(error: &hyper::Error) -> Result<io::Error, String> {
    let cause = std::error::Error::source(error).filter(|_| error.is_user());
    cause.map(|cause| io::Error::other(cause.to_string())).ok_or_else(|| error.to_string())
}

/// Packs can have gigabytes, so they are read in chunks.
async fn file_body(Upload { path, size }: Upload<'_>) -> Result<Body, Failure> {
    let file = File::open(path).await.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            let message = format!("{} has vanished during the import.", path.display());
            Failure::new(Exit::Conflict, message, "restic help prune").with_hint(format!("Stop all use of the source. {REPEAT}"))
        }
        _ => Failure::file("read", path, &error),
    })?;
    let chunks = stream::try_unfold((file, size), async |(mut file, left)| {
        if left == 0 {
            return Ok(None);
        }
        let mut chunk = vec![0; usize::try_from(left).map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES))];
        let length = file.read_exact(&mut chunk).await?;
        Ok(Some((Frame::data(Bytes::from(chunk)), (file, left - length as u64))))
    });
    Ok(StreamBody::new(chunks).boxed_unsync())
}
