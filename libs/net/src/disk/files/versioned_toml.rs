//! TOML files that programs write, with a format version in the first line.

use std::path::{Path, PathBuf};

use serde::{Serialize, de::DeserializeOwned};

use super::{FileError, Files};
use crate::text::decode_lossy;

/// The format version that this program writes, and the newest that it reads.
const FORMAT: u32 = 1;
/// Maximum size of such a file.
const BYTES_MAX: usize = 64 * 1024;

/// Why a file written by a program cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error("{} is damaged or was written by another program; {remedy}. {source}", path.display())]
    Malformed {
        path: PathBuf,
        remedy: &'static str,
        /// The parse error, with its line for invalid TOML.
        source: Box<toml::de::Error>,
    },
    #[error("{} has format {found}, this program reads up to {FORMAT}: run the newer program", path.display())]
    Newer { path: PathBuf, found: u32 },
    /// The format version is missing or 0, which is never written.
    #[error("{} is damaged: the format version is missing or 0; {remedy}", path.display())]
    MissingVersion { path: PathBuf, remedy: &'static str },
}

/// Encodes `contents` as TOML with the format version.
pub fn to_versioned_toml<T: Serialize>(contents: &T) -> String {
    let contents = toml::to_string(contents).expect("the contents can be written as TOML");
    format!("format = {FORMAT}\n{contents}")
}

/// Parses a file written by [`to_versioned_toml`]. Errors include `path`, and `remedy` for a damaged file.
pub fn from_versioned_toml<T: DeserializeOwned>(path: &Path, bytes: &[u8], remedy: &'static str) -> Result<T, FormatError> {
    let malformed = |source| FormatError::Malformed { path: path.to_owned(), remedy, source: Box::new(source) };
    let mut contents: toml::Table = toml::from_str(&decode_lossy(bytes)).map_err(malformed)?;
    // Check the format first: a newer one may have unknown fields.
    let format = contents.remove("format").unwrap_or(toml::Value::Integer(0));
    match format.try_into().map_err(malformed)? {
        FORMAT => contents.try_into().map_err(malformed),
        0 => Err(FormatError::MissingVersion { path: path.to_owned(), remedy }),
        found => Err(FormatError::Newer { path: path.to_owned(), found }),
    }
}

/// Reads a private file written by [`to_versioned_toml`]. Errors for a damaged file include `remedy`.
pub fn read_versioned_toml<T, E>(files: &dyn Files, path: &Path, remedy: &'static str) -> Result<T, E>
where
    T: DeserializeOwned,
    E: From<FileError> + From<FormatError>,
{
    Ok(from_versioned_toml(path, &files.read_private(path, BYTES_MAX)?, remedy)?)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    const REMEDY: &str = "restore it";

    #[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Contents {
        number: u32,
    }

    fn read(text: &str) -> Result<Contents, FormatError> {
        from_versioned_toml(Path::new("a-file"), text.as_bytes(), REMEDY)
    }

    #[test]
    fn format_version_is_checked_before_the_fields() {
        assert_eq!(read(&to_versioned_toml(&Contents { number: 7 })).unwrap(), Contents { number: 7 });
        let newer = read("format = 2\nmore = \"things\"\n").unwrap_err();
        assert!(matches!(newer, FormatError::Newer { found: 2, .. }) && newer.to_string().contains("run the newer program"));
        for unversioned in ["format = 0\nnumber = 7\n", "number = 7\n", ""] {
            let refused = read(unversioned).unwrap_err();
            assert!(
                matches!(refused, FormatError::MissingVersion { .. }) && refused.to_string().ends_with(REMEDY),
                "{unversioned:?}"
            );
        }
    }

    #[test]
    fn malformed_file_is_refused_with_its_remedy() {
        for malformed in ["format = 1\n", "format = 1\nnumber = 7\nmore = 1\n", "format = -1\n", "format = \"1\"\n", "\u{0}"] {
            let refused = read(malformed).unwrap_err();
            assert!(matches!(refused, FormatError::Malformed { .. }) && refused.to_string().contains(REMEDY), "{malformed:?}");
        }
    }
}
