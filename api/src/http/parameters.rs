//! Path and query parameters. Unknown parameters are rejected, so that a misspelled filter is not ignored.

use axum::{
    extract::{FromRequestParts, Path},
    http::request::Parts,
};
use bursar_domain::{Cursor, Revision, State, Timestamp};
use bursar_wire::{FieldError, page::PAGE_ITEMS_MAX, times};
use serde::de::DeserializeOwned;

use crate::http::{
    failure::Failure,
    parsing::{ParseError, abridged},
};

pub(crate) struct Parameters<T>(pub(crate) T);

impl<S: Sync, T: DeserializeOwned> FromRequestParts<S> for Parameters<T> {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Failure> {
        let pairs = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        serde_path_to_error::deserialize(serde_urlencoded::Deserializer::new(pairs)).map(Self).map_err(|error| {
            let given: Vec<_> = pairs.into_owned().collect();
            let path = error.path().to_string();
            let (name, reason) = describe(&path, &given, &error.into_inner().to_string());
            Failure::malformed_part(FieldError::new(format!("?{}", abridged(&name)), reason))
        })
    }
}

/// The name of the invalid parameter, and an error message with the given and the allowed value. `reason` is the parser's error.
fn describe(path: &str, given: &[(String, String)], reason: &str) -> (String, String) {
    let value = || given.iter().find(|(name, _)| name == path).map(|(_, value)| abridged(value)).unwrap_or_default();
    let reason = match ParseError::of(reason) {
        ParseError::Repeated(name) => return (name, "is given more than once".to_owned()),
        ParseError::Missing(name) => return (name, "is missing".to_owned()),
        ParseError::Unknown(known) => format!("is an unknown parameter; supported parameters: {}", known.join(", ")),
        ParseError::Invalid { .. } if path == "limit" => {
            format!("is “{}”; it must be a whole number from 1 to {PAGE_ITEMS_MAX}", value())
        }
        ParseError::Invalid { expected, .. } => format!("is “{}”; it must be {expected}", value()),
        ParseError::Other(reason) => reason,
    };
    (path.to_owned(), reason)
}

/// The object id in a path.
pub(crate) struct Id(pub(crate) u64);

impl<S: Send + Sync> FromRequestParts<S> for Id {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Failure> {
        let path = Path::<u64>::from_request_parts(parts, state).await;
        path.map(|Path(number)| Self(number)).map_err(|_| Failure::no_such_path(&abridged(parts.uri.path())))
    }
}

/// Parses a cursor of the current epoch. `pointer` locates it in the request.
pub(crate) fn cursor(pointer: &str, text: &str, state: &State) -> Result<Cursor, Failure> {
    of_epoch(bursar_wire::objects::parse_cursor(pointer, text).map_err(Failure::malformed_part)?, state)
}

/// Parses a revision of the current epoch, given as a number or cursor. `pointer` locates it in the request.
pub(crate) fn revision(pointer: &str, text: &str, state: &State) -> Result<Cursor, Failure> {
    if let Ok(revision) = text.parse::<u64>() {
        return Ok(Cursor { epoch: state.epoch(), revision: Revision(revision) });
    }
    if let Ok(cursor) = text.parse::<Cursor>() {
        return of_epoch(cursor, state);
    }
    let reason = "must be a revision or a cursor, for example 42 or 1-42";
    Err(Failure::malformed_part(FieldError::new(pointer, reason)))
}

/// A point in the history.
pub(crate) enum Moment {
    Revision(Cursor),
    /// The last revision at or before a time.
    Time(Timestamp),
}

/// Parses a revision of the current epoch, or a time. `pointer` locates it in the request.
pub(crate) fn moment(pointer: &str, text: &str, state: &State) -> Result<Moment, Failure> {
    if text.parse::<u64>().is_ok() || text.parse::<Cursor>().is_ok() {
        return revision(pointer, text, state).map(Moment::Revision);
    }
    times::timestamp(pointer, text).map(Moment::Time).map_err(|_| {
        let reason = "must be a revision, a cursor or an RFC 3339 time, for example 42, 1-42 or 2031-05-17T08:30:00Z";
        Failure::malformed_part(FieldError::new(pointer, reason))
    })
}

fn of_epoch(cursor: Cursor, state: &State) -> Result<Cursor, Failure> {
    if cursor.epoch == state.epoch() { Ok(cursor) } else { Err(Failure::foreign_epoch(cursor, state)) }
}
