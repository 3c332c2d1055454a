//! The file format of exported events, and its verification without a cluster.
//!
//! An export has one JSON document per line: a [`Header`], the events as in the event stream with their stored records, and a
//! [`Footer`]. Each record contains the hash of the one before it, so an altered record does not match the next one. A file that
//! was rewritten completely is consistent: only a hash that was saved elsewhere reveals it.

use std::{
    collections::BTreeSet,
    fmt,
    io::{self, BufRead, Read},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{Cursor, Epoch, Hash, Revision, Sealed};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::events::{EventLine, StreamItem};

const FORMAT: &str = "bursar-events";
const VERSION: u32 = 1;
/// The maximum length of a line, in bytes. The same as in the event stream.
const LINE_BYTES_MAX: u64 = 16 << 20;
/// The maximum length of a value in an error, in characters.
const VALUE_CHARS_MAX: usize = 120;

/// The first line of an export.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Always `bursar-events`.
    format: String,
    /// The version of the format.
    version: u32,
    /// The release that wrote the file. The wording of events may differ between releases.
    release: String,
    /// The id of the cluster.
    cluster: String,
    /// The cursor before the first event.
    from: String,
    /// The cursor of the last event.
    to: String,
    /// The hash of the record before the first one.
    previous: Hash,
}

impl Header {
    /// `release` is the version of the running program.
    pub fn new(release: &str, cluster: String, from: Cursor, to: Cursor, previous: Hash) -> Self {
        let (from, to) = (from.to_string(), to.to_string());
        Self { format: FORMAT.to_owned(), version: VERSION, release: release.to_owned(), cluster, from, to, previous }
    }

    fn parse(text: &str) -> Result<(Self, Cursor, Cursor), String> {
        let value: Value = serde_json::from_str(text).map_err(|_| "its first line is not JSON")?;
        if value["format"] != FORMAT {
            return Err(format!("its first line does not name the format {FORMAT}"));
        }
        if value["version"] != VERSION {
            let found = shortened(Some(&value["version"]));
            return Err(format!("its format has version {found}, but this release supports only version {VERSION}"));
        }
        let header: Self = serde_json::from_value(value).map_err(|error| format!("its first line is malformed: {error}"))?;
        match (header.from.parse::<Cursor>(), header.to.parse::<Cursor>()) {
            (Ok(from), Ok(to)) if from.epoch == to.epoch && from.revision < to.revision => Ok((header, from, to)),
            _ => Err("its first line names no range of events".to_owned()),
        }
    }
}

/// The last line of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Footer {
    /// The number of events.
    pub events: u64,
    /// The hash of the last record.
    pub head: Hash,
}

/// A header or footer as a line, without the line break.
pub fn line(document: &impl Serialize) -> String {
    serde_json::to_string(document).expect("the documents have text keys and finite numbers")
}

/// An event as a line, without the line break: the item of the event stream with its record.
pub fn event_line(epoch: Epoch, sealed: &Sealed) -> String {
    let record = Some(STANDARD.encode(&sealed.bytes));
    line(&StreamItem::Event(EventLine { record, ..EventLine::in_epoch(epoch, &sealed.record) }))
}

/// The stored record of an event that was read with `records=true`.
pub fn stored_record(event: &EventLine) -> Result<Sealed, String> {
    decoded(event.record.as_deref().ok_or("the record is missing")?)
}

fn decoded(record: &str) -> Result<Sealed, String> {
    let bytes = STANDARD.decode(record).map_err(|_| "the record is not valid base64")?;
    Sealed::open(bytes).map_err(|error| format!("the record cannot be decoded: {error}"))
}

/// The contents of an intact export.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verified {
    /// The id of the cluster, as in the header.
    pub cluster: String,
    /// The cursor before the first event.
    pub from: String,
    /// The cursor of the last event.
    pub to: String,
    /// The number of events.
    pub events: u64,
    /// The hash of the last record.
    pub head: Hash,
}

/// Why an export was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    #[error("cannot read the file: {0}")]
    Io(#[from] io::Error),
    #[error("not an export of events: {0}")]
    NotAnExport(String),
    #[error(transparent)]
    Altered(#[from] Altered),
}

/// The first altered record or line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Altered {
    pub position: Position,
    pub difference: String,
}

impl std::error::Error for Altered {}

impl fmt::Display for Altered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.position, self.difference)
    }
}

/// A record or line in an export.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The number of the line, from 1.
    pub line: u64,
    /// `None` for the first and the last line.
    pub revision: Option<Revision>,
    /// The time of the event, if known.
    pub time: Option<String>,
    /// The kind of the event, if known.
    pub kind: Option<String>,
}

impl Position {
    fn altered(&self, difference: impl Into<String>) -> Altered {
        Altered { position: self.clone(), difference: difference.into() }
    }

    /// Adds the time and kind that an invalid line shows.
    fn with_shown(self, text: &str) -> Self {
        let value: Value = serde_json::from_str(text).unwrap_or_default();
        let field = |name: &str| value[name].as_str().map(|text| text.chars().take(VALUE_CHARS_MAX).collect());
        Self { time: field("time"), kind: field("kind"), ..self }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(revision) = self.revision {
            write!(f, "revision {revision} in ")?;
        }
        write!(f, "line {}", self.line)?;
        match (&self.time, &self.kind) {
            (Some(time), Some(kind)) => write!(f, " ({kind}, {time})"),
            _ => Ok(()),
        }
    }
}

/// Verifies an export: the hash chain, and that the readable fields of each event match its record. If `expected_head` is given,
/// the last record must have this hash. `own_release` is the version of the running program. Reads line by line.
///
/// # Errors
/// The first altered record, or why the file is not an export.
pub fn verify(file: impl BufRead, expected_head: Option<Hash>, own_release: &str) -> Result<Verified, VerifyError> {
    let mut lines = Lines { file, number: 0 };
    let header = match lines.read()? {
        Some(text) => text.and_then(|text| Header::parse(&text)),
        None => Err("the file is empty".to_owned()),
    };
    let (header, from, to) = header.map_err(VerifyError::NotAnExport)?;
    verify_events(&mut lines, &header, (from, to), expected_head).map_err(|error| match error {
        VerifyError::Altered(Altered { position, difference }) if header.release != own_release => {
            let release: String = header.release.chars().take(VALUE_CHARS_MAX).collect();
            let difference = format!("{difference}; release {release} wrote the file, so verify it with that release, too");
            Altered { position, difference }.into()
        }
        error => error,
    })
}

fn verify_events<R: BufRead>(
    lines: &mut Lines<R>,
    header: &Header,
    (from, to): (Cursor, Cursor),
    expected_head: Option<Hash>,
) -> Result<Verified, VerifyError> {
    let mut last = Position { line: 1, ..Position::default() };
    let (mut revision, mut head, mut events) = (from.revision, header.previous, 0);
    loop {
        let text = lines.read()?;
        let expected = Revision(revision.0.saturating_add(1));
        let missing = (expected <= to.revision).then_some(expected);
        let here = Position { line: lines.number, revision: missing, ..Position::default() };
        let text = match text {
            Some(text) => text.map_err(|reason| here.altered(reason))?,
            None => return Err(here.altered("the file ends here, but its last line is missing").into()),
        };
        let sealed = match Content::parse(&text) {
            Ok(Content::Event(sealed)) => sealed,
            Ok(Content::Footer(footer)) => {
                if revision != to.revision {
                    let reason = format!("the events end at revision {revision}, but the first line names {to} as the last one");
                    return Err(here.altered(reason).into());
                }
                if footer.head != head {
                    return Err(last.altered("its hash differs from the one in the last line").into());
                }
                if footer.events != events {
                    return Err(here.altered(format!("it counts {} events, but there are {events}", footer.events)).into());
                }
                // Editors add blank lines at the end.
                while let Some(text) = lines.read()? {
                    if !text.is_ok_and(|text| text.trim().is_empty()) {
                        return Err(Position { line: lines.number, ..here }.altered("the export ends before this line").into());
                    }
                }
                if let Some(expected) = expected_head.filter(|expected| *expected != head) {
                    return Err(last.altered(format!("its hash is {head}, but {expected} was expected")).into());
                }
                let Header { cluster, from, to, .. } = header.clone();
                return Ok(Verified { cluster, from, to, events, head });
            }
            Err(reason) => return Err(here.with_shown(&text).altered(reason).into()),
        };
        let record = &sealed.record;
        if record.revision != expected {
            let reason = format!("expected here, but the line contains revision {}", record.revision);
            return Err(here.altered(reason).into());
        }
        let (time, kind) = (Some(record.time.to_string()), Some(record.event.kind().to_owned()));
        let found = Position { line: lines.number, revision: Some(expected), time, kind };
        if record.previous != head {
            // Either the record before was altered, or the hash in this one. The next line has the original hash of this one.
            let is_intact = next_hash(lines).is_none_or(|hash| hash == sealed.hash);
            let altered = if is_intact { last } else { found };
            return Err(altered.altered("its hash differs from the one in the next line").into());
        }
        if let Some(difference) = difference(from.epoch, &sealed, &text) {
            return Err(found.altered(difference).into());
        }
        (last, revision, head, events) = (found, expected, sealed.hash, events + 1);
    }
}

/// The hash that the next line contains of the record before it.
fn next_hash<R: BufRead>(lines: &mut Lines<R>) -> Option<Hash> {
    let text = lines.read().ok()??.ok()?;
    Some(match Content::parse(&text).ok()? {
        Content::Event(sealed) => sealed.record.previous,
        Content::Footer(footer) => footer.head,
    })
}

/// How the line of an event differs from its record.
fn difference(epoch: Epoch, sealed: &Sealed, text: &str) -> Option<String> {
    let derived = event_line(epoch, sealed);
    if derived == text {
        return None;
    }
    let fields = |text: &str| match serde_json::from_str(text) {
        Ok(Value::Object(fields)) => fields,
        _ => serde_json::Map::new(),
    };
    let (shown, derived) = (fields(text), fields(&derived));
    let names: BTreeSet<&String> = shown.keys().chain(derived.keys()).collect();
    let differing = names.into_iter().find(|name| shown.get(*name) != derived.get(*name));
    Some(match differing {
        Some(name) => {
            let (shown, derived) = (shortened(shown.get(name)), shortened(derived.get(name)));
            format!(
                "the field {} is {shown}, but {derived} in the record",
                name.chars().take(VALUE_CHARS_MAX).collect::<String>()
            )
        }
        None => "the line has repeated fields, or another order or spacing than an export".to_owned(),
    })
}

fn shortened(value: Option<&Value>) -> String {
    let Some(value) = value else { return "missing".to_owned() };
    let text = value.to_string();
    match text.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// The content of a line after the first.
enum Content {
    Event(Box<Sealed>),
    Footer(Footer),
}

impl Content {
    fn parse(text: &str) -> Result<Self, String> {
        let value: Value = serde_json::from_str(text).map_err(|error| format!("the line is not valid JSON: {error}"))?;
        match value.get("record") {
            Some(Value::String(record)) => decoded(record).map(|sealed| Self::Event(Box::new(sealed))),
            Some(_) => Err("the record is not valid base64".to_owned()),
            None => serde_json::from_value(value)
                .map(Self::Footer)
                .map_err(|_| "the line is neither an event with its record nor the last line of an export".to_owned()),
        }
    }
}

struct Lines<R> {
    file: R,
    /// The number of the last line that was read, from 1.
    number: u64,
}

impl<R: BufRead> Lines<R> {
    /// The next line without its end, or why it is not text. `None` at the end of the file. Accepts a byte-order mark and Windows
    /// line ends, which editors add.
    fn read(&mut self) -> io::Result<Option<Result<String, String>>> {
        self.number += 1;
        let mut bytes = Vec::new();
        self.file.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes)?;
        if bytes.is_empty() {
            return Ok(None);
        }
        if bytes.len() as u64 == LINE_BYTES_MAX && !bytes.ends_with(b"\n") {
            return Ok(Some(Err(format!("the line is longer than {LINE_BYTES_MAX} bytes"))));
        }
        let Ok(text) = std::str::from_utf8(&bytes) else { return Ok(Some(Err("the line is not valid UTF-8".to_owned()))) };
        let text = text.strip_suffix('\n').unwrap_or(text);
        let text = text.strip_suffix('\r').unwrap_or(text);
        let text = if self.number == 1 { text.strip_prefix('\u{feff}').unwrap_or(text) } else { text };
        Ok(Some(Ok(text.to_owned())))
    }
}
