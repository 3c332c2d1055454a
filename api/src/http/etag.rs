//! Entity tags.
//!
//! The `ETag` of a read is `"1-42.9d5ed678fe57bcca"`: the cursor of the object's last change, and a digest of the whole response.
//! A response also contains values of other objects, so the cursor alone does not identify it.
//!
//! - `If-None-Match` compares the whole tag.
//! - `If-Match` compares only the cursor, because a change depends only on the object itself. It also accepts the cursor alone,
//!   `"1-42"`, as found in the object's `etag` field and in responses to changes.
//!
//! Below the second feature level, the `ETag` of a read is the cursor alone, and reads never return 304.

use axum::http::{HeaderMap, HeaderValue, header};
use bursar_domain::{Cursor, Hash, hash::hex};

use crate::http::failure::Failure;

/// Separates the cursor and the digest.
const SEPARATOR: char = '.';

/// The number of bytes of the response's hash in the tag.
const DIGEST_BYTES: usize = 8;

/// The `ETag` in the response to a change: the cursor of the object's last change.
pub(crate) fn of(changed: Cursor) -> HeaderValue {
    value(format!("\"{changed}\""))
}

/// The `ETag` of a read: the cursor of the object's last change and a digest of the response body.
pub(crate) fn of_response(changed: Cursor, body: &[u8]) -> HeaderValue {
    let digest = hex::encode(&Hash::of(body).0[..DIGEST_BYTES]);
    value(format!("\"{changed}{SEPARATOR}{digest}\""))
}

fn value(tag: String) -> HeaderValue {
    HeaderValue::try_from(tag).expect("a tag is visible ASCII")
}

/// Parses `If-Match`.
///
/// Lists, `*` and weak tags are rejected: a change depends on exactly one version of one object.
pub(crate) fn if_match(headers: &HeaderMap) -> Result<Option<Cursor>, Failure> {
    let mut values = headers.get_all(header::IF_MATCH).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let cursor = value.to_str().ok().and_then(changed_at).filter(|_| values.next().is_none());
    cursor.map(Some).ok_or_else(|| {
        Failure::malformed("If-Match must be a single entity tag, for example \"1-42\".")
            .hint("Send the ETag of the object. Weak tags, lists and * are not supported.")
    })
}

/// Whether `If-None-Match` contains the tag, so that the client already has the response.
pub(crate) fn none_match(headers: &HeaderMap, tag: &HeaderValue) -> bool {
    let values = headers.get_all(header::IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
    let mut tags = values.flat_map(|value| value.split(',')).map(str::trim);
    tags.any(|listed| listed == "*" || listed.trim_start_matches("W/") == tag)
}

/// The cursor in a strong tag.
fn changed_at(tag: &str) -> Option<Cursor> {
    let tag = tag.strip_prefix('"')?.strip_suffix('"')?;
    let (cursor, digest) = tag.split_once(SEPARATOR).map_or((tag, None), |(cursor, digest)| (cursor, Some(digest)));
    let is_digest = |digest: &str| digest.len() == 2 * DIGEST_BYTES && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
    cursor.parse().ok().filter(|_| digest.is_none_or(is_digest))
}
