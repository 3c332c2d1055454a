//! Numbers as people write them.

use std::str::FromStr;

/// Parses a whole number. A zero fraction is accepted, as in 5.0.
pub fn parse_whole_number<T: FromStr>(text: &str) -> Result<T, String> {
    let digits = text.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0') && !fraction.is_empty());
    digits.map_or(text, |(digits, _)| digits).parse().map_err(|_| "must be a whole number".to_owned())
}

/// Formats a number with thousands separators.
pub fn with_separators(number: u64) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_separators() {
        assert_eq!([0, 999, 1_000, 1_234_567].map(with_separators), ["0", "999", "1,000", "1,234,567"]);
    }
}
