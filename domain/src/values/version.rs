//! Versions such as `4.3.5` and patterns such as `4.3.x`.

use std::{cmp::Ordering, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// The maximum count of numbers in a version.
const NUMBERS_MAX: usize = 8;

/// Numbers separated by dots. Zeros at the end do not matter: 3.7 and 3.7.0 are equal.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version(Vec<u32>);

/// A version, or all versions that start with the same numbers: `4.3.x` stands for 4.3, 4.3.0 and 4.3.5.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct VersionPattern {
    start: Version,
    /// Whether the pattern ends with `.x`.
    is_open: bool,
}

/// Why a text is not a version or a pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VersionError {
    #[error("“{0}” is not a version: {advice}", advice = advice(.0))]
    Version(String),
    #[error("“{0}” is not a version pattern: it must be a version such as 4.3.5, or end with x, as in 4.3.x")]
    Pattern(String),
}

fn advice(text: &str) -> String {
    let numbers: Option<Vec<u32>> = text.split('.').map(|part| part.parse().ok().filter(|_| !part.starts_with('+'))).collect();
    match numbers.filter(|numbers| numbers.len() <= NUMBERS_MAX) {
        Some(numbers) => format!("a number must not start with a zero, so write {}", Version(numbers)),
        None => format!("it must consist of 1 to {NUMBERS_MAX} numbers separated by dots, for example 4.3.5"),
    }
}

impl Version {
    /// The numbers at the start of a program's version, for instance 0.2.0 of `0.2.0-rc1`.
    pub fn of_program(version: &str) -> Option<Self> {
        let end = version.find(|character: char| !character.is_ascii_digit() && character != '.').unwrap_or(version.len());
        version[..end].parse().ok()
    }

    /// The numbers without zeros at the end.
    fn significant(&self) -> &[u32] {
        let end = self.0.iter().rposition(|number| *number != 0).map_or(0, |last| last + 1);
        &self.0[..end]
    }
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.significant() == other.significant()
    }
}

impl Eq for Version {}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Version {
    fn cmp(&self, other: &Self) -> Ordering {
        self.significant().cmp(other.significant())
    }
}

impl FromStr for Version {
    type Err = VersionError;

    fn from_str(text: &str) -> Result<Self, VersionError> {
        let number = |part: &str| {
            let is_canonical = part == "0" || !part.starts_with(['0', '+']);
            part.parse::<u32>().ok().filter(|_| is_canonical)
        };
        let numbers: Option<Vec<u32>> = text.split('.').map(number).collect();
        let numbers = numbers.filter(|numbers| numbers.len() <= NUMBERS_MAX);
        numbers.map(Self).ok_or_else(|| VersionError::Version(text.to_owned()))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&numbers.join("."))
    }
}

impl TryFrom<String> for Version {
    type Error = VersionError;

    fn try_from(text: String) -> Result<Self, VersionError> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> Self {
        version.to_string()
    }
}

impl VersionPattern {
    pub fn matches(&self, version: &Version) -> bool {
        if !self.is_open {
            return self.start == *version;
        }
        let numbers = version.0.iter().copied().chain(std::iter::repeat(0));
        self.start.0.iter().copied().eq(numbers.take(self.start.0.len()))
    }
}

impl From<Version> for VersionPattern {
    fn from(version: Version) -> Self {
        Self { start: version, is_open: false }
    }
}

impl FromStr for VersionPattern {
    type Err = VersionError;

    fn from_str(text: &str) -> Result<Self, VersionError> {
        let (start, is_open) = text.strip_suffix(".x").map_or((text, false), |start| (start, true));
        let start: Version = start.parse().map_err(|_| VersionError::Pattern(text.to_owned()))?;
        Ok(Self { start, is_open })
    }
}

impl fmt::Display for VersionPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.start, if self.is_open { ".x" } else { "" })
    }
}

impl TryFrom<String> for VersionPattern {
    type Error = VersionError;

    fn try_from(text: String) -> Result<Self, VersionError> {
        text.parse()
    }
}

impl From<VersionPattern> for String {
    fn from(pattern: VersionPattern) -> Self {
        pattern.to_string()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use super::*;

    fn version(text: &str) -> Version {
        text.parse().unwrap()
    }

    #[test]
    fn versions_are_ordered_by_number() {
        for (lower, higher) in [("3.6.4", "3.7"), ("4.3.5", "4.3.10"), ("4.3", "4.3.0.1"), ("9", "10.0")] {
            assert!(version(lower) < version(higher), "{lower} < {higher}");
        }
        assert_eq!(version("3.7"), version("3.7.0"));
        assert_eq!(version("3.7.0").to_string(), "3.7.0");
    }

    #[test]
    fn pattern_matches_versions_with_the_same_start() {
        let matches = |pattern: &str, text: &str| pattern.parse::<VersionPattern>().unwrap().matches(&version(text));
        for matching in ["4.3", "4.3.0", "4.3.5", "4.3.5.1"] {
            assert!(matches("4.3.x", matching), "{matching}");
        }
        for other in ["4", "4.2.9", "4.30.1", "5.4.3"] {
            assert!(!matches("4.3.x", other), "{other}");
        }
        assert!(matches("4.3.5", "4.3.5.0") && !matches("4.3.5", "4.3.5.1"));
    }

    #[test]
    fn program_version_may_have_a_suffix() {
        assert_eq!(Version::of_program("0.2.0-rc1"), Some(version("0.2")));
        assert_eq!(Version::of_program("0.2.0"), Some(version("0.2")));
        assert_eq!(Version::of_program("next"), None);
    }

    #[test]
    fn errors_show_the_text_and_an_example() {
        for wrong in ["", "4..1", "4.3.", "v4.3", "+4", "-1", "4.3-rc1", "1.2.3.4.5.6.7.8.9", "4294967296"] {
            let error = wrong.parse::<Version>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("“{wrong}” is not a version: ")) && error.ends_with("4.3.5"), "{error}");
        }
        let zero = "2026.01.05".parse::<Version>().unwrap_err().to_string();
        assert!(zero.ends_with("a number must not start with a zero, so write 2026.1.5"), "{zero}");
        for wrong in ["x", ".x", "4.x.1", "4.3.*", "4.3x", "4.x.x"] {
            let error = wrong.parse::<VersionPattern>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("“{wrong}” is not a version pattern: ")), "{error}");
        }
    }
}
