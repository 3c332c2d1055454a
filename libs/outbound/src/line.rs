//! Reduces untrusted text to one line.

use bursar_domain::text::is_terminal_control;

/// The characters of a server's text that are kept.
const QUOTE_CHARS_MAX: usize = 200;

/// The text of a server or a library, made safe for logs, terminals and the ledger.
pub fn quote(text: &str) -> String {
    one_line(text, QUOTE_CHARS_MAX).trim_end_matches('.').to_owned()
}

/// `text` without control characters, direction marks and repeated white space, truncated to `chars_max` characters.
pub fn one_line(text: &str, chars_max: usize) -> String {
    let is_separator = |character: char| {
        character.is_whitespace() || is_terminal_control(character) || matches!(character, '\u{200e}' | '\u{200f}')
    };
    let line = text.split(is_separator).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    if line.chars().count() <= chars_max { line } else { line.chars().take(chars_max - 1).chain(['…']).collect() }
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
}
