//! Secrets that do not appear in logs.

use std::fmt;

use bursar_domain::Hash;
use bursar_net::text::without_white_space;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// A string that is hidden by `Debug` and has no `Display`. Read it with [`expose`](Self::expose).
///
/// Secrets are often pasted into settings and request bodies, so deserializing removes white space, like
/// [`pasted`](Self::pasted).
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Removes all white space and invisible characters from a saved or pasted text.
    pub fn pasted(text: &str) -> Self {
        Self(without_white_space(text))
    }

    pub fn expose(&self) -> &str {
        &self.0
    }

    /// The hash that the ledger stores. Secrets are long and random, so an unsalted hash is sufficient.
    pub fn hash(&self) -> Hash {
        Hash::of(self.0.as_bytes())
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self::pasted(&text))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_the_secret() {
        assert_eq!(format!("{:?}", Some(Secret::new("hunter2"))), "Some(Secret(…))");
    }

    #[test]
    fn json_contains_the_plain_secret() {
        let secret: Secret = serde_json::from_str("\"hunter2\"").unwrap();
        assert_eq!(secret.expose(), "hunter2");
        assert_eq!(serde_json::to_string(&secret).unwrap(), "\"hunter2\"");
    }

    #[test]
    fn white_space_in_a_pasted_secret_is_removed() {
        let secret: Secret = serde_json::from_str(r#"" hun\r\nter2\n""#).unwrap();
        assert_eq!(secret, Secret::new("hunter2"));
    }
}
