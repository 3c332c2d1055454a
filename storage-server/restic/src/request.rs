//! Reads the head of a request.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_protocol::{ByteRange, ObjectKey, ObjectKind, RepositoryOperation, RepositoryRequest, RepositorySecret};
use hyper::{
    HeaderMap, Method, StatusCode,
    header::{ACCEPT, AUTHORIZATION, RANGE, USER_AGENT},
    http::request::Parts,
};

use crate::response::{LISTING_WITH_SIZES, Refused};

#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) request: RepositoryRequest,
    /// Whether the response to a read is `206 Partial Content`.
    pub(crate) has_range: bool,
    /// Whether a listing has sizes, as in version 2 of the protocol.
    pub(crate) wants_sizes: bool,
    /// Whether rustic is about to initialise the repository.
    pub(crate) is_init_by_rustic: bool,
}

/// No mistake gets `404 Not Found`: restic takes that for an empty directory, and scripts for a repository to create.
pub(crate) fn parse(head: &Parts, body_size: Option<u64>) -> Result<Parsed, Refused> {
    let invalid = |detail: &str| Refused::new(StatusCode::BAD_REQUEST, "invalid_name", detail);
    let segments: Vec<_> = head.uri.path().split('/').filter(|segment| !segment.is_empty()).take(5).collect();
    let (repository, path) = match segments[..] {
        ["restic", name, ref path @ ..] => name.parse().ok().map(|name| (name, path)),
        _ => None,
    }
    .ok_or_else(|| invalid("this is not the URL of a repository. Use the one from restic.env"))?;
    let secret = secret(&head.headers)
        .ok_or_else(|| Refused::new(StatusCode::UNAUTHORIZED, "credential_invalid", "the URL needs a user and a secret"))?;
    let range = head.headers.get(RANGE).and_then(|value| range(value.to_str().ok()?));
    let on_object = |key| match head.method {
        Method::HEAD => Some(RepositoryOperation::Stat(key)),
        Method::GET => Some(RepositoryOperation::Get { key, range: range.unwrap_or(ByteRange::ALL) }),
        Method::POST => Some(RepositoryOperation::Put { key, size: body_size }),
        Method::DELETE => Some(RepositoryOperation::Delete(key)),
        _ => None,
    };
    let operation = match *path {
        // The repository exists since its first credential was issued.
        [] if head.method == Method::POST => {
            let creates = head.uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "create=true"));
            Some(creates.then_some(RepositoryOperation::Check).ok_or_else(|| invalid("the request needs ?create=true"))?)
        }
        [] if head.method == Method::DELETE => {
            return Err(Refused::new(StatusCode::FORBIDDEN, "access_denied", "only an operator can delete a repository"));
        }
        [] => None,
        ["config"] => on_object(ObjectKey::CONFIG),
        [kind] => {
            let kind = ObjectKind::from_name(kind).ok_or_else(|| invalid("restic has no such type of files"))?;
            (head.method == Method::GET).then_some(RepositoryOperation::List(kind))
        }
        [kind, id] => {
            on_object(ObjectKey::parse(kind, id).ok_or_else(|| invalid("expected a type, and a SHA-256 in lower case"))?)
        }
        _ => return Err(invalid("the path is too long")),
    };
    let operation = operation
        .ok_or_else(|| Refused::new(StatusCode::METHOD_NOT_ALLOWED, "invalid_request", "the path does not have this method"))?;
    let wants_sizes =
        head.headers.get_all(ACCEPT).iter().any(|value| value.to_str().is_ok_and(|text| text.contains(LISTING_WITH_SIZES)));
    let is_rustic = head.headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"rustic"));
    let is_init_by_rustic = is_rustic && operation == RepositoryOperation::Check;
    let request = RepositoryRequest { repository, secret, operation };
    Ok(Parsed { request, has_range: range.is_some(), wants_sizes, is_init_by_rustic })
}

/// The password of HTTP Basic. The user is only a label.
fn secret(headers: &HeaderMap) -> Option<RepositorySecret> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let decoded =
        String::from_utf8(STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?).ok()?;
    // A secret that was pasted can have line breaks.
    Some(RepositorySecret::new(decoded.split_once(':')?.1.split_whitespace().collect()))
}

/// `None` for the forms that restic does not send. They get the whole object, as HTTP allows.
fn range(header: &str) -> Option<ByteRange> {
    let (first, last) = header.strip_prefix("bytes=")?.split_once('-')?;
    let offset = first.parse().ok()?;
    let length = match last {
        "" => None,
        last => Some(last.parse::<u64>().ok()?.checked_sub(offset)?.saturating_add(1)),
    };
    Some(ByteRange { offset, length })
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    const NAME: &str = "0123456789abcdef0123456789abcdef";

    fn parsed(method: &str, path: &str) -> Result<RepositoryOperation, u16> {
        let request = Request::builder().method(method).uri(path.replace("NAME", NAME).replace("ID", &"ab".repeat(32)));
        let (head, ()) = request.header(AUTHORIZATION, "Basic dXNlcjpzZWNyZXQ=").body(()).unwrap().into_parts();
        parse(&head, None).map(|parsed| parsed.request.operation).map_err(|refused| refused.status.as_u16())
    }

    #[test]
    fn no_mistake_looks_like_an_absent_object() {
        let upper_case = format!("/restic/NAME/data/{}", "AB".repeat(32));
        for path in [
            "/",
            "/snapshots/",
            "/restic/laptop/snapshots/",
            "/restic/NAME/old/snapshots/",
            "/restic/NAME/data/ab/ID",
            &upper_case,
        ] {
            assert_eq!(parsed("GET", path), Err(400), "{path}");
        }
        assert_eq!(parsed("PUT", "/restic/NAME/data/ID"), Err(405));
        assert_eq!(parsed("DELETE", "/restic/NAME/snapshots/"), Err(405));
        assert_eq!(parsed("DELETE", "/restic/NAME/"), Err(403));
        assert_eq!(parsed("POST", "/restic/NAME/"), Err(400));
    }

    #[test]
    fn slashes_at_the_end_of_the_url_do_not_matter() {
        for path in ["/restic/NAME/keys", "/restic/NAME/keys/", "/restic/NAME//keys/"] {
            assert_eq!(parsed("GET", path), Ok(RepositoryOperation::List(ObjectKind::Keys)), "{path}");
        }
        assert_eq!(parsed("POST", "/restic/NAME?create=true"), Ok(RepositoryOperation::Check));
    }

    #[test]
    fn range_includes_its_last_byte() {
        assert_eq!(range("bytes=0-"), Some(ByteRange::ALL));
        assert_eq!(range("bytes=5-5"), Some(ByteRange { offset: 5, length: Some(1) }));
        assert_eq!(range("bytes=0-18446744073709551615"), Some(ByteRange { offset: 0, length: Some(u64::MAX) }));
        assert_eq!(["bytes=-5", "bytes=5-4", "bytes=0-1,4-5", "items=0-1"].map(range), [None; 4]);
    }
}
