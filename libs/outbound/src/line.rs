//! Reduces untrusted text to one line.

use bursar_domain::text::one_line;

/// The characters of a server's text that are kept.
const QUOTE_CHARS_MAX: usize = 200;

/// The text of a server or a library, made safe for logs, terminals and the ledger.
pub fn quote(text: &str) -> String {
    one_line(text, QUOTE_CHARS_MAX).trim_end_matches('.').to_owned()
}
