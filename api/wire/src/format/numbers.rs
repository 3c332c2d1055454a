//! Numbers as people write them.

use std::str::FromStr;

/// Parses a whole number. A zero fraction is accepted, as in 5.0.
pub fn parse_whole_number<T: FromStr>(text: &str) -> Result<T, String> {
    let digits = text.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0') && !fraction.is_empty());
    digits.map_or(text, |(digits, _)| digits).parse().map_err(|_| "must be a whole number".to_owned())
}
