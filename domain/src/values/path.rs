//! Paths on a storage server's disks.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::rejection::{FieldFault, Rejection};

/// The maximum length of a path in bytes: `PATH_MAX` of Linux, which includes the terminating zero.
pub const PATH_BYTES_MAX: usize = 4_095;

/// An absolute path without `.`, `..`, repeated or trailing slashes. Only the syntax is validated here. The storage server
/// checks what exists there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AbsolutePath(String);

impl AbsolutePath {
    /// Parses the path in `field` of a request.
    pub fn parse(field: &'static str, text: &str) -> Result<Self, Rejection> {
        let is_part = |part: &str| !part.is_empty() && part != "." && part != ".." && !part.chars().any(char::is_control);
        let well_formed = text.len() <= PATH_BYTES_MAX
            && text.strip_prefix('/').is_some_and(|rest| rest.is_empty() || rest.split('/').all(is_part));
        if well_formed {
            Ok(Self(text.to_owned()))
        } else {
            Err(Rejection::InvalidField { field: field.to_owned(), fault: FieldFault::InvalidPath })
        }
    }

    /// The path of `name` directly below this one.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Self(format!("{}/{name}", self.0.trim_end_matches('/')))
    }

    /// Whether `other` is this path, or below it.
    pub fn contains(&self, other: &Self) -> bool {
        let below = other.0.strip_prefix(self.0.trim_end_matches('/'));
        below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AbsolutePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> AbsolutePath {
        AbsolutePath::parse("path", text).expect("valid path")
    }

    #[test]
    fn only_normalized_absolute_paths_are_valid() {
        for text in ["/", "/data", "/data/a b/ö", "/..."] {
            assert_eq!(path(text).as_str(), text);
        }
        let too_long = format!("/{}", "x".repeat(PATH_BYTES_MAX));
        for text in
            ["", "data", "./data", "/data/", "//data", "/data//a", "/data/.", "/data/../a", "/a\nb", "C:\\data", &too_long]
        {
            assert!(AbsolutePath::parse("path", text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn path_contains_itself_and_its_descendants() {
        for (outer, inner) in [("/data", "/data"), ("/data", "/data/a/b"), ("/", "/"), ("/", "/data")] {
            assert!(path(outer).contains(&path(inner)), "{outer} {inner}");
        }
        for (outer, inner) in [("/data", "/data2"), ("/data/a", "/data"), ("/data", "/")] {
            assert!(!path(outer).contains(&path(inner)), "{outer} {inner}");
        }
        assert_eq!(path("/data").child("a"), path("/data/a"));
        assert_eq!(path("/").child("a"), path("/a"));
    }
}
