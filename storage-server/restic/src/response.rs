//! Builds responses. Success is exactly 200 or 206: restic takes any other status for an error, and never follows a redirect safely.

use bursar_archives::Contents;
use bursar_net::Work;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, RepositoryOperation};
use hyper::{
    Response, StatusCode,
    ext::ReasonPhrase,
    header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS},
};

use crate::{
    body::{self, JsonListing, ResponseBody},
    request::Parsed,
};

pub(crate) const LISTING_WITH_SIZES: &str = "application/vnd.x.restic.rest.v2";
const LISTING_OF_NAMES: &str = "application/vnd.x.restic.rest.v1";
const REASON_CHARACTERS_MAX: usize = 300;

#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) status: StatusCode,
    reason: String,
}

impl Refused {
    pub(crate) fn new(status: StatusCode, code: &str, detail: &str) -> Self {
        let printable = |character: char| if character == ' ' || character.is_ascii_graphic() { character } else { '?' };
        Self { status, reason: format!("{code}: {detail}").chars().map(printable).take(REASON_CHARACTERS_MAX).collect() }
    }
}

impl From<ArchiveRefusal> for Refused {
    fn from(ArchiveRefusal { code, detail }: ArchiveRefusal) -> Self {
        let status = match code {
            Code::TicketInvalid | Code::TicketExpired => {
                return Self::new(StatusCode::UNAUTHORIZED, "credential_invalid", &detail);
            }
            Code::AccessDenied | Code::InboundBackupOff | Code::ObjectExists => StatusCode::FORBIDDEN,
            // restic would repeat a 5xx for 15 minutes. With a 404, a prune would delete the data of a damaged snapshot.
            Code::ObjectDamaged => StatusCode::FORBIDDEN,
            Code::ObjectNotFound => StatusCode::NOT_FOUND,
            Code::HashMismatch | Code::InvalidName | Code::InvalidRequest => StatusCode::BAD_REQUEST,
            Code::ObjectTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Code::InvalidRange => StatusCode::RANGE_NOT_SATISFIABLE,
            Code::QuotaReached | Code::FreeSpaceLimit | Code::TooManyObjects => StatusCode::INSUFFICIENT_STORAGE,
            Code::ArchiveMoving | Code::ArchiveNotHere | Code::StorePointOffline | Code::ServerBusy => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Code::DiskError => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, code.name(), &detail)
    }
}

pub(crate) fn refusal(Refused { status, reason }: &Refused) -> Response<ResponseBody> {
    let mut response = Response::builder()
        .status(status)
        .header(CONTENT_TYPE, "text/plain")
        .header(X_CONTENT_TYPE_OPTIONS, "nosniff")
        .extension(ReasonPhrase::try_from(reason.clone()).expect("it is printable ASCII"));
    if *status == StatusCode::UNAUTHORIZED {
        response = response.header(WWW_AUTHENTICATE, "Basic realm=\"Bursar\"");
    }
    response.body(body::text(format!("{reason}\n"))).expect("the headers are valid")
}

pub(crate) fn health(is_healthy: bool) -> Response<ResponseBody> {
    if !is_healthy {
        return refusal(&Code::ServerBusy.because("the server has not received the state of the fleet yet").into());
    }
    Response::builder().header(CONTENT_TYPE, "text/plain").body(body::text("ok\n".to_owned())).expect("the headers are valid")
}

pub(crate) fn success(parsed: &Parsed, Contents { size, length, chunks }: Contents, work: Work) -> Response<ResponseBody> {
    let response = Response::builder();
    match parsed.request.operation {
        RepositoryOperation::Check | RepositoryOperation::Put { .. } | RepositoryOperation::Delete(_) => {
            response.body(body::text(String::new()))
        }
        RepositoryOperation::Stat(_) => response.header(CONTENT_LENGTH, size).body(body::text(String::new())),
        RepositoryOperation::List(_) => response
            .header(CONTENT_TYPE, if parsed.wants_sizes { LISTING_WITH_SIZES } else { LISTING_OF_NAMES })
            .body(body::stream(Box::new(JsonListing::new(chunks, parsed.wants_sizes)), work)),
        RepositoryOperation::Get { range, .. } => {
            let mut response = response.header(CONTENT_TYPE, "application/octet-stream").header(CONTENT_LENGTH, length);
            if parsed.has_range && length > 0 {
                let content_range = format!("bytes {}-{}/{size}", range.offset, range.offset + length - 1);
                response = response.status(StatusCode::PARTIAL_CONTENT).header(CONTENT_RANGE, content_range);
            }
            response.body(body::stream(chunks, work))
        }
    }
    .expect("the headers are valid")
}
