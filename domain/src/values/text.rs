//! Names, descriptions and addresses from user input.

use std::{borrow::Cow, fmt};

use serde::{Deserialize, Serialize};

pub use crate::unicode::{comparison_key, composed};
use crate::{
    level::Level,
    rejection::{FieldFault, Rejection},
    unicode::{self, is_blank},
};

/// The maximum length of a name in characters (Unicode scalar values).
pub const NAME_CHARACTERS_MAX: u32 = 128;
/// The maximum length of a text in characters.
pub const TEXT_CHARACTERS_MAX: u32 = 4_096;
/// The maximum length of an address in bytes.
pub const ADDRESS_BYTES_MAX: usize = 262;

/// The address of a client as the history keeps it.
pub(crate) fn client_address(address: &str) -> String {
    address.chars().take(ADDRESS_BYTES_MAX).collect()
}

/// A name: 1 to 128 characters, without control characters or surrounding whitespace. From the second feature level on, new
/// names have no invisible characters either. Uniqueness is based on [`Name::folded`] at the first level, and on
/// [`Name::comparison_key`] from the second level on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Name(String);

impl Name {
    /// Parses the name in `field` of a request.
    pub fn parse(field: &'static str, text: &str) -> Result<Self, Rejection> {
        let fault = if text.is_empty() {
            FieldFault::Empty
        } else if longer_than(text, NAME_CHARACTERS_MAX) {
            FieldFault::TooLong { characters_max: NAME_CHARACTERS_MAX }
        } else if text.chars().any(char::is_control) {
            FieldFault::ControlCharacter
        } else if text.starts_with(is_blank) || text.ends_with(is_blank) {
            FieldFault::SurroundingBlank
        } else {
            return Ok(Self(text.to_owned()));
        };
        Err(Rejection::InvalidField { field: field.to_owned(), fault })
    }

    /// Parses a name by the rules of a feature level. `current` is the present name of the object, if it exists. It stays
    /// valid, even if the level no longer allows it.
    pub fn parse_at(level: Level, field: &'static str, text: &str, current: Option<&Self>) -> Result<Self, Rejection> {
        if let Some(current) = current.filter(|current| current.0 == text) {
            return Ok(current.clone());
        }
        let name = Self::parse(field, text)?;
        let fault = if level < Level::SECOND { None } else { unicode::fault_in_name(text) };
        fault.map_or(Ok(name), |fault| Err(Rejection::InvalidField { field: field.to_owned(), fault }))
    }

    /// The key for uniqueness at the first feature level.
    pub fn folded(&self) -> String {
        self.0.to_ascii_lowercase()
    }

    /// The key for uniqueness from the second feature level on, and for searching at any level.
    pub fn comparison_key(&self) -> String {
        comparison_key(&self.0)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Free text: at most 4,096 characters, with line breaks and tabs as the only control characters. From the second feature level
/// on, new texts have no characters that change the direction of other text either.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Text(String);

impl Text {
    /// Parses the text in `field` of a request.
    pub fn parse(field: &'static str, text: &str) -> Result<Self, Rejection> {
        let fault = if longer_than(text, TEXT_CHARACTERS_MAX) {
            FieldFault::TooLong { characters_max: TEXT_CHARACTERS_MAX }
        } else if !is_printable_ascii(text)
            && text.chars().any(|character| character.is_control() && !matches!(character, '\n' | '\t'))
        {
            FieldFault::ControlCharacter
        } else {
            return Ok(Self(text.to_owned()));
        };
        Err(Rejection::InvalidField { field: field.to_owned(), fault })
    }

    /// The beginning of a program's output, in one line. It cannot be rejected, because that would hide the failure that it explains.
    pub(crate) fn of_output(output: &str, characters_max: usize) -> Self {
        let printable = output.chars().map(|character| if is_terminal_control(character) { ' ' } else { character });
        Self(printable.take(characters_max.min(TEXT_CHARACTERS_MAX as usize)).collect::<String>().trim().to_owned())
    }

    /// Parses a text by the rules of a feature level. `current` is the present text, if any, which stays valid.
    pub fn parse_at(level: Level, field: &'static str, text: &str, current: Option<&Self>) -> Result<Self, Rejection> {
        if let Some(current) = current.filter(|current| current.0 == text) {
            return Ok(current.clone());
        }
        let parsed = Self::parse(field, text)?;
        let fault = if level < Level::SECOND { None } else { unicode::fault_in_text(text) };
        fault.map_or(Ok(parsed), |fault| Err(Rejection::InvalidField { field: field.to_owned(), fault }))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The maximum length of an e-mail address in bytes.
const EMAIL_BYTES_MAX: usize = 254;

/// An e-mail address, or empty. Only the rough form is validated: mail servers decide the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Email(String);

impl Email {
    /// Parses the address in `field` of a request.
    pub fn parse(field: &'static str, text: &str) -> Result<Self, Rejection> {
        let is_part =
            |part: &str| !part.is_empty() && !part.chars().any(|character| is_blank(character) || is_terminal_control(character));
        let is_address = text.rsplit_once('@').is_some_and(|(mailbox, domain)| is_part(mailbox) && is_part(domain));
        if text.is_empty() || (is_address && text.len() <= EMAIL_BYTES_MAX) {
            return Ok(Self(text.to_owned()));
        }
        Err(Rejection::InvalidField { field: field.to_owned(), fault: FieldFault::InvalidEmail })
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// An address in the form `host:port`, with IPv6 hosts in brackets. Only the syntax is validated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Address(String);

impl Address {
    /// Parses the address in `field` of a request.
    pub fn parse(field: &'static str, text: &str) -> Result<Self, Rejection> {
        let well_formed =
            text.len() <= ADDRESS_BYTES_MAX && text.rsplit_once(':').is_some_and(|(host, port)| is_host(host) && is_port(port));
        if well_formed {
            Ok(Self(text.to_owned()))
        } else {
            Err(Rejection::InvalidField { field: field.to_owned(), fault: FieldFault::InvalidAddress })
        }
    }

    /// The address in an HTTPS URL, in a form that is equal for all its spellings.
    pub fn of_url(authority: &str) -> Option<Self> {
        let (host, port) = authority.rsplit_once(':').filter(|(_, port)| is_port(port)).unwrap_or((authority, "443"));
        Self::parse("address", &format!("{}:{port}", host.trim_end_matches('.').to_ascii_lowercase())).ok()
    }

    /// An IPv6 address keeps its brackets.
    pub fn host(&self) -> &str {
        self.0.rsplit_once(':').map_or(&self.0, |(host, _)| host)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Accepts letters, digits, and the other characters in host names and (within brackets) in IPv6 addresses with zones.
fn is_host(text: &str) -> bool {
    let bracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let (host, marks) = bracketed.map_or((text, "-._"), |host| (host, "-._:%"));
    !host.is_empty() && host.chars().all(|character| character.is_ascii_alphanumeric() || marks.contains(character))
}

fn is_port(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<u16>().is_ok_and(|port| port != 0)
}

/// Escapes control characters and characters that reorder the surrounding text. Use it to display text from another machine,
/// which could otherwise control the terminal or forge log lines.
pub fn escape_control(text: &str) -> Cow<'_, str> {
    escape(text, |_| false)
}

/// Like [`escape_control`], but keeps line breaks and tabs.
pub fn escape_control_in_lines(text: &str) -> Cow<'_, str> {
    escape(text, |character| matches!(character, '\n' | '\t'))
}

/// Whether the character is a control character or reorders the surrounding text.
pub fn is_terminal_control(character: char) -> bool {
    character.is_control() || is_bidi_control(character)
}

/// `text` without control characters, direction marks and repeated white space, truncated to `chars_max` characters.
pub fn one_line(text: &str, chars_max: usize) -> String {
    let is_separator = |character: char| {
        character.is_whitespace() || is_terminal_control(character) || matches!(character, '\u{200e}' | '\u{200f}')
    };
    let line = text.split(is_separator).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    if line.chars().count() <= chars_max { line } else { line.chars().take(chars_max - 1).chain(['…']).collect() }
}

fn escape(text: &str, is_kept: fn(char) -> bool) -> Cow<'_, str> {
    let acts = |character: char| is_terminal_control(character) && !is_kept(character);
    if !text.chars().any(acts) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if acts(character) { escaped.extend(character.escape_default()) } else { escaped.push(character) }
    }
    Cow::Owned(escaped)
}

/// The overrides, embeddings and isolates of the Unicode bidirectional algorithm.
const fn is_bidi_control(character: char) -> bool {
    matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Stops counting at the limit, so that a text of many megabytes is rejected without reading all of it.
fn longer_than(text: &str, characters_max: u32) -> bool {
    text.len() > characters_max as usize && text.chars().nth(characters_max as usize).is_some()
}

/// Much faster than decoding the characters: a loop without an early exit is compiled to vector instructions.
fn is_printable_ascii(text: &str) -> bool {
    text.bytes().fold(true, |printable, byte| printable & matches!(byte, b' '..=b'~'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_removed_and_long_text_is_truncated() {
        assert_eq!(one_line(" a\r\nBcc: b\u{1b}[2J\u{202e}c ", 20), "a Bcc: b [2J c");
        assert_eq!(one_line("ääää", 4), "ääää");
        assert_eq!(one_line("äääää", 4), "äää…");
    }

    #[test]
    fn control_characters_are_escaped_for_display() {
        assert_eq!(escape_control("a\u{1b}[2Jb\r\nc\u{9b}d\u{7f}\u{202e}e"), r"a\u{1b}[2Jb\r\nc\u{9b}d\u{7f}\u{202e}e");
        assert_eq!(escape_control_in_lines("a\n\tb\u{7}"), "a\n\tb\\u{7}");
        assert!(matches!(escape_control("Zürich \u{200f}עברית"), Cow::Borrowed(_)), "plain text is not copied");
    }
}
