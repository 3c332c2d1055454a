//! Addresses of pages and of API requests.

use std::fmt::{self, Display};

/// The path below which the console is served.
pub(crate) const BASE: &str = "/console";

/// A path with query parameters. The path is relative to the console or to the API, and starts with `/` or a collection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Url {
    pub(crate) path: String,
    pub(crate) query: Parameters,
}

impl Url {
    pub(crate) fn new(path: impl Into<String>) -> Self {
        Self { path: path.into(), query: Parameters::default() }
    }

    /// Adds a parameter.
    pub(crate) fn with(mut self, name: &str, value: impl Display) -> Self {
        self.query.0.push((name.to_owned(), value.to_string()));
        self
    }

    pub(crate) fn with_optional(self, name: &str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub(crate) fn without(mut self, names: &[&str]) -> Self {
        self.query.0.retain(|(name, _)| !names.contains(&name.as_str()));
        self
    }

    /// The address of a page for the browser.
    pub(crate) fn href(&self) -> String {
        format!("{BASE}{self}")
    }
}

impl Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(self.query.iter()).finish();
        write!(f, "{}{}{query}", self.path, if query.is_empty() { "" } else { "?" })
    }
}

impl From<&str> for Url {
    fn from(path: &str) -> Self {
        Self::new(path)
    }
}

impl From<String> for Url {
    fn from(path: String) -> Self {
        Self::new(path)
    }
}

/// Encodes text as one segment of a path.
pub(crate) fn segment(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

/// The parameters of a query or of a submitted form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(crate) fn all<'p>(&'p self, wanted: &str) -> impl Iterator<Item = &'p str> {
        self.iter().filter(move |(name, _)| *name == wanted).map(|(_, value)| value)
    }

    /// The first value of a parameter. Forms also send the fields that are empty, so those count as absent.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).find(|value| !value.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_and_segments_are_encoded() {
        let url = Url::new("/search").with("q", "a&b \"c\"").with("page", 2).without(&["page"]);
        assert_eq!(url.href(), "/console/search?q=a%26b+%22c%22");
        assert_eq!(segment("a b/../c+d?"), "a%20b%2F..%2Fc%2Bd%3F");
    }
}
