//! Text that a person saved or pasted: settings, secrets, certificates, request bodies.
//!
//! Editors, mail programs and shells may change such text. This module reverts the known changes for all readers: [`decode`]
//! handles encodings, [`without_white_space`] cleans secrets, and [`parse_toml`] reports the position of an error in a settings
//! file. Errors never include the text, because it may be a secret.

use std::borrow::Cow;

use serde::de::DeserializeOwned;

const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";
const UTF_16_LE_MARK: &[u8] = b"\xff\xfe";
const UTF_16_BE_MARK: &[u8] = b"\xfe\xff";

/// Why bytes are not text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// The byte-order mark indicates UTF-16, but the bytes are not valid UTF-16.
    #[error("invalid UTF-16 text: save it as UTF-8")]
    DamagedUtf16,
    /// A legacy code page, or a binary file.
    #[error("invalid UTF-8 at line {line}, column {column}: save it as UTF-8")]
    NotUtf8 {
        /// The line of the first invalid byte.
        line: usize,
        column: usize,
    },
    /// UTF-16 or UTF-32 without a byte-order mark, or a binary file.
    #[error("the text contains NUL characters, probably UTF-16 without a byte-order mark: save it as UTF-8")]
    Nul,
}

/// Decodes text as UTF-8, with or without a byte-order mark, or as UTF-16 with a byte-order mark, as Windows Notepad and
/// PowerShell write it.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let text = if let Some(units) = bytes.strip_prefix(UTF_16_LE_MARK) {
        Cow::Owned(decode_utf_16(units, u16::from_le_bytes)?)
    } else if let Some(units) = bytes.strip_prefix(UTF_16_BE_MARK) {
        Cow::Owned(decode_utf_16(units, u16::from_be_bytes)?)
    } else {
        let bytes = bytes.strip_prefix(UTF_8_MARK).unwrap_or(bytes);
        Cow::Borrowed(str::from_utf8(bytes).map_err(|error| {
            let valid = str::from_utf8(&bytes[..error.valid_up_to()]).unwrap_or_default();
            let (line, column) = position(valid, valid.len());
            TextError::NotUtf8 { line, column }
        })?)
    };
    if text.contains('\0') { Err(TextError::Nul) } else { Ok(text) }
}

/// Like [`decode`], for files that the program writes itself. Invalid bytes are replaced, and the code that parses the text
/// reports the damage.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes))
}

fn decode_utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextError> {
    let (units, rest) = bytes.as_chunks();
    if !rest.is_empty() {
        return Err(TextError::DamagedUtf16);
    }
    char::decode_utf16(units.iter().copied().map(unit)).collect::<Result<_, _>>().map_err(|_| TextError::DamagedUtf16)
}

/// Removes white space and invisible characters, which line wrapping and copying add to secrets, connection strings and license
/// keys. None of these contains white space itself.
pub fn without_white_space(text: &str) -> String {
    text.chars().filter(|character| !character.is_whitespace() && !is_invisible(*character)).collect()
}

/// Soft hyphen, zero-width spaces and joiners, word joiner, byte-order mark.
const fn is_invisible(character: char) -> bool {
    matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Position and reason of an error in a settings file. The line itself is not included, because it may contain a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {reason}")]
pub struct TomlError {
    /// Line number, starting at 1.
    pub line: usize,
    /// Column in characters, starting at 1.
    pub column: usize,
    pub reason: String,
}

pub fn parse_toml<T: DeserializeOwned>(text: &str) -> Result<T, TomlError> {
    parse_toml_without(text, &[])
}

/// Like [`parse_toml`], without these fields of the document.
pub(crate) fn parse_toml_without<T: DeserializeOwned>(text: &str, ignored: &[&str]) -> Result<T, TomlError> {
    let parse = || -> Result<T, toml::de::Error> {
        let mut document = toml::de::DeTable::parse(text)?;
        for field in ignored {
            document.get_mut().remove(*field);
        }
        serde::Deserialize::deserialize(toml::de::Deserializer::from(document))
    };
    parse().map_err(|error| {
        let (line, column) = position(text, error.span().map_or(0, |span| span.start));
        TomlError { line, column, reason: error.message().replace('\n', ", ") }
    })
}

/// Line and column of a byte offset, starting at 1.
fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let line = before.rsplit('\n').next().unwrap_or_default();
    (before.matches('\n').count() + 1, line.chars().count() + 1)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    fn utf_16(mark: &[u8], text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(text.encode_utf16().flat_map(unit)).collect()
    }

    #[test]
    fn encodings_with_a_byte_order_mark_are_decoded() {
        let text = "name = \"Zürich 🚢\"\r\n";
        assert_eq!(decode(text.as_bytes()).unwrap(), text);
        assert_eq!(decode(&[UTF_8_MARK, text.as_bytes()].concat()).unwrap(), text);
        assert_eq!(decode(&utf_16(UTF_16_LE_MARK, text, u16::to_le_bytes)).unwrap(), text);
        assert_eq!(decode(&utf_16(UTF_16_BE_MARK, text, u16::to_be_bytes)).unwrap(), text);
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn other_encodings_are_refused_with_their_cause() {
        assert_eq!(decode(b"a\nb\xfcc"), Err(TextError::NotUtf8 { line: 2, column: 2 }));
        assert_eq!(decode(&utf_16(b"", "abc", u16::to_le_bytes)), Err(TextError::Nul));
        assert_eq!(decode(&utf_16(b"\xff\xfe\0\0", "a\0b\0", u16::to_le_bytes)), Err(TextError::Nul), "UTF-32");
        for damaged in [&b"\xff\xfea"[..], b"\xff\xfe\x00\xd8"] {
            assert_eq!(decode(damaged), Err(TextError::DamagedUtf16));
        }
    }

    #[test]
    fn secret_survives_line_wrapping_and_copying() {
        for pasted in ["secret", " secret\n", "sec\r\nret\r\n", "\u{feff}s e\u{a0}c\tr\u{200b}et", "sec\u{ad}\nret"] {
            assert_eq!(without_white_space(pasted), "secret", "{pasted:?}");
        }
    }

    #[test]
    fn toml_error_has_a_position_and_shows_no_value() {
        #[derive(Debug, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Settings {
            #[serde(rename = "token")]
            _token: String,
        }
        let refused = |text: &str| parse_toml::<Settings>(text).unwrap_err();
        let unknown = refused("token = \"hunter2\"\ncolour = 1\n");
        assert_eq!((unknown.line, unknown.column), (2, 1));
        assert!(unknown.to_string().starts_with("line 2, column 1: unknown field `colour`"), "{unknown}");
        let open = refused("\ntoken = \"hunter2\n");
        assert_eq!(open.line, 2);
        assert!(!open.to_string().contains("hunter2"), "{open}");
    }
}
