//! Passwords that people choose.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, de::Error};
use utoipa::ToSchema;

/// A password, hidden by `Debug`. Read it with [`expose`](Self::expose).
///
/// Unlike in a [`Secret`](crate::Secret), spaces within it count. Only line breaks at the end are removed, which editors and
/// `echo` add to files. A password within JSON must not contain others.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String)]
pub struct Password(String);

impl Password {
    /// The minimum length in characters.
    pub const CHARACTERS_MIN: usize = 10;
    /// The maximum length in characters.
    pub const CHARACTERS_MAX: usize = 256;

    pub fn new(text: &str) -> Self {
        Self(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
    }

    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Whether the text has a single line. Several lines are usually the wrong file.
    pub fn is_single_line(&self) -> bool {
        !self.0.contains(['\r', '\n'])
    }

    /// Whether a new password may have this length.
    pub fn has_valid_length(&self) -> bool {
        (Self::CHARACTERS_MIN..=Self::CHARACTERS_MAX).contains(&self.0.chars().count())
    }
}

impl<'de> Deserialize<'de> for Password {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The error of serde would contain the value.
        let text = String::deserialize(deserializer).map_err(|_| D::Error::custom("a password must be a string"))?;
        let password = Self::new(&text);
        if password.is_single_line() { Ok(password) } else { Err(D::Error::custom("a password must not contain line breaks")) }
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_final_line_breaks_are_removed() {
        assert_eq!(Password::new("\u{feff}correct horse \r\n").expose(), "correct horse ");
        assert_eq!(format!("{:?}", Password::new("hunter2")), "Password(…)");
    }

    #[test]
    fn line_breaks_within_a_password_are_refused() {
        let parse = |json: &str| serde_json::from_str::<Password>(json);
        assert_eq!(parse(r#""correct horse\r\n""#).unwrap().expose(), "correct horse");
        for wrong in [r#""hunter2\nhunter3""#, r#""hunter2\rhunter3\n""#] {
            let error = parse(wrong).unwrap_err().to_string();
            assert!(error.contains("line breaks") && !error.contains("hunter"), "{error}");
        }
    }
}
