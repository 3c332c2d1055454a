//! Parses request bodies, and converts parse errors of bodies and queries into API error messages.
//!
//! serde reports errors as messages of a few known forms. Text from the client comes before the list of expected values, so the
//! messages are parsed from their end: client text is never mistaken for names of the API.

use bursar_wire::{FieldError, text};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_path_to_error::{Path, Segment};

use crate::http::failure::Failure;

/// A parse error, without its location.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParseError {
    /// A required field is missing.
    Missing(String),
    /// A field occurs more than once.
    Repeated(String),
    /// A field is unknown; these are supported.
    Unknown(Vec<String>),
    /// A value has the wrong type or range.
    Invalid { given: Option<String>, expected: String },
    /// A custom error of a type.
    Other(String),
}

impl ParseError {
    /// Parses an error message of serde, without its location.
    pub(crate) fn of(message: &str) -> Self {
        // Only this error ends without a list of expected values. The rest of the text is the client's.
        if message.starts_with("unknown field `") && message.ends_with("`, there are no fields") {
            return Self::Unknown(Vec::new());
        }
        let quoted = |start: &str| message.strip_prefix(start)?.strip_suffix('`').map(str::to_owned);
        if let Some(field) = quoted("missing field `") {
            return Self::Missing(field);
        }
        if let Some(field) = quoted("duplicate field `") {
            return Self::Repeated(field);
        }
        let expected = message.rsplit_once(", expected ").map_or("", |(_, expected)| expected);
        let names: Vec<_> = expected.split('`').skip(1).step_by(2).map(str::to_owned).collect();
        let starts = |start| message.starts_with(start);
        if starts("unknown field") {
            return Self::Unknown(names);
        }
        if starts("unknown variant") {
            return Self::Invalid { given: None, expected: alternatives(&names) };
        }
        let invalid = ["invalid type: ", "invalid value: "].iter().find_map(|start| message.strip_prefix(start));
        if let Some((given, expected)) = invalid.and_then(|rest| rest.rsplit_once(", expected ")) {
            return Self::Invalid { given: Some(given_value(given)), expected: expected_value(expected) };
        }
        // serde also accepts a list of the field values in place of an object, if the length matches.
        if starts("invalid length ") && expected.starts_with("struct ") {
            return Self::Invalid { given: Some("a list".into()), expected: "an object".into() };
        }
        match message {
            "provided string was not `true` or `false`" => Self::invalid("true or false"),
            _ if INTEGER_ERRORS.contains(&message) => Self::invalid("a whole number"),
            _ => Self::Other(abridged(message)),
        }
    }

    fn invalid(expected: &str) -> Self {
        Self::Invalid { given: None, expected: expected.into() }
    }
}

/// Errors of the standard library for integers.
const INTEGER_ERRORS: [&str; 4] = [
    "cannot parse integer from empty string",
    "invalid digit found in string",
    "number too large to fit in target type",
    "number too small to fit in target type",
];

/// Parses a request body.
///
/// # Errors
/// Names the invalid field, or the line and column if the body is not JSON.
pub(crate) fn parse_body<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Failure> {
    let text = text::decode(bytes).map_err(|error| Failure::malformed(format!("Cannot read the request body: {error}.")))?;
    let bytes = text.as_bytes();
    if bytes.is_empty() {
        return Err(Failure::malformed("The request body is empty. Send a JSON object."));
    }
    if bytes.trim_ascii_start().starts_with(b"[") {
        return Err(parse_failure(
            String::new(),
            ParseError::Invalid { given: Some("a list".into()), expected: "an object".into() },
        ));
    }
    // The slower parser that tracks the location runs only after an error.
    serde_json::from_slice(bytes).map_err(|error| match serde_json::from_slice::<IgnoredAny>(bytes) {
        Err(error) => syntax_error(&error),
        Ok(_) => {
            let located = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_slice(bytes)).err();
            let location = located.map(|located| pointer(located.path())).unwrap_or_default();
            parse_failure(location, ParseError::of(&message(&error)))
        }
    })
}

fn syntax_error(error: &serde_json::Error) -> Failure {
    let (line, column) = (error.line(), error.column());
    if error.is_eof() {
        return Failure::malformed(format!(
            "The request body ends at line {line}, column {column}, before its JSON is complete."
        ));
    }
    Failure::malformed(format!("The request body is not JSON: {} at line {line}, column {column}.", abridged(&message(error))))
}

/// The message of a JSON error without its location suffix. Client text may look like a location: only the real suffix is
/// removed.
fn message(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let location = format!(" at line {} column {}", error.line(), error.column());
    message.strip_suffix(&location).unwrap_or(&message).to_owned()
}

fn parse_failure(mut location: String, error: ParseError) -> Failure {
    if let ParseError::Missing(field) | ParseError::Repeated(field) = &error {
        location = format!("{location}/{field}");
    }
    let detail = match error {
        ParseError::Missing(_) => "is missing".to_owned(),
        ParseError::Repeated(_) => "is given more than once".to_owned(),
        ParseError::Unknown(known) if known.is_empty() => "is an unknown field; this object has no fields".to_owned(),
        ParseError::Unknown(known) => format!("is an unknown field; supported fields: {}", known.join(", ")),
        ParseError::Invalid { given: Some(given), expected } => format!("is {given}; it must be {expected}"),
        ParseError::Invalid { given: None, expected } => format!("must be {expected}"),
        ParseError::Other(reason) => format!("is invalid: {reason}"),
    };
    let error = FieldError::new(abridged(&location), detail);
    if location.is_empty() {
        return Failure::malformed(format!("The request body {}.", error.detail)).field_error(error);
    }
    Failure::malformed_part(error)
}

/// Formats a path as a JSON pointer (RFC 6901).
fn pointer(path: &Path) -> String {
    let step = |segment: &Segment| match segment {
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Map { key } => Some(key.replace('~', "~0").replace('/', "~1")),
        Segment::Enum { variant } => Some(variant.clone()),
        Segment::Unknown => None,
    };
    path.iter().filter_map(step).map(|step| format!("/{step}")).collect()
}

/// Translates serde's description of the given value.
fn given_value(description: &str) -> String {
    match description {
        "map" => "an object".into(),
        "sequence" => "a list".into(),
        "unit value" => "null".into(),
        _ => match description.split_once(' ') {
            Some(("string", text)) => format!("“{}”", abridged(text.trim_matches('"'))),
            Some((_, value)) => abridged(value.trim_matches('`')),
            None => abridged(description),
        },
    }
}

/// Translates serde's description of the expected value.
fn expected_value(description: &str) -> String {
    let bounds = match description {
        "u8" => Some((0, u8::MAX.into())),
        "u16" => Some((0, u16::MAX.into())),
        "u32" => Some((0, u32::MAX.into())),
        "i64" => Some((i64::MIN, i64::MAX)),
        _ => None,
    };
    match (description, bounds) {
        (_, Some((min, max))) => format!("a whole number from {min} to {max}"),
        ("u64" | "usize", _) => "a whole number from 0".into(),
        ("a string", _) => "a string".into(),
        ("a boolean", _) => "true or false".into(),
        ("a sequence", _) => "a list".into(),
        ("a map", _) => "an object".into(),
        _ if description.starts_with("struct ") => "an object".into(),
        _ => description.into(),
    }
}

fn alternatives(names: &[String]) -> String {
    match names {
        [names @ .., last] if !names.is_empty() => format!("{} or {last}", names.join(", ")),
        _ => names.concat(),
    }
}

/// The start of a client's text, short enough to repeat in an error message.
pub(crate) fn abridged(text: &str) -> String {
    const CHARACTERS_MAX: usize = 200;
    text.chars().take(CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "test code")]

    use super::*;

    #[test]
    fn client_text_is_not_mistaken_for_supported_fields() {
        let error = ParseError::of("unknown field `a`, expected `evil`, expected one of `name`, `site`, `offered`");
        assert_eq!(error, ParseError::Unknown(["name", "site", "offered"].map(String::from).to_vec()));
        let error = ParseError::of("invalid type: string \"1, expected u8\", expected a boolean");
        let given = Some("“1, expected u8”".to_owned());
        assert_eq!(error, ParseError::Invalid { given, expected: "true or false".into() });
    }

    #[test]
    fn unknown_message_is_passed_through() {
        assert_eq!(ParseError::of("no such weekday"), ParseError::Other("no such weekday".into()));
    }

    #[test]
    fn location_in_client_text_is_not_removed() {
        let error = ParseError::of("unknown field `x at line 1`, expected one of `sort`, `limit`");
        assert_eq!(error, ParseError::Unknown(["sort", "limit"].map(String::from).to_vec()));
        let error = ParseError::of("unknown variant `x at line 1`, expected `linearizable` or `stale`");
        assert_eq!(error, ParseError::invalid("linearizable or stale"));
    }

    #[test]
    fn object_without_fields_rejects_every_field() {
        #[derive(Debug, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Nothing {}

        for body in [&br#"{ "`, expected `evil`": 1 }"#[..], br#"{ "x at line 1 column 2": 1 }"#] {
            let problem = parse_body::<Nothing>(body).expect_err("it takes no field").into_problem();
            assert_eq!(problem.errors[0].detail, "is an unknown field; this object has no fields", "{problem:?}");
        }
    }

    #[test]
    fn byte_order_mark_before_json_is_ignored() {
        assert!(parse_body::<bool>(b"\xef\xbb\xbftrue").is_ok_and(|parsed| parsed));
        let utf_16: Vec<u8> = "\u{feff}true".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(parse_body::<bool>(&utf_16).is_ok_and(|parsed| parsed));
        let detail = parse_body::<bool>(b"\"Z\xfcrich\"").expect_err("it is Latin-1").into_problem().detail;
        assert_eq!(detail, "Cannot read the request body: invalid UTF-8 at line 1, column 3: save it as UTF-8.");
    }

    #[test]
    fn location_suffix_is_removed_from_json_errors() {
        let error = serde_json::from_str::<bool>("\n \"7 at line 1 column 2\"").expect_err("it is a text");
        let given = Some("“7 at line 1 column 2”".to_owned());
        assert_eq!(ParseError::of(&message(&error)), ParseError::Invalid { given, expected: "true or false".into() });
    }
}
