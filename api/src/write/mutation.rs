//! Extracts the common parts of all change requests from HTTP.

use axum::{
    body::{Body, Bytes, HttpBody},
    extract::{FromRequest, FromRequestParts, Request},
    http::{HeaderMap, Method, Uri, header},
};
use bursar_domain::{Actor, Command, Cursor, ExpectedRevision, Hash, RequestId, Submission};
use bursar_macros::boxed;
use bursar_wire::{
    header::IDEMPOTENCY_KEY,
    limits::{self, BodyError},
    query::MutationQuery,
};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::{
    api::Service,
    auth::authentication::Caller,
    config::Config,
    http::{etag, failure::Failure, parameters::Parameters, parsing},
    limits::buffers::Buffer,
};

/// The caller, idempotency key, precondition and deadline of a change request.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) actor: Actor,
    pub(crate) request: RequestId,
    pub(crate) fingerprint: Hash,
    pub(crate) if_match: Option<Cursor>,
    pub(crate) dry_run: bool,
    pub(crate) deadline: Instant,
}

impl Call {
    /// Creates the submission of a command, with the expected revision from `If-Match`.
    pub(crate) fn submission(&self, command: Command) -> Result<Submission, Failure> {
        let expected = match (self.if_match, command.subject()) {
            (None, _) => None,
            (Some(at), Some(object)) => Some(ExpectedRevision { object, at }),
            (Some(_), None) => {
                return Err(Failure::malformed("If-Match is not supported: this request changes no existing object."));
            }
        };
        let Self { actor, request, fingerprint, .. } = self.clone();
        Ok(Submission { actor, request, fingerprint, expected, planned_on: None, command })
    }
}

/// A change request with a JSON body.
pub(crate) struct Mutation<T> {
    pub(crate) call: Call,
    pub(crate) body: T,
}

/// A change request without a body.
pub(crate) struct Bodiless(pub(crate) Call);

impl<T: DeserializeOwned> FromRequest<Service> for Mutation<T> {
    type Rejection = Failure;

    async fn from_request(request: Request, service: &Service) -> Result<Self, Failure> {
        let (mut parts, body) = request.into_parts();
        let caller = Caller::from_request_parts(&mut parts, service).await?;
        Self::receive(Request::from_parts(parts, body), service, caller.actor()).await
    }
}

impl<T: DeserializeOwned> Mutation<T> {
    /// Reads the request on behalf of `actor`.
    pub(crate) async fn receive(request: Request, service: &Service, actor: Actor) -> Result<Self, Failure> {
        let is_json = is_json(request.headers());
        let (call, bytes) = receive(request, service, actor).await?;
        if !is_json {
            return Err(Failure::unsupported_media_type());
        }
        Ok(Self { call, body: parsing::parse_body(&bytes)? })
    }
}

impl FromRequest<Service> for Bodiless {
    type Rejection = Failure;

    async fn from_request(request: Request, service: &Service) -> Result<Self, Failure> {
        let (mut parts, body) = request.into_parts();
        let caller = Caller::from_request_parts(&mut parts, service).await?;
        let (call, bytes) = receive(Request::from_parts(parts, body), service, caller.actor()).await?;
        if bytes.is_empty() {
            return Ok(Self(call));
        }
        Err(Failure::malformed("This request must not have a body.").hint("Send it without a body."))
    }
}

#[boxed]
async fn receive(request: Request, service: &Service, actor: Actor) -> Result<(Call, Bytes), Failure> {
    let (mut parts, body) = request.into_parts();
    let deadline = service.deadline_of(&parts.headers)?;
    let Parameters(MutationQuery { dry_run }) = Parameters::from_request_parts(&mut parts, service).await?;
    let if_match = etag::if_match(&parts.headers)?;
    let request = request_id(&parts.headers, service)?;
    // The founder is not authenticated, so the lower limit applies.
    let Config { body_bytes_max, unauthenticated_body_bytes_max, .. } = service.config;
    let bytes_max = if actor == Actor::Founder { unauthenticated_body_bytes_max } else { body_bytes_max };
    let bytes = read_body(body, bytes_max, parts.extensions.get(), service).await?;
    let fingerprint = fingerprint(&parts.method, &parts.uri, &parts.headers, &bytes);
    Ok((Call { actor, request, fingerprint, if_match, dry_run, deadline }, bytes))
}

/// The `Idempotency-Key`, or a new id if there is none.
fn request_id(headers: &HeaderMap, service: &Service) -> Result<RequestId, Failure> {
    let mut keys = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(key) = keys.next() else {
        return Ok(service.request_ids.next());
    };
    let parsed = key.to_str().ok().and_then(|key| RequestId::parse(key).ok()).filter(|_| keys.next().is_none());
    parsed.ok_or_else(|| Failure::malformed("Idempotency-Key must occur once and have 1 to 128 visible ASCII characters."))
}

/// Distinguishes a retry from a different request with the same id. Each part is hashed with its length, so that parts cannot run
/// into each other.
fn fingerprint(method: &Method, uri: &Uri, headers: &HeaderMap, body: &[u8]) -> Hash {
    let if_match = headers.get(header::IF_MATCH).map_or(&[][..], |value| value.as_bytes());
    let mut hasher = blake3::Hasher::new();
    for part in [method.as_str().as_bytes(), uri.path().as_bytes(), if_match, body] {
        hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
    }
    Hash(*hasher.finalize().as_bytes())
}

/// Reads a body. Requests without a token have no `buffer`: they are few, and their bodies are small.
async fn read_body(body: Body, bytes_max: usize, buffer: Option<&Buffer>, service: &Service) -> Result<Bytes, Failure> {
    let too_large = || Failure::too_large(bytes_max as u64);
    // A declared size is checked before the body is read.
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_large());
    }
    let reserve = |bytes| buffer.map_or(Ok(()), |buffer| buffer.grow(bytes));
    limits::collect(body, bytes_max, service.config.body_timeout, reserve).await.map_err(|error| match error {
        BodyError::TooLarge => too_large(),
        BodyError::TimedOut => Failure::too_slow(),
        BodyError::Unreadable(error) => Failure::malformed(format!("Cannot read the request body: {error}.")),
        BodyError::Refused(failure) => failure,
    })
}

fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    content_type.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case("application/json"))
}
