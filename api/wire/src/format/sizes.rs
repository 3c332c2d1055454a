//! Sizes as people write them, for instance `500GB` or `2TiB`. The API uses bytes.

use std::str::FromStr;

/// Why a text is not a valid size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SizeError {
    #[error("must be a size such as 500GB, 1.5TB or 2TiB, or a number of bytes")]
    NoNumber,
    #[error("unknown unit {unit}; valid units: {}", unit_names())]
    UnknownUnit {
        /// The unknown unit.
        unit: String,
    },
    #[error("must be at least one byte")]
    Zero,
    #[error("must be less than {} bytes", u64::MAX)]
    TooLarge,
}

/// Units by size in ascending order. `K`, `M` and `G` alone are missing because they are ambiguous: decimal or binary.
const UNITS: [(&str, u64); 13] = [
    ("B", 1),
    ("kB", 1_000),
    ("KiB", 1 << 10),
    ("MB", 1_000_000),
    ("MiB", 1 << 20),
    ("GB", 1_000_000_000),
    ("GiB", 1 << 30),
    ("TB", 1_000_000_000_000),
    ("TiB", 1 << 40),
    ("PB", 1_000_000_000_000_000),
    ("PiB", 1 << 50),
    ("EB", 1_000_000_000_000_000_000),
    ("EiB", 1 << 60),
];

fn unit_names() -> String {
    UNITS.map(|(name, _)| name).join(", ")
}

/// Parses a size: a number, optionally with a fraction, and a unit in upper or lower case. Without a unit it is in bytes.
/// Fractions of a byte are dropped.
pub fn parse(text: &str) -> Result<u64, SizeError> {
    let digits = text.find(|character: char| !character.is_ascii_digit() && character != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit = unit.trim_start();
    let known = UNITS.iter().find(|(name, _)| unit.eq_ignore_ascii_case(name) || (unit.is_empty() && *name == "B"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() || fraction.contains('.') {
        return Err(SizeError::NoNumber);
    }
    let (_, unit) = known.ok_or_else(|| SizeError::UnknownUnit { unit: unit.to_owned() })?;
    // With the largest unit, digits beyond this limit are less than a byte.
    let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS_MAX)];
    let scaled: u128 = format!("{whole}{fraction}").parse().map_err(|_| SizeError::TooLarge)?;
    let bytes = scaled.checked_mul((*unit).into()).ok_or(SizeError::TooLarge)? / 10_u128.pow(fraction.len() as u32);
    match u64::try_from(bytes) {
        Ok(0) => Err(SizeError::Zero),
        Ok(bytes) => Ok(bytes),
        Err(_) => Err(SizeError::TooLarge),
    }
}

const FRACTION_DIGITS_MAX: usize = 18;

/// Formats a size in binary units, so that all sizes can be compared. It is rounded down to one decimal place.
pub fn display(bytes: u64) -> String {
    bursar_domain::wording::size(bytes).to_string()
}

/// Formats a size for an input, without rounding. Uses the unit that gives a short whole number, as the size was probably entered
/// in it.
pub fn exact(bytes: u64) -> String {
    const EXACT_MAX: u64 = 9_999;
    let is_exact = |size: u64| bytes.is_multiple_of(size) && (1..=EXACT_MAX).contains(&(bytes / size));
    let (unit, size) = UNITS.into_iter().rev().find(|(_, size)| is_exact(*size)).unwrap_or(UNITS[0]);
    format!("{} {unit}", bytes / size)
}

/// A size limit. `None` means `unlimited`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SizeLimit(pub Option<u64>);

impl FromStr for SizeLimit {
    type Err = SizeError;

    fn from_str(text: &str) -> Result<Self, SizeError> {
        if text == UNLIMITED { Ok(Self(None)) } else { parse(text).map(|bytes| Self(Some(bytes))) }
    }
}

pub fn display_limit(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| UNLIMITED.to_owned(), display)
}

const UNLIMITED: &str = "unlimited";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_has_a_decimal_or_binary_unit() {
        for (text, bytes) in [
            ("1", 1),
            ("500GB", 500_000_000_000),
            ("500 gb", 500_000_000_000),
            ("2TiB", 2 << 40),
            ("1.5TB", 1_500_000_000_000),
            ("0.5KiB", 512),
            ("1.1TiB", 1_209_462_790_553),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn invalid_size_is_rejected_with_its_reason() {
        for text in ["", "GB", ".5GB", "1.2.3GB", "-1", "unlimited"] {
            assert_eq!(parse(text), Err(SizeError::NoNumber), "{text}");
        }
        for text in ["0", "0TB", "0.4B"] {
            assert_eq!(parse(text), Err(SizeError::Zero), "{text}");
        }
        for text in ["18446744073709551616", "16EiB", "99999999999999999999999999999999999999999999 B"] {
            assert_eq!(parse(text), Err(SizeError::TooLarge), "{text}");
        }
        assert_eq!(parse("5G"), Err(SizeError::UnknownUnit { unit: "G".into() }));
        let display = parse("5 bytes").unwrap_err().to_string();
        assert!(display.starts_with("unknown unit bytes; valid units: B, kB, KiB, MB"), "{display}");
    }

    #[test]
    fn exact_size_has_the_unit_that_was_entered() {
        for text in ["1 B", "999 B", "4 KiB", "500 GB", "1500 GB", "2 TiB", "8191 PiB", "3 EB", "12345 B"] {
            assert_eq!(exact(parse(text).unwrap()), text);
        }
    }

    #[test]
    fn size_is_shown_in_binary_units() {
        assert_eq!([6_000_000, 6 << 20, 1_023].map(display), ["5.7 MiB", "6 MiB", "1023 B"]);
        assert_eq!(display(0), "0 B");
        assert_eq!(display(12_345), "12.0 KiB");
        assert_eq!(display(1_999_999_999_999), "1.8 TiB");
        assert_eq!(display(u64::MAX), "15.9 EiB");
    }

    #[test]
    fn unlimited_is_a_valid_size_limit() {
        assert_eq!("unlimited".parse(), Ok(SizeLimit(None)));
        assert_eq!("1GiB".parse(), Ok(SizeLimit(Some(1 << 30))));
        assert_eq!((display_limit(None), display_limit(Some(1 << 30))), ("unlimited".into(), "1 GiB".into()));
    }
}
