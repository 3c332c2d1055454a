//! Ranges of bytes in requests (RFC 9110, section 14).

use std::ops::Range;

use axum::http::{HeaderMap, HeaderValue, header};
use bursar_domain::release::File;
use bursar_wire::FieldError;

use crate::http::failure::Failure;

/// The bytes that a client requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Requested {
    Whole,
    Part(Range<u64>),
    /// The file has none of them.
    Nothing,
}

impl Requested {
    /// Reads `Range`. Other units, several ranges and invalid values are ignored, as is a range of another version of the file.
    pub(super) fn of(headers: &HeaderMap, tag: &HeaderValue, bytes: u64) -> Self {
        let is_current = headers.get(header::IF_RANGE).is_none_or(|known| known == tag);
        let range = headers.get(header::RANGE).filter(|_| is_current).and_then(|range| range.to_str().ok());
        range.and_then(|range| Self::parse(range, bytes)).unwrap_or(Self::Whole)
    }

    fn parse(range: &str, bytes: u64) -> Option<Self> {
        let (first, last) = within_unit(range, '=')?.split_once('-')?;
        let start = match (first, last) {
            ("", length) => bytes.saturating_sub(number(length)?),
            (first, _) => number(first)?,
        };
        let end = match (first, last) {
            ("", _) | (_, "") => bytes,
            (_, last) => number(last).filter(|last| *last >= start)?.saturating_add(1).min(bytes),
        };
        Some(if start < end { Self::Part(start..end) } else { Self::Nothing })
    }
}

/// The bytes that a request body contains according to `Content-Range`, or `None` if it contains the whole file.
pub(super) fn sent(headers: &HeaderMap, file: &File) -> Result<Option<Range<u64>>, Failure> {
    let Some(range) = headers.get(header::CONTENT_RANGE) else { return Ok(None) };
    let invalid = |reason: String| Failure::malformed_part(FieldError::new("Content-Range", reason));
    let (range, total) =
        range.to_str().ok().and_then(parse_sent).ok_or_else(|| {
            invalid("must have the form bytes FIRST-LAST/TOTAL, for example bytes 0-1048575/41000000".to_owned())
        })?;
    if total != file.bytes {
        return Err(invalid(format!("names a file of {total} bytes, but {} has {} bytes", file.name, file.bytes)));
    }
    Ok(Some(range))
}

fn parse_sent(range: &str) -> Option<(Range<u64>, u64)> {
    let (range, total) = within_unit(range, ' ')?.split_once('/')?;
    let (first, last) = range.split_once('-')?;
    let (first, last, total) = (number(first)?, number(last)?, number(total)?);
    if first > last || last >= total {
        return None;
    }
    Some((first..last + 1, total))
}

/// The text after the unit, if this is bytes.
fn within_unit(range: &str, separator: char) -> Option<&str> {
    let (unit, rest) = range.split_once(separator)?;
    unit.trim().eq_ignore_ascii_case("bytes").then_some(rest.trim())
}

fn number(digits: &str) -> Option<u64> {
    digits.bytes().all(|digit| digit.is_ascii_digit()).then(|| digits.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(range: &str) -> Requested {
        Requested::parse(range, 10).unwrap_or(Requested::Whole)
    }

    #[test]
    fn single_range_is_limited_to_the_file() {
        for (range, expected) in [
            ("bytes=0-0", 0..1),
            ("bytes=2-5", 2..6),
            ("Bytes = 2-5", 2..6),
            ("bytes=7-", 7..10),
            ("bytes=7-18446744073709551615", 7..10),
            ("bytes=-3", 7..10),
            ("bytes=-99", 0..10),
        ] {
            assert_eq!(requested(range), Requested::Part(expected), "{range}");
        }
        for range in ["bytes=10-", "bytes=10-12", "bytes=-0"] {
            assert_eq!(requested(range), Requested::Nothing, "{range}");
        }
    }

    #[test]
    fn other_ranges_are_ignored() {
        for range in ["", "bytes", "bytes=", "bytes=-", "bytes=5-2", "bytes=0-1,4-5", "bytes=+1-2", "lines=1-2", "bytes=x-"] {
            assert_eq!(requested(range), Requested::Whole, "{range}");
        }
    }

    #[test]
    fn content_range_names_all_bytes() {
        assert_eq!(parse_sent("bytes 2-5/10"), Some((2..6, 10)));
        for range in
            ["", "bytes 2-5", "bytes 2-5/*", "bytes */10", "bytes=2-5/10", "bytes 5-2/10", "bytes 2-10/10", "bytes -5/10"]
        {
            assert_eq!(parse_sent(range), None, "{range}");
        }
        assert_eq!(parse_sent("bytes 0-18446744073709551615/18446744073709551615"), None);
    }
}
