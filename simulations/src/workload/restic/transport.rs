//! How restic sends a request: to any server of the destination, over connections that break, with retries.

use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::RANGE;
use hyper::{Method, Response, StatusCode};
use tokio::time::{sleep, timeout};

use super::Credential;
use crate::checks::secrets::Secrets;
use crate::runtime::random::RandomStream;
use crate::system::fleet::ClientFactory;
use crate::workload::OperationOutcome;

const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);
const DOUBLINGS_MAX: u32 = 4;
/// A quarter of the connections break within this time, unless their request has ended.
const BREAKS_WITHIN_MS: u64 = 1_500;

/// How long a client tries one request.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    attempts: u32,
    /// An attempt without progress is given up after this time.
    stuck_after: Duration,
}

impl Patience {
    pub const OF_RESTIC: Self = Self { attempts: 5, stuck_after: Duration::from_secs(300) };
    /// For a judge, which must not wait for minutes at each server that hangs. A server dials a former home for 10 seconds, and only
    /// then looks for the present one.
    pub const SHORT: Self = Self { attempts: 10, stuck_after: Duration::from_secs(15) };
}

#[derive(Clone)]
pub(super) struct Transport<'w> {
    pub clients: &'w ClientFactory,
    pub secrets: &'w Secrets,
    pub credential: Credential,
    /// Whether it behaves like restic 0.18, or else like 0.14.
    pub is_current: bool,
    pub patience: Patience,
}

pub(super) struct Call {
    pub method: Method,
    pub path: String,
    pub range: Option<Range<usize>>,
    pub body: Bytes,
}

impl Call {
    pub fn new(method: Method, path: impl Display) -> Self {
        Self { method, path: path.to_string(), range: None, body: Bytes::new() }
    }
}

pub(super) struct Delivered {
    pub response: Response<Bytes>,
    pub was_retried: bool,
}

pub(super) enum Failure {
    Broken,
    /// With the code at the start of its reason.
    Status(StatusCode, String),
}

impl Failure {
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Status(StatusCode::NOT_FOUND, _))
    }

    fn is_refusal(&self) -> bool {
        matches!(self, Self::Status(status, _) if [401, 403, 404, 507].contains(&status.as_u16()))
    }
}

impl From<Failure> for OperationOutcome {
    fn from(failure: Failure) -> Self {
        match (failure.is_refusal(), failure) {
            (_, Failure::Broken) => Self::Unknown(None),
            (true, Failure::Status(_, code)) => Self::Refused(code),
            (false, Failure::Status(_, code)) => Self::Unknown(Some(code)),
        }
    }
}

impl Transport<'_> {
    /// After each failed upload, restic deletes the object and ignores the result.
    pub async fn retry(&self, call: &Call, rng: &mut RandomStream) -> Result<Delivered, Failure> {
        let mut attempt = 0;
        loop {
            let breaks = rng.below(4) == 0;
            let failure = match self.send(call, breaks, rng).await {
                Ok(response) => return Ok(Delivered { response, was_retried: attempt > 0 }),
                Err(failure) => failure,
            };
            if call.method == Method::POST {
                // What has broken the upload often lasts, so the deletion may arrive after the next attempt.
                let _ignored = self.send(&Call::new(Method::DELETE, &call.path), breaks, rng).await;
            }
            attempt += 1;
            if attempt == self.patience.attempts || (self.is_current && failure.is_refusal()) {
                return Err(failure);
            }
            sleep(FIRST_RETRY_DELAY * 2_u32.pow(attempt.min(DOUBLINGS_MAX))).await;
        }
    }

    pub async fn send(&self, call: &Call, breaks: bool, rng: &mut RandomStream) -> Result<Response<Bytes>, Failure> {
        let lifetime = if breaks { Duration::from_millis(rng.below(BREAKS_WITHIN_MS)) } else { self.patience.stuck_after };
        let mut request = self.credential.request(call.method.clone(), &call.path, call.body.clone());
        if let Some(Range { start, end }) = call.range {
            request.headers_mut().insert(RANGE, format!("bytes={start}-{}", end - 1).parse().expect("a valid header"));
        }
        let exchange = self.credential.send(self.clients, rng.index(1 << 10), request);
        let response = timeout(lifetime, exchange).await.ok().flatten().ok_or(Failure::Broken)?;
        if response.status().is_success() {
            self.credential.note_success();
            return Ok(response);
        }
        self.secrets.check_for_leaks("a refusal for restic", response.body());
        // The response to HEAD has no body.
        let reason = String::from_utf8_lossy(response.body());
        let code = reason.split_once(':').map_or("without_reason", |(code, _)| code);
        Err(Failure::Status(response.status(), code.to_owned()))
    }
}
